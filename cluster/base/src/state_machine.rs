//! What the product supplies for each partition: a deterministic state machine over opaque bytes.
//!
//! ```text
//!   log:   0 ─────────── durable ──────────── applied ── committed ── last
//!                           │ state that survives (position)  │
//!                           └── tail: applied in memory, its entries stay in the log ──┘
//! ```
//!
//! Every replica applies the same entries in the same order. The *durable* state of a machine may lag behind what it has applied.
//! After a restart the machine says how far its durable state reaches ([`StateMachine::durable`]), and all entries after that are
//! applied again: the log keeps them, so nothing else has to be saved.

use crate::ids::{LogPosition, NodeId, Offset, PartitionId};
use async_trait::async_trait;
use bytes::Bytes;
use std::io;

/// Target of the log lines that follow single entries: applied, aggregated, checkpointed. There are thousands a second, so they are
/// written only where this target is asked for by name. Their level is `debug`: lines below it are not compiled into a release,
/// because openraft and tokio open a span for nearly everything they do.
pub const HISTORY: &str = "history";

/// One committed entry.
#[derive(Debug, Clone)]
pub struct Committed {
    /// Where it stands in the log.
    pub position: LogPosition,
    /// What it carries.
    pub payload: Payload,
}

/// What a committed entry carries.
#[derive(Debug, Clone)]
pub enum Payload {
    /// Bytes that a client of the log appended.
    Data(Bytes),
    /// A change of the partition's replicas, opaque to the product. The product stores the newest one at or before its durable
    /// position next to its state, and returns it in [`Durable::membership`].
    Membership(Bytes),
    /// A new leader's first entry.
    Blank,
}

/// How far a machine's durable state reaches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Durable {
    /// Every entry up to and including this one is in the state; `None` is the empty state.
    pub position: Option<LogPosition>,
    /// The newest membership payload at or before `position`.
    pub membership: Option<Bytes>,
}

/// How long it takes to apply an entry, and whether it has to wait until the [`DeferredWork`] of earlier entries is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// It takes microseconds and does not wait.
    Quick,
    /// It takes microseconds, and waits for deferred work.
    InTurn,
    /// It takes a millisecond or more, and waits for deferred work. [`StateMachine::begin`] is called on a thread for blocking work: on an
    /// async thread it would hold up connections and heartbeats.
    Long,
}

/// What [`StateMachine::begin`] has done with an entry.
pub enum Begun {
    /// All of it; this is the answer.
    Done(Bytes),
    /// A part. The rest is done in the background and gives the answer. Entries of [`Pace::Quick`] are applied meanwhile, so that
    /// their callers do not wait for it.
    Deferred(Box<dyn DeferredWork>),
}

/// The work that is left of an entry, in steps.
///
/// All replicas get it at the same moment, and would have no time for anything else. So the steps are spread over a third of the time
/// since an entry last deferred work, a second at most. As soon as another entry waits for them, they follow each other at once.
pub trait DeferredWork: Send {
    /// How much is left, in any unit.
    fn remaining(&self) -> usize;

    /// Whether it may begin. Until then it waits, and so do entries that wait for it: that slows the log down to what the state
    /// can take. A new leader does not wait for it.
    fn is_ready(&self) -> bool {
        true
    }

    /// Does about a millisecond of it; the last step may take longer. Returns the answer when nothing is left.
    fn step(&mut self) -> io::Result<Option<Bytes>>;
}

/// A partition's state on one replica.
///
/// `apply` must be a pure function of state and entry: no clock, no randomness, no iteration order of a hash map. A local
/// failure (disk, damaged row) is returned as an error and stops the process; it never becomes an answer.
#[async_trait]
pub trait StateMachine: Send + Sync + 'static {
    /// How far the durable state reaches. Entries after it are applied again after a restart; entries up to it may be purged from
    /// the log. So what this returns must survive a power cut.
    fn durable(&self) -> Durable;

    /// Applies one entry; returns the answer to its append, the same on every replica.
    fn apply(&self, entry: Committed) -> io::Result<Bytes>;

    /// How long it takes to apply these bytes, and what has to be done before.
    fn pace(&self, _payload: &Bytes) -> Pace {
        Pace::Quick
    }

    /// Begins to apply an entry of [`Pace::Long`]. What it defers must not matter to entries of [`Pace::Quick`].
    fn begin(&self, entry: Committed) -> io::Result<Begun> {
        self.apply(entry).map(Begun::Done)
    }

    /// Whether this replica, as the leader, may propose these bytes now. Unlike [`StateMachine::apply`] it may look at the clock:
    /// it keeps entries out of the log that replicas could not refuse once they are there.
    fn admits(&self, _payload: &Bytes) -> bool {
        true
    }

    /// Captures the whole state at one position for another replica. What it returns does not change while the machine
    /// goes on applying.
    async fn snapshot(&self) -> io::Result<Snapshot>;

    /// Replaces the whole state by a snapshot, durably: when this returns, [`StateMachine::durable`] is at the snapshot's
    /// position, and a crash at any moment leaves either the old state or the new one.
    async fn install(&self, durable: Durable, chunks: Box<dyn SnapshotChunks>) -> io::Result<()>;
}

/// A captured state.
pub struct Snapshot {
    /// The position it is at.
    pub durable: Durable,
    /// Its bytes.
    pub chunks: Box<dyn SnapshotChunks>,
}

/// The bytes of a snapshot, in order, each at most [`SNAPSHOT_CHUNK_BYTES_MAX`].
#[async_trait]
pub trait SnapshotChunks: Send + Sync + 'static {
    /// The next chunk, or `None` after the last.
    async fn next(&mut self) -> io::Result<Option<Bytes>>;

    /// Returns the feature level that a node needs to install it. A leader does not send it to an older node, which would stop.
    fn feature_level(&self) -> u16 {
        1
    }
}

/// Upper bound of one snapshot chunk in bytes: large enough to stream at disk speed, small enough that appends
/// interleave on the same connection within a millisecond.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 256 * 1024;

/// What the product supplies for a node.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Opens the state machine of a partition that this node holds a replica of, at its durable state. If it was opened before, the
    /// old one is no longer used, and what that had applied beyond its durable state is forgotten: it is applied again from the
    /// log. `settings` are the product's, as given to the cluster's first node.
    async fn open(&self, partition: PartitionId, settings: Bytes) -> io::Result<std::sync::Arc<dyn StateMachine>>;

    /// Like [`Host::open`], for a log that was purged up to `purged`. The cluster calls this method. It does not use a state that ends
    /// earlier, so the product must not delete anything because of what such a state says.
    async fn open_before_log(
        &self,
        partition: PartitionId,
        settings: Bytes,
        _purged: Option<Offset>,
    ) -> io::Result<std::sync::Arc<dyn StateMachine>> {
        self.open(partition, settings).await
    }

    /// Removes the state of a partition whose replica has moved away from this node for good, so that a replica that comes here
    /// later begins anew. Called after the replica's log was dropped. Because a crash may come between the two, it is also called
    /// at each start for every partition that this node has no replica of.
    async fn close(&self, partition: PartitionId, settings: Bytes) -> io::Result<()>;

    /// Called with what the start of the node waits for, in words that continue "the node is starting: ".
    fn starting(&self, _what: &str) {}

    /// Returns the zone of this node, if it has one. Not part of the stable interface.
    #[doc(hidden)]
    fn zone(&self) -> Option<&str> {
        None
    }

    /// Returns whether the state of a partition on a node, which may be this one, has just been read and found whole. A leader asks this
    /// about each replica that stays, before it drops another replica. It may take long.
    async fn is_whole(&self, _partition: PartitionId, _node: NodeId) -> bool {
        true
    }

    /// Called once, as soon as the data directory is read.
    fn follow_keys(&self, _keys: std::sync::Arc<dyn KeySource>) {}

    /// Answers a request that another node (or this one) addressed to a partition's replica here, see
    /// `Cluster::call`. Errors travel inside the answer's bytes.
    async fn serve(&self, partition: PartitionId, request: Bytes) -> Bytes;
}

/// The product's keys in this node's copy of the metadata.
pub trait KeySource: Send + Sync + 'static {
    /// How often they have changed. Cheap enough for every request.
    fn revision(&self) -> u64;

    /// The revision and its bytes; at first 0 and empty.
    fn keys(&self) -> (u64, Bytes);
}

/// Where the reader is that follows the log on its leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReaderPosition {
    /// It has read everything up to here. With `None`, as at the beginning, appends do not wait.
    pub offset: Option<Offset>,
    /// Whether queries wait for what it reads.
    pub is_awaited: bool,
}
