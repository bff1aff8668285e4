//! `hourmark dev`, while its nodes are killed and started again by hand, and its demo.

use crate::support::terminal::open_terminal;
use crate::support::{binary, eventually, hourmark, request, reserve_ports};
use std::fs::File;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};

/// Kills a process at the end of a test, also if the test fails.
struct Ended(Child);

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Prepares the binary so that new nodes skip the wait for an existing cluster, which takes a second and a half.
fn dev_command() -> Command {
    let mut command = Command::new(binary());
    command.env("HOURMARK_FOUNDING_WAIT", "off");
    command
}

fn children(process: u32) -> Vec<u32> {
    let path = format!("/proc/{process}/task/{process}/children");
    let listed = Command::new("pgrep").args(["-P", &process.to_string()]).output();
    let text = std::fs::read_to_string(path).unwrap_or_else(|_| String::from_utf8(listed.unwrap().stdout).unwrap());
    text.split_whitespace().map(|id| id.parse().unwrap()).collect()
}

fn signal(process: u32, name: &str) {
    assert!(Command::new("kill").args([name, &process.to_string()]).status().unwrap().success());
}

fn kill(process: u32) {
    signal(process, "-KILL");
}

#[test]
fn a_node_that_was_brought_back_counts_and_outlives_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log");
    let told = || std::fs::read_to_string(&log).unwrap();
    // Each node has two ports, ten above those of the one before.
    let port = reserve_ports(12);
    let data = directory.path().join("data").display().to_string();
    let arguments = ["dev", "--nodes", "2", "--base-port", &port.to_string(), "--data-dir", &data];
    let mut command = dev_command();
    command.args(arguments).stdin(Stdio::null()).stdout(File::create(directory.path().join("out")).unwrap());
    let mut dev = Ended(command.stderr(File::create(&log).unwrap()).spawn().unwrap());
    let is_up = || std::fs::read_to_string(directory.path().join("out")).unwrap().contains("2 nodes are up");
    eventually("two nodes", || is_up().then_some(()));

    // Any node may be killed first: the message says how to start it again.
    let process = dev.0.id();
    kill(children(process)[0]);
    let command = eventually("the way back", || {
        Some(told().split_once("To restart the node:\n  ")?.1.lines().next()?.to_owned())
    });
    let words: Vec<&str> = command.split(' ').collect();
    let null = || File::create("/dev/null").unwrap();
    let mut back = Ended(Command::new(words[0]).args(&words[1..]).stdin(Stdio::null()).stderr(null()).spawn().unwrap());
    let address = words[words.iter().position(|word| *word == "--http-addr").unwrap() + 1];
    eventually("its answer", || request(address, "GET", "/v1/cluster", &[], &[]).filter(|answer| answer.status == 200));

    kill(children(process)[0]);
    eventually("what is left", || told().contains("1 of 2 nodes are running").then_some(()));
    eventually("that it waits", || told().contains("only nodes that you restarted are running").then_some(()));
    assert!(dev.0.try_wait().unwrap().is_none());
    back.0.kill().unwrap();
    back.0.wait().unwrap();
    let status = eventually("its end", || dev.0.try_wait().unwrap());
    assert!(status.code() == Some(1) && told().contains("all nodes have exited"), "{}", told());
}

/// This stops the demo while it loads, which must leave nothing behind either.
#[test]
fn the_demo_loads_labeled_history_and_leaves_no_data() {
    let directory = tempfile::tempdir().unwrap();
    let port = reserve_ports(2).to_string();
    let arguments = ["dev", "--demo", "--nodes", "1", "--base-port", &port];
    let kept = directory.path().join("kept").display().to_string();
    let rejected = hourmark(&[&arguments[..], &["--data-dir", &kept]].concat());
    assert_eq!(rejected.status.code(), Some(2), "generated events must stay out of data that is kept");

    let mut command = dev_command();
    command.args(arguments).env("TMPDIR", directory.path());
    let mut dev = Ended(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let address = format!("127.0.0.1:{port}");
    let get = |path: &str| request(&address, "GET", path, &[], &[]).filter(|response| response.status == 200);
    let now = jiff::Timestamp::now();
    let hours_ago = |hours| now - jiff::SignedDuration::from_hours(hours);
    let last_week = format!("/v1/top?from={:.0}&to={:.0}", hours_ago(8 * 24), hours_ago(7 * 24));
    let top = eventually("last week's events", || {
        get(&last_week).map(|response| response.body).filter(|top| top["total"]["count"].as_u64() > Some(40_000))
    });
    assert!(top["app_count"] == 10 && top["total"]["late"] == 0, "{top}");
    assert!(top["total"]["error_count"].as_u64() > Some(0), "{top}");
    // The list is read first, so a notice that still says "Loading" was there for the list too.
    let attention = get("/v1/attention").unwrap().body;
    let notice = get("/v1/cluster").unwrap().body["notice"].clone();
    if notice == "Loading the demo's history" {
        assert!(attention["unavailable"].as_str().unwrap().starts_with("Loading the demo"), "{attention}");
    } else {
        assert_eq!(notice, "Demo: all data is generated");
    }

    signal(dev.0.id(), "-TERM");
    assert!(eventually("its end", || dev.0.try_wait().unwrap()).success());
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn the_demo_reports_the_failover_that_the_api_shows() {
    let directory = tempfile::tempdir().unwrap();
    let (log, port) = (directory.path().join("log"), reserve_ports(22));
    let (mut keyboard, terminal) = open_terminal(200);
    let mut command = dev_command();
    command.args(["dev", "--demo", "--base-port", &port.to_string()]).env("TMPDIR", directory.path()).stdin(terminal);
    let file = File::create(&log).unwrap();
    let mut dev = Ended(command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap());
    // Returns what was printed after `marker`. Loading the history takes minutes beside other tests.
    let after = |marker: &str| loop {
        assert!(
            !children(dev.0.id()).is_empty() || log.metadata().unwrap().len() == 0,
            "{:?}",
            std::fs::read_to_string(&log)
        );
        match std::fs::read_to_string(&log).unwrap().split_once(marker) {
            Some((_, rest)) => return rest.to_owned(),
            None => std::thread::sleep(std::time::Duration::from_millis(100)),
        }
    };
    let line_after = |marker: &str, part: &str| {
        eventually(part, || after(marker).lines().find(|line| line.contains(part)).map(str::to_owned))
    };
    let get = |node: u64, path: &str| {
        let address = format!("127.0.0.1:{}", u64::from(port) + 10 * (node - 1));
        eventually(path, || request(&address, "GET", path, &[], &[]).filter(|response| response.status == 200)).body
    };
    after("type `kill 2`");
    assert_eq!(get(1, "/v1/cluster")["notice"], "Demo: all data is generated");
    // Closed incidents are listed too, so this covers the whole time of loading.
    let incidents = get(1, "/v1/incidents")["incidents"].clone();
    let is_staged = |incident: &serde_json::Value| incident["problem"] != "silent" && incident["problem"] != "quieter";
    assert!(incidents.as_array().unwrap().iter().all(is_staged), "{incidents}");
    assert_eq!(get(1, "/v1/cluster")["partitions"].as_array().unwrap().len(), 3);
    let checkout = |node| get(node, "/v1/apps?prefix=checkout")["apps"][0].clone();
    let (partition, leader) =
        (checkout(1)["partition"].clone(), eventually("a leader", || checkout(1)["leader"].as_u64()));
    let survivor = leader % 3 + 1;

    writeln!(keyboard, "kill {leader}").unwrap();
    let death = format!("node-{leader} exited");
    let takeover = line_after(&death, &format!("takes over partition {partition}; its writes paused for "));
    assert!(!takeover.starts_with(&format!("node-{leader} ")), "{takeover}");
    eventually("the reported leader", || {
        let told = format!("node-{} takes over partition {partition}", checkout(survivor)["leader"]);
        after(&death).contains(&told).then_some(())
    });
    line_after(&death, "has counted each of them once");

    writeln!(keyboard, "start {leader}").unwrap();
    let report = line_after(&format!("node-{leader} has caught up"), "has counted each of them once");
    let words: Vec<&str> = report.split([' ', ',']).collect();
    let (acknowledged, since) = (words[4].parse::<u64>().unwrap(), words[7]);
    let counted = get(leader, &format!("/v1/top?from={since}"))["total"]["count"].as_u64().unwrap();
    assert!(0 < acknowledged && acknowledged <= counted, "{report}, but the node counts {counted}");
    let replicas = get(survivor, "/v1/cluster/replicas")["replicas"].clone();
    assert_eq!(
        replicas.as_array().unwrap().iter().filter(|replica| replica["node"] == leader).count(),
        4,
        "{replicas}"
    );
    assert!(!after(&death).contains("but counts"), "{}", after(&death));

    signal(dev.0.id(), "-TERM");
    assert!(eventually("its end", || dev.0.try_wait().unwrap()).success());
}

#[tokio::test]
async fn a_closed_terminal_leaves_no_temporary_data() {
    // Under `nohup`, a child would inherit an ignored SIGHUP. A signal that has a handler is reset to its default in a child.
    let _handler = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (data, out) = (directory.path().join("data"), directory.path().join("out"));
    std::fs::create_dir(&data).unwrap();
    let mut command = dev_command();
    command.args(["dev", "--nodes", "1", "--base-port", &reserve_ports(2).to_string()]).env("TMPDIR", &data);
    command.stdin(Stdio::null()).stdout(File::create(&out).unwrap()).stderr(Stdio::piped());
    let mut dev = Ended(command.spawn().unwrap());
    eventually("a node", || std::fs::read_to_string(&out).unwrap().contains("One node is up").then_some(()));
    assert_eq!(std::fs::read_dir(&data).unwrap().count(), 1);
    // Writing to a closed terminal fails.
    drop(dev.0.stderr.take());
    signal(dev.0.id(), "-HUP");
    let status = eventually("its end", || dev.0.try_wait().unwrap());
    assert!(status.success(), "{status}");
    assert_eq!(std::fs::read_dir(&data).unwrap().count(), 0);
}

#[test]
fn nodes_are_numbered_by_name_and_a_removed_one_gives_way_to_a_new_one() {
    let directory = tempfile::tempdir().unwrap();
    let (data, log, out) = (directory.path().join("data"), directory.path().join("log"), directory.path().join("out"));
    let port = reserve_ports(22);
    let start = || {
        let mut command = dev_command();
        command.args(["dev", "--base-port", &port.to_string(), "--data-dir"]).arg(&data);
        command.stdin(Stdio::null()).stdout(File::create(&out).unwrap()).stderr(File::create(&log).unwrap());
        Ended(command.spawn().unwrap())
    };
    let told = || std::fs::read_to_string(&log).unwrap();
    let mut dev = start();
    let is_up = || std::fs::read_to_string(&out).unwrap().contains("3 nodes are up");
    eventually("three nodes", || is_up().then_some(()));
    for node_port in [port, port + 10, port + 20] {
        let response = request(&format!("127.0.0.1:{node_port}"), "GET", "/v1/cluster", &[], &[]).unwrap();
        assert_eq!(response.status, 200, "every node has started when the cluster is announced");
    }
    let first = format!("127.0.0.1:{port}");
    let view = request(&first, "GET", "/v1/cluster", &[], &[]).unwrap().body;
    for number in 1..=3 {
        let node = &view["nodes"][number - 1];
        assert_eq!(
            (node["id"].as_u64(), node["name"].as_str()),
            (Some(number as u64), Some(&*format!("node-{number}")))
        );
    }

    // On a slow machine, the other nodes may not confirm in time that they are running.
    let remove = || request(&first, "DELETE", "/v1/nodes/3?force=true", &[], &[]);
    let removed = eventually("a majority", || remove().filter(|response| response.refusal() != (409, "no_majority")));
    assert_eq!(removed.status, 200);
    let advice = format!("delete {} to start a new node in its place", data.join("node-3").display());
    eventually("what to do about it", || told().contains(&advice).then_some(()));
    assert!(!told().contains("To restart the node"), "{}", told());
    signal(dev.0.id(), "-TERM");
    eventually("its end", || dev.0.try_wait().unwrap());
    let is_alarming = |line: &str| [" ERROR ", "is gone", "parent process"].iter().any(|part| line.contains(part));
    assert!(!told().lines().any(is_alarming), "a removal and a stop must not read like a crash: {}", told());

    let mut dev = start();
    eventually("a refusal", || dev.0.try_wait().unwrap());
    assert!(told().contains(&advice), "{}", told());
    std::fs::remove_dir_all(data.join("node-3")).unwrap();
    let _dev = start();
    eventually("three nodes again", || is_up().then_some(()));
}
