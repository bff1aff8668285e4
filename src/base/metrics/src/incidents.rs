//! The metrics of the evaluator and of notifications. Only the leader of the metadata group changes them.

use crate::{Level, metric, timing};
use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex};

/// Senders choose the apps, so the series are limited. The help text names this number.
const OPEN_MAX: usize = 1000;

/// The evaluator and the outbox.
#[derive(Debug, Clone)]
pub struct IncidentMetrics {
    /// Rounds of the evaluator.
    pub rounds: Counter,
    /// Those that failed.
    pub rounds_failed: Counter,
    /// The time of a round.
    pub round_seconds: Histogram,
    /// Apps that are skipped because they lack minutes.
    pub unchecked_apps: Level,
    /// Partitions that the last round could not read.
    pub unchecked_partitions: Level,
    /// Partitions that have lost minutes that detection needs.
    pub partitions_lacking_history: Level,
    /// Attempts to send a message.
    pub deliveries: Counter,
    /// Those that failed.
    pub deliveries_failed: Counter,
    /// Notifications in the outbox.
    pub pending: Level,
    /// Notifications that the current receivers will never get.
    pub dropped: Level,
    /// Receivers whose last delivery failed.
    pub receivers_failing: Level,
    /// Apps and problems.
    open: Arc<Mutex<BTreeSet<(String, &'static str)>>>,
}

impl IncidentMetrics {
    pub(crate) fn register(registry: &mut Registry) -> IncidentMetrics {
        let node = registry.sub_registry_with_prefix("node");
        let metrics = IncidentMetrics {
            rounds: metric(node, "evaluator_rounds", "Rounds in which this node checked all apps for incidents"),
            rounds_failed: metric(node, "evaluator_rounds_failed", "Rounds that failed, or had no minutes to read"),
            round_seconds: timing(node, "evaluator_round", "Duration of a round"),
            unchecked_apps: metric(
                node,
                "evaluator_unchecked_apps",
                "Apps that are skipped because they lack minutes, or 0 unless this node runs the evaluator",
            ),
            unchecked_partitions: metric(
                node,
                "evaluator_unchecked_partitions",
                "Partitions that the last round could not read, or 0 unless this node runs the evaluator",
            ),
            partitions_lacking_history: metric(
                node,
                "evaluator_partitions_lacking_history",
                "Partitions that have lost minutes that detection needs, or 0 unless this node runs the evaluator",
            ),
            deliveries: metric(node, "deliveries", "Attempts to send a message to a receiver"),
            deliveries_failed: metric(node, "deliveries_failed", "Failed attempts to send a message to a receiver"),
            pending: metric(
                node,
                "outbox_pending",
                "Undelivered notifications, or 0 unless this node runs the evaluator",
            ),
            dropped: metric(
                node,
                "outbox_dropped",
                "Discarded notifications of the current receivers, or 0 unless this node runs the evaluator",
            ),
            receivers_failing: metric(
                node,
                "receivers_failing",
                "Receivers whose last delivery failed, or 0 unless this node runs the evaluator",
            ),
            open: Arc::default(),
        };
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Replaces the apps and problems of the open incidents. The most severe ones must come first.
    pub fn show_open(&self, open: impl IntoIterator<Item = (String, &'static str)>) {
        // Several routes or objectives can have the same problem, but a series must not appear twice.
        let mut seen = std::collections::BTreeSet::new();
        *lock(&self.open) = open.into_iter().filter(|labels| seen.insert(labels.clone())).take(OPEN_MAX).collect();
    }
}

impl Collector for IncidentMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help =
            "1 for each of the 1000 most severe open incidents. Only the node that runs the evaluator reports them";
        let mut family = encoder.encode_descriptor("incident_open", help, None, MetricType::Gauge)?;
        for (app, problem) in &*lock(&self.open) {
            ConstGauge::new(1i64).encode(family.encode_family(&[("app_id", app.as_str()), ("problem", *problem)])?)?;
        }
        Ok(())
    }
}
