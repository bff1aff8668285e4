//! Fills the disks with the cluster's own history, and recovers as on a dedicated volume: only with Hourmark's commands.

use super::actor::Actor;
use super::producer::send_to_all_partitions;
use crate::coverage;
use crate::invariants::{Violation, space_recovers};
use crate::kernel::time;
use crate::lasting::NEVER;
use crate::oracle::JANITOR_PREFIX;
use rand::RngExt as _;
use serde_json::json;
use std::time::Duration;

/// The capacity of each disk is this much above what it holds after the faults.
const ROOM_BYTES: u64 = 3 << 20;

/// Each request stores about 40 KB, mostly in the names of its routes.
const REQUEST_ROUTES: usize = 100;
const REQUESTS_MAX: u64 = 2000;

/// The disks count as full when writes were rejected for this long. A flush or a purge ends shorter periods.
const FULL_FOR: Duration = Duration::from_secs(15);

pub(super) async fn run(actor: &mut Actor) -> Result<(), Violation> {
    let shared = actor.shared.clone();
    write_everywhere(actor, "before-overfill").await?;
    shared.disks_full_until.set(Some(NEVER));
    for disk in shared.disks.values() {
        disk.set_capacity(Some(disk.used_bytes() + ROOM_BYTES));
    }
    fill(actor).await?;
    coverage::reached("filled_by_own_writes");

    let path = format!("/v1/apps?prefix={JANITOR_PREFIX}");
    let erasure = actor.request("DELETE", &path, &[("idempotency-key", "overfill")], "");
    space_recovers("an erasure on a disk that it has filled", erasure).await??;
    write_everywhere(actor, "after-overfill").await?;

    // The final checks need room for the remaining requests of all clients.
    shared.disks.values().for_each(|disk| disk.set_capacity(None));
    shared.disks_full_until.set(Some(time::now()));
    Ok(())
}

async fn write_everywhere(actor: &mut Actor, producer: &str) -> Result<(), Violation> {
    for (sequence, host) in (1..).zip(actor.shared.hosts()) {
        let what = format!("a write of {producer} at {host}");
        space_recovers(&what, send_to_all_partitions(actor, &host, producer, sequence)).await?;
    }
    Ok(())
}

async fn fill(actor: &mut Actor) -> Result<(), Violation> {
    let mut accepted_at = time::now();
    for request in 0..REQUESTS_MAX {
        let body = (0..REQUEST_ROUTES).map(|_| event(actor, request)).collect();
        let host = actor.any_host();
        match actor.client.post(&host, None, body).await {
            Ok(answer) if answer.status == 200 => accepted_at = time::now(),
            Ok(answer) if answer.body["code"] == "disk_full" && time::now() - accepted_at >= FULL_FOR => return Ok(()),
            _ => tokio::time::sleep(Duration::from_secs(1)).await,
        }
        // The reserve for what arrives between two measurements is as tiny as the disk.
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Err(Violation::new("space-recovers", format!("{REQUESTS_MAX} requests did not end with `disk_full`")))
}

/// Returns an event with a long route, whose words are too short to be taken for IDs. Many days keep each segment small.
fn event(actor: &mut Actor, request: u64) -> String {
    let route: String =
        (0..200).map(|place| if place % 5 == 0 { '/' } else { actor.random.random_range('g'..='z') }).collect();
    let timestamp = actor.shared.now_ms() - request % 7 * 86_400_000;
    let app = format!("{JANITOR_PREFIX}history-{request}");
    format!("{}\n", json!({"app_id": app, "timestamp": timestamp, "response_time_ms": 1, "route": route}))
}
