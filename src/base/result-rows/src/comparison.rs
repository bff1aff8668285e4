//! How the statistics of a time range differ from those of an earlier one.

use crate::cell::{Cell, Value, with_reference};
use crate::measured::Measured;
use crate::times::Times;
use hourmark_model::domain::Bounded;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The statistics of an earlier time range, and the changes since then.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Comparison {
    /// The statistics of the earlier time range.
    pub before: Measured,
    /// The change of the count per unit of time. A range that is still running counts only up to now.
    pub count: Change,
    /// The change of the average.
    pub average: Change,
    /// The change of the median.
    pub median: Change,
    /// The change of each quantile, in the requested order.
    pub quantiles: Vec<Change>,
    /// The change of the fraction of events below the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub below: Option<Change>,
    /// The change of the Apdex score.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub apdex: Option<Change>,
    /// The change of the error rate. Present if both ranges have events with an outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub error_rate: Option<Change>,
    /// The verdict on all statistics together: the first of their verdicts in the order of the type's values.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub verdict: Option<Verdict>,
}

/// The change of one statistic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Change {
    /// The current value divided by the earlier value, or null if the earlier value was zero.
    #[schema(example = 1.25)]
    pub ratio: Option<f64>,
    /// Whether the difference exceeds the error bounds of both estimates. This is not a test of statistical
    /// significance: with few events, values vary a lot by chance.
    pub direction: Direction,
    /// Whether the difference exceeds both the error bounds and what chance explains.
    // Older nodes do not report it.
    #[serde(default)]
    #[schema(required = true)]
    pub is_significant: bool,
    /// What the change means. Absent for the count, because more traffic is neither good nor bad.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub verdict: Option<Verdict>,
}

/// The result of a comparison. `worse` and `better` are beyond chance. `same` means that the values are nearly equal, and that there are
/// enough requests to rule out a large change. The other values say why the comparison is undecided: histogram buckets are too coarse,
/// there are too few requests, or chance can explain the difference.
// The least of several verdicts is the verdict on all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ChangeVerdict)]
pub enum Verdict {
    /// More requests are slow, or more fail.
    Worse,
    /// Fewer requests are slow, or fewer fail.
    Better,
    /// The buckets of a histogram can hide a large change, however many requests there are.
    UndecidedBuckets,
    /// There are too few requests to tell.
    UndecidedFewRequests,
    /// Chance can explain the difference, or can hide a large one.
    UndecidedChance,
    /// A large change is ruled out.
    Same,
}

/// The direction of a change. `within_bounds` means that the true values may be equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The lower bound of the new value is above the upper bound of the earlier value.
    Higher,
    /// The upper bound of the new value is below the lower bound of the earlier value.
    Lower,
    /// The bounds of the two values overlap.
    WithinBounds,
}

impl Comparison {
    /// Returns the changes that have a verdict.
    pub fn judged(&self) -> impl Iterator<Item = &Change> {
        let Comparison { average, median, quantiles, below, apdex, error_rate, .. } = self;
        [average, median].into_iter().chain(quantiles).chain(below).chain(apdex).chain(error_rate)
    }

    /// Returns the earlier statistics of a row as cells. They are null without a `comparison`.
    pub fn earlier_cells(comparison: Option<&Comparison>, now: &Measured) -> Vec<Cell<'static>> {
        let own = now.cells([]);
        let count = own.len();
        with_reference(own, "before_", comparison.map(|comparison| comparison.before.cells([]))).split_off(count)
    }

    /// Returns the earlier time range as cells.
    pub fn range_cells(earlier: &Times) -> [Cell<'_>; 2] {
        [Cell::new("before_from", Value::TimeText(&earlier.from)), Cell::new("before_to", Value::TimeText(&earlier.to))]
    }

    /// Returns the ratio and the verdict of each statistic of a row as cells. They are null without a `comparison`.
    pub fn change_cells(comparison: Option<&Comparison>, now: &Measured) -> Vec<Cell<'static>> {
        let ratio =
            |name, change: Option<&Change>| Cell::nullable(name, change.and_then(|one| one.ratio), Value::Ratio);
        let verdict = |name, verdict: Option<Verdict>| Cell::nullable(name, verdict.map(Verdict::name), Value::text);
        let both = |[of_ratio, of_verdict]: [&'static str; 2], change: Option<&Change>| {
            [ratio(of_ratio, change), verdict(of_verdict, change.and_then(|one| one.verdict))]
        };
        let mut cells = vec![ratio("change_count", comparison.map(|all| &all.count))];
        cells.extend(both(["change_average", "verdict_average"], comparison.map(|all| &all.average)));
        cells.extend(both(["change_median", "verdict_median"], comparison.map(|all| &all.median)));
        for (place, quantile) in now.numbers.quantiles.iter().enumerate() {
            let change = comparison.and_then(|all| all.quantiles.get(place));
            cells.extend(both(["change_q", "verdict_q"], change).map(|cell| cell.of_quantile(quantile.q)));
        }
        if now.below.is_some() {
            cells.extend(both(["change_below", "verdict_below"], comparison.and_then(|all| all.below.as_ref())));
        }
        if now.apdex.is_some() {
            cells.extend(both(["change_apdex", "verdict_apdex"], comparison.and_then(|all| all.apdex.as_ref())));
        }
        let error_rate = comparison.and_then(|all| all.error_rate.as_ref());
        cells.extend(both(["change_error_rate", "verdict_error_rate"], error_rate));
        cells.push(verdict("verdict", comparison.and_then(|all| all.verdict)));
        cells
    }
}

impl Change {
    /// Compares two estimates of a statistic that is neither good nor bad.
    pub fn new(before: Bounded, now: Bounded, is_beyond_chance: bool) -> Change {
        let direction = match () {
            () if now.low > before.high => Direction::Higher,
            () if now.high < before.low => Direction::Lower,
            () => Direction::WithinBounds,
        };
        let is_significant = is_beyond_chance && direction != Direction::WithinBounds;
        let ratio = (before.value > 0.0).then(|| now.value / before.value);
        Change { ratio, direction, is_significant, verdict: None }
    }

    /// Compares two estimates whose difference has been judged.
    pub fn judged(before: Bounded, now: Bounded, verdict: Verdict) -> Change {
        Change { verdict: Some(verdict), ..Change::new(before, now, verdict.is_difference()) }
    }
}

impl Verdict {
    /// Returns whether it is `Worse` or `Better`.
    pub fn is_difference(self) -> bool {
        matches!(self, Verdict::Worse | Verdict::Better)
    }

    /// Returns why it is undecided, in words for a table; `None` if it is decided.
    pub fn doubt(self) -> Option<&'static str> {
        match self {
            Verdict::Worse | Verdict::Better | Verdict::Same => None,
            Verdict::UndecidedBuckets => Some("coarse buckets"),
            Verdict::UndecidedFewRequests => Some("few requests"),
            Verdict::UndecidedChance => Some("chance"),
        }
    }

    /// Returns its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Worse => "worse",
            Verdict::Better => "better",
            Verdict::UndecidedBuckets => "undecided_buckets",
            Verdict::UndecidedFewRequests => "undecided_few_requests",
            Verdict::UndecidedChance => "undecided_chance",
            Verdict::Same => "same",
        }
    }
}
