//! Which series of an app a scan adds up, and by what it groups them.
//!
//! A scan returns the total of an app's selected events, followed by their *groups*: routes, the values of a label, or the names of
//! labels. A group takes the place of the route in [`SeriesRollups`](crate::SeriesRollups) and in a [`Cursor`](crate::Cursor).

use hourmark_model::domain::{Label, LabelName, LabelValue, Route};
use serde::{Deserialize, Serialize};

/// Which series of an app a scan returns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteFilter {
    /// The app as a whole.
    #[default]
    Merged,
    /// The events of one route, as if the app had no others.
    One(Route),
    /// The app as a whole, followed by each of its routes.
    Each,
    /// The events that have a route, as if the app had no others. It needs the feature `NarrowReads`.
    Any,
}

/// What a scan does with labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LabelFilter {
    /// It ignores them.
    #[default]
    Merged,
    /// It selects the events with one value, as if the app had no others.
    One(Label),
    /// It groups by the values of a label.
    Each(LabelName),
    /// It has a group for each name, with the events that have this label.
    Names,
}

impl LabelFilter {
    /// Returns the name that it selects or groups by.
    pub fn name(&self) -> Option<&LabelName> {
        match self {
            LabelFilter::One(Label { name, .. }) | LabelFilter::Each(name) => Some(name),
            LabelFilter::Merged | LabelFilter::Names => None,
        }
    }

    /// Returns whether one scan can combine it with these routes. For `operation`, that holds only in a scan of calls.
    pub fn is_stored_with(&self, routes: &RouteFilter) -> bool {
        match (self, routes) {
            (LabelFilter::Merged, _) | (_, RouteFilter::Merged) => true,
            (LabelFilter::Each(_), RouteFilter::Each | RouteFilter::Any) => false,
            _ => self.name().is_some_and(|name| name.is_version() || name.as_str() == LabelName::OPERATION),
        }
    }

    /// Returns whether a scan with it and these routes has groups.
    pub fn has_groups_with(&self, routes: &RouteFilter) -> bool {
        *routes == RouteFilter::Each || matches!(self, LabelFilter::Each(_) | LabelFilter::Names)
    }
}

/// Returns the name of a group that [`groups_of`](crate::SeriesSelection::groups_of) has found in a valid series.
pub fn group_name(group: &[u8]) -> LabelValue {
    str::from_utf8(group).ok().and_then(LabelValue::new).expect("the texts of a valid series are valid values")
}
