//! `GET /v1/availability`: says whether writes and linearizable reads can work. It names no node and no app, so every reader may ask.

use super::state::Admin;
use axum::Json;
use cluster::Status;
use hourmark_auth::Permission;
use hourmark_server::api::{Access, Endpoint, Purpose, Reply, Tag, Verb, boxed};
use serde::Serialize;
use utoipa::ToSchema;

pub(super) const ROUTES: &[Endpoint<Admin>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/availability",
    access: Access::its_apps(Permission::Read).with(Purpose::Status),
    tag: Tag::Operation,
    id: "availability",
    summary: "Says whether every partition has a leader with a majority.",
    description: "The node responds from its own view of the cluster, without waiting for other nodes.",
    parameters: &[],
    payload: None,
    replies: &[Reply::json::<Availability>(200, "The outage, if there is one")],
    handler: |admin, _| boxed(availability(admin)),
}];

/// Whether the cluster can accept events, and can confirm the results of queries.
#[derive(Debug, Serialize, ToSchema)]
struct Availability {
    /// Null if every partition has a leader. Otherwise only queries with `consistency=local` can cover all apps.
    #[schema(required = true)]
    outage: Option<Outage>,
}

/// A lack of leaders, in English. The wording may change.
#[derive(Debug, Serialize, ToSchema)]
struct Outage {
    /// What has failed.
    #[schema(example = "2 of 3 nodes are down")]
    cause: String,
    /// What follows from it.
    #[schema(example = "new events are not accepted")]
    effect: &'static str,
}

async fn availability(admin: Admin) -> Json<Availability> {
    Json(Availability { outage: outage(&admin.source.status()) })
}

fn outage(Status { nodes, partitions, .. }: &Status) -> Option<Outage> {
    let leaderless = partitions.iter().filter(|partition| partition.leader.is_none()).count();
    let cause = match nodes.iter().filter(|node| !node.alive).count() {
        _ if leaderless == 0 => return None,
        0 => format!("{leaderless} of {} partitions without a leader", partitions.len()),
        1 => format!("1 of {} nodes is down", nodes.len()),
        down => format!("{down} of {} nodes are down", nodes.len()),
    };
    let effect = match leaderless == partitions.len() {
        true => "new events are not accepted",
        false => "new events for some apps are not accepted",
    };
    Some(Outage { cause, effect })
}
