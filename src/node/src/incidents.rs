//! Connects incidents with queries: the evaluator reads rollups, and `/v1/attention` reads the recorded incidents.

use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_config::Config;
use hourmark_detect::RollupSource;
use hourmark_incidents::{Incidents, OpenSource, ReadExemplars};
use hourmark_metrics::Metrics;
use hourmark_query::Query;
use hourmark_query::request::Consistency;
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
    let incidents =
        Incidents::new(environment, cluster, &format!("{scheme}://{http_address}"), exemplars_of(query.clone()));
    let recorded = incidents.clone();
    let query = query.with_incidents(Arc::new(move || recorded.known()));
    let rollups = query.clone();
    let source: OpenSource = Arc::new(move || Some(Box::new(rollups.detection_source()?) as Box<dyn RollupSource>));
    hourmark_incidents::start(incidents.clone(), source, metrics.incidents.clone());
    (incidents, query)
}

fn exemplars_of(query: Query) -> ReadExemplars {
    Arc::new(move |selection| {
        let query = query.clone();
        Box::pin(async move {
            let read = query.exemplars(&selection, &Consistency::Linearizable).await;
            read.inspect_err(|error| tracing::debug!(%error, "a notification gets no example"))
                .unwrap_or_default()
                .0
                .exemplars
        })
    })
}
