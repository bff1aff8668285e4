//! Registers a webhook, and causes outages of its own apps. Each app fails until the cluster lists an incident, and then recovers.
//!
//! The failures are backdated, so that one round of the evaluator can open an incident, and the next one can close it.

use super::actor::{Actor, may_try_again};
use super::live_apps;
use super::producer::send_until_answered;
use super::shared::Shared;
use super::teams;
use super::webhook::{ON_CALL_PATH, Webhook};
use crate::invariants::{Incident, Violation, notified};
use crate::oracle::OUTAGE_PREFIX;
use futures::future::try_join3;
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Above the numbers of the other clients of the load.
const ACTOR: u64 = 99;

const MINUTE_MS: u64 = 60_000;

/// Leaves room for the five healthy minutes that close an incident.
const BACKDATED_MINUTES: u64 = 8;

/// Enough for an incident without any history.
const EVENTS_PER_MINUTE: usize = 40;

/// Less than the 20 s between two rounds, so that every round has something to deliver.
const OUTAGE_INTERVAL_MS: u64 = 15_000;

/// An outage takes two rounds. None but the first begins this close to the end of the load, where it would make the run longer.
const OUTAGE_MS: u64 = 40_000;

/// Keeps the list of incidents within one response.
const OUTAGES_MAX: u64 = 16;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long after the last fault all incidents must be closed and delivered.
const NOTIFIED_WITHIN: Duration = Duration::from_secs(180);

struct OnCall {
    actor: Actor,
    /// Numbers its requests.
    sequence: u64,
}

struct Outage {
    app: String,
    /// Unix time at which it begins.
    due_ms: u64,
    /// The first minute without events, since the Unix epoch.
    next_minute: u64,
    /// Whether any node has listed its incident.
    is_noticed: bool,
}

/// Runs from the start of the load until the faults are over and all notifications have arrived. Does nothing without `on_call`.
pub(super) async fn run(shared: &Rc<Shared>) -> Result<(), Violation> {
    if !shared.plan.load.on_call {
        return Ok(());
    }
    let webhook = Webhook::new(shared);
    let mut on_call = OnCall { actor: Actor::new(shared, "on-call", ACTOR), sequence: 0 };
    tokio::select! {
        biased;
        never = webhook.serve() => match never {},
        checked = on_call.work(&webhook) => checked,
    }
}

impl OnCall {
    async fn work(&mut self, webhook: &Webhook) -> Result<(), Violation> {
        let shared = self.actor.shared.clone();
        let outages = outages(shared.now_ms(), shared.plan.load_ms);
        self.register().await?;
        try_join3(self.cause(outages, webhook), live_apps::run(&shared, webhook), teams::run(&shared, webhook))
            .await
            .map(drop)
    }

    async fn cause(&mut self, mut outages: Vec<Outage>, webhook: &Webhook) -> Result<(), Violation> {
        let shared = self.actor.shared.clone();
        let mut deadline = None;
        loop {
            let recorded = self.incidents().await?;
            for outage in outages.iter_mut().filter(|outage| outage.due_ms <= shared.now_ms()) {
                self.advance(outage, &recorded).await;
            }
            if shared.faults_are_over.get() {
                let apps: Vec<&str> = outages.iter().map(|outage| outage.app.as_str()).collect();
                let checked = notified(&apps, &recorded, &webhook.received.borrow());
                if checked.is_ok() || Instant::now() > *deadline.get_or_insert(Instant::now() + NOTIFIED_WITHIN) {
                    return checked;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn register(&mut self) -> Result<(), Violation> {
        let body =
            json!({"name": "simulated", "kind": "webhook", "url": Webhook::url(ON_CALL_PATH), "prefix": OUTAGE_PREFIX});
        let headers = [("content-type", "application/json")];
        loop {
            let host = self.actor.any_host();
            match self.actor.client.send(&host, "POST", "/v1/receivers", &headers, body.to_string()).await {
                // An earlier attempt may have succeeded without a response.
                Ok(response) if response.status == 201 || response.body["code"] == "receiver_exists" => return Ok(()),
                Ok(response) if !may_try_again(response.status) => {
                    let detail = format!("POST /v1/receivers returned {} {}", response.status, response.body);
                    return Err(Violation::new("receipts-stable", detail));
                }
                _ => self.actor.back_off().await,
            }
        }
    }

    /// Lists the incidents of its apps on any node, which may be behind.
    async fn incidents(&mut self) -> Result<Vec<Incident>, Violation> {
        let path = format!("/v1/incidents?prefix={OUTAGE_PREFIX}");
        loop {
            let host = self.actor.any_host();
            match self.actor.client.get(&host, &path).await {
                Ok(response) if !may_try_again(response.status) => {
                    return serde_json::from_value(response.body["incidents"].clone()).map_err(|_| {
                        let detail = format!("GET {host}{path} returned {} {}", response.status, response.body);
                        Violation::new("fresh-reads", detail)
                    });
                }
                _ => self.actor.back_off().await,
            }
        }
    }

    /// Sends the events that are due, until the incident is closed.
    async fn advance(&mut self, outage: &mut Outage, recorded: &[Incident]) {
        let incident = recorded.iter().find(|incident| incident.app_id == outage.app);
        outage.is_noticed |= incident.is_some();
        if incident.is_some_and(|incident| incident.until.is_some()) {
            return;
        }
        let now = self.actor.shared.now_ms() / MINUTE_MS;
        let (status, last_minute) = if outage.is_noticed { (200, now) } else { (500, now - BACKDATED_MINUTES) };
        while outage.next_minute <= last_minute {
            let time_ms = outage.next_minute * MINUTE_MS;
            let event = json!({"app_id": outage.app, "timestamp": time_ms, "response_time_ms": 10, "status": status});
            let body = format!("{event}\n").repeat(EVENTS_PER_MINUTE);
            self.sequence += 1;
            send_until_answered(&mut self.actor, None, "on-call", self.sequence, EVENTS_PER_MINUTE as u64, &body).await;
            outage.next_minute += 1;
        }
    }
}

/// Spreads outages over a load that begins at the Unix time `start_ms`.
fn outages(start_ms: u64, load_ms: u64) -> Vec<Outage> {
    let interval_ms = OUTAGE_INTERVAL_MS.max(load_ms / OUTAGES_MAX);
    let outage = |number: u64| {
        let due_ms = start_ms + number * interval_ms;
        let next_minute = due_ms / MINUTE_MS - BACKDATED_MINUTES;
        Outage { app: format!("{OUTAGE_PREFIX}{number}"), due_ms, next_minute, is_noticed: false }
    };
    (0..=load_ms.saturating_sub(OUTAGE_MS) / interval_ms).map(outage).collect()
}
