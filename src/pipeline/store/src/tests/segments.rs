//! The files of routes and minutes: crashes, full disks and damage, and what happens while they are being merged.

use super::breakdowns::{Event, NO_LIMITS, World, files, hour, name};
use super::disk::Crash;
use super::world::{PARTITION, Replica, SKETCH, environment, journal};
use crate::dedup::Limits;
use crate::error::Error;
use crate::segments::list::{Buckets, Listed};
use crate::segments::merge::MergeToFile;
use crate::state::open::StoredPartition;
use crate::{Engine, PartitionState, Policy, SEGMENTS_DIRECTORY, Store};
use cluster_base::StateMachine;
use cluster_base::environment::{Access, Disk};
use futures::FutureExt;
use hourmark_metrics::Metrics;
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::{MinuteLimits, golden};
use hourmark_model::segment::Bucket;
use hourmark_scan::RouteFilter;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

fn some_events(round: u32) -> Vec<Event> {
    (0..40)
        .map(|number| ((number % 2) as u8, (number % 4) as u8, number * 4 + round, u64::from(number * 1000 + round)))
        .collect()
}

fn erasure() -> Option<Selection> {
    Some(Selection::Named([(name(1), vec![hour(1)..hour(3)])].into()))
}

/// The second replica has several files in each bucket, an erasure, expired minutes and runs.
async fn busy_world() -> World {
    let mut world = World::new();
    for round in 0..4 {
        world.checkpoint(None, &some_events(round), NO_LIMITS);
        world.replicas[1].state.flush().await.unwrap();
    }
    world.checkpoint(erasure(), &some_events(4), MinuteLimits { first_hour: hour(1), ..NO_LIMITS });
    world
}

pub async fn upkeep(state: &PartitionState) -> Result<(), Error> {
    state.flush().await?;
    state.compact_segments().await?;
    state.sweep().await?;
    state.flush().await
}

fn listed(replica: &Replica) -> Arc<Buckets> {
    Arc::clone(replica.state.shared.lock().segments.buckets())
}

pub fn listed_files(replica: &Replica) -> usize {
    listed(replica).values().flatten().filter(|listed| listed.is_file()).count()
}

#[tokio::test]
async fn a_crash_at_any_step_of_flushes_compactions_and_sweeps_changes_no_result_and_leaves_no_file() {
    let whole = busy_world().await;
    let (first, files_before) = (whole.replicas[1].disk.operations(), files(&whole.replicas[1]).len());
    upkeep(&whole.replicas[1].state).await.unwrap();
    assert!(files(&whole.replicas[1]).len() * 3 < files_before);
    for cut_at in first..whole.replicas[1].disk.operations() {
        let mut world = busy_world().await;
        world.replicas[1].disk.cut_at(cut_at);
        let _ = upkeep(&world.replicas[1].state).await;
        world.replicas[1].restart(if cut_at.is_multiple_of(3) { Crash::Kill } else { Crash::PowerCut });
        let replica = &world.replicas[1];
        world.log.feed(replica);
        upkeep(&replica.state).await.unwrap();
        assert_eq!(replica.state.verify().await.unwrap(), whole.replicas[0].state.digest(), "cut at {cut_at}");
        assert_eq!(files(replica).len(), listed_files(replica), "cut at {cut_at}");
    }
}

#[tokio::test]
async fn a_sparse_history_takes_no_file_for_each_day_and_a_day_that_grows_gets_one() {
    let mut world = World::new();
    let no_minutes = MinuteLimits { first_hour: Hour(u32::MAX), ..NO_LIMITS };
    for round in 0..2 {
        let sparse: Vec<Event> = (0..100).map(|day| (round, 1, day * 24 * 60, u64::from(day))).collect();
        world.checkpoint(erasure(), &sparse, no_minutes);
        world.settle().await;
    }
    assert_eq!((files(&world.replicas[1]).len(), listed(&world.replicas[1]).values().flatten().count()), (0, 100));

    let dense: Vec<Event> = (0..3000_u32)
        .map(|number| ((number % 50) as u8, 1, 120 + number % 240, u64::from(number.wrapping_mul(2_654_435_761))))
        .collect();
    world.checkpoint(None, &dense, no_minutes);
    world.settle().await;
    assert_eq!(files(&world.replicas[1]).len(), 1);
    world.replicas[1].restart(Crash::PowerCut);
    world.compare(&world.replicas[1], &RouteFilter::Each, &[0..120, 120..100 * 24 * 60], 4096);
    assert_eq!(world.replicas[1].state.verify().await.unwrap(), world.replicas[0].state.digest());
}

#[tokio::test]
async fn a_full_disk_postpones_flushes_and_compactions() {
    let mut world = busy_world().await;
    let before = files(&world.replicas[1]);
    world.replicas[1].disk.set_full(true);
    assert!(world.replicas[1].state.flush().await.is_err());
    assert!(world.replicas[1].state.compact_segments().await.is_err());
    assert_eq!(files(&world.replicas[1]), before);
    world.checkpoint(None, &some_events(5), NO_LIMITS);
    world.compare_all(&world.replicas[1]).await;
    world.replicas[1].disk.set_full(false);
    upkeep(&world.replicas[1].state).await.unwrap();
    world.replicas[1].restart(Crash::PowerCut);
    world.compare_all(&world.replicas[1]).await;
}

#[tokio::test]
async fn files_whose_data_is_all_erased_need_no_room_for_a_copy() {
    let mut world = World::new();
    world.checkpoint(None, &some_events(0), NO_LIMITS);
    world.replicas[1].state.flush().await.unwrap();
    world.checkpoint(Some(Selection::Prefix(String::new(), hour(0)..hour(2))), &[], NO_LIMITS);
    let replica = &world.replicas[1];
    replica.state.flush().await.unwrap();
    let before = listed_files(replica);
    replica.disk.set_full(true);
    // The flush of the shorter list still fails, because this disk has no byte left.
    assert!(replica.state.sweep().await.is_err());
    assert!(listed_files(replica) < before, "{before} files are still listed");
    world.compare_all(replica).await;
}

#[tokio::test]
async fn an_erasure_or_an_expiry_during_a_merge_applies_to_its_result() {
    for (erased, first_hour) in [(erasure(), Hour(0)), (None, hour(2))] {
        let mut world = World::new();
        for round in 0..2 {
            world.checkpoint(None, &some_events(round), NO_LIMITS);
            world.replicas[1].state.flush().await.unwrap();
        }
        let (shared, bucket) = (Arc::clone(&world.replicas[1].state.shared), Bucket::Minutes(hour(1)));
        let inputs: Vec<Listed> = listed(&world.replicas[1])[&bucket].clone();
        let merged = MergeToFile::new(&shared.files, bucket, &inputs, &SKETCH).complete().unwrap().finish().unwrap();
        world.checkpoint(erased, &some_events(2), MinuteLimits { first_hour, ..NO_LIMITS });
        shared.lock().segments.replace(bucket, &inputs, merged.map(Arc::new));
        drop(inputs);
        world.compare_all(&world.replicas[1]).await;
        world.replicas[1].state.flush().await.unwrap();
        assert_eq!(files(&world.replicas[1]).len(), listed_files(&world.replicas[1]));
        world.replicas[1].restart(Crash::PowerCut);
        world.compare_all(&world.replicas[1]).await;
    }
}

#[tokio::test]
async fn a_snapshot_keeps_its_files_and_an_erased_name_leaves_them_afterwards() {
    let mut world = busy_world().await;
    let (snapshot, digest) = (world.replicas[1].state.snapshot().await.unwrap(), world.replicas[1].state.digest());
    world.checkpoint(Some(Selection::Prefix(name(1).to_string(), Hour(0)..Hour(u32::MAX))), &[], NO_LIMITS);
    let replica = &world.replicas[1];
    let has_name = || {
        files(replica)
            .iter()
            .any(|file| read(replica, file).windows(5).any(|text| text == b"app 1" || text.starts_with(b"1\0\x01")))
    };
    upkeep(&replica.state).await.unwrap();
    assert!(has_name() && !replica.state.is_swept(0));

    let other = Replica::new(&Limits::default());
    other.state.install(snapshot.durable, snapshot.chunks).await.unwrap();
    assert_eq!(other.state.verify().await.unwrap(), digest);
    upkeep(&replica.state).await.unwrap();
    assert!(!has_name() && replica.state.is_swept(0));
}

pub fn read(replica: &Replica, name: &str) -> Vec<u8> {
    let file = replica.disk.open(&Path::new(SEGMENTS_DIRECTORY).join(name), Access::Cached).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut bytes, 0).unwrap();
    bytes
}

#[tokio::test]
async fn any_damage_of_a_file_is_found_and_the_partition_is_rebuilt() {
    let mut world = World::new();
    world.checkpoint(None, &[(0, 1, 5, 7), (0, 2, 65, 9)], NO_LIMITS);
    world.replicas[1].state.flush().await.unwrap();
    let names = files(&world.replicas[1]);
    let (good, other) = (read(&world.replicas[1], &names[0]), read(&world.replicas[1], &names[1]));
    golden::check("segment-v1", &good);
    let flipped = (0..good.len()).map(|place| [&good[..place], &[good[place] ^ 4], &good[place + 1..]].concat());
    let truncated = (0..good.len()).map(|length| good[..length].to_vec());
    for damaged in flipped.chain(truncated).chain([other]).map(Some).chain([None]) {
        let (disk, path) = (world.replicas[1].disk.after(Crash::Kill), Path::new(SEGMENTS_DIRECTORY).join(&names[0]));
        disk.remove(&path).unwrap();
        if let Some(bytes) = &damaged {
            disk.create(&path, Access::Cached).unwrap().write_at(&mut [IoSlice::new(bytes)], 0).unwrap();
        }
        let found = match (StoredPartition {
            id: PARTITION,
            rows: journal(&disk),
            environment: environment(&disk),
            sketch: SKETCH.clone(),
            limits: Limits::default(),
        })
        .open()
        {
            Ok(state) => {
                let found = state.verify().await.map(drop);
                assert_eq!((state.damaged_files(), state.shared.environment.tasks.failed().now_or_never()), (1, None));
                state.mark_suspect().await;
                found
            }
            Err(error) => Err(error),
        };
        assert!(matches!(found, Err(Error::Damaged { .. })), "{damaged:?}: {found:?}");

        let mut restored = Replica::of(disk.after(Crash::Kill), world.replicas[1].state.clone());
        restored.restart(Crash::Kill);
        upkeep(&restored.state).await.unwrap();
        let _ = restored.disk.remove(&path);
        restored.disk.create(&path, Access::Cached).unwrap().write_at(&mut [IoSlice::new(&good)], 0).unwrap();
        restored.restart(Crash::Kill);
        assert_eq!(restored.state.verify().await.unwrap(), world.replicas[0].state.digest(), "the file was put back");

        let mut rebuilt = Replica::of(disk, world.replicas[1].state.clone());
        rebuilt.restart(Crash::Kill);
        world.log.feed(&rebuilt);
        upkeep(&rebuilt.state).await.unwrap();
        assert_eq!(
            (rebuilt.state.verify().await.unwrap(), files(&rebuilt).len()),
            (world.replicas[0].state.digest(), names.len())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn damage_long_after_a_start_is_found_in_the_background_and_does_not_stop_the_node() {
    let world = busy_world().await;
    upkeep(&world.replicas[1].state).await.unwrap();
    let disk = world.replicas[1].disk.after(Crash::Kill);
    let environment = environment(&disk);
    let store =
        Store::open(&environment, Engine::Journal, SKETCH.clone(), Policy::default(), Metrics::new().store.clone());
    let replica = Replica::of(disk, store.await.unwrap().open_partition(PARTITION).await.unwrap());
    tokio::time::sleep(Duration::from_mins(5)).await;
    assert_eq!(replica.state.damaged_files(), 0);

    replica.disk.remove(&Path::new(SEGMENTS_DIRECTORY).join(&files(&replica)[0])).unwrap();
    tokio::time::sleep(Duration::from_mins(2)).await;
    assert_eq!(replica.state.damaged_files(), 1);
    assert!(replica.state.snapshot().await.unwrap().chunks.next().await.is_err(), "it is no source for a rebuild");
    assert_eq!(environment.tasks.failed().now_or_never(), None);
}
