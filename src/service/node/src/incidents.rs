//! Connects incidents with queries: the evaluator reads rollups, and `/v1/attention` reads its records and rounds.

use super::shortage::Shortage;
use super::warnings;
use async_trait::async_trait;
use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_attention::{AskEvaluator, Attention, DetectionPause};
use hourmark_cluster_settings::CurrentSettings;
use hourmark_detect::{Notice, RollupSource};
use hourmark_incidents::{Incidents, ReadExemplars, RoundInputs};
use hourmark_metrics::Metrics;
use hourmark_model::domain::Environments;
use hourmark_node_config::Config;
use hourmark_query::Query;
use hourmark_query::request::Consistency;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request waits for the evaluator's list, before it runs a check of its own.
const EVALUATOR_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the evaluator and the deliveries. Returns the incidents, and the handle that lists them.
pub fn start(
    config: &Config,
    environment: &Environment,
    cluster: &Cluster,
    http_address: &str,
    query: Query,
    pause: DetectionPause,
    metrics: &Metrics,
) -> (Incidents, Attention) {
    let scheme = if config.tls_cert.is_empty() { "http" } else { "https" };
    let incidents =
        Incidents::new(environment, cluster, &format!("{scheme}://{http_address}"), exemplars_of(query.clone()));
    let recorded = incidents.clone();
    let muting = incidents.clone();
    let attention = Attention::new(query)
        .with_detection_pause(pause)
        .with_mutes(move |finding| muting.state().is_muted(finding, muting.now()))
        .with_incidents(Arc::new(move || recorded.known()), evaluator_of(cluster.clone()));
    let settings = CurrentSettings::new(cluster, environment);
    let inputs = Arc::new(Inputs { attention: attention.clone(), cluster: cluster.clone(), settings });
    hourmark_incidents::start(incidents.clone(), inputs, metrics.incidents.clone());
    (incidents, attention)
}

struct Inputs {
    attention: Attention,
    cluster: Cluster,
    settings: CurrentSettings,
}

#[async_trait]
impl RoundInputs for Inputs {
    fn rollups(&self) -> Option<Box<dyn RollupSource>> {
        Some(Box::new(self.attention.detection_source()?))
    }

    fn is_paused(&self) -> bool {
        self.attention.detection_pause().is_some()
    }

    fn judges_harm(&self) -> bool {
        self.settings.severity_by_harm(&self.settings.get().unwrap_or_default().settings)
    }

    fn environments(&self) -> Environments {
        hourmark_query::Conditions::environments(&self.settings)
    }

    async fn node_notices(&self) -> Vec<Notice> {
        let (shortage, mut notices) =
            futures::future::join(Shortage::notice(&self.cluster), warnings::notices(&self.cluster)).await;
        notices.extend(shortage);
        notices
    }
}

fn evaluator_of(cluster: Cluster) -> AskEvaluator {
    Arc::new(move |request| {
        let cluster = cluster.clone();
        Box::pin(async move {
            cluster.call_node(cluster.status().metadata_leader?, request, Instant::now() + EVALUATOR_TIMEOUT).await
        })
    })
}

fn exemplars_of(query: Query) -> ReadExemplars {
    Arc::new(move |selection| {
        let query = query.clone();
        Box::pin(async move {
            let read = query.exemplars(&selection, &Consistency::Linearizable).await;
            read.inspect_err(|error| tracing::debug!(%error, "a notification gets no example"))
                .unwrap_or_default()
                .0
                .exemplars
        })
    })
}
