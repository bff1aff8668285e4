//! Makes two backups during the load, of which the second reuses chunks of the first, and then prunes the first.
//!
//! A command that fails is repeated. If it keeps failing after the last fault, the judge reports that a client has not finished.

use super::actor::Actor;
use super::command::{attempt, environment};
use super::shared::BackupContents;
use crate::coverage;
use crate::procedure::Procedure;
use crate::schedule::{Backup, BackupFrom};
use rand::RngExt;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// This many requests from before the backup are sent again too. They must still be duplicates.
const REPEATED: usize = 8;

/// Runs until both backups have succeeded, which may be after the load.
pub(super) async fn run(mut actor: Actor, backup: Backup) {
    let shared = actor.shared.clone();
    shared.begun().await;
    let start = Instant::now();
    let last = Duration::from_millis(shared.plan.load_ms.saturating_sub(backup.before_end_ms));
    for due in [last / 2, last] {
        sleep(due.saturating_sub(start.elapsed())).await;
        let mut interruption = actor.random.random_bool(0.3).then_some("backup_interrupted");
        loop {
            let (procedure, contents) = prepare(&mut actor, backup.from);
            if attempt(&mut actor, procedure, interruption.take()).await {
                *shared.backup.borrow_mut() = contents;
                break;
            }
        }
    }
    while !attempt(&mut actor, Procedure::Prune, None).await {}
}

/// Returns the procedure for a backup that begins now, and what that backup must contain.
fn prepare(actor: &mut Actor, from: BackupFrom) -> (Procedure, BackupContents) {
    let contents = {
        let ledger = actor.shared.ledger.borrow();
        let retry_from = actor.shared.requests.borrow().len().saturating_sub(REPEATED);
        BackupContents { apps: ledger.shared_apps(), markers: ledger.markers.clone(), retry_from }
    };
    match from {
        BackupFrom::Cluster => (Procedure::BackUp, contents),
        BackupFrom::AllDisks => {
            coverage::reached("all_disks_copied");
            let hosts = actor.shared.hosts();
            (copy_disks(actor, &hosts), contents)
        }
        // One node may be behind by any amount, so all requests are sent again.
        BackupFrom::OneDisk => {
            coverage::reached("one_disk_copied");
            let host = actor.any_host();
            (copy_disks(actor, &[host]), BackupContents::default())
        }
    }
}

/// Copies the disks as a power cut at this moment would leave them. The nodes keep running.
fn copy_disks(actor: &mut Actor, hosts: &[String]) -> Procedure {
    let copies = hosts.iter().map(|host| {
        let copy = actor.shared.disks[host].fork().crash();
        environment(actor, copy)
    });
    Procedure::BackUpDisks(copies.collect())
}
