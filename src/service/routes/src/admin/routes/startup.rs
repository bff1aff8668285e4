//! `GET /startupz`.

use super::{StateResponse, probe_response};
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use cluster::Cluster;
use hourmark_server::http::{Endpoints, Problem};
use utoipa::OpenApi;

/// Returns the routes of this module.
pub fn startup_endpoints(cluster: Cluster) -> Endpoints {
    let routes = Router::new().route("/startupz", get(startup)).with_state(cluster);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(startup))]
struct Api;

/// Checks whether this node has caught up, so that the next node may be stopped.
///
/// The node must be ready, must vote and be current in all its Raft groups, and must have taken over from any dead node at its address.
/// The rules for keys and TLS are those of `/readyz`.
#[utoipa::path(get, path = "/startupz", tag = "operation", responses(
    (status = 200, description = "The node has caught up", body = StateResponse),
    (status = 503, description = "`not_ready`, with the reason", body = Problem, content_type = "application/problem+json")
))]
async fn startup(State(cluster): State<Cluster>) -> Result<Json<StateResponse>, Problem> {
    probe_response(cluster.caught_up())
}
