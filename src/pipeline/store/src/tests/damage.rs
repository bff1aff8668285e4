//! Commands that meet damaged segment files.

use super::breakdowns::{Event, NO_LIMITS, World, hour, name};
use super::disk::Crash;
use super::world::Replica;
use crate::SEGMENTS_DIRECTORY;
use cluster_base::environment::Disk;
use futures::FutureExt;
use hourmark_model::domain::{Expiry, Hour, Retention, Selection};
use hourmark_model::format::Command;
use hourmark_model::segment::Bucket;
use std::path::Path;

/// Returns a world whose second replica has flushed three days, and the start of each day.
async fn three_days() -> (World, [Hour; 3]) {
    let days = [24, 48, 72].map(|number| hour(number).day());
    let mut world = World::new();
    for day in days {
        let first_minute = (day.0 - hour(0).0) * 60;
        // A day with fewer series would have no file.
        let event =
            |number: u32| ((number / 3) as u8, 1 + (number % 2) as u8, first_minute + number % 3 * 60, number.into());
        world.checkpoint(None, &(0..750).map(event).collect::<Vec<Event>>(), NO_LIMITS);
    }
    world.replicas[1].state.flush().await.unwrap();
    (world, days)
}

fn lose(replica: &Replica, bucket: Bucket) {
    let number = replica.state.shared.lock().segments.buckets()[&bucket][0].segment.number().expect("it has a file");
    replica
        .disk
        .remove(&Path::new(SEGMENTS_DIRECTORY).join(format!("{}-{number}.segment", replica.state.id().0)))
        .unwrap();
}

/// Returns an expiry of the hours before `horizon`, except for the apps with these prefixes.
fn expiry(horizon: Hour, kept: &[&str]) -> Selection {
    let rules = kept.iter().map(|prefix| ((*prefix).to_owned(), None)).chain([(String::new(), Some(100))]);
    Selection::Expired(Expiry { revision: 1, retention: Retention(rules.collect()), now: Hour(horizon.0 + 100) })
}

async fn is_needed(replica: &Replica, selection: &Selection) -> bool {
    replica.state.needed_damage(Command::Erase(selection.clone()), None).await.is_some()
}

#[tokio::test]
async fn damaged_files_that_expire_as_a_whole_are_dropped_and_the_digest_stays_right() {
    for lost_days in [&[][..], &[0], &[1], &[0, 1]] {
        let (mut world, days) = three_days().await;
        lose(&world.replicas[1], Bucket::Minutes(days[1]));
        lost_days.iter().for_each(|day| lose(&world.replicas[1], Bucket::Day(days[*day])));
        // The first hour of the third day expires too.
        let expired = expiry(Hour(days[2].0 + 1), &[]);
        assert!(!is_needed(&world.replicas[1], &expired).await);

        world.checkpoint(Some(expired), &[], NO_LIMITS);
        world.settle().await;
        let state = &world.replicas[1].state;
        assert_eq!(state.verify().await.unwrap(), world.replicas[0].state.digest(), "{lost_days:?}");
        assert_eq!((state.damaged_files(), state.is_stuck()), (0, false));
    }
}

#[tokio::test]
async fn a_command_that_needs_a_damaged_file_is_foreseen_and_stops_only_its_replica() {
    let (_, days) = three_days().await;
    let erasure = Selection::Named([(name(1), vec![days[0]..days[2]])].into());
    for selection in [erasure, expiry(Hour(days[0].0 + 1), &[]), expiry(days[2], &["app 1"])] {
        let (mut world, _) = three_days().await;
        lose(&world.replicas[1], Bucket::Day(days[0]));
        assert!(is_needed(&world.replicas[1], &selection).await && !world.replicas[1].state.is_stuck());
        assert!(!is_needed(&world.replicas[1], &Selection::Prefix(String::new(), days[1]..days[2])).await);

        world.checkpoint(Some(selection), &[], NO_LIMITS);
        let damaged = &mut world.replicas[1];
        assert!(damaged.state.is_stuck());
        assert_eq!(damaged.state.shared.environment.tasks.failed().now_or_never(), None);

        damaged.state.mark_suspect().await;
        damaged.restart(Crash::Kill);
        world.log.feed(&world.replicas[1]);
        assert_eq!(world.replicas[1].state.verify().await.unwrap(), world.replicas[0].state.digest());
    }
}
