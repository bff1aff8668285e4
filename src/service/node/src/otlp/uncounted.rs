//! Reports the requests that arrive in histograms and are not counted. Exporters rarely log that, so results would just be too low.

use super::{Otlp, STEP_TIMEOUT};
use crate::senders::RejectionNote;
use cluster::environment::lock;
use hourmark_admin_api::RejectedPoints;
use hourmark_auth::RequestQuota;
use hourmark_model::domain::EventTime;
use hourmark_model::features::Feature;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The apps that a node names in its warnings of each kind. A shared setting can be wrong for a whole fleet.
const NAMED_APPS_MAX: usize = 5;

const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

impl Otlp {
    /// Returns the codes and the texts of this node's warnings.
    pub fn warnings(&self) -> Vec<(&'static str, String)> {
        let rejected = self.rejected_senders.recent().into_iter().map(|(app, note)| points(note).warning(&app));
        let rejected = first_few(rejected).into_iter().map(|text| ("senders_rejected", text));
        rejected.chain(lock(&self.uncounted).iter().map(|text| ("histograms_not_counted", text.clone()))).collect()
    }

    /// Keeps [`Otlp::uncounted`] current. Histograms beside spans are normal, so only an app without events gets a warning.
    pub async fn watch_uncounted(self: Arc<Self>) {
        loop {
            sleep(LOOKUP_INTERVAL).await;
            let senders = self.described(self.histogram_senders.recent().into_iter().collect());
            let unswitched = senders.iter().filter(|(_, sender)| !sender.switched).map(|(app, _)| app.as_str());
            let candidates = self.apps.unknown(unswitched).into_iter().map(str::to_owned).collect();
            let apps = self.unknown(candidates).await;
            *lock(&self.uncounted) = first_few(apps.iter().filter_map(|app| senders[app].warning(app)));
        }
    }

    /// Returns the latest rejection on any node, for each app of a key.
    pub(super) async fn rejected_points(&self, key: &RequestQuota) -> BTreeMap<String, RejectedPoints> {
        let notes = match Feature::RejectedSenders.is_supported_at(self.cluster.feature_level()) {
            true => self.rejected_senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT).await,
            false => self.rejected_senders.recent().into_iter().collect(),
        };
        notes.into_iter().filter(|(app, _)| key.check_app(app).is_ok()).map(|(app, note)| (app, points(note))).collect()
    }
}

fn points((time_ms, sender): RejectionNote) -> RejectedPoints {
    RejectedPoints { time: EventTime(time_ms).to_string(), instance: sender.instance, advice: sender.flaw.to_string() }
}

fn first_few(mut warnings: impl Iterator<Item = String>) -> Vec<String> {
    let mut first = Vec::from_iter(warnings.by_ref().take(NAMED_APPS_MAX));
    if warnings.next().is_some() {
        first.push("the histograms of further apps are not counted either: see GET /v1/otlp/metrics-only".to_owned());
    }
    first
}
