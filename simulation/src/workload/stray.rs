//! A client that reaches the first node while that runs without its disk. Once the node has stored that the real cluster has called it, the
//! node must not respond for that cluster, also after a restart.

use super::actor::Actor;
use crate::coverage;
use crate::invariants::Violation;
use crate::node_start::{EMPTY_NODE_PORT, node_name};

const REQUESTS: [(&str, &str); 6] = [
    ("GET", "/readyz"),
    ("GET", "/v1/top"),
    ("POST", "/v1/events"),
    ("GET", "/v1/digest"),
    ("GET", "/v1/settings"),
    ("DELETE", "/v1/apps/app-0"),
];

/// Runs until the load ends.
pub(super) async fn run(mut actor: Actor) {
    actor.shared.begun().await;
    let (client, host) = (actor.client.with_port(EMPTY_NODE_PORT), node_name(1));
    for (method, path) in REQUESTS.into_iter().cycle() {
        if actor.shared.has_ended.get() {
            return;
        }
        if actor.shared.is_stray_warned()
            && let Ok(response) = client.send(&host, method, path, &[], String::new()).await
        {
            coverage::reached("empty_node_refused");
            if response.status != 503 {
                let detail = format!("{host} has an empty directory, but {method} {path} returned {}", response.status);
                actor.shared.report(Err(Violation::new("kept-out", detail)));
            }
        }
        actor.pause().await;
    }
}
