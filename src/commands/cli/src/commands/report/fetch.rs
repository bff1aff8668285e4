//! Fetches the report of a cluster: rankings for its tables, its incidents and objectives, and series for its charts.

use super::sections;
use crate::queries::client::{QueryClient, QueryFlags, failure, with_query};
use crate::queries::flags::{Compare, Parameters, Range, Schedule, Selection, as_flags};
use crate::queries::notes;
use crate::queries::uncounted::Uncounted;
use cluster::environment::{SystemClock, WallClock};
use hourmark_admin_api::{IncidentList, LACKS_QUARANTINED, ObjectiveList};
use hourmark_console::connection::DEFAULT_TIMEOUT;
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::output::row::Row;
use hourmark_console::output::times::Clock;
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR};
use hourmark_query::response::overview::Point;
use hourmark_report::{ClusterReport, Curves, Highlights, Period, QUANTILES, Ranked, Section};
use hourmark_result_rows::{Comparison, Cut, Gap, Incomplete, SelectedTime, Times};
use serde::Deserialize;

/// The tables have this many apps, and as many routes. A node adds histograms to no more.
const ROWS_MAX: usize = 200;

/// The charts of each app take a request, and about 100 kB of the page.
const CHARTED_APPS_MAX: usize = 20;

/// A node adds histograms to at most 1,500 steps. Longer ranges are charted by day.
const HOURLY_DAYS_MAX: u64 = 62;

/// The most that a node lists.
const INCIDENTS_MAX: usize = 1000;

/// What the user has asked for.
pub struct Request<'a> {
    client: QueryClient<'a>,
    flags: &'a hourmark_report::Arguments,
    range: &'a Range,
    schedule: &'a Schedule,
    selection: &'a Selection,
    clock: Clock,
}

/// The response of `/v1/top`.
#[derive(Deserialize)]
struct Top {
    from: String,
    to: String,
    app_count: u64,
    apps: Vec<Row>,
    route_count: Option<u64>,
    routes: Option<Vec<Row>>,
    total: Option<Row>,
    change: Option<Box<Comparison>>,
    compared: Option<Times>,
    compared_incomplete: Option<Incomplete>,
    selected: Option<SelectedTime>,
    cut: Option<Cut>,
    #[serde(default)]
    gaps: Vec<Gap>,
}

/// The response of `/v1/series`.
#[derive(Deserialize)]
struct Series {
    points: Vec<Row>,
}

impl<'a> Request<'a> {
    pub fn new(
        query_flags: &'a QueryFlags,
        flags: &'a hourmark_report::Arguments,
        range: &'a Range,
        schedule: &'a Schedule,
        selection: &'a Selection,
    ) -> Result<Request<'a>, Failure> {
        Ok(Request { client: QueryClient::new(query_flags)?, flags, range, schedule, selection, clock: range.clock() })
    }

    /// Fails with [`Exit::NotFound`] if the range has no events.
    pub async fn report(&self) -> Result<ClusterReport, Failure> {
        let histogram = self.flags.html.as_ref().map(|_| "true".to_owned());
        let mut top = self.ranking(None, "count", histogram).await?;
        let range = self.period(top.times());
        let subject = match as_flags(&self.selection.parameters()) {
            flags if flags.is_empty() => "all apps".to_owned(),
            flags => format!("apps matching{flags}"),
        };
        let uncounted = Uncounted::fetch(self.client.plain(), |name| self.selection.has(name)).await;
        let Some(mut total) = top.total.take() else {
            let why: String = notes::gaps(&top.gaps).map(|note| format!("\n{note}")).collect();
            return Err(Failure::new(
                Exit::NotFound,
                format!("no events for {subject} {}{why}{}", range.text, uncounted.hint()),
            ));
        };
        let compared = top.usable_comparison().map(|times| self.period(times));
        total.context.change = top.change.take();
        let by_route = self.ranking(Some("route"), "count", None).await?;
        let mut remarks = [self.remarks(&top), self.remarks(&by_route)].concat();
        let apps = top.ranked();
        let routes = by_route.ranked();

        let mut sections = vec![self.incidents(&range.times).await?];
        sections.push(match &compared {
            Some(earlier) => self.worse(&apps, &routes, &earlier.times).await?,
            None => sections::not_compared(),
        });
        sections.push(self.objectives(&range.times).await?);
        sections.extend(sections::uncounted(uncounted.warnings()));

        for (ranked, noun) in [(&apps, "apps"), (&routes, "routes")] {
            let cut = || format!("The tables have only the {ROWS_MAX} busiest of {} {noun}.", ranked.count);
            remarks.extend(is_cut(ranked).then(cut));
        }
        remarks.extend(total.measured.numbers.from_buckets.then(|| sentence(notes::FROM_BUCKETS)));
        remarks.extend(self.client.lacks_quarantined().then(|| sentence(LACKS_QUARANTINED)));
        let mut notes = Vec::new();
        for remark in remarks {
            notes.extend((!notes.contains(&remark)).then_some(remark));
        }
        let highlights = Highlights { tz: self.clock.zone().to_string(), notes, sections };
        Ok(ClusterReport { subject, range, compared, total, apps, routes, highlights })
    }

    /// Fetches the charts of a report.
    pub async fn curves(&self, report: &ClusterReport) -> Result<Curves, Failure> {
        let times = &report.range.times;
        let is_hourly = time_ms(&times.to) - time_ms(&times.from) <= HOURLY_DAYS_MAX * 24 * MS_PER_HOUR;
        // The chart of the rate would divide the selected hours of a day by the whole day.
        if !is_hourly && self.schedule.hours.is_some() {
            let why = format!("--html with --hours needs a range of at most {HOURLY_DAYS_MAX} days");
            return Err(Failure::new(Exit::Usage, why));
        }
        let (step, step_ms) = if is_hourly { ("hour", MS_PER_HOUR) } else { ("day", 24 * MS_PER_HOUR) };
        let steps = vec![("step", Some(step.to_owned())), ("q", Some(QUANTILES.to_owned()))];
        let shared = [self.within(times), self.schedule.parameters(), steps].concat();
        let histogram = vec![("histogram", Some("true".to_owned()))];
        let total = self.points([shared.clone(), self.selection.parameters(), histogram].concat()).await?;
        if total.is_empty() {
            return Err(Failure::new(
                Exit::NotFound,
                "no whole step has events, so there is no page: use a longer range",
            ));
        }
        let mut apps = Vec::new();
        for app in report.apps.rows.iter().take(CHARTED_APPS_MAX) {
            apps.push(
                self.points([shared.clone(), vec![("app_id", Some(app.context.app_id.clone()))]].concat()).await?,
            );
        }
        Ok(Curves { step_ms, has_selected_hours: !self.schedule.is_empty(), total, apps })
    }

    async fn ranking(&self, group_by: Option<&str>, by: &str, histogram: Option<String>) -> Result<Top, Failure> {
        let own =
            vec![("group_by", group_by.map(str::to_owned)), ("by", Some(by.to_owned())), ("histogram", histogram)];
        self.top([own, self.range.parameters(Some(Compare::Previous))].concat()).await
    }

    async fn top(&self, own: Parameters) -> Result<Top, Failure> {
        let shared = vec![
            ("limit", Some(ROWS_MAX.to_string())),
            ("q", Some(QUANTILES.to_owned())),
            ("below", self.flags.below.clone()),
        ];
        self.client.get("top", [own, shared, self.selection.parameters(), self.schedule.parameters()].concat()).await
    }

    /// Also searches the rows that the tables leave out.
    async fn worse(&self, apps: &Ranked, routes: &Ranked, earlier: &Times) -> Result<Section, Failure> {
        let mut further = Vec::new();
        for (ranked, group_by) in [(apps, None), (routes, Some("route"))] {
            for by in ["p95_change", "error_rate_change"].into_iter().filter(|_| is_cut(ranked)) {
                further.extend(self.ranking(group_by, by, None).await?.ranked().rows);
            }
        }
        let before = self.top([self.within(earlier), vec![("by", Some("count".to_owned()))]].concat()).await?;
        let has_stopped = |old: &&Row| apps.rows.iter().all(|app| app.context.app_id != old.context.app_id);
        let stopped = before.apps.iter().filter(|old| !is_cut(apps) && has_stopped(old));
        let mut section = sections::worse(apps.rows.iter().chain(&routes.rows).chain(&further), stopped);
        if is_cut(apps) || before.app_count > ROWS_MAX as u64 {
            section.notes.push("There are too many apps to list all that have stopped.".to_owned());
        }
        Ok(section)
    }

    async fn incidents(&self, times: &Times) -> Result<Section, Failure> {
        let limit = vec![("limit", Some(INCIDENTS_MAX.to_string()))];
        let path = with_query("/v1/incidents", [self.within(times), self.selection.parameters(), limit].concat());
        let list: IncidentList = self.client.plain().ask(&path, DEFAULT_TIMEOUT).await.map_err(failure)?;
        Ok(sections::incidents(list, &self.clock))
    }

    async fn objectives(&self, times: &Times) -> Result<Section, Failure> {
        let path = with_query("/v1/objectives", self.within(times));
        let list: ObjectiveList = self.client.plain().ask(&path, DEFAULT_TIMEOUT).await.map_err(failure)?;
        Ok(sections::objectives(&list, self.selection))
    }

    /// The running step ends now, so that its rate is not too low.
    async fn points(&self, parameters: Parameters) -> Result<Vec<Point>, Failure> {
        let series: Series = self.client.get("series", parameters).await?;
        let point = |Row { measured, context }| {
            let to = EventTime(so_far_ms(&context.from, context.to.as_deref().unwrap_or_default())).to_string();
            Point { times: Times { from: context.from, to }, measured }
        };
        Ok(series.points.into_iter().map(point).collect())
    }

    /// Returns what limits the meaning of a ranking.
    fn remarks(&self, top: &Top) -> Vec<String> {
        let own = [
            top.cut.as_ref().map(|cut| self.clock.cut(cut)),
            notes::rounded_hours(top.selected.as_ref()),
            top.compared_incomplete.as_ref().map(|incomplete| notes::incomplete(incomplete, &self.clock)),
            top.selected
                .as_ref()
                .map(|_| "only the selected hours count, except in incidents and objectives".to_owned()),
        ];
        own.into_iter().flatten().chain(notes::gaps(&top.gaps)).map(|note| sentence(&note)).collect()
    }

    fn period(&self, times: Times) -> Period {
        let selected =
            self.schedule.parameters().into_iter().filter_map(|(name, value)| Some(format!(", {name} {}", value?)));
        Period { text: self.clock.range(&times) + &String::from_iter(selected), times }
    }

    fn within(&self, times: &Times) -> Parameters {
        vec![("from", Some(times.from.clone())), ("to", Some(times.to.clone())), ("tz", self.range.zone())]
    }
}

impl Top {
    fn times(&self) -> Times {
        Times { from: self.from.clone(), to: self.to.clone() }
    }

    /// Returns the earlier range, unless it has no events, or the data begins in its second half.
    fn usable_comparison(&self) -> Option<Times> {
        let earlier = self.compared.clone().filter(|_| self.change.is_some())?;
        let middle_ms = time_ms(&earlier.from).midpoint(time_ms(&earlier.to));
        self.compared_incomplete
            .as_ref()
            .is_none_or(|incomplete| time_ms(&incomplete.data_from) <= middle_ms)
            .then_some(earlier)
    }

    fn ranked(self) -> Ranked {
        let elapsed = (so_far_ms(&self.from, &self.to) - time_ms(&self.from)) as f64 / 1000.0;
        Ranked {
            rows: self.routes.unwrap_or(self.apps),
            count: self.route_count.unwrap_or(self.app_count),
            seconds: self.selected.map_or(elapsed, |selected| selected.seconds as f64),
        }
    }
}

fn is_cut(ranked: &Ranked) -> bool {
    ranked.count > ranked.rows.len() as u64
}

/// Turns a note for stderr into a sentence of the report.
fn sentence(note: &str) -> String {
    let mut letters = note.trim_start_matches("note: ").trim_end_matches('.').chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).chain(['.']).collect()
}

/// Returns the end of a range that a node has sent, or the current time if the range is still running.
fn so_far_ms(from: &str, to: &str) -> u64 {
    let now_ms = WallClock::new(SystemClock).now_ms();
    if now_ms > time_ms(from) { now_ms.min(time_ms(to)) } else { time_ms(to) }
}

/// Nodes send only valid times.
fn time_ms(time: &str) -> u64 {
    Hour::parse_border(time).unwrap_or_default().0
}
