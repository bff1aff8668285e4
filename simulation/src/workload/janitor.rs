//! The janitor: checks the cluster while only the lasting faults are left, and then ends them as the runbook says.

use super::actor::Actor;
use super::producer::send_to_all_partitions;
use crate::coverage;
use crate::invariants::{Violation, keeps_serving, space_recovers};
use crate::kernel::time;
use crate::oracle::JANITOR_PREFIX;
use futures::future::join_all;
use serde_json::json;
use std::collections::BTreeMap;

/// So many requests fill the spare segments of a log, with [`FLOOD_EVENTS`] each.
const FLOOD_REQUESTS_MAX: u64 = 60;
const FLOOD_EVENTS: u64 = 400;

/// The space that the janitor frees for the store, besides that for the log.
const STORE_BYTES: u64 = 16 << 20;

/// With so many apps for each partition, every partition has one.
const APPS_PER_PARTITION: u16 = 8;

/// Runs until the lasting faults have ended, and then ends the load.
pub(super) async fn run(mut actor: Actor) {
    let shared = actor.shared.clone();
    while !shared.lasting.borrow().is_janitors_turn {
        actor.back_off().await;
    }
    shared.report(recover_space(&mut actor).await);
    shared.report(check_damage(&mut actor).await);
    if shared.lasting.borrow_mut().put_files_back(&shared.faulty_disks) {
        coverage::reached("damaged_file_put_back");
    }
    if shared.plan.load.overfills {
        shared.report(super::overfill::run(&mut actor).await);
    }
    shared.end_load();
}

async fn recover_space(actor: &mut Actor) -> Result<(), Violation> {
    let shared = actor.shared.clone();
    let full = Vec::from_iter(shared.lasting.borrow().capacities.keys().cloned());
    if full.is_empty() {
        return Ok(());
    }
    let is_rejecting = flood(actor).await;
    if !shared.lasting.borrow().has_started_full {
        let path = format!("/v1/apps?prefix={JANITOR_PREFIX}");
        let erasure = actor.request("DELETE", &path, &[("idempotency-key", "janitor")], "");
        space_recovers("an erasure on a full disk", erasure).await??;
        if is_rejecting {
            coverage::reached("erased_on_full_disk");
        }
    }

    shared.lasting.borrow_mut().capacities.clear();
    let disks = || full.iter().map(|host| &shared.disks[host]);
    disks()
        .for_each(|disk| disk.set_capacity(Some(disk.used_bytes() + shared.plan.world.log_bytes_max() + STORE_BYTES)));
    // Damage to a partition would keep the request from being acknowledged.
    if shared.lasting.borrow().damaged_partition.is_none() {
        for (sequence, host) in (1..).zip(shared.hosts()) {
            let what = format!("a write at {host} after space was freed");
            space_recovers(&what, send_to_all_partitions(actor, &host, "janitor", sequence)).await?;
        }
        coverage::reached("writes_resumed");
    }
    disks().for_each(|disk| disk.set_capacity(None));
    shared.disks_full_until.set(Some(time::now()));
    Ok(())
}

/// Sends large requests until one is rejected for a full disk. Returns whether one was.
///
/// Their bulk is in messages. The checkpoints of many routes would use up the small reserve of a simulated log.
async fn flood(actor: &mut Actor) -> bool {
    let now_ms = actor.shared.now_ms();
    for request in 0..FLOOD_REQUESTS_MAX {
        let line = |number: u64| {
            let line = json!({
                "app_id": format!("{JANITOR_PREFIX}flood"), "timestamp": now_ms, "response_time_ms": 1,
                "error": true, "error_message": format!("{number} {}", "flood ".repeat(30)),
            });
            format!("{line}\n")
        };
        let host = actor.any_host();
        match actor.client.post(&host, None, (0..FLOOD_EVENTS).map(line).collect()).await {
            Ok(answer) if answer.body["code"] == "disk_full" => return true,
            // The first requests may come before the other faults have worn off.
            Ok(answer) if answer.status == 200 || request < 3 => {}
            _ => break,
        }
        // A leader learns of a follower's full disk within seconds. A real log's reserve lasts far longer than a simulated one.
        actor.back_off().await;
    }
    false
}

async fn check_damage(actor: &mut Actor) -> Result<(), Violation> {
    let Some(damaged) = actor.shared.lasting.borrow().damaged_partition else { return Ok(()) };
    let healthy = usize::from(actor.shared.plan.partitions) - 1;
    let all = 0..APPS_PER_PARTITION * actor.shared.plan.partitions;
    let mut apps = Vec::from_iter(all.map(|number| format!("{JANITOR_PREFIX}{number}")));
    for host in actor.shared.hosts() {
        let served = keeps_serving(&host, async {
            let mut served = BTreeMap::new();
            while served.len() < healthy {
                let found = join_all(apps.iter().map(|app| write_and_read(actor, &host, app))).await;
                served.extend(found.into_iter().flatten().filter(|(partition, _)| *partition != damaged));
                actor.back_off().await;
            }
            served
        });
        // One app of each partition is enough for the next node.
        apps = served.await?.into_values().collect();
    }
    coverage::reached("served_beside_damage");
    Ok(())
}

/// Returns the app with its partition, if a node has served both requests.
async fn write_and_read(actor: &Actor, host: &str, app: &str) -> Option<(u16, String)> {
    let line = json!({"app_id": app, "timestamp": actor.shared.now_ms(), "response_time_ms": 1});
    let receipt =
        actor.client.post(host, None, format!("{line}\n")).await.ok().filter(|answer| answer.status == 200)?;
    let partition = receipt.body["token"].as_str()?.split_once('.')?.0.parse().ok()?;
    actor.client.summary(host, app).await.ok()??;
    Some((partition, app.to_owned()))
}
