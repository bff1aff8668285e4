//! Rebuilds replicas in which a check or another read has found damaged files, while the node keeps running.
//!
//! A replica is given up only when a whole copy is known to exist. Until then it keeps serving, because it may be the best one left.
//! The exception is a replica that needs a damaged file to apply its log, and so cannot serve anyway.

use super::checks::is_whole_at;
use cluster::environment::{Backoff, Environment, Tasks};
use cluster::{Cluster, NodeId, PartitionId};
use futures::future::join_all;
use hourmark_store::{PartitionState, Store};
use std::time::Duration;
use tokio::time::sleep;

/// How often to look for damage that the store has noted. The pause grows while no repair is possible, because each attempt makes other
/// nodes read their files.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// Starts the tasks.
pub fn start(environment: &Environment, cluster: &Cluster, store: &Store) {
    environment.tasks.spawn("stuck replicas", reopen_stuck(cluster.clone(), store.clone()));
    let (cluster, store, tasks) = (cluster.clone(), store.clone(), environment.tasks.clone());
    environment.tasks.spawn("repair", async move {
        loop {
            sleep(PAUSE_MIN).await;
            let mut pauses = Backoff::new(PAUSE_MIN, PAUSE_MAX);
            while let damaged @ [_, ..] = &damaged_replicas(&store)[..] {
                for state in damaged {
                    repair(&cluster, &tasks, state).await;
                }
                sleep(pauses.next_wait()).await;
            }
        }
    });
}

async fn reopen_stuck(cluster: Cluster, store: Store) {
    loop {
        sleep(PAUSE_MIN).await;
        for state in store.partitions().into_iter().filter(PartitionState::is_stuck) {
            reopen(&cluster, &state).await;
        }
    }
}

/// Has a replica checked and opened again. If it is damaged, it stays closed until it is rebuilt or its files are put back.
async fn reopen(cluster: &Cluster, state: &PartitionState) {
    state.mark_suspect().await;
    cluster.reopen_replica(state.id()).await;
}

fn damaged_replicas(store: &Store) -> Vec<PartitionState> {
    store.partitions().into_iter().filter(|state| state.damaged_files() > 0).collect()
}

async fn repair(cluster: &Cluster, tasks: &Tasks, state: &PartitionState) {
    let partition = state.id();
    if cluster.has_whole_log(partition) || may_copy_from_peer(cluster, partition).await {
        tracing::warn!(%partition, "repairing a replica with damaged files");
        reopen(cluster, state).await;
    } else if cluster::planted::has("damage-stops-node") {
        tasks.fail(format!("partition {partition} is damaged"));
    }
}

/// Returns whether another node has a whole replica, and whether it is this node's turn to copy it.
async fn may_copy_from_peer(cluster: &Cluster, partition: PartitionId) -> bool {
    let peers =
        cluster.holders(partition).into_iter().filter(|node| *node != cluster.node_id() && cluster.is_alive(*node));
    let checked = join_all(peers.map(|node| async move { (node, is_whole_at(cluster, node, partition).await) })).await;
    let status = cluster.status().partitions.into_iter().find(|status| status.id == partition);
    let in_sync = status.map(|status| status.replicas).unwrap_or_default();
    if !checked.iter().any(|(node, is_whole)| *is_whole == Some(true) && in_sync.contains(node)) {
        tracing::error!(
            %partition,
            "cannot repair damaged files, because no other node has a whole replica; see \"A file is damaged\" in the runbook"
        );
        return false;
    }
    let earlier = earlier_turn(cluster.node_id(), &checked);
    if let Some(node) = earlier {
        tracing::warn!(%partition, %node, "postponed the repair of damaged files until another node has repaired its replica");
    }
    earlier.is_none()
}

/// Returns a node that must repair its replica first. A replica does not vote while it is rebuilt, so damaged replicas take turns.
fn earlier_turn(own: NodeId, checked: &[(NodeId, Option<bool>)]) -> Option<NodeId> {
    checked.iter().find(|(node, is_whole)| *node < own && *is_whole == Some(false)).map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lower_node_that_reports_damage_delays_a_repair() {
        let earlier = |node, is_whole| earlier_turn(NodeId(2), &[(NodeId(node), is_whole)]);
        assert_eq!(earlier(1, Some(false)), Some(NodeId(1)));
        assert_eq!([earlier(1, None), earlier(1, Some(true)), earlier(3, Some(false))], [None; 3]);
    }
}
