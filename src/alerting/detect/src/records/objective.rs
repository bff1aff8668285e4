//! Service level objectives.
//!
//! Spending exactly the whole budget meets an objective.

use hourmark_analysis::good_requests::{count_good, count_good_as_stored, is_left_out};
use hourmark_model::domain::{
    Below, Environments, Label, LabelName, LabelValue, Minute, OutcomeKind, ResponseTime, Rollup, Route, SketchConfig,
};
use hourmark_model::schedule::Schedule;
use hourmark_scan::TimeFilter;
use std::ops::Range;

/// The share of requests that should be good.
#[derive(Debug, Clone, PartialEq)]
pub struct Objective {
    /// Identifies the objective.
    pub target: ObjectiveTarget,
    /// Above 0 and below 100.
    pub percent: f64,
    /// A good request has not failed, and took less than this.
    pub below: Option<ResponseTime>,
    /// Only the requests in these hours count; `None` for all requests.
    pub service_hours: Option<Schedule>,
}

/// The events that an objective is about. With a prefix, each app has its own budget.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectiveTarget {
    /// The name of an app, or a prefix of names.
    pub app: String,
    /// Whether `app` is a prefix.
    pub is_prefix: bool,
    /// `None` for all events of the app.
    pub route: Option<Route>,
    /// `None` for all environments but staging. Routes are not stored by environment, so at most one of the two is set.
    pub environment: Option<LabelValue>,
}

impl ObjectiveTarget {
    /// Returns the label of its environment.
    pub fn label(&self) -> Option<Label> {
        let value = self.environment.clone()?;
        Some(Label { name: LabelName::environment(), value })
    }

    /// Returns a text that distinguishes this target from the other targets of its app. An environment gets a leading line break, which no
    /// route contains.
    pub fn part(&self) -> String {
        match &self.environment {
            Some(environment) => format!("\n{environment}"),
            None => self.route.as_ref().map_or("", Route::as_str).to_owned(),
        }
    }
}

/// Returns a hash of a name, which a record can keep after the name was erased.
pub fn fingerprint(name: &str) -> u32 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes()) as u32
}

impl Objective {
    /// Returns the key that identifies this objective among the objectives of one app.
    pub(crate) fn key(&self) -> u32 {
        fingerprint(&self.target.part())
    }

    /// Returns whether the requests of a minute count.
    pub(crate) fn is_in_service(&self, minute: u32) -> bool {
        self.service_times(minute..minute + 1).covers(&(Minute(minute)..Minute(minute + 1)))
    }

    /// Returns a filter that keeps the service hours among these minutes.
    pub(crate) fn service_times(&self, minutes: Range<u32>) -> TimeFilter {
        let parts = |hours: &Schedule| TimeFilter::new(hours.parts_of(Minute(minutes.start)..Minute(minutes.end)));
        self.service_hours.as_ref().map(parts).unwrap_or_default()
    }

    /// Returns whether this objective is the one that applies to `app` for its route or environment. If several match, an exact name wins,
    /// and then the longest prefix.
    pub fn applies_to(&self, app: &str, all: &[Objective]) -> bool {
        let has_app =
            |target: &ObjectiveTarget| if target.is_prefix { app.starts_with(&target.app) } else { app == target.app };
        let matching = all.iter().map(|other| &other.target).filter(|target| {
            target.route == self.target.route && target.environment == self.target.environment && has_app(target)
        });
        matching.max_by_key(|target| (!target.is_prefix, target.app.len())) == Some(&self.target)
    }

    /// Returns whether the objective leaves out an environment of an app because it is staging. An app such as `staging/checkout` is an
    /// environment by itself, so its objective is about that environment.
    pub fn leaves_out(&self, app: &str, environment: &str, environments: &Environments) -> bool {
        self.target.environment.is_none() && is_left_out(app, environment, environments)
    }

    /// Counts the good requests, with bounds. Any request without an outcome may have failed.
    pub fn count_good(&self, rollup: &Rollup, sketch: &SketchConfig) -> Below {
        if let Some(limit) = self.below {
            return count_good(rollup, limit, sketch);
        }
        let errors = rollup.count_of(OutcomeKind::Error);
        let count = rollup.count() - errors;
        Below { count, low: rollup.outcome_count() - errors, high: count }
    }

    /// Returns the number of requests that burn the budget. A request counts as good if the sketch cannot distinguish its response time from the limit.
    ///
    /// Events from histograms count by their generated values. By their bounds, a slowdown within a bucket or two would burn nothing.
    pub fn bad_count(&self, rollup: &Rollup, sketch: &SketchConfig) -> u64 {
        match self.below {
            Some(limit) => rollup.count().saturating_sub(count_good_as_stored(rollup, limit, sketch).high),
            None => rollup.part(OutcomeKind::Error).map_or(0, Rollup::count),
        }
    }
}
