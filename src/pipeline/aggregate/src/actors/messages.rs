//! Every message between the actors of this module, with its bound.
//!
//! ractor's mailboxes are unbounded, so the senders limit themselves. An aggregator has at most one `Wake` from its waker, one
//! `CheckpointDone` and [`READS_WAITING_MAX`] reads waiting, and sends itself at most one `Wake` for each message it handles.
//! `Tick` and `Check` are sent by timers, and `Tick` also by backups: some hundred of them gather at an aggregator that hangs, until
//! its supervisor replaces it.

use crate::partition::{Partition, ProposeError};
use cluster_base::{Offset, PartitionId, Term};
use hourmark_model::format::CheckpointResult;
use hourmark_scan::{AppFilter, OpenExemplars, OpenSelection, OpenSeries, OpenWindows, SeriesSelection};
use ractor::RpcReplyPort;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Reads that may wait for one aggregator at a time. Further ones are rejected and may be retried.
pub const READS_WAITING_MAX: usize = 4096;

/// To the node's supervisor.
#[derive(Debug)]
pub enum NodeMessage {
    /// The partitions this node leads now, each with the term. Sent when that changes.
    Leaderships(BTreeMap<PartitionId, Term>),
    /// Looks again for partitions that this node leads but did not find. At most one such message is in flight.
    Retry,
}

/// To a partition's supervisor.
pub enum PartitionMessage {
    /// This node leads the partition, or (`None`) does not. Sent whenever the leadership of any partition changes.
    Lead(Option<Leading>),
    /// Starts a new aggregator after the previous one died. At most one such message is in flight.
    Restart(Term),
    /// Time to check that the aggregator makes progress.
    Check,
}

/// A partition that this node leads.
#[derive(Clone)]
pub struct Leading {
    /// The term it leads in.
    pub term: Term,
    /// Log and state of the local replica. A partition that was removed from this node and came back has a new one.
    pub partition: Arc<dyn Partition>,
}

/// To an aggregator.
#[derive(Debug)]
pub enum AggregatorMessage {
    /// New entries may have been applied: pull them.
    Wake,
    /// Time to check whether a checkpoint is due.
    Tick,
    /// The result of the proposed checkpoint, with the size of its entry. The size is 0 if there was no valid entry.
    CheckpointDone { bytes: usize, result: Result<CheckpointResult, ProposeError> },
    /// Reads open windows.
    Read(Read),
    /// A read was rejected, because it would have waited too long.
    ReadRejected,
}

/// A read of open windows, served once the aggregator has aggregated everything up to `after`.
#[derive(Debug)]
pub struct Read {
    /// The offset that must have been aggregated. With `None`, the read does not wait for any offset.
    pub after: Option<Offset>,
    /// What it selects.
    pub wanted: Wanted,
}

/// The selection of a read, and where its result goes.
#[derive(Debug)]
pub enum Wanted {
    /// Hours or apps.
    Windows(OpenSelection, RpcReplyPort<OpenWindows>),
    /// A page of a scan.
    Series(Box<SeriesSelection>, RpcReplyPort<Vec<OpenSeries>>),
    /// The exemplars of an app.
    Exemplars(Box<AppFilter>, RpcReplyPort<OpenExemplars>),
}
