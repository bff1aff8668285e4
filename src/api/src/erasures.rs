//! The requests and answers of the routes that erase, and of the settings. The command line uses the same types.

use hourmark_model::domain::Window;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The most ranges of one [`EraseRequest`].
pub const RANGES_MAX: usize = 10_000;

/// How a retention without an end is written.
pub const FOREVER: &str = "forever";

/// Hours of apps to erase.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EraseRequest {
    /// At most 10,000.
    pub ranges: Vec<AppRange>,
}

/// Hours of one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRange {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the first hour; without it, from the beginning.
    #[schema(example = "2026-11-22")]
    pub from: Option<String>,
    /// The end of the last hour; without it, to the end.
    #[schema(example = "2026-11-22T20")]
    pub to: Option<String>,
}

/// What was erased, or would be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EraseAnswer)]
pub struct EraseResponse {
    /// Apps that had any of it.
    pub apps: u64,
    /// Hours with events, of all apps together.
    pub hours: u64,
    /// Events in these hours, quarantined ones included.
    pub events: u64,
    /// Whether they were only counted.
    pub dry_run: bool,
    /// Whether a request with this `Idempotency-Key` came before. The numbers are then those of that one, or zero after 256 others.
    pub repeated: bool,
    /// A `local` read with this as `after` shows none of it.
    pub token: String,
    /// Nodes that have not confirmed it. Until they catch up, their `local` answers without `after` may show what is gone.
    pub pending_nodes: Vec<u64>,
}

/// The settings that can change while a cluster runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// How long an hour is kept after its end: whole hours or days, or `forever`.
    #[schema(example = "400d")]
    pub retention: String,
    /// The same for apps whose names begin so. The longest prefix decides.
    #[schema(example = json!({"staging-": "7d"}))]
    pub retention_by_prefix: BTreeMap<String, String>,
    /// `15m`: hours whose events all come from now on have quarters too. A request without it leaves it as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub window: Option<Window>,
    /// How often they have changed. A request that has it is refused if they have changed since.
    pub revision: Option<u64>,
}

/// New settings, and what has expired by them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SettingsChange {
    /// The settings.
    pub settings: Settings,
    /// What they have erased, or would.
    pub expired: EraseResponse,
}
