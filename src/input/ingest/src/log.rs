//! What ingestion needs of the log: the partition of each slot, what its replicas keep, and a durable append.

use crate::lane::Lane;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_auth::KnownApps;
use hourmark_model::domain::{CLOCK_AHEAD_MAX_MS, Expiry, RouteTemplates};
use hourmark_model::format::Address;
use hourmark_readers::KeptFields;
use std::sync::Arc;
use tokio::time::Instant;

/// The replicated log.
///
/// No method has a default, because a wrapper that forgot one would silently turn a feature off.
#[async_trait]
pub trait EventLog: Send + Sync + 'static {
    /// Returns the partition of each slot, [`hourmark_model::domain::SLOTS`] of them.
    fn slots(&self) -> Arc<[PartitionId]>;

    /// Returns who has confirmed that this node's settings are current. Every write calls this, so it must be cheap.
    fn confirmation(&self) -> Confirmation;

    /// Returns which hours the replicas no longer keep; `None` if they keep all.
    fn expiry(&self) -> Option<Arc<Expiry>>;

    /// Returns the cluster's route templates.
    fn route_templates(&self) -> RouteTemplates;

    /// Returns the apps that the log has; `None` if it accepts any number of apps.
    fn known_apps(&self) -> Option<&KnownApps>;

    /// Returns whether a request that is identified by its body may have had its first attempt in the home that all such requests
    /// share in the logs of old clusters.
    fn needs_handover(&self) -> bool;

    /// Records for all nodes that no request uses the shared home any more.
    fn end_handover(&self);

    /// Returns how much of each event the cluster keeps.
    fn kept_fields(&self) -> KeptFields;

    /// Returns whether the cluster stores outgoing calls.
    fn stores_calls(&self) -> bool;

    /// Returns whether all nodes run this release, and so can store lost requests and points.
    fn is_upgraded(&self) -> bool;

    /// Returns whether new requests name their apps `ENVIRONMENT/APP`.
    fn splits_environments(&self) -> bool;

    /// Returns the stored points of some addresses of a partition. They are empty for a new address, and `None` if it has no room.
    ///
    /// If the points are large, it returns only those of the first addresses. They may be outdated, which a write from them will show.
    async fn points(
        &self,
        partition: PartitionId,
        replica: Replica,
        addresses: &[Address],
        deadline: Instant,
    ) -> Result<Vec<Option<Bytes>>, AppendError>;

    /// Appends an entry at the partition's leader, on whichever node, and returns the response of the state machine
    /// ([`hourmark_model::domain::DedupResults`], postcard).
    ///
    /// On return, the entry is durable on a majority. Failed attempts are repeated with the same bytes until the deadline; an entry
    /// counts once however often it is appended. Entries of other lanes may overtake an entry of [`Lane::Bulk`].
    async fn append(
        &self,
        lane: Lane,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError>;
}

/// Whom to ask for stored points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replica {
    /// This node's, if it has one. It needs no round trip.
    Nearest,
    /// The one that is least likely to be behind.
    Leader,
}

/// How sure a node is that it has the cluster's current settings, from least to most. The settings decide what a write means.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Confirmation {
    /// Another node has newer settings.
    Outdated,
    /// The node has just started, or is cut off.
    Missing,
    /// No node that it reaches has newer settings, but these nodes are no majority. That suffices for events, which must keep
    /// working while the metadata has no majority.
    ByReachableNodes,
    /// A majority has no newer settings. OTLP needs this, because its settings decide whether a request counts at all.
    #[default]
    ByMajority,
}

impl Confirmation {
    /// Checks that this is at least `needed`. The error gives the reason.
    pub fn check(self, needed: Confirmation) -> Result<(), String> {
        let why = match self {
            _ if self >= needed => return Ok(()),
            Confirmation::Outdated => {
                "another node has newer ones, and this node has not caught up with the metadata yet"
            }
            _ => "it has just started, or a majority of the nodes is unreachable",
        };
        Err(format!("this node cannot confirm that its settings are current, because {why}"))
    }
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
    #[error("the disk of the partition's leader is full, or that of a replica which its majority needs")]
    DiskFull,
    /// This node's clock is far ahead of that of the partition's leader. This attempt stored nothing; trying again later, or
    /// at another node, is safe.
    #[error("this node's clock is more than 10 minutes ahead of the partition leader's clock")]
    ClockSkew,
    /// No leader, no majority or no answer in time. Whether the entry counts is unknown; trying again is safe.
    #[error("cannot write to the partition's leader: {0}")]
    Unavailable(String),
}
