//! Refused lines by app and reason. Senders choose the apps, so only so many get a series of their own.

use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};

/// Series that name an app. Further refusals count under their reason alone.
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
    /// The apps with a series that has grown since the last [`RejectionCounts::forget_idle_apps`].
    active: BTreeSet<String>,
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
        if !counts.active.contains(&labels.0) {
            counts.active.insert(labels.0.clone());
        }
        *counts.by_app_and_reason.entry(labels).or_default() += count;
    }

    /// Removes the series of the apps that `is_selected` accepts.
    pub fn forget_apps(&self, is_selected: impl Fn(&str) -> bool) {
        let mut counts = lock(&self.0);
        counts.by_app_and_reason.retain(|(app, _), _| app.is_empty() || !is_selected(app));
        counts.active.retain(|app| !is_selected(app));
        counts.named = counts.by_app_and_reason.keys().filter(|(app, _)| !app.is_empty()).count();
    }

    /// Removes the series of the apps that have had no rejected lines since the previous call.
    pub fn forget_idle_apps(&self) {
        let active = std::mem::take(&mut lock(&self.0).active);
        self.forget_apps(|app| !active.contains(app));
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
    fn erased_and_idle_apps_lose_their_series_and_make_room_for_others() {
        let metrics = Metrics::new();
        let rejections = &metrics.ingest.rejections;
        let is_shown = |app: &str| metrics.text(Exposition::Prometheus).contains(&format!("app_id=\"{app}\""));
        (0..NAMED_MAX).for_each(|app| rejections.add(&format!("app-{app}"), "negative", 1));
        rejections.forget_apps(|app| app == "app-0");
        rejections.add("new", "negative", 1);
        assert_eq!(["app-0", "app-1", "new", ""].map(is_shown), [false, true, true, true]);
        rejections.forget_idle_apps();
        rejections.add("new", "negative", 1);
        rejections.forget_idle_apps();
        assert_eq!(["app-1", "new", ""].map(is_shown), [false, true, true]);
    }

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
