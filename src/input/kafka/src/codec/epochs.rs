//! `OffsetForLeaderEpoch`, with which a consumer finds out whether a new leader has the records that it has read (KIP-320).

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Topic, Wire};
use std::ops::RangeInclusive;

/// Looks up where leader epochs end. Before version 3, only brokers may send it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochEndRequest {
    /// The partitions to look in.
    pub topics: Vec<Topic<EpochPartition>>,
}

impl Request for EpochEndRequest {
    const KEY: i16 = 23;
    const VERSIONS: RangeInclusive<i16> = 3..=3;
    type Response = EpochEndResponse;
}

impl Message for EpochEndRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, -1_i32)?; // replica_id
        wire.field(&mut self.topics)
    }
}

/// The epoch to look up in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochPartition {
    /// The partition's number.
    pub index: i32,
    /// A leader with another epoch rejects the request.
    pub leader_epoch: Option<u32>,
    /// The epoch whose end is needed.
    pub epoch: Option<u32>,
}

impl Message for EpochPartition {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.index)?;
        wire.field(&mut self.leader_epoch)?;
        wire.field(&mut self.epoch)
    }
}

/// The response to an [`EpochEndRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochEndResponse {
    /// The result for each partition.
    pub topics: Vec<Topic<EpochEnd>>,
}

impl Message for EpochEndResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, 0_i32)?; // throttle_time_ms
        wire.field(&mut self.topics)
    }
}

/// The end of an epoch in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochEnd {
    /// The outcome.
    pub error: ErrorCode,
    /// The partition's number.
    pub index: i32,
    /// The requested epoch, or the newest earlier one if the leader has no records of that.
    pub epoch: Option<u32>,
    /// The offset after the epoch's last record, or -1 if it is unknown.
    pub offset: i64,
}

impl Message for EpochEnd {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        wire.field(&mut self.index)?;
        wire.field(&mut self.epoch)?;
        wire.field(&mut self.offset)
    }
}
