//! Backups and restores through the command line. `tests/acceptance/backup_restore.py` tests them under load, and with a bucket.

use crate::support::{
    Answer, HANG_GUARD, Node, binary, eventually, hourmark, request, single, three, without_placement,
};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::{fs, thread};

/// Enough apps to use all of eight partitions.
const APPS: u64 = 40;
const EVENTS_PER_APP: u64 = 21;

/// The part of a problem's `detail` that tells a restore from other reasons for `503`.
const RESTORING: &str = "being restored";

/// A request's events, and the queries for them.
struct Sample {
    body: String,
    paths: Vec<String>,
}

impl Sample {
    /// The queries cover one past hour. An event of the present seals that hour, so that no response depends on the clock.
    fn new() -> Sample {
        let now = Timestamp::now().as_second();
        let hour = (now / 3600 - 4) * 3600;
        let event = |app: u64, number: u64| {
            let second = if number == 0 { now } else { hour + 150 * number as i64 };
            let (route, status) = [("/cart/7", 200), ("/cart/8", 500), ("/health", 200)][number as usize % 3];
            let event = json!({
                "app_id": format!("app-{app}"),
                "timestamp": second * 1000,
                "response_time_ms": 1 + app * number,
                "route": route,
                "status": status,
            });
            format!("{event}\n")
        };
        let body = (0..APPS).flat_map(|app| (0..EVENTS_PER_APP).map(move |number| event(app, number))).collect();
        let [from, to] = [hour, hour + 3600].map(|second| Timestamp::from_second(second).unwrap());
        let range = format!("from={from}&to={to}");
        let paths = vec![
            "/v1/apps".to_owned(),
            "/v1/settings?minutes=true".to_owned(),
            format!("/v1/top?{range}&by=name&limit=100"),
            format!("/v1/series?{range}&step=1m"),
            format!("/v1/series?{range}&step=1m&app_id=app-5&route=/cart/7&outcome=error"),
            format!("/v1/top?{range}&app_id=app-6&group_by=route"),
            format!("/v1/apps/app-7/hours?{range}"),
        ];
        Sample { body, paths }
    }

    fn responses(&self, node: &Node, key: &str) -> Vec<Value> {
        let respond = |path: &String| {
            let mut response = without_placement(query(node, key, path));
            // Each cluster counts its own changes of the settings.
            if path.starts_with("/v1/settings") {
                response["revision"] = Value::Null;
            }
            response
        };
        self.paths.iter().map(respond).collect()
    }

    /// Sends the request until it is acknowledged, and returns its numbers of accepted and duplicate events.
    fn send(&self, node: &Node, key: &str) -> [u64; 2] {
        let bearer = format!("Bearer {key}");
        let headers = [("authorization", bearer.as_str()), ("hourmark-producer", "p"), ("hourmark-sequence", "0")];
        let attempt = || node.post(&headers[usize::from(key.is_empty())..], &self.body);
        let response = eventually("an acknowledgement", || attempt().filter(|response| response.status != 503));
        assert_eq!(response.status, 200, "{response:?}");
        ["accepted", "duplicate"].map(|field| response.body[field].as_u64().unwrap())
    }
}

/// Sends a query, with a key unless that is empty.
fn get(node: &Node, key: &str, path: &str) -> Option<Answer> {
    let bearer = format!("Bearer {key}");
    let headers = [("authorization", bearer.as_str())];
    request(&node.http, "GET", path, &headers[usize::from(key.is_empty())..], &[])
}

fn query(node: &Node, key: &str, path: &str) -> Value {
    let response = eventually(path, || get(node, key, path).filter(|response| response.status != 503));
    assert_eq!(response.status, 200, "{path}: {response:?}");
    response.body
}

/// Runs a command against a node, with a key unless that is empty. Asserts its exit code, and returns its stdout, or its stderr if it fails.
fn run(node: &Node, key: &str, code: i32, arguments: &[&str]) -> String {
    let flags = ["--key", key, "--server", node.http.as_str()];
    let output = hourmark(&[arguments, &flags[if key.is_empty() { 2 } else { 0 }..]].concat());
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {output:?}");
    String::from_utf8(if code == 0 { output.stdout } else { output.stderr }).unwrap().trim().to_owned()
}

fn is_restoring(response: &Answer) -> bool {
    response.status == 503 && response.body["detail"].as_str().is_some_and(|detail| detail.contains(RESTORING))
}

#[test]
fn a_restore_into_eight_partitions_has_the_same_responses_keys_and_duplicates() {
    let (original, restored) = (single(&["--partitions", "3"]), single(&["--partitions", "8"]));
    let (old, new) = (&original.nodes[0], &restored.nodes[0]);
    [old, new].into_iter().for_each(Node::wait_for_breakdowns);
    let target = original.directory.path().join("backup");
    let target = target.to_str().unwrap();
    let sample = Sample::new();
    run(old, "", 0, &["settings", "--window", "15m", "--yes"]);
    run(old, "", 0, &["settings", "--retention", "400d", "--yes"]);
    sample.send(old, "");
    run(old, "", 0, &["slo", "set", "app-1", "--objective", "99.9"]);
    run(old, "", 0, &["erase", "app-0", "--yes"]);
    let admin = run(old, "", 0, &["key", "create", "ops", "--can", "admin"]);
    let reader = run(old, &admin, 0, &["key", "create", "reader", "--can", "read"]);
    let revoked = run(old, &admin, 0, &["key", "create", "revoked", "--can", "read"]);
    run(old, &admin, 0, &["key", "remove", "revoked"]);

    run(old, &reader, 2, &["backup", target]);
    let first: Value = serde_json::from_str(&run(old, &admin, 0, &["backup", target])).unwrap();
    assert_eq!(json!([first["partitions"], first["events"]]), json!([3, (APPS - 1) * EVENTS_PER_APP]));
    let second: Value = serde_json::from_str(&run(old, &admin, 0, &["backup", target, "--keep", "1"])).unwrap();
    assert!(second["chunks_written"].as_u64() < second["chunks"].as_u64(), "{second}");
    assert_eq!(second["backups_deleted"], 1, "{second}");
    assert!(query(old, &admin, "/v1/audit").to_string().contains("back up all partitions"));
    eventually("the time of the backup", || {
        let metrics = query(old, &admin, "/metrics");
        let name = "hourmark_backup_last_success_timestamp_seconds ";
        let value = metrics.as_str()?.lines().find_map(|line| line.strip_prefix(name))?;
        (value.parse::<f64>().ok()? > 0.0).then_some(())
    });

    let error = run(new, "", 1, &["restore", target]);
    assert!(error.contains("hourmark key create"), "an open cluster must not get protected data: {error}");
    let own_admin = run(new, "", 0, &["key", "create", "ops", "--can", "admin"]);
    assert!(!run(new, &own_admin, 0, &["restore", target]).contains("--partitions"));

    let expected = sample.responses(old, &reader);
    assert_eq!(sample.responses(new, &reader), expected);
    assert_eq!(sample.send(new, &admin), [0, APPS * EVENTS_PER_APP]);
    assert_eq!(sample.responses(new, &reader), expected, "the retry must not bring back the erased app");
    assert_eq!(query(new, &admin, "/v1/objectives"), query(old, &admin, "/v1/objectives"));
    assert_eq!(query(new, &admin, "/v1/notifications")["muted"], true);
    assert_eq!(get(new, &revoked, "/v1/apps").unwrap().status, 401);
    assert_eq!(get(new, &reader, "/v1/audit").unwrap().status, 403);
    assert!(run(new, &own_admin, 0, &["key", "list"]).contains("ops-restored"));
    let cluster = query(new, &admin, "/v1/cluster");
    assert_eq!(cluster["partitions"].as_array().unwrap().len(), 8);
    assert!(!cluster.to_string().contains(first["cluster_id"].as_str().unwrap()), "{cluster}");
    run(new, &admin, 0, &["verify", "--timeout", "120s"]);
}

#[test]
fn a_restore_rejects_a_damaged_backup_and_a_cluster_that_does_not_fit() {
    let (original, empty) = (single(&["--partitions", "2"]), single(&["--partitions", "1"]));
    let coarse = single(&["--relative-accuracy", "0.02"]);
    let (old, new, coarse) = (&original.nodes[0], &empty.nodes[0], &coarse.nodes[0]);
    [old, new, coarse].into_iter().for_each(Node::wait_for_breakdowns);
    let directory = original.directory.path().join("backup");
    let target = directory.to_str().unwrap();
    let sample = Sample::new();
    sample.send(old, "");
    run(old, "", 0, &["backup", target]);
    let expected = sample.responses(old, "");

    let error = run(coarse, "", 1, &["restore", target]);
    assert!(error.contains("--relative-accuracy"), "{error}");
    run(old, "", 1, &["restore", target]);
    assert_eq!(sample.responses(old, ""), expected);

    let chunk = fs::read_dir(directory.join("chunks")).unwrap().next().unwrap().unwrap();
    let content = fs::read(chunk.path()).unwrap();
    fs::write(chunk.path(), &content[..content.len() - 1]).unwrap();
    for command in ["verify", "restore"] {
        let error = run(new, "", 1, &[command, target]);
        assert!(error.contains(chunk.file_name().to_str().unwrap()), "{error}");
    }
    assert_eq!(new.query("/v1/apps")["apps"], json!([]));

    // This is the fix that the error suggests.
    fs::remove_file(chunk.path()).unwrap();
    run(old, "", 0, &["backup", target]);
    let restored = hourmark(&["restore", target, "--server", &new.http]);
    assert!(restored.status.success(), "{restored:?}");
    assert!(String::from_utf8_lossy(&restored.stderr).contains("started with --partitions 2"), "{restored:?}");
    assert_eq!(sample.responses(new, ""), expected);
}

/// Sends Ctrl-C to a command, and returns its stderr.
fn interrupt(command: Child) -> String {
    assert!(Command::new("kill").args(["-INT", &command.id().to_string()]).status().unwrap().success());
    let output = command.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn spawn(arguments: &[&str]) -> Child {
    Command::new(binary()).args(arguments).stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
}

#[test]
fn an_interrupted_backup_leaves_no_lock() {
    let target = tempfile::tempdir().unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = silent.local_addr().unwrap().to_string();
    let backup = spawn(&["backup", target.path().to_str().unwrap(), "--server", &server]);
    let locks = || fs::read_dir(target.path().join("locks")).map_or(0, Iterator::count);
    eventually("the lock", || (locks() > 0).then_some(()));
    assert!(interrupt(backup).contains("interrupted"));
    assert_eq!(locks(), 0);
}

#[test]
fn a_wrong_key_bucket_or_region_is_not_retried() {
    for (status, expected) in [
        (400, "400 Bad Request"),
        (401, "401 Unauthorized"),
        (403, "403 Forbidden"),
        (404, "404 Not Found"),
        (301, "region"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut command = Command::new(binary());
        command.args(["verify", "s3://bucket"]).env_clear();
        command.env("AWS_ENDPOINT_URL", format!("http://{}", listener.local_addr().unwrap()));
        command.envs([("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        // Only the first request gets a response, so a retry would end with another error.
        let server = listener.try_clone().unwrap();
        thread::spawn(move || {
            let (mut client, _) = server.accept().unwrap();
            BufReader::new(&client).lines().find(|line| line.as_ref().unwrap().is_empty());
            write!(client, "HTTP/1.1 {status} Error\r\ncontent-length: 0\r\n\r\n").unwrap();
        });
        let error = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert!(error.contains(expected), "{error}");
    }
}

/// Starts a proxy for a node that forwards the first step of a restore and drops the others. The receiver reports each dropped step.
fn proxy_for_one_step(node: &Node) -> (String, mpsc::Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, upstream) = (listener.local_addr().unwrap().to_string(), node.http.clone());
    let (dropped, receiver) = mpsc::channel();
    let steps = Arc::new(AtomicUsize::new(0));
    thread::spawn(move || {
        for client in listener.incoming() {
            let (mut client, mut server) = (client.unwrap(), TcpStream::connect(&upstream).unwrap());
            let (mut from_server, mut to_client) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || std::io::copy(&mut from_server, &mut to_client));
            let (steps, dropped) = (Arc::clone(&steps), dropped.clone());
            thread::spawn(move || {
                let mut buffer = [0; 4096];
                // The client waits for each response, so a request begins with a new read.
                while let Ok(size @ 1..) = client.read(&mut buffer) {
                    let is_step = buffer[..size].starts_with(b"POST /v1/restore/records");
                    if is_step && steps.fetch_add(1, Ordering::Relaxed) > 0 {
                        let _ = dropped.send(());
                        let _ = client.shutdown(Shutdown::Both);
                        break;
                    }
                    let _ = server.write_all(&buffer[..size]);
                }
            });
        }
    });
    (address, receiver)
}

#[test]
fn an_interrupted_restore_serves_nothing_until_it_is_repeated() {
    let (original, mut restored) = (single(&[]), single(&[]));
    let (old, new) = (&original.nodes[0], &mut restored.nodes[0]);
    old.wait_for_breakdowns();
    new.wait_for_breakdowns();
    let target = original.directory.path().join("backup");
    let target = target.to_str().unwrap();
    let sample = Sample::new();
    sample.send(old, "");
    let backup: Value = serde_json::from_str(&run(old, "", 0, &["backup", target])).unwrap();

    let (proxy, dropped) = proxy_for_one_step(new);
    let restore = spawn(&["restore", target, "--server", &proxy]);
    dropped.recv_timeout(HANG_GUARD).expect("each partition needs a step");
    let error = interrupt(restore);
    assert!(error.contains(&format!("--backup {}", backup["backup"].as_str().unwrap())), "{error}");

    for is_restarted in [false, true] {
        if is_restarted {
            new.signal("KILL");
            new.start();
        }
        eventually("readiness", || new.get("/readyz").filter(|response| response.status == 200));
        for path in sample.paths.iter().filter(|path| !path.starts_with("/v1/settings")) {
            eventually(path, || {
                let response = new.get(path)?;
                assert_eq!(response.status, 503, "{path}: {response:?}");
                is_restoring(&response).then_some(())
            });
        }
    }
    let write = new.post(&[], &sample.body).unwrap();
    assert!(is_restoring(&write), "{write:?}");
    eventually("verify to report the restore", || {
        let output = hourmark(&["verify", "--server", &new.http]);
        (output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(RESTORING)).then_some(())
    });

    // The second run finds the restore finished.
    for _ in 0..2 {
        run(new, "", 0, &["restore", target]);
        assert_eq!(sample.responses(new, ""), sample.responses(old, ""));
    }
    run(new, "", 0, &["verify", "--timeout", "120s"]);
}

/// Returns the commands of a section of the runbook.
fn runbook_commands(heading: &str) -> Vec<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/operations/restore-and-recovery.md");
    let page = fs::read_to_string(path).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap().replace("\\\n", "");
    // These nodes run on loopback, where they need no certificates.
    let without_tls =
        |command: &str| command.split(" --tls-cert ").next().unwrap().trim_end().replace("https://", "http://");
    section.lines().filter_map(|line| line.trim_start().strip_prefix("$ ")).map(without_tls).collect()
}

#[test]
fn the_runbook_recovers_from_the_loss_of_two_of_three_nodes() {
    let mut original = three();
    original.nodes.iter().for_each(Node::wait_for_breakdowns);
    original.wait_replicated(&[1, 2, 3]);
    let directory = original.directory.path().to_owned();
    let sample = Sample::new();
    sample.send(&original.nodes[0], "");
    original.wait_identical();
    let expected = sample.responses(&original.nodes[0], "");
    // With one node gone, the survivor stores every acknowledged request. This one is unlikely to get a checkpoint.
    original.nodes[2].signal("KILL");
    let last = json!({"app_id": "app-1", "timestamp": Timestamp::now().as_millisecond(), "response_time_ms": 5});
    original.nodes[0].post_surely("p", 1, &last.to_string());
    original.nodes[1].signal("KILL");
    for name in ["n2", "n3"] {
        fs::remove_dir_all(directory.join(name)).unwrap();
    }

    let mut nodes = [4, 5, 6].map(|number| Node::new(&directory, &format!("node-{number}"), None, &[]));
    let mut places = vec![("/backup/".to_owned(), format!("{}/", directory.display()))];
    for (number, node) in (4..).zip(&nodes) {
        places.push((format!("10.0.0.{number}:3600"), node.http.clone()));
        places.push((format!("10.0.0.{number}:3601"), node.cluster.clone()));
    }
    let arguments_on = |name: &str, command: &str| -> Vec<String> {
        let command = command.replace("/var/lib/hourmark", directory.join(name).to_str().unwrap());
        let command = places.iter().fold(command, |text, (documented, real)| text.replace(documented, real));
        assert!(command.starts_with("hourmark ") && !command.contains("10.0.0."), "{command}");
        command.split_whitespace().skip(1).map(str::to_owned).collect()
    };
    for command in runbook_commands("Recover from a lost majority") {
        if command == "systemctl stop hourmark" {
            original.nodes[0].signal("TERM");
        } else if command.starts_with("hourmark start") {
            for (number, node) in (4..).zip(&mut nodes) {
                let name = format!("node-{number}");
                let own = command.replace("-addr 10.0.0.4", &format!("-addr 10.0.0.{number}")).replace("node-4", &name);
                arguments_on(&name, &own)[1..].chunks(2).for_each(|flag| node.set(&flag[0], &flag[1]));
                node.launch();
            }
        } else {
            let mut process = Command::new(binary());
            process.args(arguments_on("n1", &command)).env("HOURMARK_SERVER", &nodes[0].http).stdin(Stdio::null());
            // The page says to repeat `status`.
            let is_repeated = command.starts_with("hourmark status");
            let output =
                eventually(&command, || process.output().ok().filter(|ran| ran.status.success() || !is_repeated));
            assert!(output.status.success(), "{command}: {output:?}");
        }
    }

    // The list of apps has each app's last hour, which the last event may have changed.
    assert_eq!(sample.responses(&nodes[1], "")[1..], expected[1..]);
    assert_eq!(sample.send(&nodes[2], ""), [0, APPS * EVENTS_PER_APP]);
    assert_eq!(nodes[0].post_surely("p", 1, &last.to_string()).body["duplicate"], 1);
    assert_eq!(nodes[0].query("/v1/apps/app-1/summary")["count"], EVENTS_PER_APP + 1);
}

#[test]
fn a_restore_says_what_is_damaged_has_expired_or_was_not_loaded() {
    let (original, restored) = (single(&[]), single(&[]));
    let (old, new) = (&original.nodes[0], &restored.nodes[0]);
    [old, new].into_iter().for_each(Node::wait_for_breakdowns);
    let directory = original.directory.path().join("backup");
    let target = directory.to_str().unwrap();
    run(old, "", 3, &["backup", target, "--list"]);
    run(old, "", 3, &["backup", target, "--prune", "--keep", "1"]);
    for (app, days) in [("lost", 30), ("expired", 20), ("kept", 10)] {
        let event = json!({"app_id": app, "timestamp": Timestamp::now().as_second() - days * 86_400, "response_time_ms": 1, "route": "/"});
        old.post_surely(app, 0, &event.to_string());
        run(old, "", 0, &["backup", target]);
    }
    let list =
        || serde_json::from_str::<Value>(&run(old, "", 0, &["backup", target, "--list"])).unwrap()["backups"].take();
    let all = list();
    assert_eq!(json!([all[0]["events"], all[2]["events"]]), json!([3, 1]));
    run(old, "", 0, &["backup", target, "--prune", "--keep", "1"]);
    assert_eq!(list(), json!([all[0]]));
    assert!(run(new, "", 1, &["restore", target, "--retention", "1d"]).contains("all 3 events"));

    let file = fs::read(directory.join(format!("backups/{}.json", all[0]["backup"].as_str().unwrap()))).unwrap();
    let manifest = &serde_json::from_slice::<Value>(&file).unwrap()["manifest"];
    let oldest = manifest["inventory"]["chunks"]
        .as_array()
        .unwrap()
        .iter()
        .position(|chunk| !chunk["period"].is_null())
        .unwrap();
    fs::remove_file(directory.join("chunks").join(manifest["chunks"][oldest]["sha256"].as_str().unwrap())).unwrap();
    let command = ["restore", target, "--retention", "15d", "--skip-damaged"];
    assert!(run(new, "", 1, &command[..4]).contains("--skip-damaged"));
    let summary = run(new, "", 0, &command);
    for part in [r#"of \"lost\""#, "1 events are missing", "1 events are older"] {
        assert!(summary.contains(part), "{summary}");
    }
    assert_eq!(query(new, "", "/v1/settings")["retention"], "15d");
    let copy = restored.directory.path().join("backup");
    let written: Value = serde_json::from_str(&run(new, "", 0, &["backup", copy.to_str().unwrap()])).unwrap();
    let listed =
        fs::read_to_string(copy.join(format!("backups/{}.json", written["backup"].as_str().unwrap()))).unwrap();
    assert!(listed.contains(r#""kept""#) && !listed.contains(r#""lost""#), "{listed}");
    run(new, "", 0, &["erase", "kept", "--yes"]);
    assert!(run(new, "", 1, &command).contains("nothing has changed"));

    fs::remove_dir_all(directory.join("chunks")).unwrap();
    assert!(run(new, "", 1, &command).contains("the backup is damaged"), "no event is intact");
}
