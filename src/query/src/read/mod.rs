//! Reads of one partition: from this node's replica, or from the leader through a message.

pub mod led_partitions;
pub mod message;
pub mod partitions;
pub mod replica;
pub mod scan_message;
pub mod serve;
