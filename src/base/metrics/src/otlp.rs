//! The metrics of OTLP data that is not stored. Spans that become events count in the ingest metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Telemetry that was acknowledged but not stored.
#[derive(Clone, Default)]
pub struct OtlpMetrics {
    /// Valid spans that did not become events.
    pub spans_ignored: Counter,
    /// Requests with metrics, none of which count.
    pub metrics_discarded: Counter,
    /// Requests with logs.
    pub logs_discarded: Counter,
}

impl OtlpMetrics {
    pub(crate) fn register(registry: &mut Registry) -> OtlpMetrics {
        let metrics = OtlpMetrics::default();
        registry.register(
            "spans_ignored",
            "Spans that were not counted, because they are not requests or their route is excluded",
            metrics.spans_ignored.clone(),
        );
        for (signal, counter) in [("metrics", &metrics.metrics_discarded), ("logs", &metrics.logs_discarded)] {
            let help = format!("OTLP requests with {signal}, which were acknowledged and discarded");
            registry.register(format!("{signal}_requests_discarded"), help, counter.clone());
        }
        metrics
    }
}
