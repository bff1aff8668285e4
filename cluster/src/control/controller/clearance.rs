//! Keeps a leader from dropping a replica until the remaining replicas have been read and found intact.
//!
//! Raft knows only that a replica has all entries. The replica's stored state may have been corrupted since, and the dropped copy may be
//! the last good copy.

use crate::node::Node;
use cluster_base::environment::Backoff;
use cluster_base::{NodeId, PartitionId};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How long a successful check stays valid. The change follows immediately, unless the members have changed during the check.
const VALID_FOR: Duration = Duration::from_secs(10);

/// The pause after a failed check grows, because each check reads all files of the nodes that stay.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// What the leader of one partition has learned from its checks.
pub struct Clearance {
    /// The replicas that were found intact, and the time of the check.
    granted: Option<(BTreeSet<NodeId>, Instant)>,
    pauses: Backoff,
    next_check: Instant,
    /// Why the last check has failed.
    pub objection: Option<String>,
}

impl Clearance {
    pub fn new() -> Clearance {
        Clearance {
            granted: None,
            pauses: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            next_check: Instant::now(),
            objection: None,
        }
    }

    /// Returns whether all replicas except `staying` may be dropped now.
    pub fn allows(&self, staying: &BTreeSet<NodeId>) -> bool {
        self.granted.as_ref().is_some_and(|(whole, at)| whole == staying && at.elapsed() < VALID_FOR)
    }

    /// Checks the replicas in `staying`, unless a check has just failed. Returns whether the replicas in `dropped` may be dropped.
    pub async fn request(
        &mut self,
        node: &Node,
        partition: PartitionId,
        staying: &BTreeSet<NodeId>,
        dropped: &BTreeSet<NodeId>,
    ) -> bool {
        if Instant::now() < self.next_check {
            return false;
        }
        let Some((holder, why)) = obstacle(node, partition, staying, dropped).await else {
            *self = Clearance { granted: Some((staying.clone(), Instant::now())), ..Clearance::new() };
            return true;
        };
        tracing::warn!(%partition, node = %node.label(holder), "keeping a replica for now, because one that stays {why}");
        let dropped = Vec::from_iter(dropped.iter().map(|id| node.label(*id).to_string())).join(", ");
        let holder = node.label(holder);
        self.objection = Some(format!(
            "partition {partition} keeps its replica on {dropped}, because the replica on {holder} {why}"
        ));
        self.next_check = Instant::now() + self.pauses.next_wait();
        false
    }
}

/// Returns whether node `id`, which may be this node, accepts writes.
pub fn has_room(node: &Node, id: NodeId) -> bool {
    if id == node.id() { node.context.log.accepts_appends() } else { node.has_space(id) }
}

/// Returns a remaining replica that cannot stand in for the dropped replicas, and the reason.
async fn obstacle(
    node: &Node,
    partition: PartitionId,
    staying: &BTreeSet<NodeId>,
    dropped: &BTreeSet<NodeId>,
) -> Option<(NodeId, &'static str)> {
    let is_there = |id: &NodeId| *id == node.id() || node.is_alive(*id);

    // If the dropped replicas have full disks too, dropping these replicas blocks no further writes, and frees space.
    let full: Vec<NodeId> = staying.iter().copied().filter(|id| is_there(id) && !has_room(node, *id)).collect();
    if 2 * full.len() >= staying.len() && dropped.iter().any(|id| has_room(node, *id)) {
        return full.first().map(|id| (*id, "has a full disk"));
    }

    // Replacing a dead node must not wait for another dead node, because neither copy can be read.
    let drops_live_copy = dropped.iter().any(is_there);
    let needed = staying.iter().copied().filter(|id| drops_live_copy || is_there(id));
    let checks = needed.map(|id| async move { (id, is_there(&id) && node.host().is_whole(partition, id).await) });
    let (id, _) = join_all(checks).await.into_iter().find(|(_, is_whole)| !is_whole)?;
    Some((id, "is damaged or cannot be checked"))
}
