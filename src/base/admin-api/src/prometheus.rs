//! The requests and responses for sources that read Prometheus.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The apps that a warning names.
const NAMED_APPS_MAX: usize = 10;

/// A request to add a source that reads Prometheus, or to change one. No response has its headers or its key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PrometheusRequest {
    /// The address that `/api/v1/query` follows.
    #[schema(example = "http://prometheus:9090")]
    pub url: String,
    /// Where a new source starts: a duration such as `7d`, a time in any form of a query's `from`, or `latest`. The default is `24h`.
    pub from: Option<String>,
    /// The only histogram to read. The default is the first of the usual ones that a target has.
    pub metric: Option<String>,
    /// The label that names the app in preference to the usual ones.
    pub app_label: Option<String>,
    /// PromQL's matchers for the labels of the targets to read.
    #[schema(example = "namespace=\"shop\"")]
    pub select: Option<String>,
    /// The headers of each request, such as `Authorization` and `X-Scope-OrgID`.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// The CA certificates of the server, in PEM. The default is the CAs of each node's operating system.
    pub ca: Option<String>,
    /// A client certificate, in PEM.
    pub certificate: Option<String>,
    /// Its private key, in PEM.
    pub key: Option<String>,
    /// Whether to return the preview without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// The outcome of such a request, with a preview.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PrometheusChange {
    /// Whether the request has created the source.
    pub created: bool,
    /// The apps in the newest scrape of one instance of each service, sorted by name.
    pub apps: Vec<PrometheusApp>,
    /// What the source cannot count, and what to change, in English. The wording may change.
    pub warnings: Vec<String>,
}

/// An app in a preview.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PrometheusApp {
    /// Its name.
    pub app_id: String,
    /// The histogram that has its requests.
    pub metric: String,
    /// Its targets that were scraped in the last six minutes.
    pub instances: usize,
    /// The routes of one instance.
    pub routes: usize,
    /// False if the source leaves it out, because something else counts it.
    pub counted: bool,
}

/// How far a source has read Prometheus. The lists begin when its reader starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PrometheusStatus {
    /// The time before which it has counted all new scrapes, or null if that is unknown.
    #[schema(required, format = DateTime)]
    pub read_until: Option<String>,
    /// How long ago that was, or null if that is unknown.
    #[schema(required)]
    pub lag_seconds: Option<u64>,
    /// How much of its history it has imported, from 0 to 100, or null if that is unknown.
    #[schema(required)]
    pub history_percent: Option<u8>,
    /// The requests that it has not counted.
    pub skipped: Vec<SkippedRequests>,
    /// The apps that it does not count, because something else does.
    pub left_out: Vec<String>,
    /// Which jobs it cannot read, and what to change, in English. The wording may change.
    pub advice: Vec<String>,
}

/// Requests that a source has not counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SkippedRequests {
    /// Their app. It is empty if its name is invalid.
    pub app_id: String,
    /// Why, in English. The wording may change.
    pub reason: String,
    /// How many they are at most. Some of them may have counted earlier.
    pub requests: u64,
}

impl PrometheusStatus {
    /// Returns what people should know about the source with this name, apart from its lag.
    pub fn warnings(&self, source: &str) -> Vec<String> {
        let skipped = self.skipped.iter().take(NAMED_APPS_MAX).map(|SkippedRequests { app_id, reason, requests }| {
            format!("source {source} has skipped up to {requests} requests of {app_id:?}, because {reason}")
        });
        let further = (self.skipped.len() > NAMED_APPS_MAX)
            .then(|| format!("source {source} has skipped further requests: see `hourmark source list --output json`"));
        let advice = self.advice.iter().map(|advice| format!("in source {source}, {advice}"));
        skipped.chain(further).chain(left_out_warning(source, &self.left_out)).chain(advice).collect()
    }
}

/// Returns the warning that a source does not count some apps, if there are any.
pub fn left_out_warning(source: &str, apps: &[String]) -> Option<String> {
    let named = Vec::from_iter(apps.iter().take(NAMED_APPS_MAX).map(|app| format!("{app:?}"))).join(", ");
    let further = if apps.len() > NAMED_APPS_MAX { " and further apps" } else { "" };
    (!apps.is_empty()).then(|| {
        format!(
            "source {source} leaves out {named}{further}, because spans, events or histograms from OTLP count there. To count \
             an app from this source instead, run `hourmark otlp histograms --app APP --source {source}`"
        )
    })
}
