//! The faults of a plan.
//!
//! To add a fault, add a variant to [`Fault`] and to `Fault::reach`, describe it in `wording.rs`, and apply it in `world/faults.rs`. If it
//! lasts, end it in `world/follow_up.rs`. Add a `Kind` to [`swarm`](super::swarm) if random plans should have it. A new failure of a
//! disk, a clock or a task is implemented in `environment`, and one of the network in `kernel`.

use serde::{Deserialize, Serialize};

/// A fault and when it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Simulated ms since the load began.
    pub at_ms: u64,
    /// What happens.
    #[serde(flatten)]
    pub fault: Fault,
}

/// Which node a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "`who` must be a node number, {\"leader_of\": PARTITION}, \"leader\", \"evaluator\" or \"notifier\""
)]
pub enum Who {
    /// The node with this number.
    Node(u64),
    /// The node that leads a partition at that moment, as far as is known.
    Leader {
        /// The partition.
        leader_of: u16,
    },
    /// The node that has a role at that moment, as far as is known.
    Role(Role),
}

/// What a node does for the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The leader of partition 0.
    Leader,
    /// The leader of the metadata, which opens and closes incidents.
    Evaluator,
    /// The evaluator while it sends a notification. The fault waits for the next one, and is skipped if the load ends first.
    Notifier,
}

/// A fault. `ms` is how long it lasts, in simulated time; `down_ms` is after how long the node is started again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "fields are what the line above them says")]
pub enum Fault {
    /// A node is cut off from all other nodes; clients still reach it.
    Split { who: Who, ms: u64 },
    /// A node is cut off from everyone.
    CutOff { who: Who, ms: u64 },
    /// Other nodes receive nothing from a node, but it receives what they send.
    Mute { who: Who, ms: u64 },
    /// A node receives nothing from other nodes, but they receive what it sends.
    Deaf { who: Who, ms: u64 },
    /// The first `nodes` nodes and the other nodes are cut off from each other.
    Halves { nodes: u64, ms: u64 },
    /// Only one node reaches the others, and they reach only it.
    Bridge { who: Who, ms: u64 },
    /// A node is cut off from the other nodes and connected again, in turn, every `every_ms`.
    Flap { who: Who, every_ms: u64, ms: u64 },
    /// Links between all nodes break with this share of messages: what is in transit is lost, and connections break.
    Loss { permille: u64, ms: u64 },
    /// Messages from and to a node take longer.
    SlowLink { who: Who, latency_ms: u64, ms: u64 },
    /// The node `to` receives nothing from one node. The opposite direction still works.
    CutLink { who: Who, to: u64, ms: u64 },
    /// Messages between a node and the node `to` take `latency_ms` in each direction.
    DelayLink { who: Who, to: u64, latency_ms: u64, ms: u64 },
    /// A node loses power: what it had not synced is lost or torn.
    PowerCut { who: Who, down_ms: u64 },
    /// A node loses power in the middle of its next operation of a kind on its disk.
    PowerCutIn { who: Who, operation: Operation, down_ms: u64 },
    /// All nodes lose power at once.
    PowerCutAll { down_ms: u64 },
    /// A node's process is killed; what it wrote is kept.
    Kill { who: Who, down_ms: u64 },
    /// A node is told to shut down, and does.
    Stop { who: Who, down_ms: u64 },
    /// A node is killed and started again, `times` times.
    RestartLoop { who: Who, times: u64, every_ms: u64 },
    /// All nodes lose power at once and come back at other addresses, each told the new ones of the others.
    MoveAll { down_ms: u64 },
    /// A node's network and disk stop, and then continue where they were.
    Pause { who: Who, ms: u64 },
    /// As if a node's processor were mostly taken by others: the node goes on for `runs_ms` and is paused for `stops_ms`, in turn.
    SlowProcessor { who: Who, runs_ms: u64, stops_ms: u64, ms: u64 },
    /// A node's next reads from its disk fail.
    FailReads { who: Who, count: u64 },
    /// A node's next writes to its disk fail half-way.
    FailWrites { who: Who, count: u64 },
    /// A node's next sync fails.
    FailSync { who: Who },
    /// A node's disk is full.
    FullDisk { who: Who, ms: u64 },
    /// Other programs take all free space of a node's disk. It stays full until the janitor acts, after all other faults.
    FillDisk { who: Who },
    /// On every node, a bit flips in a segment file of a partition. The janitor puts the files back, after all other faults.
    DamageEverywhere { partition: u16, draw: u64 },
    /// A node's files are copied. After `after_ms` it loses power, and comes back with the copy. The others refuse it if it has forgotten
    /// anything, and the operator removes it by force. A copy that is too fresh to be noticed is not put back.
    OldCopy { who: Who, after_ms: u64, down_ms: u64 },
    /// Like `OldCopy`, but with a snapshot of the whole disk: nothing in the files shows that they were set back.
    OldSnapshot { who: Who, after_ms: u64, down_ms: u64 },
    /// A machine is cloned while its node runs: another process starts as the same node, at another address. It must stop.
    Clone { who: Who },
    /// A node's disk does nothing, then goes on.
    HangDisk { who: Who, ms: u64 },
    /// Every operation on a node's disk takes longer.
    SlowDisk { who: Who, extra_ms: u64, ms: u64 },
    /// A bit flips in a node's files while the node has no power. With a damaged log it does not start again, and the
    /// operator removes it by force.
    FlipBit { who: Who, place: Place, draw: u64, down_ms: u64 },
    /// A node's wall clock is off by so much more.
    ClockJump { who: Who, by_ms: i64, ms: u64 },
    /// All nodes and clients sleep: every wall clock advances by so much at once, and no timer does. With `power_cut_all`, this is a
    /// downtime.
    Sleep { by_ms: u64 },
    /// A node is stopped, and started again with a certificate for other nodes.
    Certify { who: Who },
    /// Once all nodes have certificates, one is restarted with a bad one. After `ms` its files are replaced while it runs.
    BadCertificate { who: Who, flaw: Flaw, ms: u64 },
    /// A new node joins the cluster.
    Join,
    /// A new node joins, and is switched off for good before it votes. No operator removes it.
    Abandon,
    /// The operator drains a node, so that all its replicas move to others, and ends that after `ms`.
    Drain { who: Who, ms: u64 },
    /// The operator drains a node and removes it. It is then started once more by mistake, and must not take part again.
    Remove { who: Who },
    /// A node is lost for good with its disk, and the operator removes it by force.
    Lose { who: Who },
    /// A node is lost with its disk. Then `times` empty nodes join at new addresses, one after the other, and each is lost after `lives_ms`.
    /// One more node joins, and stays. No operator acts.
    Replace { who: Who, times: u64, lives_ms: u64 },
    /// The first node starts without its disk for `ms`, and has time to create another cluster before the other nodes reach it.
    Unmount { ms: u64 },
    /// The operator changes the replication factor, unless the cluster rejects that.
    SetFactor { factor: u8 },
    /// The next `times` aggregators, on any node, panic at their next entry.
    AggregatorPanics { times: u64 },
    /// A node's aggregators panic at their next entry, and those that replace them are not woken when entries arrive.
    AggregatorsHang { who: Who, ms: u64 },
    /// Every aggregator panics at the next entry that is aggregated.
    PoisonEntry,
}

/// What is wrong with a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flaw {
    /// Its time is over.
    Expired,
    /// Another CA has signed it.
    Stranger,
}

/// A kind of disk operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// A write to a file.
    Write,
    /// Making a file durable.
    Sync,
    /// Giving a file another name.
    Rename,
}

/// A part of a node's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// The log.
    Log,
    /// The hours of apps, and the rest of the row store.
    Store,
    /// The routes and minutes.
    Segments,
}

impl Fault {
    /// Whether the fault makes a node leave the cluster, for a while or for good.
    pub(super) fn may_take_node(&self) -> bool {
        // A node with a damaged log does not start again.
        let damages_log = matches!(self, Fault::FlipBit { place: Place::Log, .. });
        let sets_back = matches!(self, Fault::OldCopy { .. } | Fault::OldSnapshot { .. });
        damages_log
            || sets_back
            || matches!(self, Fault::Drain { .. } | Fault::Remove { .. } | Fault::Lose { .. } | Fault::Replace { .. })
    }

    /// The node that it affects, if there is one.
    pub fn who(&self) -> Option<Who> {
        self.reach().0
    }

    /// The longest of its times, in ms.
    pub fn longest_ms(&self) -> u64 {
        self.reach().1
    }

    fn reach(&self) -> (Option<Who>, u64) {
        match *self {
            Fault::Split { who, ms }
            | Fault::CutOff { who, ms }
            | Fault::Mute { who, ms }
            | Fault::Deaf { who, ms }
            | Fault::CutLink { who, ms, .. }
            | Fault::Bridge { who, ms }
            | Fault::Pause { who, ms }
            | Fault::FullDisk { who, ms }
            | Fault::HangDisk { who, ms }
            | Fault::Drain { who, ms }
            | Fault::ClockJump { who, ms, .. }
            | Fault::BadCertificate { who, ms, .. }
            | Fault::AggregatorsHang { who, ms } => (Some(who), ms),
            Fault::PowerCut { who, down_ms }
            | Fault::PowerCutIn { who, down_ms, .. }
            | Fault::Kill { who, down_ms }
            | Fault::Stop { who, down_ms }
            | Fault::FlipBit { who, down_ms, .. } => (Some(who), down_ms),
            Fault::OldCopy { who, after_ms, down_ms } | Fault::OldSnapshot { who, after_ms, down_ms } => {
                (Some(who), after_ms.saturating_add(down_ms))
            }
            Fault::Flap { who, every_ms, ms } => (Some(who), every_ms.max(ms)),
            Fault::SlowLink { who, latency_ms, ms } | Fault::DelayLink { who, latency_ms, ms, .. } => {
                (Some(who), latency_ms.max(ms))
            }
            Fault::SlowDisk { who, extra_ms, ms } => (Some(who), extra_ms.max(ms)),
            Fault::RestartLoop { who, every_ms, .. } => (Some(who), every_ms),
            Fault::SlowProcessor { who, runs_ms, stops_ms, ms } => (Some(who), runs_ms.max(stops_ms).max(ms)),
            Fault::Replace { who, times, lives_ms } => (Some(who), times.saturating_mul(lives_ms)),
            Fault::Unmount { ms } => (Some(Who::Node(1)), ms),
            Fault::FailReads { who, .. }
            | Fault::FailWrites { who, .. }
            | Fault::FailSync { who }
            | Fault::FillDisk { who }
            | Fault::Remove { who }
            | Fault::Clone { who }
            | Fault::Certify { who }
            | Fault::Lose { who } => (Some(who), 0),
            Fault::Halves { ms, .. } | Fault::Loss { ms, .. } => (None, ms),
            Fault::PowerCutAll { down_ms } | Fault::MoveAll { down_ms } => (None, down_ms),
            Fault::Join
            | Fault::Abandon
            | Fault::Sleep { .. }
            | Fault::DamageEverywhere { .. }
            | Fault::SetFactor { .. }
            | Fault::AggregatorPanics { .. }
            | Fault::PoisonEntry => (None, 0),
        }
    }
}
