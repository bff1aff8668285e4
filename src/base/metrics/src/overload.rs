//! Reports requests that were rejected or delayed because a shared resource was used up: always in a counter, and sparingly in the log.

use crate::tally::Tally;
use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Time between two warnings about one resource. Clients decide how often an overload happens, and must not flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// A resource that all clients of a node share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    /// HTTP connections.
    Connections,
    /// Exports in progress.
    Exports,
    /// Large queries in progress.
    Queries,
    /// Threads that compute the results of queries.
    QueryCpu,
    /// Memory of queries and their responses.
    QueryMemory,
    /// Requests of one API key that are in progress.
    Requests,
    /// Threads that parse events.
    WriteCpu,
    /// Memory of events that are not durable yet.
    WriteMemory,
}

/// The values of the label `resource`, in the order of the variants.
const NAMES: [&str; 8] =
    ["connections", "exports", "queries", "query_cpu", "query_memory", "requests", "write_cpu", "write_memory"];
const _: () = assert!(Resource::WriteMemory as usize + 1 == NAMES.len());

/// Counts overloads. Clones share the counters.
#[derive(Debug, Clone, Default)]
pub struct Overload(Arc<Mutex<[Tally; NAMES.len()]>>);

impl Overload {
    /// Reports that a request with this API key was rejected or delayed for lack of `resource`.
    pub fn report(&self, resource: Resource, key: Option<&str>) {
        let Some(total) = lock(&self.0)[resource as usize].add(WARNING_INTERVAL) else { return };
        let resource = NAMES[resource as usize];
        tracing::warn!(resource, key, total, "a resource is used up, so requests are being rejected or delayed");
    }

    /// How often `resource` was reported.
    pub fn count(&self, resource: Resource) -> u64 {
        lock(&self.0)[resource as usize].count
    }
}

impl Collector for Overload {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "Requests and connections that were rejected, closed or delayed by over a second because the \
                    resource, or an API key's share of it, was used up";
        let mut family = encoder.encode_descriptor("node_overload", help, None, MetricType::Counter)?;
        for (name, tally) in NAMES.iter().zip(*lock(&self.0)) {
            ConstCounter::new(tally.count).encode(family.encode_family(&[("resource", *name)])?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Exposition, Metrics};

    #[tokio::test(start_paused = true)]
    async fn every_overload_is_counted_under_its_resource() {
        let metrics = Metrics::new();
        metrics.overload.report(Resource::QueryMemory, Some("grafana"));
        metrics.overload.report(Resource::QueryMemory, None);
        metrics.http.overload.report(Resource::Connections, None);
        let text = metrics.text(Exposition::Prometheus);
        for (resource, count) in [("query_memory", 2), ("connections", 1), ("exports", 0)] {
            assert!(
                text.contains(&format!("hourmark_node_overload_total{{resource=\"{resource}\"}} {count}\n")),
                "{text}"
            );
        }
    }
}
