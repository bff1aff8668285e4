//! A producer with an identity or with deduplication by body: repeats each request until it is answered, and sometimes sends an acked
//! one again.

use super::actor::{Actor, mark_outcome, may_try_again, refused};
use super::shared::Request;
use super::values::ndjson;
use crate::client::Answer;
use crate::invariants::{Violation, check_repeat, check_reused_sequence, kept_out};
use crate::kernel::time;
use crate::oracle::Receipt;
use crate::{coverage, exceptions};
use rand::RngExt;
use std::collections::VecDeque;
use std::time::Duration;

/// After one ack in so many, an acked request is sent again.
const REPEAT_ONE_IN: u32 = 12;

/// The product remembers this many of a producer's newest requests even in a full table.
const ALWAYS_REMEMBERED: usize = 8;

/// Acked requests that are kept to be sent again: far fewer than the product remembers, unless the plan has a tiny table.
const REPEATED_OF: usize = 64;

/// With this many apps for each partition, events for all apps nearly always reach every partition.
const APPS_PER_PARTITION: u64 = 6;

/// A request that was acked.
struct Acked {
    sequence: u64,
    events: u64,
    body: String,
    /// How long the machines had slept before the ack.
    slept: Duration,
}

/// Runs until the load ends and the last request is answered.
pub(super) async fn run(mut actor: Actor) {
    actor.shared.begun().await;
    if actor.shared.plan.load.deduplicates && !actor.number.is_multiple_of(2) {
        actor.client = actor.client.with_deduplication();
    }
    let producer = format!("producer-{}", actor.number);
    let mut sequence = 0u64;
    let mut acked = VecDeque::new();
    while !actor.shared.has_ended.get() {
        sequence += 1;
        let events = actor.draw_events();
        let body = ndjson(&events);
        let holds = actor.shared.ledger.borrow().up_to(&events);
        actor.shared.ledger.borrow_mut().sent(&events);
        let count = events.len() as u64;
        let token = send_until_answered(&mut actor, None, &producer, sequence, count, &body).await;
        actor.shared.ledger.borrow_mut().acked(&events);
        actor.shared.ledger.borrow_mut().keep(Receipt { token, holds });
        acked.push_back(Acked { sequence, events: count, body, slept: time::slept() });
        if acked.len() > REPEATED_OF {
            acked.pop_front();
        }
        if actor.random.random_range(0..REPEAT_ONE_IN) == 0 {
            send_again(&mut actor, &producer, &acked).await;
        }
        actor.pause().await;
    }
}

/// Sends one event for each of many apps to one node, until the request is acknowledged.
pub(super) async fn send_to_all_partitions(actor: &mut Actor, host: &str, producer: &str, sequence: u64) {
    let apps = APPS_PER_PARTITION * u64::from(actor.shared.plan.partitions);
    let now_ms = actor.shared.now_ms();
    let events: Vec<_> = (0..apps).map(|app| (format!("after-{app}"), now_ms, app * 1_000_000)).collect();
    actor.shared.ledger.borrow_mut().sent(&events);
    send_until_answered(actor, Some(host), producer, sequence, apps, &ndjson(&events)).await;
    actor.shared.ledger.borrow_mut().acked(&events);
}

/// Sends a good request to one node, or to any, until it is acked; returns the token of the receipt.
pub(super) async fn send_until_answered(
    actor: &mut Actor,
    host: Option<&str>,
    producer: &str,
    sequence: u64,
    count: u64,
    body: &str,
) -> String {
    let mut attempts = 0;
    let takeovers = actor.shared.takeovers.get();
    let mut waits_since = time::now();
    loop {
        let host = host.map_or_else(|| actor.any_host(), str::to_owned);
        let begun = time::now();
        let answer = actor.client.post(&host, Some((producer, sequence)), body.to_owned()).await;
        if actor.shared.was_affected(&host, begun) {
            waits_since = time::now();
        }
        let is_shut_out = actor.shared.shut_out.borrow().get(&host).is_some_and(|since| *since < begun);
        if let Some(answer) = answer.as_ref().ok().filter(|_| is_shut_out) {
            actor.shared.report(kept_out("a client while the node's certificate was invalid", &host, answer.status));
        }
        match answer {
            Ok(answer) if answer.status == 200 => {
                actor.shared.acked_since(waits_since);
                let request = Request::Events { producer: producer.to_owned(), sequence, body: body.to_owned() };
                actor.shared.keep_request(&actor.client, request);
                check_receipt(actor, &answer, count, attempts);
                mark_outcome(&actor.client, "ack", || format!("{count} events"));
                if attempts > 0 && actor.shared.takeovers.get() > takeovers {
                    coverage::reached("retry_after_leader_change");
                }
                return answer.body["token"].as_str().unwrap_or_default().to_owned();
            }
            Ok(answer) if !may_try_again(answer.status) => {
                let detail = format!("a valid request returned {} {}", answer.status, answer.body);
                actor.shared.report(Err(Violation::new("receipts-stable", detail)));
                return String::new();
            }
            Ok(answer) => {
                refused(answer.status);
                mark_outcome(&actor.client, "refused", || format!("{} from {host}", answer.status));
            }
            Err(error) => mark_outcome(&actor.client, "unknown", || format!("{error} at {host}")),
        }
        attempts += 1;
        actor.shared.retried.update(|retried| retried + 1);
        actor.back_off().await;
    }
}

/// Checks that a receipt covers all events, and has duplicates only if the request was sent before.
fn check_receipt(actor: &Actor, answer: &Answer, count: u64, attempts: u64) {
    let number = |name: &str| answer.body[name].as_u64().unwrap_or(u64::MAX);
    let (accepted, duplicate) = (number("accepted"), number("duplicate"));
    if duplicate > 0 && attempts > 0 {
        coverage::reached("retry_was_duplicate");
    }
    let is_right = accepted.saturating_add(duplicate) == count && number("rejected") == 0;
    if !is_right || (attempts == 0 && duplicate > 0) {
        let detail = format!("a request with {count} events (retry {attempts}) returned {}", answer.body);
        actor.shared.report(Err(Violation::new("receipts-stable", detail)));
    }
}

/// Sends an acked request again, or another body with its sequence. Neither may be counted.
async fn send_again(actor: &mut Actor, producer: &str, acked: &VecDeque<Acked>) {
    let host = actor.any_host();
    let (is_last, is_same) = (actor.random.random_bool(0.5), actor.random.random_bool(0.7));
    // Without a sequence number, another body would be a new request.
    let is_same = is_same || actor.client.deduplicates();
    let which = if is_last { acked.len() - 1 } else { actor.random.random_range(0..acked.len()) };
    let Acked { sequence, events: count, body, slept } = &acked[which];
    let (sequence, count) = (*sequence, *count);
    let has_slept = *slept < time::slept();
    let body = if is_same { body.clone() } else { body.replacen("\"app-", "\"not-app-", 1) };
    let Ok(answer) = actor.client.post(&host, Some((producer, sequence)), body).await else { return };
    let may_be_forgotten =
        actor.shared.plan.world.producer_capacity.is_some() && which + ALWAYS_REMEMBERED < acked.len();
    match answer.status {
        status if may_try_again(status) => {}
        409 if may_be_forgotten
            && matches!(answer.body["code"].as_str(), Some("sequence_expired" | "partly_refused")) =>
        {
            coverage::reached("sequence_forgotten");
            exceptions::applied("sequence_forgotten");
        }
        200 if is_same => {
            actor.shared.report(check_repeat(count, &answer.body));
            if actor.client.deduplicates() {
                coverage::reached("body_was_duplicate");
                if has_slept {
                    coverage::reached("body_repeated_after_sleep");
                }
            }
        }
        status if !is_same => actor.shared.report(check_reused_sequence(status, &answer.body)),
        status => {
            let detail = format!("a repeated request returned {status} {}", answer.body);
            actor.shared.report(Err(Violation::new("receipts-stable", detail)));
        }
    }
}
