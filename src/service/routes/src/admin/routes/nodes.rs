//! The routes that drain and remove nodes.

use super::number;
use super::state::{Admin, RETRY_AFTER};
use axum::Json;
use axum::http::StatusCode;
use cluster::label::NodeLabel;
use cluster::{NodeId, Status};
use hourmark_admin_api::{NodeChange, NodeState};
use hourmark_server::access::Audit;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, PathValues, Reply, Tag, Verb, boxed};
use hourmark_server::http::Problem;

const ID: Parameter = Parameter::number("id", "The node's ID").with_format("int64").in_path();
const FORCE: Parameter = Parameter::flag("force", "Remove the node even if it still has replicas");

pub(super) const ROUTES: &[Endpoint<Admin>] = &[
    Endpoint {
        verb: Verb::Put,
        path: "/v1/nodes/{id}/drain",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "drain",
        summary: "Moves all replicas of a node to other nodes.",
        description: "The node stays in the cluster and keeps serving requests. Draining is complete when `GET \
                      /v1/cluster` no longer\n\
                      lists the node in the `voters` or `learners` of any partition.",
        parameters: &[ID],
        payload: None,
        replies: &[
            Reply::json::<NodeChange>(200, "Draining has started, and the node gets no new replicas"),
            BAD_PARAMETER,
            Reply::problem(404, "`unknown_node`"),
            Reply::problem(409, "`last_node`: no other node can hold the replicas"),
            Reply::problem(503, "`unavailable`: the cluster has no majority"),
        ],
        handler: |admin, request| boxed(drain(admin, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/nodes/{id}/drain",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "undrain",
        summary: "Cancels the draining of a node, so that the node gets replicas again.",
        description: "",
        parameters: &[ID],
        payload: None,
        replies: &[
            Reply::json::<NodeChange>(200, "The node gets replicas again"),
            BAD_PARAMETER,
            Reply::problem(404, "`unknown_node`"),
            Reply::problem(503, "`unavailable`: the cluster has no majority"),
        ],
        handler: |admin, request| boxed(undrain(admin, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/nodes/{id}",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "remove",
        summary: "Removes a node permanently.",
        description: "The node stops, and its data directory can never join the cluster again. If the node still has \
                      replicas, the request\n\
                      is rejected unless `force=true`. With `force`, the replicas are rebuilt from the remaining \
                      ones. A removal\n\
                      that would leave a partition without a live majority is always rejected.\n\n\
                      The request succeeds only when the cluster no longer needs the node. Until then, the node is \
                      draining and can restart.",
        parameters: &[ID, FORCE],
        payload: None,
        replies: &[
            Reply::json::<NodeChange>(200, "The node was removed, by this request or an earlier one"),
            BAD_PARAMETER,
            Reply::problem(404, "`unknown_node`"),
            Reply::problem(
                409,
                "`holds_partitions`: drain the node first; `no_majority`: start the nodes that are down first; \
                 `last_node`: no other node can hold the replicas",
            ),
            Reply::problem(
                503,
                "`removal_pending`: the replicas are still moving, so repeat the request; `unavailable`: the cluster \
                 has no majority",
            ),
        ],
        handler: |admin, request| boxed(remove(admin, request.into())),
    },
];

async fn drain(admin: Admin, Incoming { audit, path, .. }: Incoming) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, true).await
}

async fn undrain(admin: Admin, Incoming { audit, path, .. }: Incoming) -> Result<Json<NodeChange>, Problem> {
    set_draining(&admin, &audit, node(path)?, false).await
}

async fn remove(admin: Admin, Incoming { audit, path, parameters, .. }: Incoming) -> Result<Json<NodeChange>, Problem> {
    let id = node(path)?;
    let force = parameters.read_known()?.flag(&FORCE)?;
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

fn node(path: PathValues) -> Result<NodeId, Problem> {
    let text = path.get(&ID)?;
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
