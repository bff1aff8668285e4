//! The command line: one subcommand, one file.
//!
//! Data goes to stdout, everything else to stderr. [`failure::Exit`] lists the exit codes.

pub mod body_format;
pub mod cluster_view;
pub mod commands;
mod confirm;
pub mod connection;
pub mod failure;
pub mod output;
pub mod process;
mod queries;
pub mod runtime;
mod signals;
