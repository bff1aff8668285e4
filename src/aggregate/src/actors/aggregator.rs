//! Actor: folds one partition's log into open windows, and carries them into the stored rollups by checkpoints.
//!
//! - It runs while this node leads the partition in one term.
//! - It owns at most two tables: the one whose checkpoint is under way, and the one that is being filled. When both are full, it
//!   stops pulling entries until the log has answered, so its memory is bounded.
//! - It may die at any time: the next aggregator folds everything after `consumed` again. It ends itself when a checkpoint was
//!   skipped, or its outcome is unknown. A checkpoint that the log refuses for now is proposed again.

use super::arguments::Arguments;
use super::messages::{AggregatorMessage, Read, Wanted};
use crate::partition::{Partition, ProposeError};
use crate::windows::checkpoint_entry;
use crate::windows::erasures::Erasures;
use crate::windows::filling::{Filling, Overtaken};
use crate::windows::imports::Imports;
use crate::windows::routes::RoutePlaces;
use crate::windows::watermark::Watermark;
use crate::windows::window_table::WindowTable;
use bytes::Bytes;
use cluster_base::environment::Backoff;
use cluster_base::history::{self, Observation};
use cluster_base::{Committed, Offset, Payload, ReaderPosition, Term};
use futures::FutureExt;
use hourmark_metrics::AggregateMetrics;
use hourmark_model::domain::SketchConfig;
use hourmark_model::format::{Checkpoint, CheckpointResult, Consumed};
use hourmark_scan::{OpenSelection, OpenSeries, OpenTable, OpenWindows};
use ractor::{Actor, ActorProcessingErr, ActorRef, ActorStatus};
use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Entries of up to this many bytes are folded on the async thread, more of them on one for blocking work. 32 KiB are 2,600
/// events, some 40 µs.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// After a small pull the next one waits this long, unless reads are expected: a dozen small entries folded together cost hardly
/// more than one, and the answers to their clients go out first.
const SMALL_PULL_PAUSE: Duration = Duration::from_millis(10);

/// For this long after a read another one is expected. Meanwhile folding keeps up with the log, so that reads need not wait for
/// it.
const READS_EXPECTED_FOR: Duration = Duration::from_secs(10);

/// Pause after the log first refuses a checkpoint. It doubles with each refusal.
const REFUSED_PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause between two proposals of a checkpoint.
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(5);

/// After a backfill, hours that ended long ago are sealed this soon. Sealing too early does no harm there, because the requests of a
/// backfill that continues are not late.
const BACKFILL_IDLE_AFTER: Duration = Duration::from_secs(5);

/// With many apps, a checkpoint waits one interval for each group of this many. Merging an app costs every replica some
/// microseconds, whether it has one event or a hundred, so larger and rarer checkpoints are cheaper then.
const APPS_AN_INTERVAL: usize = 8192;
/// The most intervals that a checkpoint waits.
const INTERVALS_MAX: usize = 3;

/// The actor; its state is [`State`].
pub struct Aggregator;

/// An aggregator's state.
pub struct State {
    arguments: Arc<Arguments>,
    /// The `consumed` offset that `filling` builds on: that of the stored rollups once the checkpoint under way is applied.
    base: Option<Offset>,
    filling: Filling,
    under_way: Option<InFlight>,
    /// The watermark before idle time advanced it, while the checkpoint with the new one is under way. Reads get this one,
    /// because a new leader would continue from it if the checkpoint were lost.
    before_idleness_ms: Option<u64>,
    /// Both tables are full: pulling waits for the answer to the checkpoint under way.
    waits_for_room: bool,
    /// The offset at which the second table was half full, while the first is still under way.
    half_full_at: Option<Offset>,
    /// Reads that cannot be answered yet.
    reads: Vec<Read>,
    last_checkpoint: Instant,
    last_event: Instant,
    last_read: Option<Instant>,
}

/// A checkpoint that was proposed and has no answer yet.
struct InFlight {
    base: Option<Offset>,
    through: Offset,
    table: Arc<WindowTable>,
    erasures: Erasures,
}

impl Actor for Aggregator {
    type Msg = AggregatorMessage;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<AggregatorMessage>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let Consumed { through, watermark_ms } = arguments.partition.consumed();
        spawn_waker(&myself, &arguments);
        myself.send_interval(arguments.settings.tick, || AggregatorMessage::Tick);
        myself.cast(AggregatorMessage::Wake)?;
        let now = Instant::now();
        let phase = phase(&arguments);
        Ok(State {
            base: through,
            filling: Filling {
                table: arguments.empty_table(through),
                watermark: Watermark::new(watermark_ms, arguments.settings.lateness_ms),
                folded: through,
                imports: Imports::default(),
                places: RoutePlaces::default(),
                erasures: Erasures::new(arguments.partition.expiry()),
            },
            under_way: None,
            before_idleness_ms: None,
            waits_for_room: false,
            half_full_at: None,
            reads: Vec::new(),
            last_checkpoint: now.checked_sub(phase).unwrap_or(now),
            last_event: now,
            last_read: None,
            arguments: Arc::new(arguments),
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<AggregatorMessage>,
        message: AggregatorMessage,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            AggregatorMessage::Wake => state.pull(&myself).await?,
            AggregatorMessage::Tick => state.tick(&myself)?,
            AggregatorMessage::CheckpointDone(answer) => {
                state.checkpoint_done(answer)?;
                if state.filling.erasures.has_command() {
                    state.checkpoint(&myself)?;
                }
                state.answer_reads();
                myself.cast(AggregatorMessage::Wake)?;
            }
            AggregatorMessage::Read(read) => state.read(read, &myself)?,
            AggregatorMessage::ReadRefused => state.expect_reads(),
        }
        Ok(())
    }
}

/// A random share of the first checkpoint interval that counts as over already. Otherwise aggregators that started together would
/// checkpoint together each time, and all replicas would merge all partitions at once.
fn phase(arguments: &Arguments) -> Duration {
    let interval = arguments.settings.checkpoint_interval;
    let share = arguments.environment.entropy.next_u64() % 1024;
    interval * u32::try_from(share).expect("below 1024") / 1024
}

fn payload_bytes(entry: &Committed) -> usize {
    if let Payload::Data(payload) = &entry.payload { payload.len() } else { 0 }
}

/// How long after the last checkpoint the next one is due if it has this many apps.
fn due_after(interval: Duration, apps: usize) -> Duration {
    let intervals = (apps / APPS_AN_INTERVAL).clamp(1, INTERVALS_MAX);
    interval * u32::try_from(intervals).expect("few intervals")
}

fn is_gone(aggregator: &ActorRef<AggregatorMessage>) -> bool {
    matches!(aggregator.get_status(), ActorStatus::Stopping | ActorStatus::Stopped)
}

/// Spawns a task that wakes the aggregator when entries have been applied. At most one wake is under way: the aggregator permits
/// the next when it pulls. After a small pull the task pauses for [`SMALL_PULL_PAUSE`].
fn spawn_waker(myself: &ActorRef<AggregatorMessage>, arguments: &Arguments) {
    let (aggregator, progress) = (myself.clone(), arguments.progress.clone());
    let mut applied = arguments.partition.applied();
    arguments.environment.tasks.spawn(history::WAKER_TASK, async move {
        while applied.changed().await.is_ok() && !is_gone(&aggregator) {
            if progress.take_wake_permit() && aggregator.cast(AggregatorMessage::Wake).is_err() {
                return;
            }
            if progress.is_small_pull() {
                sleep(SMALL_PULL_PAUSE).await;
            }
        }
    });
}

impl State {
    /// Folds the next applied entries, about `pull_bytes` of them, so that reads are answered in between. Wakes itself for the
    /// rest.
    async fn pull(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.arguments.progress.return_wake_permit();
        if self.waits_for_room && self.under_way.is_some() {
            return Ok(()); // The answer to the checkpoint under way will wake it.
        }
        self.waits_for_room = false;
        let from = self.filling.folded.map_or(Offset(0), Offset::next);
        let mut entries =
            VecDeque::from(self.arguments.partition.tail(from, self.arguments.settings.pull_bytes).await?);
        let Some(last) = entries.back() else { return Ok(()) };
        // While reads are expected the log waits for folding (`bound_lag`), so folding must not pause.
        let is_small_pull = entries.iter().map(payload_bytes).sum::<usize>() <= INLINE_BYTES_MAX;
        self.arguments.progress.set_small_pull(is_small_pull && !self.has_recent_read());
        let more = self.arguments.partition.applied().borrow().is_some_and(|applied| applied > last.position.offset);
        while let Some(next) = entries.front() {
            // Without room, the table is checkpointed and an empty one takes the entry, unless another checkpoint is under way.
            if !self.filling.has_room_for(next, &self.arguments) {
                self.checkpoint(myself)?;
                if !self.filling.has_room_for(next, &self.arguments) {
                    self.waits_for_room = true;
                    break;
                }
            }
            entries = self.fold(entries).await?;
            if self.filling.table.bytes() >= self.arguments.checkpoint_bytes() || self.filling.erasures.has_command() {
                self.checkpoint(myself)?;
            }
        }
        self.arguments.progress.folded(self.filling.folded);
        self.arguments.progress.set_behind(more || self.waits_for_room);
        self.bound_lag();
        self.answer_reads();
        if more && !self.waits_for_room {
            myself.cast(AggregatorMessage::Wake)?;
        }
        Ok(())
    }

    /// Folds the entries that the table has room for, and returns the others.
    async fn fold(&mut self, mut entries: VecDeque<Committed>) -> Result<VecDeque<Committed>, Overtaken> {
        let (entries_before, counted_before) = (self.filling.table.entries(), self.filling.table.tally().counted);
        let bytes: usize = entries.iter().map(payload_bytes).sum();
        let under_way = self.under_way.as_ref().map(|under_way| under_way.table.clone());
        if bytes <= INLINE_BYTES_MAX && !self.arguments.partition.store_may_wait() {
            self.filling.fold(&mut entries, under_way.as_deref(), &self.arguments)?;
        } else {
            let (mut filling, arguments) = (self.filling.take(), self.arguments.clone());
            let fold =
                move || filling.fold(&mut entries, under_way.as_deref(), &arguments).map(|()| (filling, entries));
            (self.filling, entries) = self.arguments.environment.tasks.blocking(fold).await?;
        }
        if self.filling.table.entries() > entries_before {
            self.last_event = Instant::now();
        }
        self.arguments.metrics.folded.inc_by(self.filling.table.tally().counted - counted_before);
        Ok(entries)
    }

    /// Makes a checkpoint if one is due, if idle time has sealed a window, or if one was asked for.
    fn tick(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.bound_lag();
        let settings = &self.arguments.settings;
        let has_entries = !self.filling.table.is_empty();
        let is_due =
            self.last_checkpoint.elapsed() >= due_after(settings.checkpoint_interval, self.filling.table.app_count());
        let now_ms = self.arguments.environment.clock.stamp_ms();
        let idle_for = self.last_event.elapsed();
        let is_idle = idle_for >= settings.idle_after
            || (idle_for >= BACKFILL_IDLE_AFTER && self.filling.imports.is_backfilling(now_ms));
        let idle_after_ms = u64::try_from(settings.idle_after.as_millis()).unwrap_or(u64::MAX);
        let reached_ms = self.filling.watermark.reached_ms();
        // A checkpoint has to pass at least one entry.
        let can_checkpoint = self.under_way.is_none() && self.filling.folded > self.base;
        let seals_by_idleness = is_idle
            && self.base.is_some()
            && can_checkpoint
            && self.filling.watermark.advance_idle(now_ms, idle_after_ms);
        if seals_by_idleness {
            self.before_idleness_ms = Some(reached_ms);
        }
        let is_wanted = self.under_way.is_none() && self.arguments.progress.take_wanted_checkpoint() && can_checkpoint;
        if (has_entries && is_due) || seals_by_idleness || is_wanted {
            self.checkpoint(myself)?;
        }
        Ok(())
    }

    /// Proposes a checkpoint of what has been folded since `base`, and begins a new table. Does nothing while one is under way.
    fn checkpoint(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        let (None, Some(through)) = (&self.under_way, self.filling.folded) else { return Ok(()) };
        assert!(self.base < Some(through), "a checkpoint from {:?} to {through} passes no entry", self.base);
        // The full table no longer changes: it is encoded below, and read until the log has answered.
        let table = Arc::new(std::mem::replace(&mut self.filling.table, self.arguments.empty_table(Some(through))));
        let head = Checkpoint {
            base: self.base.map(|base| base.0),
            through: through.0,
            watermark_ms: self.filling.watermark.reached_ms(),
            tally: table.tally(),
            ..Checkpoint::default()
        };
        let (windows, sketch) = (table.clone(), self.arguments.settings.sketch.clone());
        let (partition, format) = (self.arguments.partition.clone(), self.arguments.checkpoint_format());
        let encode = move || {
            let (checkpoint, entry) = checkpoint_entry::encode(&head, &windows, format, &sketch);
            partition.check(&checkpoint).map_err(ProposeError::Unfit)?;
            let (bytes, bytes_max) = (entry.len(), format.bytes_max);
            if bytes > bytes_max {
                return Err(ProposeError::Unfit(format!(
                    "its size of {bytes} bytes exceeds the log's limit of {bytes_max}"
                )));
            }
            Ok(entry)
        };
        self.under_way = Some(InFlight { base: self.base, through, table, erasures: self.filling.erasures.take() });
        self.base = Some(through);
        self.filling.places.begin_table();
        self.arguments.progress.set_waits_for_log(true);
        self.last_checkpoint = Instant::now();
        let proposal = Proposal {
            partition: self.arguments.partition.clone(),
            term: self.arguments.term,
            timeout: self.arguments.settings.propose_timeout,
            metrics: self.arguments.metrics.clone(),
        };
        let (aggregator, tasks) = (myself.clone(), self.arguments.environment.tasks.clone());
        self.arguments.environment.tasks.spawn(history::CHECKPOINT_TASK, async move {
            // Encoding thousands of windows takes long. Entries are folded and reads are answered meanwhile.
            let encoded = AssertUnwindSafe(tasks.background(encode)).catch_unwind().await;
            let answer = match encoded {
                Ok(Ok(entry)) => proposal.propose_until_answered(entry, &aggregator).await,
                Ok(Err(unfit)) => Err(unfit),
                Err(_) => Err(ProposeError::Unfit("building the checkpoint panicked".to_owned())),
            };
            // An error means that the aggregator has ended, and needs no answer.
            let _ = aggregator.cast(AggregatorMessage::CheckpointDone(answer));
        });
        Ok(())
    }

    /// Forgets the table that was checkpointed if it is in the stored rollups now. Any other answer ends the aggregator.
    fn checkpoint_done(&mut self, answer: Result<CheckpointResult, ProposeError>) -> Result<(), ActorProcessingErr> {
        let under_way = self.under_way.take().ok_or("received a result, but no checkpoint is in flight")?;
        self.before_idleness_ms = None;
        self.half_full_at = None;
        self.arguments.progress.set_waits_for_log(false);
        self.bound_lag();
        let metrics = &self.arguments.metrics;
        if !matches!(answer, Ok(CheckpointResult::Applied) | Err(ProposeError::Unfit(_))) {
            metrics.checkpoints_failed.inc();
        }
        if matches!(answer, Err(ProposeError::Unknown(_))) {
            history::record(Observation::CheckpointOutcomeUnknown);
        }
        match answer? {
            CheckpointResult::Applied => {
                self.filling.places.trim(under_way.erasures.erases());
                metrics.checkpoints.inc();
                metrics.quarantined.inc_by(under_way.table.quarantined().len() as u64);
                metrics.late.inc_by(under_way.table.late());
                Ok(())
            }
            CheckpointResult::Skipped => Err("another checkpoint was applied first".into()),
        }
    }

    /// Tells the log how far folding has come, so that new events wait if it is far behind.
    ///
    /// A read waits until all events before it are folded, and with both tables full it would wait for a whole checkpoint. So
    /// while reads are expected, the log is held when the second table is half full. The other half is for what is on its way.
    fn bound_lag(&mut self) {
        let is_half_full = self.filling.table.bytes() >= self.arguments.checkpoint_bytes() / 2;
        if self.under_way.is_some() && is_half_full {
            self.half_full_at = self.half_full_at.or(self.filling.folded);
        }
        let is_awaited = self.has_recent_read();
        let offset = self.half_full_at.filter(|_| is_awaited).or(self.filling.folded);
        self.arguments.partition.bound_lag(ReaderPosition { offset, is_awaited });
    }

    fn expect_reads(&mut self) {
        self.last_read = Some(Instant::now());
        self.arguments.progress.set_small_pull(false);
        self.bound_lag();
    }

    fn has_recent_read(&self) -> bool {
        self.last_read.is_some_and(|last| last.elapsed() < READS_EXPECTED_FOR)
    }

    /// Answers a read, or keeps it until that is possible.
    fn read(&mut self, read: Read, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.expect_reads();
        if self.can_answer(&read) {
            self.answer(read);
        } else {
            self.reads.push(read);
            if self.arguments.progress.take_wake_permit() {
                myself.cast(AggregatorMessage::Wake)?;
            }
        }
        Ok(())
    }

    /// Whether its offset has been folded, and no erasure of what it asks for is under way.
    fn can_answer(&self, read: &Read) -> bool {
        let mut erasures = self.under_way.iter().map(|under_way| &under_way.erasures).chain([&self.filling.erasures]);
        let is_blocked = erasures.any(|erasures| match &read.wanted {
            Wanted::Windows(selection, _) => erasures.hold_up(selection),
            Wanted::Series(..) => erasures.erases(),
        });
        self.filling.folded >= read.after && !is_blocked
    }

    fn answer_reads(&mut self) {
        let (ready, waiting) = std::mem::take(&mut self.reads).into_iter().partition(|read| self.can_answer(read));
        self.reads = waiting;
        let ready: Vec<Read> = ready;
        for read in ready {
            self.answer(read);
        }
    }

    fn answer(&self, read: Read) {
        let sketch = &self.arguments.settings.sketch;
        let first = self.under_way.as_ref().map(|under_way| {
            assert_eq!(self.base, Some(under_way.through), "the second table begins where the first ends");
            (under_way.base, &*under_way.table, &under_way.erasures)
        });
        let tables = first.into_iter().chain([(self.base, &self.filling.table, &self.filling.erasures)]);
        // An error of `send` means that the reader has given up.
        match read.wanted {
            Wanted::Windows(selection, reply) => {
                let tables = tables.map(|(base, table, erasures)| {
                    erasures.unexpired(select(base, table, &selection, sketch), &selection)
                });
                let watermark_ms = self.before_idleness_ms.unwrap_or(self.filling.watermark.reached_ms());
                let _ = reply.send(OpenWindows { tables: tables.collect(), watermark_ms });
            }
            Wanted::Series(selection, reply) => {
                let pages = tables.map(|(base, table, _)| OpenSeries { base, page: table.series(&selection, sketch) });
                let _ = reply.send(pages.collect());
            }
        }
    }
}

/// A checkpoint on its way into the log.
struct Proposal {
    partition: Arc<dyn Partition>,
    term: Term,
    timeout: Duration,
    metrics: AggregateMetrics,
}

impl Proposal {
    /// Proposes the same bytes until the log answers or the aggregator has ended. While the log refuses them, because its disk is
    /// full or leadership is changing, or is slow to merge them, a fresh aggregator would fare no better.
    async fn propose_until_answered(
        &self,
        entry: Bytes,
        aggregator: &ActorRef<AggregatorMessage>,
    ) -> Result<CheckpointResult, ProposeError> {
        self.metrics.checkpoint_bytes.inc_by(entry.len() as u64);
        let mut backoff = Backoff::new(REFUSED_PAUSE_MIN, REFUSED_PAUSE_MAX);
        loop {
            match self.partition.propose(self.term, entry.clone(), Instant::now() + self.timeout).await {
                Err(ProposeError::NotAppended(reason)) if !is_gone(aggregator) => {
                    self.metrics.checkpoints_failed.inc();
                    tracing::debug!(reason, "the log cannot accept a checkpoint at the moment");
                }
                answer => break answer,
            }
            sleep(backoff.next_wait()).await;
        }
    }
}

/// What a read wants of one table.
fn select(base: Option<Offset>, table: &WindowTable, selection: &OpenSelection, sketch: &SketchConfig) -> OpenTable {
    match selection {
        OpenSelection::Hours(app, hours) => OpenTable {
            base,
            is_known: table.knows(app),
            deltas: table.hours(app, hours, sketch),
            ..OpenTable::default()
        },
        OpenSelection::Apps(selection) => OpenTable { base, apps: table.apps(selection), ..OpenTable::default() },
        OpenSelection::Scan(selection) => {
            OpenTable { base, scanned: table.scan(selection, sketch), ..OpenTable::default() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoints_of_very_many_apps_are_rarer() {
        let interval = Duration::from_secs(2);
        let seconds = |apps| due_after(interval, apps).as_secs();
        assert_eq!([0, 1000, 9000].map(seconds), [2, 2, 2]);
        assert_eq!([2 * APPS_AN_INTERVAL, 100_000, 10_000_000].map(seconds), [4, 6, 6]);
    }
}
