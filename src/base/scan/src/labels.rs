//! Which series of an app a scan adds up, and by what it groups them.
//!
//! A scan returns the total of an app's selected events, followed by their *groups*: routes, the values of a label, or the names of
//! labels. A group takes the place of the route in [`SeriesRollups`](crate::SeriesRollups) and in a [`Cursor`](crate::Cursor).

use hourmark_model::domain::{Label, LabelName, LabelValue, Route};
use hourmark_model::segment::WindowSet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The labels of an app's series in a day, as their keys have them after the route, each with the hours that have events.
pub type DayLabels = BTreeMap<Vec<u8>, WindowSet>;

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
    /// It selects the events that have all of some labels, and can group them by another. That is two or more labels, each with another
    /// name. It leaves out the [hours](crate::ApartHours) in which one of them is stored apart.
    Combined(Vec<Label>, Option<LabelName>),
}

impl LabelFilter {
    /// Returns the filter that selects the events with all these labels, and groups them by another. No name may occur twice.
    pub fn new(mut selected: Vec<Label>, group: Option<LabelName>) -> LabelFilter {
        match (selected.len(), group) {
            (0, group) => group.map_or(LabelFilter::Merged, LabelFilter::Each),
            (1, None) => LabelFilter::One(selected.remove(0)),
            (_, group) => LabelFilter::Combined(selected, group),
        }
    }

    /// Returns the labels that it selects by.
    #[inline]
    pub fn selected(&self) -> &[Label] {
        match self {
            LabelFilter::One(label) => std::slice::from_ref(label),
            LabelFilter::Combined(labels, _) => labels,
            LabelFilter::Merged | LabelFilter::Each(_) | LabelFilter::Names => &[],
        }
    }

    /// Returns the label by whose values it groups.
    #[inline]
    pub fn group(&self) -> Option<&LabelName> {
        match self {
            LabelFilter::Each(name) | LabelFilter::Combined(_, Some(name)) => Some(name),
            _ => None,
        }
    }

    /// Returns the names that it selects or groups by.
    #[inline]
    pub fn names(&self) -> impl Iterator<Item = &LabelName> {
        self.selected().iter().map(|label| &label.name).chain(self.group())
    }

    /// Returns whether it names several labels.
    pub fn is_combined(&self) -> bool {
        matches!(self, LabelFilter::Combined(..))
    }

    /// Returns whether one scan can combine it with these routes. For `operation`, that holds only in a scan of calls.
    pub fn is_stored_with(&self, routes: &RouteFilter) -> bool {
        match (self, routes) {
            (LabelFilter::Merged, _) | (_, RouteFilter::Merged) => true,
            (LabelFilter::Each(_), RouteFilter::Each | RouteFilter::Any) | (LabelFilter::Combined(..), _) => false,
            _ => self.names().any(|name| name.is_version() || name.as_str() == LabelName::OPERATION),
        }
    }

    /// Returns whether a scan with it and these routes has groups.
    pub fn has_groups_with(&self, routes: &RouteFilter) -> bool {
        *routes == RouteFilter::Each || self.group().is_some() || *self == LabelFilter::Names
    }
}

/// Returns the name of a group that [`groups_of`](crate::SeriesSelection::groups_of) has found in a valid series.
pub fn group_name(group: &[u8]) -> LabelValue {
    str::from_utf8(group).ok().and_then(LabelValue::new).expect("the texts of a valid series are valid values")
}
