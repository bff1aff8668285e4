//! What all kinds of clients have in common: pauses, retries, and notes on the timeline.

use super::shared::Shared;
use crate::client::Client;
use crate::invariants::Violation;
use crate::node_start::ADMIN_KEY;
use crate::{coverage, timeline};
use cluster::Secret;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// One request in so many starts a burst.
const BURST_ONE_IN: u32 = 100;

/// Number of requests in a burst.
const BURST: u32 = 20;

/// The code of the error for settings that have another revision than expected.
const CONFLICT: &str = "settings_changed";

/// One client with its own random numbers.
pub struct Actor {
    /// What it shares with the other clients and the world.
    pub shared: Rc<Shared>,
    /// Sends its requests.
    pub client: Client,
    /// Its number among all clients.
    pub number: u64,
    /// Decides what it does.
    pub random: StdRng,
    /// Requests that are left of the current burst.
    burst: u32,
}

impl Actor {
    /// Creates client `number`, whose name begins with `kind`.
    pub fn new(shared: &Rc<Shared>, kind: &str, number: u64) -> Actor {
        let random = StdRng::seed_from_u64(shared.plan.seed ^ number.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        let client = Client::new(&format!("{kind}-{number}"), &shared.faulty_disks)
            .with_connect_timeout(shared.plan.load.connect_timeout_ms.map(Duration::from_millis));
        let client = if shared.plan.load.keys { client.with_key(&Secret::new(ADMIN_KEY)) } else { client };
        Actor { shared: shared.clone(), client, number, random, burst: 0 }
    }

    /// Chooses a node that should serve.
    pub fn any_host(&mut self) -> String {
        let hosts = self.shared.hosts();
        hosts[self.random.random_range(0..hosts.len())].clone()
    }

    /// Waits between two requests.
    pub async fn pause(&mut self) {
        let longest = self.shared.plan.load.pause_ms;
        if self.burst == 0 && self.random.random_range(0..BURST_ONE_IN) == 0 {
            self.burst = BURST;
        }
        self.burst = self.burst.saturating_sub(1);
        let longest = if self.burst > 0 { longest / 20 + 1 } else { longest };
        let pause = self.random.random_range(longest / 20..=longest);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }

    /// Waits between two rounds, unless the load ends first.
    pub async fn rest(&mut self) {
        let until = Instant::now() + Duration::from_millis(self.shared.plan.load.rest_ms);
        while Instant::now() < until && !self.shared.has_ended.get() {
            self.back_off().await;
        }
    }

    /// Sends a request to one node after the other until it is answered.
    pub async fn request(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Result<Value, Violation> {
        self.request_until(method, path, headers, body, Some("all_lines_rejected")).await
    }

    /// Like [`Actor::request`], for a change of the settings. Returns `None` if the meter or a source has changed them first.
    pub async fn change_settings(&mut self, method: &str, path: &str, body: &str) -> Result<Option<Value>, Violation> {
        let conflict = self.shared.has_moving_settings().then_some(CONFLICT);
        let answer = self.request_until(method, path, &[("content-type", "application/json")], body, conflict).await?;
        Ok(Some(answer).filter(|answer| answer["code"] != CONFLICT))
    }

    /// An error with the code `expected` counts as an answer.
    async fn request_until(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
        expected: Option<&str>,
    ) -> Result<Value, Violation> {
        loop {
            let host = self.any_host();
            match self.client.send(&host, method, path, headers, body.to_owned()).await {
                Ok(answer) if answer.status == 200 || expected.is_some_and(|code| answer.body["code"] == code) => {
                    return Ok(answer.body);
                }
                Ok(answer) if !may_try_again(answer.status) && !self.client.is_about_disk(&host, &answer) => {
                    let detail = format!("{method} {path} returned {} {}", answer.status, answer.body);
                    return Err(Violation::new("receipts-stable", detail));
                }
                _ => self.back_off().await,
            }
        }
    }

    /// Waits before trying again.
    pub async fn back_off(&mut self) {
        let pause = self.random.random_range(20..=400);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

/// Marks the outcome of a request on the timeline.
pub fn mark_outcome(client: &Client, kind: &'static str, text: impl FnOnce() -> String) {
    timeline::mark("clients", kind, || format!("{}: {}", client.name(), text()));
}

/// Whether a status allows to send a good request again: the node was too slow, has too much to do, or cannot answer now.
/// Any other status except an ack is a violation.
pub fn may_try_again(status: u16) -> bool {
    [408, 429, 503].contains(&status)
}

/// Counts a request that was refused for now.
pub fn refused(status: u16) {
    if [429, 503].contains(&status) {
        coverage::reached("request_refused");
    }
}
