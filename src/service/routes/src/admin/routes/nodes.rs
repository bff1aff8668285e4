//! The routes that drain and remove nodes.

use super::number;
use super::state::{Admin, RETRY_AFTER};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{StatusCode, Uri};
use cluster::label::NodeLabel;
use cluster::{NodeId, Status};
use hourmark_admin_api::{NodeChange, NodeState};
use hourmark_server::access::Audit;
use hourmark_server::http::{Problem, flag, read_parameters};
use serde::Deserialize;

/// Parameters of a removal.
#[derive(Debug, Deserialize)]
struct Removal {
    force: Option<String>,
}

/// Moves all replicas of a node to other nodes.
///
/// The node stays in the cluster and keeps serving requests. Draining is complete when `GET /v1/cluster` no longer
/// lists the node in the `voters` or `learners` of any partition.
#[utoipa::path(put, path = "/v1/nodes/{id}/drain", tag = "operation",
    params(("id" = u64, Path, description = "The node's ID")),
    responses(
        (status = 200, description = "Draining has started, and the node gets no new replicas", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`last_node`: no other node can hold the replicas", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the cluster has no majority", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn drain(
    State(admin): State<Admin>,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, true).await
}

/// Cancels the draining of a node, so that the node gets replicas again.
#[utoipa::path(delete, path = "/v1/nodes/{id}/drain", tag = "operation",
    params(("id" = u64, Path, description = "The node's ID")),
    responses(
        (status = 200, description = "The node gets replicas again", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the cluster has no majority", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn undrain(
    State(admin): State<Admin>,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, false).await
}

/// Removes a node permanently.
///
/// The node stops, and its data directory can never join the cluster again. If the node still has replicas, the request
/// is rejected unless `force=true`. With `force`, the replicas are rebuilt from the remaining ones. A removal
/// that would leave a partition without a live majority is always rejected.
///
/// The request succeeds only when the cluster no longer needs the node. Until then, the node is draining and can restart.
#[utoipa::path(delete, path = "/v1/nodes/{id}", tag = "operation",
    params(
        ("id" = u64, Path, description = "The node's ID"),
        ("force" = Option<bool>, Query, description = "Remove the node even if it still has replicas")
    ),
    responses(
        (status = 200, description = "The node was removed, by this request or an earlier one", body = NodeChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_node`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`holds_partitions`: drain the node first; `no_majority`: start the nodes that are down first; `last_node`: no other node can hold the replicas", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`removal_pending`: the replicas are still moving, so repeat the request; `unavailable`: the cluster has no majority", body = Problem, content_type = "application/problem+json")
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
    let name = label(&status, id);
    if is_member && held > 0 && !force {
        let detail = format!(
            "{name} may still have replicas of {held} of {} partitions: drain it first (hourmark drain {id}), or \
             add --force (force=true) if the node is lost",
            status.partitions.len()
        );
        return Err(Problem::new(StatusCode::CONFLICT, "holds_partitions", detail));
    }
    audit.begin(&format!("remove {}{}", audited(&status, id), if force { " by force" } else { "" }), false).await?;
    let missing = if is_member { admin.source.missing_for_removal(id).await } else { Vec::new() };
    if !missing.is_empty() {
        return Err(no_majority(&status, id, &missing));
    }
    match admin.source.remove_node(id).await {
        Ok(true) => Ok(Json(NodeChange { id: id.0, standing: NodeState::Left })),
        Ok(false) if is_member && has_other_active_node(&admin.source.status(), id) => {
            let detail = format!("{name} was not removed, because its draining was canceled");
            Err(Problem::new(StatusCode::CONFLICT, "holds_partitions", detail))
        }
        Ok(false) if is_member => Err(last_node(&status, id)),
        Ok(false) => Err(unknown_node(id)),
        Err(reason) => Err(match admin.source.pending_removal(id) {
            Some(pending) => {
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, "removal_pending", pending).retry_after(RETRY_AFTER)
            }
            None => Problem::unavailable(reason, RETRY_AFTER),
        }),
    }
}

async fn set_draining(admin: &Admin, audit: &Audit, id: NodeId, drains: bool) -> Result<Json<NodeChange>, Problem> {
    let status = admin.source.status();
    if status.nodes.iter().all(|node| node.id != id) {
        return Err(unknown_node(id));
    }
    let standing = if drains { NodeState::Draining } else { NodeState::Active };
    audit.begin(&format!("{} {}", if drains { "drain" } else { "stop draining" }, audited(&status, id)), false).await?;
    match admin.source.drain_node(id, drains).await {
        Ok(true) => Ok(Json(NodeChange { id: id.0, standing })),
        Ok(false) => Err(last_node(&status, id)),
        Err(reason) => Err(Problem::unavailable(reason, RETRY_AFTER)),
    }
}

fn node(path: Result<Path<String>, PathRejection>) -> Result<NodeId, Problem> {
    let Path(text) = path.map_err(|_| Problem::unreadable_path("id"))?;
    number("id", &text)?.map(NodeId).ok_or_else(|| unknown_node(text))
}

fn has_other_active_node(status: &Status, id: NodeId) -> bool {
    status.nodes.iter().any(|node| node.id != id && node.standing == cluster::NodeState::Active)
}

fn unknown_node(id: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_node", format!("the cluster has no node {id}"))
}

pub(super) fn label(status: &Status, id: NodeId) -> NodeLabel {
    NodeLabel { id, name: status.nodes.iter().find(|node| node.id == id).map(|node| node.name.clone()) }
}

/// Names a node as the audit record of its joining does.
fn audited(status: &Status, id: NodeId) -> String {
    let name = label(status, id).name.map(|name| format!(" ({name})"));
    format!("node {id}{}", name.unwrap_or_default())
}

fn no_majority(status: &Status, id: NodeId, missing: &[NodeId]) -> Problem {
    let missing: Vec<String> = missing.iter().map(|id| label(status, *id).to_string()).collect();
    let detail = format!(
        "removing {} would leave no live majority, because these nodes are not responding: {}. Nothing was changed. \
         Check that you named the right node, and start or replace the nodes that are down first",
        label(status, id),
        missing.join(", ")
    );
    Problem::new(StatusCode::CONFLICT, "no_majority", detail)
}

fn last_node(status: &Status, id: NodeId) -> Problem {
    let detail = format!("{} is the last node that can hold replicas: add another node first", label(status, id));
    Problem::new(StatusCode::CONFLICT, "last_node", detail)
}
