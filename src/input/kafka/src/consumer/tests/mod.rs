//! Readers between a fake Kafka cluster and a fake log, on a paused clock.

mod broker;
mod corrections;
mod formats;
mod log;
mod losses;
mod registry;

use super::reader::Reader;
use super::topic::{Position, Topic};
use super::writer::Writer;
use crate::bad_records::BadRecords;
use broker::{FakeNetwork, Kafka, Partition, TOPIC, TRANSACTIONAL};
use cluster_base::Secret;
use cluster_base::environment::{Environment, lock};
use hourmark_ingest::Settings;
use hourmark_metrics::Metrics;
use hourmark_model::domain::{Hour, TrustedWeights, slot_of};
use hourmark_model::format::{
    Brokers, CountedOffsets, Sasl, SaslMechanism, SourceDefinition, SourceFields, SourceId, SourceMode, TopicOffsets,
};
use hourmark_otlp::Rules;
use log::Log;
use registry::Registry;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// On the paused clock.
const PATIENCE: Duration = Duration::from_secs(1200);

struct World {
    environment: Environment,
    kafka: Arc<Mutex<Kafka>>,
    log: Arc<Log>,
    registry: Arc<Registry>,
    bad_records: BadRecords,
    writer: Arc<Writer>,
    definition: SourceDefinition,
}

impl World {
    fn new(partitions: usize) -> World {
        let kafka = Arc::new(Mutex::new(Kafka::default()));
        lock(&kafka).partitions.resize_with(partitions, Partition::default);
        let mut environment = hourmark_ingest_testing::environment();
        environment.network = Arc::new(FakeNetwork { kafka: kafka.clone(), tasks: environment.tasks.clone() });
        let log = Arc::new(Log::default());
        let metrics = Metrics::new().ingest;
        let bad_records = BadRecords::new(environment.clock.clone(), metrics.clone());
        let registry = Arc::<Registry>::default();
        let settings = Settings { future_max: None, ..Settings::default() };
        let intake = hourmark_ingest::intake::start(&environment, log.clone(), settings, metrics, Default::default());
        let trusted = Arc::<Mutex<TrustedWeights>>::default();
        let known = trusted.clone();
        let writer = Arc::new(Writer {
            ranges: Arc::new(hourmark_pull::RangeWriter::new(&environment, intake, log.clone())),
            bad_records: bad_records.clone(),
            record_metrics: Default::default(),
            span_rules: Arc::new(move || Rules { trusted_weights: lock(&known).clone(), ..Rules::default() }),
            note_roots: Arc::new(move |limit, _| _ = lock(&trusted).vouch(limit, None, Hour(0))),
            registry: registry.clone(),
        });
        let addresses = ["gone:9092", "broker-0:9092", "broker-1:9092"].map(str::to_owned).to_vec();
        let definition = SourceDefinition {
            id: SourceId(1),
            brokers: Brokers { addresses, tls: false, ca: None, sasl: None },
            kafka_cluster: None,
            topic: TOPIC.to_owned(),
            fields: SourceFields::default(),
            exclude: Vec::new(),
            start: TopicOffsets::new(),
            mode: SourceMode::Active,
            counted: Vec::new(),
        };
        World { environment, kafka, log, registry, bad_records, writer, definition }
    }

    fn partition<T>(&self, index: usize, change: impl FnOnce(&mut Partition) -> T) -> T {
        change(&mut lock(&self.kafka).partitions[index])
    }

    fn reader(&self) -> Reader {
        Reader::new("test", self.definition.clone(), self.writer.clone(), self.log.clone())
    }

    async fn open(&self) -> Result<Topic, String> {
        Topic::open(
            &self.environment,
            &self.definition.brokers,
            &self.definition.fields.credentials,
            &self.definition.topic,
        )
        .await
    }

    async fn start_at(&mut self, position: Position) {
        let mut topic = self.open().await.unwrap();
        self.definition.start = topic.start_offsets(position).await.unwrap();
    }

    async fn reaches_the_end(&self, reader: &Reader) {
        let ends = || lock(&self.kafka).partitions.iter().map(|partition| partition.end as u64).collect::<Vec<_>>();
        until(|| reader.progress().partitions.values().map(|partition| partition.offset).eq(ends())).await;
    }

    /// Runs a new reader up to the end of the topic.
    async fn catch_up(&self) {
        let reader = self.reader();
        reading(&reader, self.reaches_the_end(&reader)).await;
    }

    async fn reason_to_stop(&self) -> String {
        let reader = self.reader();
        timeout(PATIENCE, reader.run()).await.unwrap()
    }

    fn assert_counted(&self, expected: impl Iterator<Item = u64>) {
        let mut counted = lock(&self.log.0).counted.clone();
        counted.sort_unstable();
        assert_eq!(counted, expected.collect::<Vec<_>>());
    }
}

/// Runs a reader until `work` is done.
async fn reading(reader: &Reader, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        reason = reader.run() => panic!("the reader has stopped: {reason}"),
        done = timeout(PATIENCE, work) => assert!(done.is_ok(), "{:?}", reader.progress()),
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn records_of_every_codec_count_once_although_appends_fail_and_a_stale_reader_runs() {
    for failure_interval in [0, 4, 5, 7] {
        let world = World::new(3);
        lock(&world.log.0).failure_interval = failure_interval;
        for batch in 0..30_u64 {
            let codec = (batch % 5) as i16;
            world.partition(batch as usize % 3, |partition| partition.produce(codec, -1, batch * 10..batch * 10 + 10));
        }
        reading(&world.reader(), world.catch_up()).await;
        world.assert_counted(0..300);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_source_counts_exactly_the_events_that_its_backups_lack() {
    // The partitions of two earlier clusters: number, number of partitions, and next offset.
    let copies: [(u16, u16, u64); 4] = [(0, 2, 45), (1, 2, 22), (1, 5, 70), (3, 5, 33)];
    for subset in 0..16_u32 {
        let mut world = World::new(1);
        lock(&world.log.0).failure_interval = [0, 5][subset as usize % 2];
        for batch in 0..4_u64 {
            world.partition(0, |partition| partition.produce(0, -1, batch * 20..batch * 20 + 20));
        }
        world.definition.start = [(0, 10)].into();
        for (place, (partition, partitions, offset)) in copies.into_iter().enumerate() {
            if subset & (1 << place) != 0 {
                world.definition.counted.push(CountedOffsets { partition, partitions, offsets: [(0, offset)].into() });
            }
        }
        world.catch_up().await;
        world.assert_counted((10..80_u64).filter(|id| {
            let slot = slot_of(&format!("app-{}", id % 13));
            let has_event = |copy: &CountedOffsets| slot % copy.partitions == copy.partition && *id < copy.offsets[&0];
            !world.definition.counted.iter().any(has_event)
        }));
    }
}

#[tokio::test(start_paused = true)]
async fn only_committed_transactions_count_wherever_a_fetch_starts() {
    for failure_interval in [0, 4, 5] {
        let world = World::new(1);
        lock(&world.log.0).failure_interval = failure_interval;
        world.partition(0, |partition| {
            let aborted = partition.produce(TRANSACTIONAL, 7, 1000..1010);
            partition.produce(TRANSACTIONAL, 8, 0..10);
            partition.produce(0, -1, 10..20);
            partition.produce(TRANSACTIONAL | 4, 7, 1010..1020);
            partition.end_transaction(8, None);
            partition.end_transaction(7, Some(aborted));
            partition.produce(TRANSACTIONAL, 7, 20..30);
            partition.end_transaction(7, None);
            let aborted = partition.produce(TRANSACTIONAL, 7, 1020..1030);
            partition.end_transaction(7, Some(aborted));
        });
        world.catch_up().await;
        world.assert_counted(0..30);
        assert!(world.bad_records.list().is_empty(), "markers are not bad records");
    }
}

#[tokio::test(start_paused = true)]
async fn an_open_transaction_is_lag_and_counts_when_it_commits() {
    let mut world = World::new(1);
    world.partition(0, |partition| {
        partition.produce(0, -1, 1000..1010);
        partition.open_from = Some(partition.produce(TRANSACTIONAL, 7, 0..5));
    });
    world.start_at(Position::Stable).await;
    let reader = world.reader();
    let story = async {
        until(|| reader.progress().is_running).await;
        assert_eq!(reader.progress().lag(), Some(5));
        world.partition(0, |partition| {
            partition.end_transaction(7, None);
            partition.open_from = None;
        });
        world.reaches_the_end(&reader).await;
    };
    reading(&reader, story).await;
    world.assert_counted(0..5);
}

#[tokio::test(start_paused = true)]
async fn a_reader_follows_broker_failures_new_leaders_and_added_partitions() {
    let world = World::new(2);
    world.partition(0, |partition| partition.produce(0, -1, 0..10));
    world.partition(1, |partition| partition.produce(0, -1, 10..20));
    lock(&world.kafka).down = Some(1);
    let reader = world.reader();
    let story = async {
        until(|| reader.progress().error.is_some_and(|error| error.contains("broker-1:9092"))).await;
        world.assert_counted(0..10);
        lock(&world.kafka).down = None;
        world.reaches_the_end(&reader).await;

        lock(&world.kafka).elections += 1;
        world.partition(0, |partition| partition.produce(0, -1, 20..30));
        world.reaches_the_end(&reader).await;

        lock(&world.kafka).partitions.push(Partition::default());
        world.partition(2, |partition| partition.produce(0, -1, 30..40));
        world.reaches_the_end(&reader).await;
        until(|| reader.progress().is_running).await;
    };
    reading(&reader, story).await;
    world.assert_counted(0..40);
    assert_eq!((reader.progress().error, reader.progress().lag()), (None, Some(0)));
}

#[tokio::test(start_paused = true)]
async fn deleted_offsets_stop_the_reader_until_its_start_is_raised() {
    let mut world = World::new(1);
    world.partition(0, |partition| partition.produce(0, -1, 0..10));
    world.catch_up().await;
    world.partition(0, |partition| {
        partition.produce(0, -1, 10..20);
        partition.log_start = 15;
    });
    let reason = world.reason_to_stop().await;
    assert!(reason.contains("up to 5 records") && reason.contains("offsets 10 to 14 of partition 0"), "{reason}");
    world.assert_counted(0..10);

    world.start_at(Position::Earliest).await;
    world.catch_up().await;
    world.assert_counted((0..10).chain(15..20));
}

#[tokio::test(start_paused = true)]
async fn a_recreated_topic_or_another_cluster_stops_the_reader() {
    let mut world = World::new(1);
    world.partition(0, |partition| partition.produce(0, -1, 0..10));
    world.catch_up().await;
    world.partition(0, |partition| *partition = Partition::default());
    assert!(world.reason_to_stop().await.contains("lost its records from offset 0"));
    // Older versions have stored no origins.
    lock(&world.log.0).offsets.values_mut().for_each(|offsets| offsets.retain(|key, _| *key >= 0));
    assert!(world.reason_to_stop().await.contains("ends at offset 0, but was read up to 10"));

    world.definition.kafka_cluster = Some("old".to_owned());
    lock(&world.kafka).cluster_id = Some("new".to_owned());
    assert!(world.reason_to_stop().await.contains("belong to Kafka cluster \"new\""));
}

#[tokio::test(start_paused = true)]
async fn bad_records_gaps_and_large_batches_do_not_hold_the_reader_up() {
    let world = World::new(1);
    world.partition(0, |partition| {
        partition.append(0, -1, None, &["{\"app_id\":".to_owned()]);
        // Compaction leaves such gaps.
        partition.end += 100;
        partition.produce(3, -1, 0..12_000);
    });
    world.catch_up().await;
    world.assert_counted(0..12_000);
    assert_eq!(world.bad_records.list().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn errors_say_what_to_change_and_contain_no_credentials() {
    let mut world = World::new(1);
    world.definition.brokers.addresses = vec!["broker-0:9092".to_owned()];
    lock(&world.kafka).login = Some("\0alice\0hunter2");
    assert!(world.open().await.err().unwrap().ends_with("offers OAUTHBEARER, PLAIN, so use --sasl plain"));

    let login = |password: &str| {
        Some(Sasl { mechanism: SaslMechanism::Plain, username: Secret::new("alice"), password: Secret::new(password) })
    };
    world.definition.brokers.sasl = login("hunter3");
    let error = world.open().await.err().unwrap();
    assert!(error.contains("rejected the login") && !error.contains("alice") && !error.contains("hunter"), "{error}");
    world.definition.brokers.sasl = login("hunter2");
    assert!(world.open().await.is_ok());

    world.definition.topic = "other".to_owned();
    assert_eq!(world.open().await.err().unwrap(), "topic other does not exist");
    world.definition.brokers.tls = true;
    world.definition.brokers.ca = Some("not PEM".to_owned());
    assert!(world.open().await.err().unwrap().contains("--kafka-ca"));
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_batch_stops_the_reader_and_skipping_it_loses_no_other_record() {
    // In a record, and in the checksum.
    for at in [70, 17] {
        let mut world = World::new(1);
        world.partition(0, |partition| {
            partition.produce(0, -1, 0..10);
            partition.produce(0, -1, 10..20);
            partition.corrupt(at);
            partition.produce(0, -1, 20..30);
        });
        let reason = world.reason_to_stop().await;
        assert!(reason.contains("offsets 10 to 19 of partition 0") && reason.ends_with("--skip-to 0:20"), "{reason}");
        world.assert_counted(0..10);

        world.definition.start = [(0, 20)].into();
        world.catch_up().await;
        world.assert_counted((0..10).chain(20..30));
    }
}

#[tokio::test(start_paused = true)]
async fn progress_counts_events_and_bad_records() {
    let world = World::new(1);
    world.partition(0, |partition| {
        partition.produce(0, -1, 0..10);
        partition.append(0, -1, None, &["Obj\x01".to_owned()]);
        partition.append(0, -1, None, &[r#"{"service":"shop","response_time_ms":1}"#.to_owned()]);
    });
    let reader = world.reader();
    reading(&reader, world.reaches_the_end(&reader)).await;
    let progress = reader.progress();
    assert_eq!((progress.accepted, progress.rejected), (10, 2));
    assert_eq!(progress.last_rejection.as_deref(), Some("missing_app_id"));
}

#[tokio::test(start_paused = true)]
async fn slow_storage_and_expiring_logins_cause_no_error() {
    let mut world = World::new(1);
    lock(&world.kafka).login = Some("\0a\0b");
    lock(&world.kafka).session_lifetime_ms = 5000;
    lock(&world.kafka).read_ms = 2000;
    world.definition.brokers.sasl =
        Some(Sasl { mechanism: SaslMechanism::Plain, username: Secret::new("a"), password: Secret::new("b") });
    for id in 0..100 {
        world.partition(0, |partition| partition.produce(0, -1, id..id + 1));
    }
    let reader = world.reader();
    reading(&reader, until(|| reader.progress().accepted == 100 || reader.progress().error.is_some())).await;
    world.assert_counted(0..100);
}

#[tokio::test(start_paused = true)]
async fn a_source_writes_native_labels_and_those_of_its_fields() {
    let value =
        r#"{"app_id":"a","timestamp":"2026-11-22T09:00:00Z","response_time_ms":7,"k8s":{"pod":"p"},"labels":{"v":2}}"#;
    for (field, expected) in [(None, "v:2"), (Some("app"), "v:2"), (Some("label.instance"), "instance:p v:2")] {
        let mut world = World::new(1);
        world.definition.fields.mapping.extend(field.map(|name| (name.to_owned(), "k8s.pod".to_owned())));
        world.partition(0, |partition| partition.append(0, -1, None, &[value]));
        world.catch_up().await;
        world.assert_counted(7..8);
        assert_eq!(lock(&world.log.0).labels.join(" "), expected, "{field:?}");
    }
}
