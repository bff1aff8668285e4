//! What operators see of a node: while it starts, when something is wrong, and in its metrics.

use crate::support::{Node, event, eventually, hourmark, request, reserve_address, single, three};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const T: &str = "2026-03-01T10:15:03.123Z";

const HAS_LEADER: &str = r#"partition_has_leader{partition="0"}"#;
const IN_SYNC: &str = r#"partition_replicas_in_sync{partition="0"}"#;
const THIRD_IS_ALIVE: &str = r#"cluster_member_alive{member="n3",member_id="3"}"#;

fn wait_for_metrics(node: &Node, expected: &[(&str, u8)]) {
    for &(series, value) in expected {
        eventually(&format!("{series} {value}"), || (node.metric(series) == Some(f64::from(value))).then_some(()));
    }
}

/// Runs a command against a node. Returns its exit code and stderr.
fn run(node: &Node, line: &str) -> (i32, String) {
    let output = hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>());
    (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Asserts that only the owner can access a file, or a directory and everything in it.
fn assert_private(path: &Path) {
    let mode = path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(format!("{mode:o}"), if path.is_dir() { "700" } else { "600" }, "{}", path.display());
    if path.is_dir() {
        path.read_dir().unwrap().for_each(|entry| assert_private(&entry.unwrap().path()));
    }
}

#[test]
fn a_node_that_waits_for_its_cluster_answers_and_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let nobody = reserve_address();
    let mut node = Node::new(directory.path(), "n1", Some(&nobody), &[]);
    node.launch();
    let ready = eventually("the reason", || {
        let ready = node.get("/readyz")?;
        assert_eq!((ready.refusal(), ready.header("retry-after")), ((503, "not_ready"), Some("1")));
        ready.body["detail"].as_str()?.contains(&nobody).then_some(ready)
    });
    assert!(ready.body["detail"].as_str().unwrap().contains("listed in --join"), "{ready:?}");
    assert_eq!(node.get("/healthz").unwrap().status, 200);
    assert_eq!(node.get("/metrics").unwrap().status, 200);
    assert_eq!(node.post(&[], event("checkout", T, "1")).unwrap().refusal(), (503, "not_ready"));
    assert_eq!(node.signal("TERM").code(), Some(0));
}

#[test]
fn a_node_serves_on_when_nobody_reads_its_log_any_more() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::new(directory.path(), "n1", None, &["--log-filter", "debug"]);
    node.start_unheard();
    assert_eq!(node.post(&[], event("checkout", T, "1")).unwrap().status, 200);
    assert_eq!(node.get("/v1/apps/checkout/hours/2026-03-01T10").unwrap().body["count"], 1);
    assert_eq!(node.signal("TERM").code(), Some(0));
}

#[test]
fn figures_are_prometheus_text_unless_open_metrics_is_wanted() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    assert_eq!(node.post(&[], event("checkout", T, "1")).unwrap().status, 200);
    let figures = node.get("/metrics").unwrap();
    assert_eq!(figures.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    let text = figures.body.as_str().unwrap();
    assert!(
        text.contains(
            "# TYPE hourmark_ingest_events_accepted_total counter\nhourmark_ingest_events_accepted_total 1\n"
        )
    );
    assert!(!text.contains("# EOF") && !text.contains("# UNIT"));
    let accept = [("accept", "application/openmetrics-text;version=1.0.0,text/plain;q=0.5")];
    let figures = request(&node.http, "GET", "/metrics", &accept, &[]).unwrap();
    assert!(figures.header("content-type").unwrap().starts_with("application/openmetrics-text"));
    assert!(figures.body.as_str().unwrap().ends_with("# EOF\n"));
}

#[test]
fn status_shows_disk_and_replication_and_says_when_there_is_no_majority() {
    let mut cluster = three();
    assert_eq!(cluster.nodes[0].post(&[], event("checkout", T, "1")).unwrap().status, 200);
    let servers = cluster.nodes.iter().map(|node| format!("http://{}", node.http)).collect::<Vec<_>>().join(",");
    let status = || hourmark(&["status", "-o", "json", "--server", &servers]);
    // Other nodes learn within a second who leads a partition now.
    eventually("disk and replication of every node and partition", || {
        let output = status();
        let shown: Value = serde_json::from_slice(&output.stdout).ok()?;
        let has_disk = |node: &Value| node["disk_used_bytes"].as_u64() > Some(0);
        let is_whole = shown["nodes"].as_array()?.iter().all(has_disk)
            && shown["partitions"].as_array()?.iter().all(|partition| partition["behind"].is_u64());
        (output.status.code() == Some(0) && is_whole).then_some(())
    });
    let view = cluster.nodes[0].get("/v1/cluster").unwrap().body;
    assert_eq!((&view["settings"]["replication_factor"], &view["settings"]["partitions"]), (&3.into(), &3.into()));
    for series in ["log_fsyncs_total", "log_fsync_seconds_total"] {
        assert!(cluster.nodes[0].metric(series) > Some(0.0), "{series}");
    }

    cluster.nodes[1].signal("KILL");
    cluster.nodes[2].signal("KILL");
    eventually("a cluster without leaders", || {
        let view = cluster.nodes[0].get("/v1/cluster")?.body;
        view["partitions"].as_array()?.iter().all(|partition| partition["leader"].is_null()).then_some(())
    });
    let ready = cluster.nodes[0].get("/readyz").unwrap();
    assert_eq!(ready.refusal(), (503, "not_ready"));
    wait_for_metrics(&cluster.nodes[0], &[("node_ready", 0), ("cluster_members_alive", 1), (HAS_LEADER, 0)]);
    let output = status();
    assert_eq!(output.status.code(), Some(4));
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["nodes"].as_array().unwrap().len(), 3);
    assert!(String::from_utf8_lossy(&output.stderr).contains("majority"));
}

#[test]
fn metrics_show_the_version_and_the_resources_of_a_node() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let version = format!("node_version{{version=\"{}\"}}", env!("CARGO_PKG_VERSION"));
    let overloads = r#"node_overload_total{resource="connections"}"#;
    wait_for_metrics(node, &[(version.as_str(), 1), ("node_ready", 1), ("query_memory_bytes", 0), (overloads, 0)]);
    wait_for_metrics(node, &[("cluster_members", 1), ("cluster_replicas_wanted", 1), (IN_SYNC, 1)]);
    let value = |series: &str| node.metric(series).expect(series);
    assert!((1.0..value("http_connections_max")).contains(&value("http_connections")), "the scrape has a connection");
    assert!(value("disk_free_bytes") > 1e6);
    if cfg!(target_os = "linux") {
        assert!((1e6..1e10).contains(&value("node_memory_bytes")));
    }
}

#[test]
fn a_dead_node_is_visible_and_no_live_node_can_be_removed_in_its_place() {
    let mut cluster = three();
    let unchanged = [("cluster_members", 3), ("cluster_replicas_wanted", 3), ("node_ready", 1), (HAS_LEADER, 1)];
    for node in &cluster.nodes {
        wait_for_metrics(node, &unchanged);
        wait_for_metrics(node, &[("cluster_members_alive", 3), (THIRD_IS_ALIVE, 1), (IN_SYNC, 3)]);
    }
    eventually("a healthy cluster", || (run(&cluster.nodes[0], "status --check").0 == 0).then_some(()));

    // The removal follows immediately, while the dead node still counts as alive.
    cluster.nodes[2].signal("KILL");
    let first = &cluster.nodes[0];
    let is_decided = |(code, _): &(i32, String)| *code != 4;
    let (code, message) = eventually("a decision", || Some(run(first, "remove n2 --force --yes")).filter(is_decided));
    assert_eq!(code, 1, "{message}");
    for part in ["409 no_majority", "removing n2 (node 2)", "n3 (node 3)", "Nothing was changed"] {
        assert!(message.contains(part), "{part}: {message}");
    }
    for (node, sequence) in cluster.nodes[..2].iter().zip(1..) {
        node.post_surely("p", sequence, &event("checkout", T, "1"));
        wait_for_metrics(node, &[("cluster_members_alive", 2), (THIRD_IS_ALIVE, 0), (IN_SYNC, 2)]);
        wait_for_metrics(node, &unchanged);
    }
    let (code, message) = eventually("leaders", || Some(run(first, "status --check")).filter(is_decided));
    assert!(code == 1 && message.contains("n3 (node 3) is down"), "{code}: {message}");
    let (code, message) = eventually("leaders", || Some(run(first, "status")).filter(is_decided));
    assert_eq!(code, 0, "only --check changes the exit code: {message}");

    eventually("the removal of the dead node", || (run(first, "remove n3 --force").0 == 0).then_some(()));
    wait_for_metrics(first, &[("cluster_members", 2), ("cluster_replicas_wanted", 2)]);
    eventually("a healthy cluster of two", || (run(first, "status --check").0 == 0).then_some(()));
    assert!(first.told().contains("remove node 3 (n3) by force"), "the audit log names the node");
}

#[test]
fn every_line_of_a_json_log_has_a_time_and_a_level() {
    let mut cluster = single(&["--log-format", "json"]);
    let node = &mut cluster.nodes[0];
    let mut rejected = Node::new(cluster.directory.path(), "n2", None, &["--log-format", "json"]);
    rejected.set("--http-addr", &node.http);
    rejected.launch();
    let failure = rejected.ended();
    assert!(node.signal("TERM").success());

    let mut entries = Vec::new();
    for line in node.told().lines().chain(failure.lines()) {
        let entry: Value = serde_json::from_str(line).expect(line);
        let field = |name: &str| entry[name].as_str().expect(line);
        field("timestamp").parse::<jiff::Timestamp>().expect(line);
        entries.push(format!("{} {}", field("level"), field("message")));
    }
    for start in ["INFO the node is ready", "INFO stopping: "] {
        assert!(entries.iter().any(|entry| entry.starts_with(start)), "{start}: {entries:#?}");
    }
    assert!(entries.iter().any(|entry| entry.starts_with("ERROR ") && entry.contains("--http-addr")), "{entries:#?}");
}

#[test]
fn only_the_owner_can_access_the_data_directory() {
    let mut cluster = single(&[]);
    cluster.nodes[0].post_surely("p", 1, &event("checkout", T, "1"));
    assert!(cluster.nodes[0].signal("TERM").success());
    assert_private(&cluster.directory.path().join("n1"));
}
