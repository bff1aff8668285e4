//! Asks a replica what a command has done, and answers that.
//!
//! Question and answer are sealed layouts (version 128, CRC32C) of a [`OutcomeRequest`] and an `Option` of [`Erased`] in postcard. The first
//! byte tells them from the questions of `query`.

use bytes::Bytes;
use cluster::{Cluster, Offset, PartitionId, Target};
use hourmark_model::domain::Erased;
use hourmark_model::format::codec;
use hourmark_model::format::codec::Reader;
use hourmark_store::Store;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const LAYOUT: &str = "outcome of a command";
const VERSION: u8 = 128;
// Both kinds of question come through one call, and only their first byte tells them apart.
const _: () = assert!(VERSION != hourmark_query::MESSAGE_VERSION);

/// How long a replica waits before it answers that it is not that far: less than an attempt at a call may take.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The pause before it is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Asks for the outcome of a command.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct OutcomeRequest {
    /// Where the command stands in the log.
    pub offset: Offset,
    /// Only once it is in the replica's store, so that no restart shows the state before it.
    pub is_durable: bool,
}

/// Asks until the replica has carried the command out; `None` if it has not said so by the deadline.
pub async fn ask(
    cluster: &Cluster,
    partition: PartitionId,
    target: Target,
    question: OutcomeRequest,
    deadline: Instant,
) -> Option<Erased> {
    while Instant::now() < deadline {
        let answer = cluster.call(partition, target, codec::seal_value(VERSION, &question), deadline).await.ok()?;
        if let Ok(Some(erased)) = codec::open(LAYOUT, VERSION, &answer).and_then(Reader::last_value) {
            return Some(erased);
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}

/// Whether another node's request is for [`serve`].
pub fn is_question(request: &[u8]) -> bool {
    request.first() == Some(&VERSION)
}

/// Answers for this node's replica.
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
