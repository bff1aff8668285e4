//! A client that sends valid and invalid lines for its own apps, and erases them. It waits for each response, so it always knows how many
//! requests count, and how many are lost.

use super::actor::Actor;
use crate::answer::hour_text;
use crate::invariants::{Sent, Violation, losses_add_up};
use crate::oracle::{LOSSY_PREFIX, hour_of};
use rand::RngExt;
use serde_json::json;

const APPS: usize = 3;

struct Loser {
    actor: Actor,
    sent: [Sent; APPS],
    /// Makes each body and each erasure unique.
    round: u64,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut loser = Loser { actor, sent: Default::default(), round: 0 };
    shared.report(loser.work().await);
}

impl Loser {
    async fn work(&mut self) -> Result<(), Violation> {
        let hour = hour_of(self.actor.shared.plan.began_ms) - 2;
        while !self.actor.shared.has_ended.get() {
            self.round += 1;
            self.send(hour).await?;
            let place = self.actor.random.random_range(0..APPS);
            let app = name(place);
            if self.actor.random.random_bool(0.06) {
                let key = format!("loser-{}", self.round);
                self.actor.request("DELETE", &format!("/v1/apps/{app}"), &[("idempotency-key", &key)], "").await?;
                self.sent[place] = Sent::default();
            }
            let path = format!("/v1/top?prefix={app}&from={}&to={}", hour_text(hour), hour_text(hour + 1));
            losses_add_up(&app, self.sent[place], &self.actor.request("GET", &path, &[], "").await?)?;
            self.actor.pause().await;
            self.actor.rest().await;
        }
        Ok(())
    }

    /// Posts some lines, sometimes twice. All of them may be invalid.
    async fn send(&mut self, hour: u64) -> Result<(), Violation> {
        let mut body = String::new();
        for _ in 0..self.actor.random.random_range(1..5) {
            let place = self.actor.random.random_range(0..APPS);
            let time_ms = hour * 3_600_000 + self.actor.random.random_range(0..3_600_000);
            let is_valid = self.actor.random.random_bool(0.5);
            let ms = if is_valid { 5 } else { -5 };
            let line =
                json!({"app_id": name(place), "timestamp": time_ms, "response_time_ms": ms, "round": self.round});
            body += &format!("{line}\n");
            let sent = &mut self.sent[place];
            *if is_valid { &mut sent.valid } else { &mut sent.invalid } += 1;
            // A line without an app belongs to the event before it.
            if is_valid && self.actor.random.random_bool(0.3) {
                body += "no event\n";
                sent.invalid += 1;
            }
        }
        for _ in 0..self.actor.random.random_range(1..=2) {
            let headers = [("content-type", "application/x-ndjson")];
            self.actor.request("POST", "/v1/events?deduplicate=true", &headers, &body).await?;
        }
        Ok(())
    }
}

fn name(place: usize) -> String {
    format!("{LOSSY_PREFIX}{place}")
}
