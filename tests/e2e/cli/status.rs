//! `hourmark status` and `hourmark verify`.

use super::fake::Fake;
use super::hourmark;
use crate::support::reserve_address;

#[tokio::test]
async fn status_and_verify_read_every_node() {
    let fake = Fake::start().await;
    let ran = hourmark(&["status", "--server", &fake.address, "-o", "json"], b"").await;
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let status = ran.json();
    assert_eq!(status["nodes"][0]["disk_used_bytes"], 4711);
    assert_eq!(status["partitions"][0]["behind"], 2);

    let ran = hourmark(&["verify", "--server", &fake.address, "-o", "csv"], b"").await;
    let table =
        "partition,node,consumed_offset,events,counted,duplicate,quarantined,pending,digest\n0,1,40,12,6,2,1,3,abc\n";
    assert_eq!((ran.code, ran.stdout.as_str()), (0, table));
    assert_eq!(ran.stderr, "all replicas are identical, and every event is accounted for\n");
}

#[tokio::test]
async fn a_node_that_answers_in_anothers_place_is_not_taken_for_it() {
    let fake = Fake::start().await;
    fake.add_node(&fake.address);
    let ran = hourmark(&["status", "--server", &fake.address, "-o", "json"], b"").await;
    let disks: Vec<_> =
        ran.json()["nodes"].as_array().unwrap().iter().map(|node| node["disk_used_bytes"].clone()).collect();
    assert_eq!(disks, [4711.into(), serde_json::Value::Null]);

    let ran = hourmark(&["verify", "--server", &fake.address], b"").await;
    assert_eq!((ran.code, ran.stdout.as_str()), (1, ""));
    for part in [&fake.address, "address of node-2 (node 2)", "node-1 (node 1) responded", "--http-addr"] {
        assert!(ran.stderr.contains(part), "{}", ran.stderr);
    }
}

#[tokio::test]
async fn verify_compares_those_that_answer_and_names_the_others() {
    let fake = Fake::start().await;
    fake.add_node(&reserve_address());
    let ran = hourmark(&["verify", "--server", &fake.address, "--timeout", "10s", "-o", "json"], b"").await;
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("node-2 did not respond, so it was not compared"), "{}", ran.stderr);
    assert_eq!(ran.json()["replicas"][0]["digest"], "abc");
    assert_eq!(ran.json()["not_compared"], serde_json::json!(["node-2"]));
}
