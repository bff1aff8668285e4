//! Typed observations of what happens inside a node, for a simulator that checks invariants and counts rare situations.
//!
//! Log messages are for people and may be reworded at any time. A check reads an [`Observation`] instead, so the compiler notices
//! when the two sides no longer agree.
//!
//! The observer belongs to a thread, because a simulation runs all of its nodes on one thread. Production never sets an observer,
//! so [`record`] only reads one thread-local variable there.
//!
//! A *consumer* is the task that reads a partition's log on its leader and proposes checkpoints of its progress.

use crate::ids::{GroupId, LogPosition, NodeId, Offset, PartitionId, Term};
use std::cell::Cell;

/// The name of the task that wakes a consumer. The simulator suspends this task and [`CHECKPOINT_TASK`] to stall a consumer.
pub const WAKER_TASK: &str = "consumer waker";

/// The name of the task that proposes a consumer's checkpoint.
pub const CHECKPOINT_TASK: &str = "checkpoint proposal";

/// Something that has happened on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Observation<'a> {
    /// The node has become the leader of `group` in `term`.
    LeadershipGained { group: GroupId, term: Term },
    /// The node no longer leads `group`.
    LeadershipLost { group: GroupId },
    /// The node has started to transfer a leadership to another node.
    LeadershipTransferred,
    /// The voters' logs have confirmed the leader for a linearizable read.
    LeadershipConfirmed,
    /// The voters' logs have not confirmed the leader, so a round of heartbeats decides.
    LeadershipUnconfirmed,
    /// The leader of `group` starts one step of a membership change.
    MembershipChanging { group: GroupId },
    /// The step that a leader starts completes a membership change that an earlier leader began.
    MembershipChangeResumed,
    /// The leader of `group` has received a reply in which `follower` acknowledges entries.
    EntriesAcknowledged { group: GroupId, follower: NodeId },
    /// The leader of `group` has learned that `follower` no longer has entries that it acknowledged.
    LogReverted { group: GroupId, follower: NodeId },
    /// `node` has closed its replica of `group`, which acknowledges nothing from now on.
    ReplicaClosed { group: GroupId, node: NodeId },

    /// The entry at `position` has been applied. `checksum` is the CRC-32C of its payload.
    EntryApplied { group: GroupId, position: LogPosition, checksum: u32 },
    /// The log of `group` has been purged up to and including `through`.
    LogPurged { group: GroupId, through: Offset },
    /// Recovery has removed a torn write from the end of the log.
    TornWriteTruncated,
    /// The node cannot start because its log is damaged.
    LogDamaged,
    /// The log rejects appends because its next segment does not fit on the disk.
    LogDiskFull,

    /// The leader of `group` starts to send a snapshot.
    SnapshotSending { group: GroupId },
    /// A snapshot has replaced the state of `group`, which is now durable up to and including `durable`.
    SnapshotInstalled { group: GroupId, durable: Option<Offset> },
    /// The store of `partition` has been opened. It is durable up to and including `durable`.
    StoreOpened { partition: PartitionId, durable: Option<Offset> },
    /// The store of `partition` has been flushed. It is durable up to and including `durable`.
    StoreFlushed { partition: PartitionId, durable: Option<Offset> },
    /// A flush has failed because the disk is full.
    StoreDiskFull,
    /// An unreadable store has been moved aside.
    StoreMovedAside,
    /// A lost store has been rebuilt from another replica.
    StoreRebuilt,
    /// Deleted data has been removed from the files of the store and the log.
    FilesScrubbed,

    /// A consumer starts to process the entry at `offset`. `checksum` is the CRC-32C of its payload. The observer may panic here
    /// to simulate a bug in the consumer.
    EntryConsuming { offset: Offset, checksum: u32 },
    /// A consumer has set aside an entry that it cannot process.
    EntryQuarantined { offset: Offset },
    /// The checkpoint at `offset` has been applied. It covers the entries up to and including `through`.
    CheckpointApplied { partition: PartitionId, offset: Offset, through: Offset },
    /// The checkpoint at `offset` has left the clock of `partition` with a lead, so that a jump beyond `repair_after_ms`, in ms since the
    /// epoch, counts as a repair and makes nothing older. `None` without a lead.
    ClockCheckpointed { partition: PartitionId, offset: Offset, repair_after_ms: Option<u64> },
    /// A checkpoint is too large for the log, so its entries are consumed again in smaller parts.
    CheckpointDivided,
    /// The checkpoint of a single entry is too large, and gives up its exemplars and links.
    ExemplarsDropped,
    /// That checkpoint is still too large, and gives up all labels of the series `name` in an hour since the epoch.
    LabelsDropped { name: &'a str, hour: u32 },
    /// A consumer stops because it cannot know whether its checkpoint was appended.
    CheckpointOutcomeUnknown,
    /// A consumer has stopped and will be restarted. `panicked_at` is the entry that it was processing, if any.
    ConsumerStopped { partition: PartitionId, panicked_at: Option<Offset>, reason: &'a str },
    /// A consumer makes no progress and is replaced.
    ConsumerStalled,
    /// One read has served several requests.
    ReadShared,

    /// An append with an unknown outcome is retried.
    AppendRetried,
    /// Forwarding an append to the leader has failed.
    ForwardFailed,
    /// A connection to another node has failed.
    ConnectionFailed,
    /// A node responds again after a failed connection.
    ConnectionRestored,
    /// All nodes have certificates, so plain text between them is rejected from now on.
    EncryptionEnforced,
    /// The node has loaded new certificates.
    CertificatesReloaded,

    /// The node has joined a cluster.
    NodeJoined,
    /// The node must stop, because another node knows a newer copy of its data or another process with its id.
    IncarnationRejected,
    /// The node stops, after a fatal error or for a planned reason such as its removal.
    NodeFailed { reason: &'a str },
}

/// A function that receives each observation, on the thread and in the task that recorded it.
pub type Observer = fn(Observation<'_>);

thread_local! {
    static OBSERVER: Cell<Option<Observer>> = const { Cell::new(None) };
}

/// Sets or removes the observer of this thread.
pub fn set_observer(observer: Option<Observer>) {
    OBSERVER.set(observer);
}

/// Returns whether this thread has an observer. Check this before computing something that only an observation needs.
#[inline]
pub fn is_observed() -> bool {
    OBSERVER.get().is_some()
}

/// Passes an observation to the observer of this thread, if there is one.
#[inline]
pub fn record(observation: Observation<'_>) {
    if let Some(observer) = OBSERVER.get() {
        observer(observation);
    }
}
