//! Keeps the [weights that roots vouch for](TrustedWeights) in the cluster's settings.
//!
//! A node trusts its own roots immediately, and stores them in the background. So no export fails because the settings cannot change, as
//! during an upgrade or while the metadata has no majority. Until they are stored, other nodes report such spans as losses.

use crate::setting_changes;
use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_auth::Scope;
use hourmark_cluster_settings::{CurrentSettings, Settings, feature_level};
use hourmark_kafka::values::NoteRoots;
use hourmark_model::domain::{Hour, TrustedWeights, WeightLimit};
use hourmark_query::Conditions as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Several reports of the other nodes, and well within the timeout of an exporter.
const WAIT_MAX: Duration = Duration::from_secs(3);

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What this node knows about sampled roots.
pub struct Roots {
    cluster: Cluster,
    settings: CurrentSettings,
    /// Empty unless this node trusts more than the settings say.
    unstored: watch::Sender<TrustedWeights>,
}

impl Roots {
    /// Starts the task that stores new roots.
    pub fn start(environment: &Environment, cluster: &Cluster, settings: &CurrentSettings) -> Arc<Roots> {
        let unstored = watch::Sender::new(TrustedWeights::default());
        let roots = Arc::new(Roots { cluster: cluster.clone(), settings: settings.clone(), unstored });
        environment.tasks.spawn("sampled roots", roots.clone().keep_storing());
        roots
    }

    /// Returns what is trusted now.
    pub fn trusted(&self) -> TrustedWeights {
        self.with_stored(&self.unstored.borrow())
    }

    /// Notes the roots of a key with this scope. If they are new, waits a little for all nodes to know them, so that the exports that
    /// follow the response count at any node.
    pub async fn share(&self, limit: WeightLimit, scope: Option<&Scope>) {
        if self.note(limit, scope) && self.can_store() {
            let mut unstored = self.unstored.subscribe();
            let _ = timeout(WAIT_MAX, unstored.wait_for(TrustedWeights::is_empty)).await;
        }
    }

    /// Returns what notes the roots in Kafka records.
    pub fn of_records(self: &Arc<Roots>) -> NoteRoots {
        let roots = self.clone();
        Arc::new(move |limit, scope| _ = roots.note(limit, scope))
    }

    /// Returns whether there is something new to store.
    fn note(&self, limit: WeightLimit, scope: Option<&Scope>) -> bool {
        self.unstored.send_if_modified(|unstored| {
            let mut trusted = self.with_stored(unstored);
            let is_new = trusted.vouch(limit, scope.map(Scope::texts), self.now());
            if is_new {
                *unstored = trusted;
            }
            is_new
        })
    }

    async fn keep_storing(self: Arc<Roots>) {
        let mut changes = self.unstored.subscribe();
        while let Ok(taken) = changes.wait_for(|unstored| !unstored.is_empty()).await.map(|unstored| unstored.clone()) {
            if self.can_store() && self.store(&taken).await {
                self.unstored.send_modify(|unstored| {
                    if *unstored == taken {
                        *unstored = TrustedWeights::default();
                    }
                });
            } else {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Returns whether the settings have these weights now.
    async fn store(&self, weights: &TrustedWeights) -> bool {
        let edit = |settings: Settings| {
            let trusted_weights = settings.trusted_weights.merged(weights, self.now());
            Ok(Settings { trusted_weights, ..settings })
        };
        let changed = setting_changes::change(&self.cluster, &self.settings, edit).await;
        changed.inspect_err(|problem| tracing::debug!("cannot store a sampling rate yet: {}", problem.detail)).is_ok()
    }

    /// Older nodes cannot read settings with trusted weights.
    fn can_store(&self) -> bool {
        feature_level::check(&self.cluster).is_ok()
    }

    fn with_stored(&self, unstored: &TrustedWeights) -> TrustedWeights {
        self.settings.get().unwrap_or_default().settings.trusted_weights.merged(unstored, self.now())
    }

    fn now(&self) -> Hour {
        self.settings.now().hour()
    }
}
