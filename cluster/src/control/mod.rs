//! The background tasks that move the cluster towards what its metadata says: members, replicas, leaders and feature level.

pub mod admission;
pub mod announce;
pub mod clock;
pub mod controller;
pub mod encryption;
pub mod founders;
pub mod heartbeats;
pub mod hosting;
pub mod level;
pub mod removal;
pub mod replication;
pub mod space;
pub mod succession;
