//! The metrics of Kafka producers and sources. Their events and bad records count in the ingest metrics.

use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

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

/// How the records of producers and sources are read.
#[derive(Debug, Clone, Default)]
pub struct RecordMetrics {
    /// A checksum of the port's topics and field mapping.
    pub mapping_checksum: Gauge,
    /// By source and kind.
    records: Arc<Mutex<BTreeMap<(String, &'static str), u64>>>,
}

impl RecordMetrics {
    pub(crate) fn register(registry: &mut Registry) -> RecordMetrics {
        let metrics = RecordMetrics::default();
        registry.register("mapping_checksum", "Checksum of the topics and the field mapping for producers, or 0 without a Kafka port. It must be equal on all nodes", metrics.mapping_checksum.clone());
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Removes the series of a source.
    pub fn forget(&self, source: &str) {
        lock(&self.records).retain(|(name, _), _| name != source);
    }

    /// Adds to the count of each kind. `source` is a valid name, or empty for producers.
    pub fn add(&self, source: &str, counts: &[(&'static str, u64)]) {
        let mut records = lock(&self.records);
        for (kind, count) in counts {
            *records.entry((source.to_owned(), kind)).or_default() += count;
        }
    }
}

impl Collector for RecordMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "Records that were read, discarded, or read with a fallback. The source is empty for producers";
        let mut family = encoder.encode_descriptor("records", help, None, MetricType::Counter)?;
        for ((source, kind), count) in &*lock(&self.records) {
            ConstCounter::new(*count).encode(family.encode_family(&[("source", source.as_str()), ("kind", kind)])?)?;
        }
        Ok(())
    }
}
