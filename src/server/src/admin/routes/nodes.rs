//! The routes that drain and remove nodes.

use super::number;
use super::state::{Admin, RETRY_AFTER};
use crate::access::Audit;
use crate::http::{Problem, flag, read_parameters};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{StatusCode, Uri};
use cluster::NodeId;
use hourmark_api::{NodeChange, NodeState};
use serde::Deserialize;

/// Parameters of a removal.
#[derive(Debug, Deserialize)]
struct Removal {
    force: Option<String>,
}

/// Moves all replicas of a node to other nodes.
///
/// The node stays a member and keeps serving meanwhile. It is drained when `GET /v1/cluster` no longer lists it in the
/// `voters` and `learners` of any partition.
#[utoipa::path(put, path = "/v1/nodes/{id}/drain", tag = "operation",
    params(("id" = u64, Path, description = "The node's number")),
    responses(
        (status = 200, description = "Decided: nothing is placed on it any more", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`last_node`: no other node could take its replicas", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: no majority", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn drain(
    State(admin): State<Admin>,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, true).await
}

/// Ends the draining of a node: it gets replicas again.
#[utoipa::path(delete, path = "/v1/nodes/{id}/drain", tag = "operation",
    params(("id" = u64, Path, description = "The node's number")),
    responses(
        (status = 200, description = "Decided: it gets replicas again", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: no majority", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn undrain(
    State(admin): State<Admin>,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, false).await
}

/// Removes a node for good: it stops, and its data directory can never join the cluster again.
///
/// A node that still has replicas is refused unless `force=true`. Its replicas are then created again from the other ones.
/// So never remove more than a minority of a partition's nodes by force.
#[utoipa::path(delete, path = "/v1/nodes/{id}", tag = "operation",
    params(
        ("id" = u64, Path, description = "The node's number"),
        ("force" = Option<bool>, Query, description = "Also if it still holds something")
    ),
    responses(
        (status = 200, description = "Decided: it has left, or had left before", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`holds_partitions`: drain it first; `last_node`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: no majority", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn remove(
    State(admin): State<Admin>,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
    uri: Uri,
) -> Result<Json<NodeChange>, Problem> {
    let id = node(path)?;
    let force = flag("force", read_parameters::<Removal>(&uri)?.force.as_deref())?;
    let status = admin.source.status();
    let holds = |partition: &&cluster::PartitionStatus| {
        partition.leader.is_none() || partition.voters.contains(&id) || partition.learners.contains(&id)
    };
    let held = status.partitions.iter().filter(holds).count();
    let is_member = status.nodes.iter().any(|node| node.id == id);
    if is_member && held > 0 && !force {
        let detail = format!(
            "node {id} holds, or may hold, {held} of {} partitions: drain it first (hourmark drain {id}), or force it away \
             if it is lost",
            status.partitions.len()
        );
        return Err(Problem::new(StatusCode::CONFLICT, "holds_partitions", detail));
    }
    audit.begin(&format!("remove node {id}{}", if force { " by force" } else { "" }), false).await?;
    match admin.source.remove_node(id).await {
        Ok(true) => Ok(Json(NodeChange { id: id.0, standing: NodeState::Left })),
        Ok(false) if is_member => Err(last_node(id)),
        Ok(false) => Err(unknown_node(id)),
        Err(reason) => Err(Problem::unavailable(reason, RETRY_AFTER)),
    }
}

async fn set_draining(admin: &Admin, audit: &Audit, id: NodeId, drains: bool) -> Result<Json<NodeChange>, Problem> {
    if admin.source.status().nodes.iter().all(|node| node.id != id) {
        return Err(unknown_node(id));
    }
    let standing = if drains { NodeState::Draining } else { NodeState::Active };
    audit.begin(&format!("{} node {id}", if drains { "drain" } else { "stop draining" }), false).await?;
    match admin.source.drain_node(id, drains).await {
        Ok(true) => Ok(Json(NodeChange { id: id.0, standing })),
        Ok(false) => Err(last_node(id)),
        Err(reason) => Err(Problem::unavailable(reason, RETRY_AFTER)),
    }
}

fn node(path: Result<Path<String>, PathRejection>) -> Result<NodeId, Problem> {
    let Path(text) = path.map_err(|_| Problem::unreadable_path("id"))?;
    number("id", &text)?.map(NodeId).ok_or_else(|| unknown_node(text))
}

fn unknown_node(id: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_node", format!("the cluster has no node {id}"))
}

fn last_node(id: NodeId) -> Problem {
    let detail = format!("node {id} is the last one that takes partitions: let another one join first");
    Problem::new(StatusCode::CONFLICT, "last_node", detail)
}
