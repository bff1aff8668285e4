//! Adds a Kafka source, follows its offsets, and pauses, resumes and updates it. Every update replaces the reader, whose last ranges may still be
//! in flight.

use super::actor::Actor;
use super::managed_source::ManagedSource;
use crate::kafka::{TOPIC, Topic, brokers};
use rand::RngExt;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The most polls during the load. One in three is followed by a change, so readers live longer in longer runs.
const POLLS_MAX: u64 = 64;

/// The shortest pause between two polls, and the pause after the load.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(250);

struct Admin {
    actor: Actor,
    topic: Rc<RefCell<Topic>>,
    brokers: [String; 2],
    source: ManagedSource,
}

/// Runs until the load has ended and the source has read the whole topic.
pub(super) async fn run(actor: Actor, topic: Rc<RefCell<Topic>>) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let interval = Duration::from_millis(shared.plan.load_ms / POLLS_MAX).max(POLL_INTERVAL_MIN);
    let mut admin = Admin { actor, topic, brokers: brokers::addresses(), source: ManagedSource::new("simulated") };
    while !admin.add().await {
        admin.actor.back_off().await;
    }
    while !admin.topic.borrow().is_read() {
        sleep(if shared.has_ended.get() { POLL_INTERVAL_MIN } else { interval }).await;
        let source = admin.poll().await;
        // A request to pause may take effect long after it has timed out, so only the reported state counts.
        if source["state"] == "paused" {
            admin.source.resume(&mut admin.actor).await;
        } else if !shared.has_ended.get() {
            match admin.actor.random.random_range(0..12_u32) {
                0 => admin.source.send(&mut admin.actor, "POST", "/pause", String::new()).await,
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
        self.source.send(&mut self.actor, "PUT", "?allow_same_topic=true", body).await
    }

    /// Acknowledges the events before the offsets that any node reports. Returns the source, or null if the node does not list it.
    async fn poll(&mut self) -> Value {
        let source = self.source.poll(&mut self.actor).await;
        for partition in source["partitions"].as_array().map(Vec::as_slice).unwrap_or_default() {
            let index = partition["partition"].as_u64().expect("a partition has a number") as usize;
            let offset = partition["offset"].as_i64().expect("a partition has an offset");
            self.topic.borrow_mut().confirm(index, offset, &mut self.actor.shared.ledger.borrow_mut());
        }
        source
    }
}
