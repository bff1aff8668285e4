//! Reads of one partition: from this node's replica, or from the leader through a message.

pub mod extent;
mod marking;
pub mod message;
pub mod numbers_message;
pub mod partitions;
pub mod reader;
pub mod replica;
pub mod scan_message;
pub mod serve;
