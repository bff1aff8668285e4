//! How the statistics of a time range differ from those of an earlier one.

use crate::cell::{Cell, Value, with_reference};
use crate::measured::Measured;
use crate::times::Times;
use crate::verdict::UndecidedReason;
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
    /// The verdict on all statistics together: the first of their verdicts in the order of the type's values. One with an
    /// `undecided_reason` comes right after `worse`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub verdict: Option<Verdict>,
    /// Present if missing requests or unknown outcomes leave the verdict undecided. `verdict` is then `undecided_few_requests`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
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
    /// Present if missing requests or unknown outcomes leave the verdict undecided. `verdict` is then `undecided_few_requests`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
}

/// The result of a comparison. `worse` and `better` are beyond chance. `same` means that the values are nearly equal, and that there are
/// enough requests to rule out a large change. The other values say why the comparison is undecided: histogram buckets are too coarse,
/// there are too few requests, or chance can explain the difference.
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
    /// Too few requests were counted to tell.
    UndecidedFewRequests,
    /// Chance can explain the difference, or can hide a large one.
    UndecidedChance,
    /// A large change is ruled out.
    Same,
}

/// A verdict that allows for what the two sides lack.
///
/// The reason is no variant of [`Verdict`], because the commands of earlier releases reject a response with an unknown verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Judgement {
    /// It is [`Verdict::UndecidedFewRequests`] if there is a reason.
    pub verdict: Verdict,
    /// What could overturn the verdict on the counted requests.
    pub undecided_reason: Option<UndecidedReason>,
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

    /// Returns the verdict on all statistics together, with its reason.
    pub fn judgement(&self) -> Option<Judgement> {
        Some(Judgement { verdict: self.verdict?, undecided_reason: self.undecided_reason })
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
        Change { ratio, direction, is_significant, verdict: None, undecided_reason: None }
    }

    /// Compares two estimates whose difference has been judged.
    pub fn judged(before: Bounded, now: Bounded, Judgement { verdict, undecided_reason }: Judgement) -> Change {
        Change { verdict: Some(verdict), undecided_reason, ..Change::new(before, now, verdict.is_difference()) }
    }

    /// Returns its verdict with its reason; `None` for the count.
    pub fn judgement(&self) -> Option<Judgement> {
        Some(Judgement { verdict: self.verdict?, undecided_reason: self.undecided_reason })
    }
}

impl Judgement {
    /// Returns the `verdict` on the counted requests, unless there is a reason that could overturn it.
    pub fn new(verdict: Verdict, undecided_reason: Option<UndecidedReason>) -> Judgement {
        Judgement { verdict: undecided_reason.map_or(verdict, |_| Verdict::UndecidedFewRequests), undecided_reason }
    }

    /// Returns the verdict on several statistics together. An improvement does not count while missing requests can hide a regression.
    pub fn of_all(judgements: impl IntoIterator<Item = Judgement>) -> Option<Judgement> {
        let rank = |one: &Judgement| (one.verdict != Verdict::Worse, one.undecided_reason.is_none(), one.verdict);
        judgements.into_iter().min_by_key(rank)
    }

    /// Returns why it is undecided, in words for a table; `None` if it is decided.
    pub fn doubt(self) -> Option<&'static str> {
        match self.verdict {
            Verdict::Worse | Verdict::Better | Verdict::Same => None,
            Verdict::UndecidedBuckets => Some("coarse buckets"),
            Verdict::UndecidedFewRequests => Some(self.undecided_reason.map_or("few requests", UndecidedReason::words)),
            Verdict::UndecidedChance => Some("chance"),
        }
    }
}

impl Verdict {
    /// Returns whether it is `Worse` or `Better`.
    pub fn is_difference(self) -> bool {
        matches!(self, Verdict::Worse | Verdict::Better)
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
