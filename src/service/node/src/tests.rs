//! Runs a whole node in this process, with smaller values than the settings allow.

use super::*;
use hourmark_backup::cluster::{ClusterError, ExportPage};
use hourmark_client::{Client, Credentials, Events};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Ends a test that hangs. A slow machine must not reach it.
const HANG_GUARD: Duration = Duration::from_secs(120);

/// A running node, which stops when it is dropped.
struct Running {
    http: String,
    stop: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
}

async fn start(directory: &Path, config: Config) -> Running {
    let environment = Environment::system(directory).unwrap();
    let (stop, stopped) = oneshot::channel();
    let (sender, ready) = oneshot::channel();
    let tasks = environment.tasks.clone();
    let task = tasks.spawn("node", async move {
        let shutdown = async {
            let _ = stopped.await;
        };
        run(
            config,
            hourmark_store::PRODUCER_CAPACITY,
            environment,
            Engine::Journal,
            Arc::new(|path| std::fs::read(path)),
            shutdown,
            |ready| drop(sender.send(ready.clone())),
        )
        .await
        .unwrap();
    });
    let ready = ready.await.expect("the node starts");
    Running { http: ready.http_address, stop, task }
}

/// Events of one app. Each takes some twelve bytes in the log.
fn body(round: u64, events: u64) -> String {
    let event = |number: u64| {
        let scattered = (round * events + number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let (time, value) = (1_700_000_000_000 + scattered % 3_600_000, scattered % 10_000_000_000);
        format!("{{\"app_id\":\"a\",\"timestamp\":{time},\"response_time_ms\":{value}}}\n")
    };
    (0..events).map(event).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_stays_within_its_bound_although_one_partition_is_idle() {
    let directory = tempfile::tempdir().unwrap();
    let config = Config {
        data_dir: directory.path().display().to_string(),
        http_addr: "127.0.0.1:0".into(),
        cluster_addr: "127.0.0.1:0".into(),
        node_name: "n".into(),
        partitions: 2,
        segment_bytes: 256 << 10,
        log_bytes_max: 1 << 20,
        checkpoint_interval: Some(Duration::from_millis(100)),
        write_out_interval: Duration::from_secs(3600),
        ..Config::default()
    };
    let node = start(directory.path(), config).await;
    let client = Client::new(std::slice::from_ref(&node.http), &Credentials::default()).unwrap();
    for round in 0..150 {
        let (body, media_type) = (body(round, 2000).into(), "application/x-ndjson");
        let events = Events { body, media_type, encoding: None, producer: "p", sequence: round, errors_max: 0 };
        let give_up = Instant::now() + HANG_GUARD;
        assert_eq!(client.send(&events, || give_up).await.unwrap().accepted, 2000);
    }
    let segments = || std::fs::read_dir(directory.path().join("log")).unwrap().count();
    let deadline = Instant::now() + HANG_GUARD;
    // Four files in use, and four spare ones.
    while segments() > 8 {
        assert!(Instant::now() < deadline, "{} segments", segments());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let summary = "/v1/apps/a/summary?from=2023-11-14&to=2023-11-16";
    let summary: serde_json::Value = client.ask(summary, HANG_GUARD).await.unwrap();
    assert_eq!(summary["count"], 300_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_node_exports_the_events_that_are_only_in_its_log() {
    let directory = tempfile::tempdir().unwrap();
    let config = Config {
        data_dir: directory.path().display().to_string(),
        http_addr: "127.0.0.1:0".into(),
        cluster_addr: "127.0.0.1:0".into(),
        node_name: "n".into(),
        partitions: 2,
        segment_bytes: 256 << 10,
        checkpoint_interval: Some(Duration::from_secs(3600)),
        ..Config::default()
    };
    let node = start(directory.path(), config).await;
    let client = Client::new(std::slice::from_ref(&node.http), &Credentials::default()).unwrap();
    let (body, media_type) = (body(0, 100).into(), "application/x-ndjson");
    let events = Events { body, media_type, encoding: None, producer: "p", sequence: 0, errors_max: 0 };
    let give_up = Instant::now() + HANG_GUARD;
    assert_eq!(client.send(&events, || give_up).await.unwrap().accepted, 100);
    drop((client, node.stop));
    // The node aborts this task when it has stopped.
    let _ = node.task.await;

    let stopped = (Environment::system(directory.path()).unwrap(), Engine::Journal);
    let source = open_stopped_nodes(vec![stopped], AcceptedLoss::Nothing).await.unwrap();
    let mut exported = 0;
    for export in source.open(None).await.unwrap() {
        assert!(matches!(source.page(export, 2).await, Err(ClusterError::ExportLost(_))), "no page can be skipped");
        for number in 0.. {
            let page = source.page(export, number).await.unwrap();
            assert_eq!(source.page(export, number).await.unwrap(), page, "a retry gets the same page");
            if let ExportPage::End(totals) = page {
                exported += totals.events;
                break;
            }
        }
    }
    assert_eq!(exported, 100);
    let warnings = source.metadata().await.unwrap().warnings;
    for expected in ["are missing", "`admin_key`"] {
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{warnings:?}");
    }
}
