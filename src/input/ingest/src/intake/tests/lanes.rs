//! Live and bulk writes that arrive at the same node, while the leader holds bulk appends.

use super::*;
use crate::SEQUENCE_SPAN_MAX;
use cluster_base::LIVE_BYTES_MAX;

/// Events of one app in partition 3, which differ from those of every other `number`.
fn request(number: u64, events: u64) -> String {
    let app = app_at(3);
    (0..events).map(|event| line(&app, NOON_MS - number * 2000 - event)).collect()
}

#[tokio::test(start_paused = true)]
async fn live_writes_overtake_a_held_import_and_each_event_counts_once() {
    let site = Site::new();
    site.log.holds_bulk.send_replace(true);
    let import = join_all((0..20).map(async |number| {
        // Each request gets an entry of its own, until no more may be in flight.
        tokio::time::sleep(Duration::from_millis(25 * number)).await;
        site.send_as(&request(number, 1001), Some(("import", number))).await.unwrap().accepted
    }));
    // More entries than replicas remember of one sender.
    let live_writes = 2 * SEQUENCE_SPAN_MAX;
    let live = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let start = Instant::now();
        for number in 0..live_writes {
            site.send(&request(20 + number, 1)).await.unwrap();
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
        assert_eq!(site.log.events().len() as u64, live_writes, "the import is still held");
        site.log.partition(3, |partition| partition.faults.extend([Fault::Lost; 5]));
        site.log.holds_bulk.send_replace(false);
    };
    let (accepted, ()) = tokio::join!(import, live);
    assert_eq!(accepted, [1001; 20]);
    assert_eq!(site.log.events().len() as u64, 20 * 1001 + live_writes);
    assert_eq!(site.times_counted(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_request_is_bulk_by_its_events_in_all_partitions() {
    let site = Site::new();
    site.log.holds_bulk.send_replace(true);
    assert!(matches!(site.send(&lines(1001)).await, Err(Error::Append(AppendError::Unavailable(_)))));
    assert_eq!(site.log.appends(), 0);
    assert_eq!(site.send(&lines(1000)).await.unwrap().accepted, 1000);
}

#[tokio::test(start_paused = true)]
async fn live_entries_stay_below_the_size_that_the_leader_takes_for_bulk() {
    let site = Site::new();
    site.log.latency_us.store(100_000, std::sync::atomic::Ordering::Relaxed);
    join_all((0..400).map(async |number| site.send(&request(number, 250)).await.unwrap())).await;
    let largest = site.log.partition(3, |partition| partition.appends.iter().map(|(_, entry)| entry.len()).max());
    assert!((LIVE_BYTES_MAX / 4..LIVE_BYTES_MAX).contains(&largest.unwrap()), "{largest:?}");
    assert_eq!(Lane::of(1, LIVE_BYTES_MAX / 2), Lane::Bulk, "few events can have long names");
}
