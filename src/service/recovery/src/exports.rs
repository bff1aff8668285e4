//! The open exports of a process, which are read page by page.
//!
//! An export keeps its current page as a shared future. A request that is repeated, or that follows a dropped one, therefore gets the
//! same page, and no records are skipped.

use cluster::environment::{Tasks, lock};
use cluster::{Offset, PartitionId};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use hourmark_aggregate::Aggregation;
use hourmark_backup::cluster::{Checksums, ClusterError, EXPORT_IDLE_MAX, ExportPage};
use hourmark_model::segment::PeriodSummary;
use hourmark_store::{Exporter, PartitionState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Each export keeps the old values of the rollups that change while it is open. A further one replaces the least recently used, so
/// that the leftovers of failed attempts cannot block a backup.
const EXPORTS_PER_PARTITION_MAX: usize = 4;

/// A request for a checkpoint is lost if the aggregator has not started or has not read the newest entries, so it is repeated.
const CHECKPOINT_REQUEST_INTERVAL: Duration = Duration::from_millis(100);

type SharedPage = Shared<BoxFuture<'static, Result<ExportPage, ClusterError>>>;

/// The open exports, by ID. Cheap to clone.
#[derive(Clone)]
pub struct Exports {
    tasks: Tasks,
    open: Arc<Mutex<BTreeMap<u128, OpenExport>>>,
}

struct OpenExport {
    partition: PartitionId,
    used_at: Instant,
    /// The number of `page`.
    number: u64,
    page: SharedPage,
    /// `None` before the first page is complete, and from the last one on.
    exporter: Arc<Mutex<Option<Exporter>>>,
}

impl Exports {
    /// Creates an empty set, whose pages are read on `tasks`.
    pub fn new(tasks: &Tasks) -> Exports {
        Exports { tasks: tasks.clone(), open: Arc::default() }
    }

    /// Opens an export of the state that `ready` returns, for a cluster of `partitions`. A repeated call waits for the first one.
    pub async fn open(
        &self,
        id: u128,
        partition: PartitionId,
        partitions: u16,
        ready: BoxFuture<'static, Result<PartitionState, ClusterError>>,
    ) -> Result<(), ClusterError> {
        let exporter: Arc<Mutex<Option<Exporter>>> = Arc::default();
        let (slot, tasks) = (exporter.clone(), self.tasks.clone());
        let head = async move {
            let state = ready.await?;
            let opened = tasks.blocking(move || state.export(partitions)).await;
            let opened = opened.map_err(|error| ClusterError::Unavailable(cannot_export(partition, &error)))?;
            let head = opened.head();
            *lock(&slot) = Some(opened);
            Ok::<_, ClusterError>(ExportPage::Head(head))
        };
        let page = head.boxed().shared();
        self.insert(id, OpenExport { partition, used_at: Instant::now(), number: 0, page, exporter });
        self.page(id, 0).await.map(drop)
    }

    /// Returns the current page of an export, or the next one. If the page cannot be read, the export is closed.
    pub async fn page(&self, id: u128, number: u64) -> Result<ExportPage, ClusterError> {
        let page = self.turn_to(id, number)?.await;
        if page.is_err() {
            lock(&self.open).remove(&id);
        }
        page
    }

    /// Continues the comparison of an export with an earlier backup. The export must still be at its head.
    pub async fn skip_unchanged(
        &self,
        id: u128,
        earlier: Vec<PeriodSummary>,
    ) -> Result<Option<Checksums>, ClusterError> {
        self.page(id, 0).await?;
        let found = lock(&self.open).get(&id).map(|export| (export.partition, export.exporter.clone()));
        let (partition, slot) = found.ok_or_else(closed)?;
        let step = move || {
            lock(&slot)
                .as_mut()
                .ok_or_else(closed)?
                .skip_unchanged(&earlier)
                .map_err(|error| ClusterError::ExportLost(cannot_export(partition, &error)))
        };
        self.tasks.background(step).await.inspect_err(|_| _ = lock(&self.open).remove(&id))
    }

    /// Closes the exports that were not used for [`EXPORT_IDLE_MAX`].
    pub fn close_idle(&self) {
        lock(&self.open).retain(|_, export| export.used_at.elapsed() < EXPORT_IDLE_MAX);
    }

    fn insert(&self, id: u128, export: OpenExport) {
        let mut open = lock(&self.open);
        if open.contains_key(&id) {
            return;
        }
        let others = open.iter().filter(|(_, other)| other.partition == export.partition);
        let mut others: Vec<_> = others.map(|(id, other)| (!other.has_ended(), other.used_at, *id)).collect();
        others.sort_unstable();
        if others.len() >= EXPORTS_PER_PARTITION_MAX {
            open.remove(&others[0].2);
        }
        open.insert(id, export);
    }

    fn turn_to(&self, id: u128, number: u64) -> Result<SharedPage, ClusterError> {
        let mut open = lock(&self.open);
        let export = open.get_mut(&id).ok_or_else(closed)?;
        if number == export.number + 1 && export.page.peek().is_some() && !export.has_ended() {
            let (partition, exporter, tasks) = (export.partition, export.exporter.clone(), self.tasks.clone());
            let page = async move { tasks.background(move || read_page(partition, &exporter)).await };
            export.page = page.boxed().shared();
            export.number = number;
        }
        if number != export.number {
            let reason = format!("page {number} was requested, but the export is at page {}", export.number);
            return Err(ClusterError::ExportLost(reason));
        }
        export.used_at = Instant::now();
        Ok(export.page.clone())
    }
}

impl OpenExport {
    fn has_ended(&self) -> bool {
        matches!(self.page.peek(), Some(Ok(ExportPage::End(_)) | Err(_)))
    }
}

/// Requests checkpoints until the stored rollups include the entry at `offset`. Has no time limit.
pub async fn checkpoint_through(aggregation: &Aggregation, state: &PartitionState, offset: Offset) {
    let mut consumed = state.watch_consumed();
    while state.consumed().through < Some(offset) {
        aggregation.checkpoint_now(state.id());
        let reached = consumed.wait_for(|consumed| consumed.through >= Some(offset));
        let _ = timeout(CHECKPOINT_REQUEST_INTERVAL, reached).await;
    }
}

/// Blocks. Drops the exporter after the last page, because it keeps erased rollups from being removed.
fn read_page(partition: PartitionId, slot: &Mutex<Option<Exporter>>) -> Result<ExportPage, ClusterError> {
    let mut exporter = lock(slot).take().expect("a page is read only after one that was not the last");
    match exporter.next_records() {
        Ok(Some(records)) => {
            *lock(slot) = Some(exporter);
            Ok(ExportPage::Records(records))
        }
        Ok(None) => Ok(ExportPage::End(exporter.totals())),
        Err(error) => Err(ClusterError::ExportLost(cannot_export(partition, &error))),
    }
}

fn closed() -> ClusterError {
    ClusterError::ExportLost("the export was closed, or its node has restarted".to_owned())
}

fn cannot_export(partition: PartitionId, error: &hourmark_store::Error) -> String {
    format!("cannot export partition {partition}: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::environment::ThreadPool;

    #[tokio::test]
    async fn abandoned_exports_make_room_for_new_ones_of_their_partition() {
        let exports = Exports::new(&Tasks::new(Arc::new(ThreadPool::default())));
        for (id, partition) in [(1, 1), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0), (6, 0)] {
            let opening = exports.open(id, PartitionId(partition), 2, std::future::pending().boxed());
            assert!(opening.now_or_never().is_none());
        }
        assert_eq!(lock(&exports.open).keys().copied().collect::<Vec<_>>(), [1, 3, 4, 5, 6]);
        assert!(matches!(exports.page(2, 0).await, Err(ClusterError::ExportLost(_))));
    }
}
