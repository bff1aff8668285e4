//! A client that puts a name into one or several stores, erases it, and looks for it in all of them.

use super::actor::{Actor, may_try_again};
use crate::coverage;
use crate::invariants::{Violation, is_forgotten, was_counted};
use crate::oracle::{FORGOTTEN_PREFIX, hour_of};
use rand::RngExt;
use serde_json::{Value, json};

/// An app can have this many values of a label in an hour. Further ones reach only exemplars and retained events.
const LABEL_VALUES_MAX: u64 = 1000;

struct Forgetter {
    actor: Actor,
    app: String,
    time_ms: u64,
    sequence: u64,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let time_ms = (hour_of(shared.plan.began_ms) - 2) * 3_600_000;
    shared.report(Forgetter { actor, app: format!("{FORGOTTEN_PREFIX}app"), time_ms, sequence: 0 }.work().await);
}

impl Forgetter {
    async fn work(&mut self) -> Result<(), Violation> {
        let filler = (0..LABEL_VALUES_MAX).map(|user| json!({"app_id": self.app, "labels": {"user": user}}));
        self.send("events", filler.collect()).await?;
        while !self.actor.shared.has_ended.get() {
            // The last letter keeps one name from being the start of another.
            let name = format!("secret{}x", self.sequence);
            let erasure = self.store(&name).await?;
            self.erase(&name, &erasure).await?;
            self.actor.pause().await;
            self.actor.rest().await;
        }
        Ok(())
    }

    /// Sends a name as a label, a route, a target or an app that has only calls. Returns the path that erases it.
    async fn store(&mut self, name: &str) -> Result<String, Violation> {
        let app = self.app.clone();
        let caller = format!("{FORGOTTEN_PREFIX}{name}");
        let message = format!("{name} has no account");
        let (kind, line, erasure) = match self.actor.random.random_range(0..4) {
            0 => {
                let line = json!({"app_id": app, "labels": {"user": name}, "error": true, "error_message": message});
                ("events", line, format!("/{app}?label=user:{name}"))
            }
            1 => {
                let line = json!({"app_id": app, "route": name, "error": true, "error_message": message});
                ("events", line, format!("/{app}?route={name}"))
            }
            2 => ("calls", json!({"app_id": app, "target": name}), format!("/{app}?route={name}")),
            _ => ("calls", json!({"app_id": caller, "target": "mail"}), format!("?prefix={caller}")),
        };
        // Twice, so that the name would be the first in a ranking.
        self.send(kind, vec![line; 2]).await?;
        Ok(format!("/v1/apps{erasure}"))
    }

    async fn send(&mut self, kind: &str, lines: Vec<Value>) -> Result<(), Violation> {
        self.sequence += 1;
        let mut body = String::new();
        for mut line in lines {
            line["timestamp"] = (self.time_ms + self.sequence).into();
            line["response_time_ms"] = 1.into();
            body += &format!("{line}\n");
        }
        let sequence = self.sequence.to_string();
        let headers = [
            ("content-type", "application/x-ndjson"),
            ("hourmark-producer", "forgetter"),
            ("hourmark-sequence", &sequence),
        ];
        self.actor.request("POST", &format!("/v1/{kind}"), &headers, &body).await.map(drop)
    }

    async fn erase(&mut self, name: &str, erasure: &str) -> Result<(), Violation> {
        // Each query comes with the field of the dry run that counts its store.
        let app = &self.app;
        let mut queries = vec![
            (format!("/v1/top?app_id={app}&last=24h&by=count&limit=3&group_by=user"), "/events"),
            (format!("/v1/top?app_id={app}&last=24h&by=count&group_by=route"), "/events"),
            (format!("/v1/exemplars?app_id={app}&last=24h&kind=failed"), "/details/matching_exemplars"),
            (format!("/v1/calls?prefix={FORGOTTEN_PREFIX}&last=24h"), "/details/calls"),
        ];
        if self.actor.shared.retains_events.get() {
            queries.push((format!("/v1/events?app_id={app}&from=earliest&outcome=error"), "/details/retained_events"));
        }

        let dry_run = self.actor.request("DELETE", &format!("{erasure}&dry_run=true"), &[], "").await?;
        for (path, field) in &queries {
            let response = self.get(path).await?;
            was_counted(name, &dry_run, field, &response)?;
            if response.contains(name) && dry_run["events"] == 0 {
                coverage::reached("name_outside_rollups");
            }
        }
        self.actor.request("DELETE", erasure, &[("idempotency-key", name)], "").await?;
        for (path, _) in &queries {
            is_forgotten(name, path, &self.get(path).await?)?;
        }
        Ok(())
    }

    /// Returns the body of a response as text, because events are not one JSON value.
    async fn get(&mut self, path: &str) -> Result<String, Violation> {
        loop {
            let host = self.actor.any_host();
            match self.actor.client.get(&host, path).await {
                Ok(answer) if answer.status == 200 => return Ok(String::from_utf8_lossy(&answer.bytes).into_owned()),
                Ok(answer) if !may_try_again(answer.status) && !self.actor.client.is_about_disk(&host, &answer) => {
                    let detail = format!("GET {path} returned {} {}", answer.status, answer.body);
                    return Err(Violation::new("fresh-reads", detail));
                }
                _ => self.actor.back_off().await,
            }
        }
    }
}
