//! Teams that share a cluster, each with its own receiver and a key for its own apps. Two pagers each cover the apps of several teams.
//!
//! `shop` and `store` fail because `payments` does, and the team of `shop` acknowledges only its own incident. `cart` has some errors, is muted by its team,
//! and gets much worse before the mute ends.

use super::actor::{Actor, may_try_again};
use super::producer::send_until_answered;
use super::shared::Shared;
use super::webhook::Webhook;
use crate::client::Client;
use crate::coverage;
use crate::invariants::{Violation, pager_informed, webhook_informed};
use crate::oracle::TEAM_PREFIX;
use cluster::Secret;
use serde_json::{Value, json};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Above the numbers of the other clients of the load, and not that of another part of the on-call client.
const ACTOR: u64 = 97;

const SHOP: &str = "team-shop";
const CART: &str = "team-cart";
const PAYMENTS: &str = "team-payments";
const STORE: &str = "team-store";
const PAGERS: [(&str, &[&str]); 2] = [("pager", &[SHOP, CART, PAYMENTS, STORE]), ("pager-of-callers", &[SHOP, STORE])];
const WEBHOOKS: [(&str, &[&str]); 2] = [("shop", &[SHOP, CART]), ("payments", &[PAYMENTS])];

const MINUTE_MS: u64 = 60_000;
/// Enough to know the usual error rate, and too little for an app to be found silent.
const HISTORY_MS: u64 = 20 * MINUTE_MS;
/// The faults have begun this long before the load, so that the first round finds them.
const FAULT_MS: u64 = 4 * MINUTE_MS;
const EVENT_INTERVAL_MS: usize = 500;

const POLL_INTERVAL: Duration = Duration::from_secs(6);
/// How long after the last fault the teams still wait for their incidents, and how long the receivers may take after that.
const ACTS_WITHIN: Duration = Duration::from_secs(60);
const INFORMED_WITHIN: Duration = Duration::from_secs(120);

/// How far the team of `cart` has come.
#[derive(Clone, Copy, PartialEq)]
enum Cart {
    Failing,
    Muted,
    Unmuted,
}

struct Teams<'a> {
    actor: Actor,
    /// Has the key of the shop's team.
    shop: Client,
    webhook: &'a Webhook,
    sequence: u64,
    /// Events before this Unix time are healthy.
    fault_ms: u64,
    /// The time of the next events.
    next_ms: u64,
    cart: Cart,
    has_acknowledged: bool,
}

/// Runs until the faults are over and all receivers are up to date. Does nothing without `live_apps`.
pub(super) async fn run(shared: &Rc<Shared>, webhook: &Webhook) -> Result<(), Violation> {
    if !shared.plan.load.live_apps {
        return Ok(());
    }
    let actor = Actor::new(shared, "teams", ACTOR);
    let secret = Secret::new("hm_simulated-shop-team");
    let mut teams = Teams {
        shop: actor.client.with_key(&secret),
        actor,
        webhook,
        sequence: 0,
        fault_ms: shared.now_ms() - FAULT_MS,
        next_ms: shared.now_ms() - HISTORY_MS,
        cart: Cart::Failing,
        has_acknowledged: false,
    };
    teams.register(&secret).await?;
    teams.work().await
}

impl Teams<'_> {
    async fn register(&mut self, secret: &Secret) -> Result<(), Violation> {
        let admin = self.actor.client.clone();
        let key = json!({"name": "shop", "can": ["respond"], "apps": [SHOP, CART], "secret_sha256": secret.hash().to_string()});
        self.change(&admin, "POST", "/v1/keys", &key).await?;
        for (name, apps) in PAGERS {
            let url = Webhook::url(&format!("/{name}"));
            let pager = json!({"name": name, "kind": "pagerduty", "url": url, "secret": "k".repeat(32), "apps": apps});
            self.change(&admin, "POST", "/v1/receivers", &pager).await?;
        }
        for (name, apps) in WEBHOOKS {
            let receiver =
                json!({"name": name, "kind": "webhook", "url": Webhook::url(&format!("/{name}")), "apps": apps});
            self.change(&admin, "POST", "/v1/receivers", &receiver).await?;
        }
        Ok(())
    }

    async fn work(&mut self) -> Result<(), Violation> {
        let mut faults_ended = None;
        loop {
            self.send_due().await?;
            let listed = self.actor.request("GET", &format!("/v1/incidents?prefix={TEAM_PREFIX}"), &[], "").await?;
            let open = Vec::from_iter(
                listed["incidents"].as_array().into_iter().flatten().filter(|one| one["until"].is_null()),
            );
            let waited = match self.actor.shared.faults_are_over.get() {
                true => faults_ended.get_or_insert(Instant::now()).elapsed(),
                false => Duration::ZERO,
            };
            let has_acted = self.cart == Cart::Unmuted && self.has_acknowledged;
            if faults_ended.is_some() && (has_acted || waited > ACTS_WITHIN) && self.cart != Cart::Muted {
                let checked = self.check(&open);
                // A wrong event may still be on its way, so success counts only once the outboxes are empty.
                if (checked.is_ok() && self.are_outboxes_empty().await?) || waited > ACTS_WITHIN + INFORMED_WITHIN {
                    return checked;
                }
            } else {
                self.act(&open, waited > ACTS_WITHIN).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn act(&mut self, open: &[&Value], is_late: bool) -> Result<(), Violation> {
        let of = |app: &str| open.iter().find(|incident| incident["app_id"] == app && incident["problem"] == "failing");
        let key = self.shop.clone();
        if let (Some(shop), Some(payments)) = (of(SHOP), of(PAYMENTS))
            && shop["page"] == payments["page"]
            && of(STORE).is_some_and(|store| store["page"] == shop["page"])
            && !self.has_acknowledged
        {
            let path = format!("/v1/incidents/{}/acknowledge", shop["id"].as_str().unwrap_or_default());
            self.has_acknowledged = self.change(&key, "POST", &path, &Value::Null).await?;
            coverage::reached("caller_acknowledged");
        }
        let error_rate = of(CART).and_then(|cart| cart["current"]["error_rate"].as_f64());
        if self.cart == Cart::Failing && error_rate.is_some() {
            self.change(&key, "PUT", "/v1/mutes", &json!({"app_id": CART})).await?;
            self.cart = Cart::Muted;
            let now_ms = self.actor.shared.now_ms();
            let surge = (now_ms - 2 * MINUTE_MS..now_ms).step_by(40).map(|time_ms| event(CART, time_ms, 500));
            self.send(surge.collect()).await;
        } else if self.cart == Cart::Muted && (error_rate > Some(0.5) || is_late) {
            if !is_late {
                coverage::reached("worse_during_mute");
            }
            // A node that does not know the mute yet cannot remove it.
            let path = format!("/v1/mutes?app_id={CART}");
            self.change(&key, "PUT", "/v1/mutes", &json!({"app_id": CART})).await?;
            if self.change(&key, "DELETE", &path, &Value::Null).await? {
                self.cart = Cart::Unmuted;
            }
        }
        Ok(())
    }

    fn check(&self, open: &[&Value]) -> Result<(), Violation> {
        let further = self.webhook.further.borrow();
        let at =
            |name: &str| Vec::from_iter(further.iter().filter(|(path, _)| path[1..] == *name).map(|(_, body)| body));
        for incident in open.iter().filter(|one| one["acknowledged"].is_null() && one["part_of"].is_null()) {
            let covers = |(_, apps): &&(&str, &[&str])| apps.iter().any(|app| incident["app_id"] == *app);
            for (name, _) in PAGERS.iter().filter(covers) {
                pager_informed(name, &at(name), incident)?;
            }
            for (name, _) in WEBHOOKS.iter().filter(covers) {
                let entries = at(name).into_iter().flat_map(|body| body["incidents"].as_array()).flatten();
                webhook_informed(name, &Vec::from_iter(entries), incident)?;
            }
        }
        Ok(())
    }

    async fn are_outboxes_empty(&mut self) -> Result<bool, Violation> {
        let list = self.actor.request("GET", "/v1/receivers", &[], "").await?;
        Ok(list["receivers"].as_array().into_iter().flatten().all(|receiver| receiver["pending"] == 0))
    }

    /// Sends the events and the calls up to now.
    async fn send_due(&mut self) -> Result<(), Violation> {
        while self.next_ms < self.actor.shared.now_ms() {
            let times = self.next_ms..self.actor.shared.now_ms().min(self.next_ms + 2 * MINUTE_MS);
            self.next_ms = times.end;
            let (events, calls) = self.traffic(times);
            self.send(events).await;
            self.sequence += 1;
            let sequence = self.sequence.to_string();
            let headers = [
                ("content-type", "application/x-ndjson"),
                ("hourmark-producer", "teams"),
                ("hourmark-sequence", &sequence),
            ];
            if !calls.is_empty() {
                self.actor.request("POST", "/v1/calls", &headers, &lines(&calls)).await?;
            }
        }
        Ok(())
    }

    fn traffic(&self, times: Range<u64>) -> (Vec<Value>, Vec<Value>) {
        let (mut events, mut calls) = (Vec::new(), Vec::new());
        let interval_ms = EVENT_INTERVAL_MS as u64;
        for time_ms in (times.start.next_multiple_of(interval_ms)..times.end).step_by(EVENT_INTERVAL_MS) {
            let status = if time_ms >= self.fault_ms { 500 } else { 200 };
            let number = time_ms / interval_ms;
            let cart_fails = self.cart != Cart::Failing || number.is_multiple_of(12);
            events.push(event(CART, time_ms, if cart_fails { status } else { 200 }));
            if number.is_multiple_of(4) {
                events.extend([SHOP, STORE, PAYMENTS].map(|app| event(app, time_ms, status)));
                for mut call in [SHOP, STORE].map(|app| event(app, time_ms, status)) {
                    call["target"] = PAYMENTS.into();
                    calls.push(call);
                }
            }
        }
        (events, calls)
    }

    async fn send(&mut self, events: Vec<Value>) {
        for events in events.chunks(1000) {
            self.sequence += 1;
            send_until_answered(&mut self.actor, None, "teams", self.sequence, events.len() as u64, &lines(events))
                .await;
        }
    }

    /// Repeats a change until a node has decided. Returns false if that node lacks what the change is about.
    async fn change(&mut self, client: &Client, method: &str, path: &str, body: &Value) -> Result<bool, Violation> {
        let headers = [("content-type", "application/json")];
        loop {
            let host = self.actor.any_host();
            match client.send(&host, method, path, &headers, body.to_string()).await {
                // An earlier attempt may have succeeded without a response.
                Ok(response) if response.status < 300 || response.body["code"] == "receiver_exists" => return Ok(true),
                Ok(response) if response.status == 404 => return Ok(false),
                // A node may not know the key yet.
                Ok(response) if !may_try_again(response.status) && response.status != 401 => {
                    let detail = format!("{method} {path} returned {} {}", response.status, response.body);
                    return Err(Violation::new("receipts-stable", detail));
                }
                _ => self.actor.back_off().await,
            }
        }
    }
}

fn event(app: &str, time_ms: u64, status: u16) -> Value {
    json!({"app_id": app, "timestamp": time_ms, "response_time_ms": 10, "status": status})
}

fn lines(events: &[Value]) -> String {
    events.iter().map(|event| format!("{event}\n")).collect()
}
