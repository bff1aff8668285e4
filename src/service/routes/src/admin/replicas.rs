//! `GET /v1/cluster/replicas`.

use async_trait::async_trait;
use axum::Json;
use hourmark_admin_api::ReplicaPositions;
use hourmark_auth::Permission;
use hourmark_server::api::{Access, Endpoint, Endpoints, Purpose, Reply, Tag, Verb, boxed};
use std::sync::Arc;

/// Asks the nodes how far their replicas have come.
#[async_trait]
pub trait PositionSource: Send + Sync {
    /// Leaves out the nodes that do not respond in time.
    async fn positions(&self) -> ReplicaPositions;
}

pub(super) const ROUTES: &[Endpoint<Arc<dyn PositionSource>>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/cluster/replicas",
    access: Access::all_apps(Permission::Read).with(Purpose::Status),
    tag: Tag::Operation,
    id: "replicas",
    summary: "Returns the term and the position of each replica on a running node.",
    description: "",
    parameters: &[],
    payload: None,
    replies: &[Reply::json::<ReplicaPositions>(200, "The replicas")],
    handler: |source, _| boxed(replicas(source)),
}];

/// Returns the routes of this module.
pub fn replica_endpoints(source: Arc<dyn PositionSource>) -> Endpoints {
    Endpoints::new(&[ROUTES], source)
}

async fn replicas(source: Arc<dyn PositionSource>) -> Json<ReplicaPositions> {
    Json(source.positions().await)
}
