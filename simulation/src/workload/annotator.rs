//! A client that sends events with trace IDs and messages to its own apps, and erases them. It waits for each response, so it always knows
//! their exemplars.

use super::actor::Actor;
use crate::answer::hour_text;
use crate::invariants::{Annotated, Violation, exemplars_exact};
use crate::oracle::{ANNOTATED_PREFIX, hour_of};
use rand::RngExt;
use serde_json::json;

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
        // A node drops annotations until it has learned the feature level, which this query needs too.
        self.check_each_node(0, "").await?;
        while !self.actor.shared.has_ended.get() {
            let app = self.actor.random.random_range(0..APPS);
            self.send(app).await?;
            if self.actor.random.random_bool(0.08) {
                self.erase(app).await?;
            }
            for kind in KINDS {
                exemplars_exact(&self.events[app], kind, &self.actor.request("GET", &path(app, kind), &[], "").await?)?;
            }
            self.actor.pause().await;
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

    async fn check_each_node(&self, app: usize, parameters: &str) -> Result<(), Violation> {
        for host in self.actor.shared.hosts() {
            for kind in KINDS {
                let response = self.actor.client.settled(&host, &(path(app, kind) + parameters)).await;
                exemplars_exact(
                    &self.events[app],
                    kind,
                    &response.map_err(|why| Violation::new("serves-again", why))?,
                )?;
            }
        }
        Ok(())
    }

    /// Returns the token of the write.
    async fn send(&mut self, app: usize) -> Result<String, Violation> {
        self.sequence += 1;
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
}

fn path(app: usize, kind: &str) -> String {
    format!("/v1/exemplars?app_id={ANNOTATED_PREFIX}{app}&kind={kind}")
}
