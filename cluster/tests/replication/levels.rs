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
fn the_minimum_level_waits_for_a_running_old_node_but_not_for_an_absent_one() {
    let (mut places, mut nodes) = three_nodes();
    nodes[0].append(2, 7).unwrap();
    let old = nodes.pop().unwrap();
    nodes.drain(..).for_each(|node| node.shut_down());
    for place in &mut places[..2] {
        place.configure = |config| (config.build.feature_level, config.feature_level_min) = (4, 3);
    }
    let (upgraded, last) = places.split_at_mut(2);
    let nodes: Vec<_> = std::thread::scope(|scope| {
        let starting: Vec<_> = upgraded.iter_mut().map(|place| scope.spawn(|| place.start())).collect();
        eventually("the old node has heard of both upgrades", || {
            let builds = old.cluster.status().nodes.into_iter().filter_map(|node| node.build);
            (builds.filter(|build| build.feature_level == 4).count() == 2).then_some(()).ok_or(())
        });
        assert_eq!(old.cluster.feature_level(), 1);
        assert!(starting.iter().all(|start| !start.is_finished()), "a node serves below its minimum");
        old.kill();
        starting.into_iter().map(|start| start.join().unwrap()).collect()
    });
    assert!(nodes.iter().all(|node| node.cluster.feature_level() == 3), "the absent node may lack level 4");
    nodes[0].append(2, 8).unwrap();

    last[0].configure = |config| config.build.feature_level = 4;
    let returned = last[0].start();
    eventually("the level rises", || (returned.cluster.feature_level() == 4).then_some(()).ok_or(()));
    agree(&[&nodes[0], &nodes[1], &returned]);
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
