//! A Kafka cluster of two brokers and one topic, in memory.

use crate::codec::*;
use crate::records::Record;
use crate::testing::BatchSpec;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Listener, Network, Stream, Tasks, lock};
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncWriteExt as _, DuplexStream};

pub const TOPIC: &str = "requests";
pub const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

#[derive(Default)]
pub struct Kafka {
    pub partitions: Vec<Partition>,
    pub cluster_id: Option<String>,
    /// The token of SASL PLAIN, if a login is required.
    pub login: Option<&'static str>,
    /// Odd numbers swap the leaders.
    pub elections: i32,
    /// The broker that closes its connections.
    pub down: Option<i32>,
    pub topic_id: u128,
    pub cleanup_policy: &'static str,
    /// If not 0, the broker closes connections after this time.
    pub session_lifetime_ms: i64,
    /// A fetch with a shorter wait gets no records.
    pub read_ms: i32,
    fetches: usize,
}

#[derive(Default)]
pub struct Partition {
    pub log_start: i64,
    pub end: i64,
    /// The first offset of a transaction that is open.
    pub open_from: Option<i64>,
    /// The offset at which each past leader epoch ends, unless the leader lacks the epoch.
    epoch_ends: Vec<Option<i64>>,
    batches: Vec<(Range<i64>, Bytes)>,
    /// Each with the offset of its marker.
    aborted: Vec<(AbortedTransaction, i64)>,
}

/// Connects to the brokers `broker-0:9092` and `broker-1:9092`.
pub struct FakeNetwork {
    pub kafka: Arc<Mutex<Kafka>>,
    pub tasks: Tasks,
}

impl Partition {
    /// Appends a batch with an event for each ID, which is also its response time in ms. Returns the batch's first offset.
    pub fn produce(&mut self, attributes: i16, producer_id: i64, ids: Range<u64>) -> i64 {
        let event = |id: u64| {
            format!(r#"{{"app_id":"app-{}","timestamp":"2026-11-22T11:00:00Z","response_time_ms":{id}}}"#, id % 13)
        };
        self.append(attributes, producer_id, None, &ids.map(event).collect::<Vec<_>>())
    }

    /// Ends a transaction. `aborted_from`: its first offset, if it is aborted.
    pub fn end_transaction(&mut self, producer_id: i64, aborted_from: Option<i64>) {
        let key = [0, 0, 0, u8::from(aborted_from.is_none())];
        let marker = self.append(TRANSACTIONAL | CONTROL, producer_id, Some(&key[..]), &["\0".repeat(6)]);
        self.aborted
            .extend(aborted_from.map(|first_offset| (AbortedTransaction { producer_id, first_offset }, marker)));
    }

    pub fn append(
        &mut self,
        attributes: i16,
        producer_id: i64,
        key: Option<&[u8]>,
        values: &[impl AsRef<[u8]>],
    ) -> i64 {
        let base_offset = self.end;
        let records: Vec<Record<'_>> = std::iter::zip(values, base_offset..)
            .map(|(value, offset)| Record {
                offset,
                timestamp_ms: 0,
                key,
                value: Some(value.as_ref()),
                ..Record::default()
            })
            .collect();
        let batch = BatchSpec {
            base_offset,
            leader_epoch: self.epoch() as i32,
            attributes,
            producer_id,
            ..BatchSpec::default()
        }
        .encode(&records);
        self.end += values.len() as i64;
        self.batches.push((base_offset..self.end, batch));
        base_offset
    }

    /// Inverts a byte of the newest batch.
    pub fn corrupt(&mut self, at: usize) {
        let (_, batch) = self.batches.last_mut().unwrap();
        let mut bytes = batch.to_vec();
        bytes[at] ^= 0xff;
        *batch = bytes.into();
    }

    /// Elects a leader that has the records before `end`.
    pub fn elect(&mut self, end: i64) {
        self.epoch_ends.push(Some(self.end));
        let mut is_lost = false;
        for epoch_end in &mut self.epoch_ends {
            *epoch_end = epoch_end.filter(|_| !is_lost).map(|offset| offset.min(end));
            is_lost |= *epoch_end == Some(end);
        }
        self.batches.retain(|(offsets, _)| offsets.end <= end);
        self.end = end;
    }

    fn epoch(&self) -> u32 {
        self.epoch_ends.len() as u32
    }

    fn epoch_end(&self, wanted: &EpochPartition) -> EpochEnd {
        let ends = (0..=wanted.epoch.unwrap()).zip(self.epoch_ends.iter().copied().chain([Some(self.end)]));
        let (epoch, offset) = ends.filter_map(|(epoch, end)| Some((epoch, end?))).last().unwrap();
        EpochEnd { error: ErrorCode::NONE, index: wanted.index, epoch: Some(epoch), offset }
    }

    fn stable(&self) -> i64 {
        self.open_from.unwrap_or(self.end)
    }

    /// Like a broker, starts with the batch that contains the offset, and cuts off the last batch.
    fn fetch(&self, offset: i64, batches_max: usize) -> FetchedPartition {
        let mut batches =
            self.batches.iter().filter(|(offsets, _)| offsets.end > offset && offsets.start < self.stable());
        let mut records: Vec<u8> = batches.by_ref().take(batches_max).flat_map(|(_, batch)| batch.to_vec()).collect();
        if let Some((_, batch)) = batches.next() {
            records.extend_from_slice(&batch[..batch.len() - 1]);
        }
        let aborted = self.aborted.iter().filter(|(_, marker)| *marker >= offset);
        FetchedPartition {
            high_watermark: self.end,
            last_stable_offset: self.stable(),
            log_start_offset: self.log_start,
            aborted: aborted.map(|(transaction, _)| transaction.clone()).collect(),
            records: records.into(),
            ..FetchedPartition::default()
        }
    }
}

impl Kafka {
    /// Returns `None` to close the connection.
    fn respond(&mut self, broker: i32, is_logged_in: &mut bool, header: &Header, body: Bytes) -> Option<Vec<u8>> {
        Some(match header.key {
            _ if self.down == Some(broker) => return None,
            ApiVersionsRequest::KEY => {
                let apis = vec![
                    ApiRange::of::<MetadataRequest>(),
                    ApiRange::of::<ListOffsetsRequest>(),
                    ApiRange::of::<FetchRequest>(),
                    ApiRange::of::<EpochEndRequest>(),
                    ApiRange::of::<DescribeConfigsRequest>(),
                    ApiRange::of::<SaslHandshakeRequest>(),
                    ApiRange::of::<SaslAuthenticateRequest>(),
                ];
                encode_response(header, ApiVersionsResponse { error: ErrorCode::NONE, apis })
            }
            SaslHandshakeRequest::KEY => {
                let mechanisms = ["OAUTHBEARER", "PLAIN"].map(str::to_owned).to_vec();
                encode_response(header, SaslHandshakeResponse { error: ErrorCode::NONE, mechanisms })
            }
            SaslAuthenticateRequest::KEY => {
                let token = decode_request::<SaslAuthenticateRequest>(header, body).unwrap().token;
                *is_logged_in = self.login.map(str::as_bytes) == Some(&token[..]);
                let error = if *is_logged_in { ErrorCode::NONE } else { ErrorCode::SASL_AUTHENTICATION_FAILED };
                let message = Some(String::from_utf8_lossy(&token).into_owned());
                encode_response(
                    header,
                    SaslAuthenticateResponse {
                        error,
                        message,
                        session_lifetime_ms: self.session_lifetime_ms,
                        ..Default::default()
                    },
                )
            }
            _ if self.login.is_some() && !*is_logged_in => return None,
            EpochEndRequest::KEY => {
                let topics = decode_request::<EpochEndRequest>(header, body).unwrap().topics.into_iter();
                let end = |wanted: EpochPartition| self.partitions[wanted.index as usize].epoch_end(&wanted);
                encode_response(header, EpochEndResponse { topics: topics.map(|topic| topic.map(end)).collect() })
            }
            DescribeConfigsRequest::KEY => {
                let configs = vec![TopicConfig { name: "cleanup.policy".into(), value: self.cleanup_policy.into() }];
                encode_response(header, DescribeConfigsResponse { error: ErrorCode::NONE, configs })
            }
            MetadataRequest::KEY => encode_response(header, self.metadata()),
            ListOffsetsRequest::KEY => encode_response(header, self.list(decode_request(header, body).unwrap())),
            _ => encode_response(header, self.fetch(broker, decode_request(header, body).unwrap())),
        })
    }

    fn leader(&self, partition: i32) -> i32 {
        (partition + self.elections) % 2
    }

    fn metadata(&self) -> MetadataResponse {
        let partition = |index: i32| PartitionMetadata {
            error: ErrorCode::NONE,
            index,
            leader: self.leader(index),
            epoch: Some(self.partitions[index as usize].epoch()),
        };
        let partitions = (0..self.partitions.len() as i32).map(partition).collect();
        MetadataResponse {
            brokers: (0..2).map(|id| Broker { id, host: format!("broker-{id}"), port: 9092 }).collect(),
            cluster_id: self.cluster_id.clone(),
            controller_id: 0,
            topics: vec![TopicMetadata {
                error: ErrorCode::NONE,
                name: TOPIC.to_owned(),
                id: self.topic_id,
                partitions,
            }],
        }
    }

    fn list(&self, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let ListOffsetsRequest { is_read_committed, topics } = request;
        let topics = topics.into_iter().map(|topic| {
            topic.map(|wanted| {
                let partition = &self.partitions[wanted.index as usize];
                let offset = match wanted.timestamp {
                    EARLIEST => partition.log_start,
                    _ if is_read_committed => partition.stable(),
                    _ => partition.end,
                };
                ListedOffset { index: wanted.index, error: ErrorCode::NONE, offset }
            })
        });
        ListOffsetsResponse { topics: topics.collect() }
    }

    fn fetch(&mut self, broker: i32, request: FetchRequest) -> FetchResponse {
        assert!(request.is_read_committed);
        // The same offset is cut differently from one fetch to the next.
        self.fetches += 1;
        let batches_max = 1 + self.fetches % 3;
        let fetch = |wanted: FetchPartition| {
            let index = wanted.index;
            let partition = &self.partitions[index as usize];
            let failed = |error: ErrorCode| FetchedPartition { index, error, ..FetchedPartition::default() };
            if self.leader(index) != broker {
                failed(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            } else if wanted.leader_epoch.is_some_and(|epoch| epoch != partition.epoch()) {
                failed(ErrorCode::FENCED_LEADER_EPOCH)
            } else if request.wait_ms_max < self.read_ms {
                FetchedPartition { index, records: Bytes::new(), ..partition.fetch(wanted.offset, 0) }
            } else if !(partition.log_start..=partition.end).contains(&wanted.offset) {
                failed(ErrorCode::OFFSET_OUT_OF_RANGE)
            } else {
                FetchedPartition { index, ..partition.fetch(wanted.offset, batches_max) }
            }
        };
        let topics = request.topics.into_iter().map(|topic| topic.map(fetch)).collect();
        FetchResponse { error: ErrorCode::NONE, topics }
    }
}

#[async_trait]
impl Network for FakeNetwork {
    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let broker = (0..2).find(|id| address == format!("broker-{id}:9092"));
        let broker = broker.ok_or(io::ErrorKind::ConnectionRefused)?;
        let (client, server) = tokio::io::duplex(1 << 16);
        self.tasks.spawn("fake broker", serve(self.kafka.clone(), broker, server));
        Ok(Box::new(client))
    }
}

async fn serve(kafka: Arc<Mutex<Kafka>>, broker: i32, mut stream: DuplexStream) {
    let mut is_logged_in = false;
    let opened = tokio::time::Instant::now();
    while let Ok(frame) = read_frame(&mut stream, 1 << 20).await {
        // The clock of a test is paused, and advances only while all tasks wait.
        tokio::time::sleep(Duration::from_millis(100)).await;
        if (1..opened.elapsed().as_millis() as i64).contains(&lock(&kafka).session_lifetime_ms) {
            return;
        }
        let (header, body) = decode_header(frame).unwrap();
        let response = lock(&kafka).respond(broker, &mut is_logged_in, &header, body);
        let Some(response) = response else { return };
        if stream.write_all(&response).await.is_err() {
            return;
        }
    }
}
