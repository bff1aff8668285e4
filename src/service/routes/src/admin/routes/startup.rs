//! `GET /startupz`.

use super::{StateResponse, probe_response};
use axum::Json;
use cluster::Cluster;
use hourmark_server::api::{Access, Endpoint, Endpoints, Purpose, Reply, Requirement, Tag, Verb, boxed};
use hourmark_server::http::Problem;

pub(super) const ROUTES: &[Endpoint<Cluster>] = &[Endpoint {
    verb: Verb::Get,
    path: "/startupz",
    access: Access::new(Requirement::AnyKey).with(Purpose::Probe),
    tag: Tag::Operation,
    id: "startup",
    summary: "Checks whether this node has caught up, so that the next node may be stopped.",
    description: "The node must be ready, must vote and be current in all its Raft groups, and must have taken \
                  over from any dead node at its address.\n\
                  The rules for keys and TLS are those of `/readyz`.",
    parameters: &[],
    payload: None,
    replies: &[
        Reply::json::<StateResponse>(200, "The node has caught up"),
        Reply::problem(503, "`not_ready`, with the reason"),
    ],
    handler: |cluster, _| boxed(startup(cluster)),
}];

/// Returns the routes of this module.
pub fn startup_endpoints(cluster: Cluster) -> Endpoints {
    Endpoints::new(&[ROUTES], cluster)
}

async fn startup(cluster: Cluster) -> Result<Json<StateResponse>, Problem> {
    probe_response(cluster.caught_up())
}
