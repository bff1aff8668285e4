//! What operators ask a node: whether it is alive, whether it serves, how far it is, and what it holds.
//!
//! `/healthz` says that the process is alive. `/readyz` says whether the node serves reads and writes, and if not, why.
//! `/v1/cluster` shows the cluster as this node knows it, `/v1/digest` the digests of its replicas (equal at equal offsets,
//! if nothing is wrong), `/v1/quarantine` the entries that could not be aggregated, and `/metrics` all metrics.
//! `/v1/nodes` drains and removes nodes. `/v1/erase` and `DELETE /v1/apps` erase hours, and
//! `/v1/settings` says how long they are kept.

mod answers;
mod eraser;
mod erasures;
mod http;
mod source;

pub use answers::{
    ClusterAnswer, Digest, DigestAnswer, NodeAnswer, NodeChange, PartitionAnswer, QuarantineAnswer, QuarantinedEntry,
    SecurityAnswer, SettingsAnswer, Standing,
};
pub use eraser::{CommandError, Eraser, Outcome};
pub use erasures::{AppRange, EraseAnswer, EraseRequest, RANGES_MAX, Settings, SettingsChange};
pub use http::endpoints;
pub use http::erase::erase_endpoints;
pub use http::starting::Starting;
pub use source::{Progress, Source};
