//! Builds of different ages in one cluster.

use crate::support::{NEEDS_LEVEL_3, Place, SNAPSHOTS_OF_LEVEL_3, agree, deadline, eventually};
use crate::{flush_and_purge_beyond, three_nodes};
use bytes::Bytes;
use std::sync::atomic::Ordering;

#[test]
fn the_level_rises_with_the_last_node_and_keeps_older_ones_out() {
    let (mut places, mut nodes) = three_nodes();
    for (index, place) in places.iter_mut().enumerate() {
        assert_eq!(nodes[index].cluster.feature_level(), 1, "one node is still old");
        nodes.remove(index).shut_down();
        place.configure = |config| config.build.feature_level = 3;
        nodes.insert(index, place.start());
        eventually("all know of the new build", || {
            let known: Vec<_> = nodes.iter().map(|node| node.cluster.status().nodes).collect();
            let newer = known.iter().flatten().filter_map(|node| node.build.as_ref());
            let newer = newer.filter(|build| build.feature_level == 3).count();
            (newer == 3 * (index + 1)).then_some(()).ok_or(newer)
        });
    }
    eventually("the level rises", || {
        nodes.iter().all(|node| node.cluster.feature_level() == 3).then_some(()).ok_or(())
    });

    let mut newcomer = Place::new(&[&places[0]]);
    newcomer.configure = |config| config.build.feature_level = 2;
    let refusal = newcomer.start_error().to_string();
    assert!(refusal.contains("too old"), "{refusal}");

    let change = |base, settings: &'static str| {
        let deadline = deadline();
        nodes[0].block_on(nodes[0].cluster.change_settings(base, Bytes::from(settings), deadline)).unwrap()
    };
    assert_eq!([change(0, "a"), change(0, "a"), change(1, "b"), change(0, "a")], [Some(1), Some(1), Some(2), None]);

    nodes.pop().unwrap().shut_down();
    places[2].configure = |config| config.build.feature_level = 2;
    let refusal = places[2].start_error().to_string();
    assert!(refusal.contains("too old"), "{refusal}");
}

#[test]
fn an_old_node_gets_no_snapshot_that_it_cannot_read_until_it_is_upgraded() {
    let upgrade = |config: &mut cluster::Config| {
        config.build.feature_level = 3;
        config.log_bytes_held_max = 0;
    };
    let (mut places, mut nodes) = three_nodes();
    for (index, place) in places.iter_mut().enumerate().take(2) {
        nodes.remove(index).shut_down();
        place.configure = upgrade;
        nodes.insert(index, place.start());
    }
    nodes.pop().unwrap().kill();
    (0..300).chain([NEEDS_LEVEL_3]).for_each(|number| drop(nodes[0].append(2, number).unwrap()));
    nodes.iter().for_each(|node| flush_and_purge_beyond(node, 2, 100));

    let old = places[2].start();
    eventually("the old node has heard of the others", || {
        old.cluster.status().nodes.iter().all(|node| node.build.is_some()).then_some(()).ok_or(())
    });
    let before = SNAPSHOTS_OF_LEVEL_3.load(Ordering::Relaxed);
    eventually("the leader has tried several times", || {
        (SNAPSHOTS_OF_LEVEL_3.load(Ordering::Relaxed) >= before + 3).then_some(()).ok_or(())
    });
    assert!(old.held_toy(2).is_none_or(|toy| toy.state().numbers.is_empty()));

    old.shut_down();
    places[2].configure = upgrade;
    nodes.push(places[2].start());
    agree(&nodes.iter().collect::<Vec<_>>());
}
