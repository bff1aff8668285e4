//! Nodes whose clocks are wrong or once were, and nodes that were off or asleep for long.

use crate::support::{
    Node, Nodes, event, eventually, hourmark, request, reserve_address, single, three, three_with, unpack,
};
use jiff::Timestamp;
use std::path::{Path, PathBuf};

const APPS: usize = 12;
const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// The present of the fixtures in `tests/data/golden`.
const FIXTURE_TIME: &str = "2200-01-02T05:30:00Z";

pub fn set_clock_ahead(node: &mut Node, seconds: i64) {
    fake_time(node, [("FAKETIME", format!("{seconds:+}"))]);
}

fn fake_time(node: &mut Node, settings: impl IntoIterator<Item = (&'static str, String)>) {
    let mut libraries =
        std::fs::read_dir("/usr/lib").unwrap().map(|entry| entry.unwrap().path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|path| path.exists()).expect("libfaketime is installed").display().to_string();
    node.variables = vec![("LD_PRELOAD", library), ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into())];
    node.variables.extend(settings);
}

/// A clock that several nodes share, and that can be set while they run.
struct SharedClock(PathBuf);

impl SharedClock {
    /// Gives the nodes this clock from their next start on.
    fn of(nodes: &mut [Node], directory: &Path) -> SharedClock {
        let clock = SharedClock(directory.join("faketime"));
        clock.set_ahead(0);
        for node in nodes {
            let file = ("FAKETIME_TIMESTAMP_FILE", clock.0.display().to_string());
            fake_time(node, [file, ("FAKETIME_NO_CACHE", "1".into())]);
        }
        clock
    }

    fn set_ahead(&self, seconds: i64) {
        let next = self.0.with_extension("next");
        std::fs::write(&next, format!("{seconds:+}\n")).unwrap();
        std::fs::rename(next, &self.0).unwrap();
    }
}

fn send(node: &Node, sequence: u64) {
    let now = Timestamp::now().to_string();
    let body: String = (0..APPS).map(|app| event(&format!("app-{app}"), &now, "1")).collect();
    assert_eq!(node.post_surely("test", sequence, &body).body["accepted"], APPS);
}

/// Stores events, and stops all nodes. The first node then gets the wrong clock.
fn prepare(mut cluster: Nodes) -> Nodes {
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes[0].run(0, "settings --retention 90d --yes");
    cluster.nodes[0].run(0, "settings --event-retention 7d --yes");
    send(&cluster.nodes[0], 0);
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));
    set_clock_ahead(&mut cluster.nodes[0], 365 * DAY);
    cluster
}

fn wait_for_warning(node: &Node, words: &str) {
    eventually(words, || {
        let status = hourmark(&["status", "-o", "table", "--server", &node.http]);
        String::from_utf8_lossy(&status.stdout).contains(words).then_some(())
    });
}

/// A change of the retention expires data immediately, by the time of the node that gets the request.
fn assert_nothing_expires(node: &Node) {
    eventually("the log line", || node.told().contains("expiry is held back").then_some(()));
    send(node, 1);
    node.run(0, "settings --retention 80d --yes");
    assert_eq!(node.query("/v1/top?last=400d")["total"]["count"], 2 * APPS);
    assert_eq!(node.run(0, "events").lines().count(), 2 * APPS);
}

#[test]
fn one_wrong_clock_expires_nothing_while_the_third_node_is_down() {
    let mut cluster = prepare(three());
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    wait_for_warning(&cluster.nodes[1], "no majority of the nodes confirms");
    assert_nothing_expires(&cluster.nodes[0]);
    cluster.nodes[2].start();
    wait_for_warning(&cluster.nodes[1], "most other clocks show");
}

#[test]
fn a_single_node_waits_after_a_jump_until_its_operator_trusts_the_clock() {
    let mut cluster = prepare(single(&[]));
    let node = &mut cluster.nodes[0];
    node.start();
    wait_for_warning(node, "its clock has jumped");
    assert_nothing_expires(node);

    node.signal("TERM");
    std::fs::remove_file(cluster.directory.path().join("n1/clock")).unwrap();
    node.start();
    eventually("the expiry", || (node.query("/v1/apps")["apps"] == serde_json::json!([])).then_some(()));
}

/// Sends a body that is deduplicated by its content until it is acknowledged, and returns how many of its events were new.
fn send_body(node: &Node, body: &str) -> u64 {
    let headers = [("content-type", "application/x-ndjson")];
    let post = || request(&node.http, "POST", "/v1/events?deduplicate=true", &headers, body.as_bytes());
    eventually("an ack", || post().filter(|response| response.status == 200)).body["accepted"].as_u64().unwrap()
}

/// Returns one body for each of many apps, so that they reach all partitions.
fn bodies() -> Vec<String> {
    let now = Timestamp::now().to_string();
    (0..2 * APPS).map(|app| event(&format!("app-{app}"), &now, "1")).collect()
}

/// Retries all bodies at the same time, and returns how many events were new. `meanwhile` runs beside the retries.
fn retry_all(node: &Node, bodies: &[String], meanwhile: impl FnOnce()) -> u64 {
    std::thread::scope(|scope| {
        let retries: Vec<_> = bodies.iter().map(|body| scope.spawn(|| send_body(node, body))).collect();
        meanwhile();
        retries.into_iter().map(|retry| retry.join().unwrap()).sum()
    })
}

#[test]
fn retries_count_once_if_a_node_with_a_wrong_clock_starts_first() {
    let mut cluster = three_with(&["--partitions", "12"]);
    cluster.nodes[0].wait_for_breakdowns();
    let bodies = bodies();
    assert_eq!(retry_all(&cluster.nodes[0], &bodies, || {}), bodies.len() as u64);
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));

    let [first, second, third] = &mut cluster.nodes[..] else { unreachable!() };
    set_clock_ahead(first, 2 * DAY);
    first.start();
    let start_others = || {
        eventually("waiting retries", || first.metric("ingest_in_flight_bytes").filter(|count| *count > 0.0));
        second.start();
        third.start();
    };
    assert_eq!(retry_all(first, &bodies, start_others), 0);
}

#[test]
fn retries_count_once_on_a_single_node_whose_clock_is_wrong_for_one_start() {
    let mut cluster = single(&[]);
    let node = &mut cluster.nodes[0];
    node.wait_for_breakdowns();
    let bodies = bodies();
    assert_eq!(retry_all(node, &bodies, || {}), bodies.len() as u64);
    for seconds in [365 * DAY, 0] {
        node.signal("TERM");
        set_clock_ahead(node, seconds);
        node.start();
        assert_eq!(retry_all(node, &bodies, || {}), 0, "{seconds} s ahead");
        if seconds > 0 {
            eventually("the log line", || node.told().contains("expiry is held back").then_some(()));
        }
    }
    wait_for_correction(node);
}

fn wait_for_correction(node: &Node) {
    eventually("the correction", || {
        let warnings = node.query("/v1/cluster/warnings").to_string();
        (!warnings.contains("log_clock_ahead")).then_some(())
    });
}

/// Asserts that a node still recognizes the requests of the fixture in `directory`.
fn assert_retries_count_once(node: &Node, directory: &Path) {
    let read = |name| std::fs::read_to_string(directory.join(name)).unwrap();
    assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["duplicate"], 100);
    assert_eq!(send_body(node, &read("body.ndjson")), 0);
}

/// Asserts that the hour of an event with the present time is open.
fn assert_present_is_open(node: &Node, now: Timestamp) {
    node.post_surely("present", 0, &event("present", &now.to_string(), "1"));
    let hour = node.query(&format!("/v1/apps/present/hours/{}", &now.to_string()[..13]));
    assert_eq!((hour["state"].as_str(), hour["late"].as_u64()), (Some("open"), Some(0)), "{hour}");
}

#[test]
fn a_log_whose_clock_is_a_year_ahead_recovers_without_counting_a_retry_twice() {
    let directory = unpack("0.5.0-future");
    let mut node = Node::moved(&directory.path().join("data"));
    let then: Timestamp = FIXTURE_TIME.parse().unwrap();
    let ahead = then.as_second() - Timestamp::now().as_second();
    let restart_after = |node: &mut Node, hours: i64| {
        node.signal("TERM");
        set_clock_ahead(node, ahead + hours * HOUR);
        node.start();
    };

    // The node corrects nothing while it distrusts its own clock, here because its file is damaged.
    set_clock_ahead(&mut node, ahead);
    std::fs::write(directory.path().join("data/clock"), "damaged").unwrap();
    node.start();
    wait_for_warning(&node, "its log's clock shows 2201");
    assert_retries_count_once(&node, directory.path());
    node.signal("TERM");
    std::fs::remove_file(directory.path().join("data/clock")).unwrap();
    node.start();

    restart_after(&mut node, 2);
    wait_for_correction(&node);
    assert_retries_count_once(&node, directory.path());
    assert_eq!(node.run(0, "events").lines().count(), 101);
    assert_present_is_open(&node, then + jiff::SignedDuration::from_hours(2));

    restart_after(&mut node, 22);
    eventually("the expiry", || node.run(0, "events").is_empty().then_some(()));
    assert_retries_count_once(&node, directory.path());

    restart_after(&mut node, 42);
    eventually("the idle producer", || (node.metric("store_producers") == Some(1.0)).then_some(()));
    assert_eq!(node.query("/v1/apps/shop/summary")["count"], 102);
}

#[test]
fn a_restored_log_whose_clock_is_ahead_is_corrected_by_a_majority() {
    let directory = unpack("0.5.0-future");
    let cluster = three();
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, &format!("restore {}", directory.path().join("backup").display()));
    cluster.wait_identical();
    cluster.nodes.iter().for_each(wait_for_correction);
    assert_retries_count_once(node, directory.path());
    assert_present_is_open(node, Timestamp::now());
}

/// Sends an event with this time to every partition, and waits until a checkpoint has consumed it, and so every earlier clock mark.
fn settle(cluster: &Nodes, ahead_seconds: i64, sequence: u64) {
    let time = (Timestamp::now() + jiff::SignedDuration::from_secs(ahead_seconds)).to_string();
    let body: String = (0..APPS).map(|app| event(&format!("probe-{app}"), &time, "1")).collect();
    cluster.nodes[0].post_surely("probe", sequence, &body);
    cluster.wait_identical();
}

/// Restarts the nodes, of which the first `wrong` have clocks that are behind by each of these errors in turn, and then right.
fn assert_clocks_behind_shorten_nothing(mut cluster: Nodes, wrong: usize, errors: &[i64]) {
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes[0].run(0, "settings --event-retention 6h --yes");
    let bodies = bodies();
    assert_eq!(retry_all(&cluster.nodes[0], &bodies, || {}), bodies.len() as u64);
    let began = Timestamp::now() - jiff::SignedDuration::from_mins(30);
    let retained = |node: &Node| node.run(0, "events --prefix app-").lines().count();
    cluster.wait_identical();
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));

    let clock = SharedClock::of(&mut cluster.nodes[..wrong], cluster.directory.path());
    clock.set_ahead(-errors[0]);
    cluster.nodes.iter_mut().for_each(Node::start);
    let state = cluster.directory.path().join("consumer.state");
    let mut consumed = 0;
    for (sequence, error) in (0..).zip(errors.iter().chain([&0])) {
        clock.set_ahead(-error);
        // No partition's time lies in the future any more, or it has just jumped towards the present.
        cluster.nodes.iter().for_each(|node| wait_for_time(node, -error));
        cluster.nodes.iter().for_each(wait_for_correction);
        settle(&cluster, -error, sequence);
        consumed += cluster.nodes[0].run(0, &format!("events --state {}", state.display())).lines().count();
    }

    // A change of the retention expires events immediately.
    let node = &cluster.nodes[0];
    node.run(0, "settings --event-retention 5h --yes");
    settle(&cluster, 0, 100);
    assert_eq!(retry_all(node, &bodies, || {}), 0);
    assert_eq!(retained(node), bodies.len());
    assert_eq!(consumed, bodies.len() + (errors.len() + 1) * APPS, "a consumer keeps its cursor");
    let since = node.query("/v1/events/retention")["since"].as_str().unwrap().parse::<Timestamp>().unwrap();
    assert!(since > began, "the arrival times are restored, but the events begin at {since}");
}

/// Waits until a node uses a time that is this far ahead, as the header `Date` shows.
fn wait_for_time(node: &Node, ahead_seconds: i64) {
    eventually("the node's time", || {
        let date = jiff::fmt::rfc2822::parse(node.get("/readyz")?.header("date")?).unwrap().timestamp();
        ((date.as_second() - Timestamp::now().as_second() - ahead_seconds).abs() < 600).then_some(())
    });
}

#[test]
fn two_of_three_clocks_that_are_days_behind_shorten_nothing() {
    assert_clocks_behind_shorten_nothing(three(), 2, &[3 * DAY]);
}

#[test]
fn three_clocks_that_are_repaired_in_two_steps_shorten_nothing() {
    assert_clocks_behind_shorten_nothing(three(), 3, &[400 * DAY, 7 * HOUR]);
}

#[test]
fn a_single_clock_that_stays_behind_for_hours_shortens_nothing() {
    assert_clocks_behind_shorten_nothing(single(&[]), 1, &[20 * HOUR, 18 * HOUR]);
}

#[test]
fn a_night_without_power_does_not_hide_the_repair_of_a_clock() {
    let mut cluster = single(&[]);
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes[0].run(0, "settings --event-retention 6h --yes");
    settle(&cluster, 0, 0);
    // The clock falls behind by seven hours, stays so during a night of eight hours, and is repaired.
    for (sequence, hours) in (1..).zip([-7, 1, 8]) {
        let node = &mut cluster.nodes[0];
        node.signal("TERM");
        set_clock_ahead(node, hours * HOUR);
        node.start();
        wait_for_correction(node);
        settle(&cluster, hours * HOUR, sequence);
    }
    let node = &cluster.nodes[0];
    node.run(0, "settings --event-retention 5h --yes");
    settle(&cluster, 8 * HOUR, 4);
    assert_eq!(node.run(0, "events").lines().count(), 5 * APPS);
}

#[test]
fn the_only_voter_accepts_writes_after_nights_without_its_leftover_member() {
    let mut cluster = single(&[]);
    let unreachable = reserve_address();
    let extra = ["--advertise-cluster-addr", unreachable.as_str()];
    let mut second = Node::new(cluster.directory.path(), "n2", Some(&cluster.nodes[0].cluster), &extra);
    let node = &mut cluster.nodes[0];
    node.wait_for_breakdowns();
    second.launch();
    eventually("the member", || (node.query("/v1/cluster")["nodes"].as_array()?.len() == 2).then_some(()));
    second.signal("KILL");

    for (sequence, hours) in (0..).zip([14, 28, 100]) {
        node.signal("TERM");
        set_clock_ahead(node, hours * HOUR);
        node.start();
        eventually("a ready node", || node.get("/readyz").filter(|probe| probe.status == 200));
        let headers = [("hourmark-producer", "test"), ("hourmark-sequence", &sequence.to_string())];
        let response = node.post(&headers, event("shop", &Timestamp::now().to_string(), "1")).unwrap();
        assert_ne!(response.refusal(), (503, "clock_skew"), "after {hours} hours");
        send(node, 100 + sequence);
    }
}

#[test]
fn events_keep_their_minutes_directly_after_a_sleep_of_all_nodes() {
    let mut cluster = three();
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));
    let clock = SharedClock::of(&mut cluster.nodes, cluster.directory.path());
    cluster.nodes.iter_mut().for_each(Node::start);
    for (sequence, hours) in (0..).zip([8, 16, 64]) {
        cluster.wait_whole(3);
        clock.set_ahead(hours * HOUR);
        let time = (Timestamp::now() + jiff::SignedDuration::from_hours(hours)).to_string();
        let node = &cluster.nodes[sequence as usize];
        assert_eq!(node.post_surely("test", sequence, &event("shop", &time, "1")).body["accepted"], 1);
        let series = node.query(&format!("/v1/series?app_id=shop&step=1m&from={}", &time[..13]));
        let counts = series["points"].as_array().unwrap().iter().filter_map(|point| point["count"].as_u64());
        assert_eq!(counts.sum::<u64>(), 1, "after {hours} hours");
    }
}
