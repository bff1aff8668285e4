//! The routes that manage sources. No error and no audit record repeats a value that may be a credential.

mod prometheus;

use super::state::RETRY_AFTER;
use crate::admin::sources::{SourceAction, SourceError, SourceManager, TopicSharing};
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::routing::{get, post, put};
use axum::{Json, Router};
use hourmark_admin_api::{SourceChange, SourceRequest, SourceStatuses, SourcesResponse};
use hourmark_auth::check_name;
use hourmark_server::access::Audit;
use hourmark_server::http::{Endpoints, Problem, flag, read_json, read_parameters};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::OpenApi;

// The definitions of all sources are one entry of the metadata log, so each part has a limit.
const BROKERS_MAX: usize = 16;
const CA_BYTES_MAX: usize = 64 << 10;
const CREDENTIAL_BYTES_MAX: usize = 4096;
/// Kafka's limit for a topic name, which also suffices for a host name.
const NAME_BYTES_MAX: usize = 249;

type Manager = Arc<dyn SourceManager>;
pub(super) type Name = Result<Path<String>, PathRejection>;

/// The routes for sources.
pub fn source_endpoints(manager: Arc<dyn SourceManager>) -> Endpoints {
    let routes = Router::new()
        .route("/v1/cluster/sources", get(source_statuses))
        .route("/v1/sources", get(list_sources))
        .route("/v1/sources/{name}", put(add_source).delete(remove_source))
        .route("/v1/sources/{name}/prometheus", put(prometheus::add_prometheus_source))
        .route("/v1/sources/{name}/pause", post(pause_source))
        .route("/v1/sources/{name}/resume", post(resume_source))
        .with_state(manager);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(
    paths(source_statuses, list_sources, add_source, prometheus::add_prometheus_source, pause_source, resume_source, remove_source),
    tags((name = "sources", description = "Kafka topics and Prometheus servers that the cluster reads"))
)]
struct Api;

/// Returns the state and the lag of each source.
///
/// Unlike the other routes for sources, this one needs no admin key.
#[utoipa::path(get, path = "/v1/cluster/sources", tag = "sources", responses(
    (status = 200, description = "The sources, sorted by name", body = SourceStatuses)
))]
async fn source_statuses(State(manager): State<Manager>) -> Json<SourceStatuses> {
    Json(SourceStatuses { sources: manager.list().await.into_iter().map(|source| source.status).collect() })
}

/// Lists the sources with their settings and offsets, without their credentials.
#[utoipa::path(get, path = "/v1/sources", tag = "sources", responses(
    (status = 200, description = "The sources, sorted by name", body = SourcesResponse)
))]
async fn list_sources(State(manager): State<Manager>) -> Json<SourcesResponse> {
    Json(SourcesResponse { sources: manager.list().await })
}

#[derive(Debug, Deserialize)]
struct Addition {
    allow_same_topic: Option<String>,
}

/// Adds a source that reads a Kafka topic.
///
/// The node first connects to the brokers and looks the topic up. If the source exists with the same topic and field mapping, its
/// brokers and credentials are replaced, and it keeps its offsets.
#[utoipa::path(put, path = "/v1/sources/{name}", tag = "sources", request_body = SourceRequest,
    params(
        ("name" = String, Path, description = "The source's name"),
        ("allow_same_topic" = Option<bool>, Query, description = "Add the source although another one reads the topic with another field mapping. Each record then counts once for each source")
    ),
    responses(
        (status = 200, description = "The source was added or updated", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`source_exists`, `too_many_sources`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic cannot be read", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may or may not have been added", body = Problem, content_type = "application/problem+json")
    )
)]
async fn add_source(
    State(manager): State<Manager>,
    audit: Audit,
    path: Name,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    let shares_topic = flag("allow_same_topic", read_parameters::<Addition>(&uri)?.allow_same_topic.as_deref())?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    let what = format!("add source {name}: topic {} at {}", request.topic, request.brokers.join(","));
    audit.begin(&what, false).await?;
    let sharing = if shares_topic { TopicSharing::Allowed } else { TopicSharing::Rejected };
    Ok(Json(manager.add(&name, request, sharing).await?))
}

/// Pauses a source. It keeps its offsets.
#[utoipa::path(post, path = "/v1/sources/{name}/pause", tag = "sources",
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The source is paused", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may or may not be paused", body = Problem, content_type = "application/problem+json")
    )
)]
async fn pause_source(State(manager): State<Manager>, audit: Audit, path: Name) -> Result<Json<SourceChange>, Problem> {
    change(manager, audit, path, SourceAction::Pause).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Resumption {
    skip_missing: Option<String>,
    skip_to: Option<String>,
}

impl Resumption {
    fn action(&self) -> Result<SourceAction, Problem> {
        match (flag("skip_missing", self.skip_missing.as_deref())?, &self.skip_to) {
            (false, None) => Ok(SourceAction::Resume),
            (true, None) => Ok(SourceAction::ResumeSkippingMissing),
            (true, Some(_)) => Err(Problem::bad_parameter("skip_to", "cannot be combined with skip_missing")),
            (false, Some(position)) => {
                let action = position.split_once(':').and_then(|(partition, offset)| {
                    Some(SourceAction::ResumeAt { partition: partition.parse().ok()?, offset: offset.parse().ok()? })
                });
                action.ok_or_else(|| {
                    Problem::bad_parameter("skip_to", "must be a partition and an offset, such as 0:120")
                })
            }
        }
    }
}

/// Resumes a source that is paused or has stopped.
#[utoipa::path(post, path = "/v1/sources/{name}/resume", tag = "sources",
    params(
        ("name" = String, Path, description = "The source's name"),
        ("skip_missing" = Option<bool>, Query, description = "Where Kafka has deleted unread records, continue at the oldest record that it has"),
        ("skip_to" = Option<String>, Query, description = "A partition and an offset, such as `0:120`. The unread records of that partition before the offset never count")
    ),
    responses(
        (status = 200, description = "The source is resumed", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic has diverged, the offsets cannot be looked up, or the topic does not have the offset of `skip_to`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may or may not be resumed", body = Problem, content_type = "application/problem+json")
    )
)]
async fn resume_source(
    State(manager): State<Manager>,
    audit: Audit,
    path: Name,
    uri: Uri,
) -> Result<Json<SourceChange>, Problem> {
    let action = read_parameters::<Resumption>(&uri)?.action()?;
    change(manager, audit, path, action).await
}

/// Removes a source. The events that it has read stay.
#[utoipa::path(delete, path = "/v1/sources/{name}", tag = "sources",
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The source was removed", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may or may not have been removed", body = Problem, content_type = "application/problem+json")
    )
)]
async fn remove_source(
    State(manager): State<Manager>,
    audit: Audit,
    path: Name,
) -> Result<Json<SourceChange>, Problem> {
    change(manager, audit, path, SourceAction::Remove).await
}

async fn change(
    manager: Manager,
    audit: Audit,
    path: Name,
    action: SourceAction,
) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    let what = match action {
        SourceAction::Pause => format!("pause source {name}"),
        SourceAction::Resume => format!("resume source {name}"),
        SourceAction::ResumeSkippingMissing => format!("resume source {name}, skipping missing records"),
        SourceAction::ResumeAt { partition, offset } => {
            format!("resume source {name}, skipping to offset {offset} of partition {partition}")
        }
        SourceAction::Remove => format!("remove source {name}"),
    };
    audit.begin(&what, false).await?;
    manager.change(&name, action).await?;
    Ok(Json(SourceChange::default()))
}

pub(super) fn checked_name(path: Name) -> Result<String, Problem> {
    let Path(name) = path.map_err(|_| Problem::unreadable_path("name"))?;
    check_name(&name).map_err(|why| Problem::bad_parameter("name", why))?;
    Ok(name)
}

pub(super) fn check(request: &SourceRequest) -> Result<(), Problem> {
    if !(1..=BROKERS_MAX).contains(&request.brokers.len()) || !request.brokers.iter().all(|broker| is_address(broker)) {
        let why = format!("must be 1 to {BROKERS_MAX} addresses such as kafka-1:9092, without a scheme or a login");
        return Err(Problem::bad_parameter("brokers", why));
    }
    if !is_name(&request.topic, b"-_.") {
        let why = format!("must have 1 to {NAME_BYTES_MAX} letters, digits, hyphens, underscores or dots");
        return Err(Problem::bad_parameter("topic", why));
    }
    if request.ca.as_ref().is_some_and(|ca| ca.len() > CA_BYTES_MAX) {
        return Err(Problem::bad_parameter("ca", "is larger than 64 KiB: include only the CA of the brokers"));
    }
    // PLAIN separates the two with a zero byte.
    let is_valid = |text: &str| (1..=CREDENTIAL_BYTES_MAX).contains(&text.len()) && !text.contains('\0');
    if request.sasl.as_ref().is_some_and(|sasl| !is_valid(&sasl.username) || !is_valid(&sasl.password)) {
        let why = format!("needs a user name and a password of 1 to {CREDENTIAL_BYTES_MAX} bytes, without zero bytes");
        return Err(Problem::bad_parameter("sasl", why));
    }
    Ok(())
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(ipv6) => is_name(ipv6, b":."),
        None => is_name(host, b"-_."),
    };
    is_host && port.len() <= 5 && port.parse::<u16>().is_ok()
}

fn is_name(text: &str, punctuation: &[u8]) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

impl From<SourceError> for Problem {
    fn from(error: SourceError) -> Problem {
        let detail = error.to_string();
        match error {
            SourceError::InvalidFields(_) => Problem::bad_parameter("fields", detail),
            SourceError::Invalid(name, _) => Problem::bad_parameter(name, detail),
            SourceError::Prometheus(_) => Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "prometheus_failed", detail),
            SourceError::Unavailable(_) => Problem::unavailable(detail, RETRY_AFTER),
            SourceError::NotFound(_) => Problem::new(StatusCode::NOT_FOUND, "no_such_source", detail),
            SourceError::Exists(_) => Problem::new(StatusCode::CONFLICT, "source_exists", detail),
            SourceError::TooMany(_) => Problem::new(StatusCode::CONFLICT, "too_many_sources", detail),
            SourceError::Kafka(_) => Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "kafka_failed", detail),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn checked(broker: &str, topic: &str, password: &str) -> Result<(), String> {
        let sasl = json!({"mechanism": "SCRAM-SHA-256", "username": "alice", "password": password});
        let request: SourceRequest =
            serde_json::from_value(json!({"brokers": [broker], "topic": topic, "sasl": sasl})).unwrap();
        assert!(!format!("{:?}", request.sasl).contains("hunter2"));
        check(&request).map_err(|problem| format!("{problem:?}"))
    }

    #[test]
    fn skip_to_needs_a_partition_and_an_offset() {
        let action = |text: &str| Resumption { skip_missing: None, skip_to: Some(text.to_owned()) }.action().ok();
        assert_eq!(action("2:120"), Some(SourceAction::ResumeAt { partition: 2, offset: 120 }));
        assert_eq!(["120", "2:", "2:-1", "2:1:0"].map(action), [None; 4]);
    }

    #[test]
    fn invalid_requests_are_rejected_without_repeating_credentials() {
        for broker in ["kafka-1.example:9092", "10.0.0.1:9092", "[::1]:9092"] {
            assert_eq!(checked(broker, "a.b_c-1", "hunter2"), Ok(()));
        }
        for (broker, topic, password) in [
            ("alice:hunter2@kafka:9092", "t", "p"),
            ("SASL_SSL://kafka:9092", "t", "p"),
            ("kafka", "t", "p"),
            ("kafka:99999", "t", "p"),
            ("kafka:9092", "a b", "p"),
            ("kafka:9092", "t", "hunter2\0"),
            ("kafka:9092", "t", ""),
        ] {
            let error = checked(broker, topic, password).unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
