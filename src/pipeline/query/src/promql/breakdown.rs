//! The labels of events that a query names for a request metric, and the scans that read them.
//!
//! A series has a label only if the query matches or groups by it. A label that no selected app has is empty in all series, and is dropped.
//!
//! A scan groups by one label, or by the routes. So each combination of the values of the other labels is a scan of its own: a *pass*.
//!
//! The events without a label are not stored. They follow from inclusion and exclusion: with the labels `a` and `b`, the events with
//! neither are all events, minus those with `a`, minus those with `b`, plus those with both.

use super::label_names::stored_name;
use super::limits::{PASSES_MAX, PromqlError};
use super::series::{EventName, Labels, NameTable, Names};
use crate::scan::not_stored;
use hourmark_model::domain::{Label, LabelName, LabelValue};
use hourmark_scan::{LabelFilter, RouteFilter};
use promql_parser::label::{MatchOp, Matcher};
use std::collections::{BTreeMap, BTreeSet};

/// The values that some labels have in the selected apps.
pub type LabelValues = BTreeMap<LabelName, BTreeSet<LabelValue>>;

/// How the events of an app or route are selected and divided by their labels.
#[derive(Debug, Clone, Default)]
pub struct Breakdown {
    labels: Vec<NamedLabel>,
    /// What the scan of a pass does with these labels.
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
            [label] if label.stored.is_version() => false,
            labels => labels.iter().any(|label| *routes != RouteFilter::Merged || label.accepts("")),
        }
    }

    /// Drops the labels that are not among these stored names. Returns whether any series can still match.
    pub fn retain(&mut self, names: &BTreeSet<LabelValue>) -> bool {
        let exists = |stored: &LabelName| names.iter().any(|name| name.as_str() == stored.as_str());
        let can_match = self.required().all(exists);
        self.labels.retain(|label| exists(&label.stored));
        can_match
    }

    /// Returns the labels whose values [`Breakdown::passes`] needs: none if one scan can group by all that divide the series.
    pub fn listed_names(&self, routes: &RouteFilter) -> Vec<LabelName> {
        let dividing = Vec::from_iter(self.dividing().map(|label| label.stored.clone()));
        if dividing.len() + usize::from(*routes == RouteFilter::Each) > 1 { dividing } else { Vec::new() }
    }

    /// Returns a copy for each scan. `values` has those of the [listed names](Breakdown::listed_names).
    pub fn passes(&self, routes: &RouteFilter, values: &LabelValues) -> Result<Vec<Breakdown>, PromqlError> {
        if *routes != RouteFilter::Merged && !self.names().all(LabelName::is_version) {
            let names = Vec::from_iter(self.labels.iter().map(|label| label.name.as_str())).join(" with ");
            return Err(PromqlError::Execution(format!("route with {names}: {}", not_stored("query").reason)));
        }
        let grouped = self.dividing().max_by_key(|label| label.choices(values).len());
        let grouped = grouped.filter(|_| *routes != RouteFilter::Each).map(|label| &label.stored);
        let mut passes: Vec<Vec<Label>> = vec![Vec::new()];
        for label in self.labels.iter().filter(|label| Some(&label.stored) != grouped) {
            let choices = label.choices(values);
            if passes.len() * choices.len() > PASSES_MAX {
                return Err(PromqlError::Execution(format!(
                    "a selector can read at most {PASSES_MAX} combinations of values besides its routes, or besides the label with \
                     the most values: select fewer values of {}, fewer apps, or a shorter time range",
                    label.name.as_str()
                )));
            }
            let with = |pass: &[Label], choice: &Option<Label>| pass.iter().chain(choice).cloned().collect();
            passes = passes.iter().flat_map(|pass| choices.iter().map(move |choice| with(pass, choice))).collect();
        }
        let filters = passes.into_iter().map(|selected| LabelFilter::new(selected, grouped.cloned()));
        Ok(filters.map(|filter| Breakdown { labels: self.labels.clone(), filter }).collect())
    }

    /// Returns whether an app or route can have several series.
    pub fn is_split(&self) -> bool {
        self.dividing().next().is_some()
    }

    /// Returns whether a series has a value of each label that divides its app or route.
    pub fn is_finest(&self, labels: &Labels) -> bool {
        self.dividing().all(|label| !labels.get(label.name.as_str()).is_empty())
    }

    /// Returns whether a series without a label is the difference of scans that combine different labels, and so can lack different hours.
    pub fn subtracts_passes(&self) -> bool {
        let is_left_out = |label: &NamedLabel| self.filter.names().all(|name| *name != label.stored);
        self.labels.len() > 1 && self.labels.iter().any(is_left_out)
    }

    /// Adds the values of a group or total that the scan has found; `None` if it does not match.
    pub fn labeled(&self, labels: Labels, group: Option<&LabelValue>) -> Option<Labels> {
        self.labels.iter().try_fold(labels, |labels, label| label.added_to(labels, self.value(label, group)))
    }

    /// Returns the series in which a group or total counts, each with 1 or -1: its own, and those without some of its labels.
    pub fn terms(&self, labels: Labels, group: Option<&LabelValue>) -> Vec<(Labels, i32)> {
        self.labels.iter().fold(vec![(labels, 1)], |terms, label| {
            let value = self.value(label, group);
            let split = |(labels, sign): (Labels, i32)| {
                let without = (!value.is_empty() && label.accepts("")).then(|| (labels.clone(), -sign));
                label.added_to(labels, value).map(|with| (with, sign)).into_iter().chain(without)
            };
            terms.into_iter().flat_map(split).collect()
        })
    }

    /// Returns the value that the scan knows of a label; empty if it covers all values, and the events without one.
    fn value<'a>(&'a self, label: &NamedLabel, group: Option<&'a LabelValue>) -> &'a str {
        let selected = self.filter.selected().iter().find(|selected| selected.name == label.stored);
        let group = group.filter(|_| self.filter.group() == Some(&label.stored));
        selected.map(|selected| &selected.value).or(group).map_or("", LabelValue::as_str)
    }

    fn dividing(&self) -> impl Iterator<Item = &NamedLabel> {
        self.labels.iter().filter(|label| label.only_value().is_none())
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

    fn added_to(&self, labels: Labels, value: &str) -> Option<Labels> {
        self.accepts(value).then(|| labels.with_event_label(&self.name, value))
    }

    /// Returns what its passes select. `None` is all events, from which the others are subtracted.
    ///
    /// That comes first, so that an event that arrives in between is not taken for one without the label.
    fn choices(&self, values: &LabelValues) -> Vec<Option<Label>> {
        let has_remainder = self.accepts("");
        let all = match self.only_value() {
            Some(value) => Vec::from_iter(LabelValue::new(value)),
            None => values.get(&self.stored).into_iter().flatten().cloned().collect(),
        };
        let needed = all.into_iter().filter(|value| has_remainder || self.accepts(value.as_str()));
        let labels = needed.map(|value| Some(Label { name: self.stored.clone(), value }));
        has_remainder.then_some(None).into_iter().chain(labels).collect()
    }
}

/// Returns whether a matcher is `=~".*"`, which Grafana sends for *All*.
pub fn selects_all(matcher: &Matcher) -> bool {
    matches!(matcher.op, MatchOp::Re(_)) && matches!(matcher.value.as_str(), ".*" | "(.*)")
}
