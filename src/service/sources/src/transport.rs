//! Sends the queries of a source to Prometheus. Errors contain no credentials.

use async_trait::async_trait;
use cluster::environment::Environment;
use hourmark_model::format::{PrometheusServer, PrometheusSource};
use hourmark_outbound_http::{Client, Request, Unread, address};
use hourmark_prometheus::{Api, Memory, Response, Transport};
use std::sync::Arc;
use std::time::Duration;

/// A little more than Prometheus's own limit for a query, whose error says more.
const TIMEOUT: Duration = Duration::from_secs(130);

/// The pages and routes whose addresses people copy.
const PAGES: [&str; 6] = ["/api/v1/query_range", "/api/v1/query", "/api/v1", "/graph", "/query", "/targets"];

struct Http {
    client: Client,
    url: String,
}

/// Returns the client of a source.
pub fn api(environment: &Environment, memory: &Memory, source: &PrometheusSource) -> Api {
    let PrometheusServer { url, headers, ca, client } = source.server.clone();
    let headers = headers.into_iter().map(|header| (header.name, header.value)).collect();
    // Each query sets its own limit.
    let client = Client::new(environment, ca, 0, TIMEOUT)
        .with_credentials(headers, client.map(|client| (client.chain, client.key)));
    Api::new(Arc::new(Http { client, url }), &environment.tasks, memory, source.selection.clone())
}

/// Returns the URL that `/api/v1/` follows. The error does not repeat it.
pub fn base_url(text: &str) -> Result<String, String> {
    let mut url = address::parse(text.trim())?;
    // The URL is shown, and is kept in backups.
    if !url.username().is_empty() || url.password().is_some() {
        return Err("the URL must have no login; use --prometheus-user and --prometheus-password-file".to_owned());
    }
    url.set_fragment(None);
    let has_query = url.query().is_some();
    url.set_query(None);
    let url = url.as_str().trim_end_matches('/');
    match PAGES.iter().find_map(|page| url.strip_suffix(page).filter(|base| !base.ends_with('/'))) {
        Some(base) => Ok(base.to_owned()),
        None if has_query => Err("the URL must have no query; use --select, or --prometheus-header".to_owned()),
        None => Ok(url.to_owned()),
    }
}

#[async_trait]
impl Transport for Http {
    async fn get(&self, path: &str, query: &str, bytes_max: usize) -> Result<Response, String> {
        let mut url = address::parse(&format!("{}/api/v1/{path}", self.url))?;
        url.set_query(Some(query));
        // Most of a response is repeated labels, so it shrinks to less than a tenth.
        let request = Request { headers: vec![("accept-encoding", "gzip".to_owned())], json: None };
        let client = self.client.clone().with_body_bytes_max(bytes_max);
        let response = client.send(&url, request, TIMEOUT).await.map_err(explain)?;
        let body = match response.extensions().get() {
            Some(Unread::Interrupted) => return Err("the response of Prometheus was interrupted".to_owned()),
            Some(Unread::TooLarge) => None,
            None => Some(response.body().clone()),
        };
        let is_gzip = response.headers().get("content-encoding").is_some_and(|encoding| encoding == "gzip");
        Ok(Response { status: response.status().as_u16(), is_gzip, body })
    }
}

fn explain(why: String) -> String {
    if why.contains("UnknownIssuer") {
        return "the node does not trust the certificate of Prometheus; pass its CA with --prometheus-ca".to_owned();
    }
    let rejects_client = ["CertificateRequired", "BadCertificate", "UnknownCA"].iter().any(|alert| why.contains(alert));
    let advice = if rejects_client { "; pass a client certificate that it trusts with --prometheus-cert" } else { "" };
    format!("cannot reach Prometheus: {why}{advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_from_a_browser_works_and_one_with_credentials_is_not_repeated() {
        for url in ["http://p:9090", "http://p:9090/", " http://p:9090/graph?g0.expr=up", "http://p:9090/api/v1/query"]
        {
            assert_eq!(base_url(url).unwrap(), "http://p:9090");
        }
        assert_eq!(base_url("https://mimir/prometheus/").unwrap(), "https://mimir/prometheus");
        assert_eq!(base_url("http://query").unwrap(), "http://query");
        for url in ["http://alice:hunter2@p", "http://p?token=hunter2", "alice:hunter2@p"] {
            assert!(!base_url(url).unwrap_err().contains("hunter2"));
        }
    }
}
