//! The JSON request and response types of the administrative routes.
//!
//! The server writes these types and the command line parses them, so the two cannot disagree. Fields that older versions do not send are
//! optional when parsing.

mod admin;
mod erasures;

pub use admin::{
    ClusterAnswer, Digest, DigestAnswer, NodeAnswer, NodeChange, PartitionAnswer, QuarantineAnswer, QuarantinedEntry,
    SecurityAnswer, SettingsAnswer, Standing,
};
pub use erasures::{AppRange, EraseAnswer, EraseRequest, FOREVER, RANGES_MAX, Settings, SettingsChange};
