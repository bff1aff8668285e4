//! The HTTP server of a node, and the routes that receive events.
//!
//! [`http`] is the server itself: connections, limits, compression, CORS and error responses. Every request then passes the gate in
//! [`access`], which checks its API key. [`ingest`], [`kafka`] and [`dashboard`] each provide a group of routes that
//! [`api`] declares. The other routes are in `hourmark-query-routes` and `hourmark-routes`.

// `testing` is also compiled as a crate of its own, so it calls this crate by its name.
#[cfg(test)]
extern crate self as hourmark_server;

pub mod access;
pub mod api;
pub mod dashboard;
pub mod http;
pub mod ingest;
pub mod kafka;
#[cfg(test)]
mod tests;

/// Returns the rows of all routes of this crate. A starting node needs their access before their handlers can run.
pub fn rows() -> Vec<&'static api::Row> {
    let pages = [api::rows(&[dashboard::ROUTES]), api::rows(&[api::DESCRIPTION_ROUTES])];
    [ingest::rows(), kafka::rows(), access::rows(), pages.concat()].concat()
}
