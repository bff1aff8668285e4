//! Service level objectives.

use hourmark_model::domain::{Label, LabelName, LabelValue, OutcomeKind, ResponseTime, Rollup, Route, SketchConfig};

/// The share of requests that should be good.
#[derive(Debug, Clone, PartialEq)]
pub struct Objective {
    /// Identifies the objective.
    pub target: ObjectiveTarget,
    /// Above 0 and below 100.
    pub percent: f64,
    /// A good request has not failed, and took less than this.
    pub below: Option<ResponseTime>,
}

/// The events that an objective is about. With a prefix, each app has its own budget.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectiveTarget {
    /// The name of an app, or its beginning.
    pub app: String,
    /// Whether it is the beginning.
    pub is_prefix: bool,
    /// `None` for all events of the app.
    pub route: Option<Route>,
    /// `None` for all environments. Routes are not stored by environment, so at most one of the two is set.
    pub environment: Option<LabelValue>,
}

impl ObjectiveTarget {
    /// Returns the label of its environment.
    pub fn label(&self) -> Option<Label> {
        let value = self.environment.clone()?;
        Some(Label { name: LabelName::ENVIRONMENT.parse().expect("it is a standard name"), value })
    }

    /// Tells it from the other targets of its app. No route has a line break.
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
    /// Identifies it among the objectives of one app.
    pub(crate) fn key(&self) -> u32 {
        fingerprint(&self.target.part())
    }

    /// Returns whether it is the objective of an app for its route or environment. An exact name wins, and then the longest prefix.
    pub fn applies_to(&self, app: &str, all: &[Objective]) -> bool {
        let has_app =
            |target: &ObjectiveTarget| if target.is_prefix { app.starts_with(&target.app) } else { app == target.app };
        let matching = all.iter().map(|other| &other.target).filter(|target| {
            target.route == self.target.route && target.environment == self.target.environment && has_app(target)
        });
        matching.max_by_key(|target| (!target.is_prefix, target.app.len())) == Some(&self.target)
    }

    /// Returns the number of bad requests. A request that the sketch cannot tell from the limit is good.
    pub fn bad_count(&self, rollup: &Rollup, sketch: &SketchConfig) -> u64 {
        let quick = |rollup: &Rollup| self.below.map_or(rollup.count(), |limit| rollup.below(limit, sketch).high);
        (rollup.count() - quick(rollup) + rollup.part(OutcomeKind::Error).map_or(0, quick)).min(rollup.count())
    }
}
