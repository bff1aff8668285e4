//! The subcommands, one module each. Each has its `Arguments` and a function that runs it.
//!
//! These functions are not `async`: a future is compiled in the crate that polls it, and the binary crate builds last, on one core.

pub mod apply;
pub mod apps;
pub mod audit;
pub mod backup;
pub mod bad_records;
pub mod calls;
pub mod certs;
pub mod compare;
pub mod completions;
pub mod erase;
pub mod events;
pub mod exemplars;
pub mod export;
pub mod incidents;
pub mod init;
pub mod join_token;
pub mod key;
pub mod labels;
pub mod link;
pub mod man;
pub mod nodes;
pub mod notify;
pub mod otlp;
pub mod quarantine;
pub mod query;
pub mod report;
pub mod restore;
pub mod settings;
pub mod slo;
pub mod source;
pub mod start;
pub mod status;
pub mod template;
pub mod top;
pub mod verify;
