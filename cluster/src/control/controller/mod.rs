//! Moves the cluster to its wanted state, step by step.
//!
//! Every node changes the members of the groups that it leads, one step at a time, until the members match the metadata. The leader of the
//! metadata group also makes these decisions:
//!
//! - which nodes vote in the metadata group;
//! - which nodes hold which partitions;
//! - which nodes have been silent for so long that their replicas move to other nodes;
//! - at a slower pace, which node should lead each partition.
//!
//! Between rounds, the controller keeps only timers, such as how long each node has been silent or ready to lead. A new leader therefore
//! continues where the previous leader stopped, but restarts these timers from zero.

mod clearance;
mod fitness;
mod group_members;
mod leaders;
mod replicas;
mod reports;

pub use group_members::{reconcile_members, wanted};
pub use reports::{decode_applied, decode_fitness, decode_report, report};

use crate::membership::command::{Command, Outcome};
use crate::membership::machine;
use crate::membership::readiness::Readiness;
use crate::membership::silence::Silence;
use crate::node::Node;
use cluster_base::GroupId;
use leaders::balance;
use replicas::{place, replace};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// A step that takes longer is abandoned, and the next step is decided again.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before a command is proposed again.
const PROPOSAL_RETRY: Duration = Duration::from_millis(500);

/// The number of rounds between leadership transfers, so that the reports show the previous transfers.
const ROUNDS_PER_HANDOVER: u32 = 4;

/// Makes the decisions for the cluster while this node leads the metadata group.
pub async fn decide(node: Arc<Node>) {
    let mut ticks = ticks(node.config().report_interval);
    let (mut rounds, mut silence, mut readiness) = (0, Silence::default(), Readiness::default());
    let mut newcomer_since = None;
    loop {
        ticks.tick().await;
        if node.leaderships.of(GroupId::METADATA).is_none() {
            (rounds, silence, readiness) = (0, Silence::default(), Readiness::default());
            newcomer_since = None;
            continue;
        }
        rounds += 1;
        let reports = node.all_reports();
        let led = reports.values().flat_map(|report| &report.led);
        let ready = led.flat_map(|led| led.caught_up.iter().map(|id| (led.partition, led.term, *id)));
        readiness.update(Instant::now(), ready);
        if !replace(&node, &mut silence, &mut newcomer_since).await {
            place(&node).await;
        }
        if rounds % ROUNDS_PER_HANDOVER == 0 && !node.context.awaits_founders() {
            balance(&node, &reports, &readiness).await;
        }
    }
}

/// Proposes a command to the metadata group. The next round shows whether the command was committed.
pub async fn propose(node: &Arc<Node>, command: &Command) {
    let deadline = Instant::now() + STEP_TIMEOUT;
    if let Err(error) = node.append(GroupId::METADATA, machine::encode_command(command), deadline).await {
        tracing::debug!(%error, ?command, "a controller command was not committed");
    }
}

/// Proposes a command to the metadata group until there is an outcome.
pub async fn propose_until_decided(node: &Arc<Node>, command: &Command) -> Outcome {
    loop {
        let deadline = Instant::now() + STEP_TIMEOUT;
        let appended = node.append(GroupId::METADATA, machine::encode_command(command), deadline).await;
        match appended.map(|appended| machine::decode_outcome(&appended.answer)) {
            Ok(Ok(outcome)) => return outcome,
            Ok(Err(error)) => tracing::warn!(%error, "cannot decode the metadata group's response"),
            Err(error) => {
                node.host().starting(&format!("waiting for the metadata group to commit a change: {error}"));
                tracing::warn!(%error, "cannot commit a change to the cluster metadata; retrying");
            }
        }
        sleep(PROPOSAL_RETRY).await;
    }
}

fn ticks(every: Duration) -> tokio::time::Interval {
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

#[cfg(test)]
mod tests;
