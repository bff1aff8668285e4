//! Reads what the routes and label values of an app have served before a problem, and what they have lost since.

use crate::input::history::{DAY_MINUTES, WEEK_DAYS, hour_of};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::symptom::Symptom;
use crate::records::incident::{Finding, Group};
use crate::severity::loss::{
    Before, FailingRoute, HARMFUL_MINUTES, PROBE_MEDIAN_MS_MAX, Requests, Usual, has_extra_errors, served,
};
use crate::severity::toll::Counts;
use hourmark_model::domain::{MINUTES, Rollup, Route, SketchConfig};
use hourmark_scan::RouteFilter;
use std::collections::BTreeMap;
use std::ops::Range;

/// A route or a label's value has stopped if at most this fraction of its requests is left. Demand alone rarely falls so far.
const STOPPED_FRACTION: f64 = 0.1;

/// Releases often retire routes, so the routes that stop must have had this share of the app's requests.
pub const STOPPED_SHARE_MIN: f64 = 0.25;

/// An app, one of its routes, or a label's value.
#[derive(Default)]
struct Series {
    usual: Usual,
    /// One rollup for each period since the problem began.
    periods: Vec<Rollup>,
}

/// The series of an app in some periods of a problem.
pub struct Parts {
    total: Series,
    routes: BTreeMap<Route, Series>,
    /// The label's value that the finding names.
    label: Option<(Group, Series)>,
    /// The length of each period.
    minutes: Vec<f64>,
}

impl Reader<'_> {
    /// Reads the parts of a finding's app. The periods must not be empty.
    pub async fn parts(&self, finding: &Finding, periods: &[Range<u32>]) -> Result<Parts, Error> {
        let each_route = Selection { routes: RouteFilter::Each, ..select(&finding.app, None, periods) };
        let mut by_route = self.before_and_during(finding, each_route).await?;
        let mut label = None;
        let is_of_production =
            |group: &&Group| matches!(group, Group::Label(_)) && !group.is_staging(&self.known.environments);
        if let Some(group) = [&finding.scope, &finding.cause].into_iter().flatten().find(is_of_production) {
            let mut found = self.before_and_during(finding, select(&finding.app, Some(group), periods)).await?;
            label = found.remove(&None).map(|series| (group.clone(), series));
        }
        Ok(Parts {
            total: by_route.remove(&None).unwrap_or_default(),
            routes: by_route.into_iter().filter_map(|(route, series)| Some((route?, series))).collect(),
            label,
            minutes: periods.iter().map(|period| period.len() as f64).collect(),
        })
    }

    async fn before_and_during(
        &self,
        finding: &Finding,
        during: Selection,
    ) -> Result<BTreeMap<Option<Route>, Series>, Error> {
        // The problem may have begun within the minute before its start.
        let end = finding.start.0 - 1;
        let recent = end - HARMFUL_MINUTES as u32;
        let [week_ago, day_ago] = [WEEK_DAYS, 1].map(|days| hour_of(finding.start.0 - days * DAY_MINUTES));
        let periods = [week_ago, day_ago, end - MINUTES..recent, recent..end];
        let read = |count: usize| {
            self.series(Selection { periods: select(&finding.app, None, &periods[..count]).periods, ..during.clone() })
        };
        let before = match read(if finding.began_earlier { 2 } else { periods.len() }).await {
            Err(Error::NoMinutes(_)) => read(2).await?,
            before => before?,
        };
        let period_count = during.periods.0.len();
        let during = self.series(during).await?;
        let combine = move |sketch: &SketchConfig| {
            let nothing = Rollup::default();
            let mut all: BTreeMap<Option<Route>, Series> = BTreeMap::new();
            for series in &before {
                let [week_ago, day_ago, earlier, recent] =
                    [0, 1, 2, 3].map(|place| series.of(place).unwrap_or(&nothing));
                let usual = Usual::of(&Before { week_ago, day_ago, recent, earlier }, sketch);
                all.insert(series.route.clone(), Series { usual, periods: Vec::new() });
            }
            for series in during {
                let periods = (0..period_count).map(|place| series.of(place).cloned().unwrap_or_default()).collect();
                all.entry(series.route).or_default().periods = periods;
            }
            all
        };
        Ok(self.compute(combine).await)
    }
}

impl Parts {
    /// Returns the routes whose errors have cost no good requests, those with the most errors first.
    pub fn routes_with_extra_errors(&self, sketch: &SketchConfig) -> Vec<Route> {
        let failing = |series: &Series| FailingRoute {
            usual: series.usual,
            served: series.served(sketch),
            failed: series.periods.iter().map(|period| Symptom::Failed.counts(period, sketch).0 as f64).sum(),
        };
        let routes: Vec<FailingRoute> = self.routes.values().map(failing).collect();
        let all = self.routes.keys().zip(&routes).zip(has_extra_errors(&routes, self.minutes.iter().sum()));
        let mut extra: Vec<_> = all.filter(|((_, route), is_extra)| *is_extra && route.failed > 0.0).collect();
        extra.sort_by(|((_, one), _), ((_, other), _)| other.failed.total_cmp(&one.failed));
        extra.into_iter().map(|((name, _), _)| name.clone()).collect()
    }

    /// Returns the lowest fraction of its good requests that the app or a steadily used part of it has kept. Each series is judged by its
    /// best period, so that five very bad minutes do not count as ten bad minutes. `app` has the bad requests of production in each period.
    ///
    /// If a route is `named`, only its bad requests count. The routes that are judged `elsewhere` count only as a part of the app.
    pub fn kept(
        &self,
        named: Option<&Route>,
        elsewhere: &[&Route],
        symptom: Symptom,
        app: &[Counts],
        sketch: &SketchConfig,
    ) -> f64 {
        let best = |kept: &dyn Fn(usize) -> f64| (0..self.minutes.len()).map(kept).fold(0.0, f64::max);
        let is_slowdown = matches!(symptom, Symptom::SlowerThan(_));
        let of_app = best(&|place| {
            let Counts { requests, bad, .. } = app[place];
            let own = named.and_then(|route| self.routes.get(route));
            let bad = own.map_or(bad, |series| bad.min(series.requests(place, symptom, sketch).bad));
            let bad = if is_slowdown { bad.min(self.slow_for_their_routes(place, sketch)) } else { bad };
            self.total.usual.kept(symptom, Requests { all: requests, bad }, self.minutes[place])
        });
        let of_part = |series: &Series| {
            let symptom = if is_slowdown { series.usual.limit(PROBE_MEDIAN_MS_MAX)? } else { symptom };
            Some(best(&|place| {
                let mut requests = series.requests(place, symptom, sketch);
                // Routes are not stored by environment, but a route has no more bad requests in production than its app.
                if app[place].staging_bad > 0.0 {
                    requests.bad = requests.bad.min(app[place].bad);
                }
                series.usual.kept(symptom, requests, self.minutes[place])
            }))
        };
        let routes =
            self.routes.iter().filter(|(route, _)| named.map_or(!elsewhere.contains(route), |named| named == *route));
        let parts = routes.map(|(_, series)| series).chain(self.label.iter().map(|(_, series)| series));
        parts.filter(|series| series.usual.is_steady()).filter_map(of_part).fold(of_app, f64::min)
    }

    /// Returns the largest part that has stopped, and that part's earlier rate. Returns `None` unless the stopped parts together had much
    /// of the app's traffic. `staging_rate` is the traffic that staging has lost meanwhile.
    pub fn stopped(&self, staging_rate: f64, sketch: &SketchConfig) -> Option<(Group, f64)> {
        let minutes: f64 = self.minutes.iter().sum();
        let rate = |series: &Series| series.served(sketch) / minutes;
        let has_stopped =
            |series: &Series| series.usual.is_steady() && rate(series) <= STOPPED_FRACTION * series.usual.normal_rate;
        let is_large =
            |rate: f64| rate > 0.0 && rate - staging_rate >= STOPPED_SHARE_MIN * self.total.usual.recent_rate;
        if let Some((label, series)) = &self.label
            && label.outlives_deploys()
            && has_stopped(series)
            && is_large(series.usual.recent_rate)
        {
            return Some((label.clone(), series.usual.recent_rate));
        }
        let stopped = self.routes.iter().filter(|(_, series)| has_stopped(series));
        let stopped: Vec<(&Route, f64)> = stopped.map(|(route, series)| (route, series.usual.recent_rate)).collect();
        // A renamed route has lost nothing.
        let taken_over: f64 = self.routes.values().filter(|series| !series.usual.has_worked).map(rate).sum();
        let (route, largest) = stopped.iter().max_by(|one, other| one.1.total_cmp(&other.1))?;
        is_large(stopped.iter().map(|(_, rate)| rate).sum::<f64>() - taken_over)
            .then(|| (Group::Route((*route).clone()), *largest))
    }

    /// Returns an upper bound for the requests that are too slow for their own route. The requests of a new route, such as a route for long
    /// polls, never count as too slow.
    fn slow_for_their_routes(&self, place: usize, sketch: &SketchConfig) -> f64 {
        let fast = |series: &Series| {
            let all = series.periods.get(place).map_or(0, Rollup::count) as f64;
            match series.usual.limit(0.0) {
                Some(limit) => all - series.requests(place, limit, sketch).bad,
                // A route that is too rare for a median is judged by the median of its app.
                None if series.usual.has_worked || !self.total.usual.has_worked => 0.0,
                None => all,
            }
        };
        self.total.periods.get(place).map_or(0, Rollup::count) as f64 - self.routes.values().map(fast).sum::<f64>()
    }
}

impl Series {
    fn served(&self, sketch: &SketchConfig) -> f64 {
        self.periods.iter().map(|period| served(period, sketch)).sum()
    }

    fn requests(&self, place: usize, symptom: Symptom, sketch: &SketchConfig) -> Requests {
        let count =
            |period: &Rollup| Requests { all: period.count() as f64, bad: symptom.counts(period, sketch).0 as f64 };
        self.periods.get(place).filter(|period| period.count() > 0).map(count).unwrap_or_default()
    }
}
