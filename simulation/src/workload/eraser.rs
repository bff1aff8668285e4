//! A client that erases its own apps and changes their retention. It does one thing after the other, each until it is answered, so it
//! always knows exactly what must be there and what must be gone.

use super::actor::{Actor, mark_outcome};
use super::values::ndjson;
use crate::answer::hour_text;
use crate::client::NoAnswer;
use crate::coverage;
use crate::exceptions::Subject;
use crate::invariants::{Violation, check_erased, check_left};
use crate::oracle::{ERASED_PREFIX, Events, Key, Tally, hour_of};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// The retention, in hours. Old hours are half as old again, which is beyond any jump of a clock.
const KEPT_HOURS: u64 = 240;
/// Its apps, and the hours of each.
const APPS: u64 = 3;
const HOURS: u64 = 3;
/// Each erasure has every node replace its files, which takes long to simulate.
const PAUSES_A_STEP: usize = 6;
/// How long after the faults and the full hour an hour may take to expire.
const EXPIRES_WITHIN_MS: u64 = 20_000;

struct Eraser {
    actor: Actor,
    /// What must be there.
    left: BTreeMap<Key, Tally>,
    /// Numbers its requests.
    sequence: u64,
    /// How often it has changed the settings. After an odd number of changes, old hours are kept.
    changes: u64,
    /// The last erasure: its path and key, and the hours and events that it took.
    last: Option<(String, String, (u64, u64))>,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(actor: Actor) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let mut eraser = Eraser { actor, left: BTreeMap::new(), sequence: 0, changes: 0, last: None };
    shared.report(eraser.work().await);
}

impl Eraser {
    async fn work(&mut self) -> Result<(), Violation> {
        let oldest = (format!("{ERASED_PREFIX}aging"), self.hour(KEPT_HOURS));
        self.send(&oldest, 1).await?;
        self.change_retention().await?;
        while !self.actor.shared.has_ended.get() {
            let key = self.any_key();
            match self.actor.random.random_range(0..10) {
                0..=2 => self.add(&key, 3).await?,
                3 | 4 => self.erase_some(&key).await?,
                5 => self.repeat(&key).await?,
                6 | 7 => self.replace(&key).await?,
                8 => self.send_old().await?,
                _ => self.change_retention().await?,
            }
            let host = self.actor.any_host();
            self.check(&host, &key, "").await?;
            for _ in 0..PAUSES_A_STEP {
                if !self.actor.shared.has_ended.get() {
                    self.actor.pause().await;
                }
            }
        }
        self.check_all(oldest).await
    }

    /// Returns whether a retention can be checked. A node that starts alone with a clock that is wrong by months cannot know that.
    fn has_retention(&self) -> bool {
        self.actor.shared.plan.allows(Subject::HourRetention)
    }

    fn hour(&self, age: u64) -> u64 {
        hour_of(self.actor.shared.plan.began_ms) - age
    }

    fn key(&self, number: u64) -> Key {
        (format!("{ERASED_PREFIX}app-{}", number / HOURS), self.hour(number % HOURS))
    }

    fn any_key(&mut self) -> Key {
        let number = self.actor.random.random_range(0..APPS * HOURS);
        self.key(number)
    }

    /// Each time that old hours are kept again they get another app: an attempt that was given up may arrive at any time.
    fn old_key(&self) -> Key {
        (format!("{ERASED_PREFIX}old-{}", self.changes.div_ceil(2)), self.hour(KEPT_HOURS * 3 / 2))
    }

    async fn add(&mut self, key: &Key, count: u64) -> Result<(), Violation> {
        let (sent, _) = self.send(key, count).await?;
        self.left.entry(key.clone()).or_default().merge(&sent);
        Ok(())
    }

    /// Returns the values, and the receipt.
    async fn send(&mut self, key: &Key, count: u64) -> Result<(Tally, Value), Violation> {
        let values = (0..count).map(|_| self.actor.random.random_range(1..1_000_000_000));
        let events: Events = values.map(|value| (key.0.clone(), key.1 * 3_600_000, value)).collect();
        let mut sent = Tally::default();
        events.iter().for_each(|(_, _, value)| sent.add(*value));
        let sequence = self.next_number();
        let headers = [
            ("content-type", "application/x-ndjson"),
            ("hourmark-producer", "eraser"),
            ("hourmark-sequence", &sequence),
        ];
        let receipt = self.actor.request("POST", "/v1/events", &headers, &ndjson(&events)).await?;
        for (app, time, value) in &events {
            self.actor.shared.ledger.borrow_mut().acked_cells.add(app, *time, *value);
        }
        Ok((sent, receipt))
    }

    /// Erases an app, or an hour of all apps.
    async fn erase_some(&mut self, key: &Key) -> Result<(), Violation> {
        if self.actor.random.random_bool(0.5) {
            return self.erase(format!("/v1/apps/{}", key.0), |other| other.0 == key.0).await;
        }
        self.erase(format!("/v1/apps?prefix={ERASED_PREFIX}&{}", range(key)), |other| other.1 == key.1).await
    }

    async fn erase(&mut self, path: String, goes: impl Fn(&Key) -> bool) -> Result<(), Violation> {
        let gone: Vec<(Key, Tally)> = self.left.extract_if(.., |key, _| goes(key)).collect();
        for ((app, hour), _) in &gone {
            self.actor.shared.ledger.borrow_mut().acked_cells.erase(app, *hour);
        }
        let (number, amount) =
            (self.next_number(), (gone.len() as u64, gone.iter().map(|(_, tally)| tally.count).sum()));
        let answer = self.actor.request("DELETE", &path, &[("idempotency-key", &number)], "").await?;
        check_erased(&path, &answer, amount)?;
        mark_outcome(&self.actor.client, "ack", || format!("erased {path}"));
        self.last = Some((path, number, amount));
        if let Some((key, _)) = gone.first() {
            coverage::reached("hours_erased");
            self.check_local(key, &answer).await?;
        }
        Ok(())
    }

    /// Repeats the last erasure after further events, which it must not take.
    async fn repeat(&mut self, key: &Key) -> Result<(), Violation> {
        let Some((path, number, amount)) = self.last.clone() else { return Ok(()) };
        self.add(key, 2).await?;
        check_erased(&path, &self.actor.request("DELETE", &path, &[("idempotency-key", &number)], "").await?, amount)
    }

    /// Replaces an hour that a node has cached by as many other events.
    async fn replace(&mut self, key: &Key) -> Result<(), Violation> {
        let host = self.actor.any_host();
        self.add(key, 1).await?;
        self.check(&host, key, "").await?;
        let count = self.left[key].count;
        self.erase(format!("/v1/apps/{}?{}", key.0, range(key)), |other| other == key).await?;
        self.add(key, count).await?;
        self.check(&host, key, "").await
    }

    /// Sends events for an hour that has expired, which must not come back, or for one that is kept again, which must count.
    async fn send_old(&mut self) -> Result<(), Violation> {
        let (mut key, host, is_kept) =
            (self.old_key(), self.actor.any_host(), self.changes % 2 == 1 || !self.has_retention());
        if is_kept {
            key.0 += &format!("-{}", self.sequence);
        }
        let (sent, receipt) = self.send(&key, 2).await?;
        if is_kept {
            if receipt["accepted"] != 2 {
                return Ok(()); // A node that did not know the new settings yet may have refused an attempt.
            }
            self.left.insert(key.clone(), sent);
        }
        self.check(&host, &key, "").await
    }

    /// Lets old hours expire, or keeps them again. Turns quarters on and off too, and limits the minutes, which must change no
    /// hour of any app.
    async fn change_retention(&mut self) -> Result<(), Violation> {
        let kept = if self.has_retention() { format!("{KEPT_HOURS}h") } else { "forever".to_owned() };
        let expires = self.changes % 2 == 1 && self.has_retention();
        let rules =
            json!({ ERASED_PREFIX: kept, format!("{ERASED_PREFIX}old-"): if expires { &kept } else { "forever" } });
        // Each request has to change something, because only a change counts as a revision.
        let is_hourly = if self.has_retention() { self.changes % 3 == 2 } else { self.changes % 2 == 1 };
        let window = if is_hourly { "1h" } else { "15m" };
        let settings = json!({"retention": "forever", "window": window, "retention_by_prefix": rules});
        let mut settings = self.actor.shared.with_limits(settings);
        let answer = loop {
            // The revision keeps an attempt that arrives late from undoing a later change. The changes of others are revisions too.
            settings["revision"] = match self.actor.shared.has_moving_settings() {
                true => self.actor.request("GET", "/v1/settings", &[], "").await?["revision"].take(),
                false => self.changes.into(),
            };
            if let Some(answer) = self.actor.change_settings("PUT", "/v1/settings", &settings.to_string()).await? {
                break answer;
            }
        };
        self.changes += 1;
        self.actor.shared.retains_events.set(self.actor.shared.plan.load.replays);
        let old = self.old_key().1;
        let gone: Vec<_> = self.left.extract_if(.., |key, _| expires && key.1 == old).collect();
        if let Some((key, _)) = gone.first() {
            coverage::reached("hours_expired");
            self.check_local(key, &answer["expired"]).await?;
        }
        self.send_old().await
    }

    /// Asks for everything once more. The `oldest` hour that was kept at the beginning expires when the next hour begins.
    async fn check_all(&mut self, oldest: Key) -> Result<(), Violation> {
        let shared = self.actor.shared.clone();
        let mut keys: Vec<Key> = (0..APPS * HOURS).map(|number| self.key(number)).collect();
        if hour_of(shared.now_ms() - shared.plan.world.skew_ms) > self.hour(0)
            && shared.plan.allows(Subject::PunctualExpiry)
        {
            // Its partition has to serve first.
            self.actor.request("DELETE", &format!("/v1/apps/{}?dry_run=true", oldest.0), &[], "").await?;
            sleep(Duration::from_millis(EXPIRES_WITHIN_MS)).await;
            keys.push(oldest);
        }
        let hosts = shared.hosts();
        let checks = keys.iter().zip(hosts.iter().cycle()).map(|(key, host)| self.check(host, key, ""));
        futures::future::try_join_all(checks).await.map(drop)
    }

    async fn check_local(&mut self, key: &Key, erased: &Value) -> Result<(), Violation> {
        let (host, token) = (self.actor.any_host(), erased["token"].as_str().unwrap_or_default());
        self.check(&host, key, &format!("&consistency=local&after={token}")).await
    }

    async fn check(&self, host: &str, key: &Key, more: &str) -> Result<(), Violation> {
        let place = format!("{host}, {} {}{more}", key.0, hour_text(key.1));
        match self.actor.client.hour(host, &key.0, key.1, more).await {
            Ok(answer) => check_left(&place, answer.as_ref(), self.left.get(key)),
            Err(NoAnswer::Wrong(what)) => Err(Violation::new("fresh-reads", format!("{place}: {what}"))),
            Err(NoAnswer::Unanswered | NoAnswer::Unavailable) => Ok(()),
        }
    }

    fn next_number(&mut self) -> String {
        self.sequence += 1;
        self.sequence.to_string()
    }
}

fn range((_, hour): &Key) -> String {
    format!("from={}&to={}", hour_text(*hour), hour_text(hour + 1))
}
