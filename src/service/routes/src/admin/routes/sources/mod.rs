//! The routes that manage sources. No error and no audit record repeats a value that may be a credential.

pub(super) mod prometheus;

use super::state::RETRY_AFTER;
use crate::admin::sources::{SourceAction, SourceError, SourceManager, TopicSharing};
use axum::Json;
use axum::http::StatusCode;
use hourmark_admin_api::{SourceChange, SourceRequest, SourceStatuses, SourcesResponse};
use hourmark_auth::{Permission, check_name};
use hourmark_server::access::Audit;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Parameter, PathValues, Payload, Purpose, Reply, Tag, Verb,
    boxed,
};
use hourmark_server::http::{Problem, read_json};
use std::sync::Arc;

// The definitions of all sources are one entry of the metadata log, so each part has a limit.
const BROKERS_MAX: usize = 16;
const CA_BYTES_MAX: usize = 64 << 10;
const CREDENTIAL_BYTES_MAX: usize = 4096;
/// Kafka's limit for a topic name, which also suffices for a host name.
const NAME_BYTES_MAX: usize = 249;

type Manager = Arc<dyn SourceManager>;
pub(super) const NAME: Parameter = Parameter::text("name", "The source's name").in_path();
const ALLOW_SAME_TOPIC: Parameter = Parameter::flag(
    "allow_same_topic",
    "Add the source although another one reads the topic with another field mapping. Each record then counts once \
     for each source",
);
const SKIP_MISSING: Parameter = Parameter::flag(
    "skip_missing",
    "Where Kafka has deleted unread records, continue at the oldest record that it has",
);
const SKIP_TO: Parameter = Parameter::text(
    "skip_to",
    "A partition and an offset, such as `0:120`. The unread records of that partition before the offset never count",
);

pub(super) const ROUTES: &[Endpoint<Manager>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/cluster/sources",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Sources,
        id: "source_statuses",
        summary: "Returns the state and the lag of each source.",
        description: "Unlike the other routes for sources, this one needs no admin key.",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<SourceStatuses>(200, "The sources, sorted by name")],
        handler: |manager, _| boxed(source_statuses(manager)),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/sources",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "list_sources",
        summary: "Lists the sources with their settings and offsets, without their credentials.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<SourcesResponse>(200, "The sources, sorted by name")],
        handler: |manager, _| boxed(list_sources(manager)),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/sources/{name}",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "add_source",
        summary: "Adds a source that reads a Kafka topic.",
        description: "The node first connects to the brokers and looks the topic up. If the source exists with the \
                      same topic and field mapping, its\n\
                      brokers and credentials are replaced, and it keeps its offsets.",
        parameters: &[NAME, ALLOW_SAME_TOPIC],
        payload: Some(Payload::json::<SourceRequest>()),
        replies: &[
            Reply::json::<SourceChange>(200, "The source was added or updated"),
            BAD_PARAMETER,
            Reply::problem(409, "`source_exists`, `too_many_sources`"),
            Reply::problem(422, "`kafka_failed`: the topic cannot be read"),
            Reply::problem(503, "`unavailable`: the source may or may not have been added"),
        ],
        handler: |manager, request| boxed(add_source(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/pause",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "pause_source",
        summary: "Pauses a source. It keeps its offsets.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<SourceChange>(200, "The source is paused"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(503, "`unavailable`: the source may or may not be paused"),
        ],
        handler: |manager, request| boxed(pause_source(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/resume",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "resume_source",
        summary: "Resumes a source that is paused or has stopped.",
        description: "",
        parameters: &[NAME, SKIP_MISSING, SKIP_TO],
        payload: None,
        replies: &[
            Reply::json::<SourceChange>(200, "The source is resumed"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(
                422,
                "`kafka_failed`: the topic has diverged, the offsets cannot be looked up, or the topic does not have \
                 the offset of `skip_to`",
            ),
            Reply::problem(503, "`unavailable`: the source may or may not be resumed"),
        ],
        handler: |manager, request| boxed(resume_source(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/sources/{name}",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "remove_source",
        summary: "Removes a source. The events that it has read stay.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<SourceChange>(200, "The source was removed"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(503, "`unavailable`: the source may or may not have been removed"),
        ],
        handler: |manager, request| boxed(remove_source(manager, request.into())),
    },
];

/// The routes for sources.
pub fn source_endpoints(manager: Arc<dyn SourceManager>) -> Endpoints {
    Endpoints::new(&[ROUTES, prometheus::ROUTES], manager)
}

async fn source_statuses(manager: Manager) -> Json<SourceStatuses> {
    Json(SourceStatuses { sources: manager.list().await.into_iter().map(|source| source.status).collect() })
}

async fn list_sources(manager: Manager) -> Json<SourcesResponse> {
    Json(SourcesResponse { sources: manager.list().await })
}

async fn add_source(
    manager: Manager,
    Incoming { audit, path, parameters, headers, body, .. }: Incoming,
) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    let shares_topic = parameters.read_known()?.flag(&ALLOW_SAME_TOPIC)?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    let what = format!("add source {name}: topic {} at {}", request.topic, request.brokers.join(","));
    audit.begin(&what, false).await?;
    let sharing = if shares_topic { TopicSharing::Allowed } else { TopicSharing::Rejected };
    Ok(Json(manager.add(&name, request, sharing).await?))
}

async fn pause_source(manager: Manager, Incoming { audit, path, .. }: Incoming) -> Result<Json<SourceChange>, Problem> {
    change(manager, audit, path, SourceAction::Pause).await
}

fn resumption(skips_missing: bool, skip_to: Option<&str>) -> Result<SourceAction, Problem> {
    match (skips_missing, skip_to) {
        (false, None) => Ok(SourceAction::Resume),
        (true, None) => Ok(SourceAction::ResumeSkippingMissing),
        (true, Some(_)) => Err(Problem::bad_parameter("skip_to", "cannot be combined with skip_missing")),
        (false, Some(position)) => {
            let action = position.split_once(':').and_then(|(partition, offset)| {
                Some(SourceAction::ResumeAt { partition: partition.parse().ok()?, offset: offset.parse().ok()? })
            });
            action.ok_or_else(|| Problem::bad_parameter("skip_to", "must be a partition and an offset, such as 0:120"))
        }
    }
}

async fn resume_source(
    manager: Manager,
    Incoming { audit, path, parameters, .. }: Incoming,
) -> Result<Json<SourceChange>, Problem> {
    let given = parameters.read()?;
    let action = resumption(given.flag(&SKIP_MISSING)?, given.get(&SKIP_TO))?;
    change(manager, audit, path, action).await
}

async fn remove_source(
    manager: Manager,
    Incoming { audit, path, .. }: Incoming,
) -> Result<Json<SourceChange>, Problem> {
    change(manager, audit, path, SourceAction::Remove).await
}

async fn change(
    manager: Manager,
    audit: Audit,
    path: PathValues,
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

pub(super) fn checked_name(path: PathValues) -> Result<String, Problem> {
    let name = path.get(&NAME)?;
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
        let action = |text: &str| resumption(false, Some(text)).ok();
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
