//! Reads generated scrapes through the real queries, and compares the points with what the processes have served.

mod server;

use crate::api::Api;
use crate::point::Point;
use crate::range::{self, Size};
use crate::rules::{Doubt, complete_until};
use hourmark_model::format::PrometheusSelection;
use proptest::prelude::*;
use server::{BEGIN_MS, INTERVAL_MS, Process, Server};
use std::sync::Arc;

/// Returns the points of all scrapes, read in ranges that end at these times.
fn read(server: &Server, borders_ms: &[u64], samples_max: usize) -> Vec<Point> {
    let work = async {
        let transport = Arc::new(Server { samples_max, ..server.clone() });
        let api = Api::new(transport, &hourmark_ingest_testing::environment().tasks, PrometheusSelection::default());
        let mut size = Size::default();
        let mut points = Vec::new();
        let mut start_ms = BEGIN_MS;
        for border_ms in borders_ms.iter().map(|ms| BEGIN_MS + ms).chain([server.end_ms()]) {
            let mut end_ms = border_ms;
            while start_ms < border_ms {
                if let Some(read) = range::read(&api, &(start_ms..end_ms), &mut size).await.unwrap() {
                    points.extend(read);
                    start_ms = end_ms;
                }
                end_ms = border_ms.min(start_ms + size.range_ms);
            }
        }
        points.sort_by_key(|point| (point.offset, point.target.clone(), point.difference.series.clone()));
        points
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Returns the requests that count, the errors among them, and the reasons for skipping others.
fn totals(server: &Server) -> (u64, u64, Vec<Doubt>) {
    let points = read(server, &[], usize::MAX);
    let counted = || points.iter().map(|point| &point.difference).filter(|difference| difference.doubt.is_none());
    let errors = counted().filter(|difference| difference.series.labels.get("status") == "500");
    let mut doubts = Vec::from_iter(points.iter().filter_map(|point| point.difference.doubt));
    doubts.dedup();
    (counted().map(|one| one.requests.count()).sum(), errors.map(|one| one.requests.count()).sum(), doubts)
}

/// Plays a script for one process. `200*5` serves five requests with that status, and `.` is a scrape.
fn play(script: &str) -> Server {
    let mut server = Server::default();
    let mut process = Process::new("cart:80");
    for word in script.split_whitespace() {
        match word {
            "." => server.scrape(&mut process),
            "missed" => server.miss(&mut process),
            "partial" => server.scrape_without(&mut process, "500"),
            "restart" => process.restart(),
            "sidecar-restart" => process.start_ms = Some(process.now_ms),
            "old" => process.start_ms = Some(BEGIN_MS - 3_600_000),
            "no-start" => process.start_ms = None,
            "outage" => process.now_ms += 400_000,
            "day-off" => process.now_ms += 86_400_000,
            "slow" => process.bucket = 1,
            _ if let Some(targets) = word.strip_prefix("targets:") => process.targets = targets.to_owned(),
            _ if let Some(route) = word.strip_prefix("rename:") => route.clone_into(&mut process.route),
            _ => {
                let (status, count) = word.split_once('*').unwrap();
                process.serve(status, count.parse().unwrap());
            }
        }
    }
    server
}

#[test]
fn each_request_counts_once() {
    for (story, script, requests, errors) in [
        ("a first error", "200*900 . 200*9 500*1 . 500*1 .", 911, 2),
        ("a restart", "200*900 500*2 . restart 200*30 . 500*1 .", 933, 3),
        ("one without a start time", "no-start 200*90 500*2 . 200*900 . restart 200*30 . 500*3 .", 1025, 5),
        ("one that higher counts hide", "200*10 500*2 . restart 200*150 500*3 .", 165, 5),
        ("one that only a bucket shows", "200*100 . restart slow 200*120 .", 220, 0),
        ("the restart of a sidecar", "200*900 . sidecar-restart 200*10 .", 910, 0),
        ("missed scrapes", "200*500 . 200*5 missed 500*1 missed 200*5 .", 511, 1),
        ("an outage of Prometheus", "200*500 . outage 200*800 500*1 . 200*1 .", 1302, 1),
        ("a long one", "200*50 . day-off 200*10 .", 60, 0),
        ("a scrape that lacks a series", "200*5 500*300 . 500*1 partial 200*1 500*1 .", 308, 302),
        ("a new label", "200*500 . targets:job=a,zone=eu 200*5 . 200*5 . . . . . . . .", 510, 0),
        ("a renamed job", "200*500 . targets:job=b 200*5 . 200*5 . 200*5 . 200*5 . . . . . .", 520, 0),
        (
            "a restart that the masked job sees first",
            "targets:job=b;job=a 200*9 . 200*170 . . restart 200*11 . .",
            190,
            0,
        ),
        ("two jobs", "targets:job=b;job=a 200*500 . 200*5 500*1 . 200*5 .", 511, 1),
        (
            "two replicas, of which one stops",
            "no-start targets:job=a,replica=1;job=a,replica=2 200*50 . 200*500 . targets:job=a,replica=2 200*5 . . 200*5 . . .",
            560,
            0,
        ),
    ] {
        assert_eq!(totals(&play(script)), (requests, errors, vec![]), "{story}");
    }
}

#[test]
fn a_lifetime_is_skipped_rather_than_counted_again() {
    for (script, requests, doubt) in [
        ("old 200*5000 . 200*7 .", 7, Doubt::FirstScrape),
        ("no-start 200*5000 . 200*7 .", 7, Doubt::FirstScrape),
        ("200*5000 . rename:/basket . 200*7 .", 5007, Doubt::NewSeries),
        ("no-start 200*100 . restart 200*80 . 200*7 .", 107, Doubt::Fallen),
    ] {
        assert_eq!(totals(&play(script)), (requests, 0, vec![doubt]), "{script}");
    }
}

#[test]
fn a_range_ends_before_the_slowest_target_that_is_still_scraped() {
    assert_eq!(complete_until(&[600_000, 570_000, 100_000]), Some(555_000));
    assert_eq!(complete_until(&[]), None);
}

/// What can happen to a process before a scrape.
#[derive(Debug, Clone)]
enum Action {
    Serve(&'static str, u64),
    Restart,
    Miss,
    Lose(&'static str),
    Pause(u64),
    Targets(&'static str),
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let status = || prop::sample::select(&["200", "404", "500"][..]);
    let targets = ["job=a", "job=b", "job=a;job=b", "job=a,zone=eu", "job=a,replica=1;job=a,replica=2"];
    let action = prop_oneof![
        12 => (status(), 1..150u64).prop_map(|(status, count)| Action::Serve(status, count)),
        1 => Just(Action::Restart),
        1 => Just(Action::Miss),
        1 => status().prop_map(Action::Lose),
        1 => (1..40u64).prop_map(Action::Pause),
        1 => prop::sample::select(targets.to_vec()).prop_map(Action::Targets),
    ];
    prop::collection::vec(action, 1..25)
}

/// Returns the server, and the requests that its processes have served.
fn world(processes: &[(bool, Vec<Action>)]) -> (Server, u64) {
    let mut server = Server::default();
    let mut served = 0;
    for (number, (has_start, actions)) in processes.iter().enumerate() {
        let mut process = Process::new(&format!("10.0.0.{number}:80"));
        process.start_ms.take_if(|_| !has_start);
        for action in actions {
            match *action {
                Action::Serve(status, count) => {
                    process.serve(status, count);
                    served += count;
                }
                Action::Restart => process.restart(),
                Action::Miss => server.miss(&mut process),
                Action::Lose(status) => server.scrape_without(&mut process, status),
                Action::Pause(intervals) => process.now_ms += intervals * INTERVAL_MS,
                Action::Targets(targets) => targets.clone_into(&mut process.targets),
            }
            server.scrape(&mut process);
        }
    }
    (server, served)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn points_depend_neither_on_the_borders_of_ranges_nor_on_pages(
        processes in prop::collection::vec((any::<bool>(), actions()), 1..4),
        // Some borders are exactly at a scrape.
        borders in prop::collection::btree_set((1..60u64, 0..2u64), 0..8),
        samples_max in 60..400usize,
    ) {
        let (server, _) = world(&processes);
        let borders_ms = Vec::from_iter(borders.into_iter().map(|(intervals, ms)| intervals * INTERVAL_MS + ms));
        prop_assert_eq!(read(&server, &borders_ms, samples_max), read(&server, &[], usize::MAX));
    }

    #[test]
    fn no_more_counts_than_a_process_with_a_start_time_has_served(actions in actions()) {
        let (server, served) = world(&[(true, actions)]);
        prop_assert!(totals(&server).0 <= served);
    }
}
