//! `POST /mcp`: the Model Context Protocol, through which an AI assistant asks what is broken. See decision 41.
//!
//! The endpoint keeps no state. `protocol` has the few methods that a server with only tools needs, and `tools` has their list. Each tool
//! reads the HTTP API through `api`, with the key of its caller, and writes a short [`Page`](page::Page) of text.
//!
//! A deploy is compared over the hour before and after it, because over a longer time a later fault of a dependency is blamed on the new
//! version. A series that is too long gets a longer step, because cutting it would lose its newest rows.

mod api;
mod deploys;
mod lists;
mod page;
mod problems;
mod protocol;
mod responses;
mod statistics;
mod tools;

use api::Api;
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_query::Query;
use hourmark_server::api::{Access, Endpoint, Endpoints, Verb, boxed};
use hourmark_server::http::{MCP_PATH, Problem, read_json_within};

/// A request names a tool and a few arguments, and describes its client.
const BODY_BYTES_MAX: usize = 64 << 10;

pub(crate) const ROUTES: &[Endpoint<(Router, Query)>] =
    &[Endpoint::omitted(Verb::Post, MCP_PATH, Access::its_apps(Permission::Read), |state, request| {
        boxed(serve(state, request))
    })];

/// The route of this module. `queries` has the routes that the tools read.
pub fn endpoints(queries: Router, query: Query) -> Endpoints {
    Endpoints::new(&[ROUTES], (queries, query))
}

async fn serve((queries, query): (Router, Query), request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let message = match read_json_within(&head.headers, body, BODY_BYTES_MAX).await {
        Err(problem) if problem.status == StatusCode::BAD_REQUEST => return Ok(protocol::unreadable(&problem.detail)),
        message => message?,
    };
    let api = Api::new(queries, &head.extensions, query.conditions().now());
    Ok(protocol::respond(&api, &head.headers, &message).await)
}
