//! Implements the log that `ingest` appends to.

use crate::confirmation::SettingsCheck;
use crate::{points, setting_changes};
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Environment, Tasks};
use cluster::{Cluster, PartitionId};
use hourmark_auth::KnownApps;
use hourmark_cluster_settings::{CurrentSettings, Settings};
use hourmark_ingest::{AppendError, Confirmation, EventLog, KeptFields, Lane, Replica};
use hourmark_model::domain::{AnnotationPolicy, Expiry, RouteTemplates};
use hourmark_model::features::FEATURE_LEVEL;
use hourmark_model::format::{Address, RESTORING_MESSAGE, RESTORING_RESPONSE};
use std::sync::Arc;
use tokio::time::Instant;

/// Appends entries through the cluster.
pub struct ClusterAppend {
    pub cluster: Cluster,
    pub settings: CurrentSettings,
    pub apps: KnownApps,
    check: Arc<SettingsCheck>,
    tasks: Tasks,
}

#[async_trait]
impl EventLog for ClusterAppend {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.cluster.slots()
    }

    fn confirmation(&self) -> Confirmation {
        self.check.confirmation()
    }

    fn expiry(&self) -> Option<Arc<Expiry>> {
        self.settings.expiry()
    }

    fn route_templates(&self) -> RouteTemplates {
        self.settings.templates()
    }

    fn known_apps(&self) -> Option<&KnownApps> {
        Some(&self.apps)
    }

    fn needs_handover(&self) -> bool {
        self.settings.origin().had_shared_home
            && !self.settings.get().is_some_and(|current| current.settings.is_handed_over)
    }

    fn end_handover(&self) {
        let (cluster, current) = (self.cluster.clone(), self.settings.clone());
        self.tasks.spawn("end of the handover", async move {
            let edit = |settings| Ok(Settings { is_handed_over: true, ..settings });
            // After a failure, the next node that starts asks the shared home once more, and tries again.
            let _ = setting_changes::change(&cluster, &current, edit).await;
        });
    }

    fn splits_environments(&self) -> bool {
        hourmark_query::Conditions::splits_environments(&self.settings)
    }

    fn kept_fields(&self) -> KeptFields {
        let annotations = match self.settings.events() {
            events if events.exemplar_bytes_max == 0 => AnnotationPolicy::Nothing,
            events if events.error_messages == Some(true) => AnnotationPolicy::All,
            _ => AnnotationPolicy::TraceIds,
        };
        let is_retained = self.settings.get().is_some_and(|current| current.settings.events.retains_events());
        KeptFields { annotations, is_retained }
    }

    fn is_upgraded(&self) -> bool {
        self.cluster.feature_level() >= FEATURE_LEVEL
    }

    fn stores_calls(&self) -> bool {
        self.settings.events().calls == Some(true)
    }

    async fn points(
        &self,
        partition: PartitionId,
        replica: Replica,
        addresses: &[Address],
        deadline: Instant,
    ) -> Result<Vec<Option<Bytes>>, AppendError> {
        points::fetch(&self.cluster, partition, replica, addresses, deadline).await
    }

    async fn append(
        &self,
        lane: Lane,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError> {
        match lane {
            Lane::Live => self.respond(self.cluster.append(partition, entry, deadline)).await,
            Lane::Paced => self.respond(self.cluster.append_paced(partition, entry, deadline)).await,
            Lane::Bulk => self.respond(self.cluster.append_bulk(partition, entry, deadline)).await,
        }
    }
}

impl ClusterAppend {
    pub fn new(
        environment: &Environment,
        cluster: &Cluster,
        settings: &CurrentSettings,
        check: Arc<SettingsCheck>,
        apps: KnownApps,
    ) -> ClusterAppend {
        ClusterAppend {
            cluster: cluster.clone(),
            settings: settings.clone(),
            apps,
            check,
            tasks: environment.tasks.clone(),
        }
    }

    /// Runs an append and translates the outcome. Kafka's records do not pass the HTTP gate, so a conflict is checked here too.
    async fn respond(
        &self,
        append: impl Future<Output = Result<cluster::Appended, cluster::AppendError>>,
    ) -> Result<Bytes, AppendError> {
        if let Some(reason) = self.cluster.conflict() {
            return Err(AppendError::Unavailable(reason));
        }
        match append.await {
            Ok(appended) if appended.answer == RESTORING_RESPONSE => {
                Err(AppendError::Unavailable(RESTORING_MESSAGE.to_owned()))
            }
            Ok(appended) => Ok(appended.answer),
            Err(cluster::AppendError::TooLarge) => Err(AppendError::TooLarge),
            // A partition's state machine rejects entries for this reason only.
            Err(cluster::AppendError::NotAdmitted) => Err(AppendError::ClockSkew),
            Err(cluster::AppendError::DiskFull) => Err(AppendError::DiskFull),
            Err(error) => {
                Err(AppendError::Unavailable(self.cluster.awaited_founders().unwrap_or_else(|| error.to_string())))
            }
        }
    }
}
