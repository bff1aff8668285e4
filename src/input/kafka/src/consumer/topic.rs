//! A topic as a client sees it: its partitions, their leaders, and the requests to those.

use super::connection::{Connection, Connector};
use crate::codec::{
    self, Broker, DescribeConfigsRequest, EpochEnd, EpochEndRequest, EpochPartition, ErrorCode, FetchPartition,
    FetchRequest, FetchedPartition, ListOffsetsPartition, ListOffsetsRequest, MetadataRequest, MetadataResponse,
};
use cluster_base::environment::Environment;
use futures::future::{FutureExt as _, select_ok, try_join_all};
use hourmark_model::format::source_fields::Credentials;
use hourmark_model::format::{Brokers, RecordOrigin, TopicOffsets, TopicPosition, topic_positions};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

/// Each partition takes a row in every Hourmark partition, and a few bytes of the metadata.
const PARTITIONS_MAX: usize = 10_000;
/// A broker responds before the wait has passed if it has this much. Each response costs an entry in every Hourmark partition.
const FETCH_BYTES_MIN: i32 = 256 << 10;

/// A place in each partition of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// The oldest record that is retained.
    Earliest,
    /// The first record of the oldest open transaction, or else the end.
    Stable,
    /// After the newest replicated record.
    End,
}

/// A topic, with connections to its brokers. After an error, it must be opened again.
pub struct Topic {
    pub(super) client: Client,
    pub(super) leaders: Vec<Leader>,
    /// The partitions that cannot be read now.
    leaderless: Vec<i32>,
    bootstrap: Connection,
    cluster_id: Option<String>,
}

/// What the requests to all leaders share.
pub(super) struct Client {
    connector: Connector,
    pub name: String,
    /// See [`RecordOrigin::topic`].
    pub id: Option<NonZeroU32>,
    /// The leader epochs when the topic was opened. Requests fail after an election, because the new leader may have other records.
    pub epochs: BTreeMap<i32, u32>,
}

/// A broker that leads some partitions of the topic.
pub(super) struct Leader {
    pub partitions: Vec<i32>,
    address: String,
    connection: Option<Connection>,
}

impl Topic {
    /// Connects to the first bootstrap broker that responds, and looks the topic up. The error is a message for an operator.
    pub async fn open(
        environment: &Environment,
        brokers: &Brokers,
        credentials: &Credentials,
        name: &str,
    ) -> Result<Topic, String> {
        let connector = Connector::new(environment, brokers, credentials).await?;
        let bootstrap = connect_to_any(&connector, &brokers.addresses).await?;
        let client = Client { connector, name: name.to_owned(), id: None, epochs: BTreeMap::new() };
        let mut topic = Topic { client, leaders: Vec::new(), leaderless: Vec::new(), bootstrap, cluster_id: None };
        let metadata = match topic.request_metadata().await {
            // A broker that requires a login closes the connection at the first other request.
            Err(error) if brokers.sasl.is_none() => {
                let advice = topic.client.connector.login_advice(topic.bootstrap).await;
                return Err(format!("{error}; {advice}"));
            }
            metadata => metadata?,
        };
        topic.client.id = id_of(&metadata);
        topic.update(metadata)?;
        Ok(topic)
    }

    /// Returns the ID of the Kafka cluster, if the brokers report one.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// Returns the offset of a position in every partition. Fails if a partition has no leader.
    pub async fn offsets(&mut self, position: Position) -> Result<TopicOffsets, String> {
        self.check_leaders()?;
        let mut requests = Vec::new();
        for leader in &mut self.leaders {
            requests.push(leader.offsets(&self.client, position));
        }
        Ok(try_join_all(requests).await?.into_iter().flatten().collect())
    }

    /// Like [`Topic::offsets`], with the topic's ID as their origin.
    pub async fn start_offsets(&mut self, position: Position) -> Result<TopicOffsets, String> {
        let offsets = self.offsets(position).await?;
        let origin = RecordOrigin { topic: self.client.id, epoch: None };
        let start = offsets.into_iter().map(|(partition, offset)| (partition, TopicPosition { offset, origin }));
        Ok(topic_positions::pack(&start.collect()))
    }

    /// Returns the value of one of the topic's settings.
    pub(super) async fn config(&mut self, name: &str) -> Result<String, String> {
        let request = DescribeConfigsRequest { topic: self.client.name.clone(), names: vec![name.to_owned()] };
        let response = self.bootstrap.call(request).await?;
        let config = response.configs.into_iter().find(|config| config.name == name);
        config.map(|config| config.value).ok_or_else(|| response.error.to_string())
    }

    /// Fails if the topic was recreated since it was opened. A fetch cannot tell, because it has only the topic's name.
    pub(super) async fn confirm_id(&mut self) -> Result<(), String> {
        if self.client.id.is_some() && id_of(&self.request_metadata().await?) != self.client.id {
            return Err(format!("topic {} was deleted", self.client.name));
        }
        Ok(())
    }

    /// Leaves the other partitions out of all further requests.
    pub(super) fn retain(&mut self, is_needed: impl Fn(i32) -> bool) {
        self.leaderless.retain(|partition| is_needed(*partition));
        self.leaders.retain_mut(|leader| {
            leader.partitions.retain(|partition| is_needed(*partition));
            !leader.partitions.is_empty()
        });
    }

    /// Fails if a partition has no leader.
    pub(super) fn check_leaders(&self) -> Result<(), String> {
        match self.leaderless.first() {
            Some(partition) => Err(format!("partition {partition} of topic {} has no leader", self.client.name)),
            None => Ok(()),
        }
    }

    /// Returns all partitions, in no particular order.
    pub(super) fn partitions(&self) -> Vec<i32> {
        self.leaders.iter().flat_map(|leader| &leader.partitions).chain(&self.leaderless).copied().collect()
    }

    /// Looks up the partitions and their leaders again.
    pub(super) async fn refresh(&mut self) -> Result<(), String> {
        let metadata = self.request_metadata().await?;
        self.update(metadata)
    }

    async fn request_metadata(&mut self) -> Result<MetadataResponse, String> {
        self.client.connector.renew(&mut self.bootstrap).await?;
        self.bootstrap.call(MetadataRequest { topics: Some(vec![self.client.name.clone()]) }).await
    }

    fn update(&mut self, metadata: MetadataResponse) -> Result<(), String> {
        let name = &self.client.name;
        let topic = metadata.topics.iter().find(|topic| topic.name == *name);
        let topic = topic.filter(|topic| topic.error != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let topic = topic.ok_or_else(|| format!("topic {name} does not exist"))?;
        if topic.error != ErrorCode::NONE {
            return Err(format!("cannot look up topic {name}: {}", topic.error));
        }
        if !(1..=PARTITIONS_MAX).contains(&topic.partitions.len()) {
            let count = topic.partitions.len();
            return Err(format!("topic {name} has {count} partitions, but a source supports 1 to {PARTITIONS_MAX}"));
        }
        for (index, epoch) in topic.partitions.iter().filter_map(|partition| Some((partition.index, partition.epoch?)))
        {
            self.client.epochs.entry(index).or_insert(epoch);
        }
        let addresses: BTreeMap<i32, String> =
            metadata.brokers.iter().map(|broker| (broker.id, address_of(broker))).collect();
        let leader_ids: BTreeMap<i32, i32> =
            topic.partitions.iter().map(|partition| (partition.index, partition.leader)).collect();
        let mut led: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        self.leaderless.clear();
        for (partition, leader) in leader_ids {
            match addresses.get(&leader) {
                Some(address) => led.entry(address.clone()).or_default().push(partition),
                None => self.leaderless.push(partition),
            }
        }
        let mut open: BTreeMap<String, Connection> =
            self.leaders.drain(..).filter_map(|leader| Some((leader.address, leader.connection?))).collect();
        for (address, partitions) in led {
            self.leaders.push(Leader { partitions, connection: open.remove(&address), address });
        }
        self.cluster_id = metadata.cluster_id;
        Ok(())
    }
}

impl Leader {
    /// Fetches the committed records of its partitions. `offsets`: where to start, in the order of [`Leader::partitions`].
    pub async fn fetch(
        &mut self,
        client: &Client,
        offsets: Vec<u64>,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<Vec<FetchedPartition>, String> {
        let bytes_max = i32::try_from(bytes_max).unwrap_or(i32::MAX);
        let partitions: Vec<FetchPartition> = std::iter::zip(&self.partitions, offsets)
            .map(|(index, offset)| FetchPartition {
                index: *index,
                leader_epoch: client.epochs.get(index).copied(),
                offset: offset.cast_signed(),
                bytes_max,
            })
            .collect();
        // A broker fills its response in the order of the request, so each partition has to come first in turn.
        self.partitions.rotate_left(1);
        let request = FetchRequest {
            wait_ms_max: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            bytes_min: FETCH_BYTES_MIN.min(bytes_max),
            bytes_max,
            is_read_committed: true,
            topics: vec![codec::Topic { name: client.name.clone(), partitions }],
        };
        let response = self.connection(client).await?.call(request).await?;
        if response.error != ErrorCode::NONE {
            return Err(format!("broker {} rejected a fetch: {}", self.address, response.error));
        }
        Ok(response.topics.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    /// Returns where these epochs of its partitions end. Brokers before Kafka 2.3 return none.
    pub async fn epoch_ends(&mut self, client: &Client, epochs: Vec<(i32, u32)>) -> Result<Vec<EpochEnd>, String> {
        let connection = self.connection(client).await?;
        if epochs.is_empty() || !connection.supports::<EpochEndRequest>() {
            return Ok(Vec::new());
        }
        let partition = |(index, epoch)| EpochPartition {
            index,
            leader_epoch: client.epochs.get(&index).copied(),
            epoch: Some(epoch),
        };
        let topics = vec![codec::Topic { name: client.name.clone(), partitions: epochs }.map(partition)];
        let response = connection.call(EpochEndRequest { topics }).await?;
        let checked = |end: EpochEnd| match end.error {
            ErrorCode::NONE => Ok(end),
            error => Err(format!("cannot check the leader epoch of partition {}: {error}", end.index)),
        };
        response.topics.into_iter().flat_map(|topic| topic.partitions).map(checked).collect()
    }

    async fn offsets(&mut self, client: &Client, position: Position) -> Result<TopicOffsets, String> {
        let timestamp = if position == Position::Earliest { codec::EARLIEST } else { codec::LATEST };
        let partitions: Vec<ListOffsetsPartition> =
            self.partitions.iter().map(|index| ListOffsetsPartition { index: *index, timestamp }).collect();
        let topics = vec![codec::Topic { name: client.name.clone(), partitions }];
        let request = ListOffsetsRequest { is_read_committed: position == Position::Stable, topics };
        let response = self.connection(client).await?.call(request).await?;
        let mut offsets = TopicOffsets::new();
        for listed in response.topics.iter().flat_map(|topic| &topic.partitions) {
            if listed.error != ErrorCode::NONE {
                return Err(format!("cannot list the offsets of partition {}: {}", listed.index, listed.error));
            }
            offsets.extend(u64::try_from(listed.offset).ok().map(|offset| (listed.index, offset)));
        }
        match self.partitions.iter().find(|partition| !offsets.contains_key(partition)) {
            Some(partition) => Err(format!("broker {} listed no offset for partition {partition}", self.address)),
            None => Ok(offsets),
        }
    }

    async fn connection(&mut self, client: &Client) -> Result<&mut Connection, String> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => client.connector.connect(&self.address).await?,
        };
        client.connector.renew(&mut connection).await?;
        Ok(self.connection.insert(connection))
    }
}

async fn connect_to_any(connector: &Connector, addresses: &[String]) -> Result<Connection, String> {
    let mut attempts = Vec::new();
    for address in addresses {
        attempts.push(connector.connect(address).boxed());
    }
    if attempts.is_empty() {
        return Err("the source has no brokers".to_owned());
    }
    Ok(select_ok(attempts).await?.0)
}

fn id_of(metadata: &MetadataResponse) -> Option<NonZeroU32> {
    NonZeroU32::new(metadata.topics.first()?.id as u32)
}

fn address_of(Broker { host, port, .. }: &Broker) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
