//! What queries need to know about the cluster.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_model::domain::{Environments, EventSettings, EventTime, Expiry, Hour, Minute, OtlpSettings, Window};
use hourmark_model::format::SourceId;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// Finds partitions and calls their leaders. `hourmark-node` implements it with the cluster.
#[async_trait]
pub trait Partitions: Send + Sync + 'static {
    /// All partitions of the cluster, ascending.
    fn all(&self) -> Vec<PartitionId>;

    /// The partition that owns a slot.
    fn of_slot(&self, slot: u16) -> PartitionId;

    /// The ID of the node that leads a partition, as far as this node knows. By default, it knows none.
    fn leader(&self, _partition: PartitionId) -> Option<u64> {
        None
    }

    /// Sends a request to the node that leads `partition`, which responds with [`crate::PartitionReader::serve`].
    async fn ask_leader(&self, partition: PartitionId, request: Bytes, deadline: Instant) -> Result<Bytes, CallError>;
}

/// What changes while a node runs. `src/service/cluster-settings` implements it with the clock and the cluster's metadata.
pub trait Conditions: Send + Sync + 'static {
    /// This node's clock.
    fn now(&self) -> EventTime;

    /// The window that events are counted in now.
    fn window(&self) -> Window;

    /// Whether all nodes have the feature level of this build.
    fn is_upgraded(&self) -> bool {
        true
    }

    /// Whether the apps of new events are named `ENVIRONMENT/APP`.
    fn splits_environments(&self) -> bool {
        false
    }

    /// The environments that an operator has classified as production or staging.
    fn environments(&self) -> Environments {
        Environments::default()
    }

    /// The settings for OTLP, which say when an app is counted from histograms; `None` if they were never changed.
    fn otlp_settings(&self) -> Option<Arc<OtlpSettings>> {
        None
    }

    /// The random number that distinguishes this cluster from others.
    fn cluster_id(&self) -> u128 {
        0
    }

    /// What the cluster keeps of single events.
    fn event_settings(&self) -> EventSettings {
        EventSettings::default()
    }

    /// The hours that the retention keeps of each app now.
    fn expiry(&self) -> Arc<Expiry>;

    /// The first hour that the retention of minutes covers now; `None` if the cluster keeps no minutes. Later hours may lack them too.
    fn minutes_from(&self) -> Option<Hour>;
}

/// How far the sources have read Prometheus. `hourmark-node` implements it.
#[async_trait]
pub trait Sources: Send + Sync + 'static {
    /// Asks the sources that this node has not asked yet. Until then, the other methods do not know them.
    async fn learn(&self);

    /// The time before which a source is known to have committed all its live requests; `None` if the source does not exist.
    fn read_until(&self, source: SourceId) -> Option<EventTime>;

    /// Whether a source was still importing its history when it was last asked.
    fn is_importing(&self, source: SourceId) -> bool;

    /// The history that each importing source has not read yet.
    async fn unread_histories(&self) -> BTreeMap<SourceId, Range<Minute>>;
}

/// No leader has responded. A retry is always safe.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CallError(pub String);
