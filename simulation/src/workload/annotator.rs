//! A client that sends events with trace IDs and messages to its own apps, and erases them. It waits for each response, so it always knows
//! their exemplars.

use super::actor::{Actor, may_try_again};
use crate::answer::hour_text;
use crate::exceptions::Subject;
use crate::invariants::{Annotated, Violation, exemplars_exact};
use crate::observe;
use crate::oracle::{ANNOTATED_PREFIX, hour_of};
use rand::RngExt;
use serde_json::{Value, json};

const APPS: usize = 3;
const KINDS: [&str; 2] = ["slowest", "failed"];
const ROUTES: [&str; 3] = ["", "/a", "/a/b"];
const MESSAGES: [Option<&str>; 6] = [None, None, Some(""), Some("no stock"), Some("no stock"), Some("timed out")];

struct Annotator {
    actor: Actor,
    /// The events of each app that can still be exemplars.
    events: [Vec<Annotated>; APPS],
    /// Events lie within five minutes of the start of this hour.
    hour: u64,
    sequence: u64,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut annotator =
        Annotator { actor, events: Default::default(), hour: hour_of(shared.plan.began_ms) - 2, sequence: 0 };
    shared.report(annotator.work().await);
}

impl Annotator {
    async fn work(&mut self) -> Result<(), Violation> {
        while !self.actor.shared.has_ended.get() {
            let app = self.actor.random.random_range(0..APPS);
            self.send(app).await?;
            if self.actor.random.random_bool(0.08) {
                self.erase(app).await?;
            }
            for kind in KINDS {
                let response = self.actor.request("GET", &self.path(app, kind), &[], "").await?;
                exemplars_exact(&self.events[app], kind, &response)?;
            }
            self.actor.pause().await;
            self.actor.rest().await;
        }
        while !self.actor.shared.faults_are_over.get() {
            self.actor.back_off().await;
        }
        for app in 0..APPS {
            let token = self.send(app).await?;
            self.check_each_node(app, &format!("&consistency=local&after={token}")).await?;
        }
        Ok(())
    }

    async fn check_each_node(&mut self, app: usize, parameters: &str) -> Result<(), Violation> {
        for host in self.actor.shared.hosts() {
            for kind in KINDS {
                if let Some(response) = self.get_locally(&host, &(self.path(app, kind) + parameters)).await? {
                    exemplars_exact(&self.events[app], kind, &response)?;
                }
            }
        }
        Ok(())
    }

    /// Returns `None` if the node has no replica of the app, or has left the cluster. The judge limits how long this may take.
    async fn get_locally(&mut self, host: &str, path: &str) -> Result<Option<Value>, Violation> {
        while self.actor.shared.hosts().iter().any(|member| member == host) {
            match self.actor.client.get(host, path).await {
                Ok(answer) if answer.status == 200 => return Ok(Some(answer.body)),
                Ok(answer) if answer.body["detail"].to_string().contains("has no replica") => break,
                Ok(answer) if !may_try_again(answer.status) && !self.actor.client.is_about_disk(host, &answer) => {
                    return Err(Violation::new("fresh-reads", format!("GET {host}{path} returned {}", answer.body)));
                }
                _ => self.actor.back_off().await,
            }
        }
        Ok(None)
    }

    /// Returns the token of the write.
    async fn send(&mut self, app: usize) -> Result<String, Violation> {
        self.sequence += 1;
        // Exemplars are kept only for the times that have minutes.
        let has_minutes = self.actor.shared.plan.allows(Subject::ExemplarsAndLinks);
        let random = &mut self.actor.random;
        let mut body = String::new();
        for number in 0..random.random_range(1..20) {
            let event = Annotated {
                trace_id: format!("{:x}{number:02x}", self.sequence),
                route: ROUTES[random.random_range(0..ROUTES.len())],
                // Times do not repeat, so the content of events never has to break a tie.
                time_ms: self.hour * 3_600_000 - 300_000 + (20 * self.sequence + number) * 100_003 % 600_000,
                response_ms: random.random_range(1..30),
                message: MESSAGES[random.random_range(0..MESSAGES.len())],
                drops_before: has_minutes.then(observe::exemplar_drops),
            };
            let line = json!({
                "app_id": format!("{ANNOTATED_PREFIX}{app}"), "timestamp": event.time_ms, "response_time_ms": event.response_ms,
                "route": event.route, "labels": {"version": number % 2},
                "trace_id": event.trace_id, "error": event.message.is_some(), "error_message": event.message,
            });
            body += &format!("{line}\n");
            self.events[app].push(event);
        }
        let sequence = self.sequence.to_string();
        let headers = [
            ("content-type", "application/x-ndjson"),
            ("hourmark-producer", "annotator"),
            ("hourmark-sequence", &sequence),
        ];
        Ok(self.actor.request("POST", "/v1/events", &headers, &body).await?["token"]
            .as_str()
            .unwrap_or_default()
            .to_owned())
    }

    /// Erases an hour of an app or of one of its routes. Both remove all the app's exemplars in that hour.
    async fn erase(&mut self, app: usize) -> Result<(), Violation> {
        let hour = self.hour - self.actor.random.random_range(0..2);
        let route = if self.actor.random.random_bool(0.5) { "&route=/a" } else { "" };
        let path =
            format!("/v1/apps/{ANNOTATED_PREFIX}{app}?from={}&to={}{route}", hour_text(hour), hour_text(hour + 1));
        self.events[app].retain(|event| hour_of(event.time_ms) != hour);
        self.actor
            .request("DELETE", &path, &[("idempotency-key", &format!("annotator-{}", self.sequence))], "")
            .await
            .map(drop)
    }

    /// The default range would depend on the clock of the node.
    fn path(&self, app: usize, kind: &str) -> String {
        let range = format!("from={}&to={}", hour_text(self.hour - 1), hour_text(self.hour + 1));
        format!("/v1/exemplars?app_id={ANNOTATED_PREFIX}{app}&kind={kind}&{range}")
    }
}
