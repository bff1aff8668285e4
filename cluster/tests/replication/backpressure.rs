//! Bulk appends wait for the leader's reader, from whichever node they come. Other appends do not.

use crate::support::{Node, append, deadline, eventual_leader, eventually, fully_replicated, three_places};
use bytes::Bytes;
use cluster::{LIVE_BYTES_MAX, Offset, PartitionId, ReaderPosition};
use futures::FutureExt;
use futures::future::join_all;

const PARTITION: PartitionId = PartitionId(0);

fn payload(number: u64, bytes: usize) -> Bytes {
    let mut payload = vec![0; bytes];
    payload[..8].copy_from_slice(&number.to_le_bytes());
    payload.into()
}

#[test]
fn live_appends_overtake_held_bulk_appends_also_from_a_node_without_a_replica() {
    let places = three_places(|config| {
        config.partitions = 1;
        config.replication_factor = 1;
        config.log.segment_bytes = 4 << 20;
        // One held entry uses up the credit of bulk appends.
        config.payload_bytes_max = 512 << 10;
        config.append_bytes_in_flight_max = 512 << 10;
    });
    let nodes: Vec<Node> = places[..2].iter().map(|place| place.start()).collect();
    nodes.iter().for_each(|node| fully_replicated(node, 1));
    let leader = eventual_leader(&nodes, 0);
    let (leader, other) = (&nodes[leader], &nodes[1 - leader]);
    assert!(other.cluster.replica(PARTITION).is_none());
    eventually("the other node reaches the leader", || other.append(0, 1).map(drop));

    let replica = leader.cluster.replica(PARTITION).unwrap();
    replica.bound_lag(ReaderPosition { offset: Some(Offset(0)), is_awaited: true });
    let backlog = leader.cluster.append_bulk(PARTITION, payload(2, 512 << 10), deadline());
    leader.block_on(backlog).unwrap();

    let held = [
        leader.cluster.append_bulk(PARTITION, payload(3, 512 << 10), deadline()).boxed_local(),
        other.cluster.append_bulk(PARTITION, payload(4, 8), deadline()).boxed_local(),
        // As an older node sends it: large, but not marked.
        other.cluster.append(PARTITION, payload(5, LIVE_BYTES_MAX + 1), deadline()).boxed_local(),
    ];
    let live = async {
        let mut last = Offset(0);
        for number in 10..20 {
            append(&leader.cluster, 0, number).await.unwrap();
            last = append(&other.cluster, 0, 10 + number).await.unwrap().offset;
        }
        replica.bound_lag(ReaderPosition::default());
        last
    };
    let (held, last_live) = leader.block_on(async { tokio::join!(join_all(held), live) });
    for appended in held {
        assert!(appended.unwrap().offset > last_live);
    }
}
