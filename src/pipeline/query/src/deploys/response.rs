//! The JSON response that lists deploys.

use crate::response::AsOf;
use crate::response::body::{Csv, Tabular};
use hourmark_model::domain::Resolution;
use hourmark_result_rows::{Caveats, Cell, Row, Times, Value};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The deploys of an app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DeploysResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The deploys that began in the time range, oldest first.
    pub deploys: Vec<Deploy>,
    /// The versions that have events in the time range, the newest first. Their first events decide, also those in the history before the
    /// range. Of two versions that begin in the same window, the one with fewer events counts as newer.
    #[serde(default)]
    pub versions: Vec<String>,
    /// Whether `from` is later than requested, because the range has too many versions or is longer than 400 days. To
    /// get earlier deploys, pass `from` as `to`.
    pub truncated: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// A new version, or a rollback to an earlier version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Deploy {
    /// The value of the label `version`.
    #[schema(example = "1.5.0")]
    pub version: String,
    /// The start of the window in which the version appeared or returned.
    #[schema(format = DateTime)]
    pub first_seen: String,
    /// The start of the window from which it had a clear majority of the events with a version. Null if that did not
    /// happen in the time range.
    #[schema(format = DateTime)]
    pub took_over: Option<String>,
    /// The version that had the majority before, or null if there was none.
    pub previous: Option<String>,
    /// True if the version has returned in a rollback, and otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rollback: bool,
    /// The precision of both times: `1m`, or `1h` if minutes are not available.
    pub resolution: Resolution,
}

impl Tabular for DeploysResponse {
    fn to_csv(&self) -> Csv {
        Csv::of(&self.deploys, &["version", "first_seen", "took_over", "previous", "resolution"])
            .with_coverage(&self.caveats)
    }
}

impl Row for Deploy {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![
            Cell::new("version", Value::text(&self.version)),
            Cell::new("first_seen", Value::TimeText(&self.first_seen)),
            Cell::nullable("took_over", self.took_over.as_deref(), Value::TimeText),
            Cell::nullable("previous", self.previous.as_deref(), Value::text),
            Cell::new("resolution", Value::text(if self.resolution == Resolution::Hour { "1h" } else { "1m" })),
        ]
    }
}
