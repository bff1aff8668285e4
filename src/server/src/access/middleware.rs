//! Checks every HTTP request before a route sees it, and records those that change something in the audit log.

use super::audit::Audit;
use super::caller::presented_secret;
use super::gate::KeyGate;
use super::rules::{Requirement, changes_something};
use crate::dashboard;
use crate::http::{Gate, Peer, Problem, Routes, weight};
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::SecretHash;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::future::ready;

impl Gate for KeyGate {
    fn pass(&self, mut request: Request, peer: &Peer, routes: &Routes) -> BoxFuture<'static, Response> {
        let need = Requirement::of(request.method(), request.uri().path());
        if need == Requirement::Nothing {
            return routes.answer(request);
        }
        let shown = request.headers().get(header::AUTHORIZATION);
        let secret = shown.and_then(|shown| presented_secret(shown.as_bytes())).map(|secret| SecretHash::of(&secret));
        let account = match self.admit(secret, need, peer) {
            Ok(account) => account,
            Err(problem) => {
                self.metrics().refused.inc();
                return ready(rejection(&request, problem)).boxed();
            }
        };
        if let Some(account) = account.as_ref().filter(|account| account.is_limited()) {
            request.extensions_mut().insert(account.clone());
        }
        if !changes_something(request.method(), need) {
            return routes.answer(request);
        }
        let audit = Audit::open(self, &request, peer, account.as_deref(), secret, need);
        request.extensions_mut().insert(audit.clone());
        routes.answer(request).then(|response| audit.close(response)).boxed()
    }
}

/// Builds the response to a rejected request. A Basic challenge makes a browser show a login dialog. The dashboard has its own form,
/// so neither the page nor its requests get that challenge.
fn rejection(request: &Request, problem: Problem) -> Response {
    let mut response = problem.into_response();
    if response.status() != StatusCode::UNAUTHORIZED {
        return response;
    }
    let wants_page = request.method() == Method::GET
        && request.uri().path() == "/"
        && weight(request.headers(), &header::ACCEPT, "text/html") > 0.0;
    if wants_page {
        response = (StatusCode::UNAUTHORIZED, dashboard::page()).into_response();
    } else if !request.headers().contains_key("x-requested-with") {
        let basic = HeaderValue::from_static(r#"Basic realm="Hourmark: any user, and a key as the password""#);
        response.headers_mut().append(header::WWW_AUTHENTICATE, basic);
    }
    response.headers_mut().append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}
