//! A node on a full disk.

use crate::small_disk::{fill, on_small_disk};
use crate::support::{Node, event, eventually};

const T: &str = "2026-03-01T10:15:03.123Z";

#[test]
fn a_full_disk_refuses_writes_at_once_serves_reads_and_recovers() {
    let test = "node::a_full_disk_refuses_writes_at_once_serves_reads_and_recovers";
    // Room for two log segments, 15,000 rows and the reserve for their copy. sled writes pages for each row before it frees any.
    on_small_disk(test, "288m", |disk| {
        let logs = tempfile::tempdir().unwrap();
        let mut node = Node::new(logs.path(), "n1", None, &["--partitions", "1", "--segment-bytes", "56mib"]);
        node.set("--data-dir", &disk.join("n1").display().to_string());
        node.set("--write-out-interval", "1s");
        // The test's client gives up before this deadline, so a rejection that waits for the deadline fails the test.
        node.set("--request-deadline", "5m");
        node.start();
        // With these long names, a request takes some megabytes of the log.
        let name = |i: u32| format!("app-{i:0>200}");
        let body = (0..15_000).map(|i| event(&name(i), T, &format!("{i}.123456"))).collect::<String>();
        assert_eq!(node.post(&[], &body).unwrap().status, 200);
        let ballast = disk.join("ballast");
        fill(&ballast);
        let refused = eventually("a full disk", || {
            let answer = node.post(&[], &body).expect("a response before the request deadline");
            assert!(matches!(answer.refusal(), (200, _) | (503, "disk_full")), "{answer:?}");
            (answer.status == 503).then_some(answer)
        });
        assert!(refused.header("retry-after").is_some());
        let ready = node.get("/readyz").unwrap();
        assert!(ready.status == 503 && ready.body["detail"].as_str().unwrap().contains("disk is full"), "{ready:?}");
        // A slow machine refuses it until it has aggregated what filled the disk.
        let hour = format!("/v1/apps/{}/hours/2026-03-01T10", name(7));
        eventually("an answer with the disk still full", || node.get(&hour).filter(|answer| answer.status == 200));
        let figures = node.get("/metrics").unwrap().body.as_str().unwrap().to_owned();
        assert!(figures.contains("hourmark_aggregate_restarts_total 0\n"), "{figures}");

        node.run(1, "status --check");

        std::fs::remove_file(&ballast).unwrap();
        // The flush raises the reserve, so a write that is accepted before it proves nothing.
        eventually("the flush", || (node.metric("store_dirty_rows") == Some(0.0)).then_some(()));
        eventually("room again", || node.post(&[], event("checkout", T, "1")).filter(|answer| answer.status == 200));
        eventually("readiness", || node.get("/readyz").filter(|answer| answer.status == 200));
        assert_eq!(node.signal("TERM").code(), Some(0));
    });
}

#[test]
fn retained_events_give_way_on_a_full_disk_and_their_settings_can_be_changed() {
    let test = "node::retained_events_give_way_on_a_full_disk_and_their_settings_can_be_changed";
    on_small_disk(test, "230m", |disk| {
        let logs = tempfile::tempdir().unwrap();
        let mut node = Node::new(logs.path(), "n1", None, &["--partitions", "1", "--segment-bytes", "56mib"]);
        node.set("--data-dir", &disk.join("n1").display().to_string());
        node.set("--write-out-interval", "1s");
        node.start();
        node.wait_for_breakdowns();
        node.run(0, "settings --event-retention 24h --yes");
        let cursor = node.get("/v1/events?from=latest").unwrap().header("hourmark-next").unwrap().to_owned();

        // The messages are distinct, so each request retains about two megabytes.
        let line = |number: u64| {
            let words =
                (0..24).map(|word| (0..8).map(|place| letter(number * 1000 + word * 8 + place)).collect::<String>());
            let message = words.collect::<Vec<_>>().join(" ");
            format!(
                r#"{{"app_id":"shop","timestamp":"{T}","response_time_ms":1,"status":500,"error_message":"{message}"}}"#
            ) + "\n"
        };
        let body: String = (0..10_000).map(line).collect();
        let mut sent = 0;
        while node.metric("store_events_given_up_bytes_total") < Some(20e6) {
            sent += 1;
            node.post_surely("test", sent, &body);
            assert!(sent < 1000, "no events were given up");
        }
        assert_eq!(node.query("/v1/apps/shop/summary")["count"], sent * 10_000);
        assert_eq!(node.get(&format!("/v1/events?cursor={cursor}")).unwrap().status, 410);
        eventually("the warning", || node.run(0, "status -o table").contains("deleted early").then_some(()));

        // Another program takes all space, and keeps taking what the node frees, until the log has none either.
        eventually("a full disk", || {
            fill(&disk.join(format!("ballast-{sent}")));
            sent += 1;
            node.post(&[], &body).filter(|answer| answer.refusal() == (503, "disk_full"))
        });
        node.run(0, "settings --event-retention off --yes");
        assert_eq!(node.query("/v1/settings?exemplars=true")["event_retention"], "off");
    });
}

fn letter(number: u64) -> char {
    char::from(b'g' + (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 60) as u8)
}
