//! Connects the routes of OTLP with the cluster's settings and apps.

mod histograms;

use super::senders::{HistogramNote, Senders};
use super::setting_changes;
use async_trait::async_trait;
use cluster::Cluster;
use futures::future::join3;
use futures::{StreamExt as _, stream};
use hourmark_admin_api::{MetricsOnlyResponse, OtlpChange, OtlpResponse};
use hourmark_auth::{KnownApps, RequestQuota};
use hourmark_config::OtlpConfig;
use hourmark_kafka::values::SpanRules;
use hourmark_model::domain::HistogramPeriod;
use hourmark_query::{Conditions as _, Query};
use hourmark_server::admin::OtlpAdmin;
use hourmark_server::http::Problem;
use hourmark_server::ingest::otlp::{Flaw, Host, Rules};
use hourmark_settings::{CurrentSettings, Settings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The description of the response names this number.
const LISTED_APPS_MAX: usize = 100;

/// Each lookup of an app is a request to a leader.
const LOOKUPS_AT_ONCE: usize = 16;

/// The list is only a hint, so it does not wait long for nodes, or for leaders.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Otlp {
    pub cluster: Cluster,
    pub settings: CurrentSettings,
    /// The rules of this node's configuration.
    pub rules: Rules,
    pub metric_senders: Senders,
    pub span_senders: Senders,
    pub histogram_senders: Senders<HistogramNote>,
    /// Held while the bounds of buckets are widened. After a switch, all senders need that at the same time.
    pub widening: tokio::sync::Mutex<()>,
    pub apps: KnownApps,
    pub query: Query,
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
}

#[async_trait]
impl Host for Otlp {
    fn rules(&self) -> Rules {
        let settings = self.settings.get().unwrap_or_default().settings;
        Rules {
            cluster: settings.otlp.clone(),
            splits_environments: settings.labels.split_environments,
            ..self.rules.clone()
        }
    }

    fn note_metrics(&self, apps: BTreeSet<String>) {
        self.metric_senders.note(self.apps.unknown(apps.iter().map(String::as_str)).into_iter().map(|app| (app, ())));
    }

    fn note_histograms(&self, apps: BTreeMap<String, Option<Flaw>>) {
        let now = self.settings.now().0;
        self.histogram_senders.note(apps.iter().map(|(app, flaw)| (app.as_str(), (now, *flaw))));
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
        Ok(OtlpResponse { pending_nodes, warnings, ..OtlpResponse::from(&*settings.otlp) })
    }

    async fn metrics_only(&self, key: &RequestQuota) -> MetricsOnlyResponse {
        let (mut apps, apps_with_spans, mut histograms) = join3(
            self.without_events(&self.metric_senders, key),
            self.without_events(&self.span_senders, key),
            self.recent_histograms(),
        )
        .await;
        apps.retain(|app| !apps_with_spans.contains(app));
        let is_listed = |app: &String| apps.contains(app) || apps_with_spans.contains(app);
        histograms.retain(|app, sender| {
            key.check_app(app).is_ok() && (is_listed(app) || (sender.switched && sender.advice.is_some()))
        });
        MetricsOnlyResponse { apps, apps_with_spans, histograms }
    }
}

impl Otlp {
    async fn without_events(&self, senders: &Senders, key: &RequestQuota) -> Vec<String> {
        let mut apps = senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT).await;
        apps.retain(|app, ()| key.check_app(app).is_ok());
        let if_unknown = |app: String| async { (self.query.has_app(&app).await == Ok(false)).then_some(app) };
        let unknown =
            stream::iter(apps.into_keys()).map(if_unknown).buffered(LOOKUPS_AT_ONCE).filter_map(std::future::ready);
        unknown.take(LISTED_APPS_MAX).take_until(sleep(STEP_TIMEOUT)).collect().await
    }
}
