//! What a web page of another origin may do: nothing, unless the operator has named its origin. Then it may ask and send events.
//!
//! A browser sends some requests of any page without asking first, and only hides their answers: a `POST` without a media type, for one.
//! It names the page in `Origin`, which the page cannot change. Programs that are no browsers send no `Origin`, and pass.

use super::error::Problem;
use super::kind::is_query_or_write;
use axum::http::header::{self, HeaderValue};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use std::net::IpAddr;

/// Headers of requests and of answers that a page may use besides those that browsers always allow.
const REQUEST_HEADERS: &str = "authorization, content-type, content-encoding, if-none-match, idempotency-key, hourmark-producer, \
                               hourmark-sequence, hourmark-periodic, hourmark-app, mcp-protocol-version, mcp-method, mcp-name";
const ANSWER_HEADERS: &str = "etag, retry-after, hourmark-next, hourmark-as-of, hourmark-range, hourmark-cut, hourmark-overflowed, \
                              hourmark-from-buckets, hourmark-lacks-quarantined, hourmark-more, hourmark-coverage, \
                              hourmark-compared-coverage";

/// How long a browser may remember the answer to a preflight request, in seconds.
const PREFLIGHT_SECONDS: &str = "600";

/// By default, nginx sends the node's address as `Host`, and its variable `$host` lacks the port.
const PROXY_ADVICE: &str = "; if this is the dashboard behind a proxy, the proxy must forward the Host header \
                            with its port (nginx: proxy_set_header Host $http_host)";

/// The origins whose pages may ask and send events, in lower case; `*` stands for all.
#[derive(Debug, Clone, Default)]
pub struct Origins(pub Vec<String>);

impl Origins {
    /// The request's origin, if it is one of these.
    pub fn allowed(&self, head: &Parts) -> Option<HeaderValue> {
        let origin = head.headers.get(header::ORIGIN)?;
        self.0.iter().any(|allowed| allowed == "*" || origin == allowed).then(|| origin.clone())
    }

    /// The answer to a request that must not reach a handler: a refusal, or that to a preflight request.
    pub fn intercept(&self, head: &Parts) -> Option<Response> {
        let origin = String::from_utf8_lossy(head.headers.get(header::ORIGIN)?.as_bytes());
        // The browser shows the answer only to a page that `mark` has named.
        if matches!(head.method, Method::GET | Method::HEAD) || is_own_page(head, &origin, &self.0) {
            return None;
        }
        let host = head.headers.get(header::HOST);
        let is_same_host = host.is_some_and(|host| origin.strip_prefix("http://").is_some_and(|name| host == name));
        let why = match (self.allowed(head), &head.method) {
            _ if is_same_host => {
                "a host name cannot be verified without TLS; use HTTPS or an IP address, or add this origin to --cors-origins on the nodes"
            }
            (None, _) => "to let this origin query and send events, add it to --cors-origins on the nodes",
            (Some(_), &Method::OPTIONS) => return Some(preflight()),
            (Some(_), &Method::POST) if is_query_or_write(head) => return None,
            (Some(_), _) => "pages of other origins can only query and send events",
        };
        // Without TLS, the node's own page looks like a foreign one if a proxy has replaced `Host`.
        let may_be_own = !is_same_host && origin.starts_with("http://") && !head.headers.contains_key("sec-fetch-site");
        let advice = if may_be_own { PROXY_ADVICE } else { "" };
        let detail = format!("cross-origin request from {origin} rejected: {why}{advice}");
        Some(Problem::new(StatusCode::FORBIDDEN, "foreign_origin", detail).into_response())
    }

    /// Lets the page at an [allowed](Origins::allowed) origin read an answer.
    pub fn mark(&self, headers: &mut HeaderMap, allowed: Option<HeaderValue>) {
        if !self.0.is_empty() {
            headers.append(header::VARY, HeaderValue::from_static("origin"));
        }
        if let Some(origin) = allowed {
            // `sendBeacon` always sends cookies. Not for `*`: any page could then use a login at the proxy in front.
            if self.0.iter().any(|named| origin == named) {
                headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
            }
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(ANSWER_HEADERS));
        }
    }
}

fn preflight() -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, POST"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, REQUEST_HEADERS),
        (header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_SECONDS),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

/// Whether the page came from this node, or from the proxy in front of it.
fn is_own_page(head: &Parts, origin: &str, named: &[String]) -> bool {
    // Browsers send this over TLS and to loopback only.
    if let Some(site) = head.headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    // A name proves nothing without TLS: whoever owns it can point it at this node after their page has loaded.
    let host = head.headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    host.is_some_and(|host| {
        let is_address = host.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok() || host.host() == "localhost";
        (is_address || named.iter().any(|one| one == origin)) && origin.strip_prefix("http://") == Some(host.as_str())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;

    /// The response that a request gets instead of reaching its handler.
    fn response(allowed: &str, request: &str, headers: &[(&str, &str)]) -> Option<Response> {
        let (method, path) = request.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (head, ()) = request.body(()).unwrap().into_parts();
        Origins(vec![allowed.to_owned()]).intercept(&head)
    }

    fn intercepted(allowed: &str, request: &str, headers: &[(&str, &str)]) -> Option<u16> {
        response(allowed, request, headers).map(|response| response.status().as_u16())
    }

    #[tokio::test]
    async fn the_error_names_the_host_header_if_a_proxy_may_have_replaced_it() {
        let page = "http://proxy.test:8080";
        for (allowed, headers, names_header) in [
            (page, [("origin", page), ("host", "10.0.0.5:3600")], true),
            (page, [("origin", page), ("host", "proxy.test")], true),
            ("https://good.test", [("origin", page), ("host", "10.0.0.5:3600")], true),
            ("https://good.test", [("origin", page), ("host", "proxy.test:8080")], false),
            (page, [("origin", page), ("sec-fetch-site", "cross-site")], false),
            (page, [("origin", "https://other.test"), ("host", "10.0.0.5:3600")], false),
        ] {
            let body = response(allowed, "PUT /v1/mutes", &headers).unwrap().into_body();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let text = String::from_utf8_lossy(&body);
            assert_eq!(text.contains("proxy_set_header Host $http_host"), names_header, "{headers:?}: {text}");
        }
        assert_eq!(intercepted(page, "PUT /v1/mutes", &[("origin", page), ("host", "proxy.test:8080")]), None);
    }

    #[test]
    fn a_page_changes_nothing_unless_it_is_the_nodes_own() {
        let post = |headers: &[(&str, &str)]| intercepted("https://good.test", "POST /v1/events", headers);
        assert_eq!(post(&[]), None, "no browser");
        assert_eq!(post(&[("origin", "https://proxy.test"), ("sec-fetch-site", "same-origin")]), None);
        assert_eq!(post(&[("origin", "http://10.0.0.5:3600"), ("host", "10.0.0.5:3600")]), None);
        assert_eq!(post(&[("origin", "http://[::1]:3600"), ("host", "[::1]:3600")]), None);
        for foreign in [
            [("origin", "http://localhost:8080"), ("sec-fetch-site", "same-site")],
            [("origin", "https://good.test.other.test"), ("sec-fetch-site", "cross-site")],
            [("origin", "null"), ("host", "10.0.0.5:3600")],
            [("origin", "http://10.0.0.5:8080"), ("host", "10.0.0.5:3600")],
            [("origin", "http://repointed.test:3600"), ("host", "repointed.test:3600")],
        ] {
            assert_eq!(post(&foreign), Some(403), "{foreign:?}");
        }
    }

    #[test]
    fn an_allowed_page_may_ask_and_send_events_and_no_more() {
        let requests =
            ["GET /v1/apps", "POST /v1/events", "OPTIONS /v1/events", "POST /v1/erase", "DELETE /v1/nodes/1"];
        for allowed in ["https://good.test", "*"] {
            let answers = requests.map(|request| intercepted(allowed, request, &[("origin", "https://good.test")]));
            assert_eq!(answers, [None, None, Some(204), Some(403), Some(403)]);
            assert_eq!(intercepted(allowed, "POST /api/v1/query_range", &[("origin", "https://good.test")]), None);
        }
    }
}
