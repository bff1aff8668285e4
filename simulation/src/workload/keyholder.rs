//! A client that creates a key with a scope and a quota, sends with it, and removes it while it sends.

use super::actor::{Actor, may_try_again};
use super::operator::id_of;
use super::values::ndjson;
use crate::client::{Answer, Client};
use crate::coverage;
use crate::invariants::{Violation, kept_out};
use cluster::Secret;
use futures::future::join;
use serde_json::json;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// Requests with a key before its removal begins.
const REQUESTS_BEFORE: u32 = 8;

/// One key's life.
struct Holder<'a> {
    actor: &'a mut Actor,
    /// Sends with the key; the actor's own client has the admin key.
    client: Client,
    sequence: &'a mut u64,
}

/// Runs until the load ends and the last key is removed.
pub(super) async fn run(mut actor: Actor) {
    actor.shared.begun().await;
    let (mut number, mut sequence) = (0, 0);
    while !actor.shared.has_ended.get() {
        number += 1;
        let (name, secret) = (format!("key-{number}"), Secret::new(format!("hm_simulated-{number}")));
        let hash = secret.hash().to_string();
        let key =
            json!({"name": name, "can": ["write"], "apps": ["app-*"], "events_per_second": 30, "secret_sha256": hash});
        let (admin, hosts) = (actor.client.clone(), actor.shared.hosts());
        // A repeat changes nothing, and says again who has not confirmed.
        while !is_confirmed(&decided(&admin, &hosts, "POST", "/v1/keys", &key.to_string()).await, &mut actor).await {
            sleep(Duration::from_millis(500)).await;
        }
        let client = admin.with_key(&secret);
        let mut holder = Holder { actor: &mut actor, client, sequence: &mut sequence };
        for _ in 0..REQUESTS_BEFORE {
            holder.send(false).await;
        }
        holder.try_everywhere("outside", "an API key that is scoped to other apps").await;
        let is_removed = Cell::new(false);
        let removal = async {
            let answer = decided(&admin, &hosts, "DELETE", &format!("/v1/keys/{name}"), "").await;
            is_removed.set(true);
            answer
        };
        let load = async {
            while !is_removed.get() {
                holder.send(true).await;
            }
        };
        let (removed, ()) = join(removal, load).await;
        if is_confirmed(&removed, holder.actor).await {
            coverage::reached("key_removed");
            holder.try_everywhere("app-0", "a removed API key").await;
        }
    }
}

/// Returns whether every node that clients still use has the change. A lost node stays pending until an operator removes it.
async fn is_confirmed(answer: &Answer, actor: &mut Actor) -> bool {
    let Some(mut pending) = answer.body["pending_nodes"].as_array().cloned() else { return false };
    let lost = actor.shared.lost.borrow().clone();
    for number in lost {
        if !pending.is_empty()
            && let Some(id) = id_of(actor, number).await
        {
            pending.retain(|other| *other != id);
        }
    }
    pending.is_empty()
}

/// Repeats a change at one node after the other until one has decided.
async fn decided(admin: &Client, hosts: &[String], method: &str, path: &str, body: &str) -> Answer {
    let mut hosts = hosts.iter().cycle();
    loop {
        let host = hosts.next().expect("a cluster has nodes");
        match admin.send(host, method, path, &[("content-type", "application/json")], body.to_owned()).await {
            Ok(answer) if !may_try_again(answer.status) => return answer,
            _ => sleep(Duration::from_millis(200)).await,
        }
    }
}

impl Holder<'_> {
    /// Sends events until they are acked. If the key `may_be_gone` and is, the admin key completes them.
    async fn send(&mut self, may_be_gone: bool) {
        let (actor, mut client) = (&mut *self.actor, self.client.clone());
        let events = actor.draw_events();
        actor.shared.ledger.borrow_mut().sent(&events);
        *self.sequence += 1;
        loop {
            let host = actor.any_host();
            match client.post(&host, Some(("keyholder", *self.sequence)), ndjson(&events)).await {
                Ok(answer) if answer.status == 200 => break,
                Ok(answer) if answer.status == 401 && may_be_gone => client = actor.client.clone(),
                Ok(answer) if answer.body["code"] == "over_quota" => coverage::reached("over_quota"),
                Ok(answer) if !may_try_again(answer.status) => {
                    let detail = format!("a request with a valid API key returned {} {}", answer.status, answer.body);
                    actor.shared.report(Err(Violation::new("receipts-stable", detail)));
                }
                _ => {}
            }
            actor.back_off().await;
        }
        actor.shared.ledger.borrow_mut().acked(&events);
    }

    /// Sends every node an event that must not count. The ledger is not told of it, so that it would show as one that nobody has sent.
    async fn try_everywhere(&mut self, app: &str, who: &str) {
        let shared = &self.actor.shared;
        for host in shared.hosts() {
            if let Ok(answer) =
                self.client.post(&host, None, ndjson(&vec![(app.to_owned(), shared.now_ms(), 1_000_000)])).await
            {
                shared.report(kept_out(who, &host, answer.status));
            }
        }
    }
}
