//! The actor that aggregates one partition's log into open windows, and adds them to the stored rollups with
//! checkpoints.
//!
//! - It runs while this node leads the partition in one term.
//! - It owns at most two tables: the one whose checkpoint is in flight, and the one that is being filled. When both are
//!   full, it stops pulling entries until the log has responded, so its memory is bounded.
//! - It may die at any time: the next aggregator aggregates everything after `consumed` again. It ends itself when a
//!   checkpoint was skipped, or its outcome is unknown. A checkpoint that the log rejects for now is proposed again.
//! - If a checkpoint is too large for the log, it forgets both tables, and aggregates their entries again into smaller tables.
//! - It does the same, with [condensed](crate::windows::condensing) events, if an erasure waits behind a backlog on a full disk.

use super::arguments::Arguments;
use super::messages::{AggregatorMessage, Read, Wanted};
use super::proposal::{Proposal, is_gone};
use super::schedule::{self, Pending};
use crate::partition::ProposeError;
use crate::windows::checkpoint_entry;
use crate::windows::condensing::Condensing;
use crate::windows::erasures::Erasures;
use crate::windows::filling::{Filling, Overtaken};
use crate::windows::table_limit::TableLimit;
use crate::windows::window_table::WindowTable;
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::{Committed, Offset, Payload, ReaderPosition};
use futures::FutureExt;
use hourmark_model::format::{Checkpoint, CheckpointResult, EventsEntry};
use hourmark_scan::{OpenExemplars, OpenSeries, OpenWindows};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Up to this many bytes of entries are aggregated on the async thread. Larger amounts go to a blocking thread. 32 KiB
/// hold 2,600 events, which take about 40 µs.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// The pause after a small pull, unless reads are expected. Aggregating a dozen small entries together costs little
/// more than aggregating one, and the pause lets the responses to their clients go out first.
const SMALL_PULL_PAUSE: Duration = Duration::from_millis(10);

/// How long after a read the aggregator expects another read. During this time it keeps up with the log, so that reads
/// need not wait.
const READS_EXPECTED_FOR: Duration = Duration::from_secs(10);

/// After a backfill, hours that ended long ago are sealed this soon. Sealing too early does no harm there, because the requests of a
/// backfill that continues are not late.
const BACKFILL_IDLE_AFTER: Duration = Duration::from_secs(5);

/// The actor; its state is [`State`].
pub struct Aggregator;

/// An aggregator's state.
pub struct State {
    arguments: Arc<Arguments>,
    /// The `consumed` offset that `filling` builds on: that of the stored rollups once the checkpoint in flight is
    /// applied.
    base: Option<Offset>,
    filling: Filling,
    in_flight: Option<InFlight>,
    /// The watermark from before idle time advanced it. It is set while the checkpoint with the new watermark is in
    /// flight. Reads get the old watermark, because a new leader would continue from there if the checkpoint were lost.
    before_idleness_ms: Option<u64>,
    /// Whether both tables are full, so that the next pull must wait for the result of the checkpoint in flight.
    waits_for_room: bool,
    /// The offset at which the second table was half full, while the first is still in flight.
    half_full_at: Option<Offset>,
    /// Reads that cannot be served yet.
    reads: Vec<Read>,
    last_checkpoint: Instant,
    last_event: Instant,
    last_read: Option<Instant>,
}

/// A checkpoint that was proposed and has no result yet.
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
        let filling = Filling::new(&arguments);
        spawn_waker(&myself, &arguments);
        myself.send_interval(arguments.settings.tick, || AggregatorMessage::Tick);
        myself.cast(AggregatorMessage::Wake)?;
        let now = Instant::now();
        let phase = phase(&arguments);
        Ok(State {
            base: filling.aggregated,
            filling,
            in_flight: None,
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
            AggregatorMessage::CheckpointDone { bytes, result } => {
                state.checkpoint_done(bytes, result)?;
                // A command or a quarantine takes effect with its checkpoint, which may have had to wait for the previous one.
                if state.filling.is_awaited() {
                    state.checkpoint(&myself)?;
                }
                state.serve_reads();
                myself.cast(AggregatorMessage::Wake)?;
            }
            AggregatorMessage::Read(read) => state.read(read, &myself)?,
            AggregatorMessage::ReadRejected => state.expect_reads(),
        }
        Ok(())
    }
}

/// Returns a random part of the first checkpoint interval, which is treated as already elapsed. Otherwise aggregators
/// that started together would always checkpoint together, and every replica would merge all partitions at the same
/// time.
fn phase(arguments: &Arguments) -> Duration {
    let interval = arguments.settings.checkpoint_interval;
    let share = arguments.environment.entropy.next_u64() % 1024;
    interval * u32::try_from(share).expect("below 1024") / 1024
}

fn payload_bytes(entry: &Committed) -> usize {
    if let Payload::Data(payload) = &entry.payload { EventsEntry::plain_bytes_of(payload) } else { 0 }
}

/// Spawns a task that wakes the aggregator when entries have been applied. At most one wake is in flight: the
/// aggregator permits the next when it pulls. After a small pull the task pauses for [`SMALL_PULL_PAUSE`].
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
    /// Aggregates about `pull_bytes` of the next applied entries. If more entries remain, the aggregator sends itself a
    /// wake, so that it can serve reads in between.
    async fn pull(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.arguments.progress.return_wake_permit();
        if self.waits_for_room && self.in_flight.is_some() {
            return Ok(()); // The result of the checkpoint in flight will wake it.
        }
        self.waits_for_room = false;
        let from = self.filling.aggregated.map_or(Offset(0), Offset::next);
        let mut entries =
            VecDeque::from(self.arguments.partition.tail(from, self.arguments.settings.pull_bytes).await?);
        let Some(last) = entries.back() else { return Ok(()) };
        // While reads are expected the log waits for aggregation (`bound_lag`), so aggregation must not pause.
        let is_small_pull = entries.iter().map(payload_bytes).sum::<usize>() <= INLINE_BYTES_MAX;
        self.arguments.progress.set_small_pull(is_small_pull && !self.has_recent_read());
        let more = self.arguments.partition.applied().borrow().is_some_and(|applied| applied > last.position.offset);
        while let Some(next) = entries.front() {
            // Without room, the table is checkpointed and an empty one takes the entry, unless another checkpoint is in
            // flight.
            if !self.filling.has_room_for(next, &self.arguments) {
                self.checkpoint(myself)?;
                if !self.filling.has_room_for(next, &self.arguments) {
                    self.waits_for_room = true;
                    break;
                }
            }
            entries = self.aggregate(entries).await?;
            if self.filling.is_full(&self.arguments) || self.filling.is_awaited() {
                self.checkpoint(myself)?;
            }
        }
        self.arguments.progress.aggregated(self.filling.aggregated);
        self.arguments.progress.set_behind(more || self.waits_for_room);
        self.bound_lag();
        self.serve_reads();
        if more && !self.waits_for_room {
            myself.cast(AggregatorMessage::Wake)?;
        }
        Ok(())
    }

    /// Aggregates the entries that the table has room for, and returns the others.
    async fn aggregate(&mut self, mut entries: VecDeque<Committed>) -> Result<VecDeque<Committed>, Overtaken> {
        let (entries_before, counted_before) = (self.filling.table.entries(), self.filling.table.requests());
        let bytes: usize = entries.iter().map(payload_bytes).sum();
        let in_flight = self.in_flight.as_ref().map(|in_flight| in_flight.table.clone());
        if bytes <= INLINE_BYTES_MAX && !self.arguments.partition.store_may_wait() {
            self.filling.aggregate(&mut entries, in_flight.as_deref(), &self.arguments)?;
        } else {
            // The state moves to the other thread. An error does not return it, which is safe because the error ends the actor.
            let (mut filling, arguments) = (self.filling.take(), self.arguments.clone());
            let aggregate =
                move || filling.aggregate(&mut entries, in_flight.as_deref(), &arguments).map(|()| (filling, entries));
            (self.filling, entries) = self.arguments.environment.tasks.blocking(aggregate).await?;
        }
        if self.filling.table.entries() > entries_before {
            self.last_event = Instant::now();
        }
        self.arguments.metrics.folded.inc_by(self.filling.table.requests() - counted_before);
        Ok(entries)
    }

    /// Makes a checkpoint if one is due, if idle time has sealed a window, or if one was requested.
    fn tick(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.bound_lag();
        let is_due = self.is_checkpoint_due();
        let seals_by_idleness = self.advance_watermark_if_idle();
        // A request is left pending while a checkpoint is in flight, so that a later tick serves it.
        let is_wanted =
            self.in_flight.is_none() && self.arguments.progress.take_wanted_checkpoint() && self.can_checkpoint();
        if is_due || seals_by_idleness || is_wanted {
            self.checkpoint(myself)?;
        }
        assert!(
            self.before_idleness_ms.is_none() || self.in_flight.is_some(),
            "idle time advanced the watermark from {:?}, but no checkpoint is in flight",
            self.before_idleness_ms
        );
        Ok(())
    }

    fn is_checkpoint_due(&self) -> bool {
        let table = &self.filling.table;
        let pending = Pending {
            apps: table.app_count(),
            bytes: table.bytes(),
            events: table.tally().total(),
            since_checkpoint: self.last_checkpoint.elapsed(),
            since_event: self.last_event.elapsed(),
        };
        !table.is_empty()
            && schedule::is_due(&self.arguments.settings, pending, self.arguments.environment.clock.now_ms())
    }

    /// Returns whether a checkpoint can be proposed now. It has to cover at least one entry.
    fn can_checkpoint(&self) -> bool {
        self.in_flight.is_none() && self.filling.aggregated > self.base
    }

    /// Advances the watermark by the clock if no events arrive. Returns whether that has sealed a window, in which case
    /// the caller must make a checkpoint.
    fn advance_watermark_if_idle(&mut self) -> bool {
        let idle_after = self.arguments.settings.idle_after;
        let now_ms = self.arguments.environment.clock.expiry_ms();
        let idle_for = self.last_event.elapsed();
        let is_idle =
            idle_for >= idle_after || (idle_for >= BACKFILL_IDLE_AFTER && self.filling.imports.is_backfilling(now_ms));
        if !is_idle || self.base.is_none() || !self.can_checkpoint() {
            return false;
        }
        let idle_after_ms = u64::try_from(idle_after.as_millis()).unwrap_or(u64::MAX);
        let reached_ms = self.filling.watermark.reached_ms();
        let has_sealed = self.filling.watermark.advance_idle(now_ms, idle_after_ms);
        if has_sealed {
            self.before_idleness_ms = Some(reached_ms);
        }
        has_sealed
    }

    /// Proposes a checkpoint of the entries since `base`, and begins a new table. Does nothing while another checkpoint
    /// is in flight.
    fn checkpoint(&mut self, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        let (None, Some(through)) = (&self.in_flight, self.filling.aggregated) else { return Ok(()) };
        assert!(self.base < Some(through), "a checkpoint from {:?} to {through} passes no entry", self.base);
        // The full table no longer changes: it is encoded below, and read until the log has responded.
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
            // Every replica will apply this entry, so an invalid checkpoint must be caught before it is in the log.
            partition.check(&checkpoint).map_err(ProposeError::Unfit)?;
            Ok(entry)
        };
        self.in_flight = Some(InFlight { base: self.base, through, table, erasures: self.filling.erasures.take() });
        self.base = Some(through);
        self.filling.places.begin_table();
        self.filling.label_places.begin_table();
        self.arguments.progress.set_waits_for_log(true);
        self.last_checkpoint = Instant::now();
        self.spawn_proposal(myself, encode);
        Ok(())
    }

    /// Encodes and proposes a checkpoint in a separate task, which reports with [`AggregatorMessage::CheckpointDone`].
    fn spawn_proposal(
        &self,
        myself: &ActorRef<AggregatorMessage>,
        encode: impl FnOnce() -> Result<Bytes, ProposeError> + Send + 'static,
    ) {
        let proposal = Proposal {
            partition: self.arguments.partition.clone(),
            term: self.arguments.term.expect("an aggregator runs on a leader"),
            timeout: self.arguments.settings.propose_timeout,
            metrics: self.arguments.metrics.clone(),
            condensed_until: self.filling.condensing.end(),
        };
        let (aggregator, tasks) = (myself.clone(), self.arguments.environment.tasks.clone());
        self.arguments.environment.tasks.spawn(history::CHECKPOINT_TASK, async move {
            // Encoding thousands of windows takes long. Entries are aggregated and reads are served meanwhile.
            let encoded = AssertUnwindSafe(tasks.background(encode)).catch_unwind().await;
            let (bytes, result) = match encoded {
                Ok(Ok(entry)) => (entry.len(), proposal.propose_with_retries(entry, &aggregator).await),
                Ok(Err(unfit)) => (0, Err(unfit)),
                Err(_) => (0, Err(ProposeError::Unfit("building the checkpoint panicked".to_owned()))),
            };
            // An error means that the aggregator has ended, and needs no result.
            let _ = aggregator.cast(AggregatorMessage::CheckpointDone { bytes, result });
        });
    }

    /// Forgets the table that was checkpointed if it is in the stored rollups now, or begins again if it was too large. Any other result
    /// ends the aggregator.
    fn checkpoint_done(
        &mut self,
        bytes: usize,
        result: Result<CheckpointResult, ProposeError>,
    ) -> Result<(), ActorProcessingErr> {
        let in_flight = self.in_flight.take().ok_or("received a result, but no checkpoint is in flight")?;
        assert_eq!(self.base, Some(in_flight.through), "the remaining table must begin where the checkpoint ends");
        self.before_idleness_ms = None;
        self.half_full_at = None;
        self.arguments.progress.set_waits_for_log(false);
        let bytes_max = self.arguments.partition.entry_bytes_max();
        self.filling.limit = TableLimit::after(&in_flight.table, bytes, bytes_max);
        if result == Err(ProposeError::ErasureWaits) {
            tracing::info!("the disk is full; aggregating the backlog again without the details of erased events");
            self.filling.condensing = Condensing(self.arguments.partition.pending_erasures().into());
            self.begin_again();
            return Ok(());
        }
        if bytes > bytes_max && in_flight.table.can_be_divided() {
            tracing::info!(
                through = in_flight.through.0,
                bytes,
                "a checkpoint is too large for the log; aggregating its events again in smaller parts"
            );
            history::record(Observation::CheckpointDivided);
            self.begin_again();
            return Ok(());
        }
        self.bound_lag();
        let metrics = &self.arguments.metrics;
        if !matches!(result, Ok(CheckpointResult::Applied) | Err(ProposeError::Unfit(_))) {
            metrics.checkpoints_failed.inc();
        }
        if matches!(result, Err(ProposeError::Unknown(_))) {
            history::record(Observation::CheckpointOutcomeUnknown);
        }
        match result? {
            CheckpointResult::Applied => {
                self.filling.places.trim(in_flight.erasures.erases());
                self.filling.label_places.trim(in_flight.erasures.erases());
                metrics.checkpoints.inc();
                metrics.quarantined.inc_by(in_flight.table.quarantined().len() as u64);
                metrics.late.inc_by(in_flight.table.late());
                Ok(())
            }
            CheckpointResult::Skipped => Err("another checkpoint was applied first".into()),
        }
    }

    /// Forgets all entries that are not in the stored rollups, as a new aggregator would. Reads wait until they are aggregated again.
    fn begin_again(&mut self) {
        let condensing = self.filling.condensing.clone();
        self.filling = Filling { limit: self.filling.limit, condensing, ..Filling::new(&self.arguments) };
        self.base = self.filling.aggregated;
        self.arguments.progress.aggregated(self.base);
        self.bound_lag();
    }

    /// Tells the log how far aggregation has come, so that new events wait if it is far behind.
    ///
    /// A read waits until all earlier events are aggregated. If both tables were full, it would have to wait for a
    /// whole checkpoint. So while reads are expected, the log delays new entries once the second table is half full.
    /// The other half is reserved for the entries that are already in flight.
    fn bound_lag(&mut self) {
        let is_half_full =
            self.filling.limit.is_half_reached(&self.filling.table, self.arguments.settings.checkpoint_bytes);
        if self.in_flight.is_some() && is_half_full {
            self.half_full_at = self.half_full_at.or(self.filling.aggregated);
        }
        let is_awaited = self.has_recent_read();
        let offset = self.half_full_at.filter(|_| is_awaited).or(self.filling.aggregated);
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

    /// Serves a read, or queues it until it can be served.
    fn read(&mut self, read: Read, myself: &ActorRef<AggregatorMessage>) -> Result<(), ActorProcessingErr> {
        self.expect_reads();
        if self.can_serve(&read) {
            self.serve(read);
        } else {
            self.reads.push(read);
            if self.arguments.progress.take_wake_permit() {
                myself.cast(AggregatorMessage::Wake)?;
            }
        }
        Ok(())
    }

    /// Returns whether the read's offset has been aggregated, and no erasure of the selected data is pending.
    ///
    /// A read also waits until quarantined entries are stored, because the store says whether a result may lack their events.
    fn can_serve(&self, read: &Read) -> bool {
        let mut erasures = self.in_flight.iter().map(|in_flight| &in_flight.erasures).chain([&self.filling.erasures]);
        let is_blocked = erasures.any(|erasures| match &read.wanted {
            Wanted::Windows(selection, _) => erasures.hold_up(selection),
            Wanted::Series(..) | Wanted::Exemplars(..) => erasures.erases(),
        });
        let mut tables = self.in_flight.iter().map(|in_flight| &*in_flight.table).chain([&self.filling.table]);
        let is_blocked = is_blocked || tables.any(|table| !table.quarantined().is_empty());
        // Condensed events must not be read before their erasure.
        self.filling.aggregated >= read.after.max(self.filling.condensing.end()) && !is_blocked
    }

    fn serve_reads(&mut self) {
        let (ready, waiting) = std::mem::take(&mut self.reads).into_iter().partition(|read| self.can_serve(read));
        self.reads = waiting;
        let ready: Vec<Read> = ready;
        for read in ready {
            self.serve(read);
        }
    }

    fn serve(&self, read: Read) {
        let sketch = &self.arguments.settings.sketch;
        let first = self.in_flight.as_ref().map(|in_flight| {
            assert_eq!(self.base, Some(in_flight.through), "the second table begins where the first ends");
            (in_flight.base, &*in_flight.table, &in_flight.erasures)
        });
        let tables = first.into_iter().chain([(self.base, &self.filling.table, &self.filling.erasures)]);
        // An error of `send` means that the reader has given up.
        match read.wanted {
            Wanted::Windows(selection, reply) => {
                let tables = tables.map(|(base, table, erasures)| {
                    erasures.unexpired(table.select(base, &selection, sketch), &selection)
                });
                let watermark_ms = self.before_idleness_ms.unwrap_or(self.filling.watermark.reached_ms());
                let _ = reply.send(OpenWindows { tables: tables.collect(), watermark_ms });
            }
            Wanted::Exemplars(selection, reply) => {
                let mut found = OpenExemplars::new();
                tables.for_each(|(_, table, _)| table.add_exemplars(&selection, &mut found));
                let _ = reply.send(found);
            }
            Wanted::Series(selection, reply) => {
                let pages = tables.map(|(base, table, _)| OpenSeries { base, page: table.series(&selection, sketch) });
                let _ = reply.send(pages.collect());
            }
        }
    }
}
