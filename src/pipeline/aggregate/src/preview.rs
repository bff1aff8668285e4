//! Aggregates the entries after `consumed` on any replica, so that local reads need not wait for the leader's next checkpoint.
//!
//! A preview is a table that only reads see. It is made when a read needs it, and is dropped when `consumed` moves.
//!
//! - It needs no other node, so a replica without a majority still shows every event that it has applied.
//! - It ends before the first command, restore step or replay, because only a checkpoint can carry those out.
//! - It never ends before an entry that an earlier preview has included, so the counts of a node do not go backwards.

use crate::actors::arguments::Arguments;
use crate::partition::{FindPartition, Partition};
use crate::settings::{PROMPT_INTERVAL, Settings};
use crate::windows::filling::Filling;
use cluster_base::environment::{Environment, lock};
use cluster_base::{Committed, Offset, PartitionId, Payload};
use hourmark_metrics::AggregateMetrics;
use hourmark_model::domain::SketchConfig;
use hourmark_model::format::EntryKind;
use hourmark_scan::{
    AppFilter, OpenExemplars, OpenSelection, OpenSeries, OpenWindows, Preview, Reach, SeriesSelection,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

/// A read aggregates for at most about this long, and leaves the other entries to later reads.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(1);

/// The previews of a node. Cheap to clone.
#[derive(Clone)]
pub struct Previews {
    shared: Arc<Shared>,
}

struct Shared {
    partitions: FindPartition,
    settings: Settings,
    environment: Environment,
    metrics: AggregateMetrics,
    slots: Mutex<BTreeMap<PartitionId, Arc<tokio::sync::Mutex<Slot>>>>,
}

/// An entry after `consumed` cannot be previewed at the moment. A checkpoint will get past it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node's replica is waiting for a checkpoint")]
pub struct AwaitsCheckpoint;

/// What a node keeps for one partition.
#[derive(Default)]
struct Slot {
    /// The last entry that a preview has included.
    shown: Option<Offset>,
    table: Option<Table>,
}

struct Table {
    base: Option<Offset>,
    filling: Filling,
    /// When the table last had all applied entries, and how old those were then.
    complete: Option<(Instant, Duration)>,
    goal: Goal,
}

/// The entry up to which a table is filled.
#[derive(Clone, Copy, PartialEq)]
enum Goal {
    /// The last applied entry.
    Applied,
    /// [`Slot::shown`], because a later entry cannot be aggregated.
    Shown,
}

/// How an attempt to fill a table has ended.
enum Attempt {
    /// The table has all that the read needs, and ends with this entry.
    Ready(Option<Offset>),
    /// A checkpoint has moved `consumed` meanwhile, so a new table may get further.
    Overtaken,
    /// An entry could not be aggregated, and the table is lost.
    Failed,
    /// The table ends too early, and only a checkpoint can get further.
    Blocked,
}

/// A locked slot that has a table.
struct Locked {
    slot: OwnedMutexGuard<Slot>,
    sketch: SketchConfig,
}

impl Previews {
    pub(crate) fn new(
        environment: Environment,
        settings: Settings,
        metrics: AggregateMetrics,
        partitions: FindPartition,
    ) -> Previews {
        Previews { shared: Arc::new(Shared { partitions, settings, environment, metrics, slots: Mutex::default() }) }
    }

    /// Returns whether reads may have seen entries after `consumed`, so that further reads need a preview too.
    pub fn has(&self, id: PartitionId) -> bool {
        lock(&self.shared.slots).contains_key(&id)
    }

    /// Returns a preview that is at most [`PROMPT_INTERVAL`] old if possible, and that includes the applied entry `needed`.
    ///
    /// Other reads of the partition's preview wait until the result is dropped.
    pub async fn read(&self, id: PartitionId, needed: Option<Offset>) -> Result<Box<dyn Preview>, AwaitsCheckpoint> {
        let partition = (self.shared.partitions)(id).ok_or(AwaitsCheckpoint)?;
        let slot = lock(&self.shared.slots).entry(id).or_default().clone();
        let mut slot = slot.lock_owned().await;
        let arguments = Arc::new(self.arguments(partition));
        let mut goal = Goal::Applied;
        loop {
            let base = arguments.partition.consumed().through;
            if goal == Goal::Shown || slot.table.as_ref().is_none_or(|table| table.base != base) {
                let filling = Filling::new(&arguments);
                slot.table = Some(Table { base: filling.aggregated, filling, complete: None, goal });
            }
            slot = catch_up(slot, needed, &arguments).await;
            goal = match Attempt::of(&slot, base, needed, &*arguments.partition) {
                Attempt::Ready(through) => {
                    slot.shown = through;
                    return Ok(Box::new(Locked { slot, sketch: self.shared.settings.sketch.clone() }));
                }
                Attempt::Overtaken => Goal::Applied,
                Attempt::Failed if goal == Goal::Applied => Goal::Shown,
                Attempt::Failed | Attempt::Blocked => return Err(AwaitsCheckpoint),
            };
        }
    }

    /// Frees the tables that checkpoints have replaced.
    pub fn release_outdated(&self) {
        lock(&self.shared.slots).retain(|id, slot| {
            let Some(partition) = (self.shared.partitions)(*id) else { return false };
            let consumed = partition.consumed().through;
            let is_in_use = Arc::strong_count(slot) > 1;
            let Ok(mut slot) = slot.try_lock() else { return true };
            slot.table.take_if(|table| table.base != consumed);
            is_in_use || slot.shown > consumed
        });
    }

    fn arguments(&self, partition: Arc<dyn Partition>) -> Arguments {
        Arguments {
            term: None,
            partition,
            settings: self.shared.settings.clone(),
            progress: Arc::default(),
            poisoned: BTreeSet::new(),
            // An entry that causes a panic must do so while it is aggregated, and not while a read selects from the table.
            record_immediately_until: Some(Offset(u64::MAX)),
            environment: self.shared.environment.clone(),
            metrics: self.shared.metrics.clone(),
        }
    }
}

impl Attempt {
    /// Judges a slot whose table was filled from `base` on.
    fn of(slot: &Slot, base: Option<Offset>, needed: Option<Offset>, partition: &dyn Partition) -> Attempt {
        match slot.table.as_ref().map(|table| table.filling.aggregated) {
            Some(through) if through >= needed.max(slot.shown) => Attempt::Ready(through),
            _ if partition.consumed().through != base => Attempt::Overtaken,
            Some(_) => Attempt::Blocked,
            None => Attempt::Failed,
        }
    }
}

/// Aggregates applied entries into the slot's table, unless that is recent enough. Removes the table if an entry fails.
async fn catch_up(
    mut slot: OwnedMutexGuard<Slot>,
    needed: Option<Offset>,
    arguments: &Arc<Arguments>,
) -> OwnedMutexGuard<Slot> {
    let (began, age) = (Instant::now(), arguments.partition.applied_age());
    let applied = *arguments.partition.applied().borrow();
    let (shown, needed) = (slot.shown, needed.max(slot.shown));
    while let Some(table) = &mut slot.table {
        let aggregated = table.filling.aggregated;
        if aggregated >= applied {
            table.complete = Some((began, age));
            break;
        }
        let is_recent = table.complete.is_some_and(|(at, _)| at.elapsed() < PROMPT_INTERVAL);
        if aggregated >= needed && (is_recent || began.elapsed() >= CATCH_UP_TIME_MAX) {
            break;
        }
        let end = match table.goal {
            Goal::Applied => applied,
            Goal::Shown => shown,
        };
        let from = aggregated.map_or(Offset(0), Offset::next);
        let Ok(entries) = arguments.partition.tail(from, arguments.settings.pull_bytes).await else { break };
        let is_wanted = |entry: &Committed| Some(entry.position.offset) <= end && is_previewable(entry);
        let entries: VecDeque<_> = entries.into_iter().take_while(is_wanted).collect();
        if entries.front().is_none_or(|first| !table.filling.has_room_for(first, arguments)) {
            break;
        }
        // The lock moves with the work, so the table stays whole if the read is dropped meanwhile.
        let own_arguments = arguments.clone();
        let work = move || {
            slot.table = slot.table.take().and_then(|table| aggregate(table, entries, &own_arguments));
            slot
        };
        slot = arguments.environment.tasks.blocking(work).await;
    }
    slot
}

/// Returns `None` if a checkpoint has overtaken the table, or if an entry is one that the leader will quarantine.
fn aggregate(mut table: Table, mut entries: VecDeque<Committed>, arguments: &Arguments) -> Option<Table> {
    catch_unwind(AssertUnwindSafe(|| table.filling.aggregate(&mut entries, None, arguments))).ok()?.ok()?;
    table.filling.table.quarantined().is_empty().then_some(table)
}

fn is_previewable(entry: &Committed) -> bool {
    let Payload::Data(payload) = &entry.payload else { return true };
    !matches!(EntryKind::of(payload), Ok(EntryKind::Command | EntryKind::RestoreStep | EntryKind::Replay) | Err(_))
}

impl Locked {
    fn table(&self) -> &Table {
        self.slot.table.as_ref().expect("only a slot with a table is handed out")
    }
}

impl Preview for Locked {
    fn windows(&self, selection: &OpenSelection) -> OpenWindows {
        let Table { base, filling, .. } = self.table();
        let table = filling.erasures.unexpired(filling.table.select(*base, selection, &self.sketch), selection);
        OpenWindows { tables: vec![table], watermark_ms: filling.watermark.reached_ms() }
    }

    fn series(&self, selection: &SeriesSelection) -> OpenSeries {
        let Table { base, filling, .. } = self.table();
        OpenSeries { base: *base, page: filling.table.series(selection, &self.sketch) }
    }

    fn exemplars(&self, apps: &AppFilter) -> OpenExemplars {
        let mut found = OpenExemplars::new();
        self.table().filling.table.add_exemplars(apps, &mut found);
        found
    }

    fn reach(&self) -> Reach {
        let Table { filling, complete, .. } = self.table();
        Reach { through: filling.aggregated, age: complete.map_or(Duration::MAX, |(at, age)| age + at.elapsed()) }
    }
}
