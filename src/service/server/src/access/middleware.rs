//! Checks every HTTP request before a route sees it, and records those that change something in the audit log.

use super::audit::Audit;
use super::caller::presented_secret;
use super::gate::{Arrival, KeyGate, RETRY_AFTER};
use super::remote::{Remote, withhold_from_nginx};
use crate::api::{Purpose, Requirement};
use crate::dashboard;
use crate::http::{Gate, Peer, Problem, Routes, weight};
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::{Cluster, SecretHash};
use futures::FutureExt;
use futures::future::BoxFuture;
use hourmark_admin_api::ErrorCause;
use hourmark_auth::Permission;
use hourmark_auth::account::InProgress;
use std::convert::identity;
use std::future::ready;
use std::sync::Arc;

impl Gate for KeyGate {
    fn pass(&self, mut request: Request, peer: &Peer, routes: &Routes) -> BoxFuture<'static, Response> {
        let access = routes.rules().access(request.method(), request.uri().path());
        let need = access.need;
        if need == Requirement::Nothing {
            return routes.answer(request);
        }
        let shown = request.headers().get(header::AUTHORIZATION);
        let secret = shown.and_then(|shown| presented_secret(shown.as_bytes())).map(|secret| SecretHash::of(&secret));
        let remote = Remote::of(&request, peer, &self.policy().host_names);
        let arrival = Arrival { remote, is_encrypted: peer.is_encrypted };
        // Probes of Kubernetes and load balancers have neither a key nor a client certificate. They are not counted as clients that
        // still need a key or TLS.
        if secret.is_none() && access.purpose == Purpose::Probe {
            return self.answer_probe(request, arrival, routes);
        }
        let admitted = self.admit(secret, need, arrival).and_then(|account| {
            let in_progress = account.as_ref().map(|account| self.begin_request(account)).transpose()?;
            Ok((account, in_progress))
        });
        let (account, in_progress) = match admitted {
            Ok(admitted) => admitted,
            Err(problem) => {
                self.metrics().refused.inc();
                return ready(rejection(&request, problem)).boxed();
            }
        };
        if account.is_none() && need == Requirement::ForItsApps(Permission::Write) {
            self.note_keyless_write(&peer.address);
        }
        // Its empty results would pass for those of the real cluster. This response makes clients try another node.
        if let Some(reason) = self.cluster().ok().and_then(Cluster::conflict)
            && !access.is_status()
        {
            let problem = Problem::unavailable(reason, RETRY_AFTER).caused_by(ErrorCause::OtherCluster);
            return ready(problem.into_response()).boxed();
        }
        let audit = access
            .is_audited(request.method())
            .then(|| Audit::open(self, &request, peer, account.as_deref(), secret, need));
        let is_trusted_as_local = account.is_none() && !self.policy().is_insecure;
        if let Some(account) = account {
            request.extensions_mut().insert(account);
        }
        let response = match audit {
            Some(audit) => {
                request.extensions_mut().insert(audit.clone());
                routes.answer(request).then(|response| audit.close(response)).boxed()
            }
            None => routes.answer(request),
        };
        match in_progress {
            Some(in_progress) => response.map(|response| counted_until_sent(response, in_progress)).boxed(),
            None if is_trusted_as_local => response.map(withhold_from_nginx).boxed(),
            None => response,
        }
    }
}

impl KeyGate {
    /// Tells anybody whether the node is ready, but not why it is not.
    fn answer_probe(&self, request: Request, arrival: Arrival, routes: &Routes) -> BoxFuture<'static, Response> {
        if let Err(starting) = self.table() {
            return ready(starting.into_response()).boxed();
        }
        let hide_reason: fn(Response) -> Response = match self.is_open_to(arrival) {
            true if self.policy().is_insecure => identity,
            true => withhold_from_nginx,
            false => without_reason,
        };
        let hide =
            move |response: Response| if response.status().is_success() { response } else { hide_reason(response) };
        routes.answer(request).map(hide).boxed()
    }
}

/// The server keeps this extension until the client has read the response, and compresses the response with a worker of that key.
fn counted_until_sent(mut response: Response, request: InProgress) -> Response {
    response.extensions_mut().insert(Arc::new(request));
    response
}

/// Removes the reason from a failed readiness check: it can name nodes, addresses and partitions.
fn without_reason(_: Response) -> Response {
    let detail = "the node is not ready; send an API key to see the reason";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail).retry_after(RETRY_AFTER).into_response()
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
