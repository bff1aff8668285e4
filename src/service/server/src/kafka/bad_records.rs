//! `GET /v1/kafka/bad-records`. The records are raw data of any app, so the route requires an admin key.

use crate::http::Endpoints;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::{BadRecordResponse, BadRecordsResponse};
use hourmark_kafka::bad_records::BadRecords;
use hourmark_model::domain::EventTime;
use utoipa::OpenApi;

/// The routes of this module. `node`: the ID of this node.
pub fn endpoints(node: u64, bad_records: BadRecords) -> Endpoints {
    let routes = Router::new().route("/v1/kafka/bad-records", get(list_bad_records)).with_state((node, bad_records));
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(list_bad_records), tags((name = "kafka", description = "Records from Kafka producers and topics")))]
struct Api;

/// Lists bad Kafka records.
///
/// Returns a sample of the records that this node has rejected recently. Each node has its own sample, which an erasure clears.
#[utoipa::path(get, path = "/v1/kafka/bad-records", tag = "kafka", responses(
    (status = 200, description = "The sample", body = BadRecordsResponse)
))]
async fn list_bad_records(State((node, bad_records)): State<(u64, BadRecords)>) -> Json<BadRecordsResponse> {
    let records = bad_records.list().into_iter().map(|record| BadRecordResponse {
        seen_at: EventTime(record.seen_ms).to_string(),
        topic: record.topic,
        partition: record.partition,
        offset: record.offset,
        code: record.reason.to_owned(),
        message: record.message,
        value: String::from_utf8_lossy(&record.value).into_owned(),
    });
    Json(BadRecordsResponse { node, records: records.collect() })
}
