//! The metrics of keys and certificates.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use std::sync::atomic::AtomicU64;

/// Keys and certificates. Arrays have the HTTP port first, then that for nodes.
#[derive(Clone, Default)]
pub struct AccessMetrics {
    /// Requests that the gate has refused.
    pub refused: Counter,
    /// Requests that have passed without a known key, because the cluster is open.
    pub without_key: Counter,
    /// Requests that have passed in plain text.
    pub plain: Counter,
    /// Whether anybody on a network may use a port.
    pub exposed: [Gauge<u64, AtomicU64>; 2],
    /// When a port's certificate ends, in seconds since 1970.
    pub expiry: [Gauge<u64, AtomicU64>; 2],
}

impl AccessMetrics {
    pub(crate) fn register(registry: &mut Registry) -> AccessMetrics {
        let metrics = AccessMetrics::default();
        registry.register(
            "refused",
            "Requests rejected because of their API key, or for not using TLS",
            metrics.refused.clone(),
        );
        registry.register(
            "without_key",
            "Requests allowed without a known API key, because authentication is not enabled",
            metrics.without_key.clone(),
        );
        registry.register("plain", "Requests allowed without TLS", metrics.plain.clone());
        for (number, (port, addresses, protection)) in
            [("http", "http_addr or otlp_addr", "authentication"), ("cluster", "cluster_addr", "mutual TLS")]
                .into_iter()
                .enumerate()
        {
            let help = format!("1 if {addresses} listens beyond loopback without {protection}, otherwise 0");
            registry.register(format!("{port}_exposed"), help, metrics.exposed[number].clone());
            let help = format!("Unix time at which the certificate of {port}_addr expires, or 0 without a certificate");
            let expiry = metrics.expiry[number].clone();
            registry.register_with_unit(format!("{port}_certificate_expiry"), help, Unit::Seconds, expiry);
        }
        metrics
    }
}
