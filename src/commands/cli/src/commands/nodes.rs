//! `hourmark drain` and `hourmark remove`: taking nodes out of a cluster.

use crate::cluster_view;
use crate::cluster_view::{ClusterView, NodeNames, NodeView};
use crate::confirm;
use hourmark_admin_api::{NodeChange, NodeState};
use hourmark_client::{Client, Error, Method};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::{quoted, tell};
use hourmark_console::runtime::block_on;
use std::io::IsTerminal as _;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often to poll the progress of a drain.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for the response to one request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Move all replicas off a node
///
/// Transfers the node's leaderships first, then moves its replicas one at a time. Each replica is removed only after
/// its replacement has caught up. The node keeps serving requests, and the command returns when the node has no
/// replicas left.
///
/// If fewer nodes remain than the replication factor, partitions run with fewer replicas afterwards.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Drain a node, then remove it from the cluster
  hourmark drain node-3
  hourmark remove node-3

  # Cancel draining
  hourmark drain node-3 --undo")]
pub struct DrainArguments {
    /// Name or number of the node, as shown by `hourmark status`
    node: String,
    /// Cancel draining, so that the node can receive replicas again
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    connection: Connection,
    /// Maximum time to wait. Draining continues in the background after a timeout
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    timeout: Timeout,
}

/// Permanently remove a node from the cluster
///
/// The node stops, and its data directory can never join the cluster again. If the node still has replicas, run
/// `hourmark drain` first.
///
/// If the node or its disk is permanently lost, use --force. The cluster then rebuilds the node's replicas from the
/// remaining ones. In a terminal, the command prompts for confirmation if the node is still running.
///
/// The cluster rejects any removal that would leave it without a live majority. The command returns when the cluster
/// no longer needs the node, so you can stop the node immediately afterwards.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Remove a node that has been drained
  hourmark remove node-3

  # Remove a node that is permanently lost
  hourmark remove node-3 --force")]
pub struct RemoveArguments {
    /// Name or number of the node, as shown by `hourmark status`
    node: String,
    /// Remove the node even if it still has replicas
    #[arg(long)]
    force: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    connection: Connection,
    /// Maximum time to wait for the replicas to move, checked every 10 seconds. The node keeps draining afterwards
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    timeout: Timeout,
}

/// Drains a node and prints how many partitions it still holds.
pub fn drain(arguments: &DrainArguments) -> Outcome {
    block_on(drain_node(arguments))
}

async fn drain_node(arguments: &DrainArguments) -> Outcome {
    let client = arguments.connection.client_with(arguments.timeout)?;
    let view = cluster_view::fetch(&client, RESPONSE_TIMEOUT).await?;
    let node = find(&view, &arguments.node)?;
    let method = if arguments.undo { Method::Delete } else { Method::Put };
    let _: NodeChange = client.change(method, &format!("/v1/nodes/{}/drain", node.id), RESPONSE_TIMEOUT).await?;
    if arguments.undo {
        tell(format_args!("canceled draining; {} can receive replicas again", NodeNames::of(&view).name(node.id)));
        return Ok(());
    }
    wait_until_empty(&client, &view, node, arguments).await
}

/// Removes a node.
pub fn remove(arguments: &RemoveArguments) -> Outcome {
    block_on(remove_node(arguments))
}

async fn remove_node(arguments: &RemoveArguments) -> Outcome {
    let client = arguments.connection.client_with(arguments.timeout)?;
    let view = cluster_view::fetch(&client, RESPONSE_TIMEOUT).await?;
    let node = find_replaced(&view, &arguments.node).map_or_else(|| find(&view, &arguments.node), Ok)?;
    let name = NodeNames::of(&view).name_and_number(node.id);
    if arguments.force && node.alive && !arguments.yes && std::io::stdin().is_terminal() {
        confirm::require_yes(&format!("{name} is running. Remove it permanently?"))?;
    }
    let path = format!("/v1/nodes/{}?force={}", node.id, arguments.force);
    request_until_removed(&client, &path, Instant::now() + arguments.timeout.duration).await?;
    tell(format_args!("removed {name} from the cluster"));
    Ok(())
}

/// Each request waits for some seconds on the node, so this loop needs no pause.
async fn request_until_removed(client: &Client, path: &str, give_up: Instant) -> Outcome {
    let mut printed = None;
    loop {
        let pending = match client.change::<NodeChange>(Method::Delete, path, RESPONSE_TIMEOUT).await {
            Ok(_) => return Ok(()),
            Err(Error::Refused(response)) if response.code == "removal_pending" => response.detail,
            // The removal has begun, so the node's "nothing was changed" would mislead.
            Err(Error::Unavailable { .. }) if printed.is_some() => {
                "the cluster is unavailable; start the nodes that are down".to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        if Instant::now() >= give_up {
            let advice = "The removal has not finished. Keep the node and its data, and run the command again.";
            let reasons = warnings(client).await;
            return Err(Failure::new(Exit::Failed, format!("timed out: {pending}{reasons}\n{advice}")));
        }
        if printed.as_ref() != Some(&pending) {
            tell(format_args!("waiting: {pending}"));
            printed = Some(pending);
        }
    }
}

/// Returns the warnings of all nodes, each after a line break. They say why replicas do not move.
async fn warnings(client: &Client) -> String {
    let Ok(view) = cluster_view::fetch(client, RESPONSE_TIMEOUT).await else { return String::new() };
    crate::warning_view::fetch(client, &view).await.iter().flat_map(|warning| ["\n", &warning.text]).collect()
}

async fn wait_until_empty(client: &Client, view: &ClusterView, node: &NodeView, arguments: &DrainArguments) -> Outcome {
    let give_up = Instant::now() + arguments.timeout.duration;
    let name = NodeNames::of(view).name(node.id);
    let mut printed = None;
    loop {
        let view = cluster_view::fetch(client, RESPONSE_TIMEOUT).await?;
        let held = held(&view, node.id);
        if held == 0 {
            let (node, flags) = (argument_for(&view, node), arguments.connection.flags());
            tell(format_args!("{name} is drained. To remove it from the cluster, run:"));
            tell(format_args!("  hourmark remove {node}{flags}"));
            return Ok(());
        }
        let progress = format!("draining {name}: {held} of {} partitions left to move", view.partitions.len());
        let progress = progress + &obstacle(&view, node.id).unwrap_or_default();
        if printed.as_ref() != Some(&progress) {
            tell(&progress);
            printed = Some(progress);
        }
        if Instant::now() >= give_up {
            let message = format!(
                "timed out with {held} of {} partitions still on {name}; draining continues in the background, and \
                 `hourmark status` shows the progress",
                view.partitions.len()
            );
            return Err(Failure::new(Exit::Failed, message + &warnings(client).await));
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Names the other nodes that are down and still have replicas. Replicas move only if a majority of their new nodes is running.
fn obstacle(view: &ClusterView, drained: u64) -> Option<String> {
    let names = NodeNames::of(view);
    let down = view.nodes.iter().filter(|node| !node.alive && node.id != drained && held(view, node.id) > 0);
    let down: Vec<String> = down.map(|node| names.name_and_number(node.id)).collect();
    (!down.is_empty()).then(|| format!("; this may not finish while these nodes are down: {}", down.join(", ")))
}

/// The command-line argument that selects a node: its name, or its number if the name is ambiguous.
fn argument_for(view: &ClusterView, node: &NodeView) -> String {
    let is_unambiguous = find(view, &node.name).is_ok_and(|found| found.id == node.id);
    if is_unambiguous { quoted(&node.name) } else { node.id.to_string() }
}

/// The number of partitions of which the node has a replica. Those without a leader count, too, because their members are
/// unknown.
fn held(view: &ClusterView, node: u64) -> usize {
    let holds = |partition: &&cluster_view::PartitionView| {
        partition.leader.is_none() || partition.voters.contains(&node) || partition.learners.contains(&node)
    };
    view.partitions.iter().filter(holds).count()
}

/// Finds the dead node whose name a running node has taken over.
fn find_replaced<'a>(view: &'a ClusterView, name: &str) -> Option<&'a NodeView> {
    let (alive, dead): (Vec<_>, Vec<_>) =
        view.nodes.iter().filter(|node| node.name == name).partition(|node| node.alive);
    match dead[..] {
        [dead] if !alive.is_empty() && dead.standing == NodeState::Away && name.parse::<u64>().is_err() => Some(dead),
        _ => None,
    }
}

/// Finds a node by its number, or else by its name if only one node has it.
fn find<'a>(view: &'a ClusterView, text: &str) -> Result<&'a NodeView, Failure> {
    let by_id = view.nodes.iter().find(|node| text.parse() == Ok(node.id));
    let mut by_name = view.nodes.iter().filter(|node| node.name == text);
    match (by_id, by_name.next(), by_name.next()) {
        (Some(node), _, _) | (None, Some(node), None) => Ok(node),
        (None, Some(_), Some(_)) => {
            let message = format!("several nodes are named {text:?}; use the node number from `hourmark status`");
            Err(Failure::new(Exit::Usage, message))
        }
        (None, None, _) => {
            let names = NodeNames::of(view);
            let known: Vec<_> = view.nodes.iter().map(|node| names.name_and_number(node.id)).collect();
            Err(Failure::new(Exit::NotFound, format!("node {text:?} not found; the cluster has {}", known.join(", "))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> ClusterView {
        let node = |id: u64, name: &str| serde_json::json!({"id": id, "name": name, "http_addr": "h", "cluster_addr": "c", "alive": true});
        let partition = |id: u16, leader: Option<u64>, voters: &[u64], learners: &[u64]| serde_json::json!({"id": id, "leader": leader, "replicas": voters, "voters": voters, "learners": learners, "term": 1});
        serde_json::from_value(serde_json::json!({
            "cluster_id": "c",
            "nodes": [node(1, "a"), node(2, "b"), node(3, "b"), node(4, "1")],
            "partitions": [partition(0, Some(1), &[1, 2], &[3]), partition(1, Some(2), &[2], &[]), partition(2, None, &[], &[])],
        }))
        .unwrap()
    }

    #[test]
    fn a_node_is_found_by_number_or_by_a_name_of_its_own() {
        let view = view();
        assert_eq!(find(&view, "a").unwrap().id, 1);
        assert_eq!(find(&view, "1").unwrap().id, 1);
        assert_eq!(find(&view, "b").unwrap_err().exit, Exit::Usage);
        assert_eq!(find(&view, "z").unwrap_err().exit, Exit::NotFound);
    }

    #[test]
    fn a_shared_name_removes_the_node_that_was_replaced() {
        let mut view = view();
        view.nodes[1].alive = false;
        assert!(find_replaced(&view, "b").is_none(), "it may only be restarting");
        view.nodes[1].standing = NodeState::Away;
        assert_eq!(find_replaced(&view, "b").unwrap().id, 2);
    }

    #[test]
    fn draining_names_the_nodes_that_it_may_be_waiting_for() {
        let mut view = view();
        assert_eq!(obstacle(&view, 1), None);
        view.nodes[1].alive = false;
        assert!(obstacle(&view, 1).unwrap().ends_with("down: b (node 2)"));
        assert_eq!(obstacle(&view, 2), None);
    }

    #[test]
    fn a_suggested_command_uses_the_number_if_the_name_is_ambiguous() {
        let view = view();
        let arguments: Vec<_> = view.nodes.iter().map(|node| argument_for(&view, node)).collect();
        assert_eq!(arguments, ["a", "2", "3", "4"]);
    }

    #[test]
    fn a_node_holds_what_it_votes_in_or_learns_and_perhaps_what_nobody_leads() {
        assert_eq!((1..=4).map(|node| held(&view(), node)).collect::<Vec<_>>(), [2, 3, 2, 1]);
    }
}
