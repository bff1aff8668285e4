//! Nodes that are all new and know each other's addresses.

use super::support::{Node, Place, eventually, fully_replicated};
use std::net::TcpStream;
use std::sync::atomic::Ordering;
use std::thread;

/// Data directories and addresses, each configured with all of the addresses.
fn new_places(count: usize) -> Vec<Place> {
    let mut places: Vec<Place> = (0..count).map(|_| Place::new(&[])).collect();
    let all: Vec<String> = places.iter().map(|place| place.address.clone()).collect();
    places.iter_mut().for_each(|place| place.join.clone_from(&all));
    places
}

/// Starts nodes at the same time; one that fails is started again, on a disk that works.
fn start_together(places: &[Place]) -> Vec<Node> {
    let start = |place: &Place| {
        place.try_start().unwrap_or_else(|_| {
            place.changes_left.store(usize::MAX, Ordering::Relaxed);
            place.start()
        })
    };
    thread::scope(|scope| {
        let starting: Vec<_> = places.iter().map(|place| scope.spawn(move || start(place))).collect();
        starting.into_iter().map(|node| node.join().unwrap()).collect()
    })
}

fn is_one_cluster(nodes: &[Node]) {
    nodes.iter().for_each(|node| fully_replicated(node, 3));
    assert!(nodes.iter().all(|node| node.cluster.cluster_id() == nodes[0].cluster.cluster_id()));
}

#[test]
fn new_nodes_with_the_same_list_create_one_cluster() {
    let places = new_places(3);
    let nodes = start_together(&places);
    is_one_cluster(&nodes);
    nodes[2].append(0, 1).unwrap();
    nodes.into_iter().for_each(Node::kill);
    let nodes = start_together(&places);
    is_one_cluster(&nodes);
    assert_eq!(nodes[1].append(0, 1).unwrap().answer[..], 2u64.to_le_bytes(), "it is the cluster of before");
}

#[test]
fn founders_are_numbered_by_address_even_if_they_start_in_reverse_order() {
    let mut places = new_places(4);
    places.sort_by(|one, other| other.address.cmp(&one.address));
    let nodes: Vec<Node> = thread::scope(|scope| {
        let mut starting = Vec::new();
        for place in &places {
            starting.push(scope.spawn(move || place.start()));
            eventually("the node listens", || TcpStream::connect(&place.address).map(drop));
        }
        starting.into_iter().map(|node| node.join().unwrap()).collect()
    });
    let numbers: Vec<u64> = nodes.iter().map(|node| node.cluster.node_id().0).collect();
    assert_eq!(numbers, [4, 3, 2, 1]);
}

#[test]
fn one_cluster_is_created_whatever_step_its_creator_fails_at() {
    for changes in 0..5 {
        let places = new_places(3);
        let creator = places.iter().min_by_key(|place| &place.address).unwrap();
        creator.changes_left.store(changes, Ordering::Relaxed);
        is_one_cluster(&start_together(&places));
        assert!(creator.changes_left.load(Ordering::Relaxed) > 1000, "its disk failed with {changes} changes");
    }
}

#[test]
fn a_member_does_not_mind_a_new_node_that_is_in_no_cluster() {
    let mut member = Place::new(&[]);
    member.start().shut_down();
    let nobody = Place::new(&[]);
    let waiting = Place::new(&[&nobody]);
    member.join = vec![waiting.address.clone()];
    thread::scope(|scope| {
        let waits = scope.spawn(|| waiting.start());
        // Both start at the same time.
        member.start().append(0, 1).unwrap();
        let _nobody = nobody.start();
        waits.join().unwrap().append(0, 1).unwrap();
    });
}
