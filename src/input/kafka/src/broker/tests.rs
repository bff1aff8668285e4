use super::*;
use crate::bad_records::{BadRecords, SAMPLES_PER_REASON};
use crate::codec::*;
use crate::records::Record;
use crate::testing::BatchSpec;
use bytes::Bytes;
use cluster_base::SecretHash;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_ingest::Settings;
use hourmark_ingest_testing::{FakeLog, Fault, NOON_MS, PARTITIONS, environment};
use hourmark_metrics::Metrics;
use hourmark_model::format::{RequestId, RequestKey, WriteId};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::sync::watch;
use tokio::time::Instant;

const PASSWORD: &[u8] = b"the password";

/// Requires [`PASSWORD`] if it has an account.
struct FakeGate(Option<Arc<Account>>);

impl Gate for FakeGate {
    fn admit_producer(&self, secret: Option<SecretHash>, peer: &Peer) -> Result<Pass, Refusal> {
        match self.knows_producer(secret, peer) {
            true => Ok(Pass { account: self.0.clone(), in_progress: None }),
            false => Err(Refusal::Denied("wrong key".to_owned())),
        }
    }

    fn knows_producer(&self, secret: Option<SecretHash>, _: &Peer) -> bool {
        self.0.is_none() || secret == Some(SecretHash::of(PASSWORD))
    }
}

struct ThreeNodes;

impl Directory for ThreeNodes {
    fn cluster_id(&self) -> String {
        "cluster".to_owned()
    }

    fn own(&self) -> Broker {
        Broker { id: 1, host: "node.test".to_owned(), port: 9092 }
    }

    fn brokers(&self) -> Vec<Broker> {
        (1..=3).map(|id| Broker { id, ..self.own() }).collect()
    }
}

struct Node {
    log: Arc<FakeLog>,
    context: Arc<Context>,
    stop: watch::Sender<bool>,
}

impl Node {
    fn new(quota: Option<Quota>) -> Node {
        let account = quota.map(|quota| {
            let (hash, permissions) = (SecretHash::of(PASSWORD), [].into());
            let key = Key { hash, permissions, apps: Scope::all(), created_ms: 0, expires_ms: None, quota };
            Arc::new(Account::new("key", key))
        });
        let (environment, metrics, log) = (environment(), Metrics::new(), Arc::new(FakeLog::default()));
        let context = Context {
            intake: hourmark_ingest::intake::start(
                &environment,
                log.clone(),
                Settings::default(),
                metrics.ingest.clone(),
                Default::default(),
            ),
            gate: Arc::new(FakeGate(account)),
            directory: Arc::new(ThreeNodes),
            mapper: Arc::default(),
            note_roots: Arc::new(|_, _| {}),
            topics: vec!["events".to_owned(), "any".to_owned()],
            partitions: 3,
            bad_records: BadRecords::new(environment.clock.clone(), metrics.ingest.clone()),
            metrics: metrics.kafka.clone(),
            counts: Arc::default(),
            record_metrics: metrics.kafka_records.clone(),
            warnings: Warnings::default(),
            rejected_writes: hourmark_metrics::RejectedWrites::default(),
            environment,
        };
        Node { log, context: Arc::new(context), stop: watch::channel(false).0 }
    }

    fn connect(&self) -> Client {
        let (client, server) = tokio::io::duplex(1 << 20);
        let peer = Peer { address: "client.test:1".to_owned(), is_local: true, is_encrypted: false };
        self.context.environment.tasks.spawn("test", serve(self.context.clone(), server, peer, self.stop.subscribe()));
        Client(client)
    }

    fn plant(&self, fault: Fault) {
        (0..PARTITIONS).for_each(|number| self.log.partition(number, |partition| partition.faults.push_back(fault)));
    }

    /// How often each distinct event counts.
    fn counts(&self) -> Vec<u64> {
        self.log.events().into_values().collect()
    }
}

/// Uses the highest version of each request.
struct Client(DuplexStream);

impl Client {
    async fn send<R: Request>(&mut self, request: R) {
        self.0.write_all(&encode_request(request, *R::VERSIONS.end(), 1, "test")).await.unwrap();
    }

    /// Returns `None` if the node has closed the connection.
    async fn receive<R: Request>(&mut self) -> Option<R::Response> {
        let frame = read_frame(&mut self.0, 1 << 20).await.ok()?;
        Some(decode_response::<R>(frame, *R::VERSIONS.end(), 1).unwrap())
    }

    async fn call<R: Request>(&mut self, request: R) -> R::Response {
        self.send(request).await;
        self.receive::<R>().await.unwrap()
    }

    async fn outcome(&mut self) -> Option<ErrorCode> {
        Some(self.receive::<ProduceRequest>().await?.topics[0].partitions[0].error)
    }

    async fn produce(&mut self, request: ProduceRequest) -> ErrorCode {
        self.send(request).await;
        self.outcome().await.unwrap()
    }

    async fn log_in(&mut self, password: &[u8]) -> ErrorCode {
        assert_eq!(self.call(SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await.error, ErrorCode::NONE);
        self.call(SaslAuthenticateRequest { token: [&b"\0user\0"[..], password].concat().into() }).await.error
    }
}

fn request(spec: BatchSpec, values: &[String]) -> ProduceRequest {
    let records: Vec<Record<'_>> = (0..)
        .zip(values)
        .map(|(offset, value)| Record {
            offset,
            timestamp_ms: NOON_MS as i64,
            key: None,
            value: Some(value.as_bytes()),
            ..Record::default()
        })
        .collect();
    let partitions = vec![ProducePartition { index: 0, records: spec.encode(&records) }];
    ProduceRequest { acks: -1, topics: vec![Topic { name: "events".to_owned(), partitions }] }
}

/// Ten events of different apps.
fn events(response_time_ms: i32) -> Vec<String> {
    (0..10).map(|app| format!(r#"{{"app_id":"app-{app}","response_time_ms":{response_time_ms}}}"#)).collect()
}

fn idempotent(base_sequence: i32) -> ProduceRequest {
    request(
        BatchSpec { producer_id: 9, producer_epoch: 0, base_sequence, ..Default::default() },
        &events(base_sequence),
    )
}

#[tokio::test]
async fn every_codec_is_counted() {
    let node = Node::new(None);
    let mut client = node.connect();
    for attributes in 0..=4 {
        let batch = request(BatchSpec { attributes, ..Default::default() }, &events(1));
        assert_eq!(client.produce(batch).await, ErrorCode::NONE);
    }
    assert_eq!(node.counts(), [5; 10]);
    assert_eq!(node.context.metrics.batches_not_idempotent.get(), 5);
}

#[tokio::test(start_paused = true)]
async fn an_idempotent_batch_counts_once_through_an_election_and_a_reconnect() {
    let node = Node::new(None);
    node.plant(Fault::Hangs);
    node.plant(Fault::Lost);
    for _ in 0..2 {
        assert_eq!(node.connect().produce(idempotent(0)).await, ErrorCode::NONE);
    }
    assert_eq!(node.counts(), [1; 10]);

    let other =
        request(BatchSpec { producer_id: 9, producer_epoch: 0, base_sequence: 0, ..Default::default() }, &events(5));
    assert_eq!(node.connect().produce(other).await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(node.counts(), [1; 10]);
}

#[tokio::test(start_paused = true)]
async fn no_idempotent_batch_is_acknowledged_after_a_failed_one() {
    let node = Node::new(None);
    node.plant(Fault::DiskFull);
    let mut client = node.connect();
    client.send(idempotent(0)).await;
    client.send(idempotent(10)).await;
    assert_eq!(client.outcome().await, Some(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND));
    assert_eq!(client.outcome().await, None);
    assert_ne!(node.context.intake.metrics().refused.get(), 0, "the alert for rejected writes uses this metric");

    (0..PARTITIONS).for_each(|number| node.log.partition(number, |partition| partition.faults.clear()));
    let mut client = node.connect();
    for sequence in [0, 10] {
        assert_eq!(client.produce(idempotent(sequence)).await, ErrorCode::NONE);
    }
    assert_eq!(node.counts(), [1; 20]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_is_not_listed_is_never_acknowledged() {
    let node = Node::new(None);
    let mut client = node.connect();
    let metadata = client.call(MetadataRequest { topics: Some(vec!["events".to_owned(), "orders".to_owned()]) }).await;
    let errors: Vec<ErrorCode> = metadata.topics.iter().map(|topic| topic.error).collect();
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::TOPIC_AUTHORIZATION_FAILED]);
    let mut orders = idempotent(0);
    orders.topics[0].name = "orders".to_owned();
    assert_eq!(client.produce(orders).await, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!((node.log.appends(), node.context.intake.metrics().refused.get()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_run_has_only_consecutive_batches_of_one_connection() {
    let node = Node::new(None);
    for sequences in [&[0, 10, 20, 50, 60][..], &[70, 80, 30]] {
        let mut client = node.connect();
        for sequence in sequences {
            assert_eq!(client.produce(idempotent(*sequence)).await, ErrorCode::NONE);
        }
    }
    let mut runs = Vec::new();
    node.log.partition(0, |partition| {
        let identities = partition.entries.iter().flat_map(|entry| &entry.parts).flat_map(|part| &part.identity);
        runs.extend(identities.map(|identity| match identity {
            WriteId::Request(RequestId { key: RequestKey::KafkaBatch { sequence, .. }, .. }) => sequence.run,
            _ => panic!("{identity:?} is not of a Kafka batch"),
        }));
    });
    assert_eq!(runs, [0, 10, 20, 0, 10, 0, 10, 0]);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_stored_behind_an_idempotent_batch_that_is_rejected_for_good() {
    let node = Node::new(None);
    let spec = BatchSpec { attributes: 4, producer_id: 9, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let too_large = request(spec, &vec!["x".repeat(2 << 20); 10]);
    let mut client = node.connect();
    for request in [too_large, idempotent(10), idempotent(20)] {
        client.send(request).await;
    }
    assert_eq!(client.outcome().await, Some(ErrorCode::MESSAGE_TOO_LARGE));
    while let Some(error) = client.outcome().await {
        assert_eq!(error, ErrorCode::NOT_ENOUGH_REPLICAS);
    }
    assert_eq!(node.counts(), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_of_bad_records_holds_back_only_the_batches_behind_it() {
    let node = Node::new(None);
    let spec = |producer_epoch| BatchSpec { producer_id: 9, producer_epoch, base_sequence: 0, ..Default::default() };
    let mut other_partition = request(spec(0), &events(1));
    other_partition.topics[0].partitions[0].index = 1;
    let mut client = node.connect();
    for request in [request(spec(0), &vec!["text".to_owned(); 10]), idempotent(10), other_partition] {
        client.send(request).await;
    }
    for error in [ErrorCode::INVALID_RECORD, ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::NONE] {
        assert_eq!(client.outcome().await, Some(error));
    }
    assert_eq!(node.counts(), [1; 10]);
    assert_eq!(node.connect().produce(request(spec(1), &events(10))).await, ErrorCode::NONE);
    assert_eq!(node.counts(), [1; 20]);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_takes_back_whole_requests_gets_no_error_beside_a_stored_batch() {
    const NONE: ErrorCode = ErrorCode::NONE;
    const INVALID: ErrorCode = ErrorCode::INVALID_RECORD;
    let bad = vec!["text".to_owned(); 10];
    let spec = || BatchSpec { producer_id: 9, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    for (version, other, expected) in
        [(7, &events(1), [NONE, NONE]), (7, &bad, [INVALID; 2]), (8, &events(1), [INVALID, NONE])]
    {
        let node = Node::new(None);
        let mut both = request(spec(), &bad);
        both.topics.push(Topic { name: "any".to_owned(), ..request(spec(), other).topics.remove(0) });
        let mut client = node.connect();
        client.0.write_all(&encode_request(both, version, 1, "test")).await.unwrap();
        let frame = read_frame(&mut client.0, 1 << 20).await.unwrap();
        let topics = decode_response::<ProduceRequest>(frame, version, 1).unwrap().topics;
        assert_eq!([0, 1].map(|topic| topics[topic].partitions[0].error), expected, "version {version}");
        assert!(!node.context.bad_records.list().is_empty());

        // An error would make the client send the other batches of the next request again, in another grouping.
        let sequence = if expected[0] == NONE { 10 } else { 0 };
        let next = request(BatchSpec { base_sequence: sequence, ..spec() }, &events(2));
        assert_eq!(client.produce(next).await, NONE, "version {version}");
        assert_eq!(node.counts(), vec![1; if expected[1] == NONE { 20 } else { 10 }]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_of_bad_records_costs_a_producer_without_acknowledgements_no_other_batch() {
    let node = Node::new(None);
    let mut client = node.connect();
    for values in [vec!["text".to_owned()], events(1)] {
        client.send(ProduceRequest { acks: 0, ..request(BatchSpec::default(), &values) }).await;
        client.call(InitProducerIdRequest::default()).await;
    }
    assert_eq!(node.counts(), [1; 10]);
}

#[tokio::test(start_paused = true)]
async fn acks_0_gets_no_response() {
    let node = Node::new(None);
    let mut client = node.connect();
    client.send(ProduceRequest { acks: 0, ..idempotent(0) }).await;
    assert!(client.call(InitProducerIdRequest::default()).await.producer_id >= 0);
    assert_eq!(node.counts(), [1; 10]);
}

#[tokio::test(start_paused = true)]
async fn bad_records_are_acknowledged_counted_and_sampled_within_a_bound() {
    let node = Node::new(None);
    let mut client = node.connect();
    let values = [events(1).remove(0), "text".to_owned(), "Obj\x01".to_owned()];
    for _ in 0..=SAMPLES_PER_REASON {
        assert_eq!(client.produce(request(BatchSpec::default(), &values)).await, ErrorCode::NONE);
    }
    assert_eq!((node.counts(), node.context.intake.metrics().rejected.get()), (vec![11], 22));
    let sample = node.context.bad_records.list();
    assert_eq!(sample.len(), 2 * SAMPLES_PER_REASON);
    for (reason, offset) in [("invalid_json", 1), ("avro_value", 2)] {
        let record = sample.iter().find(|record| record.reason == reason).unwrap();
        assert_eq!((record.offset, &record.value[..]), (offset, values[offset as usize].as_bytes()));
    }
    for (age, left) in [(Duration::from_hours(1), sample.len()), (Duration::ZERO, 0)] {
        node.context.bad_records.forget_older_than(age);
        assert_eq!(node.context.bad_records.list().len(), left);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_records_are_lost_once_also_in_a_batch_that_leaves_its_sequence_unused() {
    let node = Node::new(None);
    let spec = BatchSpec { producer_id: 9, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let bad = [r#"{"app_id":"cart","response_time_ms":-1}"#.to_owned()];
    // The empty value is a tombstone.
    let mixed = [events(1).remove(0), "text".to_owned(), "Obj\x01".to_owned(), String::new()];
    for (values, error) in [(&bad[..], ErrorCode::INVALID_RECORD), (&mixed[..], ErrorCode::NONE)] {
        for _ in 0..2 {
            assert_eq!(node.connect().produce(request(spec, values)).await, error);
        }
    }
    assert_eq!(node.log.losses(), [("app-0".to_owned(), 2), ("cart".to_owned(), 1)]);
    assert_eq!((node.counts(), node.context.intake.metrics().accepted.get()), (vec![1], 1));
}

#[tokio::test(start_paused = true)]
async fn a_key_is_required_and_its_quota_slows_a_producer_down() {
    let node = Node::new(Some(Quota { events_per_second: Some(10), ..Quota::default() }));
    let mut stranger = node.connect();
    let metadata = stranger.call(MetadataRequest { topics: Some(vec!["events".to_owned()]) }).await;
    assert_eq!((metadata.topics[0].error, metadata.brokers.len()), (ErrorCode::TOPIC_AUTHORIZATION_FAILED, 1));
    assert_eq!(stranger.produce(idempotent(0)).await, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let mut stranger = node.connect();
    assert_eq!(stranger.log_in(b"a guess").await, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert_eq!((stranger.outcome().await, node.log.appends()), (None, 0));

    let mut client = node.connect();
    assert_eq!(client.log_in(PASSWORD).await, ErrorCode::NONE);
    let start = Instant::now();
    for sequence in [0, 10, 20, 30] {
        assert_eq!(client.produce(idempotent(sequence)).await, ErrorCode::NONE);
    }
    assert!(start.elapsed() >= Duration::from_secs(1));
    assert_eq!(node.counts(), [1; 40]);
}

#[tokio::test(start_paused = true)]
async fn consumers_and_transactions_get_errors() {
    let node = Node::new(None);
    let mut client = node.connect();
    for (is_for_transaction, word) in [(false, "consumers"), (true, "transactions")] {
        let response = client.call(FindCoordinatorRequest { is_for_transaction }).await;
        assert!(response.error != ErrorCode::NONE && response.message.unwrap().contains(word));
    }
    let topics = vec![Topic { name: "events".to_owned(), partitions: vec![FetchPartition::default()] }];
    let fetched = client.call(FetchRequest { topics, ..Default::default() }).await;
    assert_eq!(fetched.topics[0].partitions[0].error, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let transactional = request(BatchSpec { attributes: 0x10, ..Default::default() }, &events(1));
    assert_eq!(client.produce(transactional).await, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(node.log.appends(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_newer_client_learns_the_versions_and_the_leaders() {
    let node = Node::new(None);
    let mut client = node.connect();
    client.0.write_all(&encode_request(ApiVersionsRequest {}, 5, 1, "test")).await.unwrap();
    let frame: Bytes = read_frame(&mut client.0, 1024).await.unwrap();
    let versions = decode_response::<ApiVersionsRequest>(frame, 0, 1).unwrap();
    assert_eq!(
        (versions.error, versions.version_of::<ApiVersionsRequest>()),
        (ErrorCode::UNSUPPORTED_VERSION, Some(4))
    );

    let metadata = client.call(MetadataRequest { topics: Some(vec!["any".to_owned()]) }).await;
    let mut leaders: Vec<i32> = metadata.topics[0].partitions.iter().map(|partition| partition.leader).collect();
    leaders.sort_unstable();
    assert_eq!(leaders, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn an_oversized_request_closes_the_connection_immediately() {
    let node = Node::new(None);
    // 2 GiB of anything, and 1 MiB of `Metadata`.
    for start in [b"\x7f\xff\xff\xff\0\0", b"\0\x10\0\0\0\x03"] {
        let (mut client, sent_at) = (node.connect(), Instant::now());
        client.0.write_all(start).await.unwrap();
        assert_eq!((client.outcome().await, sent_at.elapsed()), (None, Duration::ZERO));
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_in_progress_is_acknowledged_when_the_node_stops() {
    let node = Node::new(None);
    node.plant(Fault::Late(Duration::from_secs(1)));
    let mut client = node.connect();
    client.send(idempotent(0)).await;
    while node.log.appends() == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node.stop.send_replace(true);
    assert_eq!([client.outcome().await, client.outcome().await], [Some(ErrorCode::NONE), None]);
}

#[tokio::test]
async fn a_request_for_all_topics_lists_the_configured_ones() {
    let topics = Node::new(None).connect().call(MetadataRequest { topics: None }).await.topics;
    assert_eq!(
        Vec::from_iter(topics.iter().map(|topic| (topic.name.as_str(), topic.partitions.len()))),
        [("events", 3), ("any", 3)]
    );
}

#[tokio::test]
async fn a_regrouped_retry_gets_an_error_that_names_the_cause() {
    let node = Node::new(None);
    assert_eq!(node.connect().produce(idempotent(0)).await, ErrorCode::NONE);
    let spec = BatchSpec { producer_id: 9, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let response = node.connect().call(request(spec, &events(0)[..4])).await;
    assert!(response.topics[0].partitions[0].message.as_ref().unwrap().contains("resends its batches unchanged"));
    assert_eq!(node.counts(), [1; 10]);
}
