//! The requests that nodes send to replicas for a backup or a restore.
//!
//! A message is a sealed layout (version 131, CRC32C) in postcard: a [`Request`], or a `Result` of its response and a [`ClusterError`].
//! The first byte tells a request from those of other modules. Every request can be repeated.

use bytes::Bytes;
use cluster::{Cluster, LOST_MAJORITY_ADVICE, PartitionId, Target};
use hourmark_backup::cluster::ClusterError;
use hourmark_cluster_settings::feature_level;
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{NodeRequest, RecordTotals, RestorePhase};
use hourmark_model::segment::PeriodSummary;
use hourmark_routes::admin::CommandError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LAYOUT: &str = "backup message between nodes";
const VERSION: u8 = NodeRequest::Backup as u8;
const _: () = assert!(VERSION != hourmark_query::MESSAGE_VERSION);

/// How long a call or an append may take: longer than an election.
pub const TIMEOUT: Duration = Duration::from_secs(10);

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A request to a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Keeps the position of a request that no node sends.
    RetiredOpen { id: u128 },
    /// Requests a page from the node that has the export.
    Page { id: u128, number: u64 },
    /// Requests the leader's [`Status`], once it has merged all steps that were acknowledged before.
    Status,
    /// Opens an export on the leader. The response is the leader's ID.
    Open { id: u128 },
    /// Leaves out of an export what an earlier backup has.
    SkipUnchanged { id: u128, earlier: Vec<PeriodSummary> },
}

/// The state of a partition's leader after a read barrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub phase: RestorePhase,
    /// Whether the partition has never had events or a command.
    pub is_unused: bool,
    /// What a restore has merged into the stored rollups.
    pub totals: RecordTotals,
    /// The largest entry that the log accepts.
    pub entry_bytes_max: usize,
}

/// Checks that all nodes understand the records and settings of any backup.
pub fn check_restore_level(cluster: &Cluster) -> Result<(), ClusterError> {
    feature_level::check(cluster).map_err(|error| match error {
        CommandError::Unavailable(reason) => ClusterError::Unavailable(reason),
        error => ClusterError::Rejected(error.to_string()),
    })
}

/// Checks a partition that a client has named.
pub fn check_partition(cluster: &Cluster, partition: PartitionId) -> Result<(), ClusterError> {
    if cluster.partitions().contains(&partition) {
        return Ok(());
    }
    Err(ClusterError::Rejected(format!("the cluster has no partition {partition}")))
}

/// Sends a request until the replica has a result, for at most [`TIMEOUT`].
pub async fn call<T: DeserializeOwned>(
    cluster: &Cluster,
    partition: PartitionId,
    target: Target,
    request: Request,
) -> Result<T, ClusterError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let response = cluster.call(partition, target, encode(&request), deadline).await;
        let response = response.map_err(|error| match target {
            Target::Node(node) => ClusterError::ExportLost(format!(
                "node {node}, which exports partition {partition}, is not responding: {error}"
            )),
            Target::Leader | Target::Local => ClusterError::Unavailable(format!(
                "the leader of partition {partition} is not responding: {error}; {LOST_MAJORITY_ADVICE}"
            )),
        })?;
        let starting = || Err(ClusterError::Unavailable(format!("a node of partition {partition} is starting")));
        match decode::<Result<T, ClusterError>>(&response).unwrap_or_else(starting) {
            Err(ClusterError::Unavailable(_)) if Instant::now() + RETRY_PAUSE < deadline => {}
            result => return result,
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Writes a request or a response.
pub fn encode(message: &impl Serialize) -> Bytes {
    codec::seal_value(VERSION, message)
}

/// Reads a request or a response; `None` if it is neither, like the empty response of a node that is starting.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::open(LAYOUT, VERSION, bytes).and_then(Reader::last_value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::{RestoreId, golden};

    #[test]
    fn layouts_never_change() {
        let requests = [Request::RetiredOpen { id: 1 }, Request::Page { id: 1, number: 2 }, Request::Status];
        let status = Status {
            phase: RestorePhase::Restoring { id: RestoreId(5), next: 6 },
            is_unused: false,
            totals: RecordTotals { rollups: 7, events: 8 },
            entry_bytes_max: 9,
        };
        let messages = (requests, [Ok(status), Err(ClusterError::ExportLost("lost".to_owned()))]);
        golden::check("backup-node-messages-v131", &encode(&messages));
        assert_eq!(decode(&golden::read("backup-node-messages-v131")), Some(messages));
    }
}
