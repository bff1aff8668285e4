//! Fetches the rollups for `hourmark query`.
//!
//! Whole hours and days of UTC come from the stored hours, which also have a state. Everything else is requested as a series.

use super::Arguments;
use crate::queries::client::QueryClient;
use crate::queries::flags::{Parameters, Range};
use crate::queries::rows;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use hourmark_console::failure::unreadable;
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::output::row::Row;
use hourmark_console::output::times::Step;
use hourmark_console::process::tell;
use hourmark_model::domain::Hour;
use hourmark_query::response::overview::{SeriesResponse, TopResponse};
use hourmark_query::response::{HourResponse, HoursResponse, SummaryResponse};
use hourmark_result_rows::{Caveats, Coverage, Cut, Gap, GapReason, Topic};
use jiff::civil::Date;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// How many days to request concurrently.
const DAYS_AT_ONCE: usize = 8;

/// Rollups, oldest first, as the node wrote them.
pub struct Found {
    pub kind: Kind,
    pub rollups: Vec<Box<RawValue>>,
    pub caveats: Caveats,
    /// Whether the app had too many routes or label values. It is present only if a route or a label was selected.
    pub overflowed: Option<bool>,
}

/// The type of the rollups.
#[derive(Clone, Copy)]
pub enum Kind {
    Hours,
    Points,
    Summaries,
}

impl Found {
    /// Parses the rollups.
    pub fn rows(&self) -> Result<Vec<Row>, Failure> {
        let read = |json: &RawValue| match self.kind {
            Kind::Hours => parse(json).map(rows::of_hour),
            Kind::Points => parse(json).map(rows::of_point),
            Kind::Summaries => parse(json).map(rows::of_summary),
        };
        self.rollups.iter().map(|rollup| read(rollup)).collect()
    }

    fn of_hours(rollups: Vec<Box<RawValue>>, caveats: Caveats) -> Found {
        Found { kind: Kind::Hours, rollups, caveats, overflowed: None }
    }
}

/// Adds the coverage of another time range of the same app.
fn add_coverage(caveats: &mut Caveats, other: Option<Coverage>) {
    let Some(other) = other else { return };
    let all = caveats.coverage.get_or_insert_default();
    other.lost_by_reason.iter().for_each(|(reason, requests)| all.add_lost(reason, *requests));
    all.without_outcome = all.without_outcome.saturating_add(other.without_outcome);
    all.read_until = all.read_until.take().or(other.read_until);
}

fn parse<T: DeserializeOwned>(json: &RawValue) -> Result<T, Failure> {
    serde_json::from_str(json.get()).map_err(unreadable)
}

/// Returns the parameters of the time range, without the comparison.
pub fn time_range(arguments: &Arguments, step: Step) -> Parameters {
    let range = &arguments.range;
    if is_last_hour(range, step) {
        vec![("last", Some("1h".to_owned())), ("tz", range.zone())]
    } else {
        range.parameters(None)
    }
}

/// Whether the range defaults to the last hour: all minutes of an app would be too many for one series.
fn is_last_hour(range: &Range, step: Step) -> bool {
    matches!(step, Step::Minute | Step::FiveMinutes)
        && range.from().is_none()
        && range.to().is_none()
        && range.last().is_none()
}

/// At least one rollup.
pub async fn rollups(client: &QueryClient<'_>, arguments: &Arguments, step: Step) -> Result<Found, Failure> {
    let query = RangeQuery { client, arguments };
    let range = &arguments.range;
    let (from, to, last) = (range.from(), range.to(), range.last().or(is_last_hour(range, step).then_some("1h")));
    // An empty time, as of a variable that is not set, counts as not given.
    let is_fixed = from.iter().chain(&to).all(|time| time.is_empty() || Hour::parse_border(time).is_some());
    let found = match step {
        Step::Total => query.total().await?,
        _ if arguments.measures.has_shares()
            || arguments.filter.has_series()
            || !arguments.filter.schedule.is_empty() =>
        {
            query.series(step).await?
        }
        Step::Hour => query.or_finer(query.hours(arguments.measures.quantiles.clone()).await, step).await?,
        Step::Day if is_fixed && last.is_none() && range.tz.is_none() && arguments.filter.is_empty() => {
            query.or_finer(query.days().await, step).await?
        }
        _ => query.series(step).await?,
    };
    let mut notes = found.caveats.notes(&range.clock());
    notes.take(Topic::Hours).for_each(tell);
    if !found.rollups.is_empty() {
        return Ok(found);
    }
    notes.take(Topic::Gap).for_each(tell);
    let given = [("from", from.as_deref()), ("until", to.as_deref()), ("in the last", last)].into_iter();
    let range: String = given.filter_map(|(word, time)| Some(format!(" {word} {}", time?))).collect();
    let app = format!("app {:?}{}", arguments.app, arguments.filter.description());
    let none = Coverage::no_events(found.caveats.coverage.as_ref());
    let Some(cut) = found.caveats.cut else {
        return Err(Failure::new(Exit::NotFound, format!("{none} for {app}{range}")));
    };
    if let Some(gap) = query.rounding_gap(step).await {
        return Err(Failure::new(Exit::NotFound, format!("no result for {app}\n{}", gap.detail)));
    }
    let note = note(client, arguments, step, &cut).await;
    let covered = arguments.range.clock().range(&cut.answered);
    Err(Failure::new(Exit::NotFound, format!("{none} for {app} {covered}\n{note}")))
}

/// A longer range gets no hint to use minutes: rounding changes it little, and it would have too many rows.
const HINTED_MINUTES_MAX: i64 = 120;

/// Returns the note about a rounded range, with a hint if a smaller step avoids the rounding.
pub async fn note(client: &QueryClient<'_>, arguments: &Arguments, step: Step, cut: &Cut) -> String {
    let clock = arguments.range.clock();
    let note = format!("note: {}", clock.rounding(cut));
    let minutes = clock.place(&cut.asked.to, Step::Minute) - clock.place(&cut.asked.from, Step::Minute);
    let needs_hint = minutes <= HINTED_MINUTES_MAX;
    match step {
        Step::Quarter if cut.is_in_hours() => format!(
            "note: some of these hours have no 15-minute windows, so the result is in whole hours, {}",
            clock.range(&cut.answered)
        ),
        Step::Hour if needs_hint && (RangeQuery { client, arguments }).has_whole_total().await => {
            format!("{note}\nFor exactly this range, use --step 1m or --step total.")
        }
        _ => note,
    }
}

struct RangeQuery<'a> {
    client: &'a QueryClient<'a>,
    arguments: &'a Arguments,
}

impl RangeQuery<'_> {
    /// Replaces a result in whole hours of UTC by a series, if the range or the time zone cuts hours and the series does better.
    async fn or_finer(&self, stored: Result<Found, Failure>, step: Step) -> Result<Found, Failure> {
        if !self.arguments.range.cuts_hours() {
            return stored;
        }
        let counts = |found: &Found| -> Vec<(String, u64)> {
            let rows = found.rows().unwrap_or_default();
            rows.into_iter().map(|row| (row.context.from, row.measured.numbers.count)).collect()
        };
        let is_better = |series: &Found, stored: &Found| {
            counts(series) != counts(stored) || (series.caveats.cut.is_none() && stored.caveats.cut.is_some())
        };
        match (self.series(step).await, stored) {
            (Ok(series), Ok(stored)) if !is_better(&series, &stored) => Ok(stored),
            // A series has fewer steps than a long history has hours.
            (Err(Failure { exit: Exit::Usage, .. }), Ok(stored)) => Ok(stored),
            (series, _) => series,
        }
    }

    /// All hours with events, page by page.
    async fn hours(&self, quantiles: Option<String>) -> Result<Found, Failure> {
        let mut all = Found::of_hours(Vec::new(), Caveats::default());
        let mut cursor = None;
        loop {
            let page =
                vec![("q", quantiles.clone()), ("cursor", cursor), ("outcome", self.arguments.filter.outcome.clone())];
            let page: HoursResponse = self.get("hours", [self.arguments.range.parameters(None), page]).await?;
            all.rollups.extend(page.hours);
            all.caveats.cut = all.caveats.cut.or(page.caveats.cut);
            add_coverage(&mut all.caveats, page.caveats.coverage);
            cursor = page.next;
            if cursor.is_none() {
                return Ok(all);
            }
        }
    }

    /// One rollup for each day of UTC with events, merged by the server.
    async fn days(&self) -> Result<Found, Failure> {
        let (hours, mut days) = (self.hours(Some("0.5".to_owned())).await?, Vec::<Date>::new());
        for hour in &hours.rollups {
            days.push(parse::<HourResponse>(hour)?.hour.get(..10).unwrap_or_default().parse().map_err(unreadable)?);
        }
        days.dedup();
        // The first and last day may be incomplete. They are of the hours that were listed, also where there are quarters.
        let requested = (self.arguments.range.from(), self.arguments.range.to());
        let (from, to) = match &hours.caveats.cut {
            Some(Cut { answered, .. }) => (Some(answered.from.as_str()), Some(answered.to.as_str())),
            None => (requested.0.as_deref(), requested.1.as_deref()),
        };
        let is_before = |a: &str, b: &str| Hour::parse_border(a).zip(Hour::parse_border(b)).is_some_and(|(a, b)| a < b);
        let summaries = days.into_iter().map(|day| async move {
            let (own_from, own_to) = (day.to_string(), day.tomorrow().map_err(unreadable)?.to_string());
            let from = from.filter(|from| is_before(&own_from, from)).unwrap_or(&own_from);
            let to = to.filter(|to| is_before(to, &own_to)).unwrap_or(&own_to);
            let range = vec![("from", Some(from.to_owned())), ("to", Some(to.to_owned()))];
            self.get::<Box<RawValue>, 2>("summary", [range, self.arguments.measures.parameters()]).await
        });
        let rollups = stream::iter(summaries).buffered(DAYS_AT_ONCE).try_collect().await?;
        Ok(Found { kind: Kind::Summaries, rollups, ..hours })
    }

    async fn total(&self) -> Result<Found, Failure> {
        let Arguments { range, filter, measures, compare, .. } = self.arguments;
        let parameters = [range.parameters(*compare), filter.parameters(), measures.parameters()];
        let total: Box<RawValue> = self.get("summary", parameters).await?;
        let SummaryResponse { caveats, overflowed, .. } = parse(&total)?;
        Ok(Found { kind: Kind::Summaries, rollups: vec![total], caveats, overflowed })
    }

    /// Returns the gap of an empty range whose rounding has left out events. Only a ranking has gaps.
    async fn rounding_gap(&self, step: Step) -> Option<Gap> {
        let top: TopResponse =
            self.get("top", [time_range(self.arguments, step), self.arguments.filter.parameters()]).await.ok()?;
        top.caveats.gaps.into_iter().find(|gap| gap.reason == GapReason::Rounding)
    }

    /// Whether the total for the range is available without rounding the range.
    async fn has_whole_total(&self) -> bool {
        self.total().await.is_ok_and(|total| total.caveats.cut.is_none())
    }

    async fn series(&self, step: Step) -> Result<Found, Failure> {
        let Arguments { app, range, filter, measures, .. } = self.arguments;
        let (mut given, clock) = (time_range(self.arguments, step), range.clock());
        // A series does not tell an unknown app from one without events in the range. This does.
        let to = range.to().filter(|_| range.from().is_none());
        let first = vec![("to", to), ("tz", range.zone())];
        let first: HoursResponse = self.get("hours", [first, vec![("limit", Some("1".to_owned()))]]).await?;
        let Some(hour) = first.hours.first() else { return Ok(Found::of_hours(first.hours, first.caveats)) };
        // Without a range a series is of one day, and this command of all: from the app's first step to its last. Minutes
        // would be too many.
        let is_open =
            range.from().is_none() && range.last().is_none() && !matches!(step, Step::Minute | Step::FiveMinutes);
        if is_open {
            given.push(("from", Some(clock.around(&parse::<HourResponse>(hour)?.hour, step).0)));
            if range.to().is_none() {
                given.push(("to", self.client.app(app).await?.map(|app| clock.around(&app.last_hour, step).1)));
            }
        }
        given.push(("step", Some(step.name().to_owned())));
        let SeriesResponse { times, points, overflowed, mut caveats, .. } =
            self.get("series", [given, filter.parameters(), measures.parameters()]).await?;
        // All requests before the first step may have been lost, and all after the last.
        let open_ends = [("to", times.from, is_open), ("from", times.to, is_open && range.to().is_none())];
        for (name, time, _) in open_ends.into_iter().filter(|(_, _, is_open)| *is_open) {
            let beyond: HoursResponse = self.get("hours", [vec![(name, Some(time))]]).await?;
            add_coverage(&mut caveats, beyond.caveats.coverage);
        }
        Ok(Found { kind: Kind::Points, rollups: points, caveats, overflowed })
    }

    async fn get<T: DeserializeOwned, const N: usize>(
        &self,
        what: &str,
        parameters: [Parameters; N],
    ) -> Result<T, Failure> {
        let mut parameters = parameters.concat();
        parameters.push(("app_id", Some(self.arguments.app.clone())));
        self.client.get(what, parameters).await
    }
}
