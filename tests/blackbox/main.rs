//! Tests of the built binary with real processes, sockets and kills.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests live in the real world, and end with it")]

mod clients;
mod cluster;
mod command_line;
mod dev;
mod erase;
mod files;
mod keys;
mod live;
mod looking;
mod openapi;
mod operation;
mod security;
mod single_node;
mod support;
mod upgrade;
