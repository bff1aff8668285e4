//! Reports the exports of spans that got an error: always in a counter, and sparingly in the log. Few senders show the response.

use crate::tally::Tally;
use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Time between two warnings with one cause. Clients decide how often they are rejected, and must not flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// An export that got an error.
#[derive(Debug, Clone, Copy)]
pub struct RejectedExport<'a> {
    /// The code of the error.
    pub cause: &'a str,
    /// Its message.
    pub detail: &'a str,
    /// The address of the client.
    pub client: &'a str,
    /// Whether the client is asked to retry. Otherwise it drops the spans.
    pub is_retryable: bool,
}

/// Counts rejected exports by their cause, and by whether they are retryable. Clones share the counters.
#[derive(Debug, Clone, Default)]
pub struct RejectedExports(Arc<Mutex<BTreeMap<(String, bool), Tally>>>);

impl RejectedExports {
    pub(crate) fn register(registry: &mut Registry) -> RejectedExports {
        let exports = RejectedExports::default();
        // A family without a series is not shown, and nobody would find it.
        lock(&exports.0).insert(("too_large".to_owned(), false), Tally::default());
        registry.register_collector(Box::new(exports.clone()));
        exports
    }

    /// Counts an export, and logs it unless another one with its cause was logged recently.
    pub fn report(&self, export: RejectedExport<'_>) {
        let RejectedExport { cause, detail, client, is_retryable } = export;
        let Some(total) = lock(&self.0).entry((cause.to_owned(), is_retryable)).or_default().add(WARNING_INTERVAL)
        else {
            return;
        };
        let result = if is_retryable { "its sender may retry" } else { "its spans are lost" };
        tracing::warn!(cause, detail, client, total, "an OTLP export was rejected, and {result}");
    }
}

impl Collector for RejectedExports {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help =
            "Exports of spans that got an error, by its code. Senders drop the spans unless the error is retryable";
        let mut family = encoder.encode_descriptor("exports_rejected", help, None, MetricType::Counter)?;
        for ((cause, is_retryable), tally) in lock(&self.0).iter() {
            let labels = [("cause", cause.as_str()), ("retryable", if *is_retryable { "true" } else { "false" })];
            ConstCounter::new(tally.count).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
