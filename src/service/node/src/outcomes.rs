//! Requests the outcome of a command from a replica, and serves such requests.
//!
//! The request and the response are sealed layouts (version 128, CRC32C) of an [`OutcomeRequest`] and an `Option` of [`Erased`] in
//! postcard. The first byte distinguishes them from the messages of `hourmark-query`.

use bytes::Bytes;
use cluster::{Cluster, Offset, PartitionId, Target};
use hourmark_model::domain::Erased;
use hourmark_model::format::codec::Reader;
use hourmark_model::format::{NodeRequest, codec};
use hourmark_store::Store;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const LAYOUT: &str = "outcome of a command";
const VERSION: u8 = NodeRequest::Outcome as u8;
// Both kinds of request arrive through one call, and only their first byte distinguishes them.
const _: () = assert!(VERSION != hourmark_query::MESSAGE_VERSION);

/// How long a replica waits before it responds that it has not reached the offset. This is less than the timeout of one call attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The pause before a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A request for the outcome of a command.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct OutcomeRequest {
    /// Where the command stands in the log.
    pub offset: Offset,
    /// Only once it is in the replica's store, so that no restart shows the state before it.
    pub is_durable: bool,
}

/// Polls until the replica has run the command. Returns `None` if the replica has not confirmed that by the deadline.
pub async fn fetch(
    cluster: &Cluster,
    partition: PartitionId,
    target: Target,
    request: OutcomeRequest,
    deadline: Instant,
) -> Option<Erased> {
    while Instant::now() < deadline {
        let response = cluster.call(partition, target, codec::seal_value(VERSION, &request), deadline).await.ok()?;
        if let Ok(Some(erased)) = codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value) {
            return Some(erased);
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}

/// Responds for this node's replica.
pub async fn serve(store: &Store, partition: PartitionId, request: &[u8]) -> Bytes {
    let outcome = async {
        let OutcomeRequest { offset, is_durable } = codec::open(LAYOUT, VERSION, request).ok()?.last_value().ok()?;
        let state = store.find(partition)?;
        state.watch_consumed().wait_for(|consumed| consumed.through >= Some(offset)).await.ok()?;
        if is_durable && state.figures().durable < Some(offset) {
            store.request_flush();
            state.watch_durable().wait_for(|durable| durable.is_some_and(|at| at.offset >= offset)).await.ok()?;
        }
        Some(state.outcome(offset).unwrap_or_default())
    };
    codec::seal_value(VERSION, &timeout(WAIT_MAX, outcome).await.ok().flatten())
}
