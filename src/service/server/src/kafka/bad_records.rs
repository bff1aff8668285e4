//! `GET /v1/kafka/bad-records`. The records are raw data of any app, so the route requires an admin key.

use crate::api::{Access, Endpoint, Endpoints, Reply, Tag, Verb, boxed};
use axum::Json;
use hourmark_admin_api::{BadRecordResponse, BadRecordsResponse};
use hourmark_kafka::bad_records::BadRecords;
use hourmark_model::domain::EventTime;

pub(super) const ROUTES: &[Endpoint<(u64, BadRecords)>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/kafka/bad-records",
    access: Access::ADMIN,
    tag: Tag::Kafka,
    id: "list_bad_records",
    summary: "Lists bad Kafka records.",
    description: "Returns a sample of the records that this node has rejected recently. Each node has its own \
                  sample, which an erasure clears.",
    parameters: &[],
    payload: None,
    replies: &[Reply::json::<BadRecordsResponse>(200, "The sample")],
    handler: |state, _| boxed(list_bad_records(state)),
}];

/// The routes of this module. `node`: the ID of this node.
pub fn endpoints(node: u64, bad_records: BadRecords) -> Endpoints {
    Endpoints::new(&[ROUTES], (node, bad_records))
}

async fn list_bad_records((node, bad_records): (u64, BadRecords)) -> Json<BadRecordsResponse> {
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
