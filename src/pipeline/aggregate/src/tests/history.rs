//! Imports of history: which of their events are late, and what reads get meanwhile.

use super::reads::Dial;
use super::*;
use hourmark_model::domain::ProducerId;
use hourmark_model::format::{Parsing, RequestId, RequestKey, WriteId};

const NOW: u32 = 1000;

/// Appends a request with `each` events in each of these hours, `after_s` seconds into the running hour.
fn append(world: &World, hours: impl IntoIterator<Item = u32>, each: u32, after_s: u64) -> Offset {
    let (mut batch, mut events) = (BatchBuilder::default(), 0);
    for hour in hours {
        (0..each).for_each(|_| batch.add("a", Hour(hour).start(), ResponseTime(1)));
        events += each;
    }
    let parts = vec![Part { identity: None, events, batch: batch.finish() }];
    let stamp_ms = Hour(NOW).start().0 + after_s * 1000;
    world.script.append(EventsEntry { edge: 1, edge_sequence: 0, stamp_ms, parts }.encode())
}

/// The hours that have late events, and how many, once `last` is stored.
async fn late(world: &World, last: Offset) -> Vec<(u32, u64)> {
    world.script.consumed_through(last).await;
    let state = lock(&world.script.state);
    state.rollups.iter().map(|((_, hour), rollup)| (hour.0, rollup.late())).filter(|(_, late)| *late > 0).collect()
}

#[tokio::test(start_paused = true)]
async fn history_beside_live_events_is_late_only_in_hours_that_had_events() {
    let world = world().await;
    world.script.consumed_through(append(&world, [300], 1, 0)).await;
    append(&world, [600, NOW], 1, 0);
    assert_eq!(late(&world, append(&world, 100..=700, 2, 1)).await, [(300, 2), (600, 2)], "one stored, one open");
    append(&world, 700..990, 2, 2);
    assert_eq!(late(&world, append(&world, 990..NOW, 10, 3)).await, [(300, 2), (600, 2)], "it goes on to the present");
}

#[tokio::test(start_paused = true)]
async fn what_comes_beside_or_after_an_import_is_late() {
    let world = world().await;
    append(&world, [NOW], 1, 0);
    append(&world, [NOW - 5], 100, 0);
    append(&world, 100..200, 1, 1);
    append(&world, [150], 1, 2);
    let last = append(&world, [160], 100, 62);
    assert_eq!(late(&world, last).await, [(150, 1), (160, 100), (NOW - 5, 100)]);
}

#[tokio::test(start_paused = true)]
async fn an_import_that_overlaps_many_stored_hours_is_late_only_in_those() {
    let world = world().await;
    world.script.consumed_through(append(&world, (0..720).chain([NOW]), 1, 0)).await;
    let expected: Vec<_> = (0..720).map(|hour| (hour, 1)).collect();
    assert_eq!(late(&world, append(&world, 0..900, 1, 1)).await, expected);
}

#[tokio::test(start_paused = true)]
async fn an_unsorted_import_fills_any_number_of_gaps() {
    let world = world().await;
    world.script.consumed_through(append(&world, (0..900).step_by(3).chain([NOW]), 1, 0)).await;
    let shuffled = (0..900).map(|number| number * 7 % 900).filter(|hour| hour % 3 != 0);
    world.script.consumed_through(append(&world, shuffled.clone(), 1, 1)).await;
    assert_eq!(late(&world, append(&world, shuffled, 1, 2)).await, [], "also after the import itself has filled them");
}

/// A world whose tables are full after some twenty requests of one event, and whose checkpoints take ten seconds.
async fn slow_world() -> World {
    let settings = Settings::new(SketchConfig::default(), Duration::from_secs(3600), Some(Duration::from_secs(1)));
    let world = world_with(Settings { checkpoint_bytes: 100, ..settings }).await;
    world.script.consumed_through(world.script.append_events("a", &[1])).await;
    world.script.merging_s.store(10, Relaxed);
    world
}

#[tokio::test(start_paused = true)]
async fn reads_wait_for_no_slow_checkpoint_because_the_log_does() {
    let world = slow_world().await;
    let mut reader = world.script.lag_bound.subscribe();
    for _ in 0..200 {
        let (last, started) = (world.script.append_events("a", &[1]), Instant::now());
        world.open_windows("a", last).await.unwrap();
        assert_eq!(started.elapsed(), Duration::ZERO);
        // As the log does, which lets a few entries pass.
        reader.wait_for(|reader| reader.offset.is_some_and(|read| read.0 + 3 >= last.0)).await.unwrap();
    }
    assert!(world.metrics.checkpoints.get() > 5);
    assert_eq!(
        (world.metrics.folded.get(), world.metrics.checkpoints_failed.get()),
        (201, 0),
        "nothing is aggregated twice"
    );
}

#[tokio::test(start_paused = true)]
async fn a_read_that_would_wait_too_long_is_rejected_immediately() {
    let world = slow_world().await;
    let offsets: Vec<_> = (0..1000).map(|_| world.script.append_events("a", &[1])).collect();
    world.script.consumed_through(offsets[100]).await;
    let started = Instant::now();
    let error = world.open_windows("a", offsets[999]).await.unwrap_err();
    let ReadError::Behind(expected) = error else { panic!("{error}") };
    assert_eq!(started.elapsed(), Duration::ZERO);
    world.script.consumed_through(offsets[999]).await;
    assert!((expected / 3..expected * 3).contains(&started.elapsed()), "{expected:?}, {:?}", started.elapsed());
    world.open_windows("a", offsets[999]).await.unwrap();
}

/// Like [`append`] for one hour, from a producer.
fn append_as(world: &World, producer: &str, hour: u32, events: u32, after_s: u64) -> Offset {
    let mut batch = BatchBuilder::default();
    (0..events).for_each(|_| batch.add("a", Hour(hour).start(), ResponseTime(1)));
    let producer = ProducerId::new(producer).unwrap();
    let key = RequestKey::Numbered { producer, sequence: hour.into() };
    let identity = WriteId::Request(RequestId { key, body_hash: 0, parsing: Parsing::PLAIN });
    let parts = vec![Part { identity: Some(identity), events, batch: batch.finish() }];
    let stamp_ms = Hour(NOW).start().0 + after_s * 1000;
    world.script.append(EventsEntry { edge: 1, edge_sequence: 0, stamp_ms, parts }.encode())
}

#[tokio::test(start_paused = true)]
async fn a_backfill_is_not_late_in_whatever_order_its_requests_arrive() {
    for stride in [1, 3, 7, 19] {
        let world = world().await;
        // Both files have the same hours, and together they take longer than a minute.
        for (file, first_s) in [("first", 0), ("second", 100)] {
            for number in 0..20 {
                let hour = NOW - 25 + number * stride % 20;
                append_as(&world, file, hour, 64, first_s + u64::from(number) * 5);
            }
        }
        assert_eq!(late(&world, append_as(&world, "first", NOW - 20, 1, 200)).await, [], "stride {stride}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_backfill_hides_no_late_event_before_beside_or_after_it() {
    let world = world().await;
    append(&world, [NOW - 20], 1, 0);
    append_as(&world, "file", NOW - 10, 64, 0);
    append_as(&world, "file", NOW - 23, 64, 1);
    append_as(&world, "service", NOW - 15, 1, 2);
    append_as(&world, "service", NOW, 64, 50);
    let last = append_as(&world, "file", NOW - 14, 64, 61);
    assert_eq!(late(&world, last).await, [(NOW - 23, 64), (NOW - 15, 1), (NOW - 14, 64)]);
}

#[tokio::test(start_paused = true)]
async fn the_last_hours_of_a_backfill_are_sealed_within_seconds() {
    let dial = Dial(Arc::new(Hour(NOW).start().0.into()));
    let settings = Settings::new(SketchConfig::default(), Duration::from_secs(3600), Some(Duration::from_secs(1)));
    let world = world_by(WallClock::new(dial), settings).await;
    let last = append_as(&world, "file", NOW - 10, 64, 0);
    world.script.consumed_through(last).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(world.open_windows("a", last).await.unwrap().watermark_ms >= Hour(NOW - 1).start().0);
    assert_eq!(late(&world, append_as(&world, "next", NOW - 10, 64, 10)).await, [], "the next file continues it");
}
