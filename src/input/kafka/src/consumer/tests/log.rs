//! A log of three partitions that applies the rule for source ranges, and fails on request.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::lock;
use hourmark_auth::KnownApps;
use hourmark_ingest::{AppendError, Confirmation, EventLog, KeptFields, Lane};
use hourmark_model::domain::{
    AnnotationPolicy, AppKind, DedupResult, DedupResults, Expiry, RouteTemplates, SLOTS, owner_of,
};
use hourmark_model::format::{
    Batch, EventsEntry, Part, SourceId, TopicOffsets, TopicPosition, WriteId, topic_positions,
};
use hourmark_pull::StoredOffsets;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

#[derive(Default)]
pub struct Log(pub Mutex<State>);

#[derive(Default)]
pub struct State {
    /// The response time, in ms, of each event that counts.
    pub counted: Vec<u64>,
    /// The number of lost requests, by `APP HOUR REASON`.
    pub lost: BTreeMap<String, u64>,
    /// If not 0, every so many appends fail: in turn before and after they were applied.
    pub failure_interval: u64,
    pub splits_environments: bool,
    /// The number of counted events whose app has an environment in its name.
    pub renamed: usize,
    /// The labels of each batch that counts.
    pub labels: Vec<String>,
    /// The batches that count.
    pub batches: Vec<Bytes>,
    appends: u64,
    pub offsets: BTreeMap<PartitionId, TopicOffsets>,
}

impl State {
    fn apply(&mut self, partition: PartitionId, part: &Part) -> DedupResult {
        let WriteId::SourceRange { topic_partition, offsets, origin, .. } = part.identity.clone().unwrap() else {
            panic!("{part:?} is no range");
        };
        let stored = self.offsets.entry(partition).or_default();
        if stored.get(&topic_partition).is_some_and(|stored| *stored != offsets.start) {
            return DedupResult::Expired;
        }
        topic_positions::change(stored, |positions| {
            positions.insert(topic_partition, TopicPosition { offset: offsets.end, origin });
        });
        if part.events > 0 {
            self.batches.push(part.batch.clone());
            let batch = Batch::decode(&part.batch).unwrap();
            self.labels.extend(batch.labels().labels().iter().map(|(name, value)| format!("{name}:{value}")));
            batch.for_each_app_with_details(|app, events, details| {
                if AppKind::of(app) == AppKind::Losses {
                    for ((time, requests), detail) in events.iter().zip(details) {
                        let reason = batch.routes()[detail.route as usize - 1];
                        *self.lost.entry(format!("{} {} {reason}", owner_of(app), time.hour())).or_default() +=
                            requests.0;
                    }
                    return;
                }
                self.renamed += if app.contains('/') { events.len() } else { 0 };
                self.counted.extend(events.iter().map(|(_, time)| time.as_ms().round() as u64));
            });
        }
        DedupResult::Accepted
    }
}

#[async_trait]
impl EventLog for Log {
    fn slots(&self) -> Arc<[PartitionId]> {
        (0..SLOTS).map(|slot| PartitionId(slot % 3)).collect()
    }

    fn expiry(&self) -> Option<Arc<Expiry>> {
        None
    }

    fn route_templates(&self) -> RouteTemplates {
        RouteTemplates::default()
    }

    fn known_apps(&self) -> Option<&KnownApps> {
        None
    }

    fn needs_handover(&self) -> bool {
        false
    }

    fn end_handover(&self) {}

    fn kept_fields(&self) -> KeptFields {
        KeptFields { annotations: AnnotationPolicy::Nothing, is_retained: false }
    }

    fn confirmation(&self) -> Confirmation {
        Confirmation::ByMajority
    }

    fn is_upgraded(&self) -> bool {
        true
    }

    fn stores_calls(&self) -> bool {
        true
    }

    fn splits_environments(&self) -> bool {
        lock(&self.0).splits_environments
    }

    async fn points(
        &self,
        _: PartitionId,
        _: hourmark_ingest::Replica,
        _: &[hourmark_model::format::Address],
        _: Instant,
    ) -> Result<Vec<Option<Bytes>>, AppendError> {
        unreachable!("Kafka records have no histograms")
    }

    async fn append(&self, _: Lane, partition: PartitionId, entry: Bytes, _: Instant) -> Result<Bytes, AppendError> {
        let mut state = lock(&self.0);
        state.appends += 1;
        let fails = state.appends.is_multiple_of(state.failure_interval);
        let mut parts = Vec::new();
        if !fails || (state.appends / state.failure_interval).is_multiple_of(2) {
            parts.extend(EventsEntry::decode(&entry).unwrap().parts.iter().map(|part| state.apply(partition, part)));
        }
        if fails {
            return Err(AppendError::Unavailable("planned".to_owned()));
        }
        Ok(postcard::to_vec(&DedupResults { offset: state.appends, parts }).unwrap().into())
    }
}

#[async_trait]
impl StoredOffsets for Log {
    async fn offsets(&self, partition: PartitionId, _: SourceId) -> Result<TopicOffsets, String> {
        Ok(lock(&self.0).offsets.get(&partition).cloned().unwrap_or_default())
    }
}
