//! Erasing and retention, as people use them after an accident.

use crate::support::{
    Answer, Node, event, eventually, four, hourmark, is_on_disk, request, serve, single, three, three_with,
};
use jiff::{Timestamp, ToSpan as _};
use serde_json::json;
use std::path::Path;

const T: &str = "2026-03-01T10:15:03Z";
const HOUR: &str = "/v1/apps/shop/hours/2026-03-01T10";

fn delete(node: &Node, path: &str, key: &str) -> Answer {
    let attempt = || request(&node.http, "DELETE", path, &[("Idempotency-Key", key)], b"");
    eventually("an erasure", || attempt().filter(|answer| answer.status != 503))
}

fn get(node: &Node, path: &str) -> Answer {
    eventually("an answer", || node.get(path).filter(|answer| answer.status != 503))
}

fn count(node: &Node, app: &str) -> u64 {
    get(node, &format!("/v1/apps/{app}/summary")).body["count"].as_u64().unwrap_or(0)
}

/// Exit code and stderr of a command.
fn run(node: &Node, line: &str) -> (i32, String) {
    let ran = hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>());
    (ran.status.code().unwrap(), String::from_utf8(ran.stderr).unwrap())
}

/// The command with this flag that a message advises.
fn advised<'a>(told: &'a str, flag: &str) -> &'a str {
    told.lines().filter(|line| line.contains(flag)).find_map(|line| line.strip_prefix("  hourmark ")).expect(told)
}

#[test]
fn an_erasure_takes_what_came_before_it_once_and_no_node_shows_it_again() {
    let mut cluster = three();
    let nodes = &cluster.nodes;
    nodes[0].post_surely("p", 1, &(event("shop", T, "1") + &event("shop", "2026-03-01T11:00:00Z", "1")));
    cluster.wait_identical();
    let tags: Vec<String> = nodes.iter().map(|node| get(node, HOUR).header("etag").unwrap().to_owned()).collect();
    let path = "/v1/apps/shop?to=2026-03-01T11";
    let erased = eventually("all confirm", || {
        Some(delete(&nodes[1], path, "k").body).filter(|body| body["pending_nodes"] == json!([]))
    });
    assert_eq!([&erased["apps"], &erased["hours"], &erased["events"]], [1, 1, 1]);
    for node in nodes {
        assert_eq!(get(node, &format!("{HOUR}?consistency=local")).refusal(), (404, "no_events"));
    }

    nodes[2].post_surely("p", 2, &event("shop", T, "2"));
    let again = delete(&nodes[2], path, "k").body;
    assert_eq!((&again["repeated"], &again["events"]), (&json!(true), &json!(1)));
    assert_eq!(delete(&nodes[2], "/v1/apps/shop?dry_run=true", "k").body["events"], 2, "another request");
    cluster.wait_identical();
    for (node, tag) in nodes.iter().zip(tags) {
        let answer = get(node, HOUR);
        assert_eq!((answer.body["sum_ms"].as_f64(), answer.header("etag") == Some(&tag)), (Some(2.0), false));
    }
    assert_eq!(run(&nodes[0], "verify").0, 0);
    let digests = get(&nodes[0], "/v1/digest").body;
    assert_eq!(
        digests["partitions"].as_array().unwrap().iter().filter_map(|one| one["erased"].as_u64()).sum::<u64>(),
        1
    );

    cluster.nodes[2].signal("KILL");
    for key in ["erases", "finds-nothing"] {
        let pending = &delete(&cluster.nodes[0], "/v1/apps/shop", key).body["pending_nodes"];
        assert_ne!(pending, &json!([]), "{key}");
    }
}

#[test]
fn a_request_that_may_not_mean_what_it_says_erases_nothing() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.post_surely("p", 1, &event("shop", T, "1"));
    for rest in [
        "",
        "?prefix=",
        "?all=false",
        "/shop?from=",
        "/shop?dry_run",
        "/shop?form=2027-01-01",
        "/shop?to=2026-03-01T10:30:00Z",
    ] {
        assert_eq!(delete(node, &format!("/v1/apps{rest}"), "k").refusal(), (400, "bad_parameter"), "{rest}");
    }
    let form = request(
        &node.http,
        "POST",
        "/v1/erase",
        &[("Content-Type", "text/plain")],
        br#"{"ranges":[{"app_id":"shop"}]}"#,
    );
    assert_eq!(form.unwrap().status, 415);
    let lines = [
        "erase shop",
        "erase shop --dry-run --yes",
        "erase sho* --yes",
        "settings --retention 1d",
        "settings --retention 60m -y",
    ];
    assert_eq!(lines.map(|line| run(node, line).0), [2, 0, 3, 2, 2]);
    assert_eq!(run(node, "erase --prefix sh -n").1, "  shop\nwould erase 1 event in 1 hour of 1 app\n");
    assert_eq!(count(node, "shop"), 1);
}

#[test]
fn following_the_advice_of_send_gives_the_right_count() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    let lines =
        |second| [event("shop", T, "1"), event("shop", T, second), event("shop", "2026-03-01T12:00:00Z", "3")].concat();
    let send = format!("send {}", file.display());
    node.post_surely("p", 1, &event("shop", "2026-03-01T11:00:00Z", "9"));
    std::fs::write(&file, lines("-2")).unwrap();
    let (_, first) = run(node, &send);
    let (_, second) = run(node, &send);
    assert!(run(node, &format!("{send} --body-bytes 1")).1.contains("sent before"));
    assert_eq!(count(node, "shop"), 3, "the file counts once");

    std::fs::write(&file, lines("2")).unwrap();
    for _ in 0..2 {
        assert_eq!((run(node, advised(&first, "--lines")).0, count(node, "shop")), (0, 4));
    }
    assert!(run(node, &send).1.contains("sent before"), "the mended file is known, too");
    assert_eq!((run(node, &format!("{send} --lines 99")).0, count(node, "shop")), (2, 4));
    let take_back = format!("{} --yes", advised(&first, "--file"));
    assert_eq!((run(node, &take_back).0, count(node, "shop")), (0, 1), "the hour between stays");
    assert_eq!((run(node, advised(&second, "--again")).0, count(node, "shop")), (0, 4));

    node.post_surely("p", 2, &event("shop", T, "9"));
    assert_eq!((run(node, &take_back).0, count(node, "shop")), (1, 5), "it would take another's event");
    assert_eq!((run(node, &format!("{take_back} --force")).0, count(node, "shop")), (0, 1));
}

#[test]
fn any_number_of_lines_is_mended_without_touching_the_events_of_others() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    let lines = |second| (event("shop", T, "1") + &event("shop", T, second)).repeat(101);
    node.post_surely("p", 1, &event("shop", T, "9"));
    std::fs::write(&file, lines("-2")).unwrap();
    let (_, first) = run(node, &format!("send {}", file.display()));
    let (_, listed) = run(node, advised(&first, "--rejects"));
    assert_eq!(count(node, "shop"), 102);
    std::fs::write(&file, lines("-3")).unwrap();
    let (_, second) = run(node, advised(&listed, "--lines"));
    assert!(advised(&second, "--rejects").contains("--lines @"), "a file's numbers may not fit a command line");
    let (_, listed) = run(node, advised(&second, "--rejects"));
    std::fs::write(&file, lines("2")).unwrap();
    for _ in 0..2 {
        assert_eq!((run(node, advised(&listed, "--lines")).0, count(node, "shop")), (0, 203));
    }
}

#[test]
fn an_import_with_a_line_from_the_future_is_taken_back_and_nothing_else() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    std::fs::write(&file, event("shop", T, "1") + &event("shop", "2200-01-01T00:00:00Z", "1")).unwrap();
    let send = format!("send {} --again", file.display());
    let take_back = format!("{} --yes", advised(&run(node, &send).1, "--file"));
    assert_eq!((run(node, &take_back).0, count(node, "shop")), (0, 0));
    run(node, &send);
    node.post_surely("p", 1, &event("shop", T, "9"));
    assert_eq!((run(node, &take_back).0, count(node, "shop")), (1, 2), "as many as the file has, but one is another's");
}

#[test]
fn a_longer_retention_lets_no_partition_count_a_repeated_file() {
    let cluster = single(&["--partitions", "3"]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    let apps: Vec<String> = (0..12).map(|number| format!("staging-{number}")).collect();
    let expired: String = apps.iter().map(|app| event(app, T, "1")).collect();
    std::fs::write(&file, event("audit", "2026-01-01T00:00:00Z", "1") + &expired).unwrap();
    let send = format!("send {}", file.display());
    assert_eq!(run(node, "settings --retention 1d --prefix staging- --yes").0, 0);
    let (_, told) = run(node, &send);
    assert_eq!(run(node, "settings --retention forever --prefix staging-").0, 0);
    assert_eq!(run(node, advised(&told, "--lines")).0, 0);
    run(node, &send);
    assert_eq!(apps.iter().map(|app| count(node, app)).collect::<Vec<_>>(), [1; 12]);
}

#[test]
fn hours_expire_by_the_longest_prefix_and_stay_away() {
    let mut cluster = single(&[]);
    let (file, node) = (cluster.directory.path().join("events.ndjson"), &mut cluster.nodes[0]);
    let both = [event("shop", T, "1"), event("audit", T, "1"), event("shop", T, "1")].concat();
    node.post_surely("p", 1, &both);
    assert_eq!(run(node, "settings --retention forever --prefix au").0, 0);
    assert_eq!(run(node, "settings --retention 2d --yes").0, 0);
    assert_eq!([count(node, "shop"), count(node, "audit")], [0, 1]);
    node.signal("KILL");
    node.start();
    let settings = json!({"retention": "2d", "retention_by_prefix": {"au": "forever"}, "window": "1h", "revision": 2});
    assert_eq!(get(node, "/v1/settings").body, settings);
    std::fs::write(&file, &both).unwrap();
    for format in ["ndjson", "binary"] {
        let (_, told) = run(node, &format!("send {} --again --format {format}", file.display()));
        assert!(told.contains("line 1: expired") && told.contains("line 3: expired"), "{told}");
    }
    assert_eq!([count(node, "shop"), count(node, "audit")], [0, 3]);

    let identity = [("Hourmark-Producer", "q"), ("Hourmark-Sequence", "1")];
    let old = || {
        eventually("an answer", || node.post(&identity, event("shop", T, "1")).filter(|answer| answer.status != 503))
            .body
    };
    assert_eq!([&old()["errors"][0]["code"], &old()["errors"][0]["code"]], ["expired"; 2]);
    let stale = json!({"retention": "1h", "retention_by_prefix": {}, "revision": 1}).to_string();
    let refused = request(&node.http, "PUT", "/v1/settings", &[("Content-Type", "application/json")], stale.as_bytes());
    assert_eq!(refused.unwrap().refusal(), (409, "settings_changed"));
    let keyed = [("Content-Type", "application/json"), ("Idempotency-Key", "k")];
    let blind = request(&node.http, "PUT", "/v1/settings", &keyed, br#"{"retention":"1h","retention_by_prefix":{}}"#);
    assert_eq!(blind.unwrap().refusal(), (400, "bad_parameter"), "its repeat could undo a later change");
    assert_eq!(run(node, "settings --retention forever").0, 0);
    assert_eq!(old()["rejected"], 1, "a retry is not told that a refused line counts");
    node.post_surely("p", 2, &both);
    assert_eq!(count(node, "shop"), 2);
}

#[test]
fn minutes_go_only_after_confirmation_and_their_settings_survive_other_changes() {
    let cluster = single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let minutes = |path: &str| {
        let settings = get(node, path).body;
        json!([settings["minute_retention"], settings["minute_disk_max"]])
    };
    eventually("the defaults", || (minutes("/v1/settings?minutes=true") == json!(["8d", "2GiB"])).then_some(()));
    assert_eq!(minutes("/v1/settings"), json!([null, null]), "older clients reject unknown fields");
    node.post_surely("p", 1, &event("shop", &jiff::Timestamp::now().to_string(), "1"));
    let bytes = || node.metric("partition_minute_rollups_bytes{partition=\"0\"}");
    eventually("stored minutes", || bytes().filter(|bytes| *bytes > 0.0));

    let lines =
        ["--minute-retention off", "--minute-disk-max 1GiB", "--minute-retention 32d", "--minute-disk-max 3GiB"];
    assert_eq!(lines.map(|line| run(node, &format!("settings {line}")).0), [2, 2, 2, 0]);
    let other = br#"{"retention":"400d","retention_by_prefix":{}}"#;
    let changed = request(&node.http, "PUT", "/v1/settings", &[("Content-Type", "application/json")], other).unwrap();
    eventually("the new revision", || (get(node, "/v1/settings").body["revision"] == 2).then_some(()));
    assert_eq!(minutes("/v1/settings?minutes=true"), json!(["8d", "3GiB"]));
    assert_eq!([&changed.body["settings"]["minute_disk_max"], &minutes("/v1/settings")[1]], [&json!(null); 2]);
    let (code, told) = run(node, "settings --minute-retention off --yes");
    assert!(code == 0 && told.contains("detects no incidents"), "{code}: {told}");
    eventually("no minutes", || bytes().filter(|bytes| *bytes == 0.0));
    assert_eq!((minutes("/v1/settings?minutes=true"), count(node, "shop")), (json!(["off", "3GiB"]), 1));
}

#[test]
fn nothing_of_a_customer_who_has_left_stays_in_any_file() {
    let mut cluster = single(&["--write-out-interval", "1s"]);
    let (directory, node) = (cluster.directory.path(), &mut cluster.nodes[0]);
    let is_named = |path: &Path| is_on_disk(path, "acme-shop");
    node.post_surely("p", 1, &(event("acme-shop", T, "1") + &event("other", T, "1")));
    let data =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir()).unwrap();
    eventually("it is stored", || is_named(&data.join("rollups")).then_some(()));
    let aside = data.join("rollups.aside-0000000000001-damaged");
    std::fs::create_dir(&aside).unwrap();
    std::fs::write(aside.join("db"), "acme-shop").unwrap();
    assert_eq!(run(node, "erase acme-shop --yes").0, 0);
    node.signal("KILL");
    node.start();
    eventually("the store is copied", || node.told().contains("compacted the row store").then_some(()));
    eventually("the log is scrubbed", || node.told().contains("erased data has been scrubbed").then_some(()));
    eventually("no file has it", || (!is_named(&data)).then_some(()));
    node.signal("KILL");
    node.start();
    assert_eq!([count(node, "acme-shop"), count(node, "other")], [0, 1]);
}

#[test]
fn the_name_of_an_erased_app_leaves_the_metrics_of_every_node() {
    let cluster = three_with(&["--write-out-interval", "1s"]);
    let rejections = |node: &Node, app: &str| {
        node.metric(&format!("ingest_rejections_total{{app_id=\"{app}\",reason=\"negative\"}}"))
    };
    for node in &cluster.nodes {
        assert_eq!(node.post(&[], event("acme-shop", T, "-1") + &event("other", T, "-1")).unwrap().body["rejected"], 2);
        assert_eq!(rejections(node, "acme-shop"), Some(1.0));
    }
    assert_eq!(delete(&cluster.nodes[0], "/v1/apps?prefix=acme-", "k").status, 200);
    for node in &cluster.nodes {
        let is_named = || get(node, "/metrics").body.as_str().unwrap().contains("acme");
        eventually("metrics without the name", || (!is_named()).then_some(()));
        assert_eq!(rejections(node, "other"), Some(1.0));
    }
}

#[test]
fn an_erased_route_leaves_every_file_but_its_events_still_count() {
    let mut cluster = single(&["--write-out-interval", "1s"]);
    let directory = cluster.directory.path();
    let node = &mut cluster.nodes[0];
    let is_named = || is_on_disk(directory, "swordfish");
    let routes = |node: &Node| {
        let top = node.query("/v1/top?app_id=shop&from=2026-03-01&to=2026-03-02&group_by=route&by=name");
        json!(top["routes"].as_array().unwrap().iter().map(|row| [&row["route"], &row["count"]]).collect::<Vec<_>>())
    };
    node.wait_for_breakdowns();
    let lines = [(T, "/swordfish"), ("2026-03-01T11:00:00Z", "/swordfish"), (T, "/cart")];
    node.post_surely(
        "p",
        1,
        &lines.map(|(time, route)| event("shop", time, &format!("1,\"route\":\"{route}\""))).concat(),
    );
    let before = node.query("/v1/apps/shop/summary");
    assert!(is_named());

    let refused = ["--route /sword --yes", "--route (other) --yes", "--route= --yes", "--route /swordfish"];
    assert_eq!(refused.map(|flags| run(node, &format!("erase shop {flags}")).0), [3, 2, 2, 2]);
    assert_eq!(delete(node, "/v1/apps/shop?route=", "k").status, 400);
    assert_eq!(delete(node, "/v1/apps/shop?route=/swordfish&to=2026-03-01T11", "k").body["events"], 1);
    assert_eq!(routes(node), json!([["(other)", 1], ["/cart", 1], ["/swordfish", 1]]));
    assert_eq!(run(node, "erase --all --route /swordfish --yes").0, 0);
    node.signal("KILL");
    node.start();
    eventually("no file has it", || (!is_named()).then_some(()));
    assert_eq!(routes(node), json!([["(other)", 2], ["/cart", 1]]));
    let warns = || run(node, "erase shop --route /cart --dry-run").1.contains("an objective keeps the name");
    assert!(!warns());
    assert_eq!(run(node, "slo set shop --route /cart --objective 99").0, 0);
    assert!(warns());
    assert_eq!((node.query("/v1/apps/shop/summary"), run(node, "verify").0), (before, 0));
}

/// Sends an outage of the app `acme-shop`, and waits for its incident.
fn open_incident(node: &Node) {
    let timestamp = (Timestamp::now() - 8.minutes()).to_string();
    let failure = json!({"app_id": "acme-shop", "timestamp": timestamp, "response_time_ms": 5, "status": 500});
    node.post_surely("p", 1, &format!("{failure}\n").repeat(100));
    eventually("an incident", || node.query("/v1/incidents").to_string().contains("acme-shop").then_some(()));
}

#[test]
fn an_erased_name_leaves_the_audit_log_and_nodes_without_a_replica() {
    let cluster = four(&["--write-out-interval", "1s"]);
    let node = &cluster.nodes[0];
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    open_incident(node);
    for line in
        ["slo set acme-shop --objective 99", "slo remove acme-shop", "notify mute acme-shop", "notify unmute acme-shop"]
    {
        assert_eq!(run(node, line).0, 0, "{line}");
    }
    let directories = ["n1", "n2", "n3", "n4"].map(|name| cluster.directory.path().join(name));
    let has_name = |path: &std::path::PathBuf| is_on_disk(path, "acme-shop");
    eventually("every node has the name", || directories.iter().all(has_name).then_some(()));
    assert_eq!(run(node, "erase acme-shop -n").1, "would erase 100 events in 1 hour of 1 app, and 1 incident\n");
    assert_eq!(run(node, "erase acme-shop --yes").0, 0);
    eventually("no node has the name", || (!directories.iter().any(has_name)).then_some(()));
}

#[test]
fn an_incident_whose_events_have_expired_is_still_something_to_erase() {
    let found = json!({
        "apps": 0, "hours": 0, "events": 0, "incidents": 1, "dry_run": true, "repeated": false, "token": "", "pending_nodes": [],
    });
    let server = serve(axum::Router::new().route("/v1/erase", axum::routing::post(async move || axum::Json(found))));
    for (flags, code, message) in
        [(&[][..], 2, "would permanently erase 1 incident"), (&["--yes"], 0, "erased 1 incident")]
    {
        let ran = hourmark(&[&["erase", "acme", "--server", &server], flags].concat());
        let told = String::from_utf8(ran.stderr).unwrap();
        assert!(ran.status.code() == Some(code) && told.contains(message), "{told}");
    }
}

#[test]
fn a_name_that_no_rollup_of_requests_has_is_still_something_to_erase() {
    let cluster = single(&["--write-out-interval", "1s"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "settings --event-retention 1h");
    let time = (Timestamp::now() - 2.hours()).to_string();
    let line = |route: &str, user: &str, message: Option<&str>| {
        let line = json!({
            "app_id": "crm", "timestamp": time, "response_time_ms": 1, "route": route, "labels": {"user": user},
            "error": message.is_some(), "error_message": message,
        });
        format!("{line}\n")
    };
    // Letters, because numbers in a path would become `{id}`.
    let name = |number: u32| String::from_iter(number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')));
    let filler: String = (0..3000).map(name).map(|name| line(&format!("GET {name}"), &name, None)).collect();
    node.post_surely("p", 1, &filler);
    node.query("/v1/apps/crm/summary");
    node.post_surely("p", 2, &(line("GET k", "zelda", Some("no account")) + &line("GET yorick", "k", None)));
    let call = |app, target| json!({"app_id": app, "target": target, "timestamp": time, "response_time_ms": 1});
    let calls = format!("{}\n{}\n", call("crm", "ophelia.example"), call("acme-cron", "smtp"));
    let headers = [("content-type", "application/x-ndjson")];
    assert_eq!(request(&node.http, "POST", "/v1/calls", &headers, calls.as_bytes()).unwrap().status, 200);

    let details = delete(node, "/v1/apps/crm?label=user:zelda&dry_run=true", "k").body;
    assert_eq!([&details["events"], &details["details"]["matching_exemplars"]], [0, 1], "{details}");
    let (code, told) = run(node, "erase crm --label user:misspelled --dry-run");
    assert!(code == 3 && told.contains("would still erase 1 exemplar"), "{told}");
    for (arguments, name, told) in [
        (&["crm", "--label", "user:zelda"][..], "zelda", "1 exemplar, and 1 retained event"),
        (&["crm", "--route", "GET yorick"], "yorick", "1 retained event"),
        (&["crm", "--route", "ophelia.example"], "ophelia", "1 call, and 1 retained event"),
        (&["--prefix", "acme-"], "acme-cron", "1 call, and 1 retained event"),
    ] {
        for (flag, verb) in [("--dry-run", "would erase"), ("--yes", "erased")] {
            let ran = hourmark(&[&["erase", flag, "--server", &node.http], arguments].concat());
            let stderr = String::from_utf8(ran.stderr).unwrap();
            assert!(ran.status.success() && stderr.contains(&format!("{verb} {told}")), "{arguments:?}: {stderr}");
        }
        assert_eq!(hourmark(&[&["erase", "-n", "--server", &node.http], arguments].concat()).status.code(), Some(3));
        eventually(name, || (!is_on_disk(cluster.directory.path(), name)).then_some(()));
    }
}

#[test]
fn turning_off_exemplars_or_retained_events_removes_messages_from_the_log() {
    let cluster = three_with(&["--write-out-interval", "1s"]);
    let node = &cluster.nodes[0];
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    let logs = || {
        Vec::from_iter(
            std::fs::read_dir(cluster.directory.path()).unwrap().map(|entry| entry.unwrap().path().join("log")),
        )
    };
    let is_in_logs = || logs().iter().any(|log| is_on_disk(log, "hamlet"));
    node.run(0, "settings --event-retention 1h");
    for (sequence, off) in [(1, "--event-retention off"), (2, "--exemplar-disk-max off")] {
        let line = json!({
            "app_id": "shop", "timestamp": Timestamp::now().to_string(), "response_time_ms": 1, "error": true,
            "error_message": "hamlet is away",
        });
        node.post_surely("p", sequence, &format!("{line}\n"));
        assert!(is_in_logs());
        node.run(0, &format!("settings {off} --yes"));
        let is_scrubbed = |node: &Node| node.told().matches("has been scrubbed").count() as u64 >= sequence;
        eventually("the scrubs", || cluster.nodes.iter().all(is_scrubbed).then_some(()));
        eventually(off, || (!is_in_logs()).then_some(()));
    }
    eventually("no file has it", || (!is_on_disk(cluster.directory.path(), "hamlet")).then_some(()));
}
