//! How the statistics of a time range differ from those of an earlier one.

use crate::measured::Measured;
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

impl Change {
    /// Compares two estimates.
    pub fn new(before: Bounded, now: Bounded, is_beyond_chance: bool) -> Change {
        let direction = match () {
            () if now.low > before.high => Direction::Higher,
            () if now.high < before.low => Direction::Lower,
            () => Direction::WithinBounds,
        };
        let is_significant = is_beyond_chance && direction != Direction::WithinBounds;
        Change { ratio: (before.value > 0.0).then(|| now.value / before.value), direction, is_significant }
    }
}
