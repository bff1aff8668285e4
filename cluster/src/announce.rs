//! Tells the other nodes where this one is now, and learns where they are.

use crate::ids::{GroupId, NodeId};
use crate::membership::command::Command;
use crate::membership::join::{self, Ask};
use crate::membership::state::State;
use crate::message;
use crate::node::Node;
use crate::steward;
use crate::transport::{Lane, Request};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time between two rounds, and how long each node may take to answer.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// While the metadata group has no leader, tells this node's address to those that it was told to join, and notes which nodes are there.
/// So nodes that have all moved find each other, which they must to elect a leader.
pub async fn find_others(node: Arc<Node>) {
    loop {
        sleep(ROUND_INTERVAL).await;
        if node.leader_of(GroupId::METADATA).is_some_and(|leader| node.is_alive(leader)) {
            return;
        }
        for address in node.config().join.iter().filter(|address| **address != node.address.cluster) {
            let here = Ask::Announce { cluster: node.cluster, id: node.id(), node: node.address.clone() };
            let answered = join::ask(node.environment(), address, &here, ROUND_INTERVAL).await;
            if let Ok((other, _)) = answered
                && other.cluster == node.cluster
                && other.node != node.id()
            {
                node.machine.note_address(other.node, address);
            }
        }
    }
}

/// Lets the other nodes say whether this one may run, before it votes or acks anything. Those that know of a newer state of its directory
/// refuse it. Returns the nodes that did not answer within a second.
pub async fn greet_others(node: &Arc<Node>) -> BTreeSet<NodeId> {
    let mut missing: BTreeSet<NodeId> = node.state().members();
    missing.remove(&node.id());
    greet(node, &mut missing).await;
    missing
}

async fn greet(node: &Arc<Node>, missing: &mut BTreeSet<NodeId>) {
    let deadline = Instant::now() + ROUND_INTERVAL;
    let answers = missing.iter().map(async |id| {
        let (kind, group, header) = (message::REPORT, GroupId::METADATA, steward::encode_report(node));
        let request = Request { kind, group, header, body: Vec::new() };
        let has_answered = node.transport().call(*id, Lane::Control, request, deadline).await.is_ok();
        // A node that speaks only version 1 of the handshake checks no lives, so its answer proves nothing.
        (has_answered && node.lives.knows_lives(*id)).then_some(*id)
    });
    for answered in join_all(answers).await.into_iter().flatten() {
        missing.remove(&answered);
    }
}

/// Waits until these nodes have answered, too. This node runs in a copy of its directory, which may be older than the node was: if so, some
/// of them know, and refuse it. A majority would not do: the one node that knows may be the one that is missing.
pub async fn hear_from_all(node: &Arc<Node>, mut missing: BTreeSet<NodeId>) {
    let mut last_logged = None;
    while !missing.is_empty() {
        let names = missing.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        let reason = format!(
            "its data directory was copied or restored, and node {names} has not said yet whether the node has run since. If that node \
             is lost, and this copy is the newest, start with --restored"
        );
        node.host().starting(&reason);
        if last_logged.as_ref() != Some(&reason) {
            tracing::warn!(%reason, "this node waits");
            last_logged = Some(reason);
        }
        sleep(ROUND_INTERVAL).await;
        greet(node, &mut missing).await;
    }
}

/// Updates this node's name and addresses in the metadata whenever they are wrong there: the node has moved, or a copy of it has announced
/// itself elsewhere.
pub async fn announce(node: Arc<Node>) {
    let mut states = node.machine.watch();
    let is_known = |state: &Arc<State>| state.nodes.get(&node.id()).is_none_or(|known| known.address == node.address);
    while states.wait_for(|state| !is_known(state)).await.is_ok() {
        let command = Command::UpdateNode { id: node.id(), node: node.address.clone() };
        let outcome = steward::propose_until_decided(&node, &command).await;
        tracing::info!(?outcome, "told the cluster where this node is now");
        sleep(ROUND_INTERVAL).await;
    }
}
