//! The routes that list, replay and discard the quarantined entries of this node's replicas.

use super::state::{Admin, number, unreadable};
use crate::admin::source::{Release, ReleaseError};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use cluster::PartitionId;
use hourmark_admin_api::{QuarantineResponse, ReleasedEntry};
use hourmark_server::access::Audit;
use hourmark_server::http::description::Binary;
use hourmark_server::http::{Problem, read_parameters};
use serde::Deserialize;
use std::fmt::Display;
use utoipa::IntoParams;

/// Limit for the quarantined entries of an answer.
const ENTRIES_MAX: usize = 1000;

type EntryPath = Result<Path<(String, String)>, PathRejection>;

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReplayParameters {
    /// With `true`, an entry is replayed even if it is unknown which of its events are retries. These then count twice.
    #[param(value_type = Option<bool>)]
    force: Option<String>,
}

/// A parameter such as `dry_run` must not be ignored by a route that drops events.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NoParameters {}

/// Lists the log entries that could not be aggregated.
#[utoipa::path(get, path = "/v1/quarantine", tag = "operation", responses(
    (status = 200, description = "The entries, sorted by partition and offset", body = QuarantineResponse),
    (status = 500, description = "`internal`: a replica cannot be read", body = Problem, content_type = "application/problem+json")
))]
pub async fn quarantine(State(admin): State<Admin>) -> Result<Json<QuarantineResponse>, Problem> {
    let entries = admin.source.quarantined(ENTRIES_MAX).await.map_err(unreadable)?;
    Ok(Json(QuarantineResponse { entries }))
}

/// Returns the bytes of a log entry that could not be aggregated.
#[utoipa::path(get, path = "/v1/quarantine/{partition}/{offset}", tag = "operation",
    params(
        ("partition" = u16, Path, description = "The partition"),
        ("offset" = u64, Path, description = "The entry's offset in the log")
    ),
    responses(
        (status = 200, description = "The stored bytes of the entry, for a bug report", body = Binary, content_type = "application/octet-stream"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`not_found`", body = Problem, content_type = "application/problem+json"),
        (status = 500, description = "`internal`: a replica cannot be read", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn quarantined_entry(State(admin): State<Admin>, path: EntryPath) -> Result<Response, Problem> {
    let (partition, offset) = place(path)?;
    let payload = admin.source.quarantined_payload(partition, offset).await.map_err(unreadable)?;
    let payload = payload.ok_or_else(|| not_found(partition, offset))?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], payload).into_response())
}

/// Replays a quarantined entry.
///
/// Its events count once, even if the request is repeated, and the entry leaves the quarantine. Erased and expired events do not return.
#[utoipa::path(post, path = "/v1/quarantine/{partition}/{offset}/replay", tag = "operation",
    params(
        ("partition" = u16, Path, description = "The partition"),
        ("offset" = u64, Path, description = "The entry's offset in the log"),
        ReplayParameters
    ),
    responses(
        (status = 200, description = "The events are counted, and the entry has left the quarantine", body = ReleasedEntry),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`not_found`: this node has no such entry, for example because it was already replayed", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`unreadable_entry`, `unknown_retries`, `replay_failed`: the entry stays quarantined", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the entry may or may not have been replayed", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn replay_entry(
    State(admin): State<Admin>,
    audit: Audit,
    path: EntryPath,
    uri: Uri,
) -> Result<Json<ReleasedEntry>, Problem> {
    let how = match read_parameters::<ReplayParameters>(&uri)?.force.as_deref() {
        None | Some("false") => Release::Replay,
        Some("true") => Release::ForcedReplay,
        Some(_) => return Err(Problem::bad_parameter("force", "must be true or false")),
    };
    release(&admin, &audit, path, how).await
}

/// Discards a quarantined entry.
///
/// Its events are lost permanently, and results no longer say that they lack them.
#[utoipa::path(delete, path = "/v1/quarantine/{partition}/{offset}", tag = "operation",
    params(
        ("partition" = u16, Path, description = "The partition"),
        ("offset" = u64, Path, description = "The entry's offset in the log")
    ),
    responses(
        (status = 200, description = "The entry has left the quarantine", body = ReleasedEntry),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`not_found`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the entry may or may not have been discarded", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn discard_entry(
    State(admin): State<Admin>,
    audit: Audit,
    path: EntryPath,
    uri: Uri,
) -> Result<Json<ReleasedEntry>, Problem> {
    read_parameters::<NoParameters>(&uri)?;
    release(&admin, &audit, path, Release::Discard).await
}

async fn release(admin: &Admin, audit: &Audit, path: EntryPath, how: Release) -> Result<Json<ReleasedEntry>, Problem> {
    let (partition, offset) = place(path)?;
    let verb = match how {
        Release::Replay => "replay",
        Release::ForcedReplay => "force the replay of",
        Release::Discard => "discard",
    };
    audit.begin(&format!("{verb} quarantined entry {offset} of partition {partition}"), false).await?;
    let replayed = admin.source.release(partition, offset, how).await?;
    Ok(Json(ReleasedEntry { replayed: replayed.ok_or_else(|| not_found(partition, offset))? }))
}

fn place(path: EntryPath) -> Result<(PartitionId, u64), Problem> {
    let Path((partition, offset)) = path.map_err(|_| Problem::unreadable_path("partition"))?;
    let place = number("partition", &partition)?.map(PartitionId).zip(number("offset", &offset)?);
    place.ok_or_else(|| not_found(partition, offset))
}

impl From<ReleaseError> for Problem {
    fn from(error: ReleaseError) -> Problem {
        let conflict = |code| Problem::new(StatusCode::CONFLICT, code, error.to_string());
        match error {
            ReleaseError::Unreadable(_) => conflict("unreadable_entry"),
            ReleaseError::UnknownRetries => conflict("unknown_retries"),
            ReleaseError::Failed => conflict("replay_failed"),
            ReleaseError::Command(error) => error.into(),
        }
    }
}

fn not_found(partition: impl Display, offset: impl Display) -> Problem {
    let detail = format!("this node has no quarantined entry at offset {offset} of partition {partition}");
    Problem::new(StatusCode::NOT_FOUND, "not_found", detail)
}
