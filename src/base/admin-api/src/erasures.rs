//! The requests and responses of the routes that erase. The command line uses the same types.

use hourmark_model::domain::{ErasedDetails, parse_duration};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

/// The most ranges of one [`EraseRequest`].
pub const RANGES_MAX: usize = 10_000;

/// How a retention without an end is written.
pub const FOREVER: &str = "forever";

/// Reads a retention as a number of hours; `None` for [`FOREVER`].
///
/// Minutes are rejected even if they add up to whole hours, because someone who writes `60m` may mean months.
pub fn parse_retention(text: &str) -> Result<Option<u32>, String> {
    if text == FOREVER {
        return Ok(None);
    }
    let mut units = text.split(|letter: char| !letter.is_alphabetic()).filter(|unit| !unit.is_empty());
    let has_only_large_units = units.all(|unit| unit.starts_with(['h', 'd', 'w']));
    let hours = parse_duration(text).filter(|_| has_only_large_units).and_then(whole_hours).filter(|hours| *hours > 0);
    hours.map(Some).ok_or_else(|| {
        format!("{text:?} is not a valid retention: use whole hours or days, such as 36h or 90d, or {FOREVER}")
    })
}

/// Returns the hours of a duration that has no smaller part.
fn whole_hours(duration: Duration) -> Option<u32> {
    let hours = u32::try_from(duration.as_secs() / 3600).ok()?;
    (Duration::from_hours(hours.into()) == duration).then_some(hours)
}

/// A request to erase time ranges of apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EraseRequest {
    /// Up to 10,000 ranges to erase.
    pub ranges: Vec<AppRange>,
}

/// A range of whole hours of one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRange {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the first hour. If omitted, the range has no lower bound.
    #[schema(example = "2026-11-22")]
    pub from: Option<String>,
    /// The end of the last hour. If omitted, the range has no upper bound.
    #[schema(example = "2026-11-22T20")]
    pub to: Option<String>,
}

/// The data that was erased, or that would be erased in a dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EraseAnswer)]
pub struct EraseResponse {
    /// The number of affected apps.
    pub apps: u64,
    /// The number of erased hours with events, summed over all apps. An app without erased events counts its hours with lost requests.
    pub hours: u64,
    /// The number of events in these hours, including quarantined events. A sampled event counts once, whatever its weight.
    pub events: u64,
    /// Whether this was a dry run, which erases nothing.
    pub dry_run: bool,
    /// Whether an earlier request had the same `Idempotency-Key`. If so, the counts are those of the earlier request,
    /// or zero if 256 other requests have followed it.
    pub repeated: bool,
    /// Pass this token as `after` to ensure that a query with `consistency=local` does not return the erased data.
    pub token: String,
    /// The nodes that have not confirmed the erasure. Until these nodes catch up, their `local` queries without `after`
    /// may return erased data.
    pub pending_nodes: Vec<u64>,
    /// The number of incidents that name the data, and are erased with it. Absent when settings are changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub incidents: Option<u64>,
    /// What else would be erased. Present only in the dry run of an erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub details: Option<ErasedDetails>,
}
