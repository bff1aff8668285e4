//! What the commands of the `hourmark` binary share.
//!
//! [`connection`] has the flags for reaching a cluster, [`output`] formats results, and [`failure`] turns errors into messages and exit
//! codes. Data goes to stdout, and everything else to stderr.

pub mod body_format;
pub mod connection;
pub mod escape;
pub mod failure;
pub mod openapi;
pub mod output;
pub mod percentile;
pub mod process;
pub mod runtime;
pub mod signals;
pub mod state_file;
pub mod wrap;

/// The address of the first node of `hourmark dev`, and of a node with default settings.
pub const DEFAULT_SERVER: &str = "http://127.0.0.1:3600";
