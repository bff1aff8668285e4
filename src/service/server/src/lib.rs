//! The HTTP server of a node and all its routes. No other crate of a node knows about HTTP.
//!
//! [`http`] is the server itself: connections, limits, compression, CORS and error responses. Every request then passes the gate in
//! [`access`], which checks its API key. The other modules each provide a group of routes as [`http::Endpoints`]: [`ingest`], [`query`],
//! [`incidents`], [`admin`], [`backup`], [`mcp`] and [`dashboard`]. A handler translates between HTTP and the crate that does the work.

pub mod access;
pub mod admin;
pub mod backup;
pub mod dashboard;
pub mod http;
pub mod incidents;
pub mod ingest;
pub mod kafka;
pub mod mcp;
pub mod query;
#[cfg(test)]
mod tests;
