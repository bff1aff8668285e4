//! `GET /v1/cluster/producer-records`.

use crate::http::Endpoints;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::ProducerRecords;
use std::sync::Arc;
use utoipa::OpenApi;

type Report = Arc<dyn Fn() -> ProducerRecords + Send + Sync>;

/// The routes of this module.
pub fn record_endpoints(report: Report) -> Endpoints {
    let routes = Router::new().route("/v1/cluster/producer-records", get(producer_records)).with_state(report);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(producer_records))]
struct Api;

/// Returns this node's field mapping for Kafka producers, and counts their records.
#[utoipa::path(get, path = "/v1/cluster/producer-records", tag = "kafka", responses(
    (status = 200, description = "The mapping and the counts", body = ProducerRecords)
))]
async fn producer_records(State(report): State<Report>) -> Json<ProducerRecords> {
    Json(report())
}
