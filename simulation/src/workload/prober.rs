//! The prober: stops the other clients during lasting faults, and then writes and reads through each healthy node, with pauses.

use super::actor::Actor;
use super::producer::send_to_all_partitions;
use crate::invariants::{SETTLED_WITHIN, Violation, leaders_stay, majority_serves};
use crate::node_start::node_name;
use crate::schedule::Liveness;
use rand::RngExt;
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

/// The pauses between requests, in ms. They are longer than a leader's lease, so that only heartbeats can renew it.
const PAUSE_MS: Range<u64> = 1000..4000;

/// Runs until the faults end.
pub(super) async fn run(mut actor: Actor, liveness: Liveness) {
    actor.shared.begun().await;
    sleep(Duration::from_millis(liveness.from_ms)).await;
    actor.shared.has_ended.set(true);
    sleep(SETTLED_WITHIN).await;
    let verdict = probe(&mut actor, &liveness.healthy).await;
    actor.shared.report(verdict);
}

async fn probe(actor: &mut Actor, healthy: &[u64]) -> Result<(), Violation> {
    let shared = actor.shared.clone();
    let takeovers = shared.takeovers.get();
    let turns = (1..).zip(healthy.iter().cycle()).take_while(|_| !shared.faults_are_over.get());
    for (sequence, node) in turns {
        leaders_stay(shared.takeovers.get() - takeovers, shared.plan.partitions)?;
        let host = node_name(*node);
        majority_serves(&host, "a write", send_to_all_partitions(actor, &host, "prober", sequence)).await?;
        let read = majority_serves(&host, "a query", actor.client.settled_top(&host)).await?;
        read.map_err(|error| Violation::new("fresh-reads", error))?;
        sleep(Duration::from_millis(actor.random.random_range(PAUSE_MS))).await;
    }
    Ok(())
}
