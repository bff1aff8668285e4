//! The metrics of what can run out, and the node's current warnings.

use crate::{Level, metric};
use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex};

/// Times are in seconds since 1970, and 0 stands for none.
#[derive(Debug, Clone)]
pub struct LimitMetrics {
    /// When the disk will be full.
    pub disk_full_at: Level,
    /// When the CA of the HTTP port expires, and that of the port for nodes.
    pub authority_expiry: [Level; 2],
    /// When the next API key expires.
    pub key_expiry: Level,
    codes: Arc<Mutex<BTreeSet<String>>>,
}

impl LimitMetrics {
    pub(crate) fn register(registry: &mut Registry) -> LimitMetrics {
        let metrics = LimitMetrics {
            disk_full_at: metric(
                registry,
                "disk_full_timestamp_seconds",
                "Unix time at which the disk will be full at its current growth, or 0 if no steady growth is known",
            ),
            authority_expiry: [
                metric(
                    registry,
                    "access_http_ca_expiry_seconds",
                    "Unix time at which a CA of http_addr expires, or 0 without one",
                ),
                metric(
                    registry,
                    "access_cluster_ca_expiry_seconds",
                    "Unix time at which a CA of cluster_addr expires, or 0 without one",
                ),
            ],
            key_expiry: metric(
                registry,
                "access_key_expiry_seconds",
                "Unix time at which the next API key expires, or 0 if none will",
            ),
            codes: Arc::default(),
        };
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Replaces the codes of the current warnings.
    pub fn show_warnings(&self, codes: BTreeSet<String>) {
        *lock(&self.codes) = codes;
    }
}

impl Collector for LimitMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "1 for each kind of warning that this node currently has";
        let mut family = encoder.encode_descriptor("node_warning", help, None, MetricType::Gauge)?;
        for code in &*lock(&self.codes) {
            ConstGauge::new(1i64).encode(family.encode_family(&[("code", code.as_str())])?)?;
        }
        Ok(())
    }
}
