//! Hours in blocks: whatever changes and wherever that stops, each hour is found with its value.

use super::disk::{Crash, MemoryDisk};
use super::world::{CACHE_BYTES, Log, PARTITION, Replica, SKETCH, app, events, journal, open_state};
use crate::blocks::Blocks;
use crate::blocks::packing::Packing;
use crate::dedup::Limits;
use crate::rows::series::Series;
use crate::rows::sled::SledRows;
use crate::rows::{RowBatch, RowStore};
use hourmark_model::domain::{Hour, ResponseTime};
use hourmark_model::format::StoredRollup;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

fn blocks(rows: &dyn RowStore) -> Blocks<'_> {
    Blocks { rows, partition: PARTITION, generation: 1 }
}

fn block_keys(rows: &dyn RowStore) -> Vec<Vec<u8>> {
    let found = rows.scan(&blocks(rows).key(&[2]), &blocks(rows).key(&[3]), usize::MAX).unwrap();
    found.into_iter().map(|(key, _)| key).collect()
}

/// The batch that gives these hours a revision, and as many values.
fn change(rows: &dyn RowStore, hours: impl IntoIterator<Item = u32>, revision: u64, running: Option<u32>) -> RowBatch {
    let mut stored = StoredRollup { revision, ..StoredRollup::default() };
    (0..revision).for_each(|value| stored.rollup.record(ResponseTime(value * 99_999_989), false, &SKETCH));
    let changed: Vec<_> = hours.into_iter().map(|hour| (Hour(hour), &stored)).collect();
    let mut batch = RowBatch::default();
    Packing { blocks: blocks(rows), running: running.map(Hour), batch: &mut batch }
        .put(&Series::of_app(&app("a")), &changed)
        .unwrap();
    batch
}

/// All hours with their revisions, read in each of the three ways.
fn read(rows: &dyn RowStore) -> [Vec<(u32, u64)>; 3] {
    let (mut visited, mut paged, mut place) = (Vec::new(), Vec::new(), None);
    let each = |hour: Hour, stored: StoredRollup| {
        visited.push((hour.0, stored.revision));
        ControlFlow::Continue(())
    };
    assert!(blocks(rows).visit(&Series::of_app(&app("a")), Hour(0)..Hour(u32::MAX), each).unwrap().is_continue());
    while let page @ [.., (last, _)] = &blocks(rows).page(place).unwrap()[..] {
        paged.extend(page.iter().map(|((_, hour), stored)| (hour.0, stored.revision)));
        place = Some(last.clone());
    }
    let found = blocks(rows).find(&Series::of_app(&app("a")), &(0..4000).map(Hour).collect::<Vec<_>>()).unwrap();
    [visited, paged, found.into_iter().map(|(hour, stored)| (hour.0, stored.revision)).collect()]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn unchanged_hours_are_found_after_any_first_part_of_a_batch(
        changes in prop::collection::vec((0u32..300, 0u32..9, 1usize..4, 1u64..60, 0u32..3), 1..14),
    ) {
        let (rows, mut model) = (journal(&MemoryDisk::default()), BTreeMap::new());
        for (first, length, step, revision, running) in changes {
            let hours: BTreeSet<u32> = (first..first + (1 << length)).step_by(step).collect();
            model.retain(|hour, _| !hours.contains(hour));
            for (key, value) in change(&*rows, hours.clone(), revision, Some(first + running)) {
                let mut one = RowBatch::default();
                match value {
                    Some(value) => one.put(key, value),
                    None => one.remove(key),
                }
                rows.apply(one).unwrap();
                for mut found in read(&*rows) {
                    found.retain(|(hour, _)| !hours.contains(hour));
                    prop_assert_eq!(found, Vec::from_iter(model.clone()));
                }
            }
            model.extend(hours.into_iter().map(|hour| (hour, revision)));
            for found in read(&*rows) {
                prop_assert_eq!(found, Vec::from_iter(model.clone()));
            }
        }
    }
}

#[test]
fn a_reader_of_sled_misses_no_hour_while_blocks_are_divided() {
    let directory = tempfile::tempdir().unwrap();
    let rows = SledRows::open(&directory.path().join("rollups"), 1, CACHE_BYTES).unwrap();
    rows.apply(change(&rows, 0..3000, 1, None)).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..300 {
                rows.apply(change(&rows, (round..3000).step_by(301), 60, Some(round * 9))).unwrap();
            }
        });
        while !writer.is_finished() {
            assert_eq!(read(&rows).map(|found| found.len()), [3000; 3]);
        }
    });
}

#[test]
fn hours_that_come_one_by_one_end_in_full_blocks_and_the_running_one_is_written_alone() {
    for has_stragglers in [false, true] {
        let rows = journal(&MemoryDisk::default());
        for hour in 1..=480 {
            rows.apply(change(&*rows, hour - u32::from(has_stragglers)..=hour, 1, Some(hour))).unwrap();
            let again = change(&*rows, [hour], 2, Some(hour));
            assert!(matches!(again.changes(), [(_, Some(value))] if StoredRollup::decode(value).is_ok()));
            rows.apply(again).unwrap();
        }
        assert!(block_keys(&*rows).len() <= 11, "{}", block_keys(&*rows).len());
    }
}

/// Counts an event in each of these hours of twenty apps.
fn count(log: &mut Log, replica: &Replica, hours: impl Iterator<Item = u8> + Clone) {
    let all = (0..20).flat_map(|app| hours.clone().map(move |hour| (app, hour, 5000))).collect();
    let through = log.push_events(&events(1, log.entries.len() as u64, 1, &[(None, all)]));
    log.feed(replica);
    log.push_checkpoint(&log.fold(replica, log.model.consumed, through.0, &BTreeSet::new()));
    log.feed(replica);
}

/// A disk with 5,000 rollups, each in a row of its own as the first release stores them, and their log.
async fn one_row_an_hour() -> (MemoryDisk, Log) {
    let (mut log, replica) = (Log::default(), Replica::new(&Limits::default()));
    count(&mut log, &replica, 0..250);
    replica.state.flush().await.unwrap();
    let (rows, mut batch) = (&*replica.state.shared.rows, RowBatch::default());
    for ((app, hour), (revision, rollup)) in log.model.rollups.clone() {
        batch.put(
            blocks(rows).key(&Series::of_app(&app).suffix(hour)),
            StoredRollup { revision, rollup }.encode().into(),
        );
    }
    rows.apply(batch).and_then(|()| rows.flush()).unwrap();
    assert_eq!(block_keys(rows).len(), 5000);
    (replica.disk.after(Crash::PowerCut), log)
}

fn open(disk: MemoryDisk) -> Replica {
    Replica::of(disk.clone(), open_state(&disk, journal(&disk), &Limits::default()))
}

#[tokio::test]
async fn a_crash_at_any_operation_of_joining_loses_nothing_and_the_next_start_finishes_it() {
    let (original, log) = one_row_an_hour().await;
    for cut in 0.. {
        let replica = open(original.after(Crash::Kill));
        replica.disk.cut_at(replica.disk.operations() + cut);
        let is_done = replica.state.join_blocks().await.is_ok();
        for crash in [Crash::Kill, Crash::PowerCut] {
            let again = open(replica.disk.after(crash));
            log.compare(&again);
            again.state.join_blocks().await.unwrap();
            assert_eq!(again.state.verify().await.unwrap(), replica.state.digest());
            assert!(block_keys(&*again.state.shared.rows).len() < 100);
        }
        if is_done {
            return assert!(cut >= 6, "three steps of a write and a sync, not {cut} operations");
        }
    }
}

#[tokio::test]
async fn a_snapshot_is_of_its_moment_although_rows_change_and_are_joined() {
    use cluster_base::StateMachine;
    let (disk, mut log) = one_row_an_hour().await;
    let (source, receiver) = (open(disk), Replica::new(&Limits::default()));
    let (snapshot, digest) = (source.state.snapshot().await.unwrap(), source.state.digest());
    count(&mut log, &source, (0..=255).step_by(3));
    source.state.flush().await.unwrap();
    source.state.join_blocks().await.unwrap();
    receiver.state.install(snapshot.durable, snapshot.chunks).await.unwrap();
    assert_eq!(receiver.state.verify().await.unwrap(), digest);
    log.feed(&receiver);
    log.compare(&receiver);
    log.compare(&source);
}
