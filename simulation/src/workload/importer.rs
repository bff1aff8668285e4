//! A client that imports as `hourmark send` does, in the worst case: its oldest request arrives after all the others of its window.

use super::actor::Actor;
use super::producer::send_until_answered;
use super::values::ndjson;
use futures::future::join_all;

/// How many requests `hourmark send` sends from its oldest unacknowledged one on.
pub const IMPORT_WINDOW: u64 = 8;

/// Runs until the load ends and the last request is answered. Each of the [`IMPORT_WINDOW`] actors sends one request of each window.
pub(super) async fn run(mut connections: Vec<Actor>) {
    let shared = connections[0].shared.clone();
    shared.begun().await;
    let (slow, others) = connections.split_first_mut().expect("a window has a request");
    let mut oldest = 0;
    while !shared.has_ended.get() {
        join_all(others.iter_mut().zip(oldest + 1..).map(|(actor, sequence)| send(actor, sequence))).await;
        send(slow, oldest).await;
        oldest += IMPORT_WINDOW;
        // The import then sends a quarter as many requests as a producer.
        for _ in 0..4 * IMPORT_WINDOW {
            if !shared.has_ended.get() {
                slow.pause().await;
            }
        }
    }
}

async fn send(actor: &mut Actor, sequence: u64) {
    let events = actor.draw_events();
    actor.shared.ledger.borrow_mut().sent(&events);
    send_until_answered(actor, None, "importer", sequence, events.len() as u64, &ndjson(&events)).await;
    actor.shared.ledger.borrow_mut().acked(&events);
}
