//! The metrics of the port for Kafka producers. Their events and bad records count in the ingest metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The port for Kafka producers.
#[derive(Clone, Default)]
pub struct KafkaMetrics {
    /// Open connections.
    pub connections: Gauge,
    /// Record batches that got an error.
    pub batches_failed: Counter,
    /// Acknowledged record batches without a producer ID.
    pub batches_not_idempotent: Counter,
    /// Requests of consumers and transactional producers.
    pub requests_unsupported: Counter,
}

impl KafkaMetrics {
    pub(crate) fn register(registry: &mut Registry) -> KafkaMetrics {
        let metrics = KafkaMetrics::default();
        registry.register("connections", "Open connections of Kafka clients", metrics.connections.clone());
        registry.register("batches_failed", "Record batches that got an error", metrics.batches_failed.clone());
        registry.register(
            "batches_not_idempotent",
            "Acknowledged record batches from producers without idempotence, whose retries count again",
            metrics.batches_not_idempotent.clone(),
        );
        registry.register(
            "requests_unsupported",
            "Rejected requests of Kafka consumers and transactional producers",
            metrics.requests_unsupported.clone(),
        );
        metrics
    }
}
