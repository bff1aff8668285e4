//! What aggregation needs of a partition's log and replicated state.
//!
//! `src/service/node` implements it with `cluster_base::Replica` and the stored rollups, the tests with a log in memory.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::{Committed, Offset, PartitionId, ReaderPosition, Term};
use hourmark_model::domain::{Acceptance, AppId, Expiry, Hour, MinuteRetention, Route, Selection, Window};
use hourmark_model::format::{Checkpoint, CheckpointResult, Consumed, MinuteLimits};
use hourmark_scan::{DayLabels, FilledHours};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A partition's log and replicated state on this node. Only a leader proposes.
#[async_trait]
pub trait Partition: Send + Sync + 'static {
    /// The offset up to which this replica has applied, `None` before the first entry.
    fn applied(&self) -> watch::Receiver<Option<Offset>>;

    /// Returns an age such that the applied entries include all that were acknowledged at least that long ago.
    fn applied_age(&self) -> Duration {
        Duration::ZERO
    }

    /// Applied entries from `from` on: about `bytes_max` bytes at most, but at least one entry if there is any.
    async fn tail(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>>;

    /// Makes new entries wait while the log is far ahead of `aggregated`.
    fn bound_lag(&self, aggregated: ReaderPosition);

    /// The largest entry that the log takes, in bytes.
    fn entry_bytes_max(&self) -> usize;

    /// Returns whether the backlog is large, and a full disk has left the log without room for this many bytes.
    fn is_crowded(&self, _bytes: usize) -> bool {
        false
    }

    /// Returns the applied commands after `consumed` that will erase whole hours, with their offsets, in the order of the log.
    fn pending_erasures(&self) -> Vec<(Offset, Selection)> {
        Vec::new()
    }

    /// Checks that the state would accept this checkpoint now; the error says why not. To be called before each proposal, because
    /// a committed checkpoint that builds on `consumed` but miscounts its events stops every replica.
    fn check(&self, checkpoint: &Checkpoint) -> Result<(), String>;

    /// Proposes a checkpoint entry in `term`, waits until it is applied here, and returns the outcome.
    async fn propose(&self, term: Term, entry: Bytes, deadline: Instant) -> Result<CheckpointResult, ProposeError>;

    /// The offset and the watermark that applied checkpoints have reached.
    fn consumed(&self) -> Consumed;

    /// The last expiry that they have carried out.
    fn expiry(&self) -> Expiry {
        Expiry::default()
    }

    /// Returns the window that the cluster's settings currently specify.
    fn window(&self) -> Window {
        Window::Hour
    }

    /// Returns the cluster's settings for minutes, with this partition's share of the disk budget; `None` if it keeps no minutes.
    fn minute_retention(&self) -> Option<MinuteRetention> {
        None
    }

    /// Returns the first hour whose minutes have not expired.
    fn minutes_from(&self) -> Hour {
        Hour(0)
    }

    /// Returns limits whose first hour alone keeps this replica's minutes within `limits`.
    fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        limits
    }

    /// Returns the newest hour whose exemplars exceed their disk budget.
    fn expired_exemplars(&self) -> Option<Hour> {
        None
    }

    /// Returns the routes of the app that have stored rollups on the UTC day that begins with `day`. May read the disk.
    fn stored_routes(&self, _app: &AppId, _day: Hour) -> io::Result<Vec<Route>> {
        Ok(Vec::new())
    }

    /// Like [`Partition::stored_routes`] for labels, each with its hours.
    fn stored_labels(&self, _app: &AppId, _day: Hour) -> io::Result<DayLabels> {
        Ok(DayLabels::new())
    }

    /// Returns whether all nodes can read the series of sets of labels.
    fn reads_label_sets(&self) -> bool {
        true
    }

    /// Which hours of the app have a stored rollup, in a span that contains `hour` and the next such hour, or all later ones. May read the
    /// disk.
    fn stored_hours_near(&self, app: &AppId, hour: Hour) -> io::Result<FilledHours>;

    /// Returns whether a read of the store may currently block for milliseconds.
    fn store_may_wait(&self) -> bool {
        false
    }

    /// Which parts of the entry at `offset` count; `None` if the entry does not lie between `consumed` and `applied`.
    fn acceptance(&self, offset: Offset) -> Option<Acceptance>;
}

/// Why a proposed checkpoint has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// It can never be applied: it does not match the log's entries, or is larger than an entry may be. Nothing was appended.
    #[error("the checkpoint is invalid: {0}")]
    Unfit(String),
    /// It was not appended, for example because the disk is full. The same bytes may be proposed again.
    #[error("the checkpoint was not appended: {0}")]
    NotAppended(String),
    /// It was not appended, because the log is almost full and a later command erases some of its events.
    #[error("the checkpoint has to make room for an erasure")]
    ErasureWaits,
    /// It may have been appended, or may still be.
    #[error("the outcome of the proposal is unknown: {0}")]
    Unknown(String),
}

/// Finds a partition of this node; `None` while its replica is not open.
pub type FindPartition = Arc<dyn Fn(PartitionId) -> Option<Arc<dyn Partition>> + Send + Sync>;
