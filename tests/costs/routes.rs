//! The stages of events with routes, errors and minutes. A round has 10,000 events of 25 apps with 20 routes each, in ten minutes.
//!
//! The events of the stages `traced-*` also have a version, an instance, a region and a trace ID, as those of spans do.

use super::{EVENTS, START_MS};
use bytes::Bytes;
use cluster::environment::{Environment, TaskRunner, Tasks};
use cluster::{Committed, LogPosition, NodeId, Offset, PartitionId, Payload, StateMachine as _, Term};
use futures::future::BoxFuture;
use hourmark_aggregate::checkpoint_entry::{self, Format};
use hourmark_aggregate::{Watermark, WindowTable};
use hourmark_metrics::Metrics;
use hourmark_model::domain::Annotation;
use hourmark_model::domain::{
    Acceptance, Details, Event, EventTime, Hour, Minute, Outcome, ResponseTime, SketchConfig, Weight,
};
use hourmark_model::format::{BatchBuilder, Checkpoint, EventsEntry, Part};
use hourmark_scan::{AppFilter, RouteFilter, SeriesSelection, Spans};
use hourmark_store::{Engine, PartitionState, Policy, Store};
use std::hint::black_box;
use std::sync::Arc;

/// The entries of this many rounds are prepared at least, so that preparing them costs the same in both runs of a count.
const PREPARED_ROUNDS_MIN: u64 = 8;

/// What events have besides their route and status.
#[derive(Clone, Copy, PartialEq)]
pub enum Events {
    Plain,
    Traced,
}

/// Aggregates the events, and encodes their checkpoint, as a leader does.
pub fn aggregate(rounds: u64, events: Events) {
    let entry = entry(0, events);
    (0..rounds).for_each(|_| drop(black_box(checkpoint(black_box(&entry), 0))));
}

/// Applies the checkpoint, as each replica does.
pub fn merge(rounds: u64, events: Events) {
    with_log(rounds, events, async |state, log| log.iter().take(rounds as usize).for_each(|round| apply(state, round)));
}

/// The same, and flushes after every second checkpoint.
pub fn flush(rounds: u64, events: Events) {
    with_log(rounds, events, async |state, log| {
        for pair in log[..rounds as usize].chunks(2) {
            pair.iter().for_each(|round| apply(state, round));
            state.flush().await.expect("the disk has room");
        }
    });
}

/// Reads the flushed events twice: by app and minute, and by route.
pub fn scan(rounds: u64) {
    with_log(0, Events::Plain, async |state, log| {
        apply(state, &log[0]);
        state.flush().await.expect("the disk has room");
        let hour = Minute::all_of(EventTime(START_MS).hour());
        let apps = AppFilter::all();
        let minutes = (hour.start.0..hour.end.0).map(|minute| Minute(minute)..Minute(minute + 1)).collect();
        let by_minute = SeriesSelection::new(apps, Spans(minutes), usize::MAX);
        let by_route = SeriesSelection { routes: RouteFilter::Each, periods: Spans(vec![hour]), ..by_minute.clone() };
        for selection in (0..rounds).flat_map(|_| [&by_minute, &by_route]) {
            let page = black_box(state.reader().series(selection)).expect("the store is intact").page;
            assert!(page.series.len() >= 25 && page.undivided.is_none());
        }
    });
}

fn entry(round: u64, events: Events) -> EventsEntry {
    let (mut state, mut batch) = (round + 1, BatchBuilder::default());
    let mut next = move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state >> 33
    };
    for index in 0..EVENTS as u64 {
        // Products of uniform numbers make a few apps and routes busy.
        let app = format!("service-{:02}", next() % 1000 * (next() % 1000) / 39_000);
        let route = format!("/api/{}", "x".repeat(1 + (next() % 1000 * (next() % 1000) / 50_000) as usize));
        let spread: u64 = (0..4).map(|_| next() % 1000).sum();
        let outcome = Outcome::new(Some(if next().is_multiple_of(50) { 503 } else { 200 }), None);
        batch.add_event(&Event::new(
            &app,
            EventTime(START_MS + index * 60),
            ResponseTime((1 + spread * spread / 200) * 1000),
            Details { method: "GET", route: &route, outcome, weight: Weight::ONE },
        ));
        if events == Events::Traced {
            let pod = next() % 8;
            let instance = format!("{app}-7d9f0c-{pod}");
            let region = ["eu-west-1", "us-east-1", "ap-south-1"][pod as usize % 3];
            let set = batch.label_sets().number([("version", "1.7.0"), ("instance", &instance), ("region", region)]);
            batch.label_last(set);
            let trace_id: String = (0..8).map(|_| format!("{:04x}", next() % 0x1_0000)).collect();
            batch.annotate_last(Annotation { trace_id: trace_id.as_bytes(), message: "" });
        }
    }
    let part = Part { identity: None, events: EVENTS as u32, batch: batch.finish() };
    EventsEntry { edge: 1, edge_sequence: round, stamp_ms: START_MS + 600_000, parts: vec![part] }
}

/// Returns the checkpoint of a round, in a log that has the events and the checkpoint of each.
fn checkpoint(entry: &EventsEntry, round: u64) -> Bytes {
    let (mut table, config) = (WindowTable::default(), SketchConfig::default());
    table.set_minutes_from(Some(Hour(0)));
    assert_eq!(table.fold(entry, &Acceptance::All, &mut Watermark::new(0, 3_600_000), &config), Ok(()));
    let head = Checkpoint {
        base: (2 * round).checked_sub(2),
        through: 2 * round,
        tally: table.tally(),
        ..Checkpoint::default()
    };
    checkpoint_entry::encode(
        &head,
        &table,
        Format { limits: None, expired_exemplars: None, bytes_max: usize::MAX },
        &config,
    )
    .1
}

fn apply(state: &PartitionState, round: &[Bytes; 2]) {
    for payload in round {
        let position =
            LogPosition { term: Term(1), leader: NodeId(1), offset: state.applied().map_or(Offset(0), Offset::next) };
        state.apply(Committed { position, payload: Payload::Data(payload.clone()) }).expect("the entry is valid");
    }
    assert_eq!(state.account().pending, 0, "the checkpoint was applied");
}

/// Runs `work` with an empty partition in a temporary directory, and with the log entries of each round.
fn with_log(rounds: u64, events: Events, work: impl AsyncFnOnce(&PartitionState, &[[Bytes; 2]])) {
    let entries = (0..rounds.max(PREPARED_ROUNDS_MIN)).map(|round| (entry(round, events), round));
    let log: Vec<_> = entries.map(|(entry, round)| [entry.encode(), checkpoint(&entry, round)]).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("it needs no thread").block_on(async {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        let system = Environment::system(directory.path()).expect("the directory is new");
        let environment = Environment { tasks: Tasks::new(Arc::new(Inline)), ..system };
        let opened = Store::open(
            &environment,
            Engine::Journal,
            SketchConfig::default(),
            Policy::default(),
            Metrics::new().store.clone(),
        );
        let store = opened.await.expect("the disk is empty");
        let state = store.open_partition(PartitionId(0)).await;
        work(&state.expect("the store is empty"), &log).await;
    });
}

/// With it no task ever waits, so the paused clock starts no background work, which would make counts vary.
struct Inline;

impl TaskRunner for Inline {
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}
