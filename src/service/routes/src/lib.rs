//! The routes whose speed does not matter: [`incidents`], [`admin`], [`backup`] and [`mcp`].
//!
//! Each module provides a group of routes as [`Endpoints`](hourmark_server::api::Endpoints), which `hourmark-server` serves. A handler
//! translates between HTTP and the crate that does the work. These routes have their own crate so that they can be optimized for size,
//! which builds much sooner.

pub mod admin;
pub mod backup;
pub mod incidents;
pub mod mcp;
#[cfg(test)]
mod tests;

use hourmark_server::api::{self, Rules};

/// Returns the access of all routes of a node, which the gate needs before their handlers can run.
fn rules() -> Rules {
    let mcp = api::rows(&[mcp::ROUTES]);
    Rules::new(
        &[
            hourmark_server::rows(),
            hourmark_query_routes::rows(),
            incidents::rows(),
            admin::rows(),
            backup::rows(),
            mcp,
        ]
        .concat(),
    )
}
