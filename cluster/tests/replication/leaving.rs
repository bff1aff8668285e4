//! Nodes that are removed or drained.

use super::support::{
    Node, Place, agree, deadline, eventually, fully_replicated, members_are_saved, start_replicated, three_places,
};
use super::{holds, holds_at_most};
use cluster::{NodeId, NodeState, PartitionId, PartitionStatus};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Four nodes of which each holds its share of six partitions.
fn four_nodes(replace_after: fn(&mut cluster::Config)) -> (Vec<Place>, Vec<Node>) {
    let mut places = vec![Place::new(&[])];
    for _ in 1..4 {
        places.push(Place::new(&[&places[0]]));
    }
    places.iter_mut().for_each(|place| place.configure = replace_after);
    let nodes: Vec<Node> = places.iter().map(Place::start).collect();
    nodes.iter().for_each(|node| holds(node, 4));
    nodes.iter().for_each(|node| eventually("a share has moved", || holds_at_most(node, 5)));
    fully_replicated(&nodes[0], 3);
    members_are_saved(&places);
    (places, nodes)
}

/// Waits until every partition has three caught-up replicas, none of them this one.
fn does_without(node: &Node, gone: NodeId) {
    eventually("others hold everything", || {
        let status = node.cluster.status();
        let is_without = |partition: &PartitionStatus| {
            partition.replicas.len() == 3 && !partition.voters.contains(&gone) && !partition.learners.contains(&gone)
        };
        status.partitions.iter().all(is_without).then_some(()).ok_or(status)
    });
}

#[test]
fn a_node_that_drains_holds_nothing_and_once_removed_it_stops() {
    let (places, mut nodes) = four_nodes(|_| {});
    (0..60).for_each(|number| drop(nodes[0].append(number as u16 % 6, number).unwrap()));
    // The first node leads the metadata group, and hands that over, too.
    let first = nodes[0].cluster.node_id();
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(first, true, deadline())), Ok(true));
    (60..120).for_each(|number| drop(nodes[0].append(number as u16 % 6, number).unwrap()));
    does_without(&nodes[1], first);
    eventually("the drained node holds nothing", || holds_at_most(&nodes[0], 0));
    eventually("the node knows that it is draining", || {
        let state = nodes[0].cluster.status().nodes.iter().find(|node| node.id == first).map(|node| node.standing);
        if state == Some(NodeState::Draining) { Ok(()) } else { Err(state) }
    });

    assert_eq!(nodes[1].block_on(nodes[1].cluster.remove_node(first, deadline())), Ok(true));
    let reason = nodes[0].block_on(nodes[0].tasks.failed());
    assert!(reason.contains("cannot rejoin") && nodes[0].cluster.has_left(), "{reason}");
    assert!(!nodes[1].cluster.has_left());
    nodes.remove(0).kill();
    (120..180).for_each(|number| drop(nodes[0].append(number as u16 % 6, number).unwrap()));
    fully_replicated(&nodes[0], 3);
    eventually("every append is applied", || {
        let total: usize =
            (0..6).map(|partition| held_by(&nodes, partition).toy(partition).state().numbers.len()).sum();
        if total == 180 { Ok(()) } else { Err(total) }
    });
    // It knows this from its own metadata, or from the others' reports.
    match places[0].try_start() {
        Ok(back) => {
            let reason = back.block_on(back.tasks.failed());
            assert!(reason.contains("cannot rejoin") && back.cluster.has_left(), "{reason}");
        }
        Err(refused) => assert!(matches!(refused, cluster::Error::Left { node, .. } if node == first), "{refused:?}"),
    }
}

fn remove(through: &Node, id: NodeId) {
    eventually("the node is removed", || {
        through.block_on(through.cluster.remove_node(id, deadline())).map(|is_removed| assert!(is_removed))
    });
}

#[test]
fn nodes_can_be_stopped_as_soon_as_their_removal_has_returned() {
    let places = three_places(|_| {});
    let mut nodes = start_replicated(&places);
    (0..30).for_each(|number| drop(nodes[0].append(0, number).unwrap()));
    for _ in 0..2 {
        let removed = nodes.remove(0);
        remove(&nodes[0], removed.cluster.node_id());
        removed.kill();
    }
    let last = &nodes[0];
    (30..60).for_each(|number| drop(last.append(0, number).unwrap()));
    assert_eq!(last.toy(0).state().numbers.len(), 60);
    assert_eq!(last.block_on(last.cluster.remove_node(last.cluster.node_id(), deadline())), Ok(false));
}

#[test]
fn a_removal_that_cannot_finish_says_why_and_its_node_can_restart() {
    let places = three_places(|_| {});
    let mut nodes = start_replicated(&places);
    members_are_saved(&places);
    let [needed, dead] = [1, 2].map(|index| nodes[index].cluster.node_id());
    nodes.remove(2).kill();
    eventually("the node is missed", || {
        (!nodes.iter().any(|node| node.cluster.is_alive(dead))).then_some(()).ok_or(dead)
    });
    eventually("the removal is pending", || {
        let soon = tokio::time::Instant::now() + Duration::from_secs(1);
        assert!(nodes[0].block_on(nodes[0].cluster.remove_node(needed, soon)).is_err());
        let pending = nodes[0].cluster.pending_removal(needed).unwrap_or_default();
        (pending.contains("partition 0") && pending.contains("nodes are down")).then_some(()).ok_or(pending)
    });

    nodes.remove(1).kill();
    nodes.push(places[1].start());
    nodes[0].append(0, 1).unwrap();
    nodes.push(places[2].start());
    remove(&nodes[0], needed);
}

fn held_by(nodes: &[Node], partition: u16) -> &Node {
    let holds = |node: &&Node| node.cluster.replica(cluster::PartitionId(partition)).is_some();
    let leads = nodes.iter().find(|node| node.leads(partition));
    leads.or(nodes.iter().find(holds)).unwrap()
}

#[test]
fn a_node_that_shall_not_drain_any_more_takes_its_share_again() {
    let (_places, nodes) = four_nodes(|_| {});
    let last = nodes[3].cluster.node_id();
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(last, true, deadline())), Ok(true));
    eventually("the drained node holds nothing", || holds_at_most(&nodes[3], 0));
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(last, false, deadline())), Ok(true));
    holds(&nodes[3], 4);
    (0..60).for_each(|number| drop(nodes[3].append(number as u16 % 6, number).unwrap()));
    fully_replicated(&nodes[0], 3);
}

#[test]
fn the_share_of_a_silent_node_goes_to_others_until_it_is_back() {
    let (places, mut nodes) = four_nodes(|config| config.replace_after = Some(Duration::from_secs(3)));
    (0..60).for_each(|number| drop(nodes[0].append(number as u16 % 6, number).unwrap()));
    let silent = nodes[3].cluster.node_id();
    nodes.remove(3).kill();
    does_without(&nodes[0], silent);
    (60..120).for_each(|number| drop(nodes[0].append(number as u16 % 6, number).unwrap()));
    agree(&nodes.iter().collect::<Vec<_>>());
    let total: usize = (0..6).map(|partition| nodes[1].toy(partition).state().numbers.len()).sum();
    assert_eq!(total, 120);

    nodes.push(places[3].start());
    holds(&nodes[3], 4);
    fully_replicated(&nodes[3], 3);
    (120..180).for_each(|number| drop(nodes[3].append(number as u16 % 6, number).unwrap()));
    eventually("all nodes are active", || {
        let seen = nodes[0].cluster.status();
        seen.nodes.iter().all(|node| node.standing == NodeState::Active).then_some(()).ok_or(seen)
    });
}

#[test]
fn a_replica_that_moves_away_and_comes_back_begins_anew() {
    let (_places, nodes) = four_nodes(|_| {});
    (0..60).for_each(|number| drop(nodes[1].append(number as u16 % 6, number).unwrap()));
    let first = nodes[0].cluster.node_id();
    let stale: Vec<_> = nodes[0].toys.machines.lock().unwrap().values().cloned().collect();
    stale.iter().for_each(|toy| toy.flush());
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(first, true, deadline())), Ok(true));
    eventually("the drained node holds nothing", || holds_at_most(&nodes[0], 0));
    eventually("its states are gone", || {
        let left = nodes[0].toys.machines.lock().unwrap().len();
        if left == 0 { Ok(()) } else { Err(left) }
    });
    (60..120).for_each(|number| drop(nodes[1].append(number as u16 % 6, number).unwrap()));
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(first, false, deadline())), Ok(true));
    holds(&nodes[0], 4);
    fully_replicated(&nodes[1], 3);
    (120..180).for_each(|number| drop(nodes[1].append(number as u16 % 6, number).unwrap()));
    let mut held = 0;
    for partition in nodes[0].cluster.partitions() {
        let mut mine = None;
        // A replica that has moved may still be open on its old node.
        eventually("three replicas are left, and agree", || {
            let state = |node: &Node| node.held_toy(partition.0).map(|toy| toy.state());
            let states: Vec<_> = nodes.iter().filter_map(state).collect();
            let positions: Vec<_> = states.iter().map(|state| state.position).collect();
            mine = state(&nodes[0]);
            (states.len() == 3 && states.iter().all(|state| *state == states[0])).then_some(()).ok_or(positions)
        });
        if let Some(mine) = mine {
            assert_eq!(mine.numbers.len(), 30);
            held += 1;
        }
    }
    assert!(held >= 4);
}

#[test]
fn replicas_whose_departure_was_cut_short_leave_at_the_next_start() {
    let (places, mut nodes) = four_nodes(|_| {});
    (0..60).for_each(|number| drop(nodes[1].append(number as u16 % 6, number).unwrap()));
    let first = nodes[0].cluster.node_id();
    // Replicas are closed one by one, and closing the first one never ends.
    nodes[0].toys.closed.lock().unwrap().clear();
    nodes[0].toys.holds_close.store(true, Ordering::Relaxed);
    assert_eq!(nodes[1].block_on(nodes[1].cluster.drain_node(first, true, deadline())), Ok(true));
    does_without(&nodes[1], first);
    eventually("the first replica leaves", || {
        let closed = nodes[0].toys.closed.lock().unwrap().clone();
        if closed.len() == 1 { Ok(()) } else { Err(closed) }
    });
    let held: BTreeSet<PartitionId> = nodes[0].toys.machines.lock().unwrap().keys().copied().collect();
    assert!(held.len() >= 3, "{held:?}");
    nodes.remove(0).kill();

    nodes.insert(0, places[0].start());
    eventually("all of them leave, also the one whose log was dropped before the end", || {
        let closed = nodes[0].toys.closed.lock().unwrap().clone();
        if closed.is_superset(&held) { Ok(()) } else { Err(closed) }
    });
    eventually("the node holds nothing", || holds_at_most(&nodes[0], 0));
    eventually("the node is ready", || nodes[0].cluster.ready());
}
