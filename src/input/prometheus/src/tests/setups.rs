//! The setups in production whose views of the samples are late, partial, mixed or deduplicated.

use super::generator::view::View;
use super::node::{self, Counted};
use super::scene::{
    BEGIN_MS, INTERVAL_MS, MINUTE_MS, PUNCTUAL, Pod, SINCE_MS, Scene, Worker, assert_bounded, labels, server,
};
use std::time::Duration;
use tokio::time::sleep;

const ONE_SERVER: View = View::Replica(0);

/// Returns three pods of one app.
fn pods(start_ms: Option<u64>) -> Vec<Pod> {
    let targets = ["job=cart,instance=a:80", "job=cart,instance=b:80", "job=cart,instance=c:80"];
    targets.into_iter().zip(1..).map(|(target, rate)| Pod::new(target, Worker::new(start_ms, 7 * rate, 1))).collect()
}

fn with_and_without_start_times() -> [Scene; 2] {
    [Some(BEGIN_MS), None].map(|start_ms| Scene::steady(pods(start_ms), PUNCTUAL))
}

#[test]
fn one_healthy_server_counts_exactly() {
    with_and_without_start_times().iter().for_each(|scene| scene.assert_exact(ONE_SERVER));
}

#[test]
fn two_replicas_behind_one_address_count_exactly() {
    with_and_without_start_times().iter().for_each(|scene| scene.assert_exact(View::Either));
}

#[test]
fn two_replicas_with_a_label_count_once() {
    with_and_without_start_times().iter().for_each(|scene| scene.assert_exact(View::Both));
}

#[test]
fn series_that_are_split_over_receivers_count_exactly() {
    for scene in with_and_without_start_times() {
        scene.assert_exact(View::Receivers { count: 3, copies: 1 });
        scene.assert_exact(View::Receivers { count: 6, copies: 3 });
    }
}

#[test]
fn series_that_all_receivers_have_count_once() {
    for scene in with_and_without_start_times() {
        scene.assert_exact(View::Receivers { count: 3, copies: 3 });
    }
}

#[test]
fn the_thinned_samples_of_two_scrapers_count_once() {
    for scene in with_and_without_start_times() {
        scene.assert_exact(View::Thinned { interval_ms: INTERVAL_MS });
    }
}

#[test]
fn samples_that_arrive_after_their_up_count() {
    let scene = Scene::steady(pods(Some(BEGIN_MS)), &|round, series| {
        Some(if (10..35).contains(&round) && series["__name__"].ends_with("_sum") { MINUTE_MS } else { 0 })
    });
    scene.assert_exact(ONE_SERVER);
}

#[test]
fn the_late_backlog_of_one_sender_counts() {
    for minutes in [1, 4, 7] {
        let outage = 8..8 + 4 * minutes;
        let scene = Scene::steady(pods(Some(BEGIN_MS)), &|round, series| {
            Some(if outage.contains(&round) && series["instance"] == "c:80" {
                (outage.end - round) * INTERVAL_MS
            } else {
                0
            })
        });
        scene.assert_exact(ONE_SERVER);
    }
}

/// Returns what two sources count. The first is added at the beginning, and the second at `added_ms`.
fn read_both(sources: [(&Scene, View); 2], added_ms: u64) -> Counted {
    node::run(BEGIN_MS, async |node| {
        let mut running = Vec::new();
        for ((scene, view), time_ms) in sources.into_iter().zip([BEGIN_MS, added_ms]) {
            node.wait_until(time_ms).await;
            running.push(node.add(&scene.samples, server(view), SINCE_MS));
        }
        node.wait_until(sources[0].0.end_ms).await;
        running.iter().for_each(node::Source::assert_healthy);
        node.total()
    })
}

#[test]
fn two_regions_with_their_own_servers_add_up() {
    let first = Scene::steady(pods(Some(BEGIN_MS)), PUNCTUAL);
    // Two private networks can have the same addresses.
    for target in ["job=cart,instance=d:80", "job=cart,instance=a:80"] {
        let second = Scene::steady(vec![Pod::new(target, Worker::new(Some(BEGIN_MS - 20_000), 0, 45))], PUNCTUAL);
        let served = [0, 1].map(|place| first.served[place] + second.served[place]);
        for added_ms in [BEGIN_MS, BEGIN_MS + 7 * MINUTE_MS] {
            let counted = read_both([(&first, ONE_SERVER), (&second, ONE_SERVER)], added_ms);
            assert_eq!(counted, Counted::exactly(served), "{target}, added after {} ms", added_ms - BEGIN_MS);
        }
    }
}

#[test]
fn a_source_for_each_replica_counts_each_request_once() {
    for scene in with_and_without_start_times() {
        for added_ms in [BEGIN_MS, BEGIN_MS + 7 * MINUTE_MS] {
            let counted = read_both([(&scene, View::Replica(0)), (&scene, View::Replica(1))], added_ms);
            assert_eq!(counted, Counted::exactly(scene.served), "added after {} ms", added_ms - BEGIN_MS);
        }
    }
}

/// Returns three workers of one app, of which one always fails, and another app. All have the name of their host as `instance`.
fn on_one_host(starts_apart_ms: u64) -> Scene {
    let worker =
        |number: u64, successes, errors| Worker::new(Some(BEGIN_MS + number * starts_apart_ms), successes, errors);
    let pods = vec![
        Pod::new("job=cart,instance=host,port=1", worker(0, 12, 0)),
        Pod::new("job=cart,instance=host,port=2", worker(1, 11, 0)),
        Pod::new("job=cart,instance=host,port=3", worker(2, 0, 12)),
        Pod::new("job=search,instance=host", worker(3, 13, 0)),
    ];
    Scene::steady(pods, PUNCTUAL)
}

#[test]
fn processes_that_share_an_instance_and_start_within_a_second_add_up() {
    on_one_host(250).assert_exact(ONE_SERVER);
}

#[test]
fn processes_that_share_an_instance_and_their_start_time_add_up() {
    on_one_host(0).assert_exact(ONE_SERVER);
}

fn behind_one_address(starts_ms: &[Option<u64>]) -> Scene {
    // No sample could tell two workers apart whose counts are equal.
    let workers = starts_ms.iter().zip([40, 9, 25, 31]).map(|(start_ms, rate)| Worker::new(*start_ms, rate, rate / 4));
    Scene::steady(vec![Pod { target: labels("job=cart,instance=a:80"), workers: workers.collect() }], PUNCTUAL)
}

#[test]
fn processes_of_different_ages_behind_one_address_count_exactly() {
    behind_one_address(&[Some(BEGIN_MS), Some(BEGIN_MS + 2 * MINUTE_MS)]).assert_exact(ONE_SERVER);
}

#[test]
fn workers_that_look_alike_behind_one_address_count_less_and_record_the_loss() {
    for (start_ms, workers) in [(Some(BEGIN_MS), 2), (Some(BEGIN_MS), 4), (None, 2), (None, 4)] {
        let scene = behind_one_address(&vec![start_ms; workers]);
        for counted in scene.read_at_any_time(ONE_SERVER) {
            assert_bounded(counted, scene.served, &format!("{workers} workers that start at {start_ms:?}"));
        }
    }
}

#[test]
fn a_source_that_is_removed_during_its_import_and_added_again_leaves_no_hole() {
    let pod = Pod::new("job=cart,instance=a:80", Worker::new(Some(BEGIN_MS), 9, 1));
    let scene = Scene::lasting(4 * 130, vec![pod], PUNCTUAL);
    for pause_ms in [0, 5 * MINUTE_MS] {
        let counted = node::run(BEGIN_MS + 120 * MINUTE_MS, async |node| {
            let source = node.add(&scene.samples, server(ONE_SERVER), SINCE_MS);
            while source.history_percent() < 10 {
                sleep(Duration::from_millis(50)).await;
            }
            assert!(source.history_percent() < 50);
            node.remove(source).await;
            sleep(Duration::from_millis(pause_ms)).await;
            let source = node.add(&scene.samples, server(ONE_SERVER), SINCE_MS);
            node.wait_until(scene.end_ms).await;
            source.assert_healthy();
            node.total()
        });
        assert_eq!(counted, Counted::exactly(scene.served), "after a pause of {pause_ms} ms");
    }
}

#[test]
fn requests_from_before_the_history_neither_count_nor_are_lost() {
    // The processes have 16 and 160 requests for each minute.
    for rate in [1, 19] {
        let scene =
            Scene::steady(vec![Pod::new("job=cart,instance=a:80", Worker::new(Some(BEGIN_MS), rate, 1))], PUNCTUAL);
        for (since_minutes, added_minutes) in [(3, 3), (3, 8), (6, 6), (6, 9)] {
            let counted = node::run(BEGIN_MS + added_minutes * MINUTE_MS, async |node| {
                node.add(&scene.samples, server(View::Replica(1)), BEGIN_MS + since_minutes * MINUTE_MS);
                node.wait_until(scene.end_ms).await;
                node.total()
            });
            // The requests of the first scrape are spread over an interval that begins before the history.
            let [after, _] = scene.served.map(|all| all * (10 - since_minutes) / 10);
            let Counted { requests: [count, _], lost } = counted;
            let is_right = (after - 2 * (rate + 1)..=after).contains(&count) && lost == 0;
            assert!(is_right, "{counted:?} of {after} from minute {since_minutes}, added at {added_minutes}");
        }
    }
}
