//! A client that reaches the first node while that runs without its disk. Once the node knows of the real cluster, it must not answer for it.

use super::actor::Actor;
use crate::coverage;
use crate::invariants::Violation;
use crate::node_start::{EMPTY_NODE_PORT, node_name};

const REQUESTS: [(&str, &str); 4] =
    [("GET", "/v1/top"), ("GET", "/v1/digest"), ("GET", "/v1/settings"), ("DELETE", "/v1/apps/app-0")];

/// Runs until the load ends.
pub(super) async fn run(mut actor: Actor) {
    actor.shared.begun().await;
    let (client, host) = (actor.client.with_port(EMPTY_NODE_PORT), node_name(1));
    let knows = async || {
        let response = client.get(&host, "/readyz").await;
        response
            .is_ok_and(|response| response.body["detail"].as_str().is_some_and(|text| text.contains("another cluster")))
    };
    for (method, path) in REQUESTS.into_iter().cycle() {
        if actor.shared.has_ended.get() {
            return;
        }
        if knows().await
            && let Ok(response) = client.send(&host, method, path, &[], String::new()).await
            && knows().await
        {
            coverage::reached("empty_node_refused");
            if response.status != 503 {
                let detail = format!("{host} has an empty directory, but {method} {path} returned {}", response.status);
                actor.shared.report(Err(Violation::new("fresh-reads", detail)));
            }
        }
        actor.pause().await;
    }
}
