//! The judge: starts the load once the cluster is complete, and checks everything after the last fault, also that every node
//! accepts new events and that the metadata can change. If the plan has a backup, it then checks the restored cluster.

use super::actor::Actor;
use super::auditor::audit_all;
use super::on_call;
use super::producer::send_to_all_partitions;
use super::restore;
use crate::invariants::{
    Digests, Violation, conserved, counted_once, replicas_identical, serves_again, settled_bounds,
};
use crate::oracle::Ledger;
use crate::trace;
use futures::future::{join, try_join};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a cluster may take until it is complete, at the start and after the last fault.
const WHOLE_WITHIN: Duration = Duration::from_secs(120);

/// How long clients may take to get their last requests answered after the last fault.
const ANSWERED_WITHIN: Duration = Duration::from_secs(90);

/// How long replicas may take to agree when clients have stopped.
const AGREED_WITHIN: Duration = Duration::from_secs(60);

/// How long nodes may take to purge their logs down to the limit when clients have stopped.
const PURGED_WITHIN: Duration = Duration::from_secs(60);

/// Runs from the start to the end of the simulation.
pub(super) async fn run(mut actor: Actor) {
    let verdict = judge(&mut actor).await;
    actor.shared.report(verdict);
    actor.shared.has_begun.set(true);
    actor.shared.has_ended.set(true);
}

async fn judge(actor: &mut Actor) -> Result<(), Violation> {
    let shared = actor.shared.clone();
    loop {
        // Faults also hit nodes that create their cluster together, and the time limit begins only after the last one.
        let has_faults = shared.plan.creates_together && !shared.faults_are_over.get();
        match serves_again(&actor.client, &shared.hosts(), shared.plan.fixed_replication_factor(), WHOLE_WITHIN).await {
            Err(_) if has_faults => {}
            whole => break whole?,
        }
    }
    trace::line(format_args!("the cluster is healthy"));
    shared.has_begun.set(true);
    let mut digests = Digests::new();
    // The on-call client has a deadline of its own, because it waits for rounds of the evaluator.
    let (hosts, ()) = try_join(until_recovered(actor, &mut digests), on_call::run(&shared)).await?;
    for (number, host) in (1..).zip(&hosts) {
        takes_events(actor, host, number).await?;
    }
    changes_metadata(actor).await?;
    until_replicas_agree(actor, &hosts, digests).await?;
    for host in &hosts {
        until_bounds_are_kept(actor, host).await?;
    }
    // All clients have stopped, so the ledger is final.
    let mut ledger = shared.ledger.take();
    shared.ledger.borrow_mut().acked_events = ledger.acked_events;
    check_results(actor, &hosts, &ledger).await?;
    if shared.plan.backup.is_none() {
        return Ok(());
    }
    restore::run(&shared, &mut ledger).await?;
    let hosts = until_whole(actor).await?;
    until_replicas_agree(actor, &hosts, Digests::new()).await?;
    // One node is enough, because the replicas agree.
    check_results(actor, &hosts[..1], &ledger).await
}

/// Compares the replicas during the faults, and then waits like [`until_whole`].
async fn until_recovered(actor: &Actor, digests: &mut Digests) -> Result<Vec<String>, Violation> {
    while !actor.shared.faults_are_over.get() {
        watch_replicas(actor, digests).await?;
    }
    until_whole(actor).await
}

async fn until_replicas_agree(actor: &Actor, hosts: &[String], mut digests: Digests) -> Result<(), Violation> {
    let deadline = Instant::now() + AGREED_WITHIN;
    while !replicas_identical(&actor.client, hosts, &mut digests).await? {
        if Instant::now() > deadline {
            return Err(Violation::new("replicas-identical", "the replicas did not converge on the same offset"));
        }
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

async fn check_results(actor: &Actor, hosts: &[String], ledger: &Ledger) -> Result<(), Violation> {
    // Together, so that the audits add no simulated time. Wrong hours come first, because their breakdowns are then wrong too.
    let (hours, audits) = join(check_hours(actor, hosts, ledger), audit_all(actor, hosts, &ledger.acked_cells)).await;
    hours.and(audits)
}

async fn check_hours(actor: &Actor, hosts: &[String], ledger: &Ledger) -> Result<(), Violation> {
    for host in hosts {
        let missing = counted_once(&actor.client, host, ledger, actor.shared.may_miss).await?;
        conserved(&actor.client, hosts, host, missing).await?;
        trace::line(format_args!("{host} returns exactly the acknowledged events"));
    }
    Ok(())
}

/// Waits until clients and the operator are done and the cluster is complete, and returns its nodes. It begins anew if a node is lost
/// meanwhile: an old copy is refused only when it reaches the node that knows better, which may be after the last fault.
async fn until_whole(actor: &Actor) -> Result<Vec<String>, Violation> {
    let shared = &actor.shared;
    loop {
        let is_done = || shared.running.get() == 0 && shared.orders.borrow().is_empty();
        until(ANSWERED_WITHIN + shared.source_delay(), "client requests are still pending", is_done).await?;
        let hosts = shared.hosts();
        let within = WHOLE_WITHIN + shared.repair_delay();
        let whole = serves_again(&actor.client, &hosts, shared.plan.fixed_replication_factor(), within).await;
        if hosts == shared.hosts() {
            return whole.map(|()| hosts);
        }
    }
}

/// Sends events for many apps to one node, which must ack them: a cluster that only answers questions does not serve.
async fn takes_events(actor: &mut Actor, host: &str, sequence: u64) -> Result<(), Violation> {
    let sent = send_to_all_partitions(actor, host, "judge", sequence);
    if tokio::time::timeout(ANSWERED_WITHIN, sent).await.is_err() {
        let detail =
            format!("{host} still does not accept events {} s after the last fault", ANSWERED_WITHIN.as_secs());
        return Err(Violation::new("serves-again", detail));
    }
    Ok(())
}

/// Stores a link, which needs a majority of the metadata group. Writes and queries would continue without one.
async fn changes_metadata(actor: &mut Actor) -> Result<(), Violation> {
    let link = r#"{"name": "judge", "url": "http://clients/"}"#;
    let stored = actor.request("PUT", "/v1/links", &[("content-type", "application/json")], link);
    tokio::time::timeout(ANSWERED_WITHIN, stored).await.map_or_else(
        |_| {
            let detail =
                format!("the metadata still cannot change {} s after the last fault", ANSWERED_WITHIN.as_secs());
            Err(Violation::new("serves-again", detail))
        },
        |stored| stored.map(drop),
    )
}

/// Waits ten seconds and compares the replicas, while the load runs.
async fn watch_replicas(actor: &Actor, digests: &mut Digests) -> Result<(), Violation> {
    for _ in 0..100 {
        if actor.shared.faults_are_over.get() {
            return Ok(());
        }
        sleep(Duration::from_millis(100)).await;
    }
    replicas_identical(&actor.client, &actor.shared.hosts(), digests).await.map(drop)
}

async fn until_bounds_are_kept(actor: &Actor, host: &str) -> Result<(), Violation> {
    let deadline = Instant::now() + PURGED_WITHIN;
    let bytes_max = actor.shared.plan.world.log_bytes_max();
    loop {
        let metrics = actor.client.settled(host, "/metrics").await;
        let metrics = metrics.map_err(|error| Violation::new("serves-again", error))?;
        let checked = settled_bounds(host, metrics.as_str().unwrap_or_default(), bytes_max);
        if checked.is_ok() || Instant::now() > deadline {
            return checked;
        }
        sleep(Duration::from_millis(500)).await;
    }
}

async fn until(within: Duration, otherwise: &str, is_so: impl Fn() -> bool) -> Result<(), Violation> {
    let deadline = Instant::now() + within;
    while !is_so() {
        if Instant::now() > deadline {
            return Err(Violation::new(
                "serves-again",
                format!("{otherwise} {} s after the last fault", within.as_secs()),
            ));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
