//! Finds the apps that are failing, silent, or slower than usual. `docs/guides/attention.md` states the rules.
//!
//! 1. One scan checks every app as a whole.
//! 2. The minutes of apps without recent events show which of them are silent.
//! 3. The routes of the flagged and of the busiest apps are checked.
//! 4. The minutes of the returned apps show when each problem began.
//!
//! This file only reads. The decisions are pure functions in its submodules.

mod detect;
mod response;
mod silence;
mod survey;
#[cfg(test)]
mod tests;
mod windows;

pub use response::{AttentionApp, AttentionNumbers, AttentionProblem, AttentionResponse};
pub use survey::APPS_MAX;

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::response::AsOf;
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use detect::Check;
use futures::TryStreamExt as _;
use futures::future::try_join_all;
use hourmark_model::domain::{AppId, EventTime, Minute, Resolution, Route};
use hourmark_scan::{AppFilter, RouteFilter, Spans};
use jiff::Timestamp;
use silence::{History, Suspect};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use survey::{Breakdown, Explained, ROUTED_APPS_MAX, Survey, compare_severity};
use windows::{HISTORY_MINUTES, SHORT_MINUTES, Windows};

/// The time limit of all steps together, which is that of a scan.
const TIME_MAX: Duration = Duration::from_secs(30);

/// How many apps are read at a time after the first step.
const APPS_AT_ONCE: usize = 8;

/// No further app's routes are read after this many routes. An app may have 1,000.
const ROUTES_READ_MAX: usize = 5000;

/// One run of the check.
struct Reader<'a> {
    query: &'a Query,
    consistency: &'a Consistency,
    windows: Windows,
}

/// Why an app is flagged.
enum Flag {
    Degraded(Explained),
    Silent { suspect: Suspect, since: Minute, began_earlier: bool, route: Option<Route> },
}

impl Query {
    /// Returns at most `limit` of these apps that need attention at a time, and how current the replicas were if they were read.
    pub async fn attention(
        &self,
        apps: Vec<AppFilter>,
        at: EventTime,
        limit: usize,
        consistency: &Consistency,
    ) -> Result<(AttentionResponse, Vec<AsOf>), Error> {
        let unavailable = |reason: &str| {
            let unavailable = Some(reason.to_owned());
            (AttentionResponse { at: to_second(at), unavailable, ..AttentionResponse::default() }, Vec::new())
        };
        let Some(minutes_from) = self.conditions().minutes_from() else {
            return Ok(unavailable(
                "Apps cannot be checked because minutes are not enabled: upgrade all nodes, and run `hourmark settings \
                 --minute-retention 8d`.",
            ));
        };
        let no_minutes = "Apps cannot be checked because this time has no minutes: they have expired, or were enabled later. Use a \
                          more recent time, or wait until 15 minutes after the next full hour.";
        let Some(windows) = Windows::new(at).filter(|windows| windows.start().hour() >= minutes_from) else {
            return Ok(unavailable(no_minutes));
        };
        let reader = Reader { query: self, consistency, windows };
        match tokio::time::timeout(TIME_MAX, Box::pin(reader.read(apps, limit))).await {
            Ok(Err(Error::Undivided(_))) => Ok(unavailable(no_minutes)),
            Ok(result) => result,
            Err(_) => Err(Error::Unavailable("the query timed out: select fewer apps with `prefix`".to_owned())),
        }
    }
}

impl Reader<'_> {
    async fn read(&self, apps: Vec<AppFilter>, limit: usize) -> Result<(AttentionResponse, Vec<AsOf>), Error> {
        let (survey, as_of) = self.survey(apps).await?;
        let mut flags = BTreeMap::new();
        for (app, finding) in &survey.findings {
            flags.insert(
                app.clone(),
                Flag::Degraded(Explained { finding: finding.clone(), route: None, of_route: false }),
            );
        }
        let silent = self.silent(&survey.suspects).await?;
        let all_silent = silent.len() > 1 && !survey.has_events;
        flags.extend(silent);
        self.check_routes(&survey, &mut flags).await?;
        let ranked = ranked(&flags);
        let mut entries = Vec::new();
        for chunk in ranked[..limit.min(ranked.len())].chunks(APPS_AT_ONCE) {
            let reads: Vec<_> = chunk.iter().map(|app| self.entry(app, &flags[app])).collect();
            entries.extend(try_join_all(reads).await?);
        }
        let response = AttentionResponse {
            at: to_second(self.windows.at),
            app_count: survey.app_count,
            flagged_count: ranked.len() as u64 + survey.omitted_count,
            all_silent,
            apps: entries,
            unavailable: None,
            as_of: None,
        };
        Ok((response, as_of))
    }

    async fn survey(&self, apps: Vec<AppFilter>) -> Result<(Survey, Vec<AsOf>), Error> {
        let scan = Scan::new(apps, self.windows.spans.clone(), Reduction::Apps);
        let mut pages = self.query.pages(scan, self.consistency).await?;
        let mut survey = Survey::default();
        let mut as_of = BTreeMap::new();
        while let Some((page, at)) = pages.try_next().await? {
            let windows = self.windows.clone();
            let sketch = self.query.settings().sketch.clone();
            let add = move || {
                survey.add(&page.series, &windows, &sketch);
                survey
            };
            survey = self.query.compute(add).await;
            if let Some(at) = at {
                as_of.entry(at.partition).or_insert(at);
            }
        }
        Ok((survey, as_of.into_values().collect()))
    }

    async fn silent(&self, suspects: &[(AppId, Suspect)]) -> Result<Vec<(AppId, Flag)>, Error> {
        let mut silent = Vec::new();
        for chunk in suspects.chunks(APPS_AT_ONCE) {
            let reads: Vec<_> = chunk.iter().map(|(app, _)| self.history(app, RouteFilter::Merged)).collect();
            let histories = try_join_all(reads).await?;
            for ((app, suspect), history) in chunk.iter().zip(histories) {
                let Some(since) = suspect.silent_since(&history, &self.windows) else { continue };
                let began_earlier = history.minutes.is_empty();
                let suspect = suspect.with_recent_rate(&history);
                silent.push((app.clone(), Flag::Silent { suspect, since, began_earlier, route: None }));
            }
        }
        Ok(silent)
    }

    /// Names the routes of flagged apps, and flags busy apps that have a bad route.
    async fn check_routes(&self, survey: &Survey, flags: &mut BTreeMap<AppId, Flag>) -> Result<(), Error> {
        let mut apps = ranked(flags);
        apps.truncate(ROUTED_APPS_MAX);
        let mut new_apps = BTreeSet::new();
        for busy in &survey.busiest {
            if !apps.contains(&busy.app) {
                apps.push(busy.app.clone());
            }
            if busy.is_new {
                new_apps.insert(busy.app.clone());
            }
        }
        let for_new_apps = self.windows.for_new_apps();
        let mut routes_read = 0;
        for chunk in apps.chunks(APPS_AT_ONCE) {
            let mut reads = Vec::new();
            for app in chunk {
                reads.push(self.breakdown(app, if new_apps.contains(app) { &for_new_apps } else { &self.windows }));
            }
            let breakdowns = try_join_all(reads).await?;
            for (app, (breakdown, series_count)) in chunk.iter().zip(breakdowns) {
                routes_read += series_count;
                if let Some(Flag::Silent { route, .. }) = flags.get_mut(app) {
                    *route = breakdown.busiest_route();
                } else if let Some(explained) = breakdown.explained() {
                    flags.insert(app.clone(), Flag::Degraded(explained));
                }
            }
            if routes_read >= ROUTES_READ_MAX {
                break;
            }
        }
        Ok(())
    }

    /// Checks an app with its routes. Also returns how many series that were.
    async fn breakdown(&self, app: &AppId, windows: &Windows) -> Result<(Breakdown, usize), Error> {
        let scan = Scan::new(vec![AppFilter::named(app)], windows.spans.clone(), Reduction::Apps);
        let mut pages = self.query.pages(Scan { routes: RouteFilter::Each, ..scan }, self.consistency).await?;
        let mut breakdown = Breakdown::default();
        let mut series_count = 0;
        while let Some((page, _)) = pages.try_next().await? {
            series_count += page.series.len();
            let windows = windows.clone();
            let sketch = self.query.settings().sketch.clone();
            let add = move || {
                for series in &page.series {
                    breakdown.add(Check { series, windows: &windows, sketch: &sketch });
                }
                breakdown
            };
            breakdown = self.query.compute(add).await;
        }
        Ok((breakdown, series_count))
    }

    async fn entry(&self, app: &AppId, flag: &Flag) -> Result<AttentionApp, Error> {
        let (since, began_earlier) = match flag {
            Flag::Silent { since, began_earlier, .. } => (*since, *began_earlier),
            Flag::Degraded(explained) => self.start(app, explained).await?,
        };
        let (route, of_route, current, usual) = match flag {
            Flag::Silent { suspect, route, .. } => {
                (route, false, AttentionNumbers::default(), suspect.usual_since(since, &self.windows))
            }
            Flag::Degraded(Explained { finding, route, of_route }) => {
                (route, *of_route, finding.current, finding.usual)
            }
        };
        Ok(AttentionApp {
            app_id: app.to_string(),
            problem: flag.severity().0,
            since: since.to_string(),
            began_earlier,
            route: route.as_ref().map(Route::to_string),
            of_route,
            current,
            usual,
        })
    }

    /// Returns when a problem began, and whether that is only the limit of the search.
    async fn start(&self, app: &AppId, explained: &Explained) -> Result<(Minute, bool), Error> {
        let route = explained.route.clone().filter(|_| explained.of_route);
        let history = self.history(app, route.map_or(RouteFilter::Merged, RouteFilter::One)).await?;
        let start = explained.finding.start(&history.minutes, &self.query.settings().sketch);
        // The first minutes of a long problem may look normal by chance.
        let start = start.filter(|start| start.0 >= history.start.0 + SHORT_MINUTES);
        Ok((start.unwrap_or(history.start), start.is_none()))
    }

    /// Reads as much of the history of an app or a route as has minutes.
    async fn history(&self, app: &AppId, routes: RouteFilter) -> Result<History, Error> {
        let mut start = Minute(Minute::at(self.windows.at).0 - HISTORY_MINUTES);
        let mut resolution = Resolution::Minute;
        loop {
            match self.history_from(app, &routes, start, resolution).await {
                Err(Error::Undivided(hour)) if hour < start.hour() && resolution == Resolution::Minute => {
                    resolution = Resolution::Hour;
                }
                Err(Error::Undivided(hour)) if (start.hour()..self.windows.start().hour()).contains(&hour) => {
                    start = Minute::all_of(hour).end;
                }
                result => return result,
            }
        }
    }

    /// `resolution` is that of the same time on earlier days.
    async fn history_from(
        &self,
        app: &AppId,
        routes: &RouteFilter,
        start: Minute,
        resolution: Resolution,
    ) -> Result<History, Error> {
        let mut periods = self.windows.same_times(resolution);
        periods.extend((start.0..self.windows.end().0).map(|minute| Minute(minute)..Minute(minute + 1)));
        let scan = Scan::new(vec![AppFilter::named(app)], Spans(periods.clone()), Reduction::Apps);
        let (found, _) = self.query.run_scan(Scan { routes: routes.clone(), ..scan }, self.consistency).await?;
        let mut history = History { start, ..History::default() };
        for (place, rollup) in found.series.into_iter().flat_map(|series| series.rollups) {
            let period = &periods[place];
            match history.same_times.get_mut(place) {
                Some(rate) => *rate = rollup.events() as f64 / f64::from(period.end.0 - period.start.0),
                None => history.minutes.push((period.start, rollup)),
            }
        }
        Ok(history)
    }
}

impl Flag {
    fn severity(&self) -> (AttentionProblem, f64) {
        match self {
            Flag::Degraded(Explained { finding, .. }) => (finding.problem(), finding.excess),
            Flag::Silent { suspect, .. } => (AttentionProblem::Silent, suspect.rate),
        }
    }
}

/// Returns the flagged apps, the most severe first.
fn ranked(flags: &BTreeMap<AppId, Flag>) -> Vec<AppId> {
    let mut ranked: Vec<_> = flags.iter().map(|(app, flag)| (app, flag.severity())).collect();
    ranked.sort_by(|one, other| compare_severity(one.1, other.1));
    ranked.into_iter().map(|(app, _)| app.clone()).collect()
}

/// Formats a time without its fraction of a second.
fn to_second(time: EventTime) -> String {
    Timestamp::from_second((time.0 / 1000).cast_signed()).unwrap_or_default().to_string()
}
