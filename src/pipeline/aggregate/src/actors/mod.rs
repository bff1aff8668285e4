//! The aggregator of each led partition, its supervisors, and their messages.

pub mod aggregator;
pub mod arguments;
pub mod messages;
pub mod node_supervisor;
pub mod pace;
pub mod partition_supervisor;
pub mod progress;
pub mod proposal;
pub mod registry;
pub mod schedule;
