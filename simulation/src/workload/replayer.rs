//! A client that turns the retention of events on, sends, repeats and erases events of its own apps, and reads them back. It waits for
//! each response, so it always knows what a consumer must get.

use super::actor::{Actor, may_try_again};
use crate::answer::hour_text;
use crate::invariants::{Aging, Expirable, Retained, Violation, expiry_justified, replayed_once};
use crate::oracle::{REPLAYED_PREFIX, hour_of};
use crate::{coverage, exceptions};
use rand::RngExt;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

const APPS: u64 = 6;

struct Replayer {
    actor: Actor,
    /// In the order in which they were sent.
    events: Vec<Retained>,
    /// Events are in this hour or the next.
    hour: u64,
    sequence: u64,
}

/// Where a consumer stands.
#[derive(Clone)]
struct Position {
    /// `None` for the earliest event.
    cursor: Option<String>,
    /// It has passed exactly the events that were sent before this time.
    at: Instant,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut replayer = Replayer { actor, events: Vec::new(), hour: hour_of(shared.plan.began_ms) - 3, sequence: 0 };
    shared.report(replayer.work().await);
}

impl Replayer {
    async fn work(&mut self) -> Result<(), Violation> {
        let earliest = Position { cursor: None, at: Instant::now() };
        self.retain_events().await?;
        let mut positions = vec![earliest];
        while !self.actor.shared.has_ended.get() || !self.actor.shared.faults_are_over.get() {
            for _ in 0..self.actor.random.random_range(1..6) {
                self.send().await?;
                self.actor.pause().await;
            }
            if self.actor.random.random_bool(0.4) {
                self.erase().await?;
            }
            // One consumer keeps up, and another one resumes from any earlier position.
            for place in [positions.len() - 1, self.actor.random.random_range(0..positions.len())] {
                positions.extend(self.consume(positions[place].clone()).await?);
            }
            self.actor.rest().await;
        }
        for position in positions.into_iter().step_by(3) {
            self.consume(position).await?;
        }
        Ok(())
    }

    async fn retain_events(&mut self) -> Result<(), Violation> {
        let shared = self.actor.shared.clone();
        if !shared.has_eraser() {
            let settings = shared.with_limits(json!({"retention": "forever", "retention_by_prefix": {}})).to_string();
            while self.actor.change_settings("PUT", "/v1/settings", &settings).await?.is_none() {}
            shared.retains_events.set(true);
        }
        while !shared.retains_events.get() {
            self.actor.back_off().await;
        }
        Ok(())
    }

    async fn send(&mut self) -> Result<(), Violation> {
        self.sequence += 1;
        let random = &mut self.actor.random;
        let mut body = String::new();
        for number in 0..random.random_range(1..20) {
            let line = json!({
                "app_id": format!("{REPLAYED_PREFIX}{}", random.random_range(0..APPS)),
                "timestamp": format!("{}:30:00.000Z", hour_text(self.hour + random.random_range(0..2))),
                "response_time_ms": self.sequence * 100 + number,
                "route": if random.random_bool(0.5) { "/a" } else { "/b" },
                "labels": {"version": random.random_range(0..2).to_string()},
            });
            body += &format!("{line}\n");
            self.events.push(Retained { line, sent_at: Instant::now() });
        }
        let sequence = self.sequence.to_string();
        let headers = [
            ("content-type", "application/x-ndjson"),
            ("hourmark-producer", "replayer"),
            ("hourmark-sequence", &sequence),
        ];
        for _ in 0..random.random_range(1..=2) {
            self.actor.request("POST", "/v1/events", &headers, &body).await?;
        }
        Ok(())
    }

    /// Erases an hour of an app, or a route or a version in that hour.
    async fn erase(&mut self) -> Result<(), Violation> {
        let random = &mut self.actor.random;
        let app = format!("{REPLAYED_PREFIX}{}", random.random_range(0..APPS));
        let hour = self.hour + random.random_range(0..2);
        let is_selected = |line: &Value| {
            line["app_id"] == app && line["timestamp"].as_str().is_some_and(|time| time.starts_with(&hour_text(hour)))
        };
        let mut path = format!("/v1/apps/{app}?from={}&to={}", hour_text(hour), hour_text(hour + 1));
        match [("&route=", "/route", "/a"), ("&label=version:", "/labels/version", "0")].get(random.random_range(0..3))
        {
            None => self.events.retain(|event| !is_selected(&event.line)),
            Some((parameter, field, erased)) => {
                path.extend([*parameter, erased]);
                let selected = self.events.iter_mut().map(|event| &mut event.line).filter(|line| is_selected(line));
                selected
                    .filter_map(|line| line.pointer_mut(field))
                    .filter(|value| **value == *erased)
                    .for_each(|value| *value = json!("(other)"));
            }
        }
        self.actor
            .request("DELETE", &path, &[("idempotency-key", &format!("replayer-{}", self.sequence))], "")
            .await
            .map(drop)
    }

    /// Reads and checks all events after a position. Returns the new position, or `None` if the old one has expired.
    async fn consume(&mut self, from: Position) -> Result<Option<Position>, Violation> {
        let at = Instant::now();
        let Some((_, until, _)) = self.page("from=latest", at).await? else { return Ok(None) };
        let mut cursor = from.cursor.clone();
        let mut lines = Vec::new();
        loop {
            let start = cursor.map_or("from=earliest".to_owned(), |cursor| format!("cursor={cursor}"));
            let Some((page, next, has_more)) = self.page(&format!("{start}&until={until}"), from.at).await? else {
                return Ok(None);
            };
            lines.extend(page);
            cursor = Some(next);
            if !has_more {
                break;
            }
        }
        let passed = self.events.partition_point(|event| event.sent_at < from.at);
        let expirable = if from.cursor.is_none() { self.expirable() } else { Expirable::Nothing };
        replayed_once(&self.events[passed..], &lines, &expirable)?;
        Ok(Some(Position { cursor, at }))
    }

    fn expirable(&self) -> Expirable {
        let shared = &self.actor.shared;
        let mut faults = shared.time_skips.borrow().clone();
        faults.extend(shared.most_clocks_ahead.get());
        if let Some(until) = shared.disks_full_until.get() {
            exceptions::applied("events_given_up");
            faults.push(Aging { until, by: Duration::MAX });
        }
        Expirable::Aged(faults)
    }

    /// Returns the lines, the next cursor and whether there are more; `None` after a justified `410`.
    async fn page(
        &mut self,
        position: &str,
        caught_up_at: Instant,
    ) -> Result<Option<(Vec<Value>, String, bool)>, Violation> {
        let path = format!("/v1/events?prefix={REPLAYED_PREFIX}&{position}");
        loop {
            let host = self.actor.any_host();
            match self.actor.client.get(&host, &path).await {
                Ok(answer) if answer.status == 200 => {
                    let header =
                        |name| answer.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
                    let lines: Result<_, _> = serde_json::Deserializer::from_slice(&answer.bytes).into_iter().collect();
                    let lines =
                        lines.map_err(|error| Violation::new("replayed-once", format!("GET {path}: {error}")))?;
                    return Ok(Some((lines, header("hourmark-next").to_owned(), header("hourmark-more") == "true")));
                }
                Ok(answer) if answer.status == 410 => {
                    coverage::reached("cursor_expired");
                    return expiry_justified(caught_up_at, &self.expirable(), &answer.body).map(|()| None);
                }
                Ok(answer) if !may_try_again(answer.status) && !self.actor.client.is_about_disk(&host, &answer) => {
                    return Err(Violation::new(
                        "replayed-once",
                        format!("GET {path} returned {} {}", answer.status, answer.body),
                    ));
                }
                _ => self.actor.back_off().await,
            }
        }
    }
}
