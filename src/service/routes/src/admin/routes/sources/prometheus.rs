//! The route that adds a source which reads Prometheus.

use super::{CA_BYTES_MAX, Manager, NAME, checked_name};
use axum::Json;
use axum::http::{HeaderName, HeaderValue, header};
use hourmark_admin_api::{PrometheusChange, PrometheusRequest};
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};

const HEADERS_MAX: usize = 16;
/// Some tokens have several kilobytes.
const HEADER_BYTES_MAX: usize = 16 << 10;
/// For the texts that are part of each query.
const TEXT_BYTES_MAX: usize = 1024;

/// The client sets these itself.
const OWN_HEADERS: [HeaderName; 5] =
    [header::HOST, header::CONNECTION, header::ACCEPT_ENCODING, header::CONTENT_LENGTH, header::TRANSFER_ENCODING];

pub const ROUTES: &[Endpoint<Manager>] = &[Endpoint {
    verb: Verb::Put,
    path: "/v1/sources/{name}/prometheus",
    access: Access::ADMIN,
    tag: Tag::Sources,
    id: "add_prometheus_source",
    summary: "Adds a source that reads request histograms from Prometheus.",
    description: "The node first reads a sample, and returns it as a preview. If the source exists, it continues \
                  at its offsets with the settings of\n\
                  this request, apart from `from`.",
    parameters: &[NAME],
    payload: Some(Payload::json::<PrometheusRequest>()),
    replies: &[
        Reply::json::<PrometheusChange>(200, "The source was added or updated, unless this was a dry run"),
        BAD_PARAMETER,
        Reply::problem(409, "`source_exists`, `too_many_sources`, or some nodes run an older release"),
        Reply::problem(422, "`prometheus_failed`: the server cannot be read, or has no usable histogram"),
        Reply::problem(503, "`unavailable`: the source may or may not have been added"),
    ],
    handler: |manager, request| boxed(add_prometheus_source(manager, request.into())),
}];

async fn add_prometheus_source(
    manager: Manager,
    Incoming { audit, path, headers, body, .. }: Incoming,
) -> Result<Json<PrometheusChange>, Problem> {
    let name = checked_name(path)?;
    let request: PrometheusRequest = read_json(&headers, body).await?;
    check(&request)?;
    // The URL is not checked yet, and may have a password.
    let action = if request.dry_run { "preview" } else { "add" };
    audit.begin(&format!("{action} source {name}, which reads Prometheus"), false).await?;
    Ok(Json(manager.add_prometheus(&name, request).await?))
}

fn check(request: &PrometheusRequest) -> Result<(), Problem> {
    let PrometheusRequest { metric, app_label, select, headers, ca, certificate, key, .. } = request;
    let texts = [("metric", metric), ("app_label", app_label), ("select", select)].map(|text| (text, TEXT_BYTES_MAX));
    let files = [("ca", ca), ("certificate", certificate), ("key", key)].map(|file| (file, CA_BYTES_MAX));
    for ((name, text), bytes_max) in texts.into_iter().chain(files) {
        if text.as_ref().is_some_and(|text| text.trim().is_empty() || text.len() > bytes_max) {
            return Err(Problem::bad_parameter(name, format!("must have 1 to {bytes_max} bytes")));
        }
    }
    if certificate.is_some() != key.is_some() {
        return Err(Problem::bad_parameter("key", "a client certificate and its key must be given together"));
    }
    let is_valid = |(name, value): (&String, &String)| {
        HeaderName::try_from(name).is_ok_and(|name| !OWN_HEADERS.contains(&name))
            && HeaderValue::try_from(value).is_ok()
            && (1..=HEADER_BYTES_MAX).contains(&value.len())
    };
    if headers.len() > HEADERS_MAX || !headers.iter().all(is_valid) {
        let why = format!(
            "must be at most {HEADERS_MAX} HTTP headers with values of 1 to {HEADER_BYTES_MAX} bytes in one line, and none that \
             describes the connection"
        );
        return Err(Problem::bad_parameter("headers", why));
    }
    Ok(())
}
