//! Dispatches the requests of other nodes to the parts of this node that serve them.

use crate::control::{admission, controller};
use crate::log::Log;
use crate::membership::command::Command;
use crate::membership::incarnations::{Incarnations, SILENCE_MAX};
use crate::membership::join::{JoinRequest, JoinResponse};
use crate::membership::machine::Machine;
use crate::node::{Node, Obstacle};
use crate::partition::Donors;
use crate::status::Report;
use crate::tls::Certificate;
use crate::transport::{
    Directory, Handler, Identity, Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Peer, Reply, Request,
    Roster as _,
};
use crate::{envelope, message};
use cluster_base::environment::lock;
use cluster_base::history::{self, Observation};
use cluster_base::label::NodeLabel;
use cluster_base::{ClusterId, GroupId, NodeId};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// Passes the transport's requests to the node, and provides other nodes' addresses to the transport.
///
/// The transport starts before the node is built, and the node owns the transport afterwards. So the handler holds weak references, each of
/// which is set once. Until then, no address is known, and requests are dropped, which their senders notice immediately.
pub struct RequestHandler {
    node: OnceLock<Weak<Node>>,
    machine: OnceLock<Weak<Machine>>,
    /// This node's incarnation. Until the incarnation has begun, this node talks only to unknown peers.
    incarnation: OnceLock<Incarnation>,
    /// The nodes that tried to connect before the incarnation began.
    callers: Mutex<BTreeSet<NodeId>>,
    log: Log,
    incarnations: Arc<Incarnations>,
    /// When other nodes first and last rejected this process as a duplicate.
    refused_as_duplicate: Mutex<Option<(Instant, Instant)>>,
}

/// This process stops after other nodes have rejected it as a duplicate for this long. The time is longer than the other nodes need to
/// notice that an earlier process is gone.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(5);
const _: () = assert!(DUPLICATE_TIMEOUT.as_millis() > 2 * SILENCE_MAX.as_millis());

impl RequestHandler {
    /// Creates a handler from this node's log and the known incarnations of the other nodes.
    pub fn new(log: Log, incarnations: Arc<Incarnations>) -> RequestHandler {
        let (node, machine, incarnation, callers, refused_as_duplicate) = Default::default();
        RequestHandler { node, machine, incarnation, callers, log, incarnations, refused_as_duplicate }
    }

    /// Begins the incarnation. From now on, the node talks to other nodes as a member.
    pub fn set_incarnation(&self, incarnation: Incarnation) {
        assert!(self.incarnation.set(incarnation).is_ok(), "a process has one incarnation");
    }

    /// Returns the nodes that tried to connect before this node's incarnation began.
    pub fn callers(&self) -> BTreeSet<NodeId> {
        lock(&self.callers).clone()
    }

    /// Records a rejection. The error says why this process must stop: its data is stale, or it was rejected as a duplicate for too long.
    pub fn note_refusal(&self, own: NodeId, by: NodeId, why: IncarnationRefusal) -> Result<(), String> {
        let now = Instant::now();
        let mut refused_as_duplicate = lock(&self.refused_as_duplicate);
        let (since, _) = refused_as_duplicate.filter(|(_, last)| now < *last + DUPLICATE_TIMEOUT).unwrap_or((now, now));
        *refused_as_duplicate = Some((since, now));
        if why == IncarnationRefusal::AlsoRuns && now < since + DUPLICATE_TIMEOUT {
            return Ok(());
        }
        history::record(Observation::IncarnationRejected);
        let [own, by] = [own, by].map(|id| NodeLabel { id, name: self.name(id) });
        // This process may be a test of a backup that has reached production, so never advise changing the other node's data alone.
        Err(format!(
            "{by} rejected this process as {own}: {why}. Check that --data-dir is this node's current directory, and \
             that no other process uses a copy of it. If you are testing a backup, leave the running cluster as it is, \
             and test on a network that cannot reach it. To restore the whole cluster, stop all nodes, restore every \
             node's directory and start each with --restored. If this node's current data is lost, move this directory \
             aside and start with --join to add a new node"
        ))
    }

    /// From now on addresses are looked up in the metadata.
    pub fn set_machine(&self, machine: &Arc<Machine>) {
        assert!(self.machine.set(Arc::downgrade(machine)).is_ok(), "a request handler has one source of addresses");
    }

    /// From now on, the node serves requests.
    pub fn set_node(&self, node: &Arc<Node>) {
        assert!(self.node.set(Arc::downgrade(node)).is_ok(), "a request handler belongs to one node");
    }
}

impl Handler for RequestHandler {
    fn accept(&self, from: Peer, request: Request, reply: Reply) {
        if let Some(node) = self.node.get().and_then(Weak::upgrade) {
            accept(&node, from, request, reply);
        }
    }

    fn accept_stranger(&self, certificate: Option<&Certificate>, request: Request, reply: Reply) {
        let Some(node) = self.node.get().and_then(Weak::upgrade) else { return };
        let (own, certificate) = (self.incarnation.get().cloned(), certificate.cloned());
        node.clone().environment().tasks.spawn("join", async move {
            if let Some(answer) = answer_join(&node, own, certificate, &request.header).await {
                envelope::answer(reply, &answer);
            }
        });
    }

    fn refused(&self, cluster: ClusterId) {
        if let Some(node) = self.node.get().and_then(Weak::upgrade) {
            node.note_call(cluster);
        }
    }

    fn may_connect(&self, node: NodeId) -> bool {
        let has_begun = self.incarnation.get().is_some();
        if !has_begun {
            lock(&self.callers).insert(node);
        }
        has_begun
    }

    fn incarnation(&self) -> Option<Incarnation> {
        self.incarnation.get().map(|incarnation| Incarnation { log: self.log.synced(), ..incarnation.clone() })
    }

    fn admit_incarnation(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        silent_for: Option<Duration>,
        lane: Option<Lane>,
    ) -> Result<Option<IncarnationWatch>, IncarnationRefusal> {
        // Reports come on the control lane.
        self.incarnations.admit(node, incarnation, silent_for, lane == Some(Lane::Control)).map(Some)
    }

    fn expects_incarnation(&self, node: NodeId) -> bool {
        self.incarnations.knows(node)
    }

    fn on_refused(&self, by: NodeId, why: IncarnationRefusal) {
        let Some(node) = self.node.get().and_then(Weak::upgrade) else { return };
        if let Err(reason) = self.note_refusal(node.id(), by, why) {
            node.environment().tasks.fail(reason);
        }
    }

    fn serves_strangers(&self, kind: u8) -> bool {
        kind == message::JOIN
    }
}

impl Directory for RequestHandler {
    fn address(&self, node: NodeId) -> Option<String> {
        self.machine.get().and_then(Weak::upgrade)?.address(node)
    }

    fn name(&self, node: NodeId) -> Option<String> {
        let state = self.machine.get().and_then(Weak::upgrade)?.state();
        state.nodes.get(&node).map(|known| known.address.name.clone())
    }

    fn note_unreachable(&self, node: NodeId, address: &str) {
        if let Some(machine) = self.machine.get().and_then(Weak::upgrade) {
            machine.note_unreachable(node, address);
        }
    }
}

/// Serves a request, or passes it to the responsible part of the node. Dropping `reply` tells the sender that no response will come.
fn accept(node: &Arc<Node>, from: Peer, request: Request, reply: Reply) {
    let tasks = &node.environment().tasks;
    match (request.kind, from) {
        (message::JOIN, _) | (_, Peer::Stranger) => {}
        (message::FORWARD | message::CALL, _) => {
            tasks.spawn("forward", node.clone().serve_forwarded(request, reply));
        }
        (message::CALL_NODE, _) => drop(tasks.spawn("call", node.clone().serve_node_call(request, reply))),
        (message::REPORT, Peer::Node(from)) => {
            if let Ok((report, log, address, build, progress)) = controller::decode_report(&request.header) {
                node.incarnations.note_log(from, log);
                progress.into_iter().for_each(|progress| node.reports.note_progress(from, progress));
                // This address can be trusted, because the sender's incarnation was checked in the handshake. A `JoinRequest::Announce` has
                // no such check.
                if !address.is_empty() {
                    node.machine.note_address(from, &address);
                }
                take_report(node, from, report);
                node.reports.note_fitness(from, controller::decode_fitness(&request.header));
                // Record the metadata after the report, so that an older report never seems to have been made with this metadata.
                if let Some(applied) = controller::decode_applied(&request.header) {
                    node.reports.note_applied(from, applied);
                }
                // Record the build last, because a node with a build but without `Applied` counts as too old to report its metadata.
                node.reports.note_build(from, build);
                // The sender compares its clock with this node's clock.
                envelope::answer(reply, &node.environment().clock.own_ms());
            }
        }
        (message::HAND_OVER, _) => drop(tasks.spawn("hand-over", node.clone().serve_hand_over(request, reply))),
        (message::FETCH_SNAPSHOT, Peer::Node(from)) => give_snapshot(node, from, request, reply),
        // All other kinds are Raft's.
        (_, Peer::Node(from)) => {
            if let Some(replica) = node.replica_of(request.group) {
                replica.inner.group.accept(from, request, reply);
            }
        }
    }
}

fn take_report(node: &Node, from: NodeId, report: Report) {
    if report.left.contains(&node.id()) {
        node.has_left.send_if_modified(|has_left| !std::mem::replace(has_left, true));
    }
    node.reports.insert(from, report);
}

/// Responds to a node that wants to join, restarts, or has moved. Returns `None` if the request cannot be decoded.
async fn answer_join(
    node: &Arc<Node>,
    own: Option<Incarnation>,
    certificate: Option<Certificate>,
    header: &[u8],
) -> Option<JoinResponse> {
    let cluster = node.cluster;
    // A peer without a certificate has passed the gate only if plain text is allowed, and then needs no proof.
    let is_proved =
        |id| certificate.as_ref().is_none_or(|it| node.trust.may_speak_as(Identity { cluster, node: id }, it));
    let is_stray = node.conflict.reason().is_some();
    Some(match envelope::decode::<JoinRequest>(header).ok()? {
        JoinRequest::Enter { .. } | JoinRequest::Nodes { .. } if is_stray => JoinResponse::Stray,
        JoinRequest::Enter { entry, node: new } => admission::answer(node, header, entry, new, certificate).await,
        JoinRequest::Announce { id, .. } | JoinRequest::Rejoin { id, .. } if !is_proved(id) => JoinResponse::NotNow,
        JoinRequest::Nodes { cluster: of } if of == cluster => {
            let reached = node.known_nodes().into_iter().filter(|(id, ..)| *id != node.id() && node.is_reached(*id));
            JoinResponse::Nodes(reached.collect())
        }
        JoinRequest::Rejoin { cluster: of, id, address, incarnation } if of == cluster && id != node.id() => {
            answer_rejoin(node, own, id, &address, &incarnation)
        }
        // Neither this node nor a connected node has moved, so the sender must be another process with a copy of the data.
        JoinRequest::Announce { id, .. } if id == node.id() || node.incarnations.is_connected(id) => {
            JoinResponse::NotNow
        }
        JoinRequest::Announce { cluster: of, id, node: moved } if of == cluster => {
            node.machine.note_address(id, &moved.cluster);
            // The moved node may be needed to elect a leader. Its address is known now, so the metadata can be updated later.
            if node.leader_of(GroupId::METADATA).is_none() || node.state().cluster.is_none() {
                return Some(JoinResponse::NotNow);
            }
            let deadline = Instant::now() + admission::DECISION_TIMEOUT;
            admission::decide(node, &Command::UpdateNode { id, node: moved }, deadline).await
        }
        JoinRequest::Announce { .. } | JoinRequest::Rejoin { .. } | JoinRequest::Nodes { .. } => JoinResponse::Refused,
    })
}

/// Decides whether a starting node may begin an incarnation. `own` is this node's incarnation, if it has begun.
fn answer_rejoin(
    node: &Node,
    own: Option<Incarnation>,
    id: NodeId,
    address: &str,
    incarnation: &Incarnation,
) -> JoinResponse {
    let silent_for = node.transport().last_heard(id).map(|last| last.elapsed());
    if let Err(why) = node.incarnations.check(id, incarnation, silent_for) {
        return JoinResponse::MayNotRejoin(why);
    }
    node.machine.note_address(id, address);
    let log = &node.context.log;
    let committed = log.groups().into_iter().filter_map(|group| Some((group, log.group(group).state().committed?)));
    let restored = own.filter(|_| node.config().is_restored);
    JoinResponse::MayRejoin { nodes: node.known_nodes(), committed: committed.collect(), restored }
}

/// Sends a chunk of a partition's state to a node that has lost its store.
fn give_snapshot(node: &Arc<Node>, from: NodeId, request: Request, reply: Reply) {
    let Some(replica) = node.replica_of(request.group) else {
        let obstacle = request.group.partition().and_then(|partition| node.obstacle(partition));
        // If the replica is merely not open yet, `reply` is dropped, and the other node asks again.
        if let Some(Obstacle::StoreLost(_)) = obstacle {
            Donors::refuse(reply);
        }
        return;
    };
    let (donors, from) = (node.donors.clone(), node.label(from));
    node.environment().tasks.spawn("give-snapshot", async move {
        donors.serve(from, request, replica.inner.machine.clone(), reply).await;
    });
}
