//! Appends the ranges that readers have decoded to the log, with their events.

use super::decode::{Chunk, Decoder, requests_in};
use crate::bad_records::BadRecords;
use crate::values::{Mapper, Schema, SchemaId, SpanRules};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Environment, lock};
use futures::TryFutureExt;
use futures::future::join_all;
use hourmark_auth::{KnownApps, RequestQuota};
use hourmark_ingest::{AppendError, Confirmation, EventLog, Intake, Lane};
use hourmark_metrics::RecordMetrics;
use hourmark_model::domain::{DedupResult, DedupResults, EventTime, TimeLimits, is_companion};
use hourmark_model::format::{
    Batch, BatchBuilder, CountedOffsets, ENTRY_BYTES_TARGET, EventsEntry, PARTS_MAX, Part, RESTORING_MESSAGE,
    SourceFields, SourceId, WriteId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// The bytes of a source's part in the header of an entry, rounded up.
const PART_HEADER_BYTES: usize = 96;
const _: () = assert!(ENTRY_BYTES_TARGET / PART_HEADER_BYTES < PARTS_MAX);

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

/// Reaches the schema registries of sources. `hourmark-sources` implements it.
#[async_trait]
pub trait SchemaRegistry: Send + Sync + 'static {
    /// Fetches a schema of the values of `topic` from the registry that the fields of a source name. The error is a message without
    /// credentials.
    async fn schema(&self, fields: &SourceFields, topic: &str, id: SchemaId) -> Result<Schema, String>;
}

/// The write path of all readers of a node.
pub struct Writer {
    pub(super) environment: Environment,
    /// Has the limits, the memory budget, the worker threads and the metrics, which sources share with requests.
    pub(super) intake: Intake,
    log: Arc<dyn EventLog>,
    bad_records: BadRecords,
    pub(super) record_metrics: RecordMetrics,
    /// The node's rules for `/v1/traces`.
    pub(super) span_rules: SpanRules,
    registry: Arc<dyn SchemaRegistry>,
    /// Identifies this process in the entries of sources, which are numbered apart from its other entries.
    edge: OnceLock<u128>,
    sequences: Mutex<BTreeMap<PartitionId, u64>>,
}

impl Writer {
    /// Creates the writer. `intake` must append to `log`.
    pub fn new(
        environment: &Environment,
        intake: Intake,
        log: Arc<dyn EventLog>,
        bad_records: BadRecords,
        record_metrics: RecordMetrics,
        span_rules: SpanRules,
        registry: Arc<dyn SchemaRegistry>,
    ) -> Writer {
        let edge = OnceLock::new();
        Writer {
            environment: environment.clone(),
            intake,
            log,
            bad_records,
            record_metrics,
            span_rules,
            registry,
            edge,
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

    pub(super) fn partitions(&self) -> BTreeSet<PartitionId> {
        self.log.slots().iter().copied().collect()
    }

    /// Returns the cluster's setting. Readers must not use it: they name apps as their definition says.
    pub fn splits_environments(&self) -> bool {
        self.log.splits_environments()
    }

    /// Waits until the node's settings may be used for events, and returns how well they are confirmed.
    pub(super) async fn confirm_settings(&self) -> Result<Confirmation, String> {
        let deadline = Instant::now() + self.intake.settings().deadline;
        self.intake.confirm_settings(Confirmation::ByReachableNodes, deadline).await.map_err(|error| error.to_string())
    }

    /// Returns a decoder with the time limits and the retention that apply now.
    pub(super) fn decoder(&self, mapper: Arc<Mapper>, counted: Vec<CountedOffsets>, budget_bytes: usize) -> Decoder {
        let now = self.intake.now();
        let settings = self.intake.settings();
        let time = |time: Duration| EventTime(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let limits = TimeLimits {
            earliest: settings.age_max.map_or(TimeLimits::NONE.earliest, |age| time(now.saturating_sub(age))),
            latest: settings.future_max.map_or(TimeLimits::NONE.latest, |ahead| time(now.saturating_add(ahead))),
        };
        Decoder {
            mapper,
            limits,
            expiry: self.log.expiry(),
            templates: self.log.route_templates(),
            annotations: self.log.annotation_policy(),
            is_retained: self.log.retains_events(),
            calls: self.log.stores_calls().then(|| self.intake.clone()),
            slots: self.log.slots(),
            counted,
            batch_bytes_max: settings.body_bytes_max,
            budget_bytes,
            builder: BatchBuilder::default(),
        }
    }

    /// Gives a mapper a schema, unless it has got it meanwhile.
    pub(super) async fn load_schema(
        &self,
        mapper: &Mapper,
        fields: &SourceFields,
        topic: &str,
        id: SchemaId,
    ) -> Result<(), String> {
        if let Some(schemas) = mapper.schemas.as_ref().filter(|schemas| schemas.get(id).is_err()) {
            schemas.insert(id, self.registry.schema(fields, topic, id).await?);
        }
        Ok(())
    }

    /// Appends the parts of each partition in their order. After an error, any of them may count.
    pub(super) async fn commit(&self, parts: BTreeMap<PartitionId, Vec<Part>>) -> Result<(), String> {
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

    /// Counts the records of a chunk that was committed.
    pub(super) fn report(&self, source: &str, topic: &str, chunk: &Chunk) {
        self.record_metrics.add(source, &chunk.counts.named());
        let metrics = self.intake.metrics();
        metrics.rejected.inc_by(chunk.rejections.count);
        for ((app, reason), count) in &chunk.rejections.tallies {
            metrics.rejections.add(app, reason.code(), *count);
        }
        self.bad_records.report(topic, chunk.topic_partition, &chunk.values, &chunk.rejections);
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

fn unknown_apps<'a>(known: &KnownApps, parts: &'a BTreeMap<PartitionId, Vec<Part>>) -> Vec<&'a str> {
    let with_events = parts.values().flatten().filter(|part| part.events > 0);
    let mut apps =
        known.unknown(with_events.flat_map(|part| Batch::apps_of_own(&part.batch)).filter(|app| !is_companion(app)));
    apps.sort_unstable();
    apps.dedup();
    apps
}
