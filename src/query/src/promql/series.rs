//! Series and their labels. No supported function makes up labels, so there are only those of [`LABELS`].

use super::limits::{Budget, PromqlError};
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
/// All labels, in order.
pub const LABELS: [&str; 7] = [NAME, APP, LIMIT, OUTCOME, QUANTILE, ROUTE, STATUS];

fn place(name: &str) -> Option<usize> {
    LABELS.iter().position(|label| *label == name)
}

/// The labels of a series.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels([Option<Arc<str>>; LABELS.len()]);

/// Some names of labels.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Names([bool; LABELS.len()]);

/// A series, with a value or none in each column.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// What it is of.
    pub labels: Labels,
    /// By column.
    pub values: Vec<Option<f64>>,
}

impl Names {
    /// Those of these names that any series can have.
    pub fn of(names: &[String]) -> Names {
        Names(LABELS.map(|label| names.iter().any(|name| name == label)))
    }

    /// All others.
    pub fn others(self) -> Names {
        Names(self.0.map(|is_named| !is_named))
    }

    /// Without that of the metric's name.
    pub fn unnamed(mut self) -> Names {
        self.0[0] = false;
        self
    }

    /// Whether this is one of them.
    pub fn has(self, name: &str) -> bool {
        place(name).is_some_and(|place| self.0[place])
    }
}

impl Labels {
    /// The value of a label; empty if it has none.
    pub fn get(&self, name: &str) -> &str {
        place(name).and_then(|place| self.0[place].as_deref()).unwrap_or_default()
    }

    /// With this value for one of [`LABELS`]. An empty value is none.
    pub fn with(mut self, name: &str, value: &str) -> Labels {
        self.0[place(name).expect("one of the labels")] = (!value.is_empty()).then(|| value.into());
        self
    }

    /// With only these labels.
    pub fn only(&self, names: Names) -> Labels {
        Labels::default().with_those_of(self, names)
    }

    /// With the values that `other` has for these labels.
    pub fn with_those_of(mut self, other: &Labels, names: Names) -> Labels {
        (0..LABELS.len()).filter(|place| names.0[*place]).for_each(|place| self.0[place].clone_from(&other.0[place]));
        self
    }

    /// Returns these labels together with those that only `other` has.
    pub fn joined(&self, other: &Labels) -> Labels {
        Labels(std::array::from_fn(|place| self.0[place].as_ref().or(other.0[place].as_ref()).cloned()))
    }

    /// Without the metric's name.
    pub fn unnamed(mut self) -> Labels {
        self.0[0] = None;
        self
    }

    /// Names and values.
    pub fn pairs(&self) -> impl Iterator<Item = (&'static str, &str)> {
        LABELS.into_iter().zip(&self.0).filter_map(|(name, value)| Some((name, value.as_deref()?)))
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
