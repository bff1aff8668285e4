//! Implements the partitions, leaders and stored rollups that `query` reads.

use crate::deferred;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::Tasks;
use cluster::{Cluster, Offset, PartitionId, Target};
use hourmark_aggregate::{Aggregation, PROMPT_INTERVAL};
use hourmark_auth::Workers;
use hourmark_model::domain::{AppId, EventTime, Hour, Minute};
use hourmark_model::format::SourceId;
use hourmark_query::{CallError, LeaderReads, Partitions, Progress, ReadError, StoredReads};
use hourmark_scan::{
    AppFilter, AppSelection, EventGap, EventRun, EventSelection, EventStart, ExemplarList, ExemplarSelection,
    Forgotten, HourSelection, LeftOut, LinkPage, LinkSelection, OpenExemplars, OpenSelection, OpenSeries, OpenWindows,
    Preview, QuarantinedHours, SeriesSelection, Shortlist, StoredApps, StoredAt, StoredHours, StoredSeries,
    StoredSummary,
};
use hourmark_sources::Lags;
use hourmark_store::{PartitionState, Reader, Store};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

/// Finds partitions and their leaders through the cluster.
pub struct ClusterPartitions(pub Cluster);

#[async_trait]
impl Partitions for ClusterPartitions {
    fn all(&self) -> Vec<PartitionId> {
        self.0.partitions()
    }

    fn of_slot(&self, slot: u16) -> PartitionId {
        self.0.slots()[usize::from(slot)]
    }

    fn leader(&self, partition: PartitionId) -> Option<u64> {
        Some(self.0.status().partitions.iter().find(|status| status.id == partition)?.leader?.0)
    }

    async fn ask_leader(&self, partition: PartitionId, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        let response = self.0.call(partition, Target::Leader, request, deadline).await;
        response.map_err(|error| CallError(error.to_string()))
    }
}

/// Tells queries how far the sources are.
pub struct SourceLags(pub Lags);

#[async_trait]
impl hourmark_query::Sources for SourceLags {
    async fn learn(&self) {
        self.0.learn().await;
    }

    fn read_until(&self, source: SourceId) -> Option<EventTime> {
        self.0.read_until(source)
    }

    fn is_importing(&self, source: SourceId) -> bool {
        self.0.is_importing(source)
    }

    async fn unread_histories(&self) -> BTreeMap<SourceId, Range<Minute>> {
        self.0.unread_histories().await
    }
}

/// Reads the aggregator's open windows after a read barrier, which only a leader can pass.
pub struct OpenReads {
    /// Has the replicas, which pass read barriers.
    pub cluster: Cluster,
    /// Has the open windows.
    pub aggregation: Aggregation,
    /// Knows how many events are not aggregated yet.
    pub store: Store,
}

#[async_trait]
impl LeaderReads for OpenReads {
    async fn open_windows(
        &self,
        partition: PartitionId,
        selection: OpenSelection,
        deadline: Instant,
    ) -> Result<OpenWindows, ReadError> {
        let after = self.pass_barrier(partition, deadline).await?;
        let windows = self.aggregation.open_windows(partition, Some(after), selection, deadline).await;
        windows.map_err(|error| self.read_error(partition, error))
    }

    async fn open_exemplars(
        &self,
        partition: PartitionId,
        selection: AppFilter,
        deadline: Instant,
    ) -> Result<OpenExemplars, ReadError> {
        let after = self.pass_barrier(partition, deadline).await?;
        let open = self.aggregation.open_exemplars(partition, Some(after), selection, deadline).await;
        open.map_err(|error| self.read_error(partition, error))
    }

    async fn confirm_leadership(&self, partition: PartitionId, deadline: Instant) -> Result<Offset, ReadError> {
        self.pass_barrier(partition, deadline).await
    }

    async fn open_series(
        &self,
        partition: PartitionId,
        selection: SeriesSelection,
        deadline: Instant,
    ) -> Result<Vec<OpenSeries>, ReadError> {
        let after = self.pass_barrier(partition, deadline).await?;
        let pages = self.aggregation.open_series(partition, Some(after), selection, deadline).await;
        pages.map_err(|error| self.read_error(partition, error))
    }
}

impl OpenReads {
    async fn pass_barrier(&self, partition: PartitionId, deadline: Instant) -> Result<Offset, ReadError> {
        let replica = self.cluster.replica(partition).ok_or(ReadError::NoReplica)?;
        // The stored rollups would reject the read too, but only after it has waited for the aggregator.
        self.store.find(partition).as_ref().map_or(Ok(()), reject_restoring)?;
        hourmark_recovery::read_barrier(&replica, deadline).await.map_err(|error| match error {
            cluster::ReadError::NotLeader => ReadError::NotLeader,
            error => ReadError::Unavailable(error.to_string()),
        })
    }

    fn read_error(&self, partition: PartitionId, error: hourmark_aggregate::ReadError) -> ReadError {
        match error {
            hourmark_aggregate::ReadError::Behind(time) => {
                let events = self.store.find(partition).map_or(0, |state| state.figures().lag_events);
                ReadError::behind(partition, events, time)
            }
            error => ReadError::Unavailable(error.to_string()),
        }
    }
}

/// Reads this node's stored rollups.
pub struct StoreReads {
    /// The store.
    pub store: Store,
    /// Has the replicas of the log.
    pub cluster: Cluster,
    /// Has the previews.
    pub aggregation: Aggregation,
    /// Runs reads of ranges, which may block for long.
    pub tasks: Tasks,
    /// Read the pages of scans and app lists, for the queries of all nodes. Without a limit, they would take most of the CPU time from writes.
    pub scanners: Arc<Workers>,
}

impl StoreReads {
    /// Runs a read. A restore may begin or end meanwhile, so it is checked for on both sides.
    async fn read<T, F>(&self, partition: PartitionId, read: impl FnOnce(Reader) -> F) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, hourmark_store::Error>>,
    {
        // A replica that has no state yet would report that there are no events.
        let has_state = |state: &PartitionState| state.applied().is_some();
        let state = self.store.find(partition).filter(has_state).ok_or(ReadError::NoReplica)?;
        reject_restoring(&state)?;
        let found = read(state.reader()).await.map_err(|error| failed(&error))?;
        reject_restoring(&state)?;
        Ok(found)
    }
}

#[async_trait]
impl StoredReads for StoreReads {
    async fn hours(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredHours, ReadError> {
        let HourSelection { app, hours, hours_max } = selection.clone();
        let is_one_hour = is_one_hour(&hours);
        self.read(partition, |reader| async move {
            // Only a range may read many rows from disk.
            let is_quick = is_one_hour && !reader.may_wait();
            let read = move || {
                if is_one_hour && let (at, Some(row)) = reader.get(&app, hours.start)? {
                    return Ok(StoredHours { at, rows: vec![(hours.start, row)], has_more: false, is_known: true });
                }
                reader.range(&app, hours, hours_max)
            };
            if is_quick { read() } else { self.tasks.blocking(read).await }
        })
        .await
    }

    async fn summary(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredSummary, ReadError> {
        if is_one_hour(&selection.hours) {
            let StoredHours { at, rows, has_more, is_known } = self.hours(partition, selection).await?;
            let rollup = rows.first().map(|(_, row)| row.rollup.clone()).unwrap_or_default();
            let hours = rows.into_iter().map(|(hour, _)| hour).collect();
            return Ok(StoredSummary { at, hours, rollup, has_more, is_known });
        }
        let HourSelection { app, hours, hours_max } = selection.clone();
        self.read(partition, |reader| self.tasks.blocking(move || reader.summary(&app, hours, hours_max))).await
    }

    async fn apps(&self, partition: PartitionId, selection: &AppSelection) -> Result<StoredApps, ReadError> {
        let AppSelection { prefix, after, apps_max } = selection.clone();
        self.read(partition, |reader| async move {
            let read = move || reader.apps(&prefix, after.as_deref(), apps_max);
            // Writes look up single apps, and must not wait for queries.
            if apps_max == 1 { self.tasks.blocking(read).await } else { self.scanners.run(None, read).await }
        })
        .await
    }

    async fn scan(&self, partition: PartitionId, selection: &SeriesSelection) -> Result<StoredSeries, ReadError> {
        let selection = selection.clone();
        self.read(partition, |reader| self.scanners.run(None, move || reader.series(&selection))).await
    }

    async fn totals(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        last: Option<AppId>,
    ) -> Result<StoredSeries, ReadError> {
        let selection = selection.clone();
        let scan = move |reader: Reader| reader.scan_totals(&selection, last.as_ref());
        self.read(partition, |reader| self.scanners.run(None, move || scan(reader))).await
    }

    async fn groups(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        last: Option<AppId>,
        shortlist: Option<Shortlist>,
    ) -> Result<(StoredSeries, LeftOut), ReadError> {
        let selection = selection.clone();
        let scan = move |reader: Reader| reader.scan_groups(&selection, last.as_ref(), shortlist.as_ref());
        self.read(partition, |reader| self.scanners.run(None, move || scan(reader))).await
    }

    async fn exemplars(
        &self,
        partition: PartitionId,
        selection: ExemplarSelection,
        open: OpenExemplars,
    ) -> Result<(ExemplarList, StoredAt), ReadError> {
        self.read(partition, |reader| self.scanners.run(None, move || reader.exemplars(&selection, open))).await
    }

    async fn links(
        &self,
        partition: PartitionId,
        selection: LinkSelection,
        first: Hour,
        open: OpenExemplars,
    ) -> Result<Vec<LinkPage>, ReadError> {
        self.read(partition, |reader| self.scanners.run(None, move || reader.links(&selection, first, open))).await
    }

    async fn events(
        &self,
        partition: PartitionId,
        selection: EventSelection,
        after: Offset,
    ) -> Result<Result<EventRun, EventGap>, ReadError> {
        let state = self.store.find(partition).ok_or(ReadError::NoReplica)?;
        let behind = || ReadError::Unavailable("the leader is still applying earlier changes".to_owned());
        if state.applied() < Some(after) {
            return Err(behind());
        }
        // `status` asks for the latest position only, and must not cause a checkpoint each time.
        if selection.start != EventStart::Latest {
            deferred::store(&self.aggregation, &state).await;
        }
        match self.scanners.run(None, move || hourmark_store::events::read(&state, selection)).await {
            Err(hourmark_store::Error::Busy) => Err(behind()),
            read => read.map_err(|error| failed(&error)),
        }
    }

    async fn forgotten(&self, partition: PartitionId, hour: Hour) -> Result<Option<Forgotten>, ReadError> {
        self.read(partition, |reader| async move {
            let before = reader.minutes_from();
            if before <= hour {
                return Ok(None);
            }
            let largest = self.scanners.run(None, move || reader.largest_in_minutes()).await?;
            Ok(Some(Forgotten { before, largest }))
        })
        .await
    }

    async fn quarantined(&self, partition: PartitionId) -> Result<Option<Arc<QuarantinedHours>>, ReadError> {
        let Some(state) = self.store.find(partition) else { return Ok(None) };
        state.reader().quarantined_hours().await.map_err(|error| failed(&error))
    }

    async fn lossy_apps(
        &self,
        partition: PartitionId,
        apps: &AppFilter,
        hours: &[Range<Hour>],
        limit: usize,
    ) -> Result<Vec<AppId>, ReadError> {
        let state = self.store.find(partition).ok_or(ReadError::NoReplica)?;
        state.reader().lossy_apps(apps, hours, limit).await.map_err(|error| failed(&error))
    }

    async fn preview(&self, partition: PartitionId) -> Result<Option<Box<dyn Preview>>, ReadError> {
        let previews = self.aggregation.previews();
        let is_needed = |state: PartitionState| state.deferred_for() > PROMPT_INTERVAL || previews.has(partition);
        if !self.store.find(partition).is_some_and(is_needed) || self.cluster.replica(partition).is_none() {
            return Ok(None);
        }
        previews.read(partition, None).await.map(Some).map_err(|error| ReadError::Unavailable(error.to_string()))
    }

    async fn wait_consumed(
        &self,
        partition: PartitionId,
        offset: Offset,
        deadline: Instant,
    ) -> Result<bool, ReadError> {
        let state = self.store.find(partition).ok_or(ReadError::NoReplica)?;
        reject_restoring(&state)?;
        let previewed = async {
            self.cluster.replica(partition)?.applied().wait_for(|applied| *applied >= Some(offset)).await.ok()?;
            self.aggregation.previews().read(partition, Some(offset)).await.ok().map(drop)
        };
        tokio::select! {
            biased;
            is_consumed = timeout_at(deadline, deferred::wait_consumed(&state, Some(offset))) => Ok(is_consumed == Ok(true)),
            Some(()) = previewed => Ok(true),
        }
    }

    fn progress(&self, partition: PartitionId) -> Option<Progress> {
        let statistics = self.store.find(partition)?.figures();
        Some(Progress { consumed: statistics.consumed, lag_events: statistics.lag_events })
    }
}

fn reject_restoring(state: &PartitionState) -> Result<(), ReadError> {
    if state.is_restoring() { Err(ReadError::restoring()) } else { Ok(()) }
}

/// A single hour is looked up by its key, which does not block if the row is in memory.
fn is_one_hour(hours: &Range<Hour>) -> bool {
    hours.end.0.saturating_sub(hours.start.0) == 1
}

fn failed(error: &hourmark_store::Error) -> ReadError {
    match error {
        hourmark_store::Error::Closed => ReadError::NoReplica,
        error => ReadError::Failed(error.to_string()),
    }
}
