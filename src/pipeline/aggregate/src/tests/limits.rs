//! Tables end at their limits, and no limit costs a label or an exemplar.

use super::reads::Dial;
use super::*;
use hourmark_model::domain::{Annotation, Details, Event};
use hourmark_model::format::CheckpointReader;
use hourmark_model::segment::{self, ALL_WINDOWS, Bucket, CellSum, Decoder, PageReader};
use std::ops::Range;

/// Returns an entry in which each event has its own route and trace ID, and therefore becomes an exemplar.
fn traced(numbers: Range<u64>) -> Bytes {
    let mut batch = BatchBuilder::default();
    for number in numbers.clone() {
        let app_id = &format!("app-{}", number / 50);
        let details = Details { route: &format!("/{}", "r".repeat(1 + number as usize % 50)), ..Details::default() };
        batch.add_event(&Event::new(app_id, EventTime(0), ResponseTime(number), details));
        let set = batch.label_sets().number([("instance", format!("pod-{}", number % 7).as_str())]);
        batch.label_last(set);
        let trace_id = format!("{:016x}", (number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        batch.annotate_last(Annotation { trace_id: trace_id.as_bytes(), ..Annotation::default() });
    }
    let part = Part { identity: None, events: numbers.count() as u32, batch: batch.finish() };
    EventsEntry { edge: 1, edge_sequence: 0, stamp_ms: 0, parts: vec![part] }.encode()
}

/// Returns how many exemplars the checkpoints in the log have, and how many events they count by label.
fn exemplars_and_labels(script: &Script) -> (u64, u64) {
    let (mut exemplars, mut by_label, config) = (0, CellSum::default(), SketchConfig::default());
    let log = lock(&script.state).log.clone();
    let checkpoints = log.iter().filter(|entry| matches!(Entry::decode(entry), Ok(Entry::Checkpoint(_))));
    let runs = checkpoints.map(|entry| segment::checkpoint_runs(&CheckpointReader::new(entry.slice(1..)).unwrap()));
    for (bucket, pages) in runs.flat_map(|runs| runs.unwrap().unwrap()) {
        for mut page in pages.into_iter().map(|page| PageReader::new(page).unwrap()) {
            loop {
                if bucket.has_exemplars() {
                    page.chunk().exemplars(|_| exemplars += 1).unwrap();
                } else if matches!(bucket, Bucket::Day(_)) && page.key().parts().labels().next().is_some() {
                    Decoder::default()
                        .decode(page.chunk(), ALL_WINDOWS, |_, cell| by_label.add(cell, &config))
                        .unwrap();
                }
                if !page.advance().unwrap() {
                    break;
                }
            }
        }
    }
    (exemplars, by_label.take_rollup(&config).count())
}

/// Appends entries with these numbers of events while nobody leads, and returns the world once a new leader has checkpointed them.
async fn after_backlog(world: World, sizes: &[u64]) -> World {
    *lock(&world.script.minutes) = Some(MinuteRetention::default());
    world.leaderships.send_replace(BTreeMap::new());
    let mut events = 0;
    let mut last = Offset(0);
    for size in sizes {
        last = world.script.append(traced(events..events + size));
        events += size;
    }
    world.leaderships.send_replace(BTreeMap::from([(P, Term(2))]));
    world.script.consumed_through(last).await;
    assert_eq!(lock(&world.script.state).tally.counted, events);
    assert_eq!(exemplars_and_labels(&world.script), (events, events), "{sizes:?}");
    assert_eq!((world.metrics.restarts.get(), world.metrics.checkpoints_failed.get()), (0, 0));
    world
}

/// A world whose clock is at the time of the events, so that they keep their minutes and exemplars.
async fn world_at_epoch(checkpoint_bytes: usize) -> World {
    let settings = Settings::new(SketchConfig::default(), Duration::from_secs(3600), Some(Duration::from_secs(1)));
    world_by(WallClock::new(Dial(Arc::default())), Settings { checkpoint_bytes, ..settings }).await
}

#[tokio::test(start_paused = true)]
async fn an_oversized_checkpoint_is_divided_and_loses_nothing() {
    // The largest entries fill most of a checkpoint alone.
    for sizes in [&[20; 100][..], &[1, 1, 1, 100, 100, 1, 100], &[100, 1, 100, 100, 1, 1]] {
        let world = world_at_epoch(5 << 20).await;
        world.script.entry_bytes_max.store(12_000, Relaxed);
        let world = after_backlog(world, sizes).await;
        assert!(world.metrics.folded.get() > sizes.iter().sum(), "{sizes:?} were not aggregated again");
    }
}

#[tokio::test(start_paused = true)]
async fn a_steady_backlog_is_aggregated_again_only_until_the_size_of_its_checkpoints_is_known() {
    let world = world_at_epoch(40_000).await;
    world.script.entry_bytes_max.store(12_000, Relaxed);
    let world = after_backlog(world, &[20; 1000]).await;
    assert!((20_001..25_000).contains(&world.metrics.folded.get()), "{}", world.metrics.folded.get());
}

#[tokio::test(start_paused = true)]
async fn the_worst_case_of_an_entry_does_not_end_a_table_but_memory_does() {
    let world = world_at_epoch(5 << 20).await;
    world.script.entry_bytes_max.store(50_000, Relaxed);
    assert_eq!(after_backlog(world, &[100; 5]).await.metrics.checkpoints.get(), 1);

    let mut table = WindowTable::default();
    table.set_minutes_from(Some(Hour(0)));
    let entry = EventsEntry::decode(&traced(0..500)).unwrap();
    table.fold(&entry, &Acceptance::All, &mut Watermark::new(0, 0), &SketchConfig::default()).unwrap();
    let checkpoint_bytes = table.memory_bytes() / 8;
    let world = after_backlog(world_at_epoch(checkpoint_bytes).await, &[500; 5]).await;
    assert_eq!(world.metrics.checkpoints.get(), 5);
}
