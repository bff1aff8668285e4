//! What operators see of a node: while it starts, when something is wrong, and in its metrics.

use crate::support::{Node, event, eventually, hourmark, request, reserve_address, single, three};
use serde_json::Value;

const T: &str = "2026-03-01T10:15:03.123Z";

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
    let figures = cluster.nodes[0].get("/metrics").unwrap().body.as_str().unwrap().to_owned();
    let figure = |name: &str| {
        let line =
            figures.lines().find(|line| line.starts_with(&format!("{name} "))).unwrap_or_else(|| panic!("{name}"));
        line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()
    };
    assert!(figure("hourmark_log_fsyncs_total") > 0.0 && figure("hourmark_log_fsync_seconds_total") > 0.0);

    cluster.nodes[1].signal("KILL");
    cluster.nodes[2].signal("KILL");
    eventually("a cluster without leaders", || {
        let view = cluster.nodes[0].get("/v1/cluster")?.body;
        view["partitions"].as_array()?.iter().all(|partition| partition["leader"].is_null()).then_some(())
    });
    let ready = cluster.nodes[0].get("/readyz").unwrap();
    assert_eq!(ready.refusal(), (503, "not_ready"));
    let output = status();
    assert_eq!(output.status.code(), Some(4));
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["nodes"].as_array().unwrap().len(), 3);
    assert!(String::from_utf8_lossy(&output.stderr).contains("majority"));
}
