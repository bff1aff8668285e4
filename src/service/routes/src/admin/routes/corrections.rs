//! The routes that find and correct mistakes in what sources read.

use super::sources::{Name, check, checked_name};
use crate::admin::sources::SourceManager;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::{get, post};
use axum::{Json, Router};
use hourmark_admin_api::{SourceChange, SourcePreview, SourceRecords, SourceRequest};
use hourmark_server::access::Audit;
use hourmark_server::http::{Endpoints, Problem, read_json};
use std::sync::Arc;
use utoipa::OpenApi;

type Manager = State<Arc<dyn SourceManager>>;

/// The routes of this module.
pub fn correction_endpoints(manager: Arc<dyn SourceManager>) -> Endpoints {
    let routes = Router::new()
        .route("/v1/cluster/source-records", get(source_records))
        .route("/v1/sources/{name}/preview", post(preview_source))
        .route("/v1/sources/{name}/change-fields", post(change_fields))
        .route("/v1/sources/{name}/accept-loss", post(accept_loss))
        .route("/v1/sources/{name}/keep-offsets", post(keep_offsets))
        .with_state(manager);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(source_records, preview_source, change_fields, accept_loss, keep_offsets))]
struct Api;

/// Counts the records that each running source has discarded or read with a fallback.
#[utoipa::path(get, path = "/v1/cluster/source-records", tag = "sources", responses(
    (status = 200, description = "The counts", body = SourceRecords)
))]
async fn source_records(State(manager): Manager) -> Json<SourceRecords> {
    Json(manager.records().await)
}

/// Shows how a source would read a few records. Changes nothing.
#[utoipa::path(post, path = "/v1/sources/{name}/preview", tag = "sources", request_body = SourceRequest,
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The preview", body = SourcePreview),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic cannot be read", body = Problem, content_type = "application/problem+json")
    )
)]
async fn preview_source(
    State(manager): Manager,
    path: Name,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SourcePreview>, Problem> {
    checked_name(path)?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    Ok(Json(manager.preview(request).await?))
}

/// Changes the field mapping of a source, and continues at its offsets.
#[utoipa::path(post, path = "/v1/sources/{name}/change-fields", tag = "sources", request_body = SourceRequest,
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The source runs with the new mapping", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`source_exists`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic cannot be read", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may be paused; repeat the request", body = Problem, content_type = "application/problem+json")
    )
)]
async fn change_fields(
    State(manager): Manager,
    audit: Audit,
    path: Name,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    let request: SourceRequest = read_json(&headers, body).await?;
    check(&request)?;
    audit.begin(&format!("change the fields of source {name} at {}", request.brokers.join(",")), false).await?;
    manager.change_fields(&name, request).await?;
    Ok(Json(SourceChange::default()))
}

/// Resumes a source after an unclean leader election or the recreation of its topic.
#[utoipa::path(post, path = "/v1/sources/{name}/accept-loss", tag = "sources",
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The source continues at the first records that it has not read", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic cannot be read", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may be paused; repeat the request", body = Problem, content_type = "application/problem+json")
    )
)]
async fn accept_loss(State(manager): Manager, audit: Audit, path: Name) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("resume source {name}, accepting that Kafka has lost records"), false).await?;
    manager.accept_loss(&name).await?;
    Ok(Json(SourceChange::default()))
}

/// Resumes a source at its stored offsets, after Kafka has reported a divergence although it has lost no record.
#[utoipa::path(post, path = "/v1/sources/{name}/keep-offsets", tag = "sources",
    params(("name" = String, Path, description = "The source's name")),
    responses(
        (status = 200, description = "The source continues at its stored offsets", body = SourceChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_source`", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "`kafka_failed`: the topic cannot be read", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the source may be paused; repeat the request", body = Problem, content_type = "application/problem+json")
    )
)]
async fn keep_offsets(State(manager): Manager, audit: Audit, path: Name) -> Result<Json<SourceChange>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("resume source {name} at its offsets, despite a divergence"), false).await?;
    manager.keep_offsets(&name).await?;
    Ok(Json(SourceChange::default()))
}
