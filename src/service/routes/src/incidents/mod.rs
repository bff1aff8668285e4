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

use axum::Router;
use axum::extract::FromRef;
use axum::http::StatusCode;
use axum::routing::{delete, get, post};
use hourmark_attention::Attention;
use hourmark_incidents::{Error, Incidents};
use hourmark_query::Query;
use hourmark_server::http::{Endpoints, Problem};
use std::time::Duration;
use utoipa::OpenApi;

/// The routes of this module.
pub fn endpoints(incidents: Incidents, query: Query, attention: Attention) -> Endpoints {
    let routes = Router::new()
        .route("/v1/incidents", get(history::list_incidents))
        .route("/v1/incidents/{id}", get(history::get_incident))
        .route("/v1/incidents/{id}/close", post(history::close_incident))
        .route(
            "/v1/objectives",
            get(objectives::list_objectives).put(objectives::set_objective).delete(objectives::remove_objective),
        )
        .route("/v1/receivers", get(receivers::list_receivers).post(receivers::add_receiver))
        .route("/v1/receivers/{name}", delete(receivers::remove_receiver))
        .route("/v1/receivers/{name}/test", post(receivers::test_receiver))
        .route("/v1/notifications", get(receivers::notification_health))
        .route("/v1/notifications/uncovered", get(coverage::uncovered_apps))
        .route("/v1/incidents/{id}/acknowledge", post(history::acknowledge_incident))
        .route("/v1/alerting", post(declaration::apply_alerting))
        .route("/v1/mutes", get(mutes::list_mutes).put(mutes::set_mute).delete(mutes::remove_mute))
        .route("/v1/links", get(links::list_links).put(links::set_link).delete(links::remove_link))
        .with_state(Shared { incidents, query, attention });
    let mut openapi = Api::openapi();
    crate::query::shared::describe(&mut openapi);
    crate::caveats::describe(&mut openapi);
    crate::query::describe_quarantine(&mut openapi, |path| path == "/v1/objectives");
    Endpoints { routes, openapi, shortcut: None }
}

#[derive(OpenApi)]
#[openapi(
    paths(history::list_incidents, history::get_incident, history::close_incident, objectives::list_objectives,
        objectives::set_objective, objectives::remove_objective, receivers::list_receivers, receivers::add_receiver,
        receivers::remove_receiver, receivers::test_receiver, receivers::notification_health, mutes::set_mute,
        mutes::remove_mute, links::list_links, links::set_link, links::remove_link,
        history::acknowledge_incident, mutes::list_mutes, declaration::apply_alerting, coverage::uncovered_apps),
    tags((name = "incidents", description = "Incidents, objectives, notifications and links to other tools"))
)]
struct Api;

/// The state of all handlers.
#[derive(Clone)]
struct Shared {
    incidents: Incidents,
    query: Query,
    attention: Attention,
}

impl FromRef<Shared> for Incidents {
    fn from_ref(shared: &Shared) -> Incidents {
        shared.incidents.clone()
    }
}

impl FromRef<Shared> for Attention {
    fn from_ref(shared: &Shared) -> Attention {
        shared.attention.clone()
    }
}

impl FromRef<Shared> for Query {
    fn from_ref(shared: &Shared) -> Query {
        shared.query.clone()
    }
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
