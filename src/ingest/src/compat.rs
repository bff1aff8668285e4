//! The released way to connect an [`Intake`] to a log, which cannot change. The product itself uses [`EventLog`].

use crate::intake::{self, Intake, Settings};
use crate::lane::Lane;
use crate::log::{AppendError, BodyHomes, EventLog};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::Environment;
use hourmark_auth::KnownApps;
use hourmark_metrics::{IngestMetrics, Overload};
use hourmark_model::compat::Feature;
use hourmark_model::domain::{AnnotationPolicy, Expiry, RouteTemplates};
use std::sync::Arc;
use tokio::time::Instant;

/// A replicated log that stores requests, but no labels, exemplars, calls or single events.
#[async_trait]
pub trait Append: Send + Sync + 'static {
    /// Returns the partition of each slot, [`hourmark_model::domain::SLOTS`] of them.
    fn slots(&self) -> Arc<[PartitionId]>;

    /// Returns which hours the replicas no longer keep; `None` if they keep all.
    fn expiry(&self) -> Option<Arc<Expiry>> {
        None
    }

    /// Returns the apps that the log has; `None` if it accepts any number of apps.
    fn known_apps(&self) -> Option<&KnownApps> {
        None
    }

    /// Returns whether all replicas can recognise a request by its body.
    fn identifies_bodies(&self) -> bool {
        false
    }

    /// Returns whether all replicas can store routes, outcomes and weights. If not, routes and outcomes are dropped, and requests
    /// with weights are rejected.
    fn stores_details(&self) -> bool {
        false
    }

    /// Appends an entry at the partition's leader, on whichever node, and returns the response of the state machine
    /// ([`hourmark_model::domain::DedupResults`], postcard).
    ///
    /// On return, the entry is durable on a majority. Failed attempts are repeated with the same bytes until the deadline; an entry
    /// counts once however often it is appended.
    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError>;
}

impl Intake {
    /// Accepts events from now on. The batcher of a partition is started with its first events.
    pub fn new(
        environment: &Environment,
        append: Arc<dyn Append>,
        settings: Settings,
        metrics: IngestMetrics,
    ) -> Intake {
        Intake::with_overload(environment, append, settings, metrics, Overload::default())
    }

    /// Like [`Intake::new`], and reports to `overload` when the resources for writes are used up.
    pub fn with_overload(
        environment: &Environment,
        append: Arc<dyn Append>,
        settings: Settings,
        metrics: IngestMetrics,
        overload: Overload,
    ) -> Intake {
        intake::start(environment, Arc::new(Adapter(append)), settings, metrics, overload)
    }
}

/// Turns off the features that an [`Append`] does not know.
struct Adapter(Arc<dyn Append>);

#[async_trait]
impl EventLog for Adapter {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.0.slots()
    }

    fn expiry(&self) -> Option<Arc<Expiry>> {
        self.0.expiry()
    }

    fn route_templates(&self) -> RouteTemplates {
        RouteTemplates::default()
    }

    fn known_apps(&self) -> Option<&KnownApps> {
        self.0.known_apps()
    }

    fn supports(&self, feature: Feature) -> bool {
        match feature {
            Feature::BodyIdentities => self.0.identifies_bodies(),
            Feature::Breakdowns => self.0.stores_details(),
            _ => false,
        }
    }

    fn body_homes(&self) -> BodyHomes {
        BodyHomes::Shared
    }

    fn end_handover(&self) {}

    fn annotation_policy(&self) -> AnnotationPolicy {
        AnnotationPolicy::Nothing
    }

    fn retains_events(&self) -> bool {
        false
    }

    fn stores_calls(&self) -> bool {
        false
    }

    fn splits_environments(&self) -> bool {
        false
    }

    async fn append(
        &self,
        _: Lane,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError> {
        self.0.append(partition, entry, deadline).await
    }
}
