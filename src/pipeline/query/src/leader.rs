//! Sends a request to a partition's leader, and retries while the leader changes.

use crate::error::Error;
use crate::execute::Query;
use crate::read::extent::Marks;
use crate::read::message::{LeaderRequest, LeaderResponse, Request, Unreadable, decode_response};
use crate::read::replica::{Progress, ReadError};
use cluster_base::{LOST_MAJORITY_ADVICE, PartitionId};
use futures::future::BoxFuture;
use hourmark_model::domain::Hour;
use hourmark_scan::Forgotten;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before a failed call to a leader is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long [`Query::progress`] waits for a leader. Operators need the progress when the cluster is in trouble, so the wait is short.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

impl Query {
    /// How far a partition's events are aggregated: at this node's replica, or else at the leader's, if the leader responds in time.
    pub fn progress(&self, partition: PartitionId) -> BoxFuture<'_, Option<Progress>> {
        Box::pin(async move {
            if let Some(progress) = self.inner.local.progress(partition) {
                return Some(progress);
            }
            match self.call_leader(partition, LeaderRequest::Progress, Instant::now() + PROGRESS_TIMEOUT).await {
                Ok(LeaderResponse::Progress(progress)) => Some(progress),
                _ => None,
            }
        })
    }

    /// Returns which minutes a partition has lost, if the loss includes `hour`.
    pub fn forgotten(&self, partition: PartitionId, hour: Hour) -> BoxFuture<'_, Result<Option<Forgotten>, Error>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.settings().read_timeout;
            match self.call_leader(partition, LeaderRequest::Forgotten(hour), deadline).await? {
                LeaderResponse::Forgotten(forgotten) => Ok(forgotten),
                other => Err(mismatch(&other)),
            }
        })
    }

    /// Calls the partition's leader, and retries until it responds or the deadline passes. The leader may change, and a new leader has
    /// to start its aggregator first.
    pub(crate) async fn call_leader(
        &self,
        partition: PartitionId,
        query: LeaderRequest,
        deadline: Instant,
    ) -> Result<LeaderResponse, Error> {
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            let request = Request { timeout_ms, query: query.clone() };
            let reason = match self.inner.partitions.ask_leader(partition, request.encode(), deadline).await {
                Ok(bytes) => match self.decode(&bytes) {
                    Ok(Ok(response)) => return Ok(response),
                    Ok(Err(ReadError::Failed(reason))) => return Err(Error::Failed(reason)),
                    Ok(Err(ReadError::Behind(reason))) => return Err(Error::Unavailable(reason)),
                    Ok(Err(error)) => error.to_string(),
                    Err(unreadable) => return Err(Error::Failed(unreadable.to_string())),
                },
                Err(error) => error.to_string(),
            };
            if Instant::now() + RETRY_PAUSE >= deadline {
                return Err(Error::Unavailable(format!(
                    "the leader of partition {partition} is not responding: {reason}; {LOST_MAJORITY_ADVICE}"
                )));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Decodes a leader's response, and notes what it may lack.
    fn decode(&self, bytes: &[u8]) -> Result<Result<LeaderResponse, ReadError>, Unreadable> {
        match decode_response(bytes)? {
            Ok(LeaderResponse::LacksQuarantined(inner)) => {
                self.note(Marks { lacks_quarantined: true, ..Marks::default() });
                self.decode(&inner)
            }
            Ok(LeaderResponse::LacksRequests(lossy_apps, inner)) => {
                self.note(Marks { lossy_apps, ..Marks::default() });
                self.decode(&inner)
            }
            Ok(LeaderResponse::LeavesOut(apart, inner)) => {
                self.note(Marks { apart, ..Marks::default() });
                self.decode(&inner)
            }
            response => Ok(response),
        }
    }
}

pub(crate) fn mismatch(response: &LeaderResponse) -> Error {
    let kind = match response {
        LeaderResponse::Hours { .. } => "hours",
        LeaderResponse::Summary { .. } | LeaderResponse::TooManyHours => "a summary",
        LeaderResponse::Apps(_) => "apps",
        LeaderResponse::Progress(_) => "progress",
        LeaderResponse::Exemplars(_) => "exemplars",
        LeaderResponse::RetiredLinks(_) | LeaderResponse::LinkHours(_) => "links",
        LeaderResponse::Events(_) => "events",
        LeaderResponse::Forgotten(_) => "expired minutes",
        LeaderResponse::RetiredScan(_) | LeaderResponse::Series(_) => "a scan",
        LeaderResponse::Numbers(_) => "statistics",
        LeaderResponse::LacksQuarantined(_) | LeaderResponse::LacksRequests(..) | LeaderResponse::LeavesOut(..) => {
            "another response"
        }
    };
    Error::Failed(format!("the leader's response does not match the query: it contains {kind}"))
}
