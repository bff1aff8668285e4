//! A running cluster as the source of a backup.

use super::messages::{self, Request, TIMEOUT};
use super::{incidents, metadata};
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::Environment;
use cluster::{Cluster, NodeId, PartitionId, Target};
use futures::future::try_join_all;
use hourmark_backup::cluster::{Checksums, ClusterError, Export, ExportPage, Metadata, Source};
use hourmark_cluster_settings::ClusterSettings;
use hourmark_model::segment::PeriodSummary;
use hourmark_server::access::KeyGate;
use tokio::time::Instant;

/// Exports each partition on its leader. Keeps no state, so a client can send each request to another node.
pub struct OnlineSource {
    pub cluster: Cluster,
    pub environment: Environment,
    pub settings: ClusterSettings,
    pub gate: KeyGate,
}

impl OnlineSource {
    async fn open_one(&self, partition: PartitionId) -> Result<Export, ClusterError> {
        messages::check_partition(&self.cluster, partition)?;
        let id = self.environment.entropy.next_u128();
        let node: NodeId = messages::call(&self.cluster, partition, Target::Leader, Request::Open { id }).await?;
        Ok(Export { partition, node, id })
    }
}

#[async_trait]
impl Source for OnlineSource {
    async fn open(&self, partition: Option<PartitionId>) -> Result<Vec<Export>, ClusterError> {
        let partitions = partition.map_or_else(|| self.cluster.partitions(), |partition| vec![partition]);
        try_join_all(partitions.into_iter().map(|partition| self.open_one(partition))).await
    }

    async fn skip_unchanged(
        &self,
        export: Export,
        earlier: &[PeriodSummary],
    ) -> Result<Option<Checksums>, ClusterError> {
        let request = Request::SkipUnchanged { id: export.id, earlier: earlier.to_vec() };
        messages::call(&self.cluster, export.partition, Target::Node(export.node), request).await
    }

    async fn page(&self, export: Export, number: u64) -> Result<ExportPage, ClusterError> {
        let Export { partition, node, id } = export;
        messages::call(&self.cluster, partition, Target::Node(node), Request::Page { id, number }).await
    }

    /// This node's copy is current, because the route has just stored an audit record and waited for it.
    async fn metadata(&self) -> Result<Metadata, ClusterError> {
        let (_, settings) = self.cluster.changeable_settings();
        let (_, keys) = self.cluster.access().keys();
        let (_, sources) = self.cluster.sources();
        let described = metadata::describe(self.cluster.cluster_id(), self.settings, settings, keys, &sources);
        let described = described.map_err(|error| ClusterError::Rejected(error.to_string()))?;
        Ok(Metadata { requires_key: described.requires_key || self.gate.is_closed(), ..described })
    }

    async fn metadata_and_incidents(&self) -> Result<(Metadata, Bytes), ClusterError> {
        let (_, records) = self.cluster.records();
        let incidents = incidents::export(&records).map_err(|error| ClusterError::Rejected(error.to_string()))?;
        Ok((self.metadata().await?, incidents))
    }

    async fn complete(&self, began_ms: u64) -> Result<(), ClusterError> {
        // The time never goes back, so a client whose clock is ahead would silence the alert for missing backups.
        let began_ms = began_ms.min(self.environment.clock.stamp_ms());
        let recorded = self.cluster.record_backup(began_ms, Instant::now() + TIMEOUT).await;
        recorded.map_err(|error| ClusterError::Unavailable(format!("cannot store the time of the backup: {error}")))
    }
}
