//! Counts the requests that spend the budget of an objective, without those of staging. Pure.
//!
//! Routes are not stored by environment. So a route counts with all its requests, but with no more requests and no more bad requests than
//! its app has outside staging. Staging alone can then start no burn.

use crate::input::source::Selection;
use crate::measures::statistics::Tally;
use crate::records::incident::Group;
use crate::records::objective::Objective;
use hourmark_model::domain::{AppId, Environments, LabelName, Rollup, SketchConfig};
use hourmark_scan::{LabelFilter, RouteFilter, SeriesRollups};
use std::collections::BTreeMap;

/// The requests of one objective, by app and by the place of their period.
pub struct Spending {
    objective: Objective,
    environments: Environments,
    apps: BTreeMap<AppId, BTreeMap<usize, Period>>,
}

/// Some requests, judged by an objective.
#[derive(Debug, Clone, Copy, Default)]
pub struct Requests {
    /// The received events. With sampling, each stands for several requests.
    events: u64,
    pub count: u64,
    bad: u64,
}

#[derive(Default)]
struct Period {
    /// The objective's route or environment, or else the whole app.
    own: Requests,
    app: Requests,
    staging: Requests,
}

/// Returns the scans that an objective with this scope needs. `whole` selects its apps as a whole.
pub fn selections(scope: Option<Group>, whole: Selection) -> Vec<Selection> {
    let by_environment = Selection { labels: LabelFilter::Each(LabelName::environment()), ..whole.clone() };
    match scope {
        None => vec![by_environment],
        Some(Group::Route(route)) => vec![Selection { routes: RouteFilter::One(route), ..whole }, by_environment],
        Some(Group::Label(label)) => vec![Selection { labels: LabelFilter::One(label), ..whole }],
    }
}

impl Spending {
    pub fn new(objective: &Objective, environments: &Environments) -> Spending {
        Spending { objective: objective.clone(), environments: environments.clone(), apps: BTreeMap::new() }
    }

    /// Adds a page of one of the [`selections`], which has these `labels`.
    pub fn add(&mut self, labels: &LabelFilter, page: &[SeriesRollups], sketch: &SketchConfig) {
        let Spending { objective, environments, apps } = self;
        let is_by_environment = matches!(labels, LabelFilter::Each(_));
        let is_own = !is_by_environment || objective.target.route.is_none();
        for series in page {
            let environment = series.route.as_ref();
            if environment.is_some_and(|name| !objective.leaves_out(series.app.as_str(), name.as_str(), environments)) {
                continue;
            }
            let periods = apps.entry(series.app.clone()).or_default();
            for (place, rollup) in &series.rollups {
                let period = periods.entry(*place).or_default();
                let requests = Requests::of(objective, rollup, sketch);
                if environment.is_some() {
                    period.staging = period.staging.combined(requests, u64::saturating_add);
                    continue;
                }
                if is_own {
                    period.own = requests;
                }
                if is_by_environment {
                    period.app = requests;
                }
            }
        }
    }

    /// Returns the apps that have the objective's route or environment, or any requests if it has neither.
    pub fn apps(&self) -> impl Iterator<Item = &AppId> {
        let has_requests = |periods: &BTreeMap<usize, Period>| periods.values().any(|period| period.own.count > 0);
        self.apps.iter().filter(move |(_, periods)| has_requests(periods)).map(|(app, _)| app)
    }

    /// Returns the requests that count in the period at `place`.
    pub fn requests(&self, app: &AppId, place: usize) -> Requests {
        let Some(period) = self.apps.get(app).and_then(|periods| periods.get(&place)) else {
            return Requests::default();
        };
        if period.staging.count == 0 {
            return period.own;
        }
        period.own.combined(period.app.combined(period.staging, u64::saturating_sub), u64::min)
    }
}

impl Requests {
    pub fn of(objective: &Objective, rollup: &Rollup, sketch: &SketchConfig) -> Requests {
        Requests { events: rollup.events(), count: rollup.count(), bad: objective.bad_count(rollup, sketch) }
    }

    pub fn tally(self) -> Tally {
        let weight = self.count.max(1) as f64 / self.events.max(1) as f64;
        Tally { hits: self.bad.min(self.count) as f64 / weight, trials: self.events as f64 }
    }

    fn combined(self, other: Requests, combine: fn(u64, u64) -> u64) -> Requests {
        Requests {
            events: combine(self.events, other.events),
            count: combine(self.count, other.count),
            bad: combine(self.bad, other.bad),
        }
    }
}
