//! Balances partition leadership across the nodes: chooses the transfers, requests them, and serves these requests.

use crate::membership::placement::{self, Led};
use crate::membership::readiness::Readiness;
use crate::node::Node;
use crate::status::Report;
use crate::transport::{Lane, Reply, Request, Response};
use crate::{envelope, message};
use cluster_base::{NodeId, NodeState, PartitionId};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// The most leadership transfers at a time. This is enough to balance a small cluster in one round, and too few to stall a large cluster.
const HANDOVERS_MAX: usize = 8;

/// A request to a leader to hand a partition over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct HandOver {
    to: NodeId,
}

/// Requests leadership transfers, to balance the number of partitions that each node leads. Also relieves a leader that has a full disk, is
/// far from the other nodes, or should hold no partitions.
pub(super) async fn balance(node: &Arc<Node>, reports: &BTreeMap<NodeId, Report>, readiness: &Readiness) {
    let state = node.state();
    let is_active = |id: NodeId| state.node_state(id) == NodeState::Active;
    let are_all_distant = reports.keys().all(|id| !is_active(*id) || node.reports.is_distant(*id));
    let takes = |id: NodeId| is_active(id) && (are_all_distant || !node.reports.is_distant(id));
    // After this time, a leader knows which voters are down, and a voter that is too slow has fallen behind.
    let (ready_for, now) = (2 * node.config().alive_timeout, Instant::now());
    let keeps_up = |partition, id| {
        readiness.has_lasted(partition, id, ready_for, now) || cluster_base::planted::has("hands-over-blindly")
    };
    let handovers = handovers(reports, takes, keeps_up);
    join_all(handovers.into_iter().map(|(partition, from, to)| request_handover(node, partition, from, to))).await;
}

async fn request_handover(node: &Arc<Node>, partition: PartitionId, from: NodeId, to: NodeId) {
    tracing::info!(%partition, from = %node.label(from), to = %node.label(to), "requesting a leadership transfer");
    if from == node.id() {
        node.hand_over(partition, to).await;
        return;
    }
    let header = envelope::encode(&HandOver { to });
    let request = Request { kind: message::HAND_OVER, group: partition.into(), header, body: Vec::new() };
    let deadline = Instant::now() + node.config().stall_timeout;
    if let Err(error) = node.transport().call(from, Lane::Control, request, deadline).await {
        tracing::debug!(%partition, %from, %error, "cannot reach the leader");
    }
}

/// Chooses the next leadership transfers. `takes` says whether a node should hold and lead partitions. `keeps_up` says whether a voter has
/// been ready to lead a partition for long enough.
pub(super) fn handovers(
    reports: &BTreeMap<NodeId, Report>,
    takes: impl Fn(NodeId) -> bool,
    keeps_up: impl Fn(PartitionId, NodeId) -> bool,
) -> Vec<(PartitionId, NodeId, NodeId)> {
    let may_lead = |node: &NodeId| takes(*node) && reports.get(node).is_some_and(|report| report.accepts_appends);
    let mut led = BTreeMap::new();
    let all = reports.iter().flat_map(|(node, report)| report.led.iter().map(move |led| (*node, led)));
    let mut terms = BTreeMap::new();
    for (leader, report) in all {
        let ready: BTreeSet<NodeId> = report.caught_up.iter().copied().filter(may_lead).collect();
        let relieved = ready.iter().find(|_| !may_lead(&leader));
        if let Some(to) = relieved {
            return vec![(report.partition, leader, *to)];
        }
        // For a moment, two nodes may both report that they lead a partition. The report with the later term wins.
        if terms.get(&report.partition).is_none_or(|term| *term < report.term) {
            terms.insert(report.partition, report.term);
            let ready = ready.into_iter().filter(|id| *id == leader || keeps_up(report.partition, *id)).collect();
            led.insert(report.partition, Led { leader, ready });
        }
    }
    placement::handovers(led, HANDOVERS_MAX)
}

impl Node {
    /// Serves the controller's request to hand a partition over.
    pub async fn serve_hand_over(self: Arc<Self>, request: Request, reply: Reply) {
        if let (Ok(handover), Some(partition)) =
            (envelope::decode::<HandOver>(&request.header), request.group.partition())
        {
            self.hand_over(partition, handover.to).await;
            reply.send(Response::default());
        }
    }

    /// Transfers the leadership of a partition to `to`. Does nothing unless this node leads, and `to` is a caught-up voter with free space.
    async fn hand_over(&self, partition: PartitionId, to: NodeId) {
        let Some(replica) = self.replica_of(partition.into()).filter(|replica| replica.leading().is_some()) else {
            return;
        };
        let view = replica.view();
        let may_take =
            to != self.id() && view.voters.len() == 1 && view.all_voters().contains(&to) && self.has_space(to);
        if may_take
            && replica.is_caught_up(to)
            && let Err(error) = replica.inner.group.transfer(to).await
        {
            tracing::debug!(%partition, %to, %error, "leadership was not transferred");
        }
    }
}
