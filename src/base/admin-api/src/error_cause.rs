//! The field `cause` of error responses.

use serde::{Deserialize, Serialize};

/// What has gone wrong, where one `code` covers several cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCause {
    /// A node that the request needs is starting.
    Starting,
    /// A backup is being restored.
    Restoring,
    /// The disk of a node is full.
    DiskFull,
    /// The node's data belongs to another cluster than the nodes that connect to it.
    OtherCluster,
    /// The endpoint has no parameter of this name.
    UnknownParameter,
    /// A cause that only a newer version knows.
    #[serde(other)]
    Other,
}
