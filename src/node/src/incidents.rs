//! Connects incidents with queries: the evaluator reads rollups, and `/v1/attention` reads the recorded incidents.

use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_config::Config;
use hourmark_detect::Source;
use hourmark_incidents::{Incidents, OpenSource};
use hourmark_metrics::Metrics;
use hourmark_query::Query;
use std::sync::Arc;

/// Starts the evaluator and the deliveries. Returns the incidents, and the handle for queries that knows them.
pub fn start(
    config: &Config,
    environment: &Environment,
    cluster: &Cluster,
    http_address: &str,
    query: Query,
    metrics: &Metrics,
) -> (Incidents, Query) {
    let scheme = if config.tls_cert.is_empty() { "http" } else { "https" };
    let incidents = Incidents::new(environment, cluster, &format!("{scheme}://{http_address}"));
    let recorded = incidents.clone();
    let query = query.with_incidents(Arc::new(move || recorded.known()));
    let rollups = query.clone();
    let source: OpenSource = Arc::new(move || Some(Box::new(rollups.detection_source()?) as Box<dyn Source>));
    hourmark_incidents::start(incidents.clone(), source, metrics.incidents.clone());
    (incidents, query)
}
