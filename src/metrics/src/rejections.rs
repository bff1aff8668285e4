//! Refused lines by app and reason. Senders choose the apps, so only so many get a series of their own.

use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

/// Series that name an app, since the node's start. Further refusals count under their reason alone.
const NAMED_MAX: usize = 200;

/// The counters. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct RejectionCounts(Arc<Mutex<Counts>>);

/// Not the library's `Family`: that writes its series in a random order, and a simulated run could not be repeated.
#[derive(Debug, Default)]
struct Counts {
    by_app_and_reason: BTreeMap<(String, String), u64>,
    /// How many of them name an app.
    named: usize,
}

impl RejectionCounts {
    pub(crate) fn register(registry: &mut Registry) -> RejectionCounts {
        let counts = RejectionCounts::default();
        registry.register_collector(Box::new(counts.clone()));
        // A family without a series is not shown, and nobody would find it.
        counts.add("", "invalid_json", 0);
        counts
    }

    /// Counts refused lines. `app` may be empty.
    pub fn add(&self, app: &str, reason: &str, count: u64) {
        let (mut labels, mut counts) = ((app.to_owned(), reason.to_owned()), lock(&self.0));
        if !app.is_empty() && !counts.by_app_and_reason.contains_key(&labels) {
            if counts.named < NAMED_MAX { counts.named += 1 } else { labels.0.clear() }
        }
        *counts.by_app_and_reason.entry(labels).or_default() += count;
    }
}

impl Collector for RejectionCounts {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "Rejected lines by app and error code. The label app_id is empty if the app is unknown, or once \
                    200 series name an app";
        let mut family = encoder.encode_descriptor("rejections", help, None, MetricType::Counter)?;
        for ((app, reason), count) in &lock(&self.0).by_app_and_reason {
            let labels = [("app_id", app.as_str()), ("reason", reason.as_str())];
            ConstCounter::new(*count).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::NAMED_MAX;
    use crate::{Exposition, Metrics};

    #[test]
    fn any_number_of_apps_makes_a_bounded_number_of_series() {
        let metrics = Metrics::new();
        metrics.ingest.rejections.add("a \"b\" \\", "negative", 2);
        (0..1000).for_each(|app| metrics.ingest.rejections.add(&app.to_string(), "negative", 1));
        metrics.ingest.rejections.add("0", "negative", 1);
        let text = metrics.text(Exposition::Prometheus);
        let series: Vec<_> =
            text.lines().filter_map(|line| line.strip_prefix("hourmark_ingest_rejections_total")).collect();
        assert_eq!(series.len(), NAMED_MAX + 2);
        assert!(series.is_sorted(), "{series:?}");
        for expected in [
            r#"{app_id="a \"b\" \\",reason="negative"} 2"#,
            r#"{app_id="0",reason="negative"} 2"#,
            r#"{app_id="",reason="negative"} 801"#,
        ] {
            assert!(series.contains(&expected), "{expected} in {series:?}");
        }
    }
}
