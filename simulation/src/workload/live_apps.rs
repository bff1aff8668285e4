//! Apps with live traffic, for the on-call client's webhook. Some stay healthy and must never be announced. The others fail every
//! request, and must be announced soon.

use super::actor::Actor;
use super::shared::Shared;
use super::webhook::Webhook;
use crate::client::{Answer, Client};
use crate::invariants::{Violation, failure_announced, healthy_unannounced};
use crate::oracle::OUTAGE_PREFIX;
use futures::future::{select_ok, try_join_all, try_join3};
use serde_json::json;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Above the numbers of the other clients of the load, and not that of the on-call client.
const ACTOR: u64 = 98;

/// Enough for a notice about missing telemetry, and for apps in several partitions.
const APPS: u64 = 4;

const EVENT_INTERVAL_MS: u64 = 3000;
const SEND_INTERVAL: Duration = Duration::from_secs(6);

/// Longer than a new evaluator waits, so that its first round can come before the senders return.
const RETRY_PAUSE: Duration = Duration::from_secs(25);

/// What takes longer counts as unavailable. The evaluator waits 5 s for a partition.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long one node has before the next one gets the request too.
const TURN: Duration = Duration::from_millis(400);

/// Only an app with half an hour of traffic can be silent.
const HEALTHY_HISTORY_MS: u64 = 35 * 60_000;

/// Makes an app fail clearly from its first request on.
const FAILING_HISTORY_MS: u64 = 2 * 60_000;

struct LiveApps<'a> {
    actor: Actor,
    webhook: &'a Webhook,
    /// Since when the metadata has accepted every change.
    metadata_since: Cell<Instant>,
    /// How many failing apps have not been announced yet.
    unannounced: Cell<u64>,
}

/// The sender of one app.
struct Sender {
    client: Client,
    app: String,
    status: u16,
    sequence: u64,
    /// The time of its next event.
    next_ms: u64,
    /// Since when its partition has accepted every request.
    available_since: Instant,
}

/// Runs until the faults are over and all failing apps have been announced. Does nothing without `live_apps`.
pub(super) async fn run(shared: &Rc<Shared>, webhook: &Webhook) -> Result<(), Violation> {
    if !shared.plan.load.live_apps {
        return Ok(());
    }
    let actor = Actor::new(shared, "live-apps", ACTOR);
    let apps = LiveApps { actor, webhook, metadata_since: Cell::new(Instant::now()), unannounced: Cell::new(APPS) };
    let healthy = try_join_all((0..APPS).map(|number| apps.stay_healthy(number)));
    let failing = try_join_all((0..APPS).map(|number| apps.fail(number)));
    try_join3(healthy, failing, apps.probe_metadata()).await.map(drop)
}

impl LiveApps<'_> {
    async fn stay_healthy(&self, number: u64) -> Result<(), Violation> {
        let mut sender = self.sender(format!("{OUTAGE_PREFIX}healthy-{number}"), 200, HEALTHY_HISTORY_MS);
        // Like an OTLP export, such a request also needs the partition that remembers its body.
        if number % 2 == 1 {
            sender.client = sender.client.with_deduplication();
        }
        while !self.is_done() {
            self.send(&mut sender).await;
            sleep(SEND_INTERVAL).await;
            healthy_unannounced(&sender.app, &self.webhook.announced.borrow())?;
        }
        Ok(())
    }

    /// The failures begin during the first half of the load.
    async fn fail(&self, number: u64) -> Result<(), Violation> {
        sleep(Duration::from_millis(self.actor.shared.plan.load_ms * (number + 1) / (2 * APPS))).await;
        let mut sender = self.sender(format!("{OUTAGE_PREFIX}failing-{number}"), 500, FAILING_HISTORY_MS);
        while !self.webhook.announced.borrow().contains(&sender.app) {
            failure_announced(&sender.app, sender.available_since.max(self.metadata_since.get()).elapsed())?;
            sleep(SEND_INTERVAL).await;
            self.send(&mut sender).await;
        }
        self.unannounced.set(self.unannounced.get() - 1);
        Ok(())
    }

    /// Keeps changing a link, which needs a commit of the metadata group.
    async fn probe_metadata(&self) -> Result<(), Violation> {
        let headers = [("content-type", "application/json")];
        while self.unannounced.get() > 0 {
            let body =
                json!({"name": "probe", "url": format!("http://clients/{}", self.actor.shared.now_ms())}).to_string();
            let put = async |host: &str| self.actor.client.send(host, "PUT", "/v1/links", &headers, body.clone()).await;
            if !self.is_accepted(put).await {
                self.metadata_since.set(Instant::now());
            }
            sleep(SEND_INTERVAL).await;
        }
        Ok(())
    }

    fn sender(&self, app: String, status: u16, history_ms: u64) -> Sender {
        Sender {
            client: self.actor.client.clone(),
            app,
            status,
            sequence: 0,
            next_ms: self.actor.shared.now_ms() - history_ms,
            available_since: Instant::now(),
        }
    }

    /// Sends all events up to now. After a pause for a retry, that includes the events of the pause.
    async fn send(&self, sender: &mut Sender) {
        loop {
            let mut body = String::new();
            while sender.next_ms <= self.actor.shared.now_ms() {
                let event = json!({"app_id": sender.app, "timestamp": sender.next_ms, "response_time_ms": 10, "status": sender.status});
                body += &format!("{event}\n");
                sender.next_ms += EVENT_INTERVAL_MS;
            }
            sender.sequence += 1;
            let post =
                async |host: &str| sender.client.post(host, Some((&sender.app, sender.sequence)), body.clone()).await;
            let mut has_retried = false;
            while !self.is_accepted(&post).await {
                has_retried = true;
                sleep(RETRY_PAUSE).await;
            }
            if !has_retried {
                return;
            }
            sender.available_since = Instant::now();
        }
    }

    /// Sends a request to one node after the other, without waiting long for each, until one of them accepts it.
    async fn is_accepted(&self, request: impl AsyncFn(&str) -> Result<Answer, String>) -> bool {
        let attempt = async |turn: u32, host: String| {
            sleep(TURN * turn).await;
            request(&host).await.ok().filter(|answer| answer.status == 200).ok_or(())
        };
        let attempts = (0..).zip(self.actor.shared.hosts()).map(|(turn, host)| Box::pin(attempt(turn, host)));
        matches!(timeout(ATTEMPT_TIMEOUT, select_ok(attempts)).await, Ok(Ok(_)))
    }

    fn is_done(&self) -> bool {
        self.actor.shared.faults_are_over.get() && self.unannounced.get() == 0
    }
}
