//! Rejects consumers and transactions with errors that clients report instead of retrying.
//!
//! The port has to list these APIs: without them, librdkafka's producer falls back to an old message format. Most of the responses have
//! no room for a message, so the node also logs the reason.

use crate::codec::{
    ErrorCode, FetchPartition, FetchRequest, FetchResponse, FetchedPartition, FindCoordinatorRequest,
    FindCoordinatorResponse, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListedOffset,
};
use cluster_base::environment::lock;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const NO_CONSUMERS: &str =
    "Hourmark does not support Kafka consumers, because it stores statistics instead of records: use its HTTP API";
pub(super) const NO_TRANSACTIONS: &str =
    "Hourmark does not support Kafka transactions: remove transactional.id, and use enable.idempotence=true";

/// Clients decide how often they fail, and must not flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Logs why clients are rejected, at most once in ten seconds.
#[derive(Debug, Default)]
pub struct Warnings {
    rejected_at: Mutex<Option<Instant>>,
    discarded_at: Mutex<Option<Instant>>,
}

impl Warnings {
    pub(super) fn warn(&self, client: &str, reason: &str) {
        if is_due(&self.rejected_at) {
            tracing::warn!(client, reason, "rejected a Kafka request");
        }
    }

    pub(super) fn warn_of_discarded(&self, client: &str, records: u64) {
        if is_due(&self.discarded_at) {
            tracing::warn!(
                client,
                records,
                "discarded invalid Kafka records; run `hourmark bad-records` to see examples"
            );
        }
    }
}

/// Notes the time if a warning may be logged now.
fn is_due(last: &Mutex<Option<Instant>>) -> bool {
    let mut last = lock(last);
    let is_due = last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// Returns the response and its reason.
pub(super) fn find_coordinator(request: &FindCoordinatorRequest) -> (FindCoordinatorResponse, &'static str) {
    let (error, reason) = match request.is_for_transaction {
        true => (ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NO_TRANSACTIONS),
        false => (ErrorCode::UNSUPPORTED_VERSION, NO_CONSUMERS),
    };
    (FindCoordinatorResponse { error, message: Some(reason.to_owned()) }, reason)
}

/// Java's consumer retries most other errors of a partition without end.
const NOT_READABLE: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

pub(super) fn list_offsets(request: ListOffsetsRequest) -> ListOffsetsResponse {
    let reject = |asked: ListOffsetsPartition| ListedOffset { index: asked.index, error: NOT_READABLE, offset: -1 };
    ListOffsetsResponse { topics: request.topics.into_iter().map(|topic| topic.map(reject)).collect() }
}

pub(super) fn fetch(request: FetchRequest) -> FetchResponse {
    let reject =
        |asked: FetchPartition| FetchedPartition { index: asked.index, error: NOT_READABLE, ..Default::default() };
    let topics = request.topics.into_iter().map(|topic| topic.map(reject)).collect();
    FetchResponse { error: ErrorCode::NONE, topics }
}
