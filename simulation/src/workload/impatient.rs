//! An operator who issues random valid commands, each as soon as the previous one has returned, and switches removed nodes off at once.
//!
//! The operator has a source of their own, which copies the topic into one app. That app's count shows whether a command took effect. A
//! removal that returns too early costs the cluster its majority, which the judge notices.

use super::actor::Actor;
use super::operator::{id_of, send_order};
use crate::client::NoAnswer;
use crate::coverage;
use crate::invariants::{Violation, took_effect};
use crate::kafka::{TOPIC, brokers};
use crate::oracle::COPY_PREFIX;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;

/// What the commands so far have made of the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SourceCondition {
    Absent,
    Running,
    Paused,
}

struct Operator {
    actor: Actor,
    source: SourceCondition,
    /// Numbers the names of the source and its app.
    generation: u64,
    /// The app's count, if it is known and must not change.
    frozen: Option<u64>,
    /// Numbers the erasures, so that each can be retried.
    erasures: u64,
}

/// Runs until the load has ended and the operator's source has read the whole topic.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut operator = Operator { actor, source: SourceCondition::Absent, generation: 0, frozen: Some(0), erasures: 0 };
    shared.report(operator.work().await);
}

impl Operator {
    async fn work(&mut self) -> Result<(), Violation> {
        while !self.actor.shared.has_ended.get() {
            match (self.actor.random.random_range(0..24), self.source) {
                (0, _) => self.remove_node().await,
                (1, _) => self.drain_and_undo().await,
                (2..=5, SourceCondition::Running) => self.stop_source("POST", "/pause", SourceCondition::Paused).await,
                (6..=8, SourceCondition::Running | SourceCondition::Paused) => {
                    self.stop_source("DELETE", "", SourceCondition::Absent).await
                }
                (9..=14, SourceCondition::Absent | SourceCondition::Paused) => self.start_source().await,
                (2..=8, SourceCondition::Absent) => self.erase().await,
                (15, _) => self.change_replication_factor().await,
                _ => self.actor.pause().await,
            }
            self.check().await?;
        }
        while self.source != SourceCondition::Running {
            self.start_source().await;
        }
        let topic = self.actor.shared.topic.clone();
        while self.check().await? != Some(topic.borrow().committed_events()) || !topic.borrow().is_complete {
            self.actor.back_off().await;
        }
        Ok(())
    }

    /// Returns the number and the ID of any node, unless it is the last one.
    async fn any_node(&mut self) -> Option<(u64, u64)> {
        let shared = &self.actor.shared;
        let nodes: Vec<u64> = (1..=shared.nodes.get()).filter(|node| !shared.lost.borrow().contains(node)).collect();
        let number = *nodes.choose(&mut self.actor.random).filter(|_| nodes.len() > 1)?;
        Some((number, id_of(&mut self.actor, number).await?))
    }

    async fn remove_node(&mut self) {
        let Some((number, id)) = self.any_node().await else { return };
        let shared = self.actor.shared.clone();
        shared.leaving.borrow_mut().insert(number);
        if send_order(&mut self.actor, "DELETE", &format!("/v1/nodes/{id}?force=true")).await == 200 {
            shared.lost.borrow_mut().push(number);
            shared.must_stop.set(Some(number));
            coverage::reached("removed_node_switched_off");
        }
    }

    async fn drain_and_undo(&mut self) {
        let Some((_, id)) = self.any_node().await else { return };
        for method in ["PUT", "DELETE"] {
            send_order(&mut self.actor, method, &format!("/v1/nodes/{id}/drain")).await;
        }
    }

    async fn change_replication_factor(&mut self) {
        let path = format!("/v1/replication?force=true&factor={}", self.actor.random.random_range(1..=5));
        if send_order(&mut self.actor, "PUT", &path).await == 200 {
            coverage::reached("replication_factor_changed");
        }
    }

    /// Resumes the source, or adds it after erasing what its predecessor has counted.
    async fn start_source(&mut self) {
        let is_done = if self.source == SourceCondition::Paused {
            self.change_source("POST", "/resume", String::new()).await
        } else {
            self.erase().await;
            let body = json!({"brokers": brokers::addresses(), "topic": TOPIC, "fields": {"fixed_app": self.name()}});
            self.change_source("PUT", "?allow_same_topic=true", body.to_string()).await
        };
        if is_done {
            self.source = SourceCondition::Running;
            self.frozen = None;
        }
    }

    async fn stop_source(&mut self, method: &str, action: &str, result: SourceCondition) {
        if self.change_source(method, action, String::new()).await {
            self.source = result;
            coverage::reached("source_fenced");
        }
    }

    /// Sends a command once, and returns whether it has succeeded.
    async fn change_source(&mut self, method: &str, action: &str, body: String) -> bool {
        let host = self.actor.any_host();
        let path = format!("/v1/sources/{}", self.name());
        let headers = [("content-type", "application/json")];
        match self.actor.client.send(&host, method, &format!("{path}{action}"), &headers, body).await {
            Ok(response) if response.status == 200 => return true,
            Ok(response) if response.body["code"] == "kafka_failed" => self.actor.back_off().await,
            // The command may take effect at any later time, so nothing can be expected of this source or its app any more.
            _ => {
                send_order(&mut self.actor, "DELETE", &path).await;
                self.generation += 1;
                self.source = SourceCondition::Absent;
                self.frozen = Some(0);
            }
        }
        false
    }

    async fn erase(&mut self) {
        self.erasures += 1;
        let key = format!("impatient-{}", self.erasures);
        let path = format!("/v1/apps/{}", self.name());
        loop {
            let host = self.actor.any_host();
            match self.actor.client.send(&host, "DELETE", &path, &[("idempotency-key", &key)], String::new()).await {
                Ok(response) if response.status == 200 => break,
                _ => self.actor.back_off().await,
            }
        }
        self.frozen = Some(0);
    }

    /// Checks the app's count, and returns it if the node has responded.
    async fn check(&mut self) -> Result<Option<u64>, Violation> {
        let host = self.actor.any_host();
        let count = match self.actor.client.summary(&host, &self.name()).await {
            Ok(summary) => summary.map_or(0, |summary| summary.count),
            Err(NoAnswer::Wrong(what)) => return Err(Violation::new("fresh-reads", format!("{host}: {what}"))),
            Err(NoAnswer::Unanswered | NoAnswer::Unavailable) => return Ok(None),
        };
        let committed = self.actor.shared.topic.borrow().committed_events();
        took_effect(&self.name(), count, self.frozen.map_or(0..=committed, |frozen| frozen..=frozen))?;
        self.frozen = (self.source != SourceCondition::Running).then_some(count);
        Ok(Some(count))
    }

    fn name(&self) -> String {
        format!("{COPY_PREFIX}{}", self.generation)
    }
}
