//! A single node whose store is lost.

use crate::flush_and_purge;
use crate::support::Place;
use cluster::{Error, PartitionId};

#[test]
fn a_single_node_that_lost_all_stores_or_part_of_each_does_not_start() {
    let mut place = Place::new(&[]);
    place.configure = |config| config.partitions = 1;
    let node = place.start();
    (0..10).for_each(|number| drop(node.append(0, number).unwrap()));
    node.toy(0).flush();
    let store = place.store_path().join("partition-0");
    let older = std::fs::read(&store).unwrap();
    (10..300).for_each(|number| drop(node.append(0, number).unwrap()));
    flush_and_purge(&node, 0);
    node.kill();

    std::fs::remove_file(&store).unwrap();
    let refused = place.start_error();
    assert!(matches!(refused, Error::StoreLost { partition: PartitionId(0) }), "{refused:?}");
    std::fs::write(&store, older).unwrap();
    let refused = place.start_error();
    assert!(matches!(refused, Error::StoreLost { partition: PartitionId(0) }), "{refused:?}");
}
