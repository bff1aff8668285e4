//! Changes the replication factor, and reports the progress of the replicas and which zones the cluster could lose.

use crate::control::removal::{POLL_INTERVAL, decide};
use crate::membership::command::Command;
use crate::node::Node;
use crate::partition::AppendError;
use crate::status::PartitionStatus;
use cluster_base::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};

/// The replicas of a cluster, as one node knows them.
#[derive(Debug, Clone, Default)]
pub struct Replication {
    /// The partitions that have exactly the replicas that they should have, all in sync.
    pub settled: usize,
    /// The zones of the members, by name.
    pub zones: BTreeMap<String, Zone>,
}

/// A zone.
#[derive(Debug, Clone, Default)]
pub struct Zone {
    /// The members in the zone.
    pub nodes: Vec<NodeId>,
    /// Whether every partition and the metadata have a majority of live voters in other zones.
    pub survives_loss: bool,
}

/// The result of a request for another replication factor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FactorChange {
    /// The factor has changed, and the replicas will follow.
    Decided,
    /// The factor was not lowered, because these nodes hold replicas and do not respond.
    Missing(Vec<NodeId>),
    /// Another change came first.
    Outdated,
}

pub fn describe(node: &Node) -> Replication {
    let (state, partitions) = (node.state(), node.status().partitions);
    let placement = state.next_placement().unwrap_or_default();
    let is_settled = |partition: &&PartitionStatus| {
        let wanted = BTreeSet::from_iter(placement.get(&partition.id).into_iter().flatten());
        partition.learners.is_empty()
            && [&partition.voters, &partition.replicas].iter().all(|nodes| BTreeSet::from_iter(*nodes) == wanted)
    };
    let mut groups = node.replica_of(GroupId::METADATA).map(|replica| replica.view().voters).unwrap_or_default();
    groups.extend(partitions.iter().map(|partition| partition.voters.iter().copied().collect()));
    let mut zones = BTreeMap::<String, Zone>::new();
    for (id, name) in state.members().iter().filter_map(|id| state.zones.0.get_key_value(id)) {
        zones.entry(name.clone()).or_default().nodes.push(*id);
    }
    for Zone { nodes, survives_loss } in zones.values_mut() {
        let remains = |id: &&NodeId| node.is_alive(**id) && !nodes.contains(id);
        *survives_loss = groups.iter().all(|voters| 2 * voters.iter().filter(remains).count() > voters.len());
    }
    Replication { settled: partitions.iter().filter(is_settled).count(), zones }
}

/// Changes the replication factor. Lowering the factor requires a response from all nodes with replicas. The placement does not know which
/// nodes are alive, and could otherwise keep the replicas of dead nodes and drop the live replicas.
pub async fn change_factor(node: &Node, from: u8, to: u8, deadline: Instant) -> Result<FactorChange, AppendError> {
    let missing = if to < from { silent_holders(node).await } else { Vec::new() };
    if !missing.is_empty() {
        return Ok(FactorChange::Missing(missing));
    }
    let is_decided = decide(node, &Command::SetReplicationFactor { from, to }, deadline).await?;
    Ok(if is_decided { FactorChange::Decided } else { FactorChange::Outdated })
}

/// Returns the nodes that hold replicas and do not respond. Only responses after the call count, because a node that died a moment ago
/// still counts as alive.
async fn silent_holders(node: &Node) -> Vec<NodeId> {
    let called = Instant::now();
    let mut silent: BTreeSet<NodeId> = node.state().placement.values().flatten().copied().collect();
    while !silent.is_empty() && called.elapsed() < node.config().alive_timeout {
        sleep(POLL_INTERVAL).await;
        silent.retain(|id| *id != node.id() && node.transport().last_answered(*id) < Some(called));
    }
    silent.into_iter().collect()
}
