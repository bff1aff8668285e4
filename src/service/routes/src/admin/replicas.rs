//! `GET /v1/cluster/replicas`.

use async_trait::async_trait;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::ReplicaPositions;
use hourmark_server::http::Endpoints;
use std::sync::Arc;
use utoipa::OpenApi;

/// Asks the nodes how far their replicas have come.
#[async_trait]
pub trait PositionSource: Send + Sync {
    /// Leaves out the nodes that do not respond in time.
    async fn positions(&self) -> ReplicaPositions;
}

/// Returns the routes of this module.
pub fn replica_endpoints(source: Arc<dyn PositionSource>) -> Endpoints {
    let routes = Router::new().route("/v1/cluster/replicas", get(replicas)).with_state(source);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(replicas))]
struct Api;

/// Returns the term and the position of each replica on a running node.
#[utoipa::path(get, path = "/v1/cluster/replicas", tag = "operation",
    responses((status = 200, description = "The replicas", body = ReplicaPositions))
)]
async fn replicas(State(source): State<Arc<dyn PositionSource>>) -> Json<ReplicaPositions> {
    Json(source.positions().await)
}
