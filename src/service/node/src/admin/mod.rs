//! Serves the requests of operators with data from all parts of the node.

mod quarantine;

use super::checks::Checks;
use super::exposure::Exposure;
use crate::confirmation::SettingsCheck;
use crate::deferred;
use crate::notice::Notices;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{DiskUsage, Environment};
use cluster::{Cluster, NodeId, Offset, PartitionId};
use hourmark_admin_api::{Digest, FileCheck, QuarantinedEntry, SecurityResponse, SettingsResponse};
use hourmark_aggregate::Aggregation;
use hourmark_cluster_settings::ClusterSettings;
use hourmark_ingest::Confirmation;
use hourmark_metrics::{Gauges, HealthGauges, MemberGauges, MinuteGauges, PartitionGauges, ReplicationGauges};
use hourmark_model::format::Quarantined;
use hourmark_query::Query;
use hourmark_routes::admin::{Progress, Release, ReleaseError, Source};
use hourmark_store::{Account, PartitionState, Store, events};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the metadata group may take to decide about a node.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);

/// Builds its responses from the cluster, the store and the settings.
pub struct NodeSource {
    /// The cluster.
    pub cluster: Cluster,
    /// Queries the leaders of partitions that this node does not hold.
    pub query: Query,
    /// This node's replicas.
    pub store: Store,
    /// Aggregates those that it leads.
    pub aggregation: Aggregation,
    /// Reads their files on request.
    pub checks: Checks,
    /// Settings that all nodes share.
    pub settings: ClusterSettings,
    /// Knows whether the changeable settings are current.
    pub settings_check: Arc<SettingsCheck>,
    /// Knows what is open to the network.
    pub exposure: Exposure,
    /// The dashboard's notice.
    pub notices: Arc<Notices>,
    /// Tells how much disk space is used.
    pub environment: Environment,
}

impl NodeSource {
    async fn disk_usage(&self) -> Option<DiskUsage> {
        let disk = self.environment.disk.clone();
        self.environment.tasks.blocking(move || disk.usage()).await.ok()
    }

    async fn read_quarantined(
        &self,
        partition: &PartitionState,
        from: Offset,
        entries_max: usize,
    ) -> Result<Vec<Quarantined>, String> {
        let reader = partition.reader();
        let found = self.environment.tasks.blocking(move || reader.quarantined(from, entries_max)).await;
        found.map_err(|error| error.to_string())
    }
}

#[async_trait]
impl Source for NodeSource {
    fn status(&self) -> cluster::Status {
        self.cluster.status()
    }

    fn settings(&self) -> SettingsResponse {
        SettingsResponse {
            relative_accuracy: self.settings.relative_accuracy,
            lateness_ms: self.settings.lateness_ms,
            partitions: self.cluster.partitions().len(),
            replication_factor: self.cluster.replication_factor(),
        }
    }

    fn security(&self) -> SecurityResponse {
        self.exposure.response()
    }

    fn notice(&self) -> Option<String> {
        self.notices.current()
    }

    async fn disk_used_bytes(&self) -> Option<u64> {
        self.disk_usage().await.map(|usage| usage.used_bytes)
    }

    fn ready(&self) -> Result<(), String> {
        self.cluster.ready()?;
        // With the rule of OTLP, a load balancer would cut off all events while the metadata has no majority.
        self.settings_check.confirmation().check(Confirmation::ByReachableNodes)
    }

    async fn progress(&self, partition: PartitionId) -> Option<Progress> {
        let progress = self.query.progress(partition).await?;
        Some(Progress { consumed_offset: progress.consumed.map(|offset| offset.0), lag_events: progress.lag_events })
    }

    async fn digests(&self) -> Result<Vec<Digest>, String> {
        let partitions = self.store.partitions();
        futures::future::join_all(partitions.iter().map(|state| deferred::store(&self.aggregation, state))).await;
        let partitions = partitions.into_iter();
        // The store has an empty state in place of a lost one.
        let open = partitions.filter(|partition| self.cluster.replica(partition.id()).is_some());
        let digests = open.map(|partition| {
            let Account { digest, events, tally, pending, erased } = partition.account();
            Digest {
                partition: partition.id().0,
                consumed_offset: digest.consumed.map(|offset| offset.0),
                digest: format!("{:016x}{:016x}{:016x}", digest.rollups, digest.identities, digest.counters),
                events,
                counted: tally.counted,
                duplicate: tally.duplicate,
                quarantined: tally.quarantined,
                pending,
                erased,
            }
        });
        Ok(digests.collect())
    }

    async fn check_files(&self, number: Option<u64>) -> Option<FileCheck> {
        Some(self.checks.poll(number).await)
    }

    fn damaged_files(&self) -> usize {
        let of_partitions: usize =
            self.store.partitions().iter().map(|state| state.damaged_files() + events::damage(state).len()).sum();
        of_partitions + usize::from(self.store.damaged_row_file().is_some())
    }

    async fn quarantined(&self, entries_max: usize) -> Result<Vec<QuarantinedEntry>, String> {
        let mut entries = Vec::new();
        for partition in self.store.partitions() {
            let found = self.read_quarantined(&partition, Offset(0), entries_max - entries.len()).await?;
            entries.extend(found.into_iter().map(|entry| QuarantinedEntry {
                partition: partition.id().0,
                offset: entry.offset,
                events: entry.events,
                bytes: entry.payload.len() as u64,
                reason: entry.reason,
            }));
            if entries.len() >= entries_max {
                break;
            }
        }
        Ok(entries)
    }

    async fn quarantined_payload(&self, partition: PartitionId, offset: u64) -> Result<Option<Bytes>, String> {
        let Some(partition) = self.store.find(partition) else { return Ok(None) };
        let found = self.read_quarantined(&partition, Offset(offset), 1).await?;
        Ok(found.into_iter().next().filter(|entry| entry.offset == offset).map(|entry| entry.payload))
    }

    async fn release(
        &self,
        partition: PartitionId,
        offset: u64,
        release: Release,
    ) -> Result<Option<u64>, ReleaseError> {
        let Some(state) = self.store.find(partition) else { return Ok(None) };
        quarantine::release(&self.cluster, &self.environment.tasks, &state, Offset(offset), release).await
    }

    async fn drain_node(&self, node: NodeId, drains: bool) -> Result<bool, String> {
        let deadline = Instant::now() + DECISION_TIMEOUT;
        self.cluster.drain_node(node, drains, deadline).await.map_err(|error| error.to_string())
    }

    async fn missing_for_removal(&self, node: NodeId) -> Vec<NodeId> {
        self.cluster.missing_for_removal(node).await.into_iter().collect()
    }

    async fn remove_node(&self, node: NodeId) -> Result<bool, String> {
        let deadline = Instant::now() + DECISION_TIMEOUT;
        self.cluster.remove_node(node, deadline).await.map_err(|error| error.to_string())
    }

    fn replication(&self) -> cluster::Replication {
        self.cluster.replication()
    }

    async fn change_replication_factor(&self, from: u8, to: u8) -> Result<cluster::FactorChange, String> {
        let deadline = Instant::now() + DECISION_TIMEOUT;
        self.cluster.change_replication_factor(from, to, deadline).await.map_err(|error| error.to_string())
    }

    fn pending_removal(&self, node: NodeId) -> Option<String> {
        self.cluster.pending_removal(node)
    }

    async fn busiest_apps(&self, prefix: &str, apps_max: usize) -> String {
        self.query.scrape(prefix, apps_max).await
    }

    fn points_bytes(&self) -> BTreeMap<u16, u64> {
        self.store.partitions().iter().map(|partition| (partition.id().0, partition.points_bytes())).collect()
    }

    fn body_horizon_seconds(&self) -> Option<u64> {
        self.store.partitions().iter().map(|partition| partition.body_horizon().as_secs()).min()
    }

    fn stored_minutes(&self) -> BTreeMap<u16, MinuteGauges> {
        let partitions = self.store.partitions().into_iter().map(|partition| {
            let stored = partition.minutes();
            let start_seconds = stored.first.map(|hour| hour.start().0 / 1000);
            (partition.id().0, MinuteGauges { bytes: stored.bytes, start_seconds })
        });
        partitions.collect()
    }

    fn retained_events(&self) -> BTreeMap<u16, MinuteGauges> {
        let partitions = self.store.partitions().into_iter().filter_map(|partition| {
            let usage = events::usage(&partition)?;
            Some((partition.id().0, MinuteGauges { bytes: usage.bytes, start_seconds: Some(usage.since_ms / 1000) }))
        });
        partitions.collect()
    }

    fn last_backup_ms(&self) -> u64 {
        self.cluster.last_backup_ms()
    }

    async fn gauges(&self) -> (Gauges, HealthGauges) {
        self.exposure.measure();
        let disk = self.disk_usage().await;
        let log = self.cluster.log_activity();
        let leaderships = self.cluster.leaderships().borrow().clone();
        let status = self.cluster.status();
        let number = |offset: Option<Offset>| offset.map_or(0, |offset| offset.0);
        let partitions = status.partitions.iter().map(|partition| {
            let state = self.store.find(partition.id);
            let stored = state.as_ref().map(PartitionState::figures).unwrap_or_default();
            let lag = state.map(|state| deferred::lag(&self.aggregation, &state)).unwrap_or_default();
            let partition_gauges = PartitionGauges {
                is_leader: leaderships.contains_key(&partition.id),
                term: partition.term.0,
                commit_offset: number(partition.commit_offset),
                consumed_offset: number(stored.consumed),
                lag_events: stored.lag_events,
                lag_ms: u64::try_from(lag.as_millis()).unwrap_or(u64::MAX),
                quarantined: stored.quarantined_entries,
            };
            (partition.id.0, partition_gauges)
        });
        // The status has all partitions of the cluster, with their leaders' statistics where this node has no replica.
        let held = status.partitions.iter().filter(|partition| self.cluster.replica(partition.id).is_some());
        let member = |node: &cluster::NodeStatus| MemberGauges { name: node.name.clone(), is_alive: node.alive };
        let replication = status.partitions.iter().map(|partition| {
            let replicas_in_sync = partition.replicas.len() as u64;
            (partition.id.0, ReplicationGauges { has_leader: partition.leader.is_some(), replicas_in_sync })
        });
        // A replaced node must not page anyone while it waits for its removal.
        let replaced = self.cluster.replaced_nodes();
        let health = HealthGauges {
            members: status
                .nodes
                .iter()
                .filter(|node| !replaced.contains(&node.id))
                .map(|node| (node.id.0, member(node)))
                .collect(),
            replicas_wanted: status.nodes.len().min(self.cluster.replication_factor().into()) as u64,
            is_ready: self.ready().is_ok(),
            memory_bytes: self.environment.tasks.resident_bytes(),
            disk_free_bytes: disk.as_ref().map(|disk| disk.free_bytes),
            partitions: replication.collect(),
        };
        let gauges = Gauges {
            log_bytes: held.map(|partition| partition.log_bytes).sum(),
            disk_bytes: disk.as_ref().map_or(0, |disk| disk.used_bytes),
            log_fsyncs: log.syncs,
            log_fsync_seconds: log.sync_time.as_secs_f64(),
            append_retries: self.cluster.append_retries(),
            partitions: partitions.collect(),
        };
        (gauges, health)
    }
}
