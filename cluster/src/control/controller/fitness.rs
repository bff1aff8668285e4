//! Assesses how fit this node is to lead, for its reports.

use crate::log::Space;
use crate::node::Node;
use crate::partition::Replica;
use crate::status::Fitness;
use cluster_base::{GroupId, LogPosition};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Remembers the groups that this node leads and that have uncommitted entries.
#[derive(Default)]
pub struct Assessor {
    /// When each group was first seen waiting at its current commit position.
    waiting_since: BTreeMap<(GroupId, Option<LogPosition>), Instant>,
}

impl Assessor {
    /// Returns the current fitness. Call this method regularly, because it finds stalled groups by comparing with earlier calls.
    pub fn assess(&mut self, node: &Node) -> Fitness {
        let before = std::mem::take(&mut self.waiting_since);
        let mut stalled = Vec::new();
        for replica in node.replicas().iter().filter(|replica| replica.leading().is_some()) {
            let group = &replica.inner.group;
            let committed = replica.view().committed;
            let mut waited = without_majority_for(replica);
            // Followers whose disks hang or are full still respond to heartbeats.
            if group.log().state().last > committed {
                let key = (group.id(), committed);
                let since = before.get(&key).copied().unwrap_or_else(Instant::now);
                self.waiting_since.insert(key, since);
                waited = waited.max(since.elapsed());
            }
            if waited >= node.config().stall_timeout {
                stalled.push(group.id());
            }
        }
        Fitness { is_distant: is_distant(node), stalled, has_reserve: node.context.log.space() != Space::Full }
    }
}

fn without_majority_for(leader: &Replica) -> Duration {
    let needs_others = leader.view().all_voters().len() > 1;
    leader.inner.group.unacknowledged_for().filter(|_| needs_others).unwrap_or_default()
}

fn is_distant(node: &Node) -> bool {
    let members = node.state().members();
    let near = members.iter().filter(|member| node.responds_within(**member, node.config().heartbeat_interval));
    2 * near.count() <= members.len()
}
