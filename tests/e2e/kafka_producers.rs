//! The port for Kafka producers, together with the keys, the settings and the other nodes. `tests/clients` has the real clients.

use crate::support::{HANG_GUARD, Node, Nodes, eventually, hourmark, request, reserve_address, single};
use hourmark_kafka::codec::{
    ErrorCode, MetadataRequest, ProducePartition, ProduceRequest, ProducedPartition, Request, SaslHandshakeRequest,
    Topic, decode_response, encode_request,
};
use hourmark_kafka::records::Record;
use hourmark_kafka_testing::BatchSpec;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

/// 2026-01-01T12:00:00Z.
const NOON_MS: i64 = 1_767_268_800_000;
const TOPICS: &str = "--kafka-topics=requests";
const VALID: &str = r#"{"response_time_ms":1}"#;

struct Connection(TcpStream);

impl Connection {
    fn open(address: &str) -> Connection {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(HANG_GUARD)).unwrap();
        Connection(stream)
    }

    /// Uses version 0 of the handshake, which none of the real clients in the tests does.
    fn log_in(address: &str, key: &str) -> Connection {
        let mut connection = Connection::open(address);
        assert_eq!(connection.call(SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }, 0).error, ErrorCode::NONE);
        let token = format!("\0user\0{key}");
        let size = u32::try_from(token.len()).unwrap().to_be_bytes();
        assert!(connection.exchange(&[&size[..], token.as_bytes()].concat()).is_empty());
        connection
    }

    /// Sends a batch of keys and values, with the timestamp [`NOON_MS`].
    fn produce(&mut self, pairs: &[(&str, &str)]) -> ErrorCode {
        self.produce_as(BatchSpec::default(), pairs).error
    }

    fn produce_as(&mut self, spec: BatchSpec, pairs: &[(&str, &str)]) -> ProducedPartition {
        let mut records = Vec::new();
        for (offset, (key, value)) in (0_i64..).zip(pairs) {
            let (key, value) = (Some(key.as_bytes()), Some(value.as_bytes()));
            records.push(Record { offset, timestamp_ms: NOON_MS, key, value, ..Record::default() });
        }
        let partitions = vec![ProducePartition { index: 0, records: spec.encode(&records) }];
        let topics = vec![Topic { name: "requests".to_owned(), partitions }];
        self.call(ProduceRequest { acks: -1, topics }, 8).topics.remove(0).partitions.remove(0)
    }

    fn call<R: Request>(&mut self, message: R, version: i16) -> R::Response {
        let frame = self.exchange(&encode_request(message, version, 1, "test"));
        decode_response::<R>(frame.into(), version, 1).unwrap()
    }

    fn exchange(&mut self, frame: &[u8]) -> Vec<u8> {
        self.0.write_all(frame).unwrap();
        let mut size = [0; 4];
        self.0.read_exact(&mut size).unwrap();
        let mut response = vec![0; u32::from_be_bytes(size) as usize];
        self.0.read_exact(&mut response).unwrap();
        response
    }
}

/// Runs a command that must succeed, and returns its output.
fn run(node: &Node, line: &str) -> String {
    let arguments: Vec<&str> = line.split(' ').chain(["--server", node.http.as_str()]).collect();
    let ran = hourmark(&arguments);
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap().trim().to_owned()
}

fn get(node: &Node, key: &str, path: &str) -> (u16, Value) {
    let bearer = format!("Bearer {key}");
    let response = request(&node.http, "GET", path, &[("authorization", bearer.as_str())], &[]).unwrap();
    (response.status, response.body)
}

#[test]
fn a_scope_covers_record_keys_and_a_removed_key_stops_an_open_connection() {
    let address = reserve_address();
    let cluster = single(&["--kafka-addr", &address, TOPICS]);
    let node = &cluster.nodes[0];
    let writer = run(node, "key create writer --can write --apps shop*");
    let admin = run(node, "key create ops --can admin");
    let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    assert_eq!(Connection::open(&address).produce(&[("shop", VALID)]), denied);
    assert_eq!(Connection::log_in(&address, &writer).produce(&[("shop", VALID), ("bank", VALID)]), denied);

    let mut connection = Connection::log_in(&address, &writer);
    assert_eq!(connection.produce(&[("shop", VALID)]), ErrorCode::NONE);
    run(node, &format!("key remove writer --key {admin}"));
    assert_eq!(connection.produce(&[("shop", VALID)]), denied);
    assert_eq!(get(node, &admin, "/v1/apps/shop/hours/2026-01-01T12").1["count"], 1);
}

#[test]
fn a_sampled_root_vouches_for_the_spans_of_later_batches() {
    let address = reserve_address();
    let cluster = single(&["--kafka-addr", &address, TOPICS]);
    let mut connection = Connection::open(&address);
    for parent in ["", "0000000000000003"] {
        let time = (NOON_MS * 1_000_000).to_string();
        let span = serde_json::json!({"spanId": "0000000000000002", "parentSpanId": parent, "traceState": "ot=th:c", "kind": 2,
            "startTimeUnixNano": time, "endTimeUnixNano": time});
        let export = serde_json::json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string();
        assert_eq!(connection.produce(&[("", &export)]), ErrorCode::NONE);
    }
    assert_eq!(cluster.nodes[0].query("/v1/apps/unknown_service/hours/2026-01-01T12")["count"], 8);
}

#[test]
fn the_field_mapping_applies_and_only_an_admin_of_all_apps_sees_bad_records() {
    let address = reserve_address();
    let cluster = single(&["--kafka-addr", &address, TOPICS, "--kafka-value", "took", "--kafka-unit", "s"]);
    let node = &cluster.nodes[0];
    let batch = [("shop", r#"{"took":2}"#), ("shop", r#"{"card":"4111"}"#)];
    assert_eq!(Connection::open(&address).produce(&batch), ErrorCode::NONE);
    let hour = node.query("/v1/apps/shop/hours/2026-01-01T12");
    assert_eq!((hour["count"].as_u64(), hour["sum_ms"].as_f64()), (Some(1), Some(2000.0)));

    let reader = run(node, "key create reader --can read");
    let admin = run(node, "key create ops --can admin");
    let tenant = run(node, &format!("key create tenant --can admin --apps shop --key {admin}"));
    for key in [reader, tenant] {
        assert_eq!(get(node, &key, "/v1/kafka/bad-records").0, 403);
    }
    let (_, sample) = get(node, &admin, "/v1/kafka/bad-records");
    let record = &sample["records"][0];
    assert_eq!((record["code"].as_str(), record["offset"].as_u64()), (Some("missing_response_time"), Some(1)));
    assert!(record["value"].as_str().unwrap().contains("4111"), "{sample}");
}

#[test]
fn metadata_lists_the_advertised_addresses_of_the_live_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = [reserve_address(), reserve_address(), reserve_address()];
    let mut nodes: Vec<Node> = Vec::new();
    for (number, address) in addresses.iter().enumerate() {
        let join = nodes.first().map(|first| first.cluster.clone());
        let advertised = format!("localhost:{}", 9000 + number);
        let flags = ["--kafka-addr", address.as_str(), TOPICS, "--advertise-kafka-addr", advertised.as_str()];
        let mut node = Node::new(directory.path(), &format!("n{number}"), join.as_deref(), &flags);
        node.start();
        nodes.push(node);
    }
    let mut cluster = Nodes { nodes, directory };
    cluster.wait_replicated(&[1, 2, 3]);
    let wait_for = |expected: &[&str]| {
        eventually("the list of brokers", || {
            let brokers = Connection::open(&addresses[1]).call(MetadataRequest::default(), 8).brokers;
            let listed: BTreeSet<String> =
                brokers.iter().map(|broker| format!("{}:{}", broker.host, broker.port)).collect();
            listed.iter().map(String::as_str).eq(expected.iter().copied()).then_some(())
        });
    };
    wait_for(&["localhost:9000", "localhost:9001", "localhost:9002"]);
    cluster.nodes[0].signal("KILL");
    wait_for(&["localhost:9001", "localhost:9002"]);
}

#[test]
fn status_shows_a_node_with_another_mapping_and_what_it_has_discarded() {
    let directory = tempfile::tempdir().unwrap();
    let ports = [reserve_address(), reserve_address()];
    let mut first =
        Node::new(directory.path(), "n1", None, &[TOPICS, "--kafka-addr", &ports[0], "--kafka-value=took_ms"]);
    first.start();
    let mut second = Node::new(directory.path(), "n2", Some(&first.cluster), &[TOPICS, "--kafka-addr", &ports[1]]);
    second.start();
    for (port, expected) in ports.iter().zip([ErrorCode::NONE, ErrorCode::INVALID_RECORD]) {
        eventually("a final response", || {
            (Connection::open(port).produce(&[("shop", r#"{"took_ms":1}"#)]) == expected).then_some(())
        });
    }
    let stderr = eventually("a failed check", || {
        let ran = hourmark(&["status", "--check", "--server", &first.http]);
        String::from_utf8(ran.stderr)
            .ok()
            .filter(|text| ran.status.code() == Some(1) && text.contains("mappings differ"))
    });
    for part in [
        r#"kafka_value is "took_ms" on n1, but not set on n2"#,
        "n2 has discarded 1 of 1",
        "n1: 1 of 1 records lack the app field",
    ] {
        assert!(stderr.contains(part), "{stderr}");
    }
    assert_eq!(second.metric(r#"kafka_records_total{source="",kind="discarded"}"#), Some(1.0));
    assert_ne!(first.metric("kafka_mapping_checksum"), second.metric("kafka_mapping_checksum"));
    eventually("a warning", || second.told().contains("discarded invalid Kafka records").then_some(()));
}

#[test]
fn a_batch_that_a_quota_can_never_admit_gets_an_error_that_no_client_retries() {
    let port = reserve_address();
    let cluster = single(&[TOPICS, "--kafka-addr", &port]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let admin = run(node, "key create ops --can admin");
    let key = run(node, &format!("key create shop --can write --new-apps-per-hour 1 --key {admin}"));
    let produce = || Connection::log_in(&port, &key).produce(&[("a", VALID), ("b", VALID)]);
    let error =
        eventually("a final error", || Some(produce()).filter(|error| *error != ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(error, ErrorCode::INVALID_RECORD);
}

#[test]
fn a_batch_with_only_bad_records_is_rejected_each_time_and_its_producer_continues() {
    let port = reserve_address();
    let cluster = single(&[TOPICS, "--kafka-addr", &port]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let spec = |producer_epoch| BatchSpec { producer_id: 9, producer_epoch, base_sequence: 0, ..Default::default() };
    let bad = [("shop", ""), ("shop", r#"{"service":"shop","ts":1767268800,"duration_ms":1}"#), ("shop", "Obj\x01")];
    let mut connection = Connection::open(&port);
    for connection in [&mut Connection::open(&port), &mut connection] {
        let ProducedPartition { error, message, .. } = connection.produce_as(spec(0), &bad);
        assert_eq!(error, ErrorCode::INVALID_RECORD);
        assert!(message.as_ref().unwrap().contains("record 1: ") && message.unwrap().contains("response_time_ms"));
    }
    assert_eq!(node.query("/v1/kafka/bad-records")["records"].as_array().unwrap().len(), 6);

    // Java and librdkafka continue with a new epoch, but kafkajs uses the rejected sequence again.
    assert_eq!(connection.produce_as(spec(1), &[("shop", VALID)]).error, ErrorCode::NONE);
    assert_eq!(Connection::open(&port).produce_as(spec(0), &[("shop", VALID)]).error, ErrorCode::NONE);
    assert_eq!(node.query("/v1/apps/shop/hours/2026-01-01T12")["count"], 2);
}

#[test]
fn tombstones_and_records_beyond_the_age_limit_are_acknowledged() {
    let port = reserve_address();
    let _cluster = single(&[TOPICS, "--kafka-addr", &port, "--event-age-max", "1d"]);
    let mut connection = Connection::open(&port);
    assert_eq!(connection.produce(&[("shop", "")]), ErrorCode::NONE);
    assert_eq!(connection.produce(&[("shop", "text"), ("shop", VALID)]), ErrorCode::NONE);
    assert_eq!(connection.produce(&[("shop", "text")]), ErrorCode::INVALID_RECORD);
}
