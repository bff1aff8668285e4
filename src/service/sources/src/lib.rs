//! Sources, which read Kafka topics: stores their definitions, runs their readers, and implements their routes.
//!
//! `docs/internals/decisions/0028-commit-source-offsets-with-events.md` explains the design.

mod definitions;
mod manager;
mod messages;
mod registry;
mod supervisor;

pub use registry::HttpRegistry;
pub use supervisor::Supervisor;

use cluster::Cluster;
use cluster::environment::Environment;
use definitions::Definitions;
use hourmark_kafka::consumer::Writer;
use hourmark_metrics::GaugeCollector;
use hourmark_server::admin::{correction_endpoints, source_endpoints};
use hourmark_server::http::Endpoints;
use hourmark_store::Store;
use manager::Manager;
use std::sync::Arc;

/// Starts the supervisor of this node's readers, and returns it with the routes for sources.
pub fn start(
    environment: &Environment,
    cluster: &Cluster,
    store: &Store,
    writer: Writer,
    gauges: &GaugeCollector,
) -> (Arc<Supervisor>, [Endpoints; 2]) {
    let definitions = Definitions { cluster: cluster.clone(), environment: environment.clone() };
    let writer = Arc::new(writer);
    let supervisor = Supervisor::start(definitions.clone(), store.clone(), writer.clone(), gauges.clone());
    let manager = Arc::new(Manager { definitions, writer });
    (supervisor, [source_endpoints(manager.clone()), correction_endpoints(manager)])
}
