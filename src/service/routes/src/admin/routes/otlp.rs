//! The routes of the cluster's settings for OTLP, and of the services whose telemetry has no requests.

use async_trait::async_trait;
use axum::Json;
use hourmark_admin_api::{MetricsOnlyResponse, OtlpChange, OtlpResponse};
use hourmark_auth::{Permission, RequestQuota};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};
use serde_json::Value;
use std::sync::Arc;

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

pub(super) const ROUTES: &[Endpoint<Arc<dyn OtlpAdmin>>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/otlp/settings",
        access: Access::all_apps(Permission::Read),
        tag: Tag::Otlp,
        id: "otlp_settings",
        summary: "Returns the exclusions and sampling rates for spans, and the apps that are counted from histograms.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<OtlpResponse>(200, "The settings that this node knows")],
        handler: |admin, _| boxed(otlp_settings(admin)),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/otlp/settings",
        access: Access::ADMIN,
        tag: Tag::Otlp,
        id: "change_otlp_settings",
        summary: "Changes the exclusions and sampling rates for spans, or switches apps to histograms and back.",
        description: "Exclusions and rates apply to the exports that arrive afterwards, and a switch applies by \
                      event time.\n\
                      A retried export still counts once.",
        parameters: &[],
        payload: Some(Payload::json::<OtlpChange>()),
        replies: &[
            Reply::json::<OtlpResponse>(200, "The settings after the change"),
            BAD_PARAMETER,
            Reply::problem(409, "`settings_changed`"),
            Reply::problem(503, "`unavailable`: the settings may or may not have changed"),
        ],
        handler: |admin, request| boxed(change_otlp_settings(admin, request.into())),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/otlp/metrics-only",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Otlp,
        id: "metrics_only",
        summary: "Lists the services that send only metrics, or only spans that are not requests.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<MetricsOnlyResponse>(
            200,
            "The services, without those of nodes or partitions that do not respond",
        )],
        handler: |admin, request| boxed(metrics_only(admin, request.into())),
    },
];

/// The routes below `/v1/otlp`.
pub fn otlp_endpoints(admin: Arc<dyn OtlpAdmin>) -> Endpoints {
    Endpoints::new(&[ROUTES], admin)
}

async fn otlp_settings(admin: Arc<dyn OtlpAdmin>) -> Json<OtlpResponse> {
    Json(admin.settings())
}

async fn change_otlp_settings(
    admin: Arc<dyn OtlpAdmin>,
    Incoming { audit, headers, body, .. }: Incoming,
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

async fn metrics_only(
    admin: Arc<dyn OtlpAdmin>,
    Incoming { caller: Caller(key), .. }: Incoming,
) -> Json<MetricsOnlyResponse> {
    Json(admin.metrics_only(&key).await)
}
