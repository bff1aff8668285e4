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
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// When each of several certificates is valid, since 1970.
type Validities = Vec<Range<Duration>>;

/// Times are in seconds since 1970, and 0 stands for none.
#[derive(Debug, Clone)]
pub struct LimitMetrics {
    /// When the disk will be full.
    pub disk_full_at: Level,
    /// When the CA of the HTTP port expires, and that of the port for nodes.
    pub authority_expiry: [Level; 2],
    /// For how many seconds the certificate of the HTTP port is valid in total, and that of the port for nodes.
    pub certificate_lifetime: [Level; 2],
    /// When the next API key expires.
    pub key_expiry: Level,
    authorities: Arc<Mutex<[Validities; 2]>>,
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
            certificate_lifetime: [
                metric(
                    registry,
                    "access_http_certificate_lifetime_seconds",
                    "How long the certificate of http_addr is valid in total, or 0 without a certificate",
                ),
                metric(
                    registry,
                    "access_cluster_certificate_lifetime_seconds",
                    "How long the certificate of cluster_addr is valid in total, or 0 without a certificate",
                ),
            ],
            key_expiry: metric(
                registry,
                "access_key_expiry_seconds",
                "Unix time at which the next API key expires, or 0 if none will",
            ),
            authorities: Arc::default(),
            codes: Arc::default(),
        };
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Replaces the CAs of a port, and shows the earliest expiry. `port` is 0 for HTTP, and 1 for nodes.
    pub fn show_authorities(&self, port: usize, validities: Vec<Range<Duration>>) {
        self.authority_expiry[port].set(validities.iter().map(|valid| valid.end.as_secs()).min().unwrap_or(0));
        lock(&self.authorities)[port] = validities;
    }

    /// Returns when each CA of a port is valid. The gauge is not enough for warnings, because a short-lived CA would hide the others.
    pub fn authorities(&self, port: usize) -> Vec<Range<Duration>> {
        lock(&self.authorities)[port].clone()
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
