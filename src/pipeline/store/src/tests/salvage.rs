//! A damaged file costs at most its own bucket.

use super::breakdowns::{Event, NO_LIMITS, World, hour};
use super::disk::Crash;
use super::world::{PARTITION, Replica, SKETCH, environment};
use crate::{Engine, PartitionState, Policy, SEGMENTS_DIRECTORY, Store, salvage};
use cluster_base::environment::Disk;
use hourmark_metrics::Metrics;
use hourmark_model::domain::Hour;
use hourmark_model::format::MinuteLimits;
use hourmark_model::segment::Bucket;
use std::path::Path;

/// The second replica has a file for one day, and one for the minutes of each of its hours 2 to 5 from `first_hour` on.
async fn world(first_hour: Hour) -> World {
    let mut world = World::new();
    let event = |number: u32| -> Event {
        ((number % 50) as u8, (number % 3) as u8, 120 + number % 240, u64::from(number.wrapping_mul(2_654_435_761)))
    };
    world.checkpoint(None, &Vec::from_iter((0..4000).map(event)), MinuteLimits { first_hour, ..NO_LIMITS });
    world.settle().await;
    world
}

/// Salvages a copy of a replica without the file of a bucket.
async fn without(replica: &Replica, bucket: Bucket) -> PartitionState {
    let number = replica.state.shared.lock().segments.buckets()[&bucket][0].segment.number().unwrap();
    let disk = replica.disk.after(Crash::Kill);
    disk.remove(&Path::new(SEGMENTS_DIRECTORY).join(format!("{PARTITION}-{number}.segment"))).unwrap();
    let metrics = Metrics::new().store.clone();
    let store = Store::open(&environment(&disk), Engine::Journal, SKETCH.clone(), Policy::default(), metrics).await;
    salvage::open(&store.unwrap(), PARTITION, None).await.unwrap()
}

fn lost(state: &PartitionState) -> Vec<Bucket> {
    salvage::losses(state).into_keys().collect()
}

#[tokio::test]
async fn a_day_is_rebuilt_from_its_minutes_and_counts_as_lost_if_some_have_expired() {
    let day = Bucket::Day(hour(2));
    let complete = world(Hour(0)).await;
    let rebuilt = without(&complete.replicas[1], day).await;
    assert_eq!((lost(&rebuilt), rebuilt.verify().await.unwrap()), (vec![], complete.replicas[0].state.digest()));
    assert_eq!(lost(&without(&world(hour(3)).await.replicas[1], day).await), [day]);
}

#[tokio::test]
async fn a_bucket_is_copied_only_from_a_replica_that_has_it_and_the_same_events() {
    let mut world = world(hour(3)).await;
    let (bucket, digest) = (Bucket::Minutes(hour(4)), world.replicas[0].state.digest());
    let state = without(&world.replicas[1], bucket).await;
    let same_damage = without(&world.replicas[1], bucket).await;
    let other_damage = without(&world.replicas[1], Bucket::Day(hour(2))).await;
    world.checkpoint(None, &[(1, 1, 250, 7)], NO_LIMITS);

    salvage::finish(&state, vec![same_damage, world.replicas[0].state.clone()]).await.unwrap();
    assert_eq!(lost(&state), [bucket]);
    salvage::finish(&state, vec![other_damage]).await.unwrap();
    assert_eq!((lost(&state), state.verify().await.unwrap()), (vec![], digest));
}
