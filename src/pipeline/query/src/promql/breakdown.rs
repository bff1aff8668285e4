//! The labels of events that a query names for a request metric, and the scans that read them.
//!
//! Labels are stored separately, so a series has a label only if the query matches or groups by it. A label that no selected app has
//! is empty in all series, and can be combined with anything. At most one other label may remain.

use super::label_names::stored_name;
use super::limits::{PromqlError, VERSION_SCANS_MAX};
use super::series::{EventName, Labels, NameTable, Names};
use crate::scan::not_stored;
use hourmark_model::domain::{Label, LabelName, LabelValue};
use hourmark_scan::{LabelFilter, RouteFilter};
use promql_parser::label::{MatchOp, Matcher};
use std::collections::BTreeSet;

/// How the events of an app or route are selected and divided by their labels.
#[derive(Debug, Clone, Default)]
pub struct Breakdown {
    /// At most one in the results of [`Breakdown::passes`].
    labels: Vec<NamedLabel>,
    /// What the scan does with that label.
    pub filter: LabelFilter,
}

/// A label that the query names.
#[derive(Debug, Clone)]
struct NamedLabel {
    name: EventName,
    stored: LabelName,
    matchers: Vec<Matcher>,
}

impl Breakdown {
    /// Adds a matcher, unless it is for a built-in label or [selects all values](selects_all).
    pub fn add_matcher(&mut self, matcher: &Matcher) {
        if !selects_all(matcher)
            && let Some(label) = self.label(&matcher.name)
        {
            label.matchers.push(matcher.clone());
        }
    }

    /// Adds the labels that the query groups by, and numbers all its labels.
    pub fn group_by(&mut self, names: Names, table: &mut NameTable) {
        for name in table.event_names(names) {
            self.label(name);
        }
        for label in &mut self.labels {
            label.name = table.number(label.name.as_str());
        }
    }

    /// Returns whether it names no label.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty()
    }

    /// Returns its labels.
    pub fn names(&self) -> impl Iterator<Item = &LabelName> {
        self.labels.iter().map(|label| &label.stored)
    }

    /// Returns the labels without which an event does not match.
    pub fn required(&self) -> impl Iterator<Item = &LabelName> {
        self.labels.iter().filter(|label| !label.accepts("")).map(|label| &label.stored)
    }

    /// Returns whether the names of the apps' labels must be read first. That reads every label, so the usual queries avoid it.
    pub fn needs_names(&self, routes: &RouteFilter) -> bool {
        match &self.labels[..] {
            [] => false,
            [label] if label.stored.is_version() => false,
            [label] => *routes != RouteFilter::Merged || label.accepts(""),
            _ => true,
        }
    }

    /// Drops the labels that are not among these stored names. Returns whether any series can still match.
    pub fn retain(&mut self, names: &BTreeSet<LabelValue>) -> bool {
        let exists = |stored: &LabelName| names.iter().any(|name| name.as_str() == stored.as_str());
        let can_match = self.required().all(exists);
        self.labels.retain(|label| exists(&label.stored));
        can_match
    }

    /// Returns whether each version needs a scan of its own, because the groups of a scan are the routes.
    pub fn needs_versions(&self, routes: &RouteFilter) -> bool {
        let is_version = matches!(&self.labels[..], [label] if label.stored.is_version());
        is_version && self.is_split() && *routes == RouteFilter::Each
    }

    /// Returns a copy for each scan. `versions`: those of the apps, if it [needs them](Breakdown::needs_versions).
    pub fn passes(&self, routes: &RouteFilter, versions: &BTreeSet<LabelValue>) -> Result<Vec<Breakdown>, PromqlError> {
        let label = match &self.labels[..] {
            [] => return Ok(vec![self.clone()]),
            [label] if label.stored.is_version() || *routes == RouteFilter::Merged => label,
            labels => {
                let route = (*routes != RouteFilter::Merged).then_some("route");
                let names: Vec<&str> =
                    route.into_iter().chain(labels.iter().map(|label| label.name.as_str())).collect();
                return Err(PromqlError::Execution(format!(
                    "{}: {}",
                    names.join(" with "),
                    not_stored("query").reason
                )));
            }
        };
        let one = |value: LabelValue| LabelFilter::One(Label { name: label.stored.clone(), value });
        let filters: Vec<LabelFilter> = if let Some(value) = label.only_value() {
            LabelValue::new(value).filter(|_| label.accepts(value)).map(one).into_iter().collect()
        } else if self.needs_versions(routes) {
            let has_remainder = label.accepts("");
            let needed = versions.iter().filter(|version| has_remainder || label.accepts(version.as_str()));
            let needed: Vec<LabelFilter> = needed.cloned().map(one).collect();
            if needed.len() > VERSION_SCANS_MAX {
                return Err(PromqlError::Execution(format!(
                    "a selector can read all routes of at most {VERSION_SCANS_MAX} versions: select one route, fewer \
                     versions or apps, or a shorter time range"
                )));
            }
            // The totals come first, so that an event that arrives in between is not taken for one without a version.
            has_remainder.then_some(LabelFilter::Merged).into_iter().chain(needed).collect()
        } else {
            vec![LabelFilter::Each(label.stored.clone())]
        };
        Ok(filters.into_iter().map(|filter| Breakdown { labels: self.labels.clone(), filter }).collect())
    }

    /// Returns whether an app or route can have several series.
    pub fn is_split(&self) -> bool {
        self.labels.first().is_some_and(|label| label.only_value().is_none())
    }

    /// Adds the value of a group or total that the scan has found; `None` if it does not match.
    pub fn labeled(&self, labels: Labels, group: Option<&LabelValue>) -> Option<Labels> {
        let Some(label) = self.labels.first() else { return Some(labels) };
        let value = self.value(group).map_or("", LabelValue::as_str);
        label.accepts(value).then(|| labels.with_event_label(&label.name, value))
    }

    /// Returns whether the events without the label match, and this group must be subtracted from the total to get them.
    pub fn subtracts(&self, group: Option<&LabelValue>) -> bool {
        self.value(group).is_some() && self.required().next().is_none()
    }

    fn value<'a>(&'a self, group: Option<&'a LabelValue>) -> Option<&'a LabelValue> {
        match &self.filter {
            LabelFilter::One(label) => Some(&label.value),
            LabelFilter::Each(_) => group,
            LabelFilter::Merged | LabelFilter::Names => None,
        }
    }

    /// Finds or adds a label; `None` if events cannot have it.
    fn label(&mut self, name: &str) -> Option<&mut NamedLabel> {
        let stored = stored_name(name)?;
        let place = self.labels.iter().position(|label| label.stored == stored).unwrap_or(self.labels.len());
        if place == self.labels.len() {
            self.labels.push(NamedLabel { name: EventName::unnumbered(name), stored, matchers: Vec::new() });
        }
        self.labels.get_mut(place)
    }
}

impl NamedLabel {
    fn accepts(&self, value: &str) -> bool {
        self.matchers.iter().all(|matcher| matcher.is_match(value))
    }

    fn only_value(&self) -> Option<&str> {
        let equal = self.matchers.iter().find(|matcher| matcher.op == MatchOp::Equal && !matcher.value.is_empty());
        equal.map(|matcher| matcher.value.as_str())
    }
}

/// Returns whether a matcher is `=~".*"`, which Grafana sends for *All*.
pub fn selects_all(matcher: &Matcher) -> bool {
    matches!(matcher.op, MatchOp::Re(_)) && matches!(matcher.value.as_str(), ".*" | "(.*)")
}
