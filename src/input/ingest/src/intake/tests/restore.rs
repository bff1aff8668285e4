//! Retries of requests that a restored backup has in some of its partitions.

use super::*;
use hourmark_model::domain::{Coverage, KafkaSequence};
use std::collections::BTreeSet;

const APPS: u64 = 24;

/// The coverage of the partitions whose bits are set. There must be one.
fn coverage(subset: u16, partitions: u16) -> Coverage {
    let copies = (0..partitions).filter(|partition| subset & (1 << *partition) != 0);
    copies.map(|partition| Coverage::of(partition, partitions)).reduce(Coverage::union).unwrap()
}

fn counted_apps(site: &Site) -> BTreeSet<String> {
    assert!(site.times_counted().iter().all(|times| *times == 1));
    site.log.events().into_keys().map(|(app, ..)| app).collect()
}

#[tokio::test(start_paused = true)]
async fn a_retry_counts_exactly_the_events_that_the_backups_lack() {
    for producer in [ProducerId::new("p").unwrap(), ProducerId::of_bodies(), ProducerId::of_kafka(1, 0, 2, 3)] {
        for subset in 1..16 {
            let site = Site::new();
            let body = lines(APPS);
            let identity = |attempt: u32| {
                let run = if producer.is_of_kafka() { attempt } else { 0 };
                Some((producer.as_str(), Sequence::from(KafkaSequence { first: 9, run }).0))
            };
            site.send_as(&body, identity(0)).await.unwrap();
            let mut missing = counted_apps(&site);
            for (subset, partitions) in [(subset, 4), (1 + subset % 7, 3)] {
                site.log.restore(coverage(subset, partitions));
                missing.retain(|app| subset & (1 << (slot_of(app) % partitions)) == 0);
                for (attempt, accepted) in [(1, missing.len() as u64), (2, 0)] {
                    let receipt = site.send_as(&body, identity(attempt)).await.unwrap();
                    assert_eq!((receipt.accepted, receipt.duplicate), (accepted, APPS - accepted));
                    assert!(receipt.token.offsets().all(|(_, offset)| Coverage::from_offset(offset.0).is_none()));
                    assert_eq!(counted_apps(&site), missing);
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_remainder_has_the_time_limits_of_the_first_attempt() {
    let log = Arc::<FakeLog>::default();
    let body = line(&app_at(1), NOON_MS) + &line(&app_at(1), NOON_MS + 120_000);
    Site::ahead(&log, 1).send_as(&body, Some(("p", 1))).await.unwrap();
    log.restore(Coverage::of(0, PARTITIONS));
    let receipt = Site::ahead(&log, 5).send_as(&body, Some(("p", 1))).await.unwrap();
    assert_eq!((receipt.accepted, receipt.rejections.listed), (1, vec![(2, Reason::TimestampInFuture)]));
}

#[tokio::test(start_paused = true)]
async fn a_retry_is_too_old_if_the_original_had_too_many_partitions_for_a_coverage() {
    let site = Site::new();
    site.send_as(&lines(APPS), Some(("p", 1))).await.unwrap();
    site.log.restore(Coverage::of(0, 64));
    assert!(matches!(site.send_as(&lines(APPS), Some(("p", 1))).await, Err(Error::SequenceExpired)));
    assert!(site.log.events().is_empty());
}
