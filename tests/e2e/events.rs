//! Retained events: their lines, cursors and archives, their erasure, and damage to their files.

use crate::support::{Node, Nodes, eventually, hourmark, is_on_disk, single, three_with};
use serde_json::{Value, json};
use std::fs;
use std::ops::Range;
use std::process::Command;

const QUICK: [&str; 4] = ["--write-out-interval", "1s", "--checkpoint-interval", "100ms"];

fn retaining(cluster: Nodes) -> Nodes {
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    cluster.nodes[0].run(0, "settings --event-retention 1h");
    cluster
}

/// Returns events with these response times. The odd ones have failed.
fn events(app: &str, numbers: Range<u64>) -> String {
    let line = |ms| {
        json!({
            "app_id": app, "timestamp": "2026-01-01T12:00:00Z", "response_time_ms": ms, "route": format!("/{app}-route{}", ms % 3),
            "error": ms % 2 == 1, "error_message": format!("{app}-message{}", ms % 3), "labels": {"version": ms % 4, "region": ms % 5},
        }).to_string() + "\n"
    };
    numbers.map(line).collect()
}

fn numbers(lines: &str) -> Vec<u64> {
    lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["response_time_ms"].as_u64().unwrap())
        .collect()
}

fn cursor(node: &Node) -> String {
    eventually("a cursor", || Some(node.get("/v1/events?from=latest")?.header("hourmark-next")?.to_owned()))
}

#[test]
fn every_field_survives_a_replay() {
    let unusual = r#"{"app_id":"a \"b\\/é","timestamp":"2026-01-01T00:00:00.000Z","response_time_ms":0}
{"app_id":"b","timestamp":"2026-01-01T23:59:59.999Z","response_time_ms":99999999999.999999,"route":"GET /v/2024/12345","status":503,"error":false}
{"app_id":"b","timestamp":"2026-01-02T09:08:07.060Z","response_time_ms":0.000001,"route":"(other)","status":0,"error":false,"weight":65535}
{"app_id":"c","timestamp":"2026-01-01T12:00:00.000Z","response_time_ms":100.05,"error":true,"labels":{"region":"\"eu\"","version":"1"},"trace_id":"A-1","error_message":"no \"stock\""}
"#;
    // These take several chunks of a response, and have more trace IDs than exemplars need.
    let many = (1..30_000).map(|ms| format!("{{\"app_id\":\"d\",\"timestamp\":\"2026-01-01T12:00:00.000Z\",\"response_time_ms\":{ms},\"trace_id\":\"{ms:08x}\"}}\n"));
    let body = unusual.to_owned() + &many.collect::<String>();
    let sorted = |text: &str| {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        lines.sort();
        lines
    };
    let [first, second] = [(); 2].map(|()| retaining(single(&QUICK)));
    let headers = [("content-type", "application/x-ndjson; routes=named")];
    let posted = crate::support::request(
        &first.nodes[0].http,
        "POST",
        "/v1/events?weight_field=weight",
        &headers,
        body.as_bytes(),
    );
    assert_eq!(posted.unwrap().status, 200);
    let file = first.directory.path().join("all.ndjson").display().to_string();
    first.nodes[0].run(0, &format!("events --output {file}"));
    second.nodes[0].run(0, &format!("send --replay {file}"));
    for copy in [fs::read_to_string(&file).unwrap(), second.nodes[0].run(0, "events")] {
        assert_eq!(copy.lines().count(), body.lines().count());
        sorted(&copy).into_iter().zip(sorted(&body)).for_each(|(found, sent)| assert_eq!(found, sent));
    }
    let repeated = hourmark(&["send", "--replay", &file, "--server", &second.nodes[0].http]);
    assert!(
        String::from_utf8_lossy(&repeated.stderr)
            .lines()
            .any(|line| line.contains("--again") && line.contains("--replay"))
    );
    assert_eq!(second.nodes[0].get("/v1/events?cursor=").unwrap().refusal(), (400, "bad_parameter"));
    let foreign = second.nodes[0].get(&format!("/v1/events?cursor={}", cursor(&first.nodes[0]))).unwrap();
    assert_eq!(foreign.refusal(), (410, "cursor_expired"));
}

#[test]
fn filters_and_scopes_select_events() {
    let cluster = retaining(single(&QUICK));
    let node = &cluster.nodes[0];
    node.post_surely("test", 1, &(events("shop", 0..30) + &events("mail", 30..32)));
    let call = br#"{"app_id":"mail","target":"smtp","timestamp":"2026-01-01T12:00:00Z","response_time_ms":99}"#;
    assert_eq!(crate::support::request(&node.http, "POST", "/v1/calls", &[], call).unwrap().status, 200);
    for (flags, expected) in [
        ("--app mail", &[30, 31][..]),
        ("--prefix sh --min-duration 28ms", &[28, 29]),
        ("--route /shop-route0 --failed", &[3, 9, 15, 21, 27]),
        ("--label version:1 --label region:2", &[17]),
        ("--from latest", &[]),
    ] {
        assert_eq!(numbers(&node.run(0, &format!("events {flags}"))), expected, "{flags}");
    }
    for (accepted, returned) in [("*/*", "application/x-ndjson"), ("text/plain", "text/plain; charset=utf-8")] {
        let page =
            crate::support::request(&node.http, "GET", "/v1/events?app_id=mail", &[("accept", accepted)], &[]).unwrap();
        assert_eq!((page.header("content-type"), numbers(page.body.as_str().unwrap())), (Some(returned), vec![30, 31]));
    }
    let key = node.run(0, "key create mail --can read --apps mail");
    node.run(0, "key create operator --can admin");
    assert_eq!(numbers(&node.run(0, &format!("events --key {}", key.trim()))), [30, 31]);
    node.run(2, &format!("events --app shop --key {}", key.trim()));
}

#[test]
fn a_gap_is_an_error() {
    let cluster = single(&QUICK);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    assert!(
        String::from_utf8_lossy(&hourmark(&["events", "--server", &node.http]).stderr)
            .contains("--event-retention 24h")
    );
    for (sequence, limit) in (1..).zip(["--event-retention 1s", "--event-disk-max 1KiB", "--event-retention off"]) {
        node.run(0, "settings --event-retention 1h --event-disk-max 1GiB");
        let path = format!("/v1/events?cursor={}", cursor(node));
        node.post_surely("test", sequence, &events("shop", 0..2));
        assert_eq!(numbers(&node.run(0, "events")), [0, 1]);
        assert_eq!(node.get("/v1/events?from=-1h").unwrap().refusal(), (410, "cursor_expired"));
        assert_eq!(node.get(&path[..path.len() - 1]).unwrap().refusal(), (400, "bad_parameter"));
        assert!(node.run(0, "status -o table").contains("events are retained since 20"));
        assert!(node.metric("partition_retained_events_start_timestamp_seconds{partition=\"0\"}") > Some(1e9));
        node.run(0, &format!("settings {limit} --yes"));
        eventually(limit, || node.get(&path).filter(|response| response.refusal() == (410, "cursor_expired")));
    }
    assert_eq!(node.get("/v1/events").unwrap().refusal(), (409, "retention_off"));
    assert_eq!(node.query("/v1/summary?app_id=shop")["count"], 6);
}

#[test]
fn an_archive_resumes_exactly_once_and_never_cuts_another_file() {
    let cluster = retaining(single(&QUICK));
    let node = &cluster.nodes[0];
    let path = |name: &str| cluster.directory.path().join(name).display().to_string();
    let read = |name| fs::read_to_string(path(name)).unwrap();
    let archive =
        |code, name, flags| node.run(code, &format!("events --output {} --state {}{flags}", path(name), path("state")));
    let crash = |name| fs::write(path(name), read(name) + "{\"app_id\":\"sh").unwrap();
    for (sequence, name) in (0..).zip(["monday", "monday", "tuesday"]) {
        node.post_surely("test", sequence, &events("shop", 2 * sequence..2 * sequence + 2));
        archive(0, name, "");
        crash(name);
    }
    fs::rename(path("tuesday"), path("moved")).unwrap();
    archive(2, "tuesday", "");
    archive(2, "monday", "");
    archive(2, "moved", " --failed");
    archive(0, "moved", "");
    archive(2, "state.new", "");
    fs::copy(path("state"), path("copy")).unwrap();
    node.post_surely("test", 3, &events("shop", 6..7));
    archive(0, "moved", "");
    assert_eq!(numbers(&node.run(0, &format!("events --state {} --output -", path("copy")))), [6]);
    node.run(2, &format!("events --output {}", path("monday")));
    node.run(2, &format!("events --state {}", path("monday")));
    assert_eq!([numbers(&read("monday")), numbers(&read("moved"))], [vec![0, 1, 2, 3], vec![4, 5, 6]]);
}

#[test]
fn a_cursor_is_rejected_after_a_return_to_a_copy_that_reuses_its_offsets() {
    let mut cluster = retaining(single(&[&QUICK[..], &["--partitions", "1"][..]].concat()));
    let [data, copy] = ["n1", "copy"].map(|name| cluster.directory.path().join(name));
    let node = &mut cluster.nodes[0];
    let read = |node: &Node, cursor: &str| {
        let path = format!("/v1/events?cursor={cursor}");
        eventually("a page", || node.get(&path).filter(|response| response.status != 503))
    };
    let before_copy = cursor(node);
    node.signal("TERM");
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    node.start();
    for number in 0..3 {
        node.post_surely("lost", number, &events("shop", 2 * number..2 * number + 2));
    }
    assert_eq!(numbers(&node.run(0, "events")).len(), 6);
    let followed = read(node, &before_copy).header("hourmark-next").unwrap().to_owned();
    let latest = cursor(node);
    assert_eq!([read(node, &followed).status, read(node, &latest).status], [200, 200]);

    node.signal("KILL");
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&copy, &data).unwrap();
    node.start();
    // The log must grow beyond the cursors, because a position after its end is rejected anyway.
    for number in 0..20 {
        node.post_surely("kept", number, &events("shop", 10 + 2 * number..12 + 2 * number));
    }
    assert_eq!(numbers(&node.run(0, "events")), Vec::from_iter(10..50));
    for lost in [followed, latest] {
        assert_eq!(read(node, &lost).refusal(), (410, "cursor_expired"));
    }
    assert_eq!(numbers(read(node, &before_copy).body.as_str().unwrap()), Vec::from_iter(10..50));
}

#[test]
fn lost_files_are_repaired_and_erased_events_leave_every_disk() {
    let cluster = retaining(three_with(&QUICK));
    let nodes = &cluster.nodes;
    let data = cluster.directory.path();
    nodes[1].post_surely("test", 1, &(events("shop", 0..12) + &events("mail", 12..20)));
    let directories = fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
    let directories = Vec::from_iter(directories.map(|path| path.join("events")));
    let wait_for_files = || {
        eventually("the files", || {
            directories.iter().all(|path| is_on_disk(path, "shop") && is_on_disk(path, "mail")).then_some(())
        })
    };
    wait_for_files();
    for file in directories[..2].iter().flat_map(|path| fs::read_dir(path).unwrap()) {
        fs::write(file.unwrap().path(), "damaged").unwrap();
    }
    eventually("the repair", || hourmark(&["verify", "--server", &nodes[0].http]).status.success().then_some(()));
    wait_for_files();

    nodes[0].run(0, "erase mail --yes");
    nodes[0].run(0, "erase shop --route /shop-route1 --yes");
    for node in nodes {
        assert_eq!(numbers(&node.run(0, "events")), Vec::from_iter(0..12));
        assert_eq!(numbers(&node.run(0, "events --route (other)")), [1, 4, 7, 10]);
        assert_eq!(node.metric("store_rebuilds_total"), Some(0.0));
    }
    for text in ["mail", "shop-route1", "shop-message1"] {
        eventually(text, || directories.iter().all(|path| !is_on_disk(path, text)).then_some(()));
    }
}

#[test]
fn damage_to_the_only_copy_is_reported_and_can_be_skipped() {
    let mut cluster = retaining(single(&QUICK));
    let node = &mut cluster.nodes[0];
    node.post_surely("test", 1, &events("shop", 0..5));
    node.run(0, "events");
    node.signal("TERM");
    let data =
        fs::read_dir(cluster.directory.path()).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir());
    fs::remove_dir_all(data.unwrap().join("events")).unwrap();
    node.start();
    node.post_surely("test", 2, &events("shop", 5..7));
    assert_eq!(node.query("/v1/summary?app_id=shop")["count"], 7);
    node.run(1, "verify");
    assert_eq!(node.metric("store_damaged_files"), Some(1.0));
    let later = eventually("the advice", || {
        Some(node.get("/v1/events")?.body["detail"].as_str()?.split_once("reading from ")?.1.to_owned())
    });
    assert_eq!(numbers(&node.run(0, &format!("events --from {later}"))), [5, 6]);
}

#[test]
fn the_dry_run_of_an_erasure_admits_that_it_cannot_read_a_damaged_file() {
    let cluster = retaining(single(&QUICK));
    let node = &cluster.nodes[0];
    node.post_surely("test", 1, &events("shop", 0..30));
    let directory = cluster.directory.path().join("n1/events");
    eventually("the file", || is_on_disk(&directory, "shop-route").then_some(()));
    let is_incomplete = || {
        let dry_run =
            crate::support::request(&node.http, "DELETE", "/v1/apps/shop?route=/other&dry_run=true", &[], b"");
        dry_run.unwrap().body["details"]["incomplete"] == true
    };
    assert!(!is_incomplete());
    eventually("the damage", || {
        fs::read_dir(&directory).unwrap().for_each(|file| fs::write(file.unwrap().path(), "damaged").unwrap());
        is_incomplete().then_some(())
    });
    node.run(0, "erase shop --route /other --yes");
}
