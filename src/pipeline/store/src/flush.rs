//! Writes changes from memory to disk. Each partition writes its new files and one batch of rows. The row store is then flushed once for
//! all partitions.
//!
//! The changes are captured under the locks, which copies only pointers, and stay readable in memory until they are durable. Entries are
//! applied during a flush, and the next flush writes their changes.

use super::error::Error;
use super::rows::{RowBatch, flush_since};
use super::state::{Condition, Inner, PartitionState, Shared};
use crate::blocks::packing::Packing;
use crate::dedup::sequence_windows::{Chunk, Piece, SequenceWindows, Slot};
use crate::dedup::{BodyPage, IngestNodeSlot, PointsPage, ProducerSlot};
use crate::delete::tombstones::Tombstones;
use crate::events::list::EventChanges;
use crate::manifest;
use crate::rows::keys;
use crate::rows::keys::{Generation, RowKind};
use crate::segments::list::ListChanges;
use crate::snapshot::overlay::Overlay;
use crate::state::load::encode_current;
use crate::state::quarantine;
use crate::state::recent::{Amount, Changes, Recent, SeriesRows};
use crate::state::summary::StateSummary;
use cluster_base::environment::lock;
use cluster_base::history::{self, Observation};
use futures::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

/// How many changed rows a node keeps in memory before it flushes them. The same limit applies to flushed rows that are kept because they
/// are likely to change again. This is enough for one hour of 100,000 apps.
const ROWS_MAX: usize = 122_880;
/// The size of `ROWS_MAX` rows with sketches of 300 bins.
const ROW_BYTES_MAX: usize = 96 << 20;

/// [`Policy::rows_max`] is divided among the partitions, but into at most this many shares. With more partitions, each still gets
/// one share.
const SHARES_MAX: usize = 3;

/// A batch is built in parts of this size. Each changed hour that has no changed neighbour replaces a whole block, so a flush of unsorted
/// history can be as large as the store. Tests use a lower value, because their stores are small.
const PART_BYTES: usize = if cfg!(test) { 256 } else { 4 << 20 };

/// How long a flush waits for a partition whose rows another task is changing. This is longer than one step of joining blocks or
/// removing rows.
const LOCK_WAIT: Duration = Duration::from_millis(500);

/// When a partition is flushed.
#[derive(Debug, Clone)]
pub struct Policy {
    /// A flush is due this long after `consumed` has advanced. The rows of the current hour change at each checkpoint, about every two
    /// seconds. Writing these rows once a minute costs a thirtieth of writing them at each checkpoint.
    pub interval: Duration,
    /// A flush is due when the partition's share of this many rows has changed. With a lower limit, the current hour of 100,000 apps would
    /// be written at each checkpoint. With a higher limit, a flush would be slow: sled needs almost two seconds for a third of these rows.
    /// Up to the same number of flushed rows stay in memory.
    pub rows_max: usize,
    /// A flush is due when the partition's changed rows take its share of this many bytes. A flush in flight may hold the same
    /// amount again.
    pub row_bytes_max: usize,
    /// A flush is due when this many bytes of the log wait to be purged.
    pub log_bytes_max: u64,
}

impl Default for Policy {
    fn default() -> Self {
        Policy {
            interval: Duration::from_secs(60),
            rows_max: ROWS_MAX,
            row_bytes_max: ROW_BYTES_MAX,
            log_bytes_max: 256 << 20,
        }
    }
}

/// What a partition has not flushed yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    /// When the oldest entry that is consumed but not flushed was applied; `None` if there is none. So a checkpoint that was deferred for
    /// the whole interval is flushed immediately.
    pub since: Option<Instant>,
    /// Rows that have changed.
    pub dirty_rows: usize,
    /// The approximate memory size of the changed rows.
    pub dirty_bytes: usize,
    /// The size of the log between the durable position and `consumed`.
    pub log_bytes: u64,
}

impl Policy {
    /// Returns the default policy, scaled to a different memory limit.
    pub fn within(row_bytes_max: usize) -> Policy {
        Policy { rows_max: row_bytes_max / (ROW_BYTES_MAX / ROWS_MAX), row_bytes_max, ..Policy::default() }
    }

    /// Returns how much of one partition may change before it is flushed. `partitions` is the number of partitions on the node.
    pub(crate) fn share(&self, partitions: usize) -> Amount {
        let rows = (self.rows_max / partitions.clamp(1, SHARES_MAX)).max(1);
        Amount { rows, bytes: self.row_bytes_max / partitions.max(1) }
    }

    /// Returns whether a flush of a partition is due. `partitions` is the number of partitions on the node.
    pub fn is_due(&self, backlog: &Backlog, partitions: usize, now: Instant) -> bool {
        let Some(since) = backlog.since else { return false };
        now.saturating_duration_since(since) >= self.interval
            || Amount { rows: backlog.dirty_rows, bytes: backlog.dirty_bytes }.reaches(self.share(partitions))
            || backlog.log_bytes >= self.log_bytes_max
    }
}

/// The flush of one partition. If the flush is dropped before it is durable, all captured changes are marked as dirty again.
struct Flush {
    shared: Arc<Shared>,
    captured: Option<Captured>,
    _exclusive: OwnedMutexGuard<()>,
}

impl Flush {
    fn write(&self) -> Result<usize, Error> {
        let Some(captured) = &self.captured else { return Ok(0) };
        self.shared.write(captured).inspect_err(|error| self.shared.report(captured.generation, error))
    }

    fn written(mut self) {
        if let Some(captured) = self.captured.take() {
            // Write the manifest first, because the previous manifest needs the log entries and files that are removed next.
            manifest::write(&self.shared, captured.generation, &captured.summary);
            self.shared.written(captured);
            // If this fails, the next compaction tries again and reports the error.
            let _ = self.shared.remove_unlisted();
        }
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        if let Some(captured) = self.captured.take() {
            let mut recent = self.shared.lock_recent();
            self.shared.lock().not_written(captured, &mut recent);
        }
    }
}

/// A partition's changes, all as of one `consumed`.
struct Captured {
    generation: Generation,
    summary: StateSummary,
    taken: Changes,
    segments: ListChanges,
    events: EventChanges,
    /// The tombstones that are not durable yet.
    tombstones: Tombstones,
    producers: Vec<(Piece, PieceValue<ProducerSlot>)>,
    ingest_nodes: Vec<(Piece, PieceValue<IngestNodeSlot>)>,
    bodies: Vec<(Piece, PieceValue<BodyPage>)>,
    points: Vec<(Piece, PieceValue<PointsPage>)>,
    overlays: Vec<Arc<Mutex<Overlay>>>,
    consumed_bytes: u64,
    behind_since: Option<Instant>,
}

/// The new value of a row of a window.
enum PieceValue<T: Slot> {
    Gone,
    Head(Vec<u8>),
    Chunk(Arc<Chunk<T>>),
}

/// A partition with the lock for writing its rows.
pub(crate) type Exclusive = (PartitionState, OwnedMutexGuard<()>);

/// Locks the rows of these partitions for writing.
///
/// `states` must be in ascending order of partition, so that two calls cannot deadlock.
pub(crate) async fn lock_rows(states: Vec<PartitionState>) -> Vec<Exclusive> {
    let mut exclusive = Vec::with_capacity(states.len());
    for state in states {
        let guard = Arc::clone(&state.shared.writing).lock_owned().await;
        exclusive.push((state, guard));
    }
    exclusive
}

/// Locks the rows of the partitions whose lock becomes free soon. A partition that is installing a snapshot must not delay the others.
pub(crate) async fn try_lock_rows(states: Vec<PartitionState>) -> Vec<Exclusive> {
    let (mut exclusive, deadline) = (Vec::new(), Instant::now() + LOCK_WAIT);
    for state in states {
        if let Ok(guard) = timeout_at(deadline, Arc::clone(&state.shared.writing).lock_owned()).await {
            exclusive.push((state, guard));
        }
    }
    exclusive
}

/// Flushes the partitions that have changed; durable on return. Returns the number of rows.
pub(crate) async fn flush(states: Vec<Exclusive>) -> Result<usize, Error> {
    let Some((first, _)) = states.first() else { return Ok(0) };
    let (tasks, rows) = (first.shared.environment.tasks.clone(), Arc::clone(&first.shared.rows));
    // Capture at normal priority, because a low-priority background thread could be preempted while it holds the locks.
    let outs = tasks.blocking(move || states.into_iter().filter_map(capture).collect::<Vec<_>>()).await;
    if outs.is_empty() {
        return Ok(0);
    }

    // Write each partition's batch, and then make all batches durable with a single sync of the row store.
    let (outs, outcome) = tasks
        .background(move || {
            let losses = rows.losses();
            let written: Result<usize, Error> = outs.iter().map(Flush::write).sum();
            let outcome =
                written.and_then(|written| flush_since(&*rows, losses).map(|()| written).map_err(Error::from));
            (outs, outcome)
        })
        .await;
    if outcome.is_ok() {
        tasks.blocking(move || outs.into_iter().for_each(Flush::written)).await;
    }
    outcome
}

/// Captures the changes of a partition; `None` if there are none.
fn capture((state, exclusive): Exclusive) -> Option<Flush> {
    let shared = Arc::clone(&state.shared);
    let captured = {
        let _long_hold = shared.begin_long_hold();
        let mut recent = shared.lock_recent();
        let captured = shared.lock().capture()?;
        // The lock of `recent` is enough to keep `consumed` from advancing. Events can be applied while the rows are taken.
        let taken = recent.take();
        shared.lock().recent_dirty = recent.dirty();
        Captured { taken, ..captured }
    };
    Some(Flush { shared, captured: Some(captured), _exclusive: exclusive })
}

impl PartitionState {
    /// Returns what has not been flushed yet.
    pub fn backlog(&self) -> Backlog {
        let inner = self.shared.lock();
        Backlog {
            since: inner.behind_since,
            dirty_rows: inner.dirty_rows(),
            dirty_bytes: inner.dirty().bytes,
            log_bytes: inner.consumed_bytes - inner.durable_bytes,
        }
    }

    /// Flushes this partition alone; see [`super::Store::flush`].
    pub fn flush(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { flush(lock_rows(vec![self.clone()]).await).await.map(|_| ()) })
    }
}

impl Inner {
    /// Captures all changes except the changed rollups. Returns `None` if no flush is pending, or if the state must not be written.
    fn capture(&mut self) -> Option<Captured> {
        self.behind_since.filter(|_| self.condition == Condition::Sound && !self.is_changing)?;
        self.epoch += 1;
        self.flushing = self.dirty();
        let producers = take_pieces(&mut self.identities_at_consumed.producers, &self.identities_at_applied.producers);
        let bodies =
            take_pieces(&mut self.identities_at_consumed.bodies.pages, &self.identities_at_applied.bodies.pages);
        let ingest_nodes =
            take_pieces(&mut self.identities_at_consumed.ingest_nodes, &self.identities_at_applied.ingest_nodes);
        let points =
            take_pieces(&mut self.identities_at_consumed.points.pages, &self.identities_at_applied.points.pages);
        self.snapshots.retain(|overlay| overlay.strong_count() > 0);
        let (mut tombstones, durable) = (self.tombstones.clone(), self.durable.position.map(|at| at.offset.0));
        tombstones.0.retain(|tombstone| Some(tombstone.offset) > durable);
        Some(Captured {
            generation: self.generation,
            summary: self.summary.clone(),
            taken: Changes::default(),
            segments: self.segments.take_changes(),
            events: self.events.take_changes(),
            tombstones,
            producers,
            ingest_nodes,
            bodies,
            points,
            overlays: self.snapshots.iter().filter_map(std::sync::Weak::upgrade).collect(),
            consumed_bytes: self.consumed_bytes,
            behind_since: self.behind_since.take(),
        })
    }

    /// Marks all captured changes as dirty again, because they may not be in the row store.
    fn not_written(&mut self, captured: Captured, recent: &mut Recent) {
        recent.not_written();
        self.segments.not_written(captured.segments);
        self.events.not_written(captured.events);
        self.has_failed_write = true;
        self.flushing = Amount::default();
        self.recent_dirty = recent.dirty();
        self.identities_at_consumed.producers.return_dirty(pieces(captured.producers));
        self.identities_at_consumed.ingest_nodes.return_dirty(pieces(captured.ingest_nodes));
        self.identities_at_consumed.bodies.pages.return_dirty(pieces(captured.bodies));
        self.identities_at_consumed.points.pages.return_dirty(pieces(captured.points));
        self.behind_since = captured.behind_since;
    }
}

impl Shared {
    /// Keeps the old values of changed rollups for a snapshot that is being sent. Blocks.
    fn keep_old(&self, captured: &Captured, overlay: &Mutex<Overlay>) -> Result<(), Error> {
        for (series, rows) in &captured.taken.series {
            let needed: Vec<_> =
                rows.iter().map(|(hour, _)| *hour).filter(|hour| lock(overlay).needs(series, *hour)).collect();
            let mut found = self.blocks(captured.generation).find(series, &needed)?.into_iter().peekable();
            for hour in needed {
                lock(overlay).keep(series, hour, found.next_if(|(found, _)| *found == hour).map(|(_, old)| old));
            }
        }
        Ok(())
    }

    /// Writes one partition's batch. Returns the number of rows, with each rollup counted as one. Blocks.
    fn write(&self, captured: &Captured) -> Result<usize, Error> {
        self.settle()?;
        for overlay in &captured.overlays {
            self.keep_old(captured, overlay)?;
        }

        // Build the batch in parts to bound the memory. An indivisible batch must be a single part, so it ignores the size limit.
        let (mut all, mut others) = (captured.taken.series.iter(), Some(self.other_rows(captured)?));
        let rows = others.as_ref().map_or(0, RowBatch::len) + captured.taken.rows();
        let next_part = || {
            let (mut part, rest) = (RowBatch::default(), others.take()?);
            while part.bytes() < PART_BYTES || rest.is_indivisible() {
                let Some(series) = all.next() else {
                    if rest.is_indivisible() {
                        part.make_indivisible();
                    }
                    part.extend(rest);
                    return Some(Ok(part));
                };
                if let Err(error) = self.pack(captured, series, &mut part) {
                    return Some(Err(error));
                }
            }
            others = Some(rest);
            Some(Ok(part))
        };
        self.rows.apply_parts(&mut std::iter::from_fn(next_part))?;
        Ok(rows)
    }

    /// Packs the changed rollups of a series into blocks, and adds these to a batch. Blocks.
    fn pack(&self, captured: &Captured, (series, rows): &SeriesRows, batch: &mut RowBatch) -> Result<(), Error> {
        let changed: Vec<_> = rows.iter().map(|(hour, row)| (*hour, &**row.stored())).collect();
        let (blocks, running) = (self.blocks(captured.generation), Some(captured.summary.running_hour()));
        Packing { blocks, running, batch }.put(series, &changed)
    }

    /// Writes the new files, and returns the changes of all rows except the hours of apps. Blocks.
    fn other_rows(&self, captured: &Captured) -> Result<RowBatch, Error> {
        let (mut batch, generation) = (RowBatch::default(), captured.generation);
        if !captured.taken.quarantined.is_empty() {
            // An entry has many rows, and readers must find all of them or none.
            batch.make_indivisible();
        }
        for (&offset, entry) in &captured.taken.quarantined {
            // Remove the old pieces first, because an erasure may have left the entry with fewer pieces.
            let [from, to] = [offset, offset + 1].map(|at| self.key(generation, &keys::quarantined(at, 0)));
            self.rows.scan(&from, &to, usize::MAX)?.into_iter().for_each(|(key, _)| batch.remove(key));
            entry
                .iter()
                .flat_map(quarantine::rows)
                .for_each(|(suffix, value)| batch.put(self.key(generation, &suffix), value));
        }
        self.write_segments(&captured.segments, generation, &mut batch)?;
        self.write_events(&captured.events, generation, &mut batch)?;
        for tombstone in &captured.tombstones.0 {
            batch.put(self.key(generation, &keys::tombstone(tombstone.offset)), tombstone.encode());
        }
        self.put_pieces(&mut batch, generation, &captured.producers, [RowKind::ProducerHead, RowKind::ProducerChunk]);
        self.put_pieces(
            &mut batch,
            generation,
            &captured.ingest_nodes,
            [RowKind::IngestNodeHead, RowKind::IngestNodeChunk],
        );
        self.put_pieces(&mut batch, generation, &captured.bodies, [RowKind::BodyHead, RowKind::BodyPage]);
        self.put_pieces(&mut batch, generation, &captured.points, [RowKind::PointsHead, RowKind::PointsPage]);
        batch.put(self.key(generation, &keys::state()), captured.summary.encode());
        batch.put(keys::current(self.id), encode_current(generation));
        Ok(batch)
    }

    fn put_pieces<T: Slot>(
        &self,
        batch: &mut RowBatch,
        generation: Generation,
        pieces: &[(Piece, PieceValue<T>)],
        [head, chunk]: [RowKind; 2],
    ) {
        for (piece, value) in pieces {
            let suffix = match piece.chunk {
                None => keys::head(head, &piece.owner),
                Some(number) => keys::chunk(chunk, &piece.owner, number),
            };
            let key = self.key(generation, &suffix);
            match value {
                PieceValue::Gone => batch.remove(key),
                PieceValue::Head(bytes) => batch.put(key, bytes.clone()),
                PieceValue::Chunk(chunk) => batch.put(key, chunk.encode()),
            }
        }
    }

    /// Notes that the captured changes are durable.
    fn written(&self, captured: Captured) {
        {
            let inner = self.lock();
            let (old, new) = (inner.durable.position, captured.summary.consumed);
            assert!(old <= new, "what is durable goes back from {old:?} to {new:?}");
            assert_eq!(captured.generation, inner.generation, "no snapshot is installed during a write-out");
        }
        let _long_hold = self.begin_long_hold();
        let mut recent = self.lock_recent();
        let share = self.lock().share.as_ref().map(|share| share.amount);
        recent.written(&captured.taken, share);
        let mut inner = self.lock();
        inner.recent_dirty = recent.dirty();
        inner.flushing = Amount::default();
        inner.durable = captured.summary.durable();
        inner.durable_bytes = captured.consumed_bytes;
        inner.segments.written(captured.segments);
        inner.events.written(captured.events);
        let position = inner.durable.position;
        drop(inner);
        drop(recent);
        tracing::debug!(
            partition = self.id.0,
            offset = position.map(|position| position.offset.0),
            rows = captured.taken.rows(),
            "flushed rollups"
        );
        history::record(Observation::StoreFlushed {
            partition: self.id,
            durable: position.map(|position| position.offset),
        });
        self.durable.send_if_modified(|durable| std::mem::replace(durable, position) != position);
    }
}

/// Takes the changed rows of a table, with their present values.
fn take_pieces<T: Slot>(base: &mut SequenceWindows<T>, current: &SequenceWindows<T>) -> Vec<(Piece, PieceValue<T>)> {
    let dirty = base.take_dirty();
    let mut pieces = Vec::with_capacity(dirty.len());
    for piece in dirty {
        base.share(current, &piece);
        let window = base.window(&piece.owner);
        let value = match (window, piece.chunk) {
            (None, _) => PieceValue::Gone,
            (Some(window), None) => PieceValue::Head(window.encode_head()),
            (Some(window), Some(number)) => match window.chunk(number) {
                Some(chunk) => PieceValue::Chunk(Arc::clone(chunk)),
                None => PieceValue::Gone,
            },
        };
        pieces.push((piece, value));
    }
    pieces
}

fn pieces<T: Slot>(values: Vec<(Piece, PieceValue<T>)>) -> BTreeSet<Piece> {
    values.into_iter().map(|(piece, _)| piece).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flush_is_due_by_age_rows_or_log() {
        let policy =
            Policy { interval: Duration::from_secs(60), rows_max: 10, row_bytes_max: 9900, log_bytes_max: 1000 };
        let now = Instant::now();
        let behind = Backlog { since: Some(now), dirty_rows: 9, dirty_bytes: 99, log_bytes: 999 };
        assert!(!policy.is_due(&behind, 1, now + Duration::from_secs(59)));
        assert!(policy.is_due(&behind, 1, now + Duration::from_secs(60)));
        assert!(policy.is_due(&Backlog { dirty_rows: 10, ..behind }, 1, now));
        assert!(policy.is_due(&Backlog { log_bytes: 1000, ..behind }, 1, now));
        assert!(policy.is_due(&Backlog { dirty_rows: 5, ..behind }, 2, now), "its share of them");
        assert!(!policy.is_due(&Backlog { dirty_rows: 2, ..behind }, 99, now), "a third of them at least");
        assert!(policy.is_due(&Backlog { dirty_rows: 3, ..behind }, 99, now));
        assert!(policy.is_due(&Backlog { dirty_rows: 1, dirty_bytes: 100, ..behind }, 99, now), "all share the bytes");
        let nothing = Backlog { since: None, dirty_rows: 10, dirty_bytes: 9900, log_bytes: 1000 };
        assert!(!policy.is_due(&nothing, 1, now + Duration::from_secs(3600)), "nothing would become durable");
    }
}
