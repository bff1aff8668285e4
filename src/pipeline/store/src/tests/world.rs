//! A log, replicas that apply it, and a simple model of the state that they must come to.

use super::disk::{Crash, MemoryDisk};
use crate::dedup::Limits;
use crate::rows::RowStore;
use crate::rows::journal::JournalRows;
use crate::state::PartitionState;
use crate::state::open::StoredPartition;
use bytes::Bytes;
use cluster_base::environment::{Clock, Environment, SystemEntropy, TaskRunner, Tasks, TcpNetwork, WallClock};
use cluster_base::{Committed, LogPosition, NodeId, Offset, PartitionId, Payload, SnapshotChunks, StateMachine, Term};
use futures::future::BoxFuture;
use hourmark_model::domain::{
    AppId, DedupResults, EventTime, Hour, Minute, ProducerId, ResponseTime, Rollup, SketchConfig,
};
use hourmark_model::format::{
    Batch, BatchBuilder, Checkpoint, CheckpointResult, Entry, EventsEntry, Parsing, Part, Quarantined, ReplayEntry,
    RequestId, RequestKey, Tally, WriteId,
};
use hourmark_scan::{AppFilter, SeriesRollups, SeriesSelection, Spans};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

pub const PARTITION: PartitionId = PartitionId(3);

pub const CACHE_BYTES: u64 = 32 << 20;

/// Shared, because building one takes milliseconds.
pub static SKETCH: LazyLock<SketchConfig> = LazyLock::new(SketchConfig::default);

/// Runs blocking work on the calling thread.
struct Inline;

impl TaskRunner for Inline {
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}

/// A clock that stands still.
struct Still;

impl Clock for Still {
    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1_795_464_903)
    }
}

pub fn environment(disk: &MemoryDisk) -> Environment {
    Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(disk.clone()),
        clock: WallClock::new(Still),
        entropy: Arc::new(SystemEntropy),
        tasks: Tasks::new(Arc::new(Inline)),
    }
}

pub fn app(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

pub fn journal(disk: &MemoryDisk) -> Arc<dyn RowStore> {
    Arc::new(JournalRows::open(Arc::new(disk.clone()), Path::new("rollups"), 1).unwrap())
}

pub fn open_state(disk: &MemoryDisk, rows: Arc<dyn RowStore>, limits: &Limits) -> PartitionState {
    let environment = environment(disk);
    StoredPartition { id: PARTITION, rows, environment, sketch: SKETCH.clone(), limits: limits.clone() }.open().unwrap()
}

/// An event: numbers of its app and hour, and its value.
pub type Event = (u8, u8, u64);

/// A part: its identity as (producer, sequence, body hash), and its events.
pub type PlainPart = (Option<(u8, u64, u64)>, Vec<Event>);

/// An entry of events.
pub fn events(edge: u128, edge_sequence: u64, stamp_ms: u64, parts: &[PlainPart]) -> EventsEntry {
    let parts = parts.iter().map(|(identity, events)| {
        let mut batch = BatchBuilder::default();
        for (app, hour, value) in events {
            let time = EventTime(Hour(u32::from(*hour) + 490_000).start().0 + value % 3_600_000);
            batch.add(&format!("app {app}"), time, ResponseTime(*value));
        }
        let identity = identity.map(|(producer, sequence, body_hash)| {
            let producer = ProducerId::new(&format!("producer {producer}")).unwrap();
            let key = RequestKey::Numbered { producer, sequence };
            WriteId::Request(RequestId { key, body_hash, parsing: Parsing::PLAIN })
        });
        let count = u32::try_from(events.len()).unwrap();
        Part { identity, events: count, batch: if count == 0 { Bytes::new() } else { batch.finish() } }
    });
    EventsEntry { edge, edge_sequence, stamp_ms, parts: parts.collect() }
}

/// A snapshot of these chunks.
pub struct Given(pub std::vec::IntoIter<Bytes>);

#[async_trait::async_trait]
impl SnapshotChunks for Given {
    async fn next(&mut self) -> std::io::Result<Option<Bytes>> {
        Ok(self.0.next())
    }
}

/// One replica: its state over its rows on its disk.
pub struct Replica {
    pub disk: MemoryDisk,
    pub state: PartitionState,
    limits: Limits,
}

impl Replica {
    pub fn new(limits: &Limits) -> Replica {
        let disk = MemoryDisk::default();
        Replica { state: open_state(&disk, journal(&disk), limits), disk, limits: limits.clone() }
    }

    /// A replica with a state that is open already.
    pub fn of(disk: MemoryDisk, state: PartitionState) -> Replica {
        Replica { disk, state, limits: Limits::default() }
    }

    /// Crashes, and restarts with what survived on the disk.
    pub fn restart(&mut self, crash: Crash) {
        self.disk = self.disk.after(crash);
        self.state = open_state(&self.disk, journal(&self.disk), &self.limits);
    }

    /// The first offset that it has not applied.
    pub fn next(&self) -> Offset {
        self.state.applied().map_or(Offset(0), Offset::next)
    }

    /// Installs a snapshot of another replica.
    pub async fn install_from(&self, other: &Replica) {
        let snapshot = other.state.snapshot().await.unwrap();
        self.state.install(snapshot.durable, snapshot.chunks).await.unwrap();
    }
}

/// The log, the answers that its entries got, and the model.
#[derive(Default)]
pub struct Log {
    pub entries: Vec<Committed>,
    answers: Vec<Option<Bytes>>,
    pub model: Model,
}

/// The expected state, computed in the simplest way.
#[derive(Default)]
pub struct Model {
    pub rollups: BTreeMap<(AppId, Hour), (u64, Rollup)>,
    pub quarantined: Vec<Quarantined>,
    pub consumed: Option<u64>,
    pub tally: Tally,
}

impl Log {
    pub fn push(&mut self, payload: Payload) -> Offset {
        let offset = Offset(self.entries.len() as u64);
        let position = LogPosition { term: Term(1 + offset.0 / 10), leader: NodeId(1), offset };
        self.entries.push(Committed { position, payload });
        self.answers.push(None);
        offset
    }

    pub fn push_events(&mut self, entry: &EventsEntry) -> Offset {
        self.push(Payload::Data(entry.encode()))
    }

    /// Makes a replica apply all entries that it has not applied. Its answers must be those of other replicas, and its own of
    /// earlier times.
    pub fn feed(&mut self, replica: &Replica) {
        let from = usize::try_from(replica.next().0).unwrap();
        for (entry, known) in self.entries.iter().zip(&mut self.answers).skip(from) {
            let answer = replica.state.apply(entry.clone()).unwrap();
            let known = known.get_or_insert_with(|| answer.clone());
            let again = CheckpointResult::decode(&answer);
            if CheckpointResult::decode(known) == Ok(CheckpointResult::Applied) && again.is_ok() {
                // A replica whose state has the checkpoint already skips it.
                continue;
            }
            assert_eq!(*known, answer, "entry {} is answered differently", entry.position);
        }
    }

    pub fn response(&self, offset: Offset) -> &[u8] {
        self.answers[usize::try_from(offset.0).unwrap()].as_deref().unwrap()
    }

    pub fn verdicts(&self, offset: Offset) -> DedupResults {
        postcard::from_bytes(self.response(offset)).unwrap()
    }

    pub fn checkpoint_answer(&self, offset: Offset) -> CheckpointResult {
        CheckpointResult::decode(self.answers[usize::try_from(offset.0).unwrap()].as_ref().unwrap()).unwrap()
    }

    /// The checkpoint of the entries after `base` up to `through`, as an aggregator would make it on `replica`.
    pub fn fold(&self, replica: &Replica, base: Option<u64>, through: u64, poisoned: &BTreeSet<u64>) -> Checkpoint {
        let mut checkpoint = Checkpoint { base, through, ..Checkpoint::default() };
        let mut deltas: BTreeMap<(AppId, Hour), Rollup> = BTreeMap::new();
        for offset in base.map_or(0, |base| base + 1)..=through {
            let Payload::Data(payload) = &self.entries[usize::try_from(offset).unwrap()].payload else { continue };
            let replayed = |_| ReplayEntry::decode(payload).map(|replay| replay.events);
            let Ok(entry) = EventsEntry::decode(payload).or_else(replayed) else { continue };
            checkpoint.watermark_ms = checkpoint.watermark_ms.max(entry.stamp_ms);
            if poisoned.contains(&offset) {
                let events = entry.events();
                checkpoint.tally.quarantined += events;
                let reason = "poisoned".to_owned();
                checkpoint.quarantined.push(Quarantined { offset, events, reason, payload: payload.clone() });
                continue;
            }
            let acceptance = replica.state.acceptance(Offset(offset)).unwrap();
            for (index, part) in entry.parts.iter().enumerate() {
                if !acceptance.counts(index) {
                    checkpoint.tally.duplicate += u64::from(part.events);
                    continue;
                }
                checkpoint.tally.counted += u64::from(part.events);
                fold_batch(&part.batch, &mut deltas);
            }
        }
        checkpoint.deltas = deltas.into_iter().map(|((app, hour), delta)| (app, hour, delta)).collect();
        checkpoint
    }

    /// Appends a checkpoint, and applies it to the model if replicas will apply it.
    pub fn push_checkpoint(&mut self, checkpoint: &Checkpoint) -> Offset {
        if checkpoint.base == self.model.consumed {
            self.model.consumed = Some(checkpoint.through);
            self.model.tally.counted += checkpoint.tally.counted;
            self.model.quarantined.extend(checkpoint.quarantined.iter().cloned());
            for (app, hour, delta) in &checkpoint.deltas {
                let (revision, rollup) = self.model.rollups.entry((app.clone(), *hour)).or_default();
                *revision += 1;
                rollup.merge(delta, &SKETCH);
            }
        }
        self.push(Payload::Data(Entry::Checkpoint(checkpoint.encode()).encode()))
    }

    /// Checks that the replica's rollups are exactly those of the model.
    pub fn compare(&self, replica: &Replica) {
        let reader = replica.state.reader();
        let mut found = BTreeMap::new();
        for hours in reader.apps("", None, 1000).unwrap().apps {
            let page = reader.range(&hours.app, Hour(0)..Hour(u32::MAX), 1000).unwrap();
            assert_eq!(hours.first, page.rows.first().unwrap().0);
            assert_eq!(hours.last, page.rows.last().unwrap().0);
            assert_eq!(page.at.consumed.map(|consumed| consumed.0), self.model.consumed);
            let summary = reader.summary(&hours.app, Hour(0)..Hour(u32::MAX), 1000).unwrap();
            let mut merged = Rollup::default();
            page.rows.iter().for_each(|(_, stored)| merged.merge(&stored.rollup, &SKETCH));
            assert_eq!((summary.hours.len(), summary.rollup), (page.rows.len(), merged));
            for (hour, stored) in page.rows {
                found.insert((hours.app.clone(), hour), (stored.revision, stored.rollup.clone()));
            }
        }
        assert_eq!(found, self.model.rollups);
        assert_eq!(reader.quarantined(Offset(0), 1000).unwrap(), self.model.quarantined);
        self.compare_scans(replica);
    }

    /// Checks scans of every hour, and of some with gaps between them, in small and large pages.
    fn compare_scans(&self, replica: &Replica) {
        let hours: BTreeSet<Hour> = self.model.rollups.keys().map(|(_, hour)| *hour).collect();
        for (every, reads_max) in [(1, 4096), (3, 2)] {
            let hours: Vec<Hour> = hours.iter().copied().step_by(every).collect();
            let periods = Spans(hours.iter().copied().map(Minute::all_of).collect());
            let apps = AppFilter::all();
            let (mut selection, mut found) = (SeriesSelection::new(apps, periods, reads_max), Vec::new());
            loop {
                let page = replica.state.reader().series(&selection).unwrap().page;
                for SeriesRollups { app, rollups, .. } in page.series {
                    found.extend(rollups.into_iter().map(|(place, rollup)| ((app.clone(), hours[place]), rollup)));
                }
                let Some(through) = page.through else { break };
                selection.after = Some(through);
            }
            let wanted = self.model.rollups.iter().filter(|((_, hour), _)| hours.binary_search(hour).is_ok());
            assert_eq!(found, wanted.map(|(key, (_, rollup))| (key.clone(), rollup.clone())).collect::<Vec<_>>());
        }
    }
}

fn fold_batch(batch: &Bytes, deltas: &mut BTreeMap<(AppId, Hour), Rollup>) {
    if batch.is_empty() {
        return;
    }
    Batch::decode(batch).unwrap().for_each_app(|name, events| {
        for (time, value) in events {
            let delta = deltas.entry((app(name), time.hour())).or_default();
            delta.record(*value, false, &SKETCH);
        }
    });
}
