//! What ingestion needs of the log: the partition of each slot, and a durable append.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_auth::KnownApps;
use hourmark_model::domain::{AnnotationPolicy, CLOCK_AHEAD_MAX_MS, Expiry, RouteTemplates};
use std::sync::Arc;
use tokio::time::Instant;

/// The replicated log.
#[async_trait]
pub trait Append: Send + Sync + 'static {
    /// The partition of each slot, [`hourmark_model::domain::SLOTS`] of them.
    fn slots(&self) -> Arc<[PartitionId]>;

    /// Which hours the log's replicas no longer keep; `None` if they keep all.
    fn expiry(&self) -> Option<Arc<Expiry>> {
        None
    }

    /// Returns the cluster's route templates. Not part of the stable interface.
    #[doc(hidden)]
    fn route_templates(&self) -> RouteTemplates {
        RouteTemplates::default()
    }

    /// The apps that the log has; `None` if it takes any number.
    fn known_apps(&self) -> Option<&KnownApps> {
        None
    }

    /// Whether all replicas of the log can recognise a request by its body.
    fn identifies_bodies(&self) -> bool {
        false
    }

    /// Returns where such requests are recognised first. Not part of the stable interface.
    #[doc(hidden)]
    fn body_homes(&self) -> BodyHomes {
        BodyHomes::Shared
    }

    /// Records for all nodes that no request uses the shared home any more. Not part of the stable interface.
    #[doc(hidden)]
    fn end_handover(&self) {}

    /// Whether all replicas of the log can store routes, outcomes and weights. If not, routes and outcomes are dropped, and requests
    /// with weights are rejected.
    fn stores_details(&self) -> bool {
        false
    }

    /// Whether all replicas of the log can store labels. If not, labels are dropped. Not part of the stable interface.
    #[doc(hidden)]
    fn stores_labels(&self) -> bool {
        false
    }

    /// Returns which parts of annotations the cluster keeps. Not part of the stable interface.
    #[doc(hidden)]
    fn annotation_policy(&self) -> AnnotationPolicy {
        AnnotationPolicy::Nothing
    }

    /// Returns whether the cluster keeps events whole. Not part of the stable interface.
    #[doc(hidden)]
    fn retains_events(&self) -> bool {
        false
    }

    /// Whether the cluster stores outgoing calls. Not part of the stable interface.
    #[doc(hidden)]
    fn stores_calls(&self) -> bool {
        false
    }

    /// Whether new requests name their apps `ENVIRONMENT/APP`. Not part of the stable interface.
    #[doc(hidden)]
    fn splits_environments(&self) -> bool {
        false
    }

    /// Appends an entry at the partition's leader, on whichever node, and returns the answer of the state machine
    /// ([`hourmark_model::domain::DedupResults`], postcard). On return the entry is durable on a majority. Failed attempts are repeated with the same
    /// bytes until the deadline; an entry counts once however often it is appended.
    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError>;

    /// Like [`Append::append`], for entries that all nodes append at the same moment. Not part of the stable interface.
    #[doc(hidden)]
    async fn append_paced(
        &self,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError> {
        self.append(partition, entry, deadline).await
    }

    /// Like [`Append::append`], for the events of bulk writes. The log may hold the entry until aggregation has caught up, and let
    /// other entries overtake it. Not part of the stable interface.
    #[doc(hidden)]
    async fn append_bulk(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        self.append(partition, entry, deadline).await
    }
}

/// The homes of the requests that are identified by their body.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BodyHomes {
    /// They all have the same one, because some replicas are too old for anything else.
    #[default]
    Shared,
    /// Each has its own, unless its first attempt used the shared one.
    Upgraded,
    /// Each has its own, and the shared one has no requests.
    Own,
}

// The message of `ClockSkew` names this limit.
const _: () = assert!(CLOCK_AHEAD_MAX_MS == 10 * 60 * 1000);

/// Why an append failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The entry is larger than the log allows; trying again does not help.
    #[error("the events exceed the maximum size of a log entry")]
    TooLarge,
    /// The disk of the partition's leader is full. This attempt stored nothing; trying again later is safe.
    #[error("the disk of the partition's leader is full")]
    DiskFull,
    /// This node's clock is far ahead of that of the partition's leader. This attempt stored nothing; trying again later, or
    /// at another node, is safe.
    #[error("this node's clock is more than 10 minutes ahead of the partition leader's clock")]
    ClockSkew,
    /// No leader, no majority or no answer in time. Whether the entry counts is unknown; trying again is safe.
    #[error("cannot write to the partition's leader: {0}")]
    Unavailable(String),
}
