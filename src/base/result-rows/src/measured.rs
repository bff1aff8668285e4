//! The optional statistics of a rollup: the share below a limit, Apdex and the error budget.

use crate::cell::{Cell, Value, with_reference};
use crate::histogram::Bucket;
use crate::numbers::Numbers;
use crate::verdict::{Case, Missing, UndecidedReason, decide};
use hourmark_model::domain::{Below, Rollup};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The statistics of a rollup, with the optional statistics that the query requested.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Measured {
    #[serde(flatten)]
    #[allow(missing_docs, reason = "a doc comment would change /openapi.json")]
    pub numbers: Numbers,
    /// Present if the query has `below`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub below: Option<BelowResponse>,
    /// Present if the query has `apdex`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub apdex: Option<ApdexResponse>,
    /// Present if the query has `slo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub slo: Option<SloResponse>,
    /// The buckets that have events, in ascending order. Present if the query has `histogram=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub histogram: Option<Vec<Bucket>>,
}

/// The events that took less than a limit. Only events within twice the relative accuracy of the limit are uncertain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = BelowAnswer)]
pub struct BelowResponse {
    /// The limit, in milliseconds.
    #[schema(example = 300.0)]
    pub limit_ms: f64,
    /// The estimated number of events below the limit. It is exact if both bounds are equal.
    pub count: u64,
    /// The lower bound of `count`.
    pub count_low: u64,
    /// The upper bound of `count`.
    pub count_high: u64,
    /// The fraction of events below the limit, from 0 to 1.
    pub share: f64,
    /// The lower bound of `share`.
    pub share_low: f64,
    /// The upper bound of `share`.
    pub share_high: f64,
}

/// The Apdex score: the fraction of events up to the target, plus half the fraction between the target and four times
/// the target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ApdexAnswer)]
pub struct ApdexResponse {
    /// The target, in milliseconds.
    #[schema(example = 300.0)]
    pub target_ms: f64,
    /// The estimated score, from 0 to 1.
    pub value: f64,
    /// The lower bound of `value`.
    pub low: f64,
    /// The upper bound of `value`.
    pub high: f64,
}

/// The status of a service level objective (SLO) for the fraction of good events: those that are below the limit and
/// did not fail.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = SloAnswer)]
pub struct SloResponse {
    /// The fraction of events that should be good.
    #[schema(example = 0.999)]
    pub objective: f64,
    /// Whether the objective is met.
    pub state: SloState,
    /// Why the state is `within_bounds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
    /// The error budget: the number of events that may fail, or be at or above the limit.
    pub budget: f64,
    /// The fraction of the error budget that is spent. It is above 1 if the objective is missed.
    pub spent: f64,
    /// The lower bound of `spent`, if all requests that are missing or have no outcome were good.
    pub spent_low: f64,
    /// The upper bound of `spent`, if all requests that are missing or have no outcome were bad.
    pub spent_high: f64,
}

/// Whether an objective is met. `within_bounds` means that it is undecided, and `undecided_reason` says why.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SloState {
    /// The objective is met even in the worst case.
    Met,
    /// The objective is missed even in the best case.
    Missed,
    /// The objective is met in the best case, and missed in the worst.
    WithinBounds,
}

impl SloState {
    /// Returns its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            SloState::Met => "met",
            SloState::Missed => "missed",
            SloState::WithinBounds => "within_bounds",
        }
    }
}

impl Measured {
    /// Returns the cells of a row that begins with `keys`.
    pub fn cells<'a>(&self, keys: impl IntoIterator<Item = Cell<'a>>) -> Vec<Cell<'a>> {
        let mut cells = Vec::from_iter(keys);
        cells.append(&mut self.leading_cells());
        cells.append(&mut self.numbers.trailing_cells());
        cells
    }

    /// Like [`Measured::cells`], but the earlier statistics follow each group of columns.
    pub fn compared_cells<'a>(&self, keys: Vec<Cell<'a>>, before: Option<&Measured>) -> Vec<Cell<'a>> {
        let group = |cells: fn(&Measured) -> Vec<Cell<'a>>| with_reference(cells(self), "before_", before.map(cells));
        [keys, group(Measured::leading_cells), group(|measured| measured.numbers.trailing_cells())].concat()
    }

    fn leading_cells(&self) -> Vec<Cell<'static>> {
        let mut cells = self.numbers.leading_cells();
        if let Some(below) = &self.below {
            cells.push(Cell::new("below_count", Value::Count(below.count)));
            cells.push(Cell::new("below_share", Value::Ratio(below.share)));
        }
        cells.extend(self.apdex.iter().map(|apdex| Cell::new("apdex_value", Value::Ratio(apdex.value))));
        cells.extend(self.slo.iter().map(|slo| Cell::new("slo_spent", Value::Ratio(slo.spent))));
        cells
    }
}

impl<'de> Deserialize<'de> for Measured {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Measured, D::Error> {
        #[derive(Deserialize)]
        struct Optional {
            below: Option<BelowResponse>,
            apdex: Option<ApdexResponse>,
            slo: Option<SloResponse>,
            histogram: Option<Vec<Bucket>>,
        }
        let (numbers, Optional { below, apdex, slo, histogram }) = unflatten(deserializer)?;
        Ok(Measured { numbers, below, apdex, slo, histogram })
    }
}

/// Parses one JSON object as two types. `#[serde(flatten)]` would round its numbers to doubles.
pub fn unflatten<'de, D: Deserializer<'de>, A: DeserializeOwned, B: DeserializeOwned>(
    deserializer: D,
) -> Result<(A, B), D::Error> {
    let json = Box::<RawValue>::deserialize(deserializer)?;
    let first = serde_json::from_str(json.get()).map_err(D::Error::custom)?;
    Ok((first, serde_json::from_str(json.get()).map_err(D::Error::custom)?))
}

impl SloResponse {
    /// Returns the status for the requests of a rollup, of which `good` meet the objective, and for the `missing` ones.
    ///
    /// The lower bound of `good` must leave out the requests without an outcome. The rollup may be empty.
    pub fn new(objective: f64, good: Below, rollup: &Rollup, missing: Missing) -> SloResponse {
        SloResponse::of_counts(objective, good, rollup.count(), rollup.count() - rollup.outcome_count(), missing)
    }

    /// Like [`SloResponse::new`], for `count` requests that are not one rollup.
    pub fn of_counts(objective: f64, good: Below, count: u64, without_outcome: u64, missing: Missing) -> SloResponse {
        // In billionths: as doubles, 1 - 0.999 is not 0.001.
        let budget_of = |count: u64| ((1.0 - objective) * 1e9).round().max(1.0) * count as f64 / 1e9;
        let spent = |good: u64, count: u64| if good == count { 0.0 } else { (count - good) as f64 / budget_of(count) };
        let spent_in = |case: Case| {
            let added = case.added(missing);
            let good = match case.is_worst() {
                false => good.high.saturating_add(added),
                true if case.allows_for(UndecidedReason::UnknownOutcomes) => good.low,
                true => good.count.min(good.low + without_outcome),
            };
            spent(good, count.saturating_add(added))
        };
        let state = decide(|case| if spent_in(case) <= 1.0 { SloState::Met } else { SloState::Missed });
        SloResponse {
            objective,
            state: state.unwrap_or(SloState::WithinBounds),
            undecided_reason: state.err(),
            budget: budget_of(count),
            spent: spent(good.count, count),
            spent_low: spent_in(Case::BEST),
            spent_high: spent_in(Case::WORST),
        }
    }
}
