//! The reports that each node sends to all other nodes: when they are sent, and how they are encoded.

use super::fitness::Assessor;
use super::ticks;
use crate::config::Build;
use crate::membership::state;
use crate::node::Node;
use crate::status::{Applied, Fitness, Progress, Report};
use crate::transport::{CallError, Lane, Request, Response};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::{GroupId, NodeId, NodeState};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the report of a leadership change is delayed, to batch further changes. After an election, one node may lead many partitions.
const REPORT_DEBOUNCE: Duration = Duration::from_millis(20);

/// Reports the partitions that this node leads to the other nodes, at each interval and soon after a change. Nodes without a
/// replica of a partition have no other way to learn its leader. Each response has the time on the responding node's clock.
pub async fn report(node: Arc<Node>) {
    let mut ticks = ticks(node.config().report_interval);
    let mut replies = FuturesUnordered::new();
    let mut clocks: BTreeMap<NodeId, (Instant, Duration)> = BTreeMap::new();
    let mut assessor = Assessor::default();
    let (mut led, mut is_soon) = (node.leaderships.partitions(), false);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                is_soon = false;
                // Keep the clock readings of the previous round, so that the first response of this round does not decide alone.
                clocks.retain(|_, (at, _)| at.elapsed() < 2 * node.config().report_interval);
                let fitness = assessor.assess(&node);
                replies.extend(send_reports(&node, &fitness));
                node.reports.note_fitness(node.id(), fitness);
            }
            Ok(()) = led.changed(), if !is_soon => {
                is_soon = true;
                ticks.reset_after(REPORT_DEBOUNCE);
            }
            Some((peer, round_trip, reply)) = replies.next() => {
                let Ok(reply) = reply else { continue };
                node.round_trips.note(peer, round_trip);
                let Ok(clock_ms) = envelope::decode(&reply.header) else { continue };
                clocks.insert(peer, (Instant::now(), Duration::from_millis(clock_ms)));
                let members = clock_witnesses(&node);
                clocks.retain(|peer, _| members.contains(peer));
                if !clocks.is_empty() {
                    let clocks = clocks.values().map(|(at, clock)| *clock + at.elapsed());
                    node.environment().clock.compare(clocks.collect(), members.len());
                }
            }
        }
    }
}

/// Returns the nodes of which a majority must confirm a time.
///
/// Dead nodes must not keep the live nodes from being a majority, or a few crashed replacements would stop all expiry. So a dead node
/// counts only until its replicas are given to other nodes, and only if it votes in the metadata group, whose voters are a stable core of
/// the cluster.
fn clock_witnesses(node: &Node) -> BTreeSet<NodeId> {
    let state = node.state();
    let voters = node.replica_of(GroupId::METADATA).map(|replica| replica.view().all_voters()).unwrap_or_default();
    // With fewer than three voters, a single clock could be their majority.
    let is_core = |id: NodeId| state.node_state(id) != NodeState::Away && (voters.len() < 3 || voters.contains(&id));
    node.expected_members().into_iter().filter(|id| *id == node.id() || node.is_alive(*id) || is_core(*id)).collect()
}

/// Encodes this node's report, followed by how far its log is durable, its cluster address, build, progress, metadata versions and fitness.
fn encode_report(node: &Node, fitness: &Fitness) -> Bytes {
    let (log, build) = (node.context.log.synced(), &node.config().build);
    let state = node.state();
    let applied = Applied { placement_version: state.placement_version, settings_revision: state.features.revision };
    envelope::encode(&(
        node.report(),
        log,
        &node.address.cluster,
        build,
        node.progress(),
        applied,
        fitness,
        fitness.has_reserve,
    ))
}

/// Decodes the fitness in a report. Older builds send no fitness, and count as fit.
pub fn decode_fitness(header: &[u8]) -> Fitness {
    if let Ok((.., fitness, has_reserve)) =
        envelope::decode::<(Report, u64, String, Build, Progress, Applied, Fitness, bool)>(header)
    {
        return Fitness { has_reserve, ..fitness };
    }
    let parts = envelope::decode::<(Report, u64, String, Build, Progress, Applied, Fitness)>(header);
    parts.map(|(.., fitness)| fitness).unwrap_or_default()
}

/// Decodes which versions of the metadata the sender of a report has applied.
pub fn decode_applied(header: &[u8]) -> Option<Applied> {
    envelope::decode::<(Report, u64, String, Build, Progress, Applied)>(header).ok().map(|(.., applied)| applied)
}

/// Decodes the output of [`encode_report`]. Older builds send and read only the first parts.
pub fn decode_report(header: &[u8]) -> io::Result<(Report, u64, String, Build, Option<Progress>)> {
    if let Ok((report, log, address, build, progress)) = envelope::decode(header) {
        return Ok((report, log, address, build, Some(progress)));
    }
    if let Ok((report, log, address, build)) = envelope::decode(header) {
        return Ok((report, log, address, build, None));
    }
    envelope::decode(header).map(|report| (report, 0, String::new(), Build::default(), None))
}

/// Sends the report to every other node. This also keeps the connections open, and measures their round trips.
fn send_reports(
    node: &Node,
    fitness: &Fitness,
) -> Vec<impl Future<Output = (NodeId, Duration, Result<Response, CallError>)> + use<>> {
    let header = encode_report(node, fitness);
    let sent_at = Instant::now();
    let deadline = sent_at + node.config().stall_timeout;
    // A removed node needs the reports to learn that it was removed.
    let is_there = |id: NodeId, known: &state::Node| known.standing != NodeState::Left || node.is_alive(id);
    let state = node.state();
    let peers = state.nodes.iter().filter(|(id, known)| **id != node.id() && is_there(**id, known));
    let calls = peers.map(|(id, _)| {
        let (kind, group, header) = (message::REPORT, GroupId::METADATA, header.clone());
        let request = Request { kind, group, header, body: Vec::new() };
        let (id, reply) = (*id, node.transport().send(*id, Lane::Control, request, deadline));
        reply.map(move |reply| (id, sent_at.elapsed(), reply))
    });
    calls.collect()
}
