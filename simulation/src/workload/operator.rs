//! The operator: drains and removes nodes, and changes the replication factor, through the public HTTP API.

use super::actor::{Actor, mark_outcome, may_try_again};
use super::shared::Order;
use crate::coverage;
use crate::invariants::Violation;
use crate::node_start::node_name;
use serde_json::Value;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

/// Pause between two looks at how far a node is.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Carries orders out until the run ends: a node may stop for good after the last fault, too.
pub(super) async fn run(mut actor: Actor) -> Infallible {
    actor.shared.begun().await;
    loop {
        let order = actor.shared.orders.borrow_mut().pop_front();
        match order {
            Some(order) => {
                actor.shared.running.update(|running| running + 1);
                carry_out(&mut actor, order).await;
                actor.shared.running.update(|running| running - 1);
            }
            None => sleep(LOOK_EVERY).await,
        }
    }
}

async fn carry_out(actor: &mut Actor, order: Order) {
    match order {
        Order::Drain(number) => {
            let Some(id) = id_of(actor, number).await else { return };
            send_order(actor, "PUT", &format!("/v1/nodes/{id}/drain")).await;
            coverage::reached("node_drained");
        }
        Order::Undrain(number) => {
            let Some(id) = id_of(actor, number).await else { return };
            send_order(actor, "DELETE", &format!("/v1/nodes/{id}/drain")).await;
        }
        Order::Remove(number) => {
            let Some(id) = id_of(actor, number).await else { return };
            send_order(actor, "PUT", &format!("/v1/nodes/{id}/drain")).await;
            // It may stop from now on: a request that got no answer may have removed it.
            actor.shared.leaving.borrow_mut().insert(number);
            while send_order(actor, "DELETE", &format!("/v1/nodes/{id}")).await != 200 {
                sleep(LOOK_EVERY).await;
            }
            coverage::reached("node_removed");
            actor.shared.lost.borrow_mut().push(number);
        }
        Order::ForceAway(number) => {
            let Some(id) = id_of(actor, number).await else { return };
            send_order(actor, "DELETE", &format!("/v1/nodes/{id}?force=true")).await;
            coverage::reached("node_forced_away");
        }
        Order::SetFactor(factor) => {
            if send_order(actor, "PUT", &format!("/v1/replication?factor={factor}")).await == 200 {
                coverage::reached("replication_factor_changed");
                if actor.shared.plan.world.zones > 0 && actor.shared.retains_events.get() {
                    coverage::reached("factor_changed_in_zones");
                }
            }
        }
    }
}

/// The id of a node in the cluster; `None` if it is no member.
pub(super) async fn id_of(actor: &mut Actor, number: u64) -> Option<u64> {
    loop {
        let host = actor.any_host();
        if let Ok(answer) = actor.client.get(&host, "/v1/cluster").await
            && answer.status == 200
        {
            let nodes = answer.body["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
            return nodes.iter().find(|node| node["name"] == node_name(number)).and_then(|node| node["id"].as_u64());
        }
        actor.back_off().await;
    }
}

/// Repeats a request until a node has carried it out or refuses it for good; returns the status.
pub(super) async fn send_order(actor: &mut Actor, method: &str, path: &str) -> u16 {
    loop {
        let host = actor.any_host();
        match actor.client.send(&host, method, path, &[], String::new()).await {
            // A removal that would leave no live majority succeeds once the other nodes are back.
            Ok(answer) if code(&answer.body) == "no_majority" => actor.back_off().await,
            Ok(answer) if matches!(answer.status, 200 | 404 | 409) => {
                mark_outcome(&actor.client, "order", || {
                    format!("{method} {path} {} {}", answer.status, code(&answer.body))
                });
                return answer.status;
            }
            Ok(answer) if !may_try_again(answer.status) => {
                let detail = format!("{method} {path} returned {} {}", answer.status, answer.body);
                actor.shared.report(Err(Violation::new("serves-again", detail)));
                actor.back_off().await;
            }
            _ => actor.back_off().await,
        }
    }
}

fn code(body: &Value) -> &str {
    body["code"].as_str().unwrap_or_default()
}
