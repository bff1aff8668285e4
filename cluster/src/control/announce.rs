//! Announces this node's current address to the other nodes, and learns their addresses.

use crate::control::controller;
use crate::membership::command::{Command, Outcome};
use crate::membership::join::{self, JoinRequest, JoinResponse};
use crate::membership::state::State;
use crate::node::Node;
use cluster_base::GroupId;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The interval between two rounds, and how long each node may take to respond.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// While the metadata group has no leader, sends this node's address to the addresses in `--join`, and records which nodes respond there.
/// This lets nodes that have all moved find each other, so that they can elect a leader.
pub async fn find_others(node: Arc<Node>) {
    loop {
        sleep(ROUND_INTERVAL).await;
        if node.leader_of(GroupId::METADATA).is_some_and(|leader| node.is_alive(leader)) {
            return;
        }
        for address in node.config().join.iter().filter(|address| **address != node.address.cluster) {
            let here = JoinRequest::Announce { cluster: node.cluster, id: node.id(), node: node.address.clone() };
            let answered = join::ask(node.environment(), node.transport().gate(), address, &here, ROUND_INTERVAL).await;
            if let Ok((other, _)) = answered
                && other.cluster == node.cluster
                && other.node != node.id()
            {
                node.machine.note_address(other.node, address);
            }
        }
    }
}

/// Updates this node's name and addresses in the metadata whenever the metadata is wrong. This happens when the node has moved, or when a
/// copy of the node has announced another address.
pub async fn announce(node: Arc<Node>) {
    let mut states = node.machine.watch();
    let is_known = |state: &Arc<State>| state.nodes.get(&node.id()).is_none_or(|known| known.address == node.address);
    while states.wait_for(|state| !is_known(state)).await.is_ok() {
        let command = Command::UpdateNode { id: node.id(), node: node.address.clone() };
        let outcome = tokio::select! {
            biased;
            outcome = controller::propose_until_decided(&node, &command) => outcome,
            never = learn_addresses(&node) => match never {},
        };
        match outcome {
            Outcome::Refused => {
                tracing::info!("cannot update this node's addresses, because it was removed from the cluster")
            }
            _ => tracing::info!("updated this node's name and addresses in the cluster metadata"),
        }
        sleep(ROUND_INTERVAL).await;
    }
}

/// Updates this node's zone in the metadata whenever the metadata is wrong.
pub async fn announce_zone(node: Arc<Node>) {
    let mut states = node.machine.watch();
    let zone = node.host().zone().map(str::to_owned);
    let is_due = |state: &Arc<State>| state.zones.0.get(&node.id()) != zone.as_ref();
    while states.wait_for(is_due).await.is_ok() {
        controller::propose_until_decided(&node, &Command::SetZone { id: node.id(), zone: zone.clone() }).await;
        match &zone {
            Some(zone) => tracing::info!(zone, "updated this node's zone in the cluster metadata"),
            None => tracing::warn!("this node no longer has a zone; if that is unintended, restart it with --zone"),
        }
        sleep(ROUND_INTERVAL).await;
    }
}

/// Asks the reachable nodes for the addresses of the unreachable nodes. If the metadata leader has moved too, the leader and this node do
/// not know each other's address, and only a third node can help.
async fn learn_addresses(node: &Node) -> Infallible {
    let question = JoinRequest::Nodes { cluster: node.cluster };
    loop {
        sleep(ROUND_INTERVAL).await;
        for (_, _, address) in
            node.known_nodes().into_iter().filter(|(id, ..)| *id != node.id() && node.is_reached(*id))
        {
            if let Ok((_, JoinResponse::Nodes(others))) =
                join::ask(node.environment(), node.transport().gate(), &address, &question, ROUND_INTERVAL).await
            {
                let missing = others.iter().filter(|(id, ..)| !node.is_reached(*id));
                missing.for_each(|(id, _, address)| node.machine.note_address(*id, address));
            }
        }
    }
}
