//! Series and their labels. No supported function makes up labels, so there are only those of [`LABELS`] and of events.

use super::limits::{Budget, EVENT_NAMES_MAX, PromqlError, bad};
use hourmark_model::domain::OutcomeKind;
use promql_parser::label::Matcher;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The label with the name of the metric.
pub const NAME: &str = "__name__";
/// The label with the app.
pub const APP: &str = "app_id";
/// The label with a response time in seconds.
pub const LIMIT: &str = "limit";
/// The label with a quantile.
pub const QUANTILE: &str = "quantile";
/// The label that says whether requests succeeded: `ok`, `error` or `unknown`.
pub const OUTCOME: &str = "outcome";
/// The label with the route.
pub const ROUTE: &str = "route";
/// The label with the status.
pub const STATUS: &str = "status";
/// The label of a classic histogram's buckets. No series has it, but queries group by it.
pub const BUCKET: &str = "le";
/// All built-in labels, in order.
pub const LABELS: [&str; 7] = [NAME, APP, LIMIT, OUTCOME, QUANTILE, ROUTE, STATUS];

/// Returns the value of the label [`OUTCOME`].
pub fn outcome_name(kind: Option<OutcomeKind>) -> &'static str {
    match kind {
        Some(OutcomeKind::Ok) => "ok",
        Some(OutcomeKind::Error) => "error",
        None => "unknown",
    }
}

/// Returns whether all matchers of a label accept this value.
pub fn accepts(matchers: &[Matcher], label: &str, value: &str) -> bool {
    matchers.iter().all(|matcher| matcher.name != label || matcher.is_match(value))
}

fn place(name: &str) -> Option<usize> {
    LABELS.iter().position(|label| *label == name)
}

/// The labels of a series.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels {
    built_in: [Option<Arc<str>>; LABELS.len()],
    /// Ascending by name.
    of_events: Box<[(EventName, Arc<str>)]>,
}

/// The name in PromQL of a label of events.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventName {
    text: Arc<str>,
    /// Its bit in [`Names`].
    bit: u64,
}

/// Numbers the names in one query that are not built in.
#[derive(Debug, Default)]
pub struct NameTable(Vec<EventName>);

/// Some names of labels.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Names {
    built_in: [bool; LABELS.len()],
    of_events: u64,
}

/// A series, with a value or none in each column.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// What it is of.
    pub labels: Labels,
    /// By column.
    pub values: Vec<Option<f64>>,
}

impl EventName {
    /// Returns a name that is in no set of [`Names`]. That is enough for lists, which do not group.
    pub fn unnumbered(text: &str) -> EventName {
        EventName { text: text.into(), bit: 0 }
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    fn is_in(&self, names: Names) -> bool {
        self.bit & names.of_events != 0
    }
}

impl NameTable {
    /// Returns a name with its number, which is valid if [`NameTable::check`] succeeds afterwards.
    pub fn number(&mut self, text: &str) -> EventName {
        if let Some(known) = self.0.iter().find(|name| name.as_str() == text) {
            return known.clone();
        }
        let name = EventName { text: text.into(), bit: 1_u64.checked_shl(self.0.len() as u32).unwrap_or(0) };
        self.0.push(name.clone());
        name
    }

    /// Returns the set of these names.
    pub fn set(&mut self, texts: &[String]) -> Names {
        let mut names = Names::default();
        for text in texts {
            match place(text) {
                Some(place) => names.built_in[place] = true,
                None => names.of_events |= self.number(text).bit,
            }
        }
        names
    }

    /// Returns the names in a set that are not built in.
    pub fn event_names(&self, names: Names) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |name| name.is_in(names)).map(EventName::as_str)
    }

    /// Rejects a query with too many names.
    pub fn check(&self) -> Result<(), PromqlError> {
        if self.0.len() > EVENT_NAMES_MAX {
            return bad(format!("the query names more than {EVENT_NAMES_MAX} labels: remove those that no event has"));
        }
        Ok(())
    }
}

impl Names {
    /// All others.
    pub fn others(self) -> Names {
        Names { built_in: self.built_in.map(|is_named| !is_named), of_events: !self.of_events }
    }

    /// Returns the names that are in either set.
    pub fn union(self, other: Names) -> Names {
        let built_in = std::array::from_fn(|place| self.built_in[place] || other.built_in[place]);
        Names { built_in, of_events: self.of_events | other.of_events }
    }

    /// Returns the names that are in both sets.
    pub fn intersection(self, other: Names) -> Names {
        self.others().union(other.others()).others()
    }

    /// Without that of the metric's name.
    pub fn unnamed(mut self) -> Names {
        self.built_in[0] = false;
        self
    }

    /// Whether this built-in label is one of them.
    pub fn has(self, name: &str) -> bool {
        place(name).is_some_and(|place| self.built_in[place])
    }
}

impl Labels {
    /// The value of a label; empty if it has none.
    pub fn get(&self, name: &str) -> &str {
        self.pairs().find(|(other, _)| *other == name).map_or("", |(_, value)| value)
    }

    /// With this value for one of [`LABELS`]. An empty value is none.
    pub fn with(mut self, name: &str, value: &str) -> Labels {
        self.built_in[place(name).expect("one of the labels")] = (!value.is_empty()).then(|| value.into());
        self
    }

    /// Adds a label of events that it does not have yet. An empty value is none.
    pub(super) fn with_event_label(mut self, name: &EventName, value: &str) -> Labels {
        if !value.is_empty() {
            self.of_events = self.of_events.iter().cloned().chain([(name.clone(), Arc::from(value))]).collect();
            self.of_events.sort_unstable();
        }
        self
    }

    /// Returns whether it has a label of events.
    fn has_event_label(&self) -> bool {
        !self.of_events.is_empty()
    }

    /// With only these labels.
    pub fn only(&self, names: Names) -> Labels {
        Labels::default().with_those_of(self, names)
    }

    /// With the values that `other` has for these labels.
    pub fn with_those_of(mut self, other: &Labels, names: Names) -> Labels {
        (0..LABELS.len())
            .filter(|place| names.built_in[*place])
            .for_each(|place| self.built_in[place].clone_from(&other.built_in[place]));
        if self.has_event_label() || other.has_event_label() {
            let kept = self.of_events.iter().filter(|(name, _)| !name.is_in(names));
            let taken = other.of_events.iter().filter(|(name, _)| name.is_in(names));
            self.of_events = kept.chain(taken).cloned().collect();
            self.of_events.sort_unstable();
        }
        self
    }

    /// Returns these labels together with the built-in ones that only `other` has.
    pub fn joined(&self, other: &Labels) -> Labels {
        let built_in =
            std::array::from_fn(|place| self.built_in[place].as_ref().or(other.built_in[place].as_ref()).cloned());
        Labels { built_in, of_events: self.of_events.clone() }
    }

    /// Without the metric's name.
    pub fn unnamed(mut self) -> Labels {
        self.built_in[0] = None;
        self
    }

    /// Names and values.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let built_in = self.built_in.iter().enumerate();
        let built_in = built_in.filter_map(|(place, value)| Some((LABELS[place], value.as_deref()?)));
        built_in.chain(self.of_events.iter().map(|(name, value)| (name.as_str(), &**value)))
    }

    /// As an object of JSON.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("texts always serialize")
    }
}

impl Serialize for Labels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.pairs())
    }
}

impl Series {
    /// Whether it has any value.
    pub fn has_values(&self) -> bool {
        self.values.iter().any(Option::is_some)
    }
}

/// Makes series of samples, in the order in which their labels first come.
#[derive(Default)]
pub struct Collector {
    places: BTreeMap<Labels, usize>,
    /// What was collected.
    pub series: Vec<Series>,
}

impl Collector {
    /// The values of the series with these labels.
    pub fn values(&mut self, labels: &Labels, columns: usize) -> Result<&mut [Option<f64>], PromqlError> {
        let place = self.places.get(labels).copied().unwrap_or(self.series.len());
        if place == self.series.len() {
            Budget::default().check(place + 1, columns)?;
            self.places.insert(labels.clone(), place);
            self.series.push(Series { labels: labels.clone(), values: vec![None; columns] });
        }
        Ok(&mut self.series[place].values)
    }
}
