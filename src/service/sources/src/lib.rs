//! Sources, which read Kafka topics or Prometheus: stores their definitions, runs their readers, and implements their routes.
//!
//! `docs/internals/decisions/0028-commit-source-offsets-with-events.md` explains the design.
//!
//! `source add` stores the earliest or latest offsets as the start offsets, so `latest` has one meaning for all readers. Each definition
//! has a random ID, so a new source never inherits the offsets of a removed one. Skipping records raises the start offsets. Each range
//! carries a revision of the definitions in which its source is active. A fence carries the revision that paused the source, and a
//! partition rejects older ranges from then on.
//!
//! A restored source starts at the lowest offset of any copy. Its definition keeps the offsets of each original partition, and the reader
//! leaves out a record's events if the partition that had their slot was past the record.

mod definitions;
mod lags;
mod manager;
mod messages;
mod readers;
mod registry;
mod supervisor;
mod transport;

pub use lags::Lags;
pub use registry::HttpRegistry;
pub use supervisor::Supervisor;

use cluster::Cluster;
use definitions::Definitions;
use hourmark_kafka::consumer::Writer;
use hourmark_metrics::GaugeCollector;
use hourmark_prometheus::{Host, Memory};
use hourmark_routes::admin::{correction_endpoints, source_endpoints};
use hourmark_server::api::Endpoints;
use hourmark_store::Store;
use manager::Manager;
use readers::Readers;
use std::sync::Arc;

/// Starts the supervisor of this node's readers, and returns it with the routes for sources. They share `memory_bytes` for the responses of
/// Prometheus.
pub fn start(
    cluster: &Cluster,
    store: &Store,
    writer: Writer,
    host: Arc<dyn Host>,
    gauges: &GaugeCollector,
    memory_bytes: usize,
) -> (Arc<Supervisor>, [Endpoints; 2]) {
    let definitions = Definitions { cluster: cluster.clone(), environment: writer.ranges.environment.clone() };
    let writer = Arc::new(writer);
    let memory = Memory::new(memory_bytes);
    let readers =
        Readers { cluster: cluster.clone(), writer: writer.clone(), host: host.clone(), memory: memory.clone() };
    let supervisor = Supervisor::start(definitions.clone(), store.clone(), readers, gauges.clone());
    let manager = Arc::new(Manager { definitions, writer, host, memory });
    (supervisor, [source_endpoints(manager.clone()), correction_endpoints(manager)])
}
