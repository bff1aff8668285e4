//! Builds of different ages in one cluster.

use crate::support::{Place, deadline, eventually};
use crate::three_nodes;
use bytes::Bytes;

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
