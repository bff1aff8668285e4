//! `GET /v1/cluster/producer-records`.

use crate::api::{Access, Endpoint, Endpoints, Purpose, Reply, Tag, Verb, boxed};
use axum::Json;
use hourmark_admin_api::ProducerRecords;
use hourmark_auth::Permission;
use std::sync::Arc;

type Report = Arc<dyn Fn() -> ProducerRecords + Send + Sync>;

pub(super) const ROUTES: &[Endpoint<Report>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/cluster/producer-records",
    access: Access::all_apps(Permission::Read).with(Purpose::Status),
    tag: Tag::Kafka,
    id: "producer_records",
    summary: "Returns this node's field mapping for Kafka producers, and counts their records.",
    description: "",
    parameters: &[],
    payload: None,
    replies: &[Reply::json::<ProducerRecords>(200, "The mapping and the counts")],
    handler: |report, _| boxed(producer_records(report)),
}];

/// The routes of this module.
pub fn record_endpoints(report: Report) -> Endpoints {
    Endpoints::new(&[ROUTES], report)
}

async fn producer_records(report: Report) -> Json<ProducerRecords> {
    Json(report())
}
