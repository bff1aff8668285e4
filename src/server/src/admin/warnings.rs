//! `GET /v1/cluster/warnings`.

use crate::http::Endpoints;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_api::NodeWarnings;
use std::sync::Arc;
use utoipa::OpenApi;

type Report = Arc<dyn Fn() -> NodeWarnings + Send + Sync>;

/// Returns the routes of this module.
pub fn warning_endpoints(report: Report) -> Endpoints {
    let routes = Router::new().route("/v1/cluster/warnings", get(warnings)).with_state(report);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(warnings))]
struct Api;

/// Returns what needs an operator's attention on this node.
#[utoipa::path(get, path = "/v1/cluster/warnings", tag = "operation", responses(
    (status = 200, description = "The warnings", body = NodeWarnings)
))]
async fn warnings(State(report): State<Report>) -> Json<NodeWarnings> {
    Json(report())
}
