//! Connects the routes of OTLP with the cluster's settings and apps.

use super::senders::Senders;
use super::setting_changes;
use async_trait::async_trait;
use cluster::Cluster;
use futures::future::join;
use futures::{StreamExt as _, stream};
use hourmark_api::{MetricsOnlyResponse, OtlpChange, OtlpResponse};
use hourmark_auth::{KnownApps, RequestQuota};
use hourmark_config::OtlpConfig;
use hourmark_kafka::values::SpanRules;
use hourmark_model::compat::Feature;
use hourmark_query::Query;
use hourmark_server::admin::OtlpAdmin;
use hourmark_server::http::Problem;
use hourmark_server::ingest::otlp::{Host, Rules};
use hourmark_settings::current_settings::{CurrentSettings, Settings};
use std::collections::BTreeSet;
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
        self.metric_senders.note(&self.apps.unknown(apps.iter().map(String::as_str)));
    }

    fn note_spans(&self, apps: BTreeSet<String>) {
        self.span_senders.note(&self.apps.unknown(apps.iter().map(String::as_str)));
    }
}

#[async_trait]
impl OtlpAdmin for Otlp {
    fn settings(&self) -> OtlpResponse {
        OtlpResponse::from(&*self.rules().cluster)
    }

    async fn change(&self, change: &OtlpChange) -> Result<OtlpResponse, Problem> {
        let edit = |settings: Settings| {
            let otlp = change.applied_to(&settings.otlp).map_err(|(field, why)| Problem::bad_parameter(field, why))?;
            Ok(Settings { otlp: Arc::new(otlp), ..settings })
        };
        let feature = if change.exclude.targets.is_empty() { Feature::OtlpSettings } else { Feature::ExcludedTargets };
        let (settings, pending_nodes) = setting_changes::change(&self.cluster, &self.settings, feature, edit).await?;
        Ok(OtlpResponse { pending_nodes, ..OtlpResponse::from(&*settings.otlp) })
    }

    async fn metrics_only(&self, key: &RequestQuota) -> MetricsOnlyResponse {
        let (mut apps, apps_with_spans) =
            join(self.without_events(&self.metric_senders, key), self.without_events(&self.span_senders, key)).await;
        apps.retain(|app| !apps_with_spans.contains(app));
        MetricsOnlyResponse { apps, apps_with_spans }
    }
}

impl Otlp {
    async fn without_events(&self, senders: &Senders, key: &RequestQuota) -> Vec<String> {
        let mut apps = senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT).await;
        apps.retain(|app| key.check_app(app).is_ok());
        let if_unknown = |app: String| async { (self.query.has_app(&app).await == Ok(false)).then_some(app) };
        let unknown = stream::iter(apps).map(if_unknown).buffered(LOOKUPS_AT_ONCE).filter_map(std::future::ready);
        unknown.take(LISTED_APPS_MAX).take_until(sleep(STEP_TIMEOUT)).collect().await
    }
}
