//! The checkpoints that backups and restores need.

use super::*;
use hourmark_model::format::{Baseline, RestoreAction, RestoreId, RestoreStep};

#[tokio::test(start_paused = true)]
async fn each_restore_step_begins_a_checkpoint_and_the_last_one_raises_the_watermark() {
    let world = world().await;
    let baseline = Baseline { watermark_ms: Hour(900_000).start().0, ..Baseline::default() };
    let mut last = world.script.append_events("a", &[1]);
    for action in [
        RestoreAction::Begin,
        RestoreAction::Add { range: 0..1, records: Vec::new() },
        RestoreAction::Finish { records: 1, baseline },
    ] {
        last = world.script.append(RestoreStep { id: RestoreId(1), action }.encode());
    }
    world.script.consumed_through(last).await;
    let state = lock(&world.script.state);
    let bases = state.log.iter().filter_map(|entry| match Entry::decode(entry) {
        Ok(Entry::Checkpoint(checkpoint)) => Some(Checkpoint::decode(&checkpoint).unwrap().base),
        _ => None,
    });
    assert_eq!(bases.take(4).collect::<Vec<_>>(), [None, Some(0), Some(1), Some(2)]);
    assert_eq!((state.watermark_ms, state.quarantined.len()), (baseline.watermark_ms, 0));
}

#[tokio::test(start_paused = true)]
async fn a_backup_gets_its_checkpoint_whatever_the_interval_is() {
    let world = world_without_intervals(usize::MAX).await;
    let last = world.script.append_events("a", &[5]);
    while world.open_sum("a", last).await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let requested = Instant::now();
    world.aggregation.checkpoint_now(P);
    world.script.consumed_through(last).await;
    assert!(requested.elapsed() < Duration::from_secs(10), "{:?}", requested.elapsed());
}
