//! Reports the requests that arrive over OTLP and are not counted. Exporters rarely log that, so results would just be too low.
//!
//! The warnings end 10 minutes after the last such export at the latest, or up to three minutes later for spans. A node names up to five
//! apps in each.

use super::{Discarded, Otlp, STEP_TIMEOUT};
use crate::peers;
use crate::senders::{RejectionNote, Reported};
use async_trait::async_trait;
use cluster::environment::lock;
use hourmark_admin_api::RejectedPoints;
use hourmark_model::domain::EventTime;
use hourmark_model::format::NodeRequest;
use hourmark_query::Conditions as _;
use hourmark_query_routes::DiscardSource;
use hourmark_server::ingest::otlp::{Host as _, Unreported};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The apps that a node names in its warnings of each kind. A shared setting can be wrong for a whole fleet.
const NAMED_APPS_MAX: usize = 5;

const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

/// The nodes' lists of instances can be long, so only one lookup in this many asks for them.
const LOOKUPS_PER_SETTLEMENT: u64 = 4;

impl Otlp {
    /// Returns the codes and the texts of this node's warnings.
    pub fn warnings(&self) -> Vec<(&'static str, String)> {
        let rejected = self.rejected_senders.recent().into_iter().map(|(app, note)| points(note).warning(&app));
        let rejected = first_few(rejected).into_iter().map(|text| ("senders_rejected", text));
        let lagging = self.lags.warnings().into_iter().map(|text| ("source_lagging", text));
        rejected
            .chain(lagging)
            .chain(lock(&self.uncounted).iter().map(|text| ("histograms_not_counted", text.clone())))
            .collect()
    }

    /// Keeps [`Otlp::uncounted`] current. Histograms beside spans are normal, so only an app without events gets a warning.
    pub async fn watch_uncounted(self: Arc<Self>) {
        for lookup in (1..=LOOKUPS_PER_SETTLEMENT).cycle() {
            sleep(LOOKUP_INTERVAL).await;
            if lookup == LOOKUPS_PER_SETTLEMENT && self.instances.expire() {
                self.settle_instances().await;
            }
            let senders = self.described(self.histogram_senders.recent().into_iter().collect());
            let unswitched = senders.iter().filter(|(_, sender)| !sender.switched).map(|(app, _)| app.as_str());
            let candidates = self.apps.unknown(unswitched).into_iter().map(str::to_owned).collect();
            let apps = self.unknown(candidates).await;
            *lock(&self.uncounted) = first_few(apps.iter().filter_map(|app| senders[app].warning(app)));
        }
    }

    /// Returns the latest rejection on any node for each app, or else the delay of its source.
    pub(super) async fn rejected_points(&self) -> Discarded {
        let notes = self.rejected_senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT).await;
        let delays = self.lags.delays().await;
        let (settings, time) = (self.rules().cluster, self.settings.now().to_string());
        let delayed = settings.histograms.iter().filter(|period| period.to.is_none()).filter_map(|period| {
            let advice = delays.get(&period.source.as_ref()?.id)?.clone();
            Some((period.apps.clone(), RejectedPoints { time: time.clone(), instance: None, advice, delayed: true }))
        });
        delayed.chain(notes.into_iter().map(|(app, note)| (app, points(note)))).collect()
    }

    /// Notes a rejection for each instance whose request histogram has reached no node in time.
    async fn settle_instances(&self) {
        let deadline = Instant::now() + STEP_TIMEOUT;
        let mut responses = peers::ask_all::<Reported>(&self.cluster, NodeRequest::HistogramInstances, deadline).await;
        let nodes = self.cluster.status().nodes.into_iter().filter(|node| self.cluster.is_alive(node.id));
        let of_nodes = Vec::from_iter(nodes.map(|node| responses.remove(&node.id).flatten()));
        let rejected = |Unreported { instance, flaw }| (instance.app.clone(), instance.rejected(flaw));
        self.note_rejections(self.instances.settle(&of_nodes).into_iter().map(rejected).collect());
    }
}

#[async_trait]
impl DiscardSource for Otlp {
    async fn discarded(&self) -> Arc<Discarded> {
        if self.settings.get().unwrap_or_default().settings.otlp.histograms.is_empty() {
            return Arc::default();
        }
        // The queries of a dashboard arrive together, and share one request to each node.
        let mut latest = self.discarded.lock().await;
        if let Some((_, discarded)) = latest.as_ref().filter(|(time, _)| time.elapsed() < LOOKUP_INTERVAL) {
            return discarded.clone();
        }
        let discarded = Arc::new(self.rejected_points().await);
        *latest = Some((Instant::now(), discarded.clone()));
        discarded
    }
}

fn points((time_ms, sender): RejectionNote) -> RejectedPoints {
    RejectedPoints {
        time: EventTime(time_ms).to_string(),
        instance: sender.instance,
        advice: sender.flaw.to_string(),
        delayed: false,
    }
}

fn first_few(mut warnings: impl Iterator<Item = String>) -> Vec<String> {
    let mut first = Vec::from_iter(warnings.by_ref().take(NAMED_APPS_MAX));
    if warnings.next().is_some() {
        first.push("the requests of further apps are not counted either: see GET /v1/otlp/metrics-only".to_owned());
    }
    first
}
