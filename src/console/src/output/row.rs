//! The numbers of a rollup as nodes answer them, and as CSV.

use crate::failure::{Failure, unreadable};
use crate::output::times::{Cut, Times};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// An hour, a step, a summary or an app or route of a ranking. Numbers are kept as text: parsing and printing one could change its digits.
#[derive(Deserialize)]
pub struct Row {
    #[serde(default)]
    pub app_id: String,
    pub route: Option<String>,
    /// When it begins.
    #[serde(default, alias = "hour")]
    pub from: String,
    pub to: Option<String>,
    pub state: Option<String>,
    pub hours: Option<u64>,
    pub count: u64,
    #[serde(default)]
    pub late: u64,
    pub average_ms: Box<RawValue>,
    pub min_ms: Box<RawValue>,
    pub max_ms: Box<RawValue>,
    pub median_ms: Box<RawValue>,
    pub sum_ms: Box<RawValue>,
    pub quantiles: Vec<Quantile>,
    pub error_count: Option<u64>,
    pub error_rate: Option<f64>,
    pub outcome_count: Option<u64>,
    pub statuses: Option<BTreeMap<u16, u64>>,
    /// The events that were really received. It is present only if the numbers are estimates.
    pub sample_count: Option<u64>,
    pub below: Option<Below>,
    pub apdex: Option<Apdex>,
    pub slo: Option<Slo>,
    pub change: Option<Box<Comparison>>,
    pub compared: Option<Times>,
    pub curve: Option<Vec<Option<f64>>>,
    pub cut: Option<Cut>,
    pub overflowed: Option<bool>,
}

#[derive(Deserialize)]
pub struct Quantile {
    pub q: f64,
    pub value_ms: Box<RawValue>,
}

#[derive(Deserialize)]
pub struct Below {
    pub limit_ms: f64,
    pub count: u64,
    pub share: f64,
    pub share_low: f64,
    pub share_high: f64,
}

#[derive(Deserialize)]
pub struct Apdex {
    pub value: f64,
    pub low: f64,
    pub high: f64,
}

#[derive(Deserialize)]
pub struct Slo {
    pub state: String,
    pub spent: f64,
    pub spent_low: f64,
    pub spent_high: f64,
}

/// The numbers of an earlier range, and how they have changed since.
#[derive(Deserialize)]
pub struct Comparison {
    pub before: Row,
    pub count: Option<Change>,
    pub average: Option<Change>,
    pub error_rate: Option<Change>,
    pub median: Change,
    pub quantiles: Vec<Change>,
    pub below: Option<Change>,
    pub apdex: Option<Change>,
}

#[derive(Deserialize)]
pub struct Change {
    pub ratio: Option<f64>,
    pub direction: String,
    /// Older nodes do not report it.
    pub is_significant: Option<bool>,
}

impl Row {
    /// Reads one.
    pub fn read(rollup: &RawValue) -> Result<Row, Failure> {
        serde_json::from_str(rollup.get()).map_err(unreadable)
    }

    /// Returns the counts by status, as in `200=12 500=3`.
    pub fn status_counts(&self) -> String {
        let counts: Vec<_> =
            self.statuses.iter().flatten().map(|(status, count)| format!("{status}={count}")).collect();
        counts.join(" ")
    }

    /// Returns the names and values of its numbers in CSV, with all digits. If it `is_compared`, the earlier numbers follow each group.
    ///
    /// Outcomes come after all older columns, because scripts may address columns by position.
    pub fn columns(&self, is_compared: bool) -> Vec<(String, String)> {
        let mut columns = Vec::new();
        for group in [Row::latency_columns, Row::outcome_columns] {
            let own = group(self);
            columns.extend_from_slice(&own);
            if is_compared {
                let mut before = self.change.iter().flat_map(|change| group(&change.before)).map(|(_, value)| value);
                columns
                    .extend(own.iter().map(|(name, _)| (format!("before_{name}"), before.next().unwrap_or_default())));
            }
        }
        columns
    }

    /// An unknown value is an empty cell.
    fn outcome_columns(&self) -> Vec<(String, String)> {
        let count = |count: Option<u64>| count.map(|count| count.to_string()).unwrap_or_default();
        let columns = [
            ("error_count", count(self.error_count)),
            ("error_rate", self.error_rate.map(|rate| rate.to_string()).unwrap_or_default()),
            ("outcome_count", count(self.outcome_count)),
            ("statuses", self.status_counts()),
            ("sample_count", count(self.sample_count)),
        ];
        columns.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn latency_columns(&self) -> Vec<(String, String)> {
        let named = |name: &str, value: &dyn ToString| (name.to_owned(), value.to_string());
        let mut columns = vec![
            named("count", &self.count),
            named("late", &self.late),
            named("average_ms", &self.average_ms),
            named("min_ms", &self.min_ms),
            named("max_ms", &self.max_ms),
            named("median_ms", &self.median_ms),
            named("sum_ms", &self.sum_ms),
        ];
        columns.extend(self.quantiles.iter().map(|quantile| named(&format!("q{}", quantile.q), &quantile.value_ms)));
        columns.extend(
            self.below
                .iter()
                .flat_map(|below| [named("below_count", &below.count), named("below_share", &below.share)]),
        );
        columns.extend(self.apdex.iter().map(|apdex| named("apdex_value", &apdex.value)));
        columns.extend(self.slo.iter().map(|slo| named("slo_spent", &slo.spent)));
        columns
    }
}
