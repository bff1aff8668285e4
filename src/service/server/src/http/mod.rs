//! The HTTP server. Other modules add their routes to it.
//!
//! ```text
//!   BoundServer::listen ──▶ serve(routes while starting) ──▶ Server::switch(assemble(endpoints)) ──▶ Server::shutdown
//! ```
//!
//! A module describes what it serves as [`Endpoints`]. [`assemble`] joins those of all modules, serves their OpenAPI description as
//! `/openapi.json`, and answers unknown paths and methods with a [`Problem`], as all refusals are. Every request passes the
//! server's [`Gate`] first.

mod compression;
mod connections;
mod context;
mod date;
pub mod description;
mod dispatch;
mod drain;
mod error;
mod gate;
mod http2;
mod json;
mod kind;
mod limits;
mod negotiation;
mod not_found;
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
pub use kind::is_ingest;
pub use limits::{Limits, REQUEST_TIMEOUT};
pub use negotiation::weight;
pub use origins::Origins;
pub use parameters::{flag, read_parameters};
pub use routes::{Routes, Shortcut};
pub use server::{BoundServer, Guard, Server};

use axum::Router;
use axum::http::{Method, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::routing::get;
use bytes::Bytes;
use std::sync::Arc;
use utoipa::OpenApi;

/// The path that takes events.
pub const EVENTS_PATH: &str = "/v1/events";

/// The part of the HTTP API that one module serves.
pub struct Endpoints {
    /// The routes, with full paths and with the state of their handlers.
    pub routes: Router,
    /// The OpenAPI description of these routes.
    pub openapi: utoipa::openapi::OpenApi,
    /// Answers the module's most frequent request without the router.
    pub shortcut: Option<Arc<dyn Shortcut>>,
}

/// The description that those of all modules are merged into.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Hourmark",
        description = "Hourmark computes counts, errors and response-time statistics per app and route, by UTC \
                       hour and minute. Any node accepts any request. Errors are `application/problem+json` with a \
                       stable `code`."
    ),
    servers((url = ".", description = "Relative to this document, so that it also works behind a proxy with a path prefix")),
    components(schemas(Problem, description::Binary))
)]
struct Api;

/// Joins the endpoints of all modules, and adds `/openapi.json`.
pub fn assemble(all: impl IntoIterator<Item = Endpoints>) -> Routes {
    let mut api = Api::openapi();
    let (mut router, mut shortcuts) = (Router::new(), Vec::new());
    for endpoints in all {
        shortcuts.extend(endpoints.shortcut);
        api.merge(endpoints.openapi);
        router = router.merge(endpoints.routes);
    }
    description::complete(&mut api);
    let description = Bytes::from(api.to_json().expect("a description of strings always serializes"));
    let openapi = move || {
        let json = [(header::CONTENT_TYPE, "application/json")];
        std::future::ready((json, description.clone()))
    };
    let router = router.route("/openapi.json", get(openapi));
    let paths: Arc<[String]> = api.paths.paths.into_keys().collect();
    let no_such_path = move |uri: Uri| std::future::ready(not_found::problem(uri.path(), &paths));
    Routes::new(router.fallback(no_such_path).method_not_allowed_fallback(no_such_method), shortcuts)
}

async fn no_such_method(method: Method, uri: Uri) -> impl IntoResponse {
    let detail = format!("{} does not support {method}: see the Allow header for the supported methods", uri.path());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail)
}

#[cfg(test)]
mod tests {
    use super::testing::{ask, send};
    use super::*;
    use axum::body::Body;
    use axum::http::Request;

    fn router() -> Routes {
        let routes = Router::new().route("/there", get(|| async { "here" }));
        assemble([Endpoints { routes, openapi: Api::openapi(), shortcut: None }])
    }

    #[tokio::test]
    async fn an_unknown_path_and_an_unknown_method_are_problems() {
        assert_eq!(ask(&router(), "/nowhere").await.refusal(), (404, "not_found".to_owned()));
        let seen = send(&router(), Request::delete("/there").body(Body::empty()).unwrap()).await;
        assert_eq!(seen.refusal(), (405, "method_not_allowed".to_owned()));
        assert_eq!(seen.headers[header::ALLOW], "GET,HEAD");
    }

    #[tokio::test]
    async fn the_description_is_openapi_3_1() {
        let api = ask(&router(), "/openapi.json").await.json();
        assert_eq!(api["openapi"], "3.1.0");
        assert_eq!(api["info"]["title"], "Hourmark");
        assert!(api["components"]["schemas"]["Problem"]["properties"]["code"].is_object());
    }

    #[test]
    fn every_operation_says_what_any_path_may_answer() {
        #[utoipa::path(method(get, delete), path = "/there", responses((status = 503, description = "later", body = Problem)))]
        #[allow(dead_code, reason = "only its description is looked at")]
        fn there() {}
        #[derive(OpenApi)]
        #[openapi(paths(there))]
        struct There;
        let mut api = There::openapi();
        description::complete(&mut api);
        let api = serde_json::to_value(api).unwrap();
        for method in ["get", "delete"] {
            let answers = &api["paths"]["/there"][method]["responses"];
            assert!(answers["503"]["headers"]["Retry-After"]["schema"].is_object(), "{answers}");
            assert!(answers["default"]["content"][PROBLEM_MEDIA_TYPE].is_object(), "{answers}");
        }
    }
}
