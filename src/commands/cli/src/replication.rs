//! Changes the replication factor for `hourmark settings`, and describes the zones and the spread of replicas for `hourmark status`.

use crate::cluster_view::{self, ClusterView, NodeNames};
use crate::confirm::{Confirmation, new_key, prompt_for};
use hourmark_admin_api::{NodeState, Replication, ZoneStatus};
use hourmark_client::{Client, Error, Method};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, Table, json};
use hourmark_console::process::tell;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const PATH: &str = "/v1/replication";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Sets the factor, and waits for the replicas for as long as they make progress.
pub async fn change(client: &Client, factor: u8, confirmation: &Confirmation, format: Format) -> Outcome {
    let timeout = confirmation.timeout.duration;
    let view = cluster_view::fetch(client, timeout).await?;
    let current = view.settings.replication_factor;
    let nodes = view.nodes.iter().filter(|node| node.standing == NodeState::Active).count();
    if usize::from(factor) > nodes {
        tell(format_args!("warning: partitions get only {nodes} of {factor} replicas until more nodes join"));
    }
    let failures = ["no failed node", "one failed node", "two failed nodes", "three failed nodes"]
        [nodes.min(factor.into()).saturating_sub(1) / 2];
    let effect =
        format!("change the replication factor from {current} to {factor}, so that a partition tolerates {failures}");
    if confirmation.dry_run {
        tell(format_args!("would {effect}"));
        return Ok(());
    }
    if factor < current && !confirmation.yes {
        prompt_for(&format!("delete replicas and {effect}"))?;
    }
    let path = format!("{PATH}?factor={factor}&force={}", factor < current);
    let mut state: Replication = client.change_once(Method::Put, &path, "", &new_key(), timeout).await?;
    let (mut most, mut progressed) = (None, Instant::now());
    while state.factor != factor || state.settled_partitions < state.partitions {
        if state.factor == factor && most < Some(state.settled_partitions) {
            (most, progressed) = (Some(state.settled_partitions), Instant::now());
            tell(format_args!(
                "{} of {} partitions have their new replicas",
                state.settled_partitions, state.partitions
            ));
        }
        if progressed.elapsed() > timeout {
            let message = "the factor is set, but no further partition has finished within --timeout; the cluster continues by itself. Check \
                           `hourmark status` for nodes that are down, or run this command again to keep waiting";
            return Err(Failure::new(Exit::Unavailable, message));
        }
        sleep(POLL_INTERVAL).await;
        state = client.ask(PATH, timeout).await?;
    }
    for warning in warnings(&state.zones, &view) {
        tell(format_args!("warning: {warning}"));
    }
    output::print(&match format {
        Format::Table => format!("replication factor: {factor}\n"),
        Format::Csv => format!("replication_factor\n{factor}\n"),
        Format::Json => json(&state),
    })
}

/// Returns the zones.
pub async fn zones(client: &Client, timeout: Duration) -> Result<Vec<ZoneStatus>, Error> {
    Ok(client.ask::<Replication>(PATH, timeout).await?.zones)
}

/// Describes what keeps a cluster with zones from surviving the loss of each.
pub fn warnings(zones: &[ZoneStatus], view: &ClusterView) -> Vec<String> {
    let advice = match zones.len() {
        0 => return Vec::new(),
        1 | 2 => "; that needs nodes in three zones",
        _ => "; a majority of the replicas must be alive in the other zones",
    };
    let names = NodeNames::of(view);
    let without = view.nodes.iter().filter(|node| zones.iter().all(|zone| !zone.nodes.contains(&node.id)));
    let needed = zones.iter().filter(|zone| !zone.survives_loss);
    needed
        .map(|zone| format!("the cluster would not survive the loss of zone {}{advice}", zone.name))
        .chain(without.map(|node| format!("{} has no zone; restart it with --zone", names.name_and_number(node.id))))
        .collect()
}

/// Returns a line for `status` if the partitions are too few to give each node a replica. More nodes then add little.
pub fn note(view: &ClusterView) -> Option<String> {
    let nodes = view.nodes.iter().filter(|node| node.standing == NodeState::Active).count();
    let factor = usize::from(view.settings.replication_factor).max(1);
    let spare = nodes.checked_sub(view.partitions.len() * factor).filter(|spare| *spare > 0)?;
    Some(format!(
        "\nnote: the partitions leave {spare} of {nodes} nodes without a replica; this size needs at least {} partitions (see Sizing in the manual)",
        nodes.div_ceil(factor)
    ))
}

/// Returns a blank line and a table of the zones, if there are any.
pub fn table(zones: &[ZoneStatus], names: &NodeNames) -> String {
    let mut table = Table::new(["zone", "nodes", "survives_loss"]);
    table.rows.extend(zones.iter().map(|zone| {
        let nodes = Vec::from_iter(zone.nodes.iter().map(|id| names.name(*id)));
        vec![zone.name.clone(), nodes.join(", "), if zone.survives_loss { "yes" } else { "no" }.to_owned()]
    }));
    if zones.is_empty() { String::new() } else { format!("\n{}", table.fitted(1)) }
}
