//! `GET /v1/cluster/warnings`.

use async_trait::async_trait;
use axum::extract::State;
use axum::http::Uri;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::{NodeWarning, NodeWarnings};
use hourmark_server::http::{Endpoints, Problem, flag, read_parameters};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::OpenApi;

/// Where the warnings come from.
#[async_trait]
pub trait WarningSource: Send + Sync {
    /// Returns those that this node has.
    fn own(&self) -> Vec<NodeWarning>;

    /// Also asks the other running nodes.
    async fn all(&self) -> Vec<NodeWarning>;
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Parameters {
    all: Option<String>,
}

/// Returns the routes of this module.
pub fn warning_endpoints(source: Arc<dyn WarningSource>) -> Endpoints {
    let routes = Router::new().route("/v1/cluster/warnings", get(warnings)).with_state(source);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(warnings))]
struct Api;

/// Returns what needs an operator's attention on this node.
#[utoipa::path(get, path = "/v1/cluster/warnings", tag = "operation",
    params(("all" = Option<bool>, Query, description = "Also ask the other running nodes")),
    responses(
        (status = 200, description = "The warnings", body = NodeWarnings),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json")
    )
)]
async fn warnings(State(source): State<Arc<dyn WarningSource>>, uri: Uri) -> Result<Json<NodeWarnings>, Problem> {
    let Parameters { all } = read_parameters(&uri)?;
    let warnings = if flag("all", all.as_deref())? { source.all().await } else { source.own() };
    Ok(Json(NodeWarnings { warnings }))
}
