//! The requests with which a client manages a source of any kind.

use super::actor::{Actor, mark_outcome, may_try_again};
use crate::coverage;
use crate::invariants::Violation;
use serde_json::Value;

/// The source's server may be down, and a node may not have learned of the source or of the feature level yet.
const RETRIED_CODES: [&str; 3] = ["kafka_failed", "prometheus_failed", "no_such_source"];

/// A source, as its administrator sees it.
pub(super) struct ManagedSource {
    name: &'static str,
    /// The node that ran the reader at the last poll that found one.
    node: Option<u64>,
}

impl ManagedSource {
    pub(super) fn new(name: &'static str) -> ManagedSource {
        ManagedSource { name, node: None }
    }

    /// Sends a change to any node, once. Returns whether it has succeeded.
    pub(super) async fn send(&self, actor: &mut Actor, method: &str, action: &str, body: String) -> bool {
        let host = actor.any_host();
        let path = format!("/v1/sources/{}{action}", self.name);
        let sent = actor.client.send(&host, method, &path, &[("content-type", "application/json")], body).await;
        let Ok(response) = sent else { return false };
        mark_outcome(&actor.client, "order", || format!("{method} {path} {}", response.status));
        let code = response.body["code"].as_str().unwrap_or_default();
        // For a node whose clock is behind, the start of a history is in the future.
        let is_too_early = response.body["parameter"] == "from" && actor.shared.plan.clock_error_ms() > 0;
        if response.status != 200 && !may_try_again(response.status) && !RETRIED_CODES.contains(&code) && !is_too_early
        {
            let detail = format!("{method} {path} returned {} {}", response.status, response.body);
            actor.shared.report(Err(Violation::new("receipts-stable", detail)));
        }
        response.status == 200
    }

    /// Asks any node to resume the source, once.
    pub(super) async fn resume(&self, actor: &mut Actor) {
        if self.send(actor, "POST", "/resume", String::new()).await {
            coverage::reached("source_resumed");
        }
    }

    /// Returns the source as any node lists it, or null if the node does not. The source must never stop.
    pub(super) async fn poll(&mut self, actor: &mut Actor) -> Value {
        let host = actor.any_host();
        let Ok(response) = actor.client.get(&host, "/v1/sources").await else { return Value::Null };
        let mut sources = response.body["sources"].as_array().into_iter().flatten();
        let source = sources.find(|source| source["name"] == self.name).cloned().unwrap_or_default();
        if let Some(node) = source["node"].as_u64()
            && self.node.replace(node).is_some_and(|earlier| earlier != node)
        {
            coverage::reached("source_moved");
        }
        if source["state"] == "retrying" {
            coverage::reached("source_retried");
        }
        if source["state"] == "stopped" {
            let detail = format!("the source has stopped, although its server has all its data: {}", source["error"]);
            actor.shared.report(Err(Violation::new("serves-again", detail)));
        }
        source
    }
}
