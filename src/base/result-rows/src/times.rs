//! The time range that a result covers.

use hourmark_model::domain::{Minute, Resolution};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use utoipa::ToSchema;

/// Reports that the time range was rounded, because it starts or ends inside a window. Also present if only the days of
/// a series or the comparison range were rounded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cut {
    /// The requested time range, in UTC.
    pub asked: Times,
    /// The time range that the result covers, in UTC.
    pub answered: Times,
    /// The length of the windows. Recent data has minutes; `hourmark settings --window 15m` keeps 15-minute windows for
    /// as long as hours.
    pub window: Resolution,
}

/// A time range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Times {
    /// The start of the range, inclusive.
    #[schema(format = DateTime, example = "2026-11-22T00:00:00Z")]
    pub from: String,
    /// The end of the range, exclusive.
    #[schema(format = DateTime, example = "2026-11-23T00:00:00Z")]
    pub to: String,
}

/// The part of a time range that `hours` and `days` have selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SelectedTime {
    /// Its length up to now. Divide a count by it to get a rate.
    #[schema(example = 633_600)]
    pub seconds: u64,
    /// Present if some selected hours were rounded, because they begin within an hour of UTC that has no finer windows. It is English
    /// text, whose wording may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub rounding: Option<String>,
}

/// Reports that the earlier range of a comparison begins before the data does, so that its statistics cover less time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Incomplete {
    /// Why there is no earlier data.
    pub reason: IncompleteReason,
    /// Where the data begins, in UTC. It can be after the end of the earlier range.
    #[schema(format = DateTime, example = "2026-11-22T18:07:00Z")]
    pub data_from: String,
}

/// Whether a range begins before the first event of all selected apps (`first_data`), or before what the retention keeps of at least
/// one of them (`retention`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum IncompleteReason {
    /// No selected app has earlier events.
    FirstData,
    /// The earlier events of a selected app have expired.
    Retention,
}

impl Cut {
    /// Returns whether the result is in whole hours.
    pub fn is_in_hours(&self) -> bool {
        self.window == Resolution::Hour
    }
}

impl From<&Range<Minute>> for Times {
    fn from(period: &Range<Minute>) -> Times {
        Times { from: period.start.to_string(), to: period.end.to_string() }
    }
}
