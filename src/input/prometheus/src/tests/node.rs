//! Runs readers on a log in memory, with paused time. Only this file of the tests uses the product.

use super::generator::process::add;
use super::generator::samples::Samples;
use super::generator::server::Server;
use crate::{Api, HISTORY, Host, LIVE, Memory, Periods, Reader, Response, Transport, offset_at, positions, release};
use async_trait::async_trait;
use cluster_base::PartitionId;
use cluster_base::environment::{Clock, Environment, TaskRunner, Tasks, WallClock, Work, lock};
use futures::future::BoxFuture;
use hourmark_ingest::intake::{self, Settings};
use hourmark_ingest_testing::{FakeLog, Fault, PARTITIONS};
use hourmark_metrics::Metrics;
use hourmark_model::domain::{AppKind, EventTime, HistogramPeriod, Minute, PeriodSource, owner_of};
use hourmark_model::format::{
    Batch, Part, PrometheusSelection, PrometheusServer, PrometheusSource, SourceId, SourceMode, TopicOffsets, WriteId,
    next_offsets,
};
use hourmark_otlp::Rules;
use hourmark_pull::{RangeWriter, StoredOffsets};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// How long each query takes, so that an import can be interrupted and two sources overlap.
const QUERY_TIME: Duration = Duration::from_millis(100);

/// A node with its log.
pub struct Node {
    environment: Environment,
    state: Arc<State>,
    writer: Arc<RangeWriter>,
}

/// A source whose reader runs.
pub struct Source {
    reader: Arc<Reader>,
    task: JoinHandle<()>,
}

/// What the log has of an app.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counted {
    /// The requests, and the errors among them.
    pub requests: [u64; 2],
    /// The requests that are recorded as lost.
    pub lost: u64,
}

/// The times of a source of 0.8.0, in Unix ms.
#[derive(Clone, Copy)]
pub struct OldSource {
    pub since_ms: u64,
    pub history_read_ms: u64,
    pub live_from_ms: u64,
    pub live_read_ms: u64,
}

#[derive(Default)]
struct State {
    log: Arc<FakeLog>,
    rules: Mutex<Rules>,
    /// The offsets that 0.8.0 has stored in all partitions.
    old_offsets: Mutex<BTreeMap<SourceId, TopicOffsets>>,
}

/// One row of a batch.
struct Row {
    app: String,
    minute: Minute,
    counted: Counted,
}

struct Address {
    samples: Arc<Samples>,
    server: Mutex<Server>,
    clock: WallClock,
}

struct PausedClock {
    began: Instant,
    began_ms: u64,
}

/// Runs blocking work immediately, so that each run takes the same course.
struct Inline;

/// Runs a test on a new node whose clock starts at `now_ms`.
pub fn run<T>(now_ms: u64, test: impl AsyncFnOnce(&Node) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async { test(&Node::new(now_ms)).await })
}

impl Node {
    fn new(now_ms: u64) -> Node {
        let environment = Environment {
            clock: WallClock::new(PausedClock { began: Instant::now(), began_ms: now_ms }),
            tasks: Tasks::new(Arc::new(Inline)),
            ..hourmark_ingest_testing::environment()
        };
        let state = Arc::<State>::default();
        state.log.latency_us.store(5000, std::sync::atomic::Ordering::Relaxed);
        let log = state.log.clone();
        let intake =
            intake::start(&environment, log.clone(), Settings::default(), Metrics::new().ingest, Default::default());
        Node { writer: Arc::new(RangeWriter::new(&environment, intake, log)), environment, state }
    }

    /// Adds a source as `hourmark source add` does, whose history begins at `since_ms`.
    pub fn add(&self, samples: &Arc<Samples>, server: Server, since_ms: u64) -> Source {
        let since = Minute::at(EventTime(since_ms));
        let live_from = since.max(Minute(Minute::at(self.now()).0 - 1));
        self.start(self.define(since, live_from), samples, server)
    }

    /// Continues a source of 0.8.0, which owns the app `cart`, and has stored offsets under the topic partitions 0 and 1 but no points.
    pub fn continue_old(&self, samples: &Arc<Samples>, server: Server, old: OldSource) -> Source {
        let [since, live_from] = [old.since_ms, old.live_from_ms].map(|ms| Minute::at(EventTime(ms)));
        let definition = self.define(since, live_from);
        let offsets =
            [(0, old.live_read_ms), (1, old.history_read_ms)].map(|(key, ms)| (key, offset_at(EventTime(ms))));
        lock(&self.state.old_offsets).insert(definition.id, offsets.into());
        let owner =
            PeriodSource { id: definition.id, name: String::new(), first_offset: 0, released_at: None, points: None };
        let period = HistogramPeriod { source: Some(owner), ..HistogramPeriod::new("cart", since) };
        Arc::make_mut(&mut lock(&self.state.rules).cluster).histograms.push(period);
        self.start(definition, samples, server)
    }

    /// Replaces the reader of a source, as when it moves to another node.
    pub fn restart(&self, source: Source, samples: &Arc<Samples>, server: Server) -> Source {
        source.task.abort();
        self.start(source.reader.definition().clone(), samples, server)
    }

    /// Removes a source as `hourmark source remove` does.
    pub async fn remove(&self, source: Source) {
        source.task.abort();
        let definition = source.reader.definition();
        let stored = Vec::from_iter((0..PARTITIONS).map(|partition| self.state.stored(partition, definition.id)));
        let positions = positions(&next_offsets(&definition.start, &stored));
        release(&*self.state, definition, (&positions, self.now()), &[]).await.unwrap();
    }

    /// Makes the next append of each partition fail, without an effect.
    pub fn reject_next_write(&self) {
        self.plant(Fault::DiskFull);
    }

    /// Makes the next append of each partition count, although it seems to fail.
    pub fn lose_next_response(&self) {
        self.plant(Fault::Garbled);
    }

    /// Lets the readers run until a time.
    pub async fn wait_until(&self, time_ms: u64) {
        sleep(Duration::from_millis(time_ms.saturating_sub(self.now().0))).await;
    }

    /// Returns what the log has of each app.
    pub fn counted(&self) -> BTreeMap<String, Counted> {
        let mut apps = BTreeMap::<_, Counted>::new();
        self.state.rows().into_iter().for_each(|row| apps.entry(row.app).or_default().add(row.counted));
        apps
    }

    /// Returns what the log has of all apps together.
    pub fn total(&self) -> Counted {
        let mut total = Counted::default();
        self.counted().into_values().for_each(|counted| total.add(counted));
        total
    }

    fn now(&self) -> EventTime {
        EventTime(self.environment.clock.now_ms())
    }

    fn plant(&self, fault: Fault) {
        (0..PARTITIONS)
            .for_each(|number| self.state.log.partition(number, |partition| partition.faults = [fault].into()));
    }

    fn define(&self, since: Minute, live_from: Minute) -> PrometheusSource {
        PrometheusSource {
            id: SourceId(self.environment.entropy.next_u64()),
            server: PrometheusServer { url: String::new(), headers: Vec::new(), ca: None, client: None },
            selection: PrometheusSelection::default(),
            since,
            live_from,
            start: [(LIVE, offset_at(live_from.start())), (HISTORY, offset_at(since.start()))].into(),
            mode: SourceMode::Active,
            counted: Vec::new(),
        }
    }

    fn start(&self, definition: PrometheusSource, samples: &Arc<Samples>, server: Server) -> Source {
        let Environment { clock, tasks, .. } = &self.environment;
        let address = Address { samples: samples.clone(), server: Mutex::new(server), clock: clock.clone() };
        let api = Api::new(Arc::new(address), tasks, &Memory::new(256 << 20), definition.selection.clone());
        let name = definition.id.0.to_string();
        let reader =
            Arc::new(Reader::new(&name, definition, api, self.state.clone(), self.writer.clone(), self.state.clone()));
        let running = reader.clone();
        let task = tasks.spawn("reader", async move { panic!("the reader has stopped: {}", running.run().await) });
        Source { reader, task }
    }
}

impl Source {
    /// Returns how much of its history it has imported.
    pub fn history_percent(&self) -> u8 {
        self.reader.progress().history_percent(self.reader.definition()).unwrap_or(0)
    }

    /// Returns the time before which it claims to have committed all scrapes, in Unix ms.
    pub fn read_until_ms(&self) -> u64 {
        self.reader.progress().read_until().filter(|_| self.history_percent() == 100).map_or(0, |time| time.0)
    }

    /// Panics if the reader has stopped, or keeps failing.
    pub fn assert_healthy(&self) {
        let progress = self.reader.progress();
        assert!(!self.task.is_finished() && progress.is_running && self.history_percent() == 100, "{progress:?}");
    }
}

impl Counted {
    /// Returns the result if these requests and errors count, and nothing is lost.
    pub fn exactly(requests: [u64; 2]) -> Counted {
        Counted { requests, lost: 0 }
    }

    fn add(&mut self, other: Counted) {
        add(&mut self.requests, other.requests);
        self.lost += other.lost;
    }
}

impl State {
    fn parts(&self, partition: u16) -> Vec<Part> {
        self.log
            .partition(partition, |partition| partition.entries.iter().flat_map(|entry| entry.parts.clone()).collect())
    }

    fn stored(&self, partition: u16, id: SourceId) -> TopicOffsets {
        let mut stored = lock(&self.old_offsets).get(&id).cloned().unwrap_or_default();
        for part in self.parts(partition) {
            if let Some(WriteId::SourceRange { source, topic_partition, offsets, .. }) = part.identity
                && source == id
            {
                stored.insert(topic_partition, offsets.end);
            }
        }
        stored
    }

    fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for part in (0..PARTITIONS).flat_map(|partition| self.parts(partition)).filter(|part| part.events > 0) {
            let batch = Batch::decode(&part.batch).unwrap();
            let mut repetitions = batch.repetitions().iter();
            batch.for_each_app_with_details(|name, events, details| {
                for (place, (time, value)) in events.iter().enumerate() {
                    let count = repetitions.next().map_or(1, |repetitions| u64::from(repetitions.get()));
                    let has_failed = details.get(place).is_some_and(|detail| detail.outcome.is_failure());
                    let counted = match AppKind::of(name) {
                        AppKind::Losses => Counted { requests: [0; 2], lost: count * value.0 },
                        _ => Counted::exactly([count, count * u64::from(has_failed)]),
                    };
                    rows.push(Row { app: owner_of(name).to_owned(), minute: Minute::at(*time), counted });
                }
            });
        }
        rows
    }
}

#[async_trait]
impl Host for State {
    fn rules(&self) -> Rules {
        Rules { stores_points: true, ..lock(&self.rules).clone() }
    }

    async fn has_events(&self, app: &str, minutes: Range<Minute>) -> Result<bool, String> {
        Ok(self.rows().iter().any(|row| row.app == app && minutes.contains(&row.minute) && row.counted.lost == 0))
    }

    async fn change_periods(&self, edit: &(dyn for<'p> Fn(&'p mut Periods) + Sync)) -> Result<Periods, String> {
        let mut rules = lock(&self.rules);
        edit(&mut Arc::make_mut(&mut rules.cluster).histograms);
        Ok(rules.cluster.histograms.clone())
    }

    /// No test looks at the bounds of buckets.
    async fn widen(&self, _: &[HistogramPeriod]) -> Result<(), String> {
        Ok(())
    }
}

#[async_trait]
impl StoredOffsets for State {
    async fn offsets(&self, partition: PartitionId, source: SourceId) -> Result<TopicOffsets, String> {
        Ok(self.stored(partition.0, source))
    }
}

#[async_trait]
impl Transport for Address {
    async fn get(&self, path: &str, query: &str, _: usize) -> Result<Response, String> {
        let (status, body) = lock(&self.server).respond(&self.samples, path, query, self.clock.now_ms());
        sleep(QUERY_TIME).await;
        Ok(Response { status, is_gzip: false, body: Some(body.to_string().into()) })
    }
}

impl Clock for PausedClock {
    fn since_epoch(&self) -> Duration {
        Duration::from_millis(self.began_ms) + self.began.elapsed()
    }
}

impl TaskRunner for Inline {
    fn run(&self, work: Work) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}
