//! The HTTP server. Other modules add their routes to it.
//!
//! ```text
//!   BoundServer::listen ──▶ serve(routes while starting) ──▶ Server::switch(assemble(endpoints)) ──▶ Server::shutdown
//! ```
//!
//! [`api`](crate::api) declares the routes and assembles them. Every request passes the server's [`Gate`] first, and every error is a
//! [`Problem`].

mod compression;
mod connections;
mod context;
mod date;
mod dispatch;
mod drain;
mod error;
mod gate;
mod http2;
mod json;
mod kind;
mod limits;
mod negotiation;
pub(crate) mod not_found;
mod origins;
pub(crate) mod otlp;
pub(crate) mod pacing;
pub mod parameters;
mod routes;
mod server;
#[cfg(test)]
pub mod testing;

pub use compression::Uncompressed;
pub use error::{PROBLEM_MEDIA_TYPE, Problem};
pub use gate::{Gate, Peer};
pub use json::read_json;
pub use json::read_json_within;
pub use kind::MCP_PATH;
pub use limits::{Limits, REQUEST_TIMEOUT};
pub use negotiation::weight;
pub use origins::Origins;
pub use routes::{Routes, Shortcut};
pub use server::{BoundServer, Guard, Server};

/// The path that takes events.
pub const EVENTS_PATH: &str = "/v1/events";
