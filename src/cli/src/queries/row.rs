//! The numbers of a rollup as nodes answer them, and as CSV.

use super::client::unreadable;
use crate::failure::Failure;
use crate::output::times::{Cut, Times};
use serde::Deserialize;
use serde_json::value::RawValue;

/// An hour, a step, a summary or an app of a ranking. Numbers are kept as text: parsing and printing one could change its digits.
#[derive(Deserialize)]
pub struct Row {
    #[serde(default)]
    pub app_id: String,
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
    pub below: Option<Below>,
    pub apdex: Option<Apdex>,
    pub slo: Option<Slo>,
    pub change: Option<Box<Comparison>>,
    pub compared: Option<Times>,
    pub curve: Option<Vec<Option<f64>>>,
    pub cut: Option<Cut>,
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
    pub median: Change,
    pub quantiles: Vec<Change>,
    pub below: Option<Change>,
    pub apdex: Option<Change>,
}

#[derive(Deserialize)]
pub struct Change {
    pub direction: String,
}

impl Row {
    /// Reads one.
    pub fn read(rollup: &RawValue) -> Result<Row, Failure> {
        serde_json::from_str(rollup.get()).map_err(unreadable)
    }

    /// The names and values of its numbers in CSV, with all digits. If it `is_compared`, the earlier ones follow, or empty cells.
    pub fn columns(&self, is_compared: bool) -> Vec<(String, String)> {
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
        if is_compared {
            let mut before = self.change.iter().flat_map(|change| change.before.columns(false)).map(|(_, value)| value);
            let earlier = |(name, _): &(String, String)| (format!("before_{name}"), before.next().unwrap_or_default());
            columns.extend(columns.iter().map(earlier).collect::<Vec<_>>());
        }
        columns
    }
}
