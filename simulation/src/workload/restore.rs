//! Has the cluster destroyed, and restores the last backup into a new one while clients query it.
//!
//! Producers send every request again that was acknowledged after the backup began, and all sources read to the end. The new
//! cluster must then have the same events as the old one, so the same ledger describes both.

use super::actor::{Actor, may_try_again};
use super::command::attempt;
use super::shared::{BackupContents, Request, Shared};
use super::{prometheus_admin, source_admin};
use crate::answer::Hour;
use crate::client::{Client, NoAnswer};
use crate::coverage;
use crate::invariants::{Floor, Violation, fresh_shared, serves_again};
use crate::oracle::{ERASED_PREFIX, Ledger};
use crate::procedure::Procedure;
use futures::future::{join, join_all};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long the new cluster may take to form, and then how long the restore and all retries may take.
const WITHIN: Duration = Duration::from_secs(180);

const PAUSE: Duration = Duration::from_millis(100);

/// The first number of the clients here, which is above those of the load.
const FIRST_ACTOR: u64 = 100;

/// Returns when the restore and its faults are over. Removes from the ledger what the new cluster need not have.
pub(super) async fn run(shared: &Rc<Shared>, ledger: &mut Ledger) -> Result<(), Violation> {
    let contents = shared.backup.take();
    shared.must_replace_cluster.set(true);
    until(|| !shared.must_replace_cluster.get()).await;
    let mut actor = Actor::new(shared, "restore", FIRST_ACTOR);
    serves_again(&actor.client, &shared.hosts(), shared.plan.fixed_replication_factor(), WITHIN).await?;

    let restoring = join(restore(&mut actor, &contents, ledger), retry_all(shared, contents.retry_from));
    let within = WITHIN + shared.source_delay();
    if timeout(within, restoring).await.is_err() {
        let detail = format!("the restore or the retries after it have not finished within {} s", within.as_secs());
        return Err(Violation::new("serves-again", detail));
    }
    until(|| shared.faults_are_over.get()).await;
    coverage::reached("backup_restored");

    // Careless clients and the eraser repeat nothing.
    for (key, markers) in &mut ledger.markers {
        markers.forget_acks_since(&contents.markers.get(key).cloned().unwrap_or_default());
    }
    ledger.acked_cells.forget_apps(ERASED_PREFIX);
    Ok(())
}

async fn restore(actor: &mut Actor, contents: &BackupContents, ledger: &Ledger) {
    let shared = actor.shared.clone();
    let restoring = async {
        let mut interruption = Some("restore_interrupted");
        while !attempt(actor, Procedure::Restore, interruption.take()).await {}
    };
    tokio::select! {
        biased;
        () = restoring => {}
        never = query(Actor::new(&shared, "reader", FIRST_ACTOR + 1), contents, ledger) => match never {},
    }
    if shared.plan.load.source {
        shared.topic.borrow_mut().forget_offsets();
        source_admin::run(Actor::new(&shared, "source-admin", FIRST_ACTOR + 2), shared.topic.clone()).await;
    }
    if let Some(regions) = shared.regions.clone() {
        prometheus_admin::run(Actor::new(&shared, "prometheus-admin", FIRST_ACTOR + 2), regions).await;
    }
}

/// Checks that a query during the restore either fails, or has all events that were acknowledged before the backup.
async fn query(mut actor: Actor, contents: &BackupContents, ledger: &Ledger) -> Infallible {
    let shared = actor.shared.clone();
    until(|| shared.has_restore_begun.get()).await;
    loop {
        for (app, account) in &contents.apps {
            let host = actor.any_host();
            let (summary, top) = join(actor.client.summary(&host, app), actor.client.top(&host)).await;
            let row: Result<Option<Hour>, NoAnswer> = top.map(|top| top.and_then(|mut top| top.apps.remove(app)));
            let place = format!("{host}, {app} during the restore");
            for response in [summary, row] {
                shared.report(match response {
                    Ok(found) => {
                        fresh_shared(&place, found.as_ref(), &Floor::of(Some(account)), &mut ledger.whole(app))
                    }
                    Err(NoAnswer::Wrong(what)) => Err(Violation::new("fresh-reads", format!("{place}: {what}"))),
                    Err(NoAnswer::Unanswered | NoAnswer::Unavailable) => Ok(()),
                });
            }
        }
        sleep(PAUSE).await;
    }
}

/// Sends each client's requests again, in their order. An earlier start would make the new cluster reject the restore.
async fn retry_all(shared: &Rc<Shared>, from: usize) {
    until(|| shared.has_restore_begun.get()).await;
    let mut clients: BTreeMap<String, Vec<(Client, Request)>> = BTreeMap::new();
    for (client, request) in shared.requests.take().into_iter().skip(from) {
        clients.entry(client.name().to_owned()).or_default().push((client, request));
    }
    let retries = clients.into_values().zip(FIRST_ACTOR + 3..).map(|(requests, number)| async move {
        let mut actor = Actor::new(shared, "retry", number);
        for (client, request) in &requests {
            shared.report(retry(&mut actor, client, request).await);
        }
    });
    join_all(retries).await;
}

async fn retry(actor: &mut Actor, client: &Client, request: &Request) -> Result<(), Violation> {
    let mut is_first_attempt = true;
    loop {
        let host = actor.any_host();
        let response = match request {
            Request::Events { producer, sequence, body } => {
                client.post(&host, Some((producer.as_str(), *sequence)), body.clone()).await
            }
            Request::Export { content_type, body } => {
                client.send_bytes(&host, "POST", "/v1/traces", &[("content-type", *content_type)], body.clone()).await
            }
        };
        match response {
            Ok(response) if response.status == 200 => {
                let has = |field: &str| response.body[field].as_u64().is_some_and(|events| events > 0);
                if is_first_attempt && has("accepted") && has("duplicate") {
                    coverage::reached("request_partly_restored");
                }
                return Ok(());
            }
            Ok(response) if !may_try_again(response.status) => {
                let detail = format!("a retry after the restore returned {} {}", response.status, response.body);
                return Err(Violation::new("receipts-stable", detail));
            }
            _ => actor.back_off().await,
        }
        is_first_attempt = false;
    }
}

async fn until(is_so: impl Fn() -> bool) {
    while !is_so() {
        sleep(PAUSE).await;
    }
}
