//! The routes for incidents, objectives, receivers, mutes and links. Reads use this node's copy of the cluster's metadata.

mod budgets;
mod coverage;
mod declaration;
mod history;
mod input;
mod links;
mod mutes;
mod objectives;
mod receivers;
mod spending;

use axum::extract::Request;
use axum::http::StatusCode;
use hourmark_attention::Attention;
use hourmark_incidents::{Error, Incidents};
use hourmark_query::Query;
use hourmark_query_routes::limited;
use hourmark_server::api::{Endpoint, Endpoints, Reply, Row};
use hourmark_server::http::Problem;
use std::sync::Arc;
use std::time::Duration;

const UNDECIDED: Reply = Reply::problem(503, "`unavailable`: the change may or may not have been applied");

const TABLES: &[&[Endpoint<Shared>]] = &[
    history::ROUTES,
    objectives::ROUTES,
    receivers::ROUTES,
    coverage::ROUTES,
    declaration::ROUTES,
    mutes::ROUTES,
    links::ROUTES,
];

/// The routes of this module.
pub fn endpoints(incidents: Incidents, query: Query, attention: Attention) -> Endpoints {
    let prepare = move |request: &mut Request| Shared {
        incidents: incidents.clone(),
        query: limited(&query, request),
        attention: attention.clone(),
    };
    Endpoints::prepared(TABLES, Arc::new(prepare)).with_amendment(hourmark_query_routes::caveats::describe)
}

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    hourmark_server::api::rows(TABLES)
}

/// The state of all handlers.
struct Shared {
    incidents: Incidents,
    query: Query,
    attention: Attention,
}

fn failure(error: Error) -> Problem {
    let detail = error.to_string();
    match error {
        Error::NotFound(_) => Problem::new(StatusCode::NOT_FOUND, "no_such_item", detail),
        Error::ReceiverExists(_) => Problem::new(StatusCode::CONFLICT, "receiver_exists", detail),
        Error::TooMany(..) | Error::ShareUsed(_) => Problem::new(StatusCode::CONFLICT, "too_many_items", detail),
        Error::Unavailable(_) => {
            Problem::unavailable(detail + "; the change may or may not have been applied", Duration::from_secs(1))
        }
    }
}
