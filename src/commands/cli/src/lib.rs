//! The subcommands that run, query and operate a cluster.
//!
//! [`commands`] has one module for each. The binary's `main.rs` parses the arguments and calls it. The commands that process events
//! are in `hourmark-send` and `hourmark-report`, and those that try out or measure Hourmark are in `hourmark-testbed`. What all commands
//! share is in `hourmark-console`.

mod alert_targets;
mod backups;
pub mod cluster_view;
pub mod commands;
mod confirm;
mod environments;
mod finding_view;
pub mod guesses;
pub mod help;
mod node_failure;
mod queries;
mod receiver_view;
mod record_view;
mod replication;
mod retention_view;
mod source_view;
mod tiers;
mod warning_view;

pub use confirm::new_key;
