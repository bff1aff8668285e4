//! Requests of other nodes: which part of this node answers which kind.

use crate::envelope;
use crate::environment::lock;
use crate::ids::{GroupId, NodeId};
use crate::log::Log;
use crate::membership::join::{Answer, Ask};
use crate::membership::life::Begun;
use crate::membership::lives::Lives;
use crate::membership::machine::{self, Machine};
use crate::message;
use crate::node::{Node, Obstacle};
use crate::partition::Donors;
use crate::status::Report;
use crate::steward;
use crate::transport::{Directory, Handler, Lane, Life, LifeWatch, NotThisLife, Peer, Reply, Request};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// How long this node tries to get the metadata group's decision on a node that asks to enter.
const JOIN_TIMEOUT: Duration = Duration::from_secs(4);

/// Gives the transport's requests to the node, and other nodes' addresses to the transport.
///
/// The transport starts before the node is built and belongs to it afterwards: so this holds weak references, which are set once each.
/// Until then requests are dropped, which their senders notice at once, and no address is known.
pub struct RequestHandler {
    node: OnceLock<Weak<Node>>,
    machine: OnceLock<Weak<Machine>>,
    life: Begun,
    log: Log,
    lives: Arc<Lives>,
    /// Since when other nodes have said that this one also runs elsewhere, and when last.
    doubled: Mutex<Option<(Instant, Instant)>>,
}

/// After other nodes have said for so long that this one also runs elsewhere, it stops. Longer than it takes them to notice that an earlier
/// process is gone.
const DOUBLED_MAX: Duration = Duration::from_secs(5);

impl RequestHandler {
    /// `life`: the one that this node is in, with its log; `lives`: those of the others.
    pub fn new(life: Begun, log: Log, lives: Arc<Lives>) -> RequestHandler {
        RequestHandler { node: OnceLock::new(), machine: OnceLock::new(), life, log, lives, doubled: Mutex::default() }
    }

    /// Records a refusal, and returns whether this process must stop: its data is stale, or it was refused as a duplicate for too long.
    fn has_to_go(&self, why: NotThisLife) -> bool {
        let now = Instant::now();
        let mut doubled = lock(&self.doubled);
        let (since, _) = doubled.filter(|(_, last)| now < *last + DOUBLED_MAX).unwrap_or((now, now));
        *doubled = Some((since, now));
        why == NotThisLife::Older || now >= since + DOUBLED_MAX
    }

    /// From now on addresses are looked up in the metadata.
    pub fn set_machine(&self, machine: &Arc<Machine>) {
        assert!(self.machine.set(Arc::downgrade(machine)).is_ok(), "a request handler has one source of addresses");
    }

    /// From now on the node answers requests.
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

    fn life(&self) -> Option<Life> {
        self.life.life(self.log.synced())
    }

    fn meet(
        &self,
        node: NodeId,
        life: Life,
        silent_for: Option<Duration>,
        lane: Option<Lane>,
    ) -> Result<Option<LifeWatch>, NotThisLife> {
        // Reports come on the control lane.
        self.lives.meet(node, life, silent_for, lane == Some(Lane::Control)).map(Some)
    }

    fn not_met(&self, by: NodeId, why: NotThisLife) {
        let Some(node) = self.node.get().and_then(Weak::upgrade) else { return };
        if self.has_to_go(why) {
            node.environment().tasks.fail(format!(
                "node {by} does not talk to this process: {why}. Two processes must not run as node {}, nor one with an older copy \
                 of its data. If this is the wrong one, start it with an empty directory and --join: it becomes a new node",
                node.id()
            ));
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

    fn not_there(&self, node: NodeId, address: &str) {
        if let Some(machine) = self.machine.get().and_then(Weak::upgrade) {
            machine.not_there(node, address);
        }
    }
}

/// Answers a request, or gives it to the part of the node that does. A reply that is dropped tells the sender that there will be no
/// answer.
fn accept(node: &Arc<Node>, from: Peer, request: Request, reply: Reply) {
    let tasks = &node.environment().tasks;
    match (request.kind, from) {
        (message::JOIN, _) => drop(tasks.spawn("join", answer_join(node.clone(), request, reply))),
        (_, Peer::Stranger) => {}
        (message::FORWARD | message::CALL, _) => {
            tasks.spawn("forward", node.clone().serve_forwarded(request, reply));
        }
        (message::REPORT, Peer::Node(from)) => {
            if let Ok((report, log, address)) = steward::decode_report(&request.header) {
                node.lives.note_log(from, log);
                // This address can be trusted: the sender's life was checked in the handshake, unlike that of an `Ask::Announce`.
                if !address.is_empty() {
                    node.machine.note_address(from, &address);
                }
                take_report(node, from, report);
                // The sender compares its clock with this one.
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

/// Has the metadata group decide on a node that wants to enter, or that has moved.
async fn answer_join(node: Arc<Node>, request: Request, reply: Reply) {
    let Ok(ask) = envelope::decode::<Ask>(&request.header) else { return };
    let is_moved = match &ask {
        // This node has not moved, nor has one that is connected: it must be another process with a copy of the data.
        Ask::Announce { id, .. } if *id == node.id() || node.lives.is_connected(*id) => {
            return envelope::answer(reply, &Answer::NotNow);
        }
        Ask::Announce { cluster, id, node: moved } if *cluster == node.cluster => {
            node.machine.note_address(*id, &moved.cluster);
            true
        }
        _ => false,
    };
    let answer = match ask.command(node.cluster) {
        None => Answer::Refused,
        // It may be this very node that a leader needs: its address is known now, and need not be decided on yet.
        Some(_) if is_moved && node.leader_of(GroupId::METADATA).is_none() => Answer::NotNow,
        // The first node is still creating the cluster.
        Some(_) if node.state().cluster.is_none() => Answer::NotNow,
        Some(command) => {
            let deadline = Instant::now() + JOIN_TIMEOUT;
            match node.append(GroupId::METADATA, machine::encode_command(&command), deadline).await {
                Ok(appended) => machine::decode_outcome(&appended.answer).map_or(Answer::NotNow, Answer::of),
                Err(_) => Answer::NotNow,
            }
        }
    };
    envelope::answer(reply, &answer);
}

/// Gives a chunk of a partition's state to a node that has lost its own.
fn give_snapshot(node: &Arc<Node>, from: NodeId, request: Request, reply: Reply) {
    let Some(replica) = node.replica_of(request.group) else {
        let obstacle = request.group.partition().and_then(|partition| node.obstacle(partition));
        // Where the replica is only not open yet, the reply is dropped, and the other node asks again.
        if let Some(Obstacle::StoreLost(_)) = obstacle {
            Donors::refuse(reply);
        }
        return;
    };
    let donors = node.donors.clone();
    node.environment().tasks.spawn("give-snapshot", async move {
        donors.serve(from, request, replica.inner.machine.clone(), reply).await;
    });
}
