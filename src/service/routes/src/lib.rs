//! The routes that do no work for each event: [`query`], [`incidents`], [`admin`], [`backup`] and [`mcp`].
//!
//! Each module provides a group of routes as [`Endpoints`](hourmark_server::http::Endpoints), which `hourmark-server` serves. A handler
//! translates between HTTP and the crate that does the work. These routes have their own crate so that they can be optimized for size,
//! which builds much sooner.

pub mod admin;
pub mod backup;
mod caveats;
pub mod incidents;
pub mod mcp;
pub mod query;
