//! The messages with which a consumer reads partitions.

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Topic, Wire};
use bytes::Bytes;
use std::ops::RangeInclusive;

/// The timestamp that selects the first offset that a partition still has.
pub const EARLIEST: i64 = -2;
/// The timestamp that selects the offset after a partition's last record.
pub const LATEST: i64 = -1;

/// Looks up offsets by time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListOffsetsRequest {
    /// Whether open transactions are hidden.
    pub is_read_committed: bool,
    /// The partitions to look in.
    pub topics: Vec<Topic<ListOffsetsPartition>>,
}

impl Request for ListOffsetsRequest {
    const KEY: i16 = 2;
    const VERSIONS: RangeInclusive<i16> = 1..=5;
    type Response = ListOffsetsResponse;
}

impl Message for ListOffsetsRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, -1_i32)?; // replica_id
        wire.since(2, &mut self.is_read_committed)?;
        wire.field(&mut self.topics)
    }
}

/// The time to look up in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListOffsetsPartition {
    /// The partition's number.
    pub index: i32,
    /// Milliseconds since 1970, [`EARLIEST`] or [`LATEST`].
    pub timestamp: i64,
}

impl Message for ListOffsetsPartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.unused(4, -1_i32)?; // current_leader_epoch
        wire.field(&mut self.timestamp)
    }
}

/// The response to a [`ListOffsetsRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListOffsetsResponse {
    /// The result for each partition.
    pub topics: Vec<Topic<ListedOffset>>,
}

impl Message for ListOffsetsResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(2, 0_i32)?; // throttle_time_ms
        wire.field(&mut self.topics)
    }
}

/// The offset that was found in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListedOffset {
    /// The partition's number.
    pub index: i32,
    /// The outcome.
    pub error: ErrorCode,
    /// The offset.
    pub offset: i64,
}

impl Message for ListedOffset {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.field(&mut self.error)?;
        wire.unused(1, -1_i64)?; // timestamp
        wire.field(&mut self.offset)?;
        wire.unused(4, -1_i32) // leader_epoch
    }
}

/// Reads records, without a fetch session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchRequest {
    /// How long the broker may wait for `bytes_min`.
    pub wait_ms_max: i32,
    /// The size at which the broker stops waiting.
    pub bytes_min: i32,
    /// The size of all records. The first batch may exceed it.
    pub bytes_max: i32,
    /// Whether open transactions are hidden.
    pub is_read_committed: bool,
    /// The partitions to read.
    pub topics: Vec<Topic<FetchPartition>>,
}

impl Request for FetchRequest {
    const KEY: i16 = 1;
    const VERSIONS: RangeInclusive<i16> = 4..=11;
    type Response = FetchResponse;
}

impl Message for FetchRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, -1_i32)?; // replica_id
        wire.field(&mut self.wait_ms_max)?;
        wire.field(&mut self.bytes_min)?;
        wire.field(&mut self.bytes_max)?;
        wire.field(&mut self.is_read_committed)?;
        wire.unused(7, 0_i32)?; // session_id
        wire.unused(7, -1_i32)?; // session_epoch
        wire.field(&mut self.topics)?;
        wire.unused(7, Vec::<Topic<i32>>::new())?; // forgotten_topics_data
        wire.unused(11, String::new()) // rack_id
    }
}

/// Where to read one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchPartition {
    /// The partition's number.
    pub index: i32,
    /// A leader with another epoch rejects the fetch.
    pub leader_epoch: Option<u32>,
    /// The first offset that is needed.
    pub offset: i64,
    /// The size of this partition's records.
    pub bytes_max: i32,
}

impl Message for FetchPartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.since(9, &mut self.leader_epoch)?;
        wire.field(&mut self.offset)?;
        wire.unused(5, -1_i64)?; // log_start_offset
        wire.field(&mut self.bytes_max)
    }
}

/// The response to a [`FetchRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchResponse {
    /// The outcome of the whole request.
    pub error: ErrorCode,
    /// The result for each partition.
    pub topics: Vec<Topic<FetchedPartition>>,
}

impl Message for FetchResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(1, 0_i32)?; // throttle_time_ms
        wire.since(7, &mut self.error)?;
        wire.unused(7, 0_i32)?; // session_id
        wire.field(&mut self.topics)
    }
}

/// The records of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchedPartition {
    /// The partition's number.
    pub index: i32,
    /// The outcome.
    pub error: ErrorCode,
    /// The offset after the last replicated record.
    pub high_watermark: i64,
    /// The offset before which all transactions have ended.
    pub last_stable_offset: i64,
    /// The first offset that the partition still has; 0 in version 4.
    pub log_start_offset: i64,
    /// The aborted transactions that overlap `records`.
    pub aborted: Vec<AbortedTransaction>,
    /// Record batches. The last one may be cut off.
    pub records: Bytes,
}

impl Message for FetchedPartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.field(&mut self.error)?;
        wire.field(&mut self.high_watermark)?;
        wire.field(&mut self.last_stable_offset)?;
        wire.since(5, &mut self.log_start_offset)?;
        wire.field(&mut self.aborted)?;
        wire.unused(11, -1_i32)?; // preferred_read_replica
        wire.field(&mut self.records)
    }
}

/// A transaction whose records must be skipped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The transaction's producer.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: i64,
}

impl Message for AbortedTransaction {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.producer_id)?;
        wire.field(&mut self.first_offset)
    }
}
