//! Every kind of read is fresh although checkpoints are a minute apart.
//!
//! A fixed interval of a minute stands for steady traffic, for which `auto` chooses the same. Each test also asserts that the events were
//! still waiting for their checkpoint, or that the read has caused it.

use crate::support::{Node, Nodes, event, eventually, three_with};
use serde_json::Value;

const TIME: &str = "2026-11-22T20:15:03Z";
const HOUR: &str = "/v1/apps/a/hours/2026-11-22T20";

fn cluster() -> Nodes {
    let cluster = three_with(&["--checkpoint-interval", "1m", "--partitions", "1"]);
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    cluster
}

fn partition(node: &Node) -> Value {
    node.query("/v1/cluster")["partitions"][0].clone()
}

/// Sends one event after another, until `read` returns with that event still outside the stored rollups. `read` gets the number of events
/// and the token. A regular checkpoint can come at any moment, but only once a minute.
fn before_a_checkpoint(node: &Node, read: impl Fn(u64, &str)) {
    let is_waiting = (1..=3).any(|count| {
        let receipt = node.post_surely("p", count, &event("a", TIME, "1")).body;
        read(count, receipt["token"].as_str().unwrap());
        partition(node)["lag_events"].as_u64() > Some(0)
    });
    assert!(is_waiting, "each read has waited for a checkpoint");
}

fn local_count(node: &Node) -> Option<u64> {
    node.get(&format!("{HOUR}?consistency=local"))?.body["count"].as_u64()
}

#[test]
fn default_queries_and_local_reads_with_a_token_include_a_write_immediately() {
    let cluster = cluster();
    before_a_checkpoint(&cluster.nodes[0], |count, token| {
        for node in &cluster.nodes {
            assert_eq!(node.query(HOUR)["count"], count);
            let local = format!("consistency=local&after={token}");
            assert_eq!(node.query(&format!("{HOUR}?{local}"))["count"], count);
            let top = node.query(&format!("/v1/top?from=2026-11-22&to=2026-11-23&{local}"));
            assert_eq!(top["apps"][0]["count"], count);
            assert_eq!(local_count(node), Some(count), "a later read must not show less");
        }
    });
}

#[test]
fn local_reads_are_a_few_seconds_old_and_say_so() {
    let cluster = cluster();
    before_a_checkpoint(&cluster.nodes[0], |count, _| {
        for node in &cluster.nodes {
            eventually("a young result with the event", || {
                let body = node.get(&format!("{HOUR}?consistency=local"))?.body;
                (body["count"] == count && body["as_of"]["age_ms"].as_u64()? < 2500).then_some(())
            });
        }
    });
}

#[test]
fn a_node_without_a_majority_shows_every_event_that_it_has_applied() {
    let mut cluster = cluster();
    let sent = std::cell::Cell::new(0);
    before_a_checkpoint(&cluster.nodes[0], |count, token| {
        let offset: u64 = token.rsplit('.').next().unwrap().parse().unwrap();
        eventually("the event", || (partition(&cluster.nodes[0])["applied_offset"].as_u64()? >= offset).then_some(()));
        sent.set(count);
    });
    for node in &mut cluster.nodes[1..] {
        node.signal("KILL");
    }
    eventually("all events", || local_count(&cluster.nodes[0]).filter(|count| *count == sent.get()));
}

#[test]
fn status_causes_no_checkpoint() {
    let cluster = cluster();
    let node = &cluster.nodes[0];
    node.run(0, "settings --event-retention 1h");
    before_a_checkpoint(node, |count, _| {
        // A local read shows the event once it has waited for long enough that a reader could ask for a checkpoint.
        for node in &cluster.nodes {
            eventually("the event", || local_count(node).filter(|found| *found == count));
        }
        node.run(0, "status");
    });
}

#[test]
fn followers_of_events_and_verify_cause_the_checkpoint_that_they_need() {
    let cluster = cluster();
    let node = &cluster.nodes[0];
    node.run(0, "settings --event-retention 1h");
    let cursor =
        eventually("a cursor", || Some(node.get("/v1/events?from=latest")?.header("hourmark-next")?.to_owned()));
    let began = std::time::Instant::now();
    let checkpoints =
        || cluster.nodes.iter().filter_map(|node| node.metric("aggregate_checkpoints_total")).sum::<f64>();
    let before = checkpoints();
    for count in 1..=3 {
        node.post_surely("p", count, &event("a", TIME, "1").repeat(2));
        eventually("the events", || {
            let text = node.get(&format!("/v1/events?cursor={cursor}"))?.body.to_string();
            (text.matches("response_time_ms").count() as u64 == 2 * count).then_some(())
        });
    }
    node.post_surely("p", 4, &event("a", TIME, "1"));
    eventually("the digest", || (node.run(0, "verify -o json").matches(r#""pending": 0"#).count() == 3).then_some(()));
    let regular = began.elapsed().as_secs() / 60 + 1;
    assert!(checkpoints() - before > regular as f64, "the reads have waited for the regular checkpoints");
}
