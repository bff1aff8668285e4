//! Appends the ranges of sources to the log, with their events.

use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Environment, lock};
use futures::TryFutureExt;
use futures::future::join_all;
use hourmark_auth::{KnownApps, RequestQuota};
use hourmark_ingest::{AppendError, Confirmation, EventLog, Intake, Lane};
use hourmark_model::domain::{AppKind, DedupResult, DedupResults, is_companion};
use hourmark_model::format::{
    Batch, ENTRY_BYTES_TARGET, EventsEntry, PARTS_MAX, Part, RESTORING_MESSAGE, SourceId, WriteId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::time::Instant;

/// The bytes of a source's part in the header of an entry, rounded up.
const PART_HEADER_BYTES: usize = 96;
const _: () = assert!(ENTRY_BYTES_TARGET / PART_HEADER_BYTES < PARTS_MAX);

/// What each partition must get, in this order.
pub type Parts = BTreeMap<PartitionId, Vec<Part>>;

/// Why a partition has not accepted all parts of an entry.
#[derive(Debug, thiserror::Error)]
enum EntryError {
    #[error("Hourmark partition {0}: {1}")]
    Append(PartitionId, AppendError),
    #[error("Hourmark partition {0} has other offsets, or the source was paused")]
    Rejected(PartitionId),
}

impl EntryError {
    fn is_restoring(&self) -> bool {
        matches!(self, EntryError::Append(_, AppendError::Unavailable(reason)) if reason == RESTORING_MESSAGE)
    }
}

/// The write path of all readers of a node.
pub struct RangeWriter {
    /// The node's environment.
    pub environment: Environment,
    /// Has the limits, the memory budget, the worker threads and the metrics, which sources share with requests.
    pub intake: Intake,
    /// Has the cluster's settings. Readers must name apps as their definition says, and not as these do.
    pub log: Arc<dyn EventLog>,
    /// Identifies this process in the entries of sources, which are numbered apart from its other entries.
    edge: OnceLock<u128>,
    sequences: Mutex<BTreeMap<PartitionId, u64>>,
}

impl RangeWriter {
    /// Creates the writer. `intake` must append to `log`.
    pub fn new(environment: &Environment, intake: Intake, log: Arc<dyn EventLog>) -> RangeWriter {
        RangeWriter {
            environment: environment.clone(),
            intake,
            log,
            edge: OnceLock::new(),
            sequences: Mutex::default(),
        }
    }

    /// Appends a fence to every partition. The error names the partitions that have not confirmed it.
    pub async fn fence(&self, source: SourceId, revision: u64) -> Result<(), String> {
        let part = Part { identity: Some(WriteId::SourceFence { source, revision }), events: 0, batch: Bytes::new() };
        // An entry without a time leaves an empty cluster empty, so that it still accepts a restore.
        let append = |partition| self.append_entry(partition, Lane::Live, 0, vec![part.clone()]);
        let errors = join_all(self.partitions().into_iter().map(append)).await.into_iter().filter_map(Result::err);
        // A partition accepts no range during a restore, and the restore may be waiting for this source to be removed.
        let errors = Vec::from_iter(errors.filter(|error| !error.is_restoring()).map(|error| error.to_string()));
        if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
    }

    pub(crate) fn partitions(&self) -> BTreeSet<PartitionId> {
        self.log.slots().iter().copied().collect()
    }

    /// Waits until the node's settings may be used for events, and returns how well they are confirmed.
    pub async fn confirm_settings(&self) -> Result<Confirmation, String> {
        let deadline = Instant::now() + self.intake.settings().deadline;
        self.intake.confirm_settings(Confirmation::ByReachableNodes, deadline).await.map_err(|error| error.to_string())
    }

    /// Appends the parts of each partition in their order. After an error, any of them may count.
    pub async fn commit(&self, parts: Parts) -> Result<(), String> {
        let batches = Vec::from_iter(parts.values().flatten().map(|part| &part.batch));
        let deadline = Instant::now() + self.intake.settings().deadline;
        self.intake.confirm_time(batches.into_iter(), deadline).await.map_err(|error| error.to_string())?;
        if let Some(known) = self.log.known_apps() {
            let apps = unknown_apps(known, &parts);
            if !apps.is_empty() {
                known.admit(apps, &RequestQuota::default()).await.map_err(|denied| denied.to_string())?;
            }
        }
        let events = parts.values().flatten().map(|part| u64::from(part.events)).sum();
        let mut appends = Vec::new();
        for (partition, parts) in parts {
            let lane = Lane::of(events, parts.iter().map(|part| part.batch.len()).sum());
            appends.push(self.append_all(partition, lane, parts));
        }
        join_all(appends).await.into_iter().collect()
    }

    /// One entry at a time, because a range that overtakes its predecessor would be rejected.
    async fn append_all(&self, partition: PartitionId, lane: Lane, parts: Vec<Part>) -> Result<(), String> {
        self.environment.clock.wait_after_jump().await;
        let append = |entry| {
            self.append_entry(partition, lane, self.environment.clock.entry_ms(), entry)
                .map_err(|error| error.to_string())
        };
        let mut entry = Vec::new();
        let mut bytes = 0;
        for part in parts {
            bytes += PART_HEADER_BYTES + part.batch.len();
            entry.push(part);
            if bytes >= ENTRY_BYTES_TARGET {
                append(std::mem::take(&mut entry)).await?;
                bytes = 0;
            }
        }
        if entry.is_empty() { Ok(()) } else { append(entry).await }
    }

    async fn append_entry(
        &self,
        partition: PartitionId,
        lane: Lane,
        stamp_ms: u64,
        parts: Vec<Part>,
    ) -> Result<(), EntryError> {
        let edge = *self.edge.get_or_init(|| self.environment.entropy.next_u128());
        let entry = EventsEntry { edge, edge_sequence: self.next_sequence(partition), stamp_ms, parts };
        let deadline = Instant::now() + self.intake.settings().deadline;
        let response = self.log.append(lane, partition, entry.encode(), deadline).await;
        let response = response.map_err(|error| EntryError::Append(partition, error))?;
        let results = postcard::from_bytes::<DedupResults>(&response).map(|results| results.parts).unwrap_or_default();
        let mut accepted = 0;
        for (part, result) in entry.parts.iter().zip(results) {
            if result == DedupResult::Accepted {
                accepted += 1;
                self.intake.metrics().accepted.inc_by(requests_in(part.events, &part.batch));
            }
        }
        if accepted < entry.parts.len() {
            return Err(EntryError::Rejected(partition));
        }
        Ok(())
    }

    fn next_sequence(&self, partition: PartitionId) -> u64 {
        let mut sequences = lock(&self.sequences);
        let sequence = sequences.entry(partition).or_default();
        *sequence += 1;
        *sequence
    }
}

/// Returns how many of a batch's events are requests, and not outgoing calls or losses.
pub fn requests_in(events: u32, batch: &[u8]) -> u64 {
    // A row of requests can have repetitions, so it is the other rows that are counted.
    u64::from(events - Batch::rows_of_own(batch, AppKind::Calls) - Batch::rows_of_own(batch, AppKind::Losses))
}

fn unknown_apps<'a>(known: &KnownApps, parts: &'a Parts) -> Vec<&'a str> {
    let with_events = parts.values().flatten().filter(|part| part.events > 0);
    let mut apps =
        known.unknown(with_events.flat_map(|part| Batch::apps_of_own(&part.batch)).filter(|app| !is_companion(app)));
    apps.sort_unstable();
    apps.dedup();
    apps
}
