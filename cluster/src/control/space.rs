//! Keeps the log within its bound, by purging old entries of idle groups.
//!
//! One old entry of an idle group keeps every newer segment on the disk, so purging only the busy groups is not enough. A node checks about
//! once a second which groups keep a segment that is almost unused, or any old segment if the log is too large or the disk is full.
//!
//! The entries that the state machines of these groups hold durably are purged immediately. The remaining entries are reported to the
//! product ([`crate::Cluster::blocked_purges`]) and to the other nodes, because only a partition's leader can advance the durable state,
//! with a checkpoint.

use crate::log::Space;
use crate::node::Node;
use crate::partition::Replica;
use cluster_base::label::GroupLabel;
use cluster_base::{NodeId, Offset, PartitionId};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time between checks.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Does three things once per [`LOOK_INTERVAL`]: decides which groups this node may lead and accept writes for, purges the groups that keep
/// old segments, and drops the transfers that other nodes have abandoned.
pub async fn run(node: Arc<Node>) {
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let is_full = node.context.log.space() == Space::Full;
        let reports = node.reports.fresh(node.config().alive_timeout);
        let mut transfers = Vec::new();
        for replica in node.replicas() {
            let voters = replica.view().all_voters();
            // A leader with a full log cannot even append the erasure that would free space. A voter that still has its reserve can.
            let can_append = |voter: &NodeId| {
                reports.get(voter).is_some_and(|report| report.accepts_appends || node.reports.has_reserve(*voter))
            };
            let better = voters.iter().copied().filter(|voter| is_full && *voter != node.id() && can_append(voter));
            replica.inner.group.set_may_lead(better.clone().next().is_none());
            if replica.leading().is_some() {
                let successor =
                    better.filter(|voter| replica.is_caught_up(*voter)).max_by_key(|voter| node.has_space(*voter));
                transfers.extend(successor.map(|to| hand_over(&node, replica.clone(), to)));
            }

            // A peer without a recent report cannot help with a commit either.
            let peers = voters.iter().filter(|voter| **voter != node.id()).filter_map(|voter| reports.get(voter));
            let (with_room, full): (Vec<_>, Vec<_>) = peers.partition(|report| report.accepts_appends);
            let lacks_quorum = !full.is_empty() && 2 * (1 + with_room.len()) <= voters.len();
            replica.inner.lacks_quorum_with_room.store(lacks_quorum, Ordering::Relaxed);
            let exhausted =
                voters.iter().filter(|voter| **voter != node.id() && reports.contains_key(voter) && !can_append(voter));
            replica
                .inner
                .lacks_quorum_with_reserve
                .store(2 * exhausted.count() >= voters.len().max(1), Ordering::Relaxed);
        }
        for purge in node.wanted_purges() {
            if let Some(replica) = node.replica_of(purge.group) {
                replica.purge_soon(purge.upto.offset);
            }
        }
        node.donors.sweep().await;
        join_all(transfers).await;
    }
}

async fn hand_over(node: &Node, replica: Replica, to: NodeId) {
    let transferred = replica.inner.group.transfer(to).await;
    let (group, to) = (GroupLabel(replica.inner.group.id()), node.label(to));
    match transferred {
        Ok(()) => tracing::info!(%group, %to, "transferring leadership, because the disk is full"),
        Err(error) => tracing::debug!(%group, %to, %error, "leadership was not transferred"),
    }
}

impl Node {
    /// Returns [`Node::own_blocked_purges`], merged with the blocked purges that other nodes report for the partitions that this node
    /// leads.
    pub fn blocked_purges(&self) -> BTreeMap<PartitionId, Offset> {
        let mut blocked = self.own_blocked_purges();
        let reports = self.reports.fresh(self.config().alive_timeout);
        for (partition, upto) in reports.into_values().flat_map(|report| report.blocked_purges) {
            if self.leaderships.of(partition.into()).is_some() {
                let known = blocked.entry(partition).or_insert(upto);
                *known = upto.max(*known);
            }
        }
        blocked
    }
}
