//! Why a list may lack entries. An empty list without a gap means that Hourmark has looked and found nothing.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Something that a result does not cover. It reveals nothing about the apps that the API key may not read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Gap {
    /// What hides it.
    pub reason: GapReason,
    /// The same as an English sentence. The wording may change.
    #[schema(example = "The API key may read only some apps, so the calls of other apps are not listed.")]
    pub detail: String,
}

/// The apps of the API key (`scope`), data that has expired (`retention`), a time before the records begin (`recording`), a time
/// without checks (`outage`), or events that the rounding of the range has left out (`rounding`). Later releases may add values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum GapReason {
    /// The API key may not read all apps.
    Scope,
    /// A part of the time range has expired.
    Retention,
    /// The time range begins before the records do.
    Recording,
    /// Apps were not checked during a part of the time range.
    Outage,
    /// The rounding of the time range has left out a window with events.
    Rounding,
    /// A reason of a later release.
    #[serde(other)]
    Other,
}

impl Gap {
    /// Creates a gap. `detail` is a whole sentence.
    pub fn new(reason: GapReason, detail: impl Into<String>) -> Gap {
        Gap { reason, detail: detail.into() }
    }
}
