//! What queries need from a replica. `hourmark-node` implements it with the stored rollups and the aggregation.
//!
//! ```text
//!   log:  ──────────────── consumed ─────────────────────── aggregated
//!         stored rows           │ open windows                   │
//!         (StoredReads)         │ (LeaderReads)                  │
//!         └────────────── PartitionReader: both ─────────────────┘
//! ```

use async_trait::async_trait;
use cluster_base::{Offset, PartitionId};
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::RESTORING_MESSAGE;
use hourmark_scan::{
    AppFilter, AppHours, AppSelection, EventGap, EventRun, EventSelection, ExemplarList, ExemplarSelection, Forgotten,
    HourSelection, LeftOut, LinkPage, LinkSelection, OpenExemplars, OpenSelection, OpenSeries, OpenWindows, Preview,
    QuarantinedHours, SeriesSelection, Shortlist, StoredApps, StoredAt, StoredHours, StoredSeries, StoredSummary,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Reads the stored rows of this node's replicas: everything up to `consumed`.
#[async_trait]
pub trait StoredReads: Send + Sync + 'static {
    /// The selected rows, oldest first, all of the same `consumed`. There may be fewer than `hours_max` although the range `has_more`,
    /// but at least one.
    async fn hours(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredHours, ReadError>;

    /// Like [`StoredReads::hours`], but merges the rows as they are read. That takes a third less time than keeping them.
    async fn summary(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredSummary, ReadError>;

    /// The selected apps in the order of their names, all of the same `consumed`.
    async fn apps(&self, partition: PartitionId, selection: &AppSelection) -> Result<StoredApps, ReadError>;

    /// A page of a scan, all of the same `consumed`.
    async fn scan(&self, partition: PartitionId, selection: &SeriesSelection) -> Result<StoredSeries, ReadError>;

    /// A page of a scan of which only the totals are needed. It may merge apps under the name of the first one, if it ends with the app
    /// `last` at the latest.
    async fn totals(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        _last: Option<AppId>,
    ) -> Result<StoredSeries, ReadError> {
        self.scan(partition, selection).await
    }

    /// A page of a scan of groups, which may end with the app `last`. With a `shortlist`, it may lack the groups that are ruled out.
    /// Without one, the apps as a whole may lack events.
    async fn groups(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        _last: Option<AppId>,
        _shortlist: Option<Shortlist>,
    ) -> Result<(StoredSeries, LeftOut), ReadError> {
        Ok((self.scan(partition, selection).await?, LeftOut::default()))
    }

    /// Returns which minutes have expired, if these include `hour`. By default, none do.
    async fn forgotten(&self, _partition: PartitionId, _hour: Hour) -> Result<Option<Forgotten>, ReadError> {
        Ok(None)
    }

    /// Returns the selected exemplars among the stored and the open ones.
    async fn exemplars(
        &self,
        _partition: PartitionId,
        _selection: ExemplarSelection,
        _open: OpenExemplars,
    ) -> Result<(ExemplarList, StoredAt), ReadError> {
        Err(ReadError::Failed("it keeps no exemplars".to_owned()))
    }

    /// Like [`StoredReads::exemplars`], for a page of links. The first page of each [earlier](LinkPage::earlier) hour from `first`
    /// on may follow.
    async fn links(
        &self,
        _partition: PartitionId,
        _selection: LinkSelection,
        _first: Hour,
        _open: OpenExemplars,
    ) -> Result<Vec<LinkPage>, ReadError> {
        Err(ReadError::Failed("it keeps no links".to_owned()))
    }

    /// Returns retained events, from a replica that has applied the offset `after`.
    async fn events(
        &self,
        _partition: PartitionId,
        _selection: EventSelection,
        _after: Offset,
    ) -> Result<Result<EventRun, EventGap>, ReadError> {
        Ok(Err(EventGap::Off))
    }

    /// Returns the apps and hours that have quarantined events; `None` if nothing is quarantined, or if this node has no replica.
    async fn quarantined(&self, partition: PartitionId) -> Result<Option<Arc<QuarantinedHours>>, ReadError>;

    /// Returns the first `limit` selected apps that may have lost requests in any of these hours.
    async fn lossy_apps(
        &self,
        partition: PartitionId,
        apps: &AppFilter,
        hours: &[Range<Hour>],
        limit: usize,
    ) -> Result<Vec<AppId>, ReadError>;

    /// Returns the events that a local read has to add to the stored rows; `None` if these are recent enough. Drop it before reading them.
    async fn preview(&self, _partition: PartitionId) -> Result<Option<Box<dyn Preview>>, ReadError> {
        Ok(None)
    }

    /// Waits until local reads include everything up to `offset`. Returns `false` if they do not by the deadline.
    async fn wait_consumed(&self, partition: PartitionId, offset: Offset, deadline: Instant)
    -> Result<bool, ReadError>;

    /// How far this node's replica has aggregated a partition's events; `None` if it has no replica.
    fn progress(&self, partition: PartitionId) -> Option<Progress>;
}

/// Reads what is not in the stored rows yet. Only the leader has that.
#[async_trait]
pub trait LeaderReads: Send + Sync + 'static {
    /// Confirms that this node leads `partition`, waits until every event that was acknowledged before the call is aggregated, and
    /// returns the selected open windows. Added to stored rows that are read after them, they make a linearizable result.
    async fn open_windows(
        &self,
        partition: PartitionId,
        selection: OpenSelection,
        deadline: Instant,
    ) -> Result<OpenWindows, ReadError>;

    /// Like [`LeaderReads::open_windows`], for a page of a scan. Returns one page for each table, oldest first.
    async fn open_series(
        &self,
        partition: PartitionId,
        selection: SeriesSelection,
        deadline: Instant,
    ) -> Result<Vec<OpenSeries>, ReadError>;

    /// Confirms that this node leads `partition`, and returns an offset that no acknowledged entry is after.
    async fn confirm_leadership(&self, _partition: PartitionId, _deadline: Instant) -> Result<Offset, ReadError> {
        Err(ReadError::NotLeader)
    }

    /// Like [`LeaderReads::open_windows`], for exemplars. By default, there are none.
    async fn open_exemplars(
        &self,
        _partition: PartitionId,
        _selection: AppFilter,
        _deadline: Instant,
    ) -> Result<OpenExemplars, ReadError> {
        Ok(OpenExemplars::new())
    }
}

/// How far a replica has aggregated its partition's events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Everything up to and including this offset is in the rows; `None` before the first checkpoint.
    pub consumed: Option<Offset>,
    /// Events after that offset.
    pub lag_events: u64,
}

/// Apps in the order of their names.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AppsPage {
    /// The apps.
    pub apps: Vec<AppHours>,
    /// Whether there are further apps after the last.
    pub has_more: bool,
}

/// Why a read of a replica failed. It is a part of messages, so its variants keep their order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ReadError {
    /// This node does not lead the partition. The caller can retry at the leader immediately.
    #[error("this node is not the partition's leader")]
    NotLeader,
    /// This node holds no replica of the partition.
    #[error("this node has no replica of the partition")]
    NoReplica,
    /// There was no result before the deadline, for example because there is no quorum. A retry may succeed.
    #[error("no result before the deadline: {0}")]
    Unavailable(String),
    /// The replica's store cannot be read.
    #[error("cannot read the replica: {0}")]
    Failed(String),
    /// The aggregation cannot catch up before the deadline, so a retry is useless. Create it with [`ReadError::behind`] or
    /// [`ReadError::restoring`].
    #[error("no result before the deadline: {0}")]
    Behind(String),
}

impl ReadError {
    /// Reports that the partition has only a part of its data, because a backup is being restored.
    pub fn restoring() -> ReadError {
        ReadError::Behind(RESTORING_MESSAGE.to_owned())
    }

    /// Reports that the leader needs about `time` to aggregate the `events` that are acknowledged but not in its stored rollups.
    pub fn behind(partition: PartitionId, events: u64, time: Duration) -> ReadError {
        ReadError::Behind(format!(
            "aggregation is behind: partition {partition} needs about {} s to aggregate {events} more events; retry then, \
             or use consistency=local to query the data stored so far",
            time.as_secs().max(1)
        ))
    }
}
