//! Which series of an app a scan adds up, and by what it groups them.
//!
//! A scan returns the total of an app's selected events, followed by their *groups*: routes, the values of a label, or the names of
//! labels. A group takes the place of the route in [`SeriesRollups`](crate::SeriesRollups) and in a [`Cursor`](crate::Cursor).

use crate::series::{RouteFilter, SeriesSelection};
use hourmark_model::domain::{Label, LabelName, LabelValue, Route};
use hourmark_model::segment::SeriesParts;
use serde::{Deserialize, Serialize};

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

/// Selects one page of a scan. The released [`SeriesSelection`] cannot get further fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageSelection {
    /// Everything but the labels.
    pub series: SeriesSelection,
    /// The labels. They must be [stored](LabelFilter::is_stored_with) together with the routes.
    pub labels: LabelFilter,
    /// The only groups that are needed, ascending. If it is empty, all are. Older nodes do not know it, so a message has it separately.
    #[serde(skip)]
    pub groups: Vec<LabelValue>,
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
            (LabelFilter::Each(_), RouteFilter::Each) => false,
            _ => self.name().is_some_and(|name| name.is_version() || name.as_str() == LabelName::OPERATION),
        }
    }

    /// Returns whether a scan with it and these routes has groups.
    pub fn has_groups_with(&self, routes: &RouteFilter) -> bool {
        *routes == RouteFilter::Each || matches!(self, LabelFilter::Each(_) | LabelFilter::Names)
    }
}

impl PageSelection {
    /// Returns whether the total of an app has only some of its events.
    pub fn is_filtered(&self) -> bool {
        self.route().is_some() || self.label().is_some()
    }

    /// Returns whether groups follow the total.
    pub fn has_groups(&self) -> bool {
        self.labels.has_groups_with(&self.series.routes)
    }

    /// Returns whether it needs the series of routes or labels.
    pub fn needs_breakdowns(&self) -> bool {
        self.is_filtered() || self.has_groups()
    }

    /// Returns the only route that is selected.
    pub fn route(&self) -> Option<&Route> {
        if let RouteFilter::One(route) = &self.series.routes { Some(route) } else { None }
    }

    /// Returns the only value of a label that is selected.
    pub fn label(&self) -> Option<&Label> {
        if let LabelFilter::One(label) = &self.labels { Some(label) } else { None }
    }

    /// Returns whether a series has the selected route and label.
    pub fn selects(&self, series: SeriesParts<'_>) -> bool {
        let wanted = SeriesParts::new(self.route(), self.label());
        (wanted.route.is_none() || wanted.route == series.route)
            && wanted.label.is_none_or(|wanted| series.labels().any(|label| label == wanted))
    }

    /// Returns the groups in which a series counts. Only a scan of names can find two.
    pub fn groups_of<'a>(&self, series: SeriesParts<'a>) -> impl Iterator<Item = &'a [u8]> {
        let mut names = series.labels().map(|(name, _)| name);
        let groups = match &self.labels {
            _ if !self.selects(series) => [None, None],
            LabelFilter::Each(name) => [series.value_of(name), None],
            LabelFilter::Names => [names.next(), names.next()],
            LabelFilter::Merged | LabelFilter::One(_) => [series.route.filter(|_| self.has_groups()), None],
        };
        groups.into_iter().flatten().filter(|group| {
            self.groups.is_empty() || self.groups.binary_search_by(|other| other.as_str().as_bytes().cmp(group)).is_ok()
        })
    }

    /// Returns whether a series is the `(other)` of the routes or of a label that the scan is about.
    pub fn is_overflow(&self, series: SeriesParts<'_>) -> bool {
        let other = Some(LabelValue::OTHER.as_bytes());
        (self.series.routes != RouteFilter::Merged && series.route == other)
            || self.labels.name().is_some_and(|name| series.value_of(name) == other)
    }
}

impl From<SeriesSelection> for PageSelection {
    fn from(series: SeriesSelection) -> PageSelection {
        PageSelection { series, labels: LabelFilter::Merged, groups: Vec::new() }
    }
}

/// Returns the name of a group that [`PageSelection::groups_of`] has found in a valid series.
pub fn group_name(group: &[u8]) -> LabelValue {
    str::from_utf8(group).ok().and_then(LabelValue::new).expect("the texts of a valid series are valid values")
}
