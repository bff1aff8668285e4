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
pub(crate) mod parameters;
mod routes;
mod server;

pub(crate) use compression::Uncompressed;
pub use error::{PROBLEM_MEDIA_TYPE, Problem};
pub use gate::{Gate, Peer};
pub use json::read_json;
pub(crate) use json::read_json_within;
pub(crate) use kind::MCP_PATH;
pub(crate) use kind::is_ingest;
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
pub mod testing {
    //! Asks a router as a client would, without a socket.

    use super::*;
    use axum::body::Body;
    use axum::http::{HeaderMap, Request, Response};
    use hourmark_auth::key::Key;
    use hourmark_auth::quota::Quota;
    use hourmark_auth::{Account, Scope};
    use http_body_util::BodyExt;
    use hyper::body::Body as _;

    /// What a client saw.
    #[derive(Debug)]
    pub struct Seen {
        /// The status.
        pub status: StatusCode,
        /// All headers.
        pub headers: HeaderMap,
        /// The whole body.
        pub body: Bytes,
    }

    impl Seen {
        /// The body as JSON.
        pub fn json(&self) -> serde_json::Value {
            serde_json::from_slice(&self.body).unwrap()
        }

        /// Status and code of a refusal, which must have the right media type.
        pub fn refusal(&self) -> (u16, String) {
            assert_eq!(self.headers[header::CONTENT_TYPE], PROBLEM_MEDIA_TYPE, "{self:?}");
            let problem: Problem = serde_json::from_slice(&self.body).unwrap();
            assert_eq!(problem.status, self.status.as_u16());
            (problem.status, problem.code.into_owned())
        }

        /// All that a client can see of an answer: status, headers, body.
        pub fn visible(&self) -> impl PartialEq + std::fmt::Debug {
            let headers = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
            // hyper adds the length if a handler did not.
            let mut headers: Vec<_> = headers.filter(|(name, _)| *name != header::CONTENT_LENGTH).collect();
            headers.sort();
            (self.status.as_u16(), headers, &self.body)
        }
    }

    /// Sends one request.
    pub async fn send(routes: &(impl Clone + Into<Routes>), request: Request<Body>) -> Seen {
        let routes: Routes = routes.clone().into();
        let (mut head, body) = request.into_parts();
        if let Some(length) = body.size_hint().exact() {
            head.headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
        }
        seen(routes.answer(Request::from_parts(head, body)).await).await
    }

    async fn seen(response: Response<Body>) -> Seen {
        let (parts, body) = response.into_parts();
        Seen { status: parts.status, headers: parts.headers, body: body.collect().await.unwrap().to_bytes() }
    }

    /// Marks a request as the gate does for an API key with this name.
    pub fn with_key(name: &str, request: Request<Body>) -> Request<Body> {
        with_quota(name, Quota::default(), request)
    }

    /// Like [`with_key`], for a key with a quota.
    pub fn with_quota(name: &str, quota: Quota, mut request: Request<Body>) -> Request<Body> {
        let hash = cluster::SecretHash::of(name.as_bytes());
        let key = Key { hash, permissions: [].into(), apps: Scope::all(), created_ms: 0, expires_ms: None, quota };
        request.extensions_mut().insert(Arc::new(Account::new(name, key)));
        request
    }

    /// Gets a path.
    pub async fn ask(routes: &(impl Clone + Into<Routes>), path: &str) -> Seen {
        send(routes, Request::get(path).body(Body::empty()).unwrap()).await
    }

    /// Gets a path, without shortcuts.
    pub async fn ask_router(routes: &Routes, path: &str) -> Seen {
        seen(routes.route(Request::get(path).body(Body::empty()).unwrap()).await).await
    }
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
