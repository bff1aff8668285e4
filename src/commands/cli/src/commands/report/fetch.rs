//! Fetches the report of a cluster: rankings for its tables, its incidents and objectives, and series for its charts.

use super::sections::{self, Stopped};
use super::tables;
use crate::confirm::counted;
use crate::queries::client::{QueryClient, QueryFlags, failure, with_query};
use crate::queries::flags::{Compare, Parameters, Range, Schedule, Selection, as_flags};
use crate::queries::uncounted::Uncounted;
use crate::queries::{notes, rows};
use cluster::environment::{SystemClock, WallClock};
use hourmark_admin_api::{LACKS_QUARANTINED, ObjectiveList};
use hourmark_attention::IncidentList;
use hourmark_console::connection::DEFAULT_TIMEOUT;
use hourmark_console::failure::{Exit, Failure, unreadable};
use hourmark_console::output::row::Row;
use hourmark_console::output::times::Clock;
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR, Minute};
use hourmark_query::response::overview::{Point, SeriesResponse, TopResponse};
use hourmark_report::{
    AppRoutes, ClusterReport, Curves, Highlights, Period, QUANTILES, ROWS_MAX, Ranked, Regressions, Section,
};
use hourmark_result_rows::{Caveats, Times, Topic};
use std::collections::BTreeMap;

/// The most rows that a node ranks at a time. With histograms, it ranks [`ROWS_MAX`].
const RANKED_MAX: usize = 1000;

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
        let histogram = ("histogram", self.flags.html.as_ref().map(|_| "true".to_owned()));
        let top = self.top([self.compared_by(None, "count"), vec![histogram]].concat(), ROWS_MAX).await?;
        let range = self.period(top.times.clone());
        let subject = match as_flags(&self.selection.parameters()) {
            flags if flags.is_empty() => "all apps".to_owned(),
            flags => format!("apps matching{flags}"),
        };
        let uncounted = Uncounted::fetch(self.client.plain(), |name| self.selection.has(name)).await;
        let Some(total) = rows::total(&top, "") else {
            let why: String = top.caveats.notes(&self.clock).take(Topic::Gap).map(|note| format!("\n{note}")).collect();
            return Err(Failure::new(
                Exit::NotFound,
                format!("no events for {subject} {}{why}{}", range.text, uncounted.hint()),
            ));
        };
        let compared = usable_comparison(&top)?.map(|times| self.period(times));
        let by_route = self.top(self.compared_by(Some("route"), "count"), RANKED_MAX).await?;
        let mut remarks = [self.remarks(&top.caveats), self.remarks(&by_route.caveats)].concat();
        let mut apps = self.widened(&top, None, compared.as_ref()).await?;
        let mut routes = self.widened(&by_route, Some("route"), compared.as_ref()).await?;
        let stopped = self.stopped(&apps, compared.as_ref()).await?;

        // The routes of an app are read to the end only if the tables have the app, so the rows are judged before and after that.
        let judge = |rows: &[&[Row]]| match compared {
            Some(_) => Regressions::find(&Vec::from_iter(rows.iter().copied().flatten())),
            None => Regressions::default(),
        };
        let other_apps =
            judge(&[&apps.rows, &routes.rows]).cut_apps(&mut apps.rows, |app| (&app.context.app_id, &app.measured));
        let app_routes = self.complete_routes(&apps.rows, &mut routes).await?;
        let all_rows: [&[Row]; 3] = [&apps.rows, &other_apps, &routes.rows];
        let regressions = judge(&all_rows);
        let unread = (apps.count + routes.count).saturating_sub(all_rows.iter().map(|rows| rows.len() as u64).sum());
        routes.rows = tables::shown_routes(&apps.rows, routes.rows, &regressions);
        apps.read = self.read_part(&apps.rows, &top.times, None).await?;
        routes.read = self.read_part(&apps.rows, &top.times, Some("route")).await?;

        let mut sections = vec![self.incidents(&range.times).await?];
        sections.push(match compared {
            Some(_) => sections::worse(&regressions, &stopped, unread),
            None => sections::not_compared(),
        });
        sections.push(self.objectives(&range.times).await?);
        sections.extend(sections::uncounted(uncounted.warnings()));

        for (ranked, noun) in [(&apps, "apps"), (&routes, "routes")].into_iter().filter(|(ranked, _)| is_cut(ranked)) {
            let which = "the busiest, and those that got worse or fail most";
            remarks.push(format!("The tables have {} of {} {noun}: {which}.", ranked.rows.len(), ranked.count));
        }
        let without_route = app_routes.values().filter(|all| all.count > 0).map(|all| all.count_without_route).sum();
        if without_route > 0 {
            let requests = counted(without_route, "request");
            remarks.push(format!("All apps with routes together had {requests} without a route."));
        }
        remarks.extend(total.measured.numbers.from_buckets.then(|| sentence(notes::FROM_BUCKETS)));
        remarks.extend(self.client.lacks_quarantined().then(|| sentence(LACKS_QUARANTINED)));
        let mut notes = Vec::new();
        for remark in remarks {
            notes.extend((!notes.contains(&remark)).then_some(remark));
        }
        let highlights = Highlights { tz: self.clock.zone().to_string(), notes, sections };
        Ok(ClusterReport { subject, range, compared, total, apps, routes, app_routes, highlights })
    }

    /// Fetches the charts of a report.
    pub async fn curves(&self, report: &ClusterReport) -> Result<Curves, Failure> {
        let times = &report.range.times;
        let is_hourly = time(&times.to)?.0 - time(&times.from)?.0 <= HOURLY_DAYS_MAX * 24 * MS_PER_HOUR;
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

    fn compared_by(&self, group_by: Option<&str>, by: &str) -> Parameters {
        [order(group_by, by), self.range.parameters(Some(Compare::Previous))].concat()
    }

    /// Ranks the selected apps, or their routes.
    async fn top(&self, own: Parameters, limit: usize) -> Result<TopResponse, Failure> {
        self.top_of([own, self.selection.parameters()].concat(), limit).await
    }

    async fn top_of(&self, own: Parameters, limit: usize) -> Result<TopResponse, Failure> {
        let shared = vec![
            ("limit", Some(limit.to_string())),
            ("q", Some(QUANTILES.to_owned())),
            ("below", self.flags.below.clone()),
        ];
        self.client.get("top", [own, shared, self.schedule.parameters()].concat()).await
    }

    /// Returns all rows of a ranking by count. If there are too many, it returns the busiest, and those that fail or have changed most.
    async fn widened(
        &self,
        top: &TopResponse,
        group_by: Option<&str>,
        compared: Option<&Period>,
    ) -> Result<Ranked, Failure> {
        let mut all = ranked(top)?;
        let busiest = (all.rows.len() < RANKED_MAX).then_some("count");
        let changes = compared.map(|_| ["p95_change", "error_rate_change"]).into_iter().flatten();
        for by in busiest.into_iter().chain(["error_rate"]).chain(changes) {
            if is_cut(&all) {
                let further = self.top(self.compared_by(group_by, by), RANKED_MAX).await?;
                tables::add(&mut all.rows, rows::ranked(&further));
            }
        }
        Ok(all)
    }

    /// Adds the missing routes of these apps to `routes`, and returns what the routes of each app add up to.
    async fn complete_routes(&self, apps: &[Row], routes: &mut Ranked) -> Result<BTreeMap<String, AppRoutes>, Failure> {
        let mut found = BTreeMap::new();
        let mut further = Vec::new();
        for app in apps {
            let name = &app.context.app_id;
            let mut all = tables::app_routes(app, &routes.rows);
            // The counts of two responses can also differ because events have arrived between them.
            if is_cut(routes) || (all.count > 0 && all.count_without_route > 0) {
                let parameters = [self.compared_by(Some("route"), "count"), vec![("app_id", Some(name.clone()))]];
                let top = self.top_of(parameters.concat(), RANKED_MAX).await?;
                let mut own = rows::ranked(&top);
                own.iter_mut().for_each(|route| route.context.app_id.clone_from(name));
                further.append(&mut own);
                all = AppRoutes {
                    count: top.route_count.unwrap_or_default(),
                    count_without_route: top.count_without_route.unwrap_or_default(),
                    has_overflow: top.overflowed.unwrap_or_default(),
                };
            }
            found.insert(name.clone(), all);
        }
        tables::add(&mut routes.rows, further);
        Ok(found)
    }

    /// Returns the apps that had requests only in the earlier period, the busiest first.
    async fn stopped(&self, apps: &Ranked, compared: Option<&Period>) -> Result<Stopped, Failure> {
        let Some(earlier) = compared.filter(|_| !is_cut(apps)) else { return Ok(Stopped::default()) };
        let mut before =
            ranked(&self.top([self.within(&earlier.times), order(None, "count")].concat(), RANKED_MAX).await?)?;
        let is_complete = !is_cut(&before);
        before.rows.retain(|old| apps.rows.iter().all(|app| app.context.app_id != old.context.app_id));
        Ok(Stopped { apps: before.rows, is_complete })
    }

    /// Ranks those of the `apps` that a source has not read to the end of `times`, or their routes, in the whole minutes that it has read.
    async fn read_part(
        &self,
        apps: &[Row],
        times: &Times,
        group_by: Option<&str>,
    ) -> Result<Option<Box<Ranked>>, Failure> {
        let ends = apps.iter().map(|app| &app.context);
        let ends = BTreeMap::from_iter(
            ends.filter_map(|app| Some((&app.app_id, app.coverage.as_ref()?.read_until.as_ref()?))),
        );
        let Some(earliest) = ends.values().min() else { return Ok(None) };
        let end = Minute::at(time(earliest)?).start();
        if end <= time(&times.from)? {
            return Ok(None);
        }
        let times = Times { to: end.to_string(), ..times.clone() };
        let mut read = match self.top([self.within(&times), order(group_by, "count")].concat(), RANKED_MAX).await {
            // The cluster has no minutes to end the range there.
            Err(Failure { exit: Exit::Usage, .. }) => return Ok(None),
            found => ranked(&found?)?,
        };
        read.rows.retain(|row| ends.contains_key(&row.context.app_id));
        Ok(Some(Box::new(read)))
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
        Ok(sections::objectives(&list, self.selection, &self.clock))
    }

    /// The running step ends now, so that its rate is not too low.
    async fn points(&self, parameters: Parameters) -> Result<Vec<Point>, Failure> {
        let series: SeriesResponse = self.client.get("series", parameters).await?;
        let mut points = series.read_points().map_err(unreadable)?;
        for point in &mut points {
            point.times.to = so_far(&point.times)?.end.to_string();
        }
        Ok(points)
    }

    /// Returns what limits the meaning of a ranking.
    fn remarks(&self, caveats: &Caveats) -> Vec<String> {
        let mut notes = caveats.notes(&self.clock);
        let gaps = notes.take(Topic::Gap);
        let mut remarks = Vec::from_iter(notes.rest().map(|note| sentence(&note.text)));
        if caveats.selected.is_some() {
            remarks.push("Only the selected hours count, except in incidents and objectives.".to_owned());
        }
        remarks.extend(gaps.map(|note| sentence(&note.text)));
        remarks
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

/// Returns the earlier range, unless it has no events, or the data begins in its second half.
fn usable_comparison(top: &TopResponse) -> Result<Option<Times>, Failure> {
    let Some(earlier) = top.caveats.compared.clone().filter(|_| top.change.is_some()) else { return Ok(None) };
    let Some(incomplete) = &top.caveats.compared_incomplete else { return Ok(Some(earlier)) };
    let middle = EventTime(time(&earlier.from)?.0.midpoint(time(&earlier.to)?.0));
    Ok((time(&incomplete.data_from)? <= middle).then_some(earlier))
}

fn ranked(top: &TopResponse) -> Result<Ranked, Failure> {
    let range = so_far(&top.times)?;
    let elapsed = (range.end.0 - range.start.0) as f64 / 1000.0;
    Ok(Ranked {
        rows: rows::ranked(top),
        count: top.route_count.unwrap_or(top.app_count),
        seconds: top.caveats.selected.as_ref().map_or(elapsed, |selected| selected.seconds as f64),
        read: None,
    })
}

fn order(group_by: Option<&str>, by: &str) -> Parameters {
    vec![("group_by", group_by.map(str::to_owned)), ("by", Some(by.to_owned()))]
}

fn is_cut(ranked: &Ranked) -> bool {
    ranked.count > ranked.rows.len() as u64
}

/// Gives a text a capital letter and a full stop.
fn sentence(text: &str) -> String {
    let mut letters = text.trim_end_matches('.').chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).chain(['.']).collect()
}

/// Parses a range that a node has sent. If it is still running, it ends now.
fn so_far(times: &Times) -> Result<std::ops::Range<EventTime>, Failure> {
    let (start, end) = (time(&times.from)?, time(&times.to)?);
    let now = EventTime(WallClock::new(SystemClock).now_ms());
    Ok(start..if now > start { now.min(end) } else { end })
}

fn time(text: &str) -> Result<EventTime, Failure> {
    Hour::parse_border(text).ok_or_else(|| unreadable(format_args!("{text:?} is not a time")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_time_of_a_node_is_an_error() {
        let times = |from: &str| Times { from: from.to_owned(), to: "1970-01-01T02:00:00Z".to_owned() };
        assert_eq!(so_far(&times("1970-01-01T01:00:00Z")).unwrap(), EventTime(MS_PER_HOUR)..EventTime(2 * MS_PER_HOUR));
        assert!(so_far(&times("soon")).unwrap_err().message.contains("\"soon\" is not a time"));
    }
}
