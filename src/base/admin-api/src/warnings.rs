//! What a node knows to need an operator's attention.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The warnings of one node, or of all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeWarnings {
    /// Empty if all is well.
    pub warnings: Vec<NodeWarning>,
}

/// The code of the warning with which `hourmark status` exits as it does for a partition without a leader.
pub const METADATA_UNAVAILABLE: &str = "metadata_unavailable";

/// A condition that lasts until an operator acts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeWarning {
    /// `disk_low`, `certificate_expiring`, `key_expiring`, `producers_near_limit`, `apps_near_limit`, `routes_overflowed`,
    /// `clock_wrong`, `expiry_held`, `log_clock_ahead`, `files_damaged`, `replica_kept`, `replica_catching_up`, `no_room_to_replace`,
    /// `founders_missing`, `certificate_mismatch`, `metadata_unavailable`, `retries_limited`, `senders_rejected`,
    /// `histograms_not_counted` or `source_lagging`. Later releases may add codes.
    pub code: String,
    /// What is wrong, and what to do.
    pub detail: String,
    /// The name of the node. Null if the warning concerns the whole cluster.
    pub node: Option<String>,
}
