//! Refused lines by app and reason. Senders choose the apps, so only so many get a series of their own.

use cluster::environment::lock;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// Series that name an app, since the node's start. Further refusals count under their reason alone.
const NAMED_MAX: usize = 200;

type Labels = [(&'static str, String); 2];

/// The counters. Clones share them.
#[derive(Clone, Default)]
pub struct RejectionCounts {
    family: Family<Labels, Counter>,
    named: Arc<Mutex<BTreeSet<Labels>>>,
}

impl RejectionCounts {
    pub(super) fn register(registry: &mut Registry) -> RejectionCounts {
        let counts = RejectionCounts::default();
        let help = "Lines refused, by reason and app; the app is empty where it is not known, or beyond 200 series";
        registry.register("rejections", help, counts.family.clone());
        // A family without a series is not shown, and nobody would find it.
        counts.add("", "invalid_json", 0);
        counts
    }

    /// Counts refused lines. `app` may be empty.
    pub fn add(&self, app: &str, reason: &str, count: u64) {
        let mut labels = [("app_id", app.to_owned()), ("reason", reason.to_owned())];
        let mut named = lock(&self.named);
        if named.len() < NAMED_MAX && !app.is_empty() {
            named.insert(labels.clone());
        } else if !named.contains(&labels) {
            labels[0].1.clear();
        }
        self.family.get_or_create(&labels).inc_by(count);
    }
}

#[cfg(test)]
mod tests {
    use super::NAMED_MAX;
    use crate::metrics::{Exposition, Metrics};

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
        for expected in [
            r#"{app_id="a \"b\" \\",reason="negative"} 2"#,
            r#"{app_id="0",reason="negative"} 2"#,
            r#"{app_id="",reason="negative"} 801"#,
        ] {
            assert!(series.contains(&expected), "{expected} in {series:?}");
        }
    }
}
