//! The messages with which a client finds the broker for a partition, a group or a transaction.

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Wire};
use std::ops::RangeInclusive;

/// Lists brokers and partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetadataRequest {
    /// The topics to describe; `None` for all.
    pub topics: Option<Vec<String>>,
}

impl Request for MetadataRequest {
    const KEY: i16 = 3;
    const VERSIONS: RangeInclusive<i16> = 0..=10;
    type Response = MetadataResponse;
}

impl Message for MetadataRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.flexible_since(9)?;
        let mut topics = self.topics.take().map(|names| Vec::from_iter(names.into_iter().map(RequestedTopic)));
        wire.field(&mut topics)?;
        self.topics = topics.map(|topics| topics.into_iter().map(|topic| topic.0).collect());
        wire.unused(4, false)?; // allow_auto_topic_creation
        wire.unused(8, false)?; // include_cluster_authorized_operations
        wire.unused(8, false)?; // include_topic_authorized_operations
        wire.tagged_fields()
    }
}

#[derive(Default)]
struct RequestedTopic(String);

impl Message for RequestedTopic {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(10, 0_u128)?; // topic_id
        wire.field(&mut self.0)?;
        wire.tagged_fields()
    }
}

/// The response to a [`MetadataRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetadataResponse {
    /// The live brokers.
    pub brokers: Vec<Broker>,
    /// The cluster's identity.
    pub cluster_id: Option<String>,
    /// The broker that administers the cluster.
    pub controller_id: i32,
    /// The requested topics.
    pub topics: Vec<TopicMetadata>,
}

impl Message for MetadataResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.flexible_since(9)?;
        wire.unused(3, 0_i32)?; // throttle_time_ms
        wire.field(&mut self.brokers)?;
        wire.since(2, &mut self.cluster_id)?;
        wire.since(1, &mut self.controller_id)?;
        wire.field(&mut self.topics)?;
        wire.unused(8, i32::MIN)?; // cluster_authorized_operations
        wire.tagged_fields()
    }
}

/// A broker and its address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Broker {
    /// The broker's number.
    pub id: i32,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: i32,
}

impl Message for Broker {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.id)?;
        wire.field(&mut self.host)?;
        wire.field(&mut self.port)?;
        wire.unused(1, None::<String>)?; // rack
        wire.tagged_fields()
    }
}

/// The partitions of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The outcome.
    pub error: ErrorCode,
    /// The topic's name.
    pub name: String,
    /// Changes when the topic is recreated; 0 before Kafka 2.8.
    pub id: u128,
    /// All partitions, in any order.
    pub partitions: Vec<PartitionMetadata>,
}

impl Message for TopicMetadata {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        wire.field(&mut self.name)?;
        wire.since(10, &mut self.id)?;
        wire.unused(1, false)?; // is_internal
        wire.field(&mut self.partitions)?;
        wire.unused(8, i32::MIN)?; // topic_authorized_operations
        wire.tagged_fields()
    }
}

/// The leader of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The outcome.
    pub error: ErrorCode,
    /// The partition's number.
    pub index: i32,
    /// The leading broker, or -1.
    pub leader: i32,
    /// Grows with each election.
    pub epoch: Option<u32>,
}

impl Message for PartitionMetadata {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        wire.field(&mut self.index)?;
        wire.field(&mut self.leader)?;
        wire.since(7, &mut self.epoch)?;
        wire.unused(0, vec![self.leader])?; // replica_nodes
        wire.unused(0, vec![self.leader])?; // isr_nodes
        wire.unused(5, Vec::<i32>::new())?; // offline_replicas
        wire.tagged_fields()
    }
}

/// The first request of a consumer group or a transactional producer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FindCoordinatorRequest {
    /// Whether a producer sends it.
    pub is_for_transaction: bool,
}

impl Request for FindCoordinatorRequest {
    const KEY: i16 = 10;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    type Response = FindCoordinatorResponse;
}

impl Message for FindCoordinatorRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, String::new())?; // key
        wire.since(1, &mut self.is_for_transaction)
    }
}

/// A response to a [`FindCoordinatorRequest`] that names no coordinator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FindCoordinatorResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The reason for the error.
    pub message: Option<String>,
}

impl Message for FindCoordinatorResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(1, 0_i32)?; // throttle_time_ms
        wire.field(&mut self.error)?;
        wire.since(1, &mut self.message)?;
        wire.unused(0, -1_i32)?; // node_id
        wire.unused(0, String::new())?; // host
        wire.unused(0, -1_i32) // port
    }
}
