//! Adds a source, follows its offsets, and pauses, resumes and updates it. Every update replaces the reader, whose last ranges may still be
//! in flight.

use super::actor::{Actor, mark_outcome, may_try_again};
use crate::coverage;
use crate::invariants::Violation;
use crate::kafka::{TOPIC, Topic, brokers};
use rand::RngExt;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const NAME: &str = "simulated";

/// The most polls during the load. One in three is followed by a change, so readers live longer in longer runs.
const POLLS_MAX: u64 = 64;

/// The shortest pause between two polls, and the pause after the load.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// A broker may be down, and a node may not have learned of the source or of the feature level yet.
const RETRIED_CODES: [&str; 2] = ["kafka_failed", "no_such_source"];

struct Admin {
    actor: Actor,
    topic: Rc<RefCell<Topic>>,
    brokers: [String; 2],
    /// The node that ran the reader at the last poll that found one.
    node: Option<u64>,
}

/// Runs until the load has ended and the source has read the whole topic.
pub(super) async fn run(actor: Actor, topic: Rc<RefCell<Topic>>) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let interval = Duration::from_millis(shared.plan.load_ms / POLLS_MAX).max(POLL_INTERVAL_MIN);
    let mut admin = Admin { actor, topic, brokers: brokers::addresses(), node: None };
    while !admin.add().await {
        admin.actor.back_off().await;
    }
    while !admin.topic.borrow().is_read() {
        sleep(if shared.has_ended.get() { POLL_INTERVAL_MIN } else { interval }).await;
        let source = admin.poll().await;
        // A request to pause may take effect long after it has timed out, so only the reported state counts.
        if source["state"] == "paused" {
            if admin.send("POST", "/resume", String::new()).await {
                coverage::reached("source_resumed");
            }
        } else if !shared.has_ended.get() {
            match admin.actor.random.random_range(0..12_u32) {
                0 => admin.send("POST", "/pause", String::new()).await,
                1..=3 => admin.add().await,
                _ => continue,
            };
        }
    }
}

impl Admin {
    /// Adds the source, or updates it with the brokers in the opposite order. Returns whether that has succeeded.
    async fn add(&mut self) -> bool {
        self.brokers.reverse();
        let body = json!({"brokers": self.brokers, "topic": TOPIC}).to_string();
        self.send("PUT", "?allow_same_topic=true", body).await
    }

    /// Sends a change to any node, once. Returns whether it has succeeded.
    async fn send(&mut self, method: &str, action: &str, body: String) -> bool {
        let host = self.actor.any_host();
        let path = format!("/v1/sources/{NAME}{action}");
        let sent = self.actor.client.send(&host, method, &path, &[("content-type", "application/json")], body).await;
        let Ok(response) = sent else { return false };
        mark_outcome(&self.actor.client, "order", || format!("{method} {path} {}", response.status));
        let code = response.body["code"].as_str().unwrap_or_default();
        if response.status != 200 && !may_try_again(response.status) && !RETRIED_CODES.contains(&code) {
            let detail = format!("{method} {path} returned {} {}", response.status, response.body);
            self.actor.shared.report(Err(Violation::new("receipts-stable", detail)));
        }
        response.status == 200
    }

    /// Acknowledges the events before the offsets that any node reports. Returns the source, or null if the node does not list it.
    async fn poll(&mut self) -> Value {
        let host = self.actor.any_host();
        let Ok(response) = self.actor.client.get(&host, "/v1/sources").await else { return Value::Null };
        let mut sources = response.body["sources"].as_array().into_iter().flatten();
        let source = sources.find(|source| source["name"] == NAME).cloned().unwrap_or_default();
        for partition in source["partitions"].as_array().map(Vec::as_slice).unwrap_or_default() {
            let index = partition["partition"].as_u64().expect("a partition has a number") as usize;
            let offset = partition["offset"].as_i64().expect("a partition has an offset");
            self.topic.borrow_mut().confirm(index, offset, &mut self.actor.shared.ledger.borrow_mut());
        }
        if let Some(node) = source["node"].as_u64()
            && self.node.replace(node).is_some_and(|earlier| earlier != node)
        {
            coverage::reached("source_moved");
        }
        if source["state"] == "retrying" {
            coverage::reached("source_retried");
        }
        if source["state"] == "stopped" {
            let detail = format!("the source has stopped, although the topic has all its records: {}", source["error"]);
            self.actor.shared.report(Err(Violation::new("serves-again", detail)));
        }
        source
    }
}
