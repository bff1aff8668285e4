//! Asks a router as a client would, without a socket.

#![allow(clippy::unwrap_used, reason = "only tests use it")]

use axum::body::Body;
use axum::http::{HeaderMap, Request, Response, StatusCode, header};
use bytes::Bytes;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_server::http::{PROBLEM_MEDIA_TYPE, Problem, Routes};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::sync::Arc;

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
