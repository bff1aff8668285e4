//! Entries and faults of the log: which parts count, how often, and what their senders are told.

use super::queue::{AGE_MAX, IMMEDIATE_MAX, IN_FLIGHT_MAX, PARTS_WAITING_MAX};
use super::*;
use crate::testing::{ATTEMPT_MAX, FakeLog, Fault, NOON_MS, environment, permit};
use bytes::Bytes;
use hourmark_metrics::{Level, Metrics};
use hourmark_model::domain::{DedupResult, EventTime, ProducerId, ResponseTime, TimeLimits};
use hourmark_model::format::{BatchBuilder, ENTRY_BYTES_TARGET, Entry, Parsing, RequestId, RequestKey, WriteId};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

struct Fixture {
    log: Arc<FakeLog>,
    batcher: Batcher,
}

impl Fixture {
    fn new(faults: &[Fault]) -> Fixture {
        let log = Arc::new(FakeLog::default());
        log.partition(0, |partition| partition.faults.extend(faults));
        let (metrics, admission) = (Metrics::new().ingest, Admission::new(1 << 30, 1 << 20, Level::default()));
        let batcher = Batcher::start(&environment(), log.clone(), PartitionId(0), Lane::Live, 7, admission, metrics);
        Fixture { log, batcher }
    }

    async fn send(&self, part: Part, seconds: u64) -> Result<Outcome, AppendError> {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        self.batcher.send(part, None, deadline, Arc::new(permit())).await
    }

    /// Sends parts at the same time. Returns their outcomes in the same order.
    async fn send_all(&self, parts: Vec<Part>) -> Vec<Result<Outcome, AppendError>> {
        futures::future::join_all(parts.into_iter().map(|part| self.send(part, 10))).await
    }

    /// When each append came in.
    fn append_times(&self, begin: Instant) -> Vec<Duration> {
        self.log.partition(0, |partition| partition.appends.iter().map(|(time, _)| *time - begin).collect())
    }

    /// Parts of each entry that counts.
    fn entries(&self) -> Vec<usize> {
        self.log.partition(0, |partition| partition.entries.iter().map(|entry| entry.parts.len()).collect())
    }
}

fn part(value: u64) -> Part {
    let mut builder = BatchBuilder::default();
    builder.add("a", EventTime(value), ResponseTime(value));
    Part { identity: None, events: 1, batch: builder.finish() }
}

fn large_part(events: u32) -> Part {
    let mut builder = BatchBuilder::default();
    for event in 0..events {
        builder.add("a", EventTime(u64::from(event) * 7_919_000_017 % 9_000_000_000_000), ResponseTime(u64::MAX >> 8));
    }
    Part { identity: None, events, batch: builder.finish() }
}

fn identified(sequence: u64, body_hash: u64) -> Part {
    let key = RequestKey::Numbered { producer: ProducerId::new("p").unwrap(), sequence };
    Part { identity: Some(WriteId::Request(RequestId { key, body_hash, parsing: Parsing::PLAIN })), ..part(sequence) }
}

const FIRST: Result<Outcome, AppendError> = Ok(Outcome { result: DedupResult::Accepted, offset: 10 });

#[tokio::test(start_paused = true)]
async fn small_parts_whose_labels_would_not_fit_into_one_checkpoint_share_no_entry() {
    let sparse_history = || {
        let mut builder = BatchBuilder::default();
        let value = "v".repeat(60);
        for day in 0..990 {
            builder.add("a", EventTime(day * 86_400_000), ResponseTime(1));
            let set = builder
                .label_sets()
                .number(["version", "instance", "region"].map(|name| (name, value.as_str())).into_iter());
            builder.label_last(set);
        }
        Part { identity: None, events: 990, batch: builder.finish() }
    };
    let part = sparse_history();
    let fixture = Fixture::new(&[]);
    let deadline = Instant::now() + Duration::from_secs(10);
    let (metrics, admission) = (Metrics::new().ingest, Admission::new(1 << 30, 1 << 20, Level::default()));
    let bulk = Batcher::start(&environment(), fixture.log.clone(), PartitionId(0), Lane::Bulk, 8, admission, metrics);
    let sends = (0..60).map(|_| bulk.send(part.clone(), None, deadline, Arc::new(permit())));
    assert!(futures::future::join_all(sends).await.iter().all(Result::is_ok));

    let parts_max = fixture.entries().into_iter().max().unwrap();
    assert!(parts_max > 1 && (parts_max + 1) * part.batch.len() < ENTRY_BYTES_TARGET, "{parts_max} parts");
    assert!(parts_max as u64 * hourmark_model::format::Batch::repeated_bytes(&part.batch) <= 13 << 18);
}

#[tokio::test(start_paused = true)]
async fn parts_beyond_those_that_may_wait_get_their_turn() {
    let fixture = Fixture::new(&[]);
    let outcomes = fixture.send_all((0..3 * PARTS_WAITING_MAX as u64).map(part).collect()).await;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok(Outcome { result: DedupResult::Accepted, .. }))));
    assert_eq!(fixture.entries().iter().sum::<usize>(), 3 * PARTS_WAITING_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_part_alone_is_appended_at_once() {
    let fixture = Fixture::new(&[]);
    let begin = Instant::now();
    assert_eq!(fixture.send(part(1), 10).await, FIRST);
    assert_eq!(begin.elapsed(), Duration::ZERO);
    fixture.log.partition(0, |partition| {
        let entry = &partition.entries[0];
        assert_eq!((entry.edge, entry.edge_sequence, entry.stamp_ms), (7, 0, NOON_MS));
        assert_eq!(entry.parts, [part(1)]);
    });
}

#[tokio::test(start_paused = true)]
async fn parts_that_come_while_the_log_is_busy_share_an_entry() {
    let fixture = Fixture::new(&[]);
    fixture.log.latency_us.store(20_000, Ordering::Relaxed);
    let after = async |ms, parts: std::ops::Range<u64>| {
        sleep(Duration::from_millis(ms)).await;
        fixture.send_all(parts.map(part).collect()).await
    };
    let busy = futures::future::join_all((0..IMMEDIATE_MAX as u64).map(|ms| after(ms, ms..ms + 1)));
    let (busy, others) = tokio::join!(busy, after(IMMEDIATE_MAX as u64, 10..18));
    assert!(busy.into_iter().flatten().chain(others).all(|outcome| outcome.is_ok()));
    assert_eq!(fixture.entries(), [&[1; IMMEDIATE_MAX][..], &[8]].concat());
}

#[tokio::test(start_paused = true)]
async fn a_part_waits_no_longer_than_its_age_while_the_log_is_slow() {
    let fixture = Fixture::new(&[Fault::Late(Duration::from_secs(1)); 2 * IMMEDIATE_MAX]);
    let begin = Instant::now();
    let after = async |ms| {
        sleep(Duration::from_millis(ms)).await;
        fixture.send(part(ms), 10).await.unwrap()
    };
    futures::future::join_all((0..IMMEDIATE_MAX as u64 + 3).map(after)).await;
    let ms = |ms: usize| Duration::from_millis(ms as u64);
    let at_once = (0..IMMEDIATE_MAX).map(ms);
    assert_eq!(fixture.append_times(begin), at_once.chain([ms(IMMEDIATE_MAX) + AGE_MAX]).collect::<Vec<_>>());
    assert_eq!(fixture.entries(), [&[1; IMMEDIATE_MAX][..], &[3]].concat());
}

#[tokio::test(start_paused = true)]
async fn an_entry_with_its_bytes_does_not_wait() {
    let second = Fault::Late(Duration::from_secs(1));
    let count = IMMEDIATE_MAX + 2;
    let fixture = Fixture::new(&vec![second; count + 1]);
    let large = large_part(25_000);
    assert!(large.batch.len() > ENTRY_BYTES_TARGET);
    let begin = Instant::now();
    let outcomes = fixture.send_all([vec![large; count], vec![part(1)]].concat()).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    assert_eq!(fixture.append_times(begin), [vec![Duration::ZERO; count], vec![AGE_MAX]].concat());
    assert_eq!(fixture.entries(), vec![1; count + 1]);
}

#[tokio::test(start_paused = true)]
async fn the_task_ends_if_the_last_sender_leaves_only_abandoned_parts() {
    for lane in [Lane::Live, Lane::Bulk, Lane::Paced] {
        let (parts, arrivals) = mpsc::channel(1);
        let batcher = Batcher { parts };
        drop(batcher.send(part(1), None, Instant::now() + AGE_MAX, Arc::new(permit())));
        drop(batcher);
        let log = Arc::new(FakeLog::default());
        let appender = Appender { log: log.clone(), partition: PartitionId(0), lane, metrics: Metrics::new().ingest };
        let admission = Admission::new(1 << 30, 1 << 20, Level::default());
        run(environment(), appender, Queue::new(7, lane), admission, arrivals).await;
        assert!(log.partition(0, |partition| partition.appends.is_empty()));
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_does_not_fit_the_entry_is_no_ack() {
    let fixture = Fixture::new(&[Fault::Garbled]);
    assert!(matches!(fixture.send(part(1), 10).await, Err(AppendError::Unavailable(_))));
    assert_eq!(fixture.send(part(2), 10).await.unwrap().result, DedupResult::Accepted);
}

#[tokio::test(start_paused = true)]
async fn at_the_deadline_the_outcome_is_unknown_and_attempts_end() {
    let fixture = Fixture::new(&[Fault::Rejected; 1000]);
    let begin = Instant::now();
    assert!(matches!(fixture.send(part(1), 5).await, Err(AppendError::Unavailable(_))));
    assert!(begin.elapsed() <= Duration::from_secs(5));
    let attempts = fixture.log.appends();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(fixture.log.appends(), attempts);
    fixture.log.partition(0, |partition| partition.faults.clear());
    assert_eq!(fixture.send(part(2), 5).await, FIRST);
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_appended_until_the_latest_deadline_of_its_parts() {
    let fixture = Fixture::new(&[Fault::Hangs]);
    let (early, late) = tokio::join!(fixture.send(part(1), 1), fixture.send(part(2), 9));
    assert!(early.is_err());
    assert_eq!(late, FIRST);
    assert_eq!(fixture.entries(), [2]);
}

#[tokio::test(start_paused = true)]
async fn parts_that_are_too_large_only_together_may_be_sent_again() {
    let outcomes = Fixture::new(&[Fault::TooLarge]).send_all(vec![part(1), part(2)]).await;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Err(AppendError::Unavailable(_)))), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn an_entry_too_large_is_not_tried_again() {
    let fixture = Fixture::new(&[Fault::TooLarge]);
    assert_eq!(fixture.send(part(1), 10).await, Err(AppendError::TooLarge));
    assert_eq!(fixture.log.appends(), 1);
}

#[tokio::test(start_paused = true)]
async fn each_part_gets_its_own_result() {
    let fixture = Fixture::new(&[]);
    fixture.log.partition(0, |partition| partition.sequences_from = 3);
    assert_eq!(fixture.send(identified(5, 1), 10).await, FIRST);
    let outcomes = fixture.send_all(vec![identified(5, 1), identified(5, 2), identified(2, 1), identified(6, 1)]).await;
    let results = [
        DedupResult::Duplicate { offset: 10, limits: TimeLimits::NONE },
        DedupResult::Reused,
        DedupResult::Expired,
        DedupResult::Accepted,
    ];
    let offsets = [10, 11, 11, 11];
    let expected = results.into_iter().zip(offsets).map(|(result, offset)| Ok(Outcome { result, offset }));
    assert_eq!(outcomes, expected.collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn only_so_many_entries_are_under_way() {
    let fixture = Fixture::new(&[Fault::Late(Duration::from_secs(1)); 100]);
    let large = large_part(25_000);
    let begin = Instant::now();
    let outcomes = fixture.send_all(vec![large; 20]).await;
    assert!(outcomes.iter().all(Result::is_ok));
    let times = fixture.append_times(begin);
    let started = |at| times.iter().filter(|time| **time == Duration::from_secs(at)).count();
    assert_eq!([started(0), started(1), started(2)], [IN_FLIGHT_MAX, IN_FLIGHT_MAX, 20 - 2 * IN_FLIGHT_MAX]);
}

#[tokio::test(start_paused = true)]
async fn sequences_do_not_run_away_from_an_entry_that_hangs() {
    let fixture = Fixture::new(&[Fault::Hangs]);
    let begin = Instant::now();
    let others = async {
        sleep(Duration::from_millis(1)).await;
        for value in 1..2 * SEQUENCE_SPAN_MAX {
            fixture.send(part(value), 10).await.unwrap();
        }
    };
    let (hung, ()) = tokio::join!(fixture.send(part(0), 10), others);
    assert!(hung.is_ok());
    let sequence = |bytes: &Bytes| match Entry::decode(bytes).unwrap() {
        Entry::Events(entry) => entry.edge_sequence,
        other => panic!("{other:?} has no events"),
    };
    fixture.log.partition(0, |partition| {
        let while_hung = partition.appends.iter().filter(|(time, _)| *time < begin + ATTEMPT_MAX);
        assert_eq!(while_hung.map(|(_, bytes)| sequence(bytes)).max(), Some(SEQUENCE_SPAN_MAX - 1));
        assert_eq!(partition.entries.len() as u64, 2 * SEQUENCE_SPAN_MAX);
    });
}

#[tokio::test(start_paused = true)]
async fn parts_that_nobody_waits_for_are_not_sent() {
    let second = Fault::Late(Duration::from_secs(1));
    let fixture = Fixture::new(&[second; IN_FLIGHT_MAX]);
    let large = large_part(25_000);
    let patient = fixture.send_all(vec![large; IN_FLIGHT_MAX]);
    let hasty = async {
        tokio::task::yield_now().await;
        let deadline = Instant::now() + Duration::from_millis(500);
        fixture.batcher.send(part(1), None, deadline, Arc::new(permit())).await
    };
    let (outcomes, hasty) = tokio::join!(patient, hasty);
    assert!(outcomes.iter().all(Result::is_ok));
    assert_eq!(hasty, Err(too_late()));
    assert_eq!(fixture.send(part(2), 10).await.unwrap().offset, 10 + IN_FLIGHT_MAX as u64);
    assert_eq!(fixture.log.appends(), IN_FLIGHT_MAX + 1);
}
