//! A producer that exports OTLP spans like an SDK: it has no identity, and retries an export with the same bytes.
//!
//! An OTLP response does not say whether an export was a duplicate, so a retry that counts twice shows only in the results of queries.

use super::actor::{Actor, mark_outcome, refused};
use super::otlp::{Encoding, Export, can_be_span};
use super::shared::Request;
use crate::coverage;
use crate::invariants::Violation;
use crate::oracle::Events;
use rand::RngExt;

/// One export in this many is JSON.
const JSON_ONE_IN: u32 = 4;

/// After one export in this many, that export and a random earlier one are sent again, as if their responses had been lost.
const REPEAT_ONE_IN: u32 = 8;

/// SDKs drop an export after any other error, including 408.
const RETRIED_STATUSES: [u16; 4] = [429, 502, 503, 504];

/// Runs until the load ends and the last export is acknowledged.
pub(super) async fn run(mut actor: Actor) {
    actor.shared.begun().await;
    let mut sequence = 0u64;
    let mut earlier = Vec::new();
    while !actor.shared.has_ended.get() {
        sequence += 1;
        let events = draw_requests(&mut actor);
        let encoding = if actor.random.random_range(0..JSON_ONE_IN) == 0 { Encoding::Json } else { Encoding::Protobuf };
        let trace_id = (u128::from(actor.number) << 64) | u128::from(sequence);
        let export = Export::new(encoding, trace_id, &events);
        actor.shared.ledger.borrow_mut().sent(&events);
        send_until_acknowledged(&mut actor, &export).await;
        actor.shared.ledger.borrow_mut().acked(&events);
        let request = Request::Export { content_type: export.content_type, body: export.body.clone() };
        actor.shared.keep_request(&actor.client, request);
        mark_outcome(&actor.client, "ack", || format!("{} spans", events.len()));
        if actor.random.random_range(0..REPEAT_ONE_IN) == 0 {
            send_until_acknowledged(&mut actor, &export).await;
            earlier.push(export);
            // In other plans, clocks can jump beyond the time for which a body is remembered.
            if actor.shared.plan.first_level.is_some() {
                let export = &earlier[actor.random.random_range(0..earlier.len())];
                send_until_acknowledged(&mut actor, export).await;
            }
        }
        actor.pause().await;
    }
}

/// Draws at least one event, and only events that a span can describe.
fn draw_requests(actor: &mut Actor) -> Events {
    loop {
        let mut events = actor.draw_events();
        events.retain(|(app, time_ms, value_ns)| can_be_span(app, *time_ms, *value_ns));
        if !events.is_empty() {
            return events;
        }
    }
}

/// Sends each attempt to any node, as a load balancer would.
async fn send_until_acknowledged(actor: &mut Actor, export: &Export) {
    let headers = [("content-type", export.content_type)];
    let mut may_be_counted = false;
    loop {
        let host = actor.any_host();
        let response = actor.client.send_bytes(&host, "POST", "/v1/traces", &headers, export.body.clone()).await;
        match response {
            Ok(response) if response.status == 200 => {
                if may_be_counted {
                    coverage::reached("export_retried");
                }
                return;
            }
            Ok(response) if !RETRIED_STATUSES.contains(&response.status) => {
                let detail = format!("a valid OTLP export returned {} {}", response.status, response.body);
                actor.shared.report(Err(Violation::new("receipts-stable", detail)));
                return;
            }
            Ok(response) => {
                may_be_counted |= response.status == 503;
                refused(response.status);
                mark_outcome(&actor.client, "refused", || format!("{} from {host}", response.status));
            }
            Err(error) => {
                may_be_counted = true;
                mark_outcome(&actor.client, "unknown", || format!("{error} at {host}"));
            }
        }
        actor.shared.retried.update(|retried| retried + 1);
        actor.back_off().await;
    }
}
