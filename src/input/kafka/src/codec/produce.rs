//! The messages with which a producer writes records.

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Topic, Wire};
use bytes::Bytes;
use std::ops::RangeInclusive;

/// Writes one record batch to each of some partitions.
///
/// Versions 0 to 2 carry formats that are rejected. They are listed because librdkafka does not compress otherwise.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProduceRequest {
    /// 0 if the producer expects no response.
    pub acks: i16,
    /// The batches.
    pub topics: Vec<Topic<ProducePartition>>,
}

impl Request for ProduceRequest {
    const KEY: i16 = 0;
    const VERSIONS: RangeInclusive<i16> = 0..=8;
    type Response = ProduceResponse;
}

impl Message for ProduceRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(3, None::<String>)?; // transactional_id
        wire.field(&mut self.acks)?;
        wire.unused(0, 30_000_i32)?; // timeout_ms
        wire.field(&mut self.topics)
    }
}

/// The records for one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProducePartition {
    /// The partition's number.
    pub index: i32,
    /// One record batch.
    pub records: Bytes,
}

impl Message for ProducePartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.field(&mut self.records)
    }
}

/// The response to a [`ProduceRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProduceResponse {
    /// The result for each batch.
    pub topics: Vec<Topic<ProducedPartition>>,
}

impl Message for ProduceResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.topics)?;
        wire.unused(1, 0_i32) // throttle_time_ms
    }
}

/// The outcome of one batch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProducedPartition {
    /// The partition's number.
    pub index: i32,
    /// The outcome.
    pub error: ErrorCode,
    /// The reason for the error.
    pub message: Option<String>,
}

impl Message for ProducedPartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.field(&mut self.error)?;
        wire.unused(0, -1_i64)?; // base_offset
        wire.unused(2, -1_i64)?; // log_append_time_ms
        wire.unused(5, -1_i64)?; // log_start_offset
        wire.unused(8, Vec::<i32>::new())?; // record_errors, which Hourmark neither sends nor receives
        wire.since(8, &mut self.message)
    }
}

/// Requests an ID for an idempotent or transactional producer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitProducerIdRequest {
    /// The name of a transactional producer.
    pub transactional_id: Option<String>,
}

impl Request for InitProducerIdRequest {
    const KEY: i16 = 22;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Response = InitProducerIdResponse;
}

impl Message for InitProducerIdRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.transactional_id)?;
        wire.unused(0, 0_i32) // transaction_timeout_ms
    }
}

/// The response to an [`InitProducerIdRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitProducerIdResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The new ID, or -1.
    pub producer_id: i64,
}

impl Message for InitProducerIdResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, 0_i32)?; // throttle_time_ms
        wire.field(&mut self.error)?;
        wire.field(&mut self.producer_id)?;
        wire.unused(0, 0_i16) // producer_epoch
    }
}
