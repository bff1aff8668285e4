//! Carries out a query: a scan for each selector, with all computing off the async threads.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_admin_api::LACKS_QUARANTINED;
use hourmark_auth::Scope;
use hourmark_model::domain::{EventTime, Hour, Resolution};
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::promql::{
    Budget, Columns, DataEnd, Minutes, Plan, Reading, Requests, Shape, Steps, check_regexes, render,
};
use hourmark_query::scan::accumulator::{Accumulator, Reduction};
use hourmark_query::scan::{MINUTE_ATTEMPTS_MAX, Scan};
use hourmark_scan::{LabelFilter, RouteFilter};
use std::sync::Arc;

const ESTIMATED: &str = "some results are estimates, because they include sampled events with weights";
const FROM_BUCKETS: &str = "some results come from histogram buckets (from_buckets): their counts and sums are those of the accepted points, \
                            and their other response times are estimates";
const OVERFLOWED: &str = "an app has too many routes, so some of its events count in the route (other), and the results \
                          for its routes may be incomplete";
const LABEL_OVERFLOWED: &str = "an app has too many routes or values of a label, so some of its events count in \
                                (other), and the results for the other values may be incomplete";
const IN_HOURS: &str = "some hours in this time range have no 15-minute windows, so all samples cover whole hours";

/// `/api/v1/query`.
pub async fn instant(request: ApiRequest) -> Result<String, Error> {
    let time = request.form.time("time")?.unwrap_or_else(|| request.query.conditions().now().0 as i64);
    request.run(Steps::instant(time), Shape::Instant).await
}

/// `/api/v1/query_range`.
pub async fn range(request: ApiRequest) -> Result<String, Error> {
    let start = request.form.time("start")?.ok_or_else(|| missing("start"))?;
    let end = request.form.time("end")?.ok_or_else(|| missing("end"))?;
    let step = request.form.duration("step")?.ok_or_else(|| missing("step"))?;
    request.run(Steps::range(start, end, step)?, Shape::Range).await
}

fn missing(name: &'static str) -> InvalidParameter {
    InvalidParameter::new(name, "is missing")
}

/// A parsed query, with the memory that its regular expressions need.
struct Compiled {
    plan: Plan,
    regex_bytes: usize,
}

/// What the scans of request metrics have found that limits the accuracy of the result.
#[derive(Default)]
struct Caveats {
    is_estimated: bool,
    has_overflow: bool,
    has_label_overflow: bool,
}

impl Caveats {
    fn add(&mut self, page: &Accumulator, labels: &LabelFilter) {
        let mut rollups = page.totals.iter().chain(page.series.iter().flat_map(|series| &series.rollups));
        self.is_estimated |= rollups.any(|(_, rollup)| rollup.is_estimated());
        match labels {
            LabelFilter::Merged => self.has_overflow |= page.has_overflow,
            _ => self.has_label_overflow |= page.has_overflow,
        }
    }
}

/// How an attempt to run a query has ended.
enum Attempt {
    /// With this response body.
    Done(String),
    /// A request metric needs the minutes of this hour, which has none.
    NoMinutes(Hour),
}

impl ApiRequest {
    async fn run(&self, steps: Steps, shape: Shape) -> Result<String, Error> {
        let text = self.form.get("query").ok_or_else(|| missing("query"))?.to_owned();
        let query = self.query.clone();
        let scope = self.scope.clone();
        let check_alive = self.check_alive();
        let read_apps = query.apps_read_until().await;
        let compile = move || {
            let regex_bytes = check_regexes([text.as_str()])?;
            query.reserve(regex_bytes)?;
            let mut plan = Plan::parse(&text)?;
            end_with_sources(&mut plan, read_apps, query.conditions().now(), scope.as_ref(), check_alive)?;
            Ok::<_, Error>(Compiled { plan, regex_bytes })
        };
        let compiled = Arc::new(self.query.compute(compile).await?);
        shape.check(&compiled.plan)?;
        self.query.in_windows(|window| self.run_in(window, compiled.clone(), steps, shape)).await
    }

    /// Runs a query. Whenever it meets an hour without minutes, it starts again and uses minutes only after that hour.
    async fn run_in(
        &self,
        window: Resolution,
        compiled: Arc<Compiled>,
        steps: Steps,
        shape: Shape,
    ) -> Result<String, Error> {
        let mut minutes = Minutes { from: self.query.conditions().minutes_from(), now: self.query.conditions().now() };
        let mut attempts = 0;
        loop {
            let columns = {
                let compiled = compiled.clone();
                self.query.compute(move || Columns::new(&compiled.plan, steps, window, minutes)).await?
            };
            attempts += 1;
            match self.attempt(window, compiled.clone(), Arc::new(columns), shape).await? {
                Attempt::Done(body) => return Ok(body),
                Attempt::NoMinutes(hour) if minutes.from.is_none() => return Err(Error::Undivided(hour)),
                Attempt::NoMinutes(hour) => minutes.from = (attempts < MINUTE_ATTEMPTS_MAX).then_some(Hour(hour.0 + 1)),
            }
        }
    }

    async fn attempt(
        &self,
        window: Resolution,
        compiled: Arc<Compiled>,
        columns: Arc<Columns>,
        shape: Shape,
    ) -> Result<Attempt, Error> {
        let mut read = Vec::new();
        let mut budget = Budget::default();
        let mut caveats = Caveats::default();
        let mut selector_warnings = Vec::new();
        for place in 0..compiled.plan.reads.len() {
            let (mut reading, scan) = self.begin(&compiled, place, &columns, budget).await?;
            let selector = &compiled.plan.reads[place];
            match (&scan, &selector.requests) {
                (None, _) => {}
                (Some(scan), None) => {
                    reading = self.read(reading, scan.clone(), &columns, compiled.regex_bytes, None).await?
                }
                (Some(whole), Some(requests)) => {
                    let passes = self.passes(requests, &selector.apps, whole).await?;
                    let subtracts_passes = passes.iter().any(Requests::subtracts_passes);
                    for pass in passes {
                        let Some(scan) = reading.begin_pass(pass, whole) else { continue };
                        let result = self.read(reading, scan, &columns, compiled.regex_bytes, Some(&mut caveats)).await;
                        reading = match result {
                            Err(Error::Undivided(hour)) => return Ok(Attempt::NoMinutes(hour)),
                            result => result?,
                        };
                    }
                    if subtracts_passes {
                        self.check_has_all_hours(&selector.apps, whole).await?;
                    }
                }
            }
            if let Some(extent) = reading.extent() {
                selector_warnings.extend(self.lack_warnings(&selector.apps, extent).await?);
                if let Some(scan) = &scan
                    && selector.requests.as_ref().is_some_and(|requests| requests.selects_outcomes())
                {
                    selector_warnings.extend(self.outcome_warnings(&selector.apps, scan).await?);
                }
            }
            let (series, taken) = self.query.compute(move || reading.finish()).await?;
            let check = selector.requests.as_ref().and_then(|requests| requests.method_check(!series.is_empty()));
            if let Some((check, scan)) = check.zip(scan) {
                selector_warnings.extend(self.check_methods(check, &selector.apps, &scan).await?);
            }
            read.push(series);
            budget = taken;
        }
        let is_in_hours = window != Resolution::from(self.query.conditions().window());
        let warnings = [
            (self.query.lacks_quarantined(), LACKS_QUARANTINED),
            (is_in_hours, IN_HOURS),
            (caveats.is_estimated, ESTIMATED),
            (self.query.has_read_buckets(), FROM_BUCKETS),
            (caveats.has_overflow, OVERFLOWED),
            (caveats.has_label_overflow, LABEL_OVERFLOWED),
        ];
        let warnings: Vec<_> = warnings
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| (*text).to_owned())
            .chain(selector_warnings)
            .collect();
        let if_empty = self.scope_warning();
        let write = move || render(&compiled.plan, &columns, (read, budget), shape, warnings, if_empty);
        Ok(Attempt::Done(self.query.compute(write).await?))
    }

    /// Begins the read at `place`. That parses its regular expressions once more, to narrow the scan.
    async fn begin(
        &self,
        compiled: &Arc<Compiled>,
        place: usize,
        columns: &Arc<Columns>,
        budget: Budget,
    ) -> Result<(Reading, Option<Scan>), Error> {
        let compiled = compiled.clone();
        let columns = columns.clone();
        let scope = self.scope.clone();
        let sketch = self.query.settings().sketch.clone();
        let begin = move || Reading::begin(&compiled.plan.reads[place], &columns, scope.as_ref(), &sketch, budget);
        Ok(self.query.compute(begin).await?)
    }

    async fn read(
        &self,
        mut reading: Reading,
        mut scan: Scan,
        columns: &Arc<Columns>,
        regex_bytes: usize,
        mut caveats: Option<&mut Caveats>,
    ) -> Result<Reading, Error> {
        let labels = scan.labels.clone();
        // Totals are marked as from buckets if any selected app could be, and single routes only if their own app is.
        let may_sum = !self.query.may_have_buckets(&scan);
        if let Some((sum, caveats)) = reading.sum_of_routes(&scan).filter(|_| may_sum).zip(caveats.as_mut()) {
            // A scan of single routes also has their apps as a whole. Reading those keeps the rounding and the warnings of a sum equal
            // to those of its parts.
            let apps = Scan { routes: RouteFilter::Merged, reduction: Reduction::Totals, ..scan };
            caveats.add(&self.query.run_scan(apps, &self.consistency).await?.0, &labels);
            scan = sum;
        }
        let mut pages = self.query.pages(scan, &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            if let Some(caveats) = &mut caveats {
                caveats.add(&page, &labels);
            }
            let check_alive = self.check_alive();
            let query = self.query.clone();
            let columns = columns.clone();
            let add = move || {
                reading.add_totals(&page.totals);
                for series in &page.series {
                    check_alive()?;
                    reading.add(series)?;
                    query.reserve(regex_bytes + reading.bytes(&columns))?;
                }
                reading.drop_regex_caches();
                Ok::<_, Error>(reading)
            };
            reading = self.query.compute(add).await?;
        }
        Ok(reading)
    }
}

/// Tells each selector where the data of its apps ends. The sources of apps outside the key's scope have no effect.
fn end_with_sources(
    plan: &mut Plan,
    mut read_apps: Vec<(String, EventTime)>,
    now: EventTime,
    scope: Option<&Scope>,
    check_alive: impl Fn() -> Result<(), Error>,
) -> Result<(), Error> {
    read_apps.retain(|(app, _)| scope.is_none_or(|scope| scope.has(app)));
    for read in &mut plan.reads {
        let selected = read_apps.iter().filter(|(app, _)| check_alive().is_ok() && read.apps.has(app));
        let ends = selected.map(|(app, until)| (app.clone(), DataEnd::new(*until, now))).collect();
        read.end_with_sources(ends, scope);
    }
    check_alive()
}
