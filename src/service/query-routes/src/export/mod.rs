//! `GET /v1/export`: a row for each app, route or label value, or for each of its steps, as a file of any size.
//!
//! The next page of the scan is read when the client has received the previous page. All possible checks run before the `200` is sent.
//! A later failure aborts the body, which an HTTP client can distinguish from a complete body.

mod file;
#[cfg(test)]
mod tests;

use super::parameters::{
    AFTER, APDEX, BELOW, CONSISTENCY, CONTAINS, DATE, DAYS, FROM, HOUR, HOURS, LABEL, LAST, OUTCOME, PREFIX, QUANTILES,
    ROUTE, SLO, TO, TZ, consistency, event_filter, measures, read_breakdown, schedule, time_range,
};
use super::respond::{COVERAGE_HEADER, Exchange, FROM_BUCKETS_HEADER, check_can_stream, to_problem};
use super::series::{self, apps};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use file::{File, FileType};
use futures::StreamExt as _;
use futures::future::try_join;
use futures::stream::{self, TryStreamExt as _};
use hourmark_auth::{Permission, Reservation, SharedLimit};
use hourmark_metrics::Resource;
use hourmark_model::domain::{Hour, Label, LabelValue, Minute, Resolution, Route};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::lacks::Within;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{Step, TimeRange};
use hourmark_query::request::{Consistency, GroupBy};
use hourmark_query::response::AsOf;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{EventFilter, PERIODS_MAX, Scan};
use hourmark_result_rows::{Cut, SelectedTime, Times};
use hourmark_scan::{AppFilter, Spans};
use hourmark_server::access::Caller;
use hourmark_server::api::{
    Access, Binary, Content, Endpoint, Endpoints, Given, Incoming, Parameter, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Exports that a node sends at a time, four for each API key. Each holds a slot for large queries for as long as its client takes,
/// so this must stay well below the number of those slots.
const EXPORTS_MAX: u32 = 8;

/// A requested export.
struct Export {
    format: FileType,
    apps: Vec<AppFilter>,
    group_by: GroupBy,
    filter: EventFilter,
    range: TimeRange,
    /// Whether the request names a time zone, whose days the UTC times of the rows do not show.
    has_zone: bool,
    /// `None`: the whole range is one.
    step: Option<Step>,
    measures: Measures,
    consistency: Consistency,
}

/// The scan that yields the rows of an export, and what it covers.
struct Plan {
    scan: Scan,
    times: Times,
    cut: Option<Cut>,
    selected: Option<SelectedTime>,
}

const FORMAT: Parameter = Parameter::text("format", "The file format: `csv` (default), `ndjson` or `parquet`.")
    .matching("^(csv|ndjson|parquet)$");
const APP_ID: Parameter = Parameter::text("app_id", "Export only this app.");
const STEP: Parameter = Parameter::text(
    "step",
    "With `total` (default), the export has one row per app. Otherwise, it has one row per app and `1m`, `5m`, \
     `15m`,\n\
     `hour`, `day`, `week` (starting on Monday) or `month`. `1m` and `5m` require minutes, and `15m` requires \
     minutes\n\
     or 15-minute windows. A range can have up to 2500 steps.",
)
.matching("^(total|1m|5m|15m|hour|1h|day|1d|week|month)$");
const GROUP_BY: Parameter = Parameter::text(
    "group_by",
    "With `route`, the export has rows for each route of an app, with the additional column `route`. With the name \
     of a\n\
     label, it has rows for each value, with the columns `label` and `value`. Events without a route, or without \
     the\n\
     label, are in no row.",
);

pub(super) const ROUTES: &[Endpoint<(Query, Arc<SharedLimit>)>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/export",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "export",
    summary: "Exports a file with one row per app, or one row per app and step.",
    description: "The rows of an app are consecutive, oldest first. Apps are unordered, and apps without events \
                  in the time range are\n\
                  omitted. `from` and `to` are in UTC. With `tz`, the last column `day` has the local day on \
                  which the row begins. The\n\
                  rows are streamed, so an aborted response is incomplete.",
    parameters: &[
        FORMAT,
        APP_ID,
        PREFIX,
        CONTAINS,
        FROM.noting("Default: a day before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ.noting("The times in the rows are always in UTC."),
        STEP,
        QUANTILES,
        BELOW,
        APDEX,
        SLO,
        CONSISTENCY,
        AFTER,
        GROUP_BY,
        ROUTE,
        OUTCOME,
        LABEL,
        DATE,
        HOUR,
        HOURS,
        DAYS,
    ],
    payload: None,
    replies: &[
        Reply::new(
            200,
            "The rows. In NDJSON, each line is a `Point` with an `app_id`. The header `Hourmark-Range` contains \
             the time range as JSON, `Hourmark-Cut` contains the `Cut` if the range was rounded, \
             `Hourmark-Selected` contains the `SelectedTime` of `hours` and `days`, and `Hourmark-As-Of` \
             contains the `as_of` of a local query. With `app_id`, and `route`, `label` or `group_by`, \
             `Hourmark-Overflowed` says whether the app had too many routes or label values. \
             `Hourmark-Coverage` contains the `Coverage`, apart from `without_outcome`, if requests are missing. \
             `Hourmark-From-Buckets` is present if rows may come from histograms, and \
             `Hourmark-Lacks-Quarantined` if they may lack quarantined events",
            &[
                Content::text("text/csv"),
                Content::text("application/x-ndjson"),
                Content::of::<Binary>("application/vnd.apache.parquet"),
            ],
        ),
        Reply::problem(400, "`bad_parameter` or `http_version`"),
        Reply::problem(
            503,
            "`unavailable`: there is no majority, the query timed out, or too many exports are running",
        ),
    ],
    handler: |state, request| boxed(export(state, request.into())),
}];

/// Its route.
pub fn endpoints(query: Query) -> Endpoints {
    Endpoints::new(&[ROUTES], (query, Arc::new(SharedLimit::new(EXPORTS_MAX))))
}

async fn export(
    (query, places): (Query, Arc<SharedLimit>),
    Incoming { caller, version, parameters, headers, .. }: Incoming,
) -> Response {
    let key = caller.0.key_name();
    let query = query.for_request(key);
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let export = Export::parse(&query, &caller, &read_breakdown(&parameters)?)?;
        check_can_stream(version)?;
        let Some(place) = places.try_reserve(key, 1) else {
            query.overload().report(Resource::Exports, key);
            let why = "too many exports are running on this node: retry later, or use another node";
            return Err(to_problem(&Error::Unavailable(why.to_owned())));
        };
        export.begin(&query, place).await.map_err(|error| to_problem(&error))
    };
    exchange.finish(response.await)
}

impl Export {
    fn parse(query: &Query, caller: &Caller, given: &Given) -> Result<Export, Problem> {
        let range = time_range(query, given)?;
        let step = given.get(&STEP).filter(|step| *step != "total");
        let filter = event_filter(given)?;
        let mut measures = measures(query, given)?;
        // Parquet readers reject two columns with the same name.
        let mut seen = BTreeSet::new();
        measures.quantiles.retain(|quantile| seen.insert(quantile.value().to_bits()));
        Ok(Export {
            format: FileType::parse(given.get(&FORMAT))?,
            range: range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&schedule(given))?,
            has_zone: given.has(&TZ),
            step: step.map(|step| series::step(query, step)).transpose()?,
            measures,
            consistency: consistency(query, given)?,
            apps: apps(caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?,
            group_by: GroupBy::parse(given.get(&GROUP_BY), &filter)?,
            filter,
        })
    }

    /// The response, of whose body nothing is read yet.
    async fn begin(self, query: &Query, place: Reservation) -> Result<Response, Error> {
        let as_of = self.reach(query).await?;
        let Plan { scan, times, cut, selected } = match self.step {
            Some(step) => query.in_steps(&self.range, step, |range, grid| self.plan(query, range, grid)).await?,
            None => query.in_finest(&self.range, None, |grid| self.plan(query, self.range.clone(), grid)).await?,
        };
        let periods = &scan.periods;
        let overflowed = self.has_overflow(query, periods.hours()).await?;
        // The headers are sent before the rows are read.
        query.check_quarantine(self.apps.clone(), periods.hours(), &self.consistency).await?;
        query.find_apart(&scan, &self.consistency).await?;
        if overflowed == Some(true) {
            query.find_overflowed(&self.apps, &self.filter.labels, periods.hours(), &self.consistency).await?;
        }
        let apart_hour_count = query.apart_hour_count();
        let lacks = query.lacks(&self.apps, periods, &scan.times, &self.consistency).await?;
        let lacks = self.measures.read_staging(query, &scan, lacks, &self.consistency).await?;
        let coverage = lacks.coverage(Within::default(), []);
        let days = periods.0.iter().map(|period| self.range.day_of(period.start).to_string());
        let days = self.has_zone.then(|| days.collect());
        let has_buckets = query.may_have_buckets(&scan);
        let file = File::new(self.format, &scan, days, self.measures.clone(), lacks, &query.settings().sketch)?;
        let rounds = query.rounds_of_rows(scan, &self.measures, &self.consistency).await?.fuse();
        let query = query.clone();
        let parts =
            stream::try_unfold((rounds, Vec::new(), Some(file), place), move |(mut rounds, series, file, place)| {
                let query = query.clone();
                async move {
                    let Some(mut file) = file else { return Ok(None) };
                    let is_last = rounds.is_done();
                    let write = move || {
                        let bytes = file.add(&series)?;
                        if is_last {
                            file.finish().map(|end| ([bytes, end].concat(), None))
                        } else {
                            Ok((bytes, Some(file)))
                        }
                    };
                    // The next round is read while this one is written.
                    let ((bytes, file), series) = try_join(query.compute(write), rounds.try_next()).await?;
                    if query.apart_hour_count() > apart_hour_count {
                        let why = "a label got too many values during the export, so its rows would lack further hours";
                        return Err(Error::Unavailable(why.to_owned()));
                    }
                    Ok::<_, Error>(Some((Bytes::from(bytes), (rounds, series.unwrap_or_default(), file, place))))
                }
            });
        let parts = parts.inspect_err(|error| tracing::warn!(%error, "export aborted"));
        let is_local = matches!(self.consistency, Consistency::Local(_));
        let headers = [
            ("content-type", Some(self.format.media_type.to_owned())),
            ("content-disposition", Some(format!("attachment; filename=\"hourmark.{}\"", self.format.name))),
            ("cache-control", Some("no-store".to_owned())),
            ("hourmark-range", Some(json(&times))),
            ("hourmark-cut", cut.as_ref().map(json)),
            ("hourmark-selected", selected.as_ref().map(json)),
            ("hourmark-as-of", is_local.then(|| json(&as_of))),
            ("hourmark-overflowed", overflowed.as_ref().map(json)),
            (COVERAGE_HEADER, coverage.map(|coverage| coverage.to_header())),
            (FROM_BUCKETS_HEADER, has_buckets.then(|| json(&true))),
        ];
        let mut response = Response::new(Body::from_stream(parts));
        for (name, value) in headers.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            response.headers_mut().insert(name, value.try_into().expect("names, times and numbers are ASCII"));
        }
        Ok(response)
    }

    fn scan(&self, periods: Spans, reduction: Reduction) -> Scan {
        self.group_by.apply(Scan::new(self.apps.clone(), periods, reduction)).filtered(&self.filter)
    }

    /// Sends a minimal query to each partition that will be read, so that the request is rejected if a partition is unavailable.
    async fn reach(&self, query: &Query) -> Result<Vec<AsOf>, Error> {
        let apps = match self.apps.iter().any(|apps| apps.is_prefix) {
            true => vec![AppFilter::new(char::MAX.to_string(), true)],
            false => self.apps.clone(),
        };
        let scan = Scan { apps, ..self.scan(Spans(vec![Minute::all_of(Hour(0))]), Reduction::Totals) };
        Ok(query.run_scan(scan, &self.consistency).await?.1)
    }

    /// Fails with [`Error::Undivided`] if the scan would: it reads the hours that periods begin or end within.
    async fn plan(&self, query: &Query, range: TimeRange, grid: Grid) -> Result<Plan, Error> {
        let whole = range.period(grid);
        let (periods, cut) = match self.step {
            Some(step) => range.steps(step, grid)?,
            None if whole.is_empty() => (Spans(Vec::new()), range.cut(grid)),
            None => (Spans(vec![whole.clone()]), range.cut(grid)),
        };
        let scan = range.restrict(self.scan(periods, Reduction::Apps), grid);
        for probes in probes(&scan).chunks(PERIODS_MAX) {
            query.run_scan(self.scan(Spans(probes.to_vec()), Reduction::Totals), &self.consistency).await?;
        }
        Ok(Plan { scan, times: Times::from(&whole), cut, selected: range.selected(grid) })
    }

    /// Returns whether the apps had too many routes or label values. `None` if the export is about neither, or selects apps by prefix:
    /// finding out could then take as long as the export.
    async fn has_overflow(&self, query: &Query, hours: Range<Hour>) -> Result<Option<bool>, Error> {
        let is_about_routes = self.group_by == GroupBy::Route || self.filter.route.is_some();
        let names = self.filter.labels.iter().map(|label| &label.name).chain(self.group_by.label());
        let filter = EventFilter {
            route: is_about_routes.then(Route::other),
            labels: names.map(|name| Label { name: name.clone(), value: LabelValue::other() }).collect(),
            outcome: None,
        };
        if !filter.has_series() || self.apps.iter().any(|apps| apps.is_prefix) {
            return Ok(None);
        }
        if hours.is_empty() {
            return Ok(Some(false));
        }
        let period = Minute::of(hours.start)..Minute::of(hours.end);
        let scan = Scan::new(self.apps.clone(), Spans(vec![period]), Reduction::Totals).filtered(&filter);
        // The hours that this combination leaves out are not those of the export.
        Ok(Some(query.unmarked().run_scan(scan, &self.consistency).await?.0.has_overflow))
    }
}

/// Returns one short period for each hour that a scan divides, which needs windows as fine as the scan does. That is enough, because an
/// hour has all of its minutes or quarters, or none.
fn probes(scan: &Scan) -> Vec<Range<Minute>> {
    let mut finest: BTreeMap<Hour, Resolution> = BTreeMap::new();
    let borders = scan.periods.0.iter().flat_map(|period| [period.start, period.end]);
    for border in borders.filter(|border| border.place() != 0).chain(scan.times.inner_borders()) {
        let needed = if Minute::from(border.quarter()) == border { Resolution::Quarter } else { Resolution::Minute };
        let window = finest.entry(border.hour()).or_insert(needed);
        *window = needed.min(*window);
    }
    finest.into_iter().map(|(hour, window)| Minute::of(hour)..Minute(Minute::of(hour).0 + window.minutes())).collect()
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always serialize")
}
