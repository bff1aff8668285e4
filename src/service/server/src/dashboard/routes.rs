//! `GET /`.

use super::document::Document;
use crate::api::{Access, Content, Endpoint, Endpoints, Purpose, Reply, Requirement, Tag, Verb, boxed};
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use std::sync::LazyLock;

static DOCUMENT: LazyLock<Document> = LazyLock::new(Document::assemble);

pub(crate) const ROUTES: &[Endpoint<()>] = &[Endpoint {
    verb: Verb::Get,
    path: "/",
    access: Access::new(Requirement::AnyKey).with(Purpose::Status),
    tag: Tag::Operation,
    id: "index",
    summary: "Returns the dashboard.",
    description: "",
    parameters: &[],
    payload: None,
    replies: &[Reply::new(200, "The dashboard's HTML page", &[Content::text("text/html")])],
    handler: |_, _| boxed(index()),
}];

/// The route of this module.
pub fn endpoints() -> Endpoints {
    Endpoints::new(&[ROUTES], ())
}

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
