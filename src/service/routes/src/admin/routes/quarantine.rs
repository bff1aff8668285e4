//! The routes that list, replay and discard the quarantined entries of this node's replicas.

use super::state::{Admin, number, unreadable};
use crate::admin::source::{Release, ReleaseError};
use axum::Json;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::PartitionId;
use hourmark_admin_api::{QuarantineResponse, ReleasedEntry};
use hourmark_server::access::Audit;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Binary, Content, Endpoint, Incoming, Parameter, PathValues, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::Problem;
use std::fmt::Display;

/// Limit for the quarantined entries of an answer.
const ENTRIES_MAX: usize = 1000;

const PARTITION: Parameter = Parameter::int32("partition", "The partition").in_path();
const OFFSET: Parameter = Parameter::number("offset", "The entry's offset in the log").with_format("int64").in_path();
const FORCE: Parameter = Parameter::flag(
    "force",
    "With `true`, an entry is replayed even if it is unknown which of its events are retries. These then count twice.",
);

pub(super) const ROUTES: &[Endpoint<Admin>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/quarantine",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "quarantine",
        summary: "Lists the log entries that could not be aggregated.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::json::<QuarantineResponse>(200, "The entries, sorted by partition and offset"),
            Reply::problem(500, "`internal`: a replica cannot be read"),
        ],
        handler: |admin, _| boxed(quarantine(admin)),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/quarantine/{partition}/{offset}",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "quarantined_entry",
        summary: "Returns the bytes of a log entry that could not be aggregated.",
        description: "",
        parameters: &[PARTITION, OFFSET],
        payload: None,
        replies: &[
            Reply::new(
                200,
                "The stored bytes of the entry, for a bug report",
                &[Content::of::<Binary>("application/octet-stream")],
            ),
            BAD_PARAMETER,
            Reply::problem(404, "`not_found`"),
            Reply::problem(500, "`internal`: a replica cannot be read"),
        ],
        handler: |admin, request| boxed(quarantined_entry(admin, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/quarantine/{partition}/{offset}/replay",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "replay_entry",
        summary: "Replays a quarantined entry.",
        description: "Its events count once, even if the request is repeated, and the entry leaves the quarantine. \
                      Erased and expired events do not return.",
        parameters: &[PARTITION, OFFSET, FORCE],
        payload: None,
        replies: &[
            Reply::json::<ReleasedEntry>(200, "The events are counted, and the entry has left the quarantine"),
            BAD_PARAMETER,
            Reply::problem(
                404,
                "`not_found`: this node has no such entry, for example because it was already replayed",
            ),
            Reply::problem(409, "`unreadable_entry`, `unknown_retries`, `replay_failed`: the entry stays quarantined"),
            Reply::problem(503, "`unavailable`: the entry may or may not have been replayed"),
        ],
        handler: |admin, request| boxed(replay_entry(admin, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/quarantine/{partition}/{offset}",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "discard_entry",
        summary: "Discards a quarantined entry.",
        description: "Its events are lost permanently, and results no longer say that they lack them.",
        parameters: &[PARTITION, OFFSET],
        payload: None,
        replies: &[
            Reply::json::<ReleasedEntry>(200, "The entry has left the quarantine"),
            BAD_PARAMETER,
            Reply::problem(404, "`not_found`"),
            Reply::problem(503, "`unavailable`: the entry may or may not have been discarded"),
        ],
        handler: |admin, request| boxed(discard_entry(admin, request.into())),
    },
];

async fn quarantine(admin: Admin) -> Result<Json<QuarantineResponse>, Problem> {
    let entries = admin.source.quarantined(ENTRIES_MAX).await.map_err(unreadable)?;
    Ok(Json(QuarantineResponse { entries }))
}

async fn quarantined_entry(admin: Admin, Incoming { path, .. }: Incoming) -> Result<Response, Problem> {
    let (partition, offset) = place(path)?;
    let payload = admin.source.quarantined_payload(partition, offset).await.map_err(unreadable)?;
    let payload = payload.ok_or_else(|| not_found(partition, offset))?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], payload).into_response())
}

async fn replay_entry(
    admin: Admin,
    Incoming { audit, path, parameters, .. }: Incoming,
) -> Result<Json<ReleasedEntry>, Problem> {
    let how = match parameters.read()?.get(&FORCE) {
        None | Some("false") => Release::Replay,
        Some("true") => Release::ForcedReplay,
        Some(_) => return Err(Problem::bad_parameter("force", "must be true or false")),
    };
    release(&admin, &audit, path, how).await
}

async fn discard_entry(
    admin: Admin,
    Incoming { audit, path, parameters, .. }: Incoming,
) -> Result<Json<ReleasedEntry>, Problem> {
    // A parameter such as `dry_run` must not be ignored by a route that drops events.
    parameters.read()?;
    release(&admin, &audit, path, Release::Discard).await
}

async fn release(admin: &Admin, audit: &Audit, path: PathValues, how: Release) -> Result<Json<ReleasedEntry>, Problem> {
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

fn place(path: PathValues) -> Result<(PartitionId, u64), Problem> {
    let (partition, offset) = (path.get(&PARTITION)?, path.get(&OFFSET)?);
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
