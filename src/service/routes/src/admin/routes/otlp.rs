//! The routes of the cluster's settings for OTLP, and of the services whose telemetry has no requests.

use async_trait::async_trait;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::{MetricsOnlyResponse, OtlpChange, OtlpResponse};
use hourmark_auth::RequestQuota;
use hourmark_server::access::{Audit, Caller};
use hourmark_server::http::{Endpoints, Problem, read_json};
use serde_json::Value;
use std::sync::Arc;
use utoipa::OpenApi;

/// What these routes need from the cluster. `src/service/node` implements it.
#[async_trait]
pub trait OtlpAdmin: Send + Sync + 'static {
    /// Returns the settings as far as this node knows them.
    fn settings(&self) -> OtlpResponse;

    /// Changes them, and waits a little for all nodes to use the result.
    async fn change(&self, change: &OtlpChange) -> Result<OtlpResponse, Problem>;

    /// Returns the services without events, within the scope of a key.
    async fn metrics_only(&self, key: &RequestQuota) -> MetricsOnlyResponse;
}

/// The routes below `/v1/otlp`.
pub fn otlp_endpoints(admin: Arc<dyn OtlpAdmin>) -> Endpoints {
    let routes = Router::new()
        .route("/v1/otlp/settings", get(otlp_settings).post(change_otlp_settings))
        .route("/v1/otlp/metrics-only", get(metrics_only))
        .with_state(admin);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(otlp_settings, change_otlp_settings, metrics_only))]
struct Api;

/// Returns the exclusions and sampling rates for spans, and the apps that are counted from histograms.
#[utoipa::path(get, path = "/v1/otlp/settings", tag = "otlp", responses(
    (status = 200, description = "The settings that this node knows", body = OtlpResponse)
))]
async fn otlp_settings(State(admin): State<Arc<dyn OtlpAdmin>>) -> Json<OtlpResponse> {
    Json(admin.settings())
}

/// Changes the exclusions and sampling rates for spans, or switches apps to histograms and back.
///
/// Exclusions and rates apply to the exports that arrive afterwards, and a switch applies by event time.
/// A retried export still counts once.
#[utoipa::path(post, path = "/v1/otlp/settings", tag = "otlp", request_body = OtlpChange, responses(
    (status = 200, description = "The settings after the change", body = OtlpResponse),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`settings_changed`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the settings may or may not have changed", body = Problem, content_type = "application/problem+json")
))]
async fn change_otlp_settings(
    State(admin): State<Arc<dyn OtlpAdmin>>,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<OtlpResponse>, Problem> {
    // Serde would also read a struct from an array, which no field is.
    let fields: serde_json::Map<String, Value> = read_json(&headers, body).await?;
    if let Some((name, _)) = fields.iter().find(|(_, value)| value.is_array()) {
        return Err(Problem::bad_parameter("body", format!("{name:?} must be an object")));
    }
    let change: OtlpChange =
        serde_json::from_value(fields.into()).map_err(|error| Problem::bad_parameter("body", error))?;
    let [added, removed] = [&change.exclude, &change.include]
        .map(|spans| spans.routes.len() + spans.user_agents.len() + spans.targets.len());
    let rates = change.sampling_rates.len();
    let mut action = format!("add {added} and remove {removed} exclusions of spans, and change {rates} sampling rates");
    if !change.histograms.is_empty() {
        action += &format!(", and switch {} apps or prefixes to or from histograms", change.histograms.len());
    }
    audit.begin(&action, false).await?;
    admin.change(&change).await.map(Json)
}

/// Lists the services that send only metrics, or only spans that are not requests.
#[utoipa::path(get, path = "/v1/otlp/metrics-only", tag = "otlp", responses(
    (status = 200, description = "The services, without those of nodes or partitions that do not respond", body = MetricsOnlyResponse)
))]
async fn metrics_only(State(admin): State<Arc<dyn OtlpAdmin>>, Caller(key): Caller) -> Json<MetricsOnlyResponse> {
    Json(admin.metrics_only(&key).await)
}
