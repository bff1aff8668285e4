//! Tests of the built binary with real processes, sockets and kills.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests live in the real world, and end with it")]

mod aging;
mod apply;
mod backup;
mod bad_records;
mod breakdowns;
mod buckets;
mod calls;
mod cli;
mod clients;
mod cluster;
mod damage;
mod dev;
mod email;
mod erase;
mod error_messages;
mod events;
mod exemplars;
mod exit_codes;
mod files;
mod http_reference;
mod incidents;
mod kafka_producers;
mod keys;
mod labels;
mod logs;
mod manual;
mod operation;
mod otlp;
mod query_commands;
mod requests;
mod route_names;
mod row_damage;
mod schema_check;
mod security;
#[cfg(feature = "simulation")]
mod simulate;
mod single_node;
mod size_limits;
mod sources;
mod streaming;
mod support;
mod unmounted;
mod upgrade;
mod workers;
mod zones;
