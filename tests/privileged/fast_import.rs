//! An import that is faster than the flushes, and larger than the disk.

use crate::small_disk::{bytes_in, on_small_disk};
use crate::support::{Node, eventually};
use serde_json::Value;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

const DAY_MS: u64 = 86_400_000;
const OLD_DAYS: u64 = 20;
const EVENTS_PER_REQUEST: u64 = 500;
const SENDERS: usize = 8;

/// Distinct routes of 240 bytes make large segments from few events.
fn line(app: &str, time_ms: u64, number: u64) -> String {
    let letter = |number: u64| char::from(b'g' + (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 60) as u8);
    let route: String =
        (0..240).map(|place| if place % 15 == 0 { '/' } else { letter(number * 240 + place) }).collect();
    format!(r#"{{"app_id":"{app}","timestamp":{time_ms},"response_time_ms":1,"route":"{route}"}}"#) + "\n"
}

fn new_apps(numbers: Range<u64>, time_ms: u64) -> String {
    numbers.map(|number| line(&format!("new-{number:0>200}"), time_ms, number)).collect()
}

fn wait_for_flush(node: &Node) {
    eventually("the flush", || {
        assert!(!node.told().contains("cannot flush"), "the node has accepted more than it can flush");
        let is_aggregated = node.get("/v1/cluster")?.body["partitions"][0]["lag_events"] == 0;
        (is_aggregated && node.metric("store_dirty_rows")? == 0.0).then_some(())
    });
}

/// Sends new apps with long names from several connections until the disk is full. Returns the number of acknowledged requests.
fn import(node: &Node, now_ms: u64) -> u64 {
    let (next, acknowledged) = (AtomicU64::new(0), AtomicU64::new(0));
    let send = || loop {
        let sequence = next.fetch_add(1, Ordering::Relaxed);
        let body = new_apps(sequence * EVENTS_PER_REQUEST..(sequence + 1) * EVENTS_PER_REQUEST, now_ms);
        let headers = [("hourmark-producer", "import"), ("hourmark-sequence", &sequence.to_string())];
        let is_accepted = eventually("a decision", || {
            let response = node.post(&headers, &body)?;
            // A slow machine also rejects requests while the disk has room, if they wait too long for a flush.
            let is_full = response.refusal() == (503, "disk_full") && !has_room(node);
            (response.status == 200 || is_full).then_some(!is_full)
        });
        if !is_accepted {
            return;
        }
        acknowledged.fetch_add(1, Ordering::Relaxed);
    };
    std::thread::scope(|scope| (0..SENDERS).for_each(|_| _ = scope.spawn(send)));
    acknowledged.into_inner()
}

/// Returns whether the disk has much more room beside its reserve than one request can need.
fn has_room(node: &Node) -> bool {
    let [free, reserve] = ["disk_free_bytes", "disk_reserve_bytes"].map(|name| node.metric(name).unwrap());
    free - reserve > 16e6 && node.get("/readyz").unwrap().status == 200
}

#[test]
fn a_fast_import_stops_while_data_can_still_be_flushed_and_deleted() {
    on_small_disk("fast_import::a_fast_import_stops_while_data_can_still_be_flushed_and_deleted", "190m", |disk| {
        let logs = tempfile::tempdir().unwrap();
        let mut node = Node::new(logs.path(), "n1", None, &["--partitions", "1", "--segment-bytes", "56mib"]);
        node.set("--data-dir", &disk.join("n1").display().to_string());
        node.start();
        node.wait_for_breakdowns();
        let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
        for day in 0..OLD_DAYS {
            let body: String = (0..100).map(|number| line("old", now_ms - (day + 5) * DAY_MS, number)).collect();
            node.post_surely("old", day, &body);
        }

        let requests = import(&node, now_ms);
        assert!(requests >= 5, "only {requests} requests were accepted");
        node.run(0, "settings --retention 2d --yes");
        wait_for_flush(&node);
        assert_eq!(node.get("/v1/apps/old/summary").unwrap().body["count"].as_u64().unwrap_or(0), 0);

        let segments = disk.join("n1/segments");
        let before = bytes_in(&segments);
        let erased: Value = serde_json::from_str(&node.run(0, "erase --prefix new- --yes -o json")).unwrap();
        assert_eq!(erased["events"], requests * EVENTS_PER_REQUEST, "{erased}");
        eventually("free space", || (bytes_in(&segments) < before / 10).then_some(()));
        // The disk has room for a request of this size only if sled has returned its space too.
        node.post_surely("after", 0, &new_apps(0..3 * EVENTS_PER_REQUEST, now_ms));
        assert!(!node.told().contains("cannot flush"));
    });
}

#[test]
fn a_request_that_cannot_fit_costs_no_retained_events() {
    on_small_disk("fast_import::a_request_that_cannot_fit_costs_no_retained_events", "230m", |disk| {
        let mut node = Node::new(disk, "n1", None, &["--partitions", "1", "--write-out-interval", "1s"]);
        node.start();
        node.wait_for_breakdowns();
        node.run(0, "settings --event-retention 2d --yes");
        let now_ms = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() as u64;
        node.post_surely("test", 0, &(0..300).map(|number| line("kept", now_ms, number)).collect::<String>());
        eventually("a file of events", || {
            (node.query("/v1/events/retention")["bytes"].as_u64() > Some(0)).then_some(())
        });

        let large = new_apps(0..8_800, now_ms);
        eventually("the warning", || {
            // With an identity, a request is one entry.
            let identity = [("hourmark-producer", "large"), ("hourmark-sequence", "0")];
            assert_eq!(node.post(&identity, &large)?.status, 503);
            node.told().contains("rejecting large writes").then_some(())
        });
        assert_eq!(node.run(0, "events").lines().count(), 300);
    });
}
