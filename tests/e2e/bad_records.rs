//! The sample of bad Kafka records, from the producer to the command that shows it.

use crate::support::{HANG_GUARD, Node, eventually, hourmark, reserve_address, three_with};
use hourmark_kafka::codec::{ProducePartition, ProduceRequest, Topic, encode_request};
use hourmark_kafka::records::Record;
use hourmark_kafka_testing::BatchSpec;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;

/// Sends a batch, and waits for the response.
fn produce(address: &str, values: &[&str]) {
    let records: Vec<Record<'_>> = std::iter::zip(0_i64.., values)
        .map(|(offset, value)| Record {
            offset,
            timestamp_ms: 1_767_268_800_000,
            key: None,
            value: Some(value.as_bytes()),
            ..Record::default()
        })
        .collect();
    let partitions = vec![ProducePartition { index: 0, records: BatchSpec::default().encode(&records) }];
    let topics = vec![Topic { name: "requests".to_owned(), partitions }];
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(HANG_GUARD)).unwrap();
    stream.write_all(&encode_request(ProduceRequest { acks: -1, topics }, 8, 1, "test")).unwrap();
    stream.read_exact(&mut [0; 4]).unwrap();
}

/// Returns the values that the command lists, if all nodes have responded.
fn bad_values(node: &Node) -> Option<Vec<String>> {
    let ran = hourmark(&["bad-records", "-o", "json", "--server", &node.http]);
    let sample: Value = serde_json::from_slice(&ran.stdout).ok()?;
    let values = sample["records"].as_array()?.iter().map(|record| record["value"].as_str().unwrap().to_owned());
    sample["missing_nodes"].as_array()?.is_empty().then(|| values.collect())
}

#[test]
fn any_node_shows_the_bad_records_of_the_others_until_an_erasure() {
    let mut cluster = three_with(&["--write-out-interval", "100ms", "--kafka-topics", "requests"]);
    let address = reserve_address();
    cluster.nodes[2].signal("TERM");
    cluster.nodes[2].set("--kafka-addr", &address);
    cluster.nodes[2].start();
    cluster.wait_whole(3);
    let node = &cluster.nodes[0];

    produce(&address, &[r#"{"app_id":"shop","response_time_ms":1}"#, "private"]);
    assert_eq!(eventually("all samples", || bad_values(node)), ["private"]);

    let erased = hourmark(&["erase", "shop", "--yes", "--server", &node.http]);
    assert!(erased.status.success(), "{}", String::from_utf8_lossy(&erased.stderr));
    eventually("an empty sample", || bad_values(node).filter(Vec::is_empty));
}
