//! Tables with a capacity, which shorten windows instead of rejecting senders.

use super::*;
use hourmark_model::domain::SEQUENCES_KEPT;
use hourmark_model::format::ProducerCapacity;

fn log(remembered_max: u64, capacity: Option<u64>) -> Log {
    let mut identities = Identities::new(Limits { remembered_max, ..Limits::default() });
    capacity.inspect(|capacity| identities.raise_capacity(0, ProducerCapacity(*capacity)));
    Log { identities, ..Log::new() }
}

#[test]
fn the_oldest_sequences_go_first_and_each_producer_keeps_its_newest() {
    let mut log = log(1000, Some(4 * PRODUCER_WEIGHT + 60));
    for (producer, count) in [("old", 20), ("middle", 20), ("new", 35)] {
        (0..count).for_each(|sequence| assert_eq!(log.send(producer, sequence, 0), Accepted));
    }
    assert_eq!([log.send("old", 11, 0), log.send("old", 12, 0)], [Expired, repeat(13)]);
    assert_eq!([log.send("middle", 2, 0), log.send("middle", 3, 0)], [Expired, repeat(24)]);
    assert_eq!(log.send("new", 0, 0), repeat(41));
}

#[test]
fn only_the_number_of_recent_producers_rejects_a_new_one() {
    let mut log = log(4 * PRODUCER_WEIGHT, Some(0));
    assert_eq!(["a", "b", "c", "d"].map(|pod| log.send(pod, 0, 0)), [Accepted, Accepted, Accepted, TableFull]);
    assert!((1..500).all(|sequence| log.send("a", sequence, 0) == Accepted));
    log.now_ms += 25 * HOUR_MS;
    assert_eq!(log.send("d", 0, 0), Accepted);
}

#[test]
fn an_app_with_too_many_producers_does_not_lock_out_the_others() {
    let mut log = log(400 * PRODUCER_WEIGHT, Some(0));
    let start = |log: &mut Log, app: u64, workers: u64| {
        log.app = app;
        (0..workers).filter(|_| log.send(&format!("worker-{}", log.offset), 0, 0) == Accepted).count()
    };
    for day in 0..3 {
        log.mark(log.now_ms, log.now_ms, true);
        assert!((400..=450).contains(&start(&mut log, 1, 1000)), "day {day}");
        assert!((2..12).all(|app| start(&mut log, app, 3) == 3), "day {day}");
        assert_eq!(start(&mut log, 1, 1), 0);
        log.now_ms += 25 * HOUR_MS;
    }
}

#[test]
fn more_replicas_share_the_capacity_and_idle_producers_make_room_in_a_share() {
    let share = |replicas| capacity_share(ProducerCapacity(2000), replicas).0;
    assert_eq!([1, 3, 12, 1024].map(share), [2000, 2000, 500, 250]);
    let mut log = log(1000, Some(share(12)));
    (0..28).for_each(|pod| assert_eq!(log.send(&format!("pod-{pod}"), 0, 0), Accepted));
    log.now_ms += 25 * HOUR_MS;
    assert!((0..400).all(|sequence| log.send("busy", sequence, 0) == Accepted));
    assert_eq!(log.send("busy", 0, 0), repeat(29));
}

#[test]
fn the_windows_of_kafka_and_of_bodies_are_not_shortened() {
    let mut log = log(1000, Some(0));
    for _ in 0..2 {
        for number in 0..20 {
            log.produce(&mut run_from(number * 10), 10);
            log.send_body(number.into());
        }
        log.identities.finish_loading();
    }
    assert_eq!([log.produce(&mut run_from(0), 10), log.send_body(0)], [repeat(1), repeat(2)]);
}

/// The table is smaller than the real one, which is harder for the pods, and quicker to fill.
#[test]
fn pods_that_are_replaced_daily_are_never_rejected_and_no_retry_counts_twice() {
    let pods: u64 = if std::env::var_os("EXHAUSTIVE").is_some() { 10_000 } else { 200 };
    let (days, requests_per_day) = (5, 24);
    // The pods of three days are not idle, and the windows of two days are too large.
    let capacity = 75 * pods;
    let mut log = log(50 * pods, Some(capacity));
    let send = |log: &mut Log, day: u64, sequence: u64| -> Vec<DedupResult> {
        let requests = Vec::from_iter((0..pods).map(|pod| Some(identity(&format!("{day}-{pod}"), sequence, sequence))));
        requests
            .chunks(100)
            .flat_map(|parts| log.entry(7, log.offset, parts.to_vec()).results().parts.clone())
            .collect()
    };
    let mut expired = 0;
    for day in 0..days {
        for sequence in 0..requests_per_day {
            assert!(send(&mut log, day, sequence).iter().all(|result| *result == Accepted), "day {day}");
            assert!(log.identities.usage().size <= capacity);
            log.now_ms += HOUR_MS;
        }
        // A copy gets the retries, which would otherwise keep yesterday's pods from becoming idle.
        let mut copy = Log { identities: log.identities.untracked(), ..log };
        let kept = requests_per_day - SEQUENCES_KEPT;
        for (day, sequence) in (day.saturating_sub(1)..=day).flat_map(|day| [(day, 0), (day, kept)]) {
            for result in send(&mut copy, day, sequence) {
                assert!(
                    matches!(result, DedupResult::Duplicate { .. }) || (result == Expired && sequence < kept),
                    "{result:?}"
                );
                expired += u64::from(result == Expired);
            }
        }
    }
    assert!(expired >= pods, "the table was never full");
    assert!(log.identities.producers.window(b"0-0").is_none(), "idle pods must be forgotten");
}

proptest::proptest! {
    #[test]
    fn a_capacity_changes_nothing_until_older_releases_reject_a_request_and_a_restart_changes_nothing(
        requests in proptest::collection::vec((0..3_u8, 0..60_u64), 0..200),
    ) {
        let size = 64;
        let mut old = Some(log(size, None));
        let mut new = log(size, Some(2 * size + PRODUCER_WEIGHT));
        let mut restarted = log(size, Some(2 * size + PRODUCER_WEIGHT));
        let mut counted = std::collections::BTreeSet::new();
        for (pod, sequence) in requests {
            let send = |log: &mut Log| log.send(&pod.to_string(), sequence, 0);
            let result = send(&mut new);
            assert!(result != TableFull && (result != Accepted || counted.insert((pod, sequence))));
            match old.as_mut().map(send) {
                None | Some(TableFull) => old = None,
                Some(released) => assert_eq!(result, released),
            }
            restarted.identities.finish_loading();
            assert_eq!((send(&mut restarted), restarted.identities.digest()), (result, new.identities.digest()));
        }
    }
}
