//! Reads: what they wait for, what waits for them, and the watermark that they report.

use super::*;
use cluster_base::environment::Clock;
use std::sync::atomic::AtomicU64;

const HOUR_MS: u64 = 3_600_000;

/// A clock that shows what it is set to.
#[derive(Clone, Default)]
pub struct Dial(pub Arc<AtomicU64>);

impl Clock for Dial {
    fn since_epoch(&self) -> Duration {
        Duration::from_millis(self.0.load(Relaxed))
    }
}

/// A world with one event in hour 0, which is sealed at 02:00, and the event's offset. The clock shows `clock_ms`.
async fn world_at(clock_ms: u64) -> (World, Dial, WallClock, Offset) {
    let dial = Dial(Arc::new(AtomicU64::new(clock_ms)));
    let clock = WallClock::new(dial.clone());
    let settings = Settings::new(SketchConfig::default(), Duration::from_millis(HOUR_MS), Some(Duration::from_secs(1)));
    let world = world_by(clock.clone(), settings).await;
    let last = world.script.append_events("a", &[5]);
    world.script.consumed_through(last).await;
    (world, dial, clock, last)
}

#[tokio::test(start_paused = true)]
async fn read_waits_until_the_entry_is_aggregated() {
    let world = world().await;
    let last = world.script.append_events("a", &[5]);
    while world.open_sum("a", last).await == Err(ReadError::NotAggregating) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(world.script.sum("a") + world.open_sum("a", last).await.unwrap(), 5);
    assert_eq!(world.open_sum("a", Offset(last.0 + 100)).await, Err(ReadError::NoAnswer), "nothing is there yet");
}

#[tokio::test(start_paused = true)]
async fn the_log_keeps_near_to_what_is_aggregated_while_reads_are_expected() {
    let world = world().await;
    let first = world.script.append_events("a", &[5]);
    world.script.consumed_through(first).await;
    assert!(!world.script.lag_bound.borrow().is_awaited, "there are no reads");
    world.open_sum("a", first).await.unwrap();
    assert!(world.script.lag_bound.borrow().is_awaited && world.script.lag_bound.borrow().offset >= Some(first));
    let last = world.script.append_events("a", &[5]);
    world.open_sum("a", last).await.unwrap();
    assert!(world.script.lag_bound.borrow().is_awaited && world.script.lag_bound.borrow().offset >= Some(last));
    tokio::time::sleep(Duration::from_secs(11)).await;
    world.script.append_events("a", &[5]);
    let mut bound = world.script.lag_bound.subscribe();
    bound.wait_for(|reader| !reader.is_awaited).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn small_entries_are_aggregated_after_a_pause_unless_reads_are_expected() {
    let world = world().await;
    let ms = |ms| tokio::time::sleep(Duration::from_millis(ms));
    let first = world.script.append_events("a", &[5]);
    world.script.consumed_through(first).await;
    ms(100).await;
    world.script.append_events("a", &[5]);
    ms(1).await;
    assert_eq!(world.metrics.folded.get(), 2, "nothing came before it for long");
    let last = world.script.append_events("a", &[5]);
    ms(1).await;
    assert_eq!(world.metrics.folded.get(), 2);
    let started = Instant::now();
    world.open_sum("a", last).await.unwrap();
    assert_eq!((started.elapsed(), world.metrics.folded.get()), (Duration::ZERO, 3));
    ms(11_000).await;
    for _ in 0..3 {
        world.script.append_events("a", &[5]);
        ms(1).await;
    }
    assert_eq!(world.metrics.folded.get(), 5, "there was no recent read");
    ms(20).await;
    assert_eq!(world.metrics.folded.get(), 6);
}

#[tokio::test(start_paused = true)]
async fn an_hour_is_over_by_idleness_once_the_log_says_so() {
    let (world, _, _, last) = world_at(4 * HOUR_MS).await;
    world.script.proposals_rejected.store(u32::MAX, Relaxed);
    tokio::time::sleep(Duration::from_secs(90)).await;
    assert!(world.metrics.checkpoints_failed.get() > 0, "the log has rejected the checkpoint that seals it");
    let watermark_ms = async || world.open_windows("a", last).await.unwrap().watermark_ms;
    assert!(watermark_ms().await < HOUR_MS, "the next leader would go on with it");
    world.script.proposals_rejected.store(0, Relaxed);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(watermark_ms().await >= 2 * HOUR_MS);
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_jumps_ahead_ends_no_hour() {
    let (world, dial, clock, last) = world_at(HOUR_MS).await;
    clock.compare(vec![Duration::from_millis(HOUR_MS); 2], 3);
    dial.0.store(9 * HOUR_MS, Relaxed);
    tokio::time::sleep(Duration::from_secs(90)).await;
    assert_eq!(world.metrics.checkpoints.get(), 1);
    assert!(world.open_windows("a", last).await.unwrap().watermark_ms < HOUR_MS);
}
