//! Tests the actors with a log in memory: aggregation, restarts and leader changes.

mod full_disk;
mod history;
mod limits;
mod previews;
mod reads;
mod restore;

use super::*;
use crate::actors::partition_supervisor::DEATHS_MAX;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{
    SystemClock, SystemDisk, SystemEntropy, TaskRunner, Tasks, TcpNetwork, ThreadPool, WallClock, Work, lock,
};
use cluster_base::{Committed, LogPosition, NodeId, Payload, ReaderPosition};
use futures::future::BoxFuture;
use hourmark_model::domain::{
    Acceptance, AppId, EventTime, Hour, MinuteRetention, ResponseTime, Rollup, Selection, SketchConfig,
};
use hourmark_model::format::{
    BatchBuilder, Checkpoint, CheckpointResult, Consumed, ENTRY_BYTES_MAX, Entry, EventsEntry, Part, Tally,
};
use hourmark_scan::FilledHours;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A partition's log and state in memory, with the same rules for checkpoints as the replicated state.
struct Script {
    state: Mutex<State>,
    applied: watch::Sender<Option<Offset>>,
    /// Aggregating this entry panics this many times.
    deadly: Mutex<Option<(Offset, u32)>>,
    /// How long the log takes to return the result of a checkpoint, in seconds.
    merging_s: AtomicU32,
    /// So many reads of the log never return.
    reads_hanging: AtomicU32,
    proposals_lost: AtomicU32,
    proposals_rejected: AtomicU32,
    checks_rejected: AtomicU32,
    entry_bytes_max: AtomicUsize,
    /// The bytes that the log has left, while the disk is full.
    room_bytes: Mutex<Option<usize>>,
    erasures: Mutex<Vec<(Offset, Selection)>>,
    minutes: Mutex<Option<MinuteRetention>>,
    lag_bound: watch::Sender<ReaderPosition>,
}

#[derive(Default)]
struct State {
    log: Vec<Bytes>,
    consumed: Option<Offset>,
    watermark_ms: u64,
    rollups: BTreeMap<(AppId, Hour), Rollup>,
    tally: Tally,
    quarantined: Vec<u64>,
}

impl Script {
    fn new() -> Arc<Script> {
        let applied = watch::channel(None).0;
        Arc::new(Script {
            state: Mutex::default(),
            applied,
            deadly: Mutex::default(),
            merging_s: AtomicU32::new(0),
            reads_hanging: AtomicU32::new(0),
            proposals_lost: AtomicU32::new(0),
            proposals_rejected: AtomicU32::new(0),
            checks_rejected: AtomicU32::new(0),
            entry_bytes_max: AtomicUsize::new(ENTRY_BYTES_MAX),
            room_bytes: Mutex::default(),
            erasures: Mutex::default(),
            minutes: Mutex::default(),
            lag_bound: watch::Sender::default(),
        })
    }

    fn append(&self, entry: Bytes) -> Offset {
        let mut state = self.state.lock().unwrap();
        state.log.push(entry);
        let offset = Offset(state.log.len() as u64 - 1);
        drop(state);
        self.applied.send_replace(Some(offset));
        offset
    }

    fn append_events(&self, app: &str, values: &[u64]) -> Offset {
        self.append(events(app, values).encode())
    }

    fn apply_checkpoint(&self, entry: &Bytes) -> CheckpointResult {
        let Ok(Entry::Checkpoint(checkpoint)) = Entry::decode(entry) else { panic!("not a checkpoint") };
        let Checkpoint { base, through, watermark_ms, tally, deltas, quarantined, .. } =
            Checkpoint::decode(&checkpoint).unwrap();
        let mut state = self.state.lock().unwrap();
        if base != state.consumed.map(|consumed| consumed.0) {
            return CheckpointResult::Skipped;
        }
        state.consumed = Some(Offset(through));
        state.watermark_ms = state.watermark_ms.max(watermark_ms);
        for (app, hour, delta) in deltas {
            state.rollups.entry((app, hour)).or_default().merge(&delta, &SketchConfig::default());
        }
        state.tally.counted += tally.counted;
        state.tally.quarantined += tally.quarantined;
        state.quarantined.extend(quarantined.iter().map(|entry| entry.offset));
        CheckpointResult::Applied
    }

    /// Waits until everything up to `offset` is in the stored rollups.
    async fn consumed_through(&self, offset: Offset) {
        while self.state.lock().unwrap().consumed < Some(offset) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn sum(&self, app: &str) -> u128 {
        let key = (AppId::new(app).unwrap(), Hour(0));
        self.state.lock().unwrap().rollups.get(&key).map_or(0, Rollup::sum_ns)
    }
}

#[async_trait]
impl Partition for Script {
    fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.applied.subscribe()
    }

    async fn tail(&self, from: Offset, _: usize) -> std::io::Result<Vec<Committed>> {
        if self.reads_hanging.try_update(Relaxed, Relaxed, |count| count.checked_sub(1)).is_ok() {
            std::future::pending::<()>().await;
        }
        let state = self.state.lock().unwrap();
        let entries = state.log.iter().enumerate().skip(from.0 as usize).take(3);
        let committed = entries.map(|(offset, entry)| Committed {
            position: LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset as u64) },
            payload: Payload::Data(entry.clone()),
        });
        Ok(committed.collect())
    }

    fn bound_lag(&self, aggregated: ReaderPosition) {
        self.lag_bound.send_replace(aggregated);
    }

    fn entry_bytes_max(&self) -> usize {
        self.entry_bytes_max.load(Relaxed)
    }

    fn is_crowded(&self, bytes: usize) -> bool {
        lock(&self.room_bytes).is_some_and(|room| room < bytes)
    }

    fn pending_erasures(&self) -> Vec<(Offset, Selection)> {
        lock(&self.erasures).clone()
    }

    fn check(&self, checkpoint: &Checkpoint) -> Result<(), String> {
        let consumed = self.consumed().through.map(|consumed| consumed.0);
        let is_odd = self.checks_rejected.load(Relaxed) > 0;
        if is_odd {
            self.checks_rejected.fetch_sub(1, Relaxed);
        }
        (checkpoint.base == consumed && !is_odd).then_some(()).ok_or_else(|| "it does not fit".to_owned())
    }

    async fn propose(&self, _: Term, entry: Bytes, deadline: Instant) -> Result<CheckpointResult, ProposeError> {
        let merging = tokio::time::sleep(Duration::from_secs(self.merging_s.load(Relaxed).into()));
        if tokio::time::timeout_at(deadline, merging).await.is_err() {
            return Err(ProposeError::Unknown("it took too long".to_owned()));
        }
        if entry.len() > self.entry_bytes_max() {
            return Err(ProposeError::Unfit("it is too large".to_owned()));
        }
        if self.proposals_rejected.load(Relaxed) > 0 {
            self.proposals_rejected.fetch_sub(1, Relaxed);
            return Err(ProposeError::NotAppended("the disk is full".to_owned()));
        }
        if self.proposals_lost.load(Relaxed) > 0 {
            self.proposals_lost.fetch_sub(1, Relaxed);
            self.apply_checkpoint(&entry);
            self.append(entry);
            return Err(ProposeError::Unknown("the response was lost".to_owned()));
        }
        let outcome = self.apply_checkpoint(&entry);
        self.append(entry);
        Ok(outcome)
    }

    fn consumed(&self) -> Consumed {
        let state = self.state.lock().unwrap();
        Consumed { through: state.consumed, watermark_ms: state.watermark_ms }
    }

    fn minute_retention(&self) -> Option<MinuteRetention> {
        *lock(&self.minutes)
    }

    fn stored_hours_near(&self, app: &AppId, hour: Hour) -> std::io::Result<FilledHours> {
        // As the store, which tells about one block at a time, and the empty hours before it.
        let all: Vec<_> = lock(&self.state).rollups.keys().filter(|(of, _)| of == app).map(|(_, hour)| *hour).collect();
        let mut start = Hour(0);
        for block in all.chunks(32) {
            let end = Hour(block[block.len() - 1].0 + 1);
            if hour < end {
                return Ok(FilledHours { span: start..end, hours: block.to_vec() });
            }
            start = end;
        }
        Ok(FilledHours { span: start..Hour(u32::MAX), hours: Vec::new() })
    }

    fn acceptance(&self, offset: Offset) -> Option<Acceptance> {
        let mut deadly = lock(&self.deadly);
        if let Some((entry, times)) = deadly.as_mut()
            && *entry == offset
            && *times > 0
        {
            *times -= 1;
            panic!("scripted death at {offset}");
        }
        Some(Acceptance::All)
    }
}

fn events(app: &str, values: &[u64]) -> EventsEntry {
    let mut batch = BatchBuilder::default();
    values.iter().for_each(|value| batch.add(app, EventTime(0), ResponseTime(*value)));
    let part = Part { identity: None, events: values.len() as u32, batch: batch.finish() };
    EventsEntry { edge: 1, edge_sequence: 0, stamp_ms: 0, parts: vec![part] }
}

struct World {
    script: Arc<Script>,
    /// What the node finds when it looks for the partition.
    found: Arc<Mutex<Option<Arc<Script>>>>,
    leaderships: watch::Sender<BTreeMap<PartitionId, Term>>,
    aggregation: Aggregation,
    metrics: AggregateMetrics,
    _directory: tempfile::TempDir,
}

const P: PartitionId = PartitionId(0);

/// Runs background work on tokio's blocking threads: tokio's paused clock waits for these, but not for other threads.
struct Prompt(ThreadPool);

impl TaskRunner for Prompt {
    fn run(&self, work: Work) -> BoxFuture<'static, ()> {
        self.0.run(work)
    }
}

async fn world() -> World {
    world_with(Settings::new(SketchConfig::default(), Duration::from_secs(3600), Some(Duration::from_secs(1)))).await
}

async fn world_with(settings: Settings) -> World {
    world_by(WallClock::new(SystemClock), settings).await
}

async fn world_by(clock: WallClock, settings: Settings) -> World {
    let directory = tempfile::tempdir().unwrap();
    let environment = Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(SystemDisk::new(directory.path()).unwrap()),
        clock,
        entropy: Arc::new(SystemEntropy),
        tasks: Tasks::new(Arc::new(Prompt(ThreadPool::default()))),
    };
    let script = Script::new();
    let (leaderships, led) = watch::channel(BTreeMap::from([(P, Term(1))]));
    let found = Arc::new(Mutex::new(Some(script.clone())));
    let finder = found.clone();
    let find: FindPartition =
        Arc::new(move |_| finder.lock().unwrap().clone().map(|script| script as Arc<dyn Partition>));
    let metrics = hourmark_metrics::Metrics::new().aggregate;
    let aggregation = Aggregation::start(environment, settings, metrics.clone(), find, led).await.unwrap();
    World { script, found, leaderships, aggregation, metrics, _directory: directory }
}

impl World {
    async fn open_windows(&self, app: &str, after: Offset) -> Result<OpenWindows, ReadError> {
        let selection = OpenSelection::Hours(AppId::new(app).unwrap(), Hour(0)..Hour(1));
        let deadline = Instant::now() + Duration::from_secs(5);
        self.aggregation.open_windows(P, Some(after), selection, deadline).await
    }

    async fn open_sum(&self, app: &str, after: Offset) -> Result<u128, ReadError> {
        let windows = self.open_windows(app, after).await?;
        let consumed = self.script.consumed().through;
        let behind = windows.tables.iter().filter(|table| table.base >= consumed);
        Ok(behind.flat_map(|table| &table.deltas).map(|(_, delta)| delta.sum_ns()).sum())
    }
}

#[tokio::test(start_paused = true)]
async fn events_are_checkpointed_once() {
    let world = world().await;
    for value in 1..=10 {
        world.script.append_events("a", &[value, 100 * value]);
    }
    world.script.consumed_through(Offset(9)).await;
    assert_eq!(world.script.sum("a"), 55 * 101);
    let last = world.script.append_events("a", &[7]);
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), 55 * 101 + 7);
    assert_eq!(world.script.state.lock().unwrap().tally.counted, 21);
}

#[tokio::test(start_paused = true)]
async fn large_entries_and_small_ones_add_up() {
    let world = world().await;
    let many: Vec<u64> = (0..40_000).map(|value| value * 999_983 % 10_000_019).collect();
    let mut expected = 0;
    for value in [3, 5, 7] {
        world.script.append_events("a", &[value]);
        let last = world.script.append_events("a", &many);
        expected += u128::from(value + many.iter().sum::<u64>());
        while world.open_sum("a", last).await == Err(ReadError::NotAggregating) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        world.script.consumed_through(last).await;
        assert_eq!(world.script.sum("a"), expected);
    }
    assert_eq!(world.script.state.lock().unwrap().tally.counted, 3 * 40_001);
}

#[tokio::test(start_paused = true)]
async fn idle_partition_makes_no_checkpoints() {
    let world = world().await;
    let last = world.script.append_events("a", &[5]);
    world.script.consumed_through(last).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(world.metrics.checkpoints.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn entries_without_events_are_checkpointed_too() {
    let world = world().await;
    let last = world.script.append_events("a", &[]);
    world.script.consumed_through(last).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(world.metrics.checkpoints.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn checkpoint_that_is_requested_passes_what_is_no_event() {
    let world = world().await;
    let last = world.script.append_events("a", &[5]);
    world.script.consumed_through(last).await;
    world.aggregation.request_checkpoint(P);
    world.script.consumed_through(last.next()).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(world.metrics.checkpoints.get(), 2, "one for each time it was requested");
    assert_eq!(world.script.sum("a"), 5);
}

#[tokio::test(start_paused = true)]
async fn aggregator_that_dies_is_replaced_and_nothing_is_counted_twice() {
    let world = world().await;
    let deadly = world.script.append_events("a", &[1]);
    *world.script.deadly.lock().unwrap() = Some((deadly, DEATHS_MAX - 1));
    let last = world.script.append_events("a", &[10]);
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), 11);
    assert_eq!(world.metrics.restarts.get(), u64::from(DEATHS_MAX - 1));
}

#[tokio::test(start_paused = true)]
async fn aggregator_that_hangs_is_replaced_and_nothing_is_counted_twice() {
    let world = world().await;
    world.script.consumed_through(world.script.append_events("a", &[1])).await;
    world.script.reads_hanging.store(1, Relaxed);
    world.script.consumed_through(world.script.append_events("a", &[10])).await;
    assert_eq!((world.script.sum("a"), world.metrics.restarts.get()), (11, 1));
}

/// A world in which no checkpoint is due by time.
async fn world_without_intervals(checkpoint_bytes: usize) -> World {
    let hour = Duration::from_secs(3600);
    world_with(Settings { checkpoint_bytes, ..Settings::new(SketchConfig::default(), hour, Some(hour)) }).await
}

#[tokio::test(start_paused = true)]
async fn after_a_death_events_are_recorded_immediately_as_far_as_the_log_reached() {
    // Ten events take more bytes in a window than in the buffer, so that they fill a table only if they are recorded
    // immediately.
    let values = [7; 10];
    let bytes_in = |mut table: WindowTable| {
        let (mut watermark, sketch) = (Watermark::new(0, 0), SketchConfig::default());
        table.fold(&events("a", &values), &Acceptance::All, &mut watermark, &sketch).unwrap();
        table.bytes()
    };
    let checkpoint_bytes = bytes_in(WindowTable::recording_at_once());
    assert!(bytes_in(WindowTable::default()) < checkpoint_bytes);
    let world = world_without_intervals(checkpoint_bytes).await;
    let checkpoints_after = async |offset| {
        while world.open_sum("a", offset).await.is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        world.metrics.checkpoints.get()
    };
    let first = world.script.append_events("a", &values);
    assert_eq!(checkpoints_after(first).await, 0, "nothing has died");
    *world.script.deadly.lock().unwrap() = Some((first.next(), 1));
    world.script.append_events("a", &values);
    let last = world.script.append_events("a", &values);
    assert_eq!(checkpoints_after(last).await, 3, "one for each entry that was there");
    let later = world.script.append_events("a", &values);
    assert_eq!(checkpoints_after(later).await, 3, "what came later waits");
    assert_eq!(world.metrics.restarts.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_in_the_log_needs_room_for_itself_alone() {
    let world = world_without_intervals(usize::MAX).await;
    let delta = (AppId::new("b").unwrap(), Hour(1), Rollup::of_exact(0, (0..60).map(|i| i << 50).collect()).unwrap());
    let foreign = Checkpoint { base: Some(99), through: 100, deltas: vec![delta], ..Checkpoint::default() };
    let foreign = Entry::Checkpoint(foreign.encode()).encode();
    world.script.entry_bytes_max.store(2 * foreign.len(), Relaxed);
    world.script.append_events("a", &[7]);
    let last = world.script.append(foreign);
    while world.open_sum("a", last).await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!((world.open_sum("a", last).await, world.metrics.checkpoints.get()), (Ok(7), 0));
}

#[tokio::test(start_paused = true)]
async fn entry_that_kills_again_and_again_is_quarantined() {
    // The larger entry is aggregated on a thread for blocking work.
    for events in [2, 40_000] {
        let world = world().await;
        world.script.append_events("a", &[1]);
        let deadly = world.script.append_events("a", &vec![10; events]);
        // The script panics when it is asked which parts count, and the quarantine asks that once more.
        *world.script.deadly.lock().unwrap() = Some((deadly, DEATHS_MAX));
        let last = world.script.append_events("a", &[100]);
        world.script.consumed_through(last).await;
        assert_eq!(world.script.sum("a"), 101);
        let state = world.script.state.lock().unwrap();
        assert_eq!((state.tally.quarantined, state.quarantined.as_slice()), (events as u64, &[deadly.0][..]));
    }
}

#[tokio::test(start_paused = true)]
async fn entry_that_cannot_be_decoded_is_quarantined_immediately() {
    let world = world().await;
    let damaged = world.script.append(Bytes::from_static(b"\x01damaged"));
    let delta = |app| (AppId::new(app).unwrap(), Hour(1), Rollup::of_exact(0, vec![1]).unwrap());
    let unordered = Checkpoint { deltas: vec![delta("b"), delta("a")], ..Checkpoint::default() };
    let unsound = world.script.append(Entry::Checkpoint(unordered.encode()).encode());
    let last = world.script.append_events("a", &[100]);
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), 100);
    assert_eq!(world.script.state.lock().unwrap().quarantined, [damaged.0, unsound.0]);
    assert_eq!(world.metrics.restarts.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn checkpoint_of_unknown_outcome_counts_once() {
    let world = world().await;
    world.script.proposals_lost.store(3, Relaxed);
    for value in 1..=20 {
        let last = world.script.append_events("a", &[value]);
        world.script.consumed_through(last).await;
    }
    assert_eq!(world.script.sum("a"), 210);
}

#[tokio::test(start_paused = true)]
async fn checkpoint_that_takes_minutes_is_waited_for_and_reads_go_on() {
    let world = world_without_intervals(1000).await;
    world.script.merging_s.store(300, Relaxed);
    let begin = Instant::now();
    // Far more than both tables hold.
    let offsets: Vec<Offset> = (1..=40).map(|value| world.script.append_events("a", &[value; 100])).collect();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(world.open_sum("a", offsets[0]).await.unwrap() >= 100);
    world.script.consumed_through(offsets[39]).await;
    assert!(begin.elapsed() >= Duration::from_secs(300));
    assert_eq!((world.script.sum("a"), world.metrics.restarts.get()), (820 * 100, 0));
}

#[tokio::test(start_paused = true)]
async fn checkpoint_that_the_log_rejects_is_proposed_again_by_the_same_aggregator() {
    let world = world().await;
    world.script.proposals_rejected.store(30, Relaxed);
    for value in 1..=20 {
        world.script.append_events("a", &[value]);
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    world.script.consumed_through(Offset(19)).await;
    assert_eq!(world.script.sum("a"), 210);
    assert_eq!((world.metrics.checkpoints_failed.get(), world.metrics.restarts.get()), (30, 0));
}

#[tokio::test(start_paused = true)]
async fn checkpoint_that_does_not_fit_is_not_proposed_but_made_again() {
    let world = world().await;
    world.script.checks_rejected.store(2, Relaxed);
    let last = world.script.append_events("a", &[7]);
    world.script.consumed_through(last).await;
    assert_eq!((world.script.sum("a"), world.metrics.restarts.get()), (7, 2));
    assert_eq!(world.metrics.checkpoints_failed.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn what_waited_is_checkpointed_in_entries_that_the_log_takes() {
    let world = world().await;
    world.script.entry_bytes_max.store(2000, Relaxed);
    world.leaderships.send_replace(BTreeMap::new());
    let mut expected = 0;
    let mut last = world.script.append(Bytes::from_static(b"\x01damaged"));
    for turn in 0..100 {
        let values: Vec<u64> = (0..40).map(|i| 1_000_000_007 * (turn * 40 + i)).collect();
        expected += values.iter().map(|value| u128::from(*value)).sum::<u128>();
        // The values of one app would share a sketch, which fits into one checkpoint.
        world.script.append_events(&format!("app {turn}"), &values);
        last = world.script.append_events("a", &values);
    }
    world.leaderships.send_replace(BTreeMap::from([(P, Term(2))]));
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), expected);
    assert_eq!(world.script.state.lock().unwrap().quarantined, [0]);
    assert_eq!(world.metrics.restarts.get(), 0);
    assert!(world.metrics.checkpoints.get() > 10);
}

#[tokio::test(start_paused = true)]
async fn leadership_comes_and_goes_and_nothing_is_lost_or_doubled() {
    let world = world().await;
    for round in 0..20u64 {
        let last = world.script.append_events("a", &[1 << round]);
        if round % 3 == 0 {
            world.leaderships.send_replace(BTreeMap::new());
            while world.open_sum("a", last).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            assert_eq!(world.open_sum("a", last).await, Err(ReadError::NotAggregating));
        }
        world.leaderships.send_replace(BTreeMap::from([(P, Term(round + 2))]));
        tokio::time::sleep(Duration::from_millis(round * 90)).await;
    }
    world.script.consumed_through(Offset(0)).await;
    let last = world.script.append_events("a", &[0]);
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), (1 << 20) - 1);
}

#[tokio::test(start_paused = true)]
async fn replica_that_comes_back_is_led_with_its_new_log_and_state() {
    let world = world().await;
    let last = world.script.append_events("a", &[1]);
    world.script.consumed_through(last).await;
    world.leaderships.send_replace(BTreeMap::new());
    let again = Script::new();
    *world.found.lock().unwrap() = Some(again.clone());
    world.leaderships.send_replace(BTreeMap::from([(P, Term(7))]));
    let last = again.append_events("a", &[5]);
    again.consumed_through(last).await;
    assert_eq!((world.script.sum("a"), again.sum("a")), (1, 5));
}

#[tokio::test(start_paused = true)]
async fn partition_that_is_not_found_yet_is_looked_for_again() {
    let world = world().await;
    world.leaderships.send_replace(BTreeMap::new());
    let script = world.found.lock().unwrap().take();
    world.leaderships.send_replace(BTreeMap::from([(P, Term(7))]));
    tokio::time::sleep(Duration::from_secs(1)).await;
    let last = world.script.append_events("a", &[5]);
    *world.found.lock().unwrap() = script;
    world.script.consumed_through(last).await;
    assert_eq!(world.script.sum("a"), 5);
}
