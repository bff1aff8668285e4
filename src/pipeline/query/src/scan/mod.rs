//! Queries over many apps. The node that receives the query reads the partitions page by page, and reduces each page.
//!
//! Each page is read like any other query, so the result has every event that was acknowledged before the scan began, exactly once.
//! A scan is not a snapshot: a later page may have events that were acknowledged during the scan.
//!
//! Partitions are read at the same time, and so are the parts of a long time range if there are few partitions. A scan reads minutes only
//! for the hours in which a period begins or ends. The receiving node turns selected hours and days into spans of UTC, so leaders know no
//! time zones, and skip the other hours without decoding them.

pub mod accumulator;
mod pages;
mod resolutions;
pub mod rows;
mod scrape;

pub use pages::{PartialPage, ReducedPage, SCAN_TIME_MAX};
pub use resolutions::MINUTE_ATTEMPTS_MAX;

use crate::error::InvalidParameter;
use accumulator::Reduction;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, Label, LabelValue, OutcomeKind, Route};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans, TimeFilter};
use std::collections::BTreeSet;

/// The maximum number of periods in a scan. A response between nodes has all periods of at least one app.
pub const PERIODS_MAX: usize = 2500;

/// An app, and its route or label value.
pub type SeriesKey = (AppId, Option<Route>);

/// A query over many apps.
#[derive(Debug, Clone, PartialEq)]
pub struct Scan {
    /// The apps. None fits two of the filters.
    pub apps: Vec<AppFilter>,
    /// Their series.
    pub routes: RouteFilter,
    /// Their labels. A combination with `routes` that is not stored fails the scan.
    pub labels: LabelFilter,
    /// The only groups that are needed; all if it is empty.
    pub groups: BTreeSet<LabelValue>,
    /// Whether the one route that is selected may be a raw path. If no route has exactly this name, its IDs are then replaced.
    pub may_be_path: bool,
    /// Only the successes or only the failures; `None` for all events.
    pub outcome: Option<OutcomeKind>,
    /// At most [`PERIODS_MAX`].
    pub periods: Spans,
    /// The minutes of the periods that count.
    pub times: TimeFilter,
    /// What is wanted of them.
    pub reduction: Reduction,
}

/// Which events of an app a query is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Only those of this route.
    pub route: Option<Route>,
    /// Only those with all these labels, which have different names.
    pub labels: Vec<Label>,
    /// Only the successes or only the failures.
    pub outcome: Option<OutcomeKind>,
}

impl EventFilter {
    /// Returns whether it selects a route or a label.
    pub fn has_series(&self) -> bool {
        self.route.is_some() || !self.labels.is_empty()
    }
}

/// Returns the error for routes together with a label other than the version.
pub fn not_stored(parameter: &'static str) -> InvalidParameter {
    let why = "routes are stored only together with the label `version`, so leave out the route or the other labels. \
               For the routes of each `environment`, run `hourmark settings --split-environments on`";
    InvalidParameter::new(parameter, why)
}

impl Scan {
    /// Returns a scan of all events of these apps, each as a whole.
    pub fn new(apps: Vec<AppFilter>, periods: Spans, reduction: Reduction) -> Scan {
        Scan {
            apps,
            routes: RouteFilter::Merged,
            labels: LabelFilter::Merged,
            groups: BTreeSet::new(),
            may_be_path: false,
            outcome: None,
            periods,
            times: TimeFilter::default(),
            reduction,
        }
    }

    /// Returns the same scan of only some events. It keeps its groups, unless those are the names of labels.
    pub fn filtered(self, filter: &EventFilter) -> Scan {
        Scan {
            routes: filter.route.clone().map_or(self.routes, RouteFilter::One),
            labels: LabelFilter::new(filter.labels.clone(), self.labels.group().cloned()),
            may_be_path: filter.route.is_some(),
            outcome: filter.outcome,
            ..self
        }
    }
}

/// Returns one filter for each of these apps, however often it occurs.
pub fn named<'a>(apps: impl Iterator<Item = &'a AppId>) -> Vec<AppFilter> {
    BTreeSet::from_iter(apps).into_iter().map(AppFilter::named).collect()
}

/// The filters for the apps of a key (`None`: all) whose names begin with `prefix` and have `part` in them.
pub fn filters(scope: Option<&Scope>, prefix: &str, part: &str) -> Vec<AppFilter> {
    let patterns = scope.unwrap_or(&Scope::all()).within(prefix).into_iter();
    patterns
        .map(|pattern| AppFilter { part: part.to_owned(), ..AppFilter::new(pattern.text, pattern.is_prefix) })
        .collect()
}
