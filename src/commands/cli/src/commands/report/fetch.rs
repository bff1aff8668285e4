//! Fetches the report of a cluster: rankings for its tables, its incidents and objectives, and series for its charts.

use super::sections;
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
use hourmark_report::{ClusterReport, Curves, Highlights, Period, QUANTILES, Ranked, Section};
use hourmark_result_rows::{Caveats, Times, Topic};
use std::collections::BTreeMap;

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
        let top = self.ranking(None, "count", histogram).await?;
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
        let by_route = self.ranking(Some("route"), "count", None).await?;
        let mut remarks = [self.remarks(&top.caveats), self.remarks(&by_route.caveats)].concat();
        let apps = Ranked { read: self.read_part(&top, None).await?, ..ranked(&top)? };
        let routes = Ranked { read: self.read_part(&top, Some("route")).await?, ..ranked(&by_route)? };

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

    async fn ranking(
        &self,
        group_by: Option<&str>,
        by: &str,
        histogram: Option<String>,
    ) -> Result<TopResponse, Failure> {
        let own =
            vec![("group_by", group_by.map(str::to_owned)), ("by", Some(by.to_owned())), ("histogram", histogram)];
        self.top([own, self.range.parameters(Some(Compare::Previous))].concat()).await
    }

    async fn top(&self, own: Parameters) -> Result<TopResponse, Failure> {
        let shared = vec![
            ("limit", Some(ROWS_MAX.to_string())),
            ("q", Some(QUANTILES.to_owned())),
            ("below", self.flags.below.clone()),
        ];
        self.client.get("top", [own, shared, self.selection.parameters(), self.schedule.parameters()].concat()).await
    }

    /// Ranks those apps of `top` that a source has not read to the end, or their routes, in the whole minutes that it has read.
    async fn read_part(&self, top: &TopResponse, group_by: Option<&str>) -> Result<Option<Box<Ranked>>, Failure> {
        let ends =
            top.apps.iter().filter_map(|app| Some((app.app_id.as_str(), app.coverage.as_ref()?.read_until.as_ref()?)));
        let ends = BTreeMap::from_iter(ends);
        let Some(earliest) = ends.values().min() else { return Ok(None) };
        let end = Minute::at(time(earliest)?).start();
        if end <= time(&top.times.from)? {
            return Ok(None);
        }
        let times = Times { to: end.to_string(), ..top.times.clone() };
        let order = vec![("group_by", group_by.map(str::to_owned)), ("by", Some("count".to_owned()))];
        let mut read = match self.top([self.within(&times), order].concat()).await {
            // The cluster has no minutes to end the range there.
            Err(Failure { exit: Exit::Usage, .. }) => return Ok(None),
            found => ranked(&found?)?,
        };
        read.rows.retain(|row| ends.contains_key(row.context.app_id.as_str()));
        Ok(Some(Box::new(read)))
    }

    /// Also searches the rows that the tables leave out.
    async fn worse(&self, apps: &Ranked, routes: &Ranked, earlier: &Times) -> Result<Section, Failure> {
        let mut further = Vec::new();
        for (ranked, group_by) in [(apps, None), (routes, Some("route"))] {
            for by in ["p95_change", "error_rate_change"].into_iter().filter(|_| is_cut(ranked)) {
                further.extend(rows::ranked(&self.ranking(group_by, by, None).await?));
            }
        }
        let before = self.top([self.within(earlier), vec![("by", Some("count".to_owned()))]].concat()).await?;
        let has_stopped = |old: &&Row| apps.rows.iter().all(|app| app.context.app_id != old.context.app_id);
        let earlier_apps = rows::ranked(&before);
        let stopped = earlier_apps.iter().filter(|old| !is_cut(apps) && has_stopped(old));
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
