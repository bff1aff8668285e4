//! The subcommands of the `hourmark` binary, and the code that they share.
//!
//! [`commands`] has one module for each subcommand. The binary's `main.rs` parses the arguments and calls it. The other public modules
//! are shared with `hourmark-tools`, which adds `bench` and `simulate`: [`connection`] has the flags for reaching a cluster, [`output`]
//! formats results, and [`failure`] turns errors into messages and exit codes.
//!
//! Data goes to stdout, and everything else to stderr. [`failure::Exit`] lists the exit codes.

mod backups;
pub mod body_format;
pub mod cluster_view;
pub mod commands;
mod confirm;
pub mod connection;
mod escape;
pub mod failure;
pub mod help;
mod openapi;
pub mod output;
mod percentile;
pub mod process;
mod queries;
mod record_view;
pub mod runtime;
mod signals;
mod source_view;
mod wrap;

/// The address of the first node of `hourmark dev`, and of a node with default settings.
const DEFAULT_SERVER: &str = "http://127.0.0.1:3600";
