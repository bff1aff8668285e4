//! `GET /`.

use super::document::Document;
use crate::http::Endpoints;
use axum::Router;
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use std::sync::LazyLock;
use utoipa::OpenApi;

static DOCUMENT: LazyLock<Document> = LazyLock::new(Document::assemble);

/// The route of this module.
pub fn endpoints() -> Endpoints {
    Endpoints { routes: Router::new().route("/", get(index)), openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(index))]
struct Api;

/// Returns the dashboard.
#[utoipa::path(get, path = "/", tag = "operation", responses(
    (status = 200, description = "The dashboard's HTML page", body = String, content_type = "text/html")
))]
async fn index() -> Response {
    page()
}

/// The page. It is the same for everybody and tells nothing of the cluster.
pub fn page() -> Response {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, DOCUMENT.policy.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // An updated node has another page.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, Html(DOCUMENT.html.as_str())).into_response()
}
