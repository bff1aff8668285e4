//! Connects the routes of OTLP with the cluster's settings and apps.

mod automatic;
mod histograms;
mod losses;
mod rejected;
mod roots;
mod scraped;
mod uncounted;
mod unreported;

pub use automatic::Automatic;
pub use roots::Roots;

use super::senders::{ContentNote, HistogramNote, Instances, Senders};
use super::{confirmation, setting_changes};
use async_trait::async_trait;
use cluster::Cluster;
use cluster::environment::lock;
use futures::future::join4;
use futures::{StreamExt as _, stream};
use hourmark_admin_api::{MetricsOnlyResponse, OtlpChange, OtlpResponse};
use hourmark_auth::{KnownApps, RequestQuota, Scope};
use hourmark_cluster_settings::{CurrentSettings, Settings};
use hourmark_kafka::values::SpanRules;
use hourmark_model::domain::{HistogramPeriod, WeightLimit};
use hourmark_model::features::FEATURE_LEVEL;
use hourmark_node_config::OtlpConfig;
use hourmark_query::{Conditions as _, Query};
use hourmark_routes::admin::OtlpAdmin;
use hourmark_server::http::Problem;
use hourmark_server::ingest::otlp::{Flaw, Host, Reporter, Rules, Shown, Unreported, Witness};
use hourmark_sources::Lags;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The description of the response names this number.
const LISTED_APPS_MAX: usize = 100;

/// Each lookup of an app is a request to a leader.
const LOOKUPS_AT_ONCE: usize = 16;

/// The list is only a hint, so it does not wait long for nodes, or for leaders.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the warnings are brought up to date.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

/// The apps that a node names in its warnings of each kind. A shared setting can be wrong for a whole fleet.
const NAMED_APPS_MAX: usize = 5;

pub struct Otlp {
    pub cluster: Cluster,
    pub settings: CurrentSettings,
    /// The rules of this node's configuration.
    pub rules: Rules,
    pub roots: Arc<Roots>,
    pub metric_senders: Senders,
    pub span_senders: Senders,
    pub histogram_senders: Senders<HistogramNote>,
    pub histogram_contents: Senders<ContentNote>,
    pub instances: Instances,
    /// The warnings about the recent losses of switched apps. Only the leader of the metadata group has them.
    pub rejected: Mutex<Vec<String>>,
    /// The warnings about the apps that send request histograms to this node, and have no events.
    pub uncounted: Mutex<Vec<String>>,
    /// Held while the bounds of buckets are widened. After a switch, all senders need that at the same time.
    pub widening: tokio::sync::Mutex<()>,
    pub automatic: Automatic,
    pub apps: KnownApps,
    pub query: Query,
    pub lags: Lags,
}

/// Returns [`Otlp::rules`].
pub fn rules(config: &OtlpConfig) -> Result<Rules, String> {
    Ok(Rules {
        error_statuses: config.error_statuses()?,
        exclude: config.exclude.clone(),
        labels: config.labels.clone(),
        weights: config.weights.then_some(true),
        ..Rules::default()
    })
}

impl Otlp {
    /// Returns the rules for the spans in Kafka records.
    pub fn span_rules(self: &Arc<Otlp>) -> SpanRules {
        let otlp = self.clone();
        Arc::new(move || otlp.rules())
    }

    /// Returns the codes and the texts of the warnings that concern this node.
    pub fn warnings(&self) -> Vec<(&'static str, String)> {
        let lagging = self.lags.warnings().into_iter().map(|text| ("source_lagging", text));
        lagging.chain(lock(&self.uncounted).iter().map(|text| ("histograms_not_counted", text.clone()))).collect()
    }
}

#[async_trait]
impl Host for Otlp {
    fn rules(&self) -> Rules {
        let settings = self.settings.get().unwrap_or_default().settings;
        Rules {
            cluster: settings.otlp.clone(),
            splits_environments: settings.labels.split_environments,
            trusted_weights: self.roots.trusted(),
            stores_points: self.cluster.feature_level() >= FEATURE_LEVEL,
            ..self.rules.clone()
        }
    }

    async fn note_roots(&self, limit: WeightLimit, scope: Option<&Scope>) {
        self.roots.share(limit, scope).await;
    }

    fn note_metrics(&self, apps: BTreeSet<String>) {
        self.metric_senders.note(self.apps.unknown(apps.iter().map(String::as_str)).into_iter().map(|app| (app, ())));
    }

    fn note_histograms(&self, apps: BTreeMap<String, Option<Flaw>>) {
        let now = self.settings.now().0;
        self.histogram_senders.note(apps.iter().map(|(app, flaw)| (app.as_str(), (now, *flaw))));
    }

    fn note_shown(&self, apps: BTreeMap<String, Shown>) {
        let now = self.settings.now().0;
        self.histogram_contents.note(apps.iter().map(|(app, shown)| (app.as_str(), (now, *shown))));
    }

    fn note_reporters(&self, reporters: Vec<Reporter>) {
        self.instances.note_reporters(&reporters);
    }

    fn note_unreported(&self, mut export: Unreported) {
        // The histograms of a source reach no node over OTLP.
        let settings = self.rules().cluster;
        export.losses.retain(|lost| settings.sources_of(&lost.instance.app, lost.minute).next().is_none());
        self.automatic.note_spans(&settings, &export.losses);
        self.instances.note_unreported(export);
    }

    async fn count_without_spans(&self, apps: BTreeMap<String, Witness>, key: &RequestQuota) -> Result<bool, Problem> {
        self.begin_periods(apps, key).await
    }

    async fn widen_buckets(&self, periods: &[HistogramPeriod]) -> Result<(), Problem> {
        self.widen(periods).await
    }

    fn note_spans(&self, apps: BTreeSet<String>) {
        self.span_senders.note(self.apps.unknown(apps.iter().map(String::as_str)).into_iter().map(|app| (app, ())));
    }
}

#[async_trait]
impl OtlpAdmin for Otlp {
    fn settings(&self) -> OtlpResponse {
        OtlpResponse::from(&*self.rules().cluster)
    }

    async fn change(&self, change: &OtlpChange) -> Result<OtlpResponse, Problem> {
        let (switches, warnings) = self.check_switches(&change.histograms).await?;
        let edit = |settings: Settings| {
            let mut otlp =
                change.applied_to(&settings.otlp).map_err(|(field, why)| Problem::bad_parameter(field, why))?;
            switches.iter().try_for_each(|switch| switch.apply(&mut otlp.histograms).map(drop))?;
            Ok(Settings { otlp: Arc::new(otlp), ..settings })
        };
        let (settings, pending_nodes) = setting_changes::change(&self.cluster, &self.settings, edit).await?;
        if !pending_nodes.is_empty() {
            // Such a node may be cut off, and would still discard exports by the old settings.
            sleep(confirmation::EXPIRES_WITHIN).await;
        }
        Ok(OtlpResponse { pending_nodes, warnings, ..OtlpResponse::from(&*settings.otlp) })
    }

    async fn metrics_only(&self, key: &RequestQuota) -> MetricsOnlyResponse {
        let (mut apps, apps_with_spans, mut histograms, rejected) = join4(
            self.without_events(&self.metric_senders, key),
            self.without_events(&self.span_senders, key),
            self.recent_histograms(),
            self.rejected_points(key),
        )
        .await;
        apps.retain(|app| !apps_with_spans.contains(app));
        let is_listed = |app: &String| apps.contains(app) || apps_with_spans.contains(app);
        histograms.retain(|app, sender| {
            let has_advice = sender.advice.is_some() || sender.outcome_advice.is_some();
            key.check_app(app).is_ok() && (is_listed(app) || (sender.switched && has_advice))
        });
        MetricsOnlyResponse { apps, apps_with_spans, histograms, rejected }
    }
}

impl Otlp {
    async fn without_events(&self, senders: &Senders, key: &RequestQuota) -> Vec<String> {
        let mut apps = senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT).await;
        apps.retain(|app, ()| key.check_app(app).is_ok());
        self.unknown(apps.into_keys().collect()).await
    }

    /// Returns the first of these apps that certainly have no events.
    async fn unknown(&self, apps: Vec<String>) -> Vec<String> {
        let if_unknown = |app: String| async { (self.query.has_app(&app).await == Ok(false)).then_some(app) };
        let unknown = stream::iter(apps).map(if_unknown).buffered(LOOKUPS_AT_ONCE).filter_map(std::future::ready);
        unknown.take(LISTED_APPS_MAX).take_until(sleep(STEP_TIMEOUT)).collect().await
    }
}

fn first_few(mut warnings: impl Iterator<Item = String>) -> Vec<String> {
    let mut first = Vec::from_iter(warnings.by_ref().take(NAMED_APPS_MAX));
    if warnings.next().is_some() {
        first.push("the requests of further apps are not counted either: see GET /v1/otlp/metrics-only".to_owned());
    }
    first
}
