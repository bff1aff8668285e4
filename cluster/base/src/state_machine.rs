//! What the product supplies for each partition: a deterministic state machine over opaque bytes.
//!
//! ```text
//!   log:   0 ─────────── durable ──────────── applied ── committed ── last
//!                           │ state that survives (position)  │
//!                           └── tail: applied in memory, its entries stay in the log ──┘
//! ```
//!
//! Every replica applies the same entries in the same order. The *durable* state of a machine may lag behind the applied entries. After a
//! restart, the machine reports how far its durable state reaches ([`StateMachine::durable`]), and all later entries are applied again. The
//! log keeps these entries, so nothing else has to be saved.

use crate::ids::{LogPosition, NodeId, Offset, PartitionId};
use async_trait::async_trait;
use bytes::Bytes;
use std::io;

/// The target of the log messages that trace single entries as they are applied, aggregated and checkpointed. There are thousands of
/// messages per second, so they are written only if this target is enabled by name. Their level is `debug`, because lower levels are not
/// compiled into a release: openraft and tokio open a span for nearly everything that they do.
pub const HISTORY: &str = "history";

/// One committed entry.
#[derive(Debug, Clone)]
pub struct Committed {
    /// The entry's position in the log.
    pub position: LogPosition,
    /// The entry's content.
    pub payload: Payload,
}

/// What a committed entry carries.
#[derive(Debug, Clone)]
pub enum Payload {
    /// Bytes that a client of the log appended.
    Data(Bytes),
    /// A change of the partition's replicas, opaque to the product. With its state, the product stores the newest membership at or before
    /// the durable position, and returns that membership in [`Durable::membership`].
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
    /// The entry takes microseconds, and does not wait.
    Quick,
    /// The entry takes microseconds, and waits for deferred work.
    InTurn,
    /// The entry takes a millisecond or more, and waits for deferred work. [`StateMachine::begin`] is called on a thread for blocking work,
    /// because on an async thread the call would delay connections and heartbeats.
    Long,
}

/// What [`StateMachine::begin`] has done with an entry.
pub enum Begun {
    /// The entry is fully applied, and this is the response.
    Done(Bytes),
    /// The entry is partly applied. The remaining work runs in the background, and produces the response. Entries of [`Pace::Quick`] are
    /// applied in the meantime, so that their callers do not wait for that work.
    Deferred(Box<dyn DeferredWork>),
}

/// The remaining work of an entry, in steps.
///
/// All replicas get this work at the same moment, and would have no time for anything else. So the steps are spread over a third of the
/// time since an entry last deferred work, and over one second at most. As soon as another entry waits for the work, the steps run without
/// pauses.
pub trait DeferredWork: Send {
    /// Returns how much work is left, in any unit.
    fn remaining(&self) -> usize;

    /// Returns whether the work may begin. Until then, the work waits, and so do the entries that wait for the work. This slows the log
    /// down to the rate that the state can accept. A new leader starts the work even if it is not ready.
    fn is_ready(&self) -> bool {
        true
    }

    /// Does about a millisecond of the work, although the last step may take longer. Returns the response when no work is left.
    fn step(&mut self) -> io::Result<Option<Bytes>>;
}

/// A partition's state on one replica.
///
/// `apply` must be a pure function of the state and the entry, without a clock, randomness, or the iteration order of a hash map. A local
/// failure, such as a disk error or a damaged row, is returned as an error and stops the process. Such a failure never becomes a response.
#[async_trait]
pub trait StateMachine: Send + Sync + 'static {
    /// Returns how far the durable state reaches. Later entries are applied again after a restart, and the entries up to this position may
    /// be purged from the log. So the state at this position must survive a power cut.
    fn durable(&self) -> Durable;

    /// Applies one entry, and returns the response to its append. The response must be the same on every replica.
    fn apply(&self, entry: Committed) -> io::Result<Bytes>;

    /// Returns how long applying this payload takes, and whether the entry must wait for deferred work.
    fn pace(&self, _payload: &Bytes) -> Pace {
        Pace::Quick
    }

    /// Begins to apply an entry of [`Pace::Long`]. The deferred work must not affect entries of [`Pace::Quick`].
    fn begin(&self, entry: Committed) -> io::Result<Begun> {
        self.apply(entry).map(Begun::Done)
    }

    /// Returns whether this replica, as the leader, may propose this payload now. Unlike [`StateMachine::apply`], this method may read the
    /// clock. It keeps entries out of the log that the replicas could no longer reject once the entries are in the log.
    fn admits(&self, _payload: &Bytes) -> bool {
        true
    }

    /// Returns how many bytes a payload takes from the log's allowance besides its own size, because the state makes unusually much of it.
    fn surcharge_bytes(&self, _payload: &Bytes) -> u64 {
        0
    }

    /// Captures the whole state at one position, for another replica. The snapshot does not change while the machine applies further
    /// entries.
    async fn snapshot(&self) -> io::Result<Snapshot>;

    /// Replaces the whole state with a snapshot, durably. When this returns, [`StateMachine::durable`] is at the snapshot's position. A
    /// crash at any moment leaves either the old state or the new state.
    async fn install(&self, durable: Durable, chunks: Box<dyn SnapshotChunks>) -> io::Result<()>;
}

/// A captured state.
pub struct Snapshot {
    /// The position of the state.
    pub durable: Durable,
    /// The bytes of the state.
    pub chunks: Box<dyn SnapshotChunks>,
}

/// The bytes of a snapshot, in order, each at most [`SNAPSHOT_CHUNK_BYTES_MAX`].
#[async_trait]
pub trait SnapshotChunks: Send + Sync + 'static {
    /// The next chunk, or `None` after the last.
    async fn next(&mut self) -> io::Result<Option<Bytes>>;

    /// Returns the feature level that a node needs to install the snapshot. A leader does not send the snapshot to an older node, which
    /// would stop.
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
    /// Opens the state machine of one of this node's replicas, at its durable state. `settings` are the product's settings, as given to the
    /// cluster's first node.
    ///
    /// If the partition was opened before, the old machine is no longer used. The entries that the old machine had applied beyond its
    /// durable state are forgotten, and applied again from the log.
    async fn open(&self, partition: PartitionId, settings: Bytes) -> io::Result<std::sync::Arc<dyn StateMachine>>;

    /// Like [`Host::open`], for a log that was purged up to `purged`. The cluster calls this method. The cluster does not use a state that
    /// ends before `purged`, so the product must not delete anything on the basis of such a state.
    async fn open_before_log(
        &self,
        partition: PartitionId,
        settings: Bytes,
        _purged: Option<Offset>,
    ) -> io::Result<std::sync::Arc<dyn StateMachine>> {
        self.open(partition, settings).await
    }

    /// Removes the state of a partition whose replica has moved to another node, so that a later replica on this node starts empty. Called
    /// after the replica's log was dropped. A crash may occur between the two steps, so this is also called at each start, for every
    /// partition of which this node has no replica.
    async fn close(&self, partition: PartitionId, settings: Bytes) -> io::Result<()>;

    /// Reports what the node's startup is waiting for, in words that continue "the node is starting: ".
    fn starting(&self, _what: &str) {}

    /// Returns the zone of this node, if it has one.
    fn zone(&self) -> Option<&str> {
        None
    }

    /// Reads the state of a partition on `node`, which may be this node, and returns whether the state is intact. Before a leader drops a
    /// replica, it checks each remaining replica in this way. The check may take long.
    async fn is_whole(&self, _partition: PartitionId, _node: NodeId) -> bool {
        true
    }

    /// Called once, as soon as the data directory is read.
    fn follow_keys(&self, _keys: std::sync::Arc<dyn KeySource>) {}

    /// Serves a request that any node has addressed to a partition's replica on this node, see `Cluster::call`. Errors are encoded in the
    /// bytes of the response.
    async fn serve(&self, partition: PartitionId, request: Bytes) -> Bytes;
}

/// The product's keys in this node's copy of the metadata.
pub trait KeySource: Send + Sync + 'static {
    /// Returns how often the keys have changed. Cheap enough for every request.
    fn revision(&self) -> u64;

    /// Returns the revision and the bytes of the keys, which are initially 0 and empty.
    fn keys(&self) -> (u64, Bytes);
}

/// The position of the reader that follows the log on the leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReaderPosition {
    /// The reader has read everything up to this offset. With `None`, the initial value, appends do not wait for the reader.
    pub offset: Option<Offset>,
    /// Whether queries are waiting for the reader.
    pub is_awaited: bool,
}
