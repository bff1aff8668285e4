//! The routes that find and correct mistakes in what sources read.

use super::sources::{NAME, check, checked_name};
use crate::admin::sources::SourceManager;
use axum::Json;
use hourmark_admin_api::{SourceChange, SourcePreview, SourceRecords, SourceRequest};
use hourmark_auth::Permission;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Payload, Purpose, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, read_json};
use std::sync::Arc;

type Manager = Arc<dyn SourceManager>;

pub(super) const ROUTES: &[Endpoint<Manager>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/cluster/source-records",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Sources,
        id: "source_records",
        summary: "Counts the records that each running source has discarded or read with a fallback.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<SourceRecords>(200, "The counts")],
        handler: |manager, _| boxed(source_records(manager)),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/preview",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "preview_source",
        summary: "Shows how a source would read a few records. Changes nothing.",
        description: "",
        parameters: &[NAME],
        payload: Some(Payload::json::<SourceRequest>()),
        replies: &[
            Reply::json::<SourcePreview>(200, "The preview"),
            BAD_PARAMETER,
            Reply::problem(422, "`kafka_failed`: the topic cannot be read"),
        ],
        handler: |manager, request| boxed(preview_source(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/change-fields",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "change_fields",
        summary: "Changes the field mapping of a source, and continues at its offsets.",
        description: "",
        parameters: &[NAME],
        payload: Some(Payload::json::<SourceRequest>()),
        replies: &[
            Reply::json::<SourceChange>(200, "The source runs with the new mapping"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(409, "`source_exists`"),
            Reply::problem(422, "`kafka_failed`: the topic cannot be read"),
            Reply::problem(503, "`unavailable`: the source may be paused; repeat the request"),
        ],
        handler: |manager, request| boxed(change_fields(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/accept-loss",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "accept_loss",
        summary: "Resumes a source after an unclean leader election or the recreation of its topic.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<SourceChange>(200, "The source continues at the first records that it has not read"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(422, "`kafka_failed`: the topic cannot be read"),
            Reply::problem(503, "`unavailable`: the source may be paused; repeat the request"),
        ],
        handler: |manager, request| boxed(accept_loss(manager, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/sources/{name}/keep-offsets",
        access: Access::ADMIN,
        tag: Tag::Sources,
        id: "keep_offsets",
        summary: "Resumes a source at its stored offsets, after Kafka has reported a divergence although it has lost \
                  no record.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<SourceChange>(200, "The source continues at its stored offsets"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_source`"),
            Reply::problem(422, "`kafka_failed`: the topic cannot be read"),
            Reply::problem(503, "`unavailable`: the source may be paused; repeat the request"),
        ],
        handler: |manager, request| boxed(keep_offsets(manager, request.into())),
    },
];

/// The routes of this module.
pub fn correction_endpoints(manager: Arc<dyn SourceManager>) -> Endpoints {
    Endpoints::new(&[ROUTES], manager)
}

async fn source_records(manager: Manager) -> Json<SourceRecords> {
    Json(manager.records().await)
}

async fn preview_source(
    manager: Manager,
    Incoming { path, headers, body, .. }: Incoming,
) -> Result<Json<SourcePreview>, Problem> {
    checked_name(path)?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    Ok(Json(manager.preview(request).await?))
}

async fn change_fields(
    manager: Manager,
    Incoming { audit, path, headers, body, .. }: Incoming,
) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    audit.begin(&format!("change the fields of source {name} at {}", request.brokers.join(",")), false).await?;
    manager.change_fields(&name, request).await?;
    Ok(Json(SourceChange::default()))
}

async fn accept_loss(manager: Manager, Incoming { audit, path, .. }: Incoming) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("resume source {name}, accepting that Kafka has lost records"), false).await?;
    manager.accept_loss(&name).await?;
    Ok(Json(SourceChange::default()))
}

async fn keep_offsets(manager: Manager, Incoming { audit, path, .. }: Incoming) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("resume source {name} at its offsets, despite a divergence"), false).await?;
    manager.keep_offsets(&name).await?;
    Ok(Json(SourceChange::default()))
}
