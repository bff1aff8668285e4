//! The routes that `hourmark backup` and `hourmark restore` call. [`hourmark_backup::protocol`] defines their bodies.
//!
//! A handler writes its audit record before the call. That also brings this node's metadata up to date, so a backup has no API key that
//! was removed before it, and a restore does not build on outdated keys or settings.

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::PartitionId;
use hourmark_backup::cluster::{ClusterError, Destination, Export, Plan, Source};
use hourmark_backup::protocol;
use hourmark_model::domain::format_bytes;
use hourmark_model::format::RestoreStep;
use hourmark_server::api::{
    self, Access, Binary, Content, Endpoint, Endpoints, Incoming, Payload, Purpose, Reply, Row, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, Uncompressed};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// More than the largest entry of a log.
const LARGE_BODY_BYTES_MAX: usize = 16 << 20;
/// Also has room for incidents, which a cluster limits to 32 MiB.
const BEGIN_BODY_BYTES_MAX: usize = LARGE_BODY_BYTES_MAX + (32 << 20);
/// For requests that consist of a few numbers.
const SMALL_BODY_BYTES_MAX: usize = 1 << 10;

const RETRY_AFTER: Duration = Duration::from_secs(1);

const BINARY: &[Content] = &[Content::of::<Binary>("application/octet-stream")];

const BACKUP_ROUTES: &[Endpoint<Arc<dyn Source>>] = &[
    Endpoint {
        verb: Verb::Post,
        path: protocol::OPEN,
        access: Access::ADMIN,
        tag: Tag::Backup,
        id: "open_backup_exports",
        summary: "Opens an export of each partition, or of one.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[Reply::new(200, "The exports", BINARY), Reply::problem(409, "`conflict`")],
        handler: |source, request| boxed(open_backup_exports(source, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::UNCHANGED,
        access: Access::ADMIN.with(Purpose::Transfer),
        tag: Tag::Backup,
        id: "skip_unchanged_periods",
        summary: "Leaves the days and hours that an earlier backup has out of an export.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[
            Reply::new(200, "The checksums", BINARY),
            Reply::problem(409, "`conflict`"),
            Reply::problem(410, "`export_lost`"),
        ],
        handler: |source, request| boxed(skip_unchanged_periods(source, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::PAGE,
        access: Access::ADMIN.with(Purpose::Transfer),
        tag: Tag::Backup,
        id: "read_backup_page",
        summary: "Returns a page of an export.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[
            Reply::new(200, "The page", BINARY),
            Reply::problem(409, "`conflict`"),
            Reply::problem(410, "`export_lost`"),
        ],
        handler: |source, request| boxed(read_backup_page(source, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::METADATA,
        access: Access::ADMIN,
        tag: Tag::Backup,
        id: "read_backup_metadata",
        summary: "Returns the settings, the hashes of the API keys, and the sources without their passwords.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[Reply::new(200, "The metadata", BINARY), Reply::problem(409, "`conflict`")],
        handler: |source, request| boxed(read_backup_metadata(source, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::COMPLETE,
        access: Access::ADMIN,
        tag: Tag::Backup,
        id: "complete_backup",
        summary: "Reports that a backup is complete, for the metric of the last success.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[Reply::new(200, "The time was stored", BINARY), Reply::problem(409, "`conflict`")],
        handler: |source, request| boxed(complete_backup(source, request.into())),
    },
];

const RESTORE_ROUTES: &[Endpoint<Arc<dyn Destination>>] = &[
    Endpoint {
        verb: Verb::Post,
        path: protocol::BEGIN,
        access: Access::ADMIN,
        tag: Tag::Backup,
        id: "begin_restore",
        summary: "Begins or continues a restore into an empty cluster.",
        description: "The cluster rejects writes and queries until the restore is finished.",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[
            Reply::new(200, "How far each partition has been restored", BINARY),
            Reply::problem(409, "`conflict`"),
        ],
        handler: |destination, request| boxed(begin_restore(destination, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::ADD,
        access: Access::ADMIN.with(Purpose::Transfer),
        tag: Tag::Backup,
        id: "add_restore_records",
        summary: "Adds records of a backup to a partition.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[
            Reply::new(200, "How far the partition has been restored", BINARY),
            Reply::problem(409, "`conflict`"),
        ],
        handler: |destination, request| boxed(add_restore_records(destination, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: protocol::FINISH,
        access: Access::ADMIN,
        tag: Tag::Backup,
        id: "finish_restore",
        summary: "Finishes a restore, if the cluster has all records of the backup.",
        description: "",
        parameters: &[],
        payload: Some(Payload { description: "", contents: BINARY }),
        replies: &[
            Reply::new(200, "The cluster accepts writes and queries", BINARY),
            Reply::problem(409, "`conflict`"),
        ],
        handler: |destination, request| boxed(finish_restore(destination, request.into())),
    },
];

/// The routes of this module.
pub fn endpoints(source: Arc<dyn Source>, destination: Arc<dyn Destination>) -> Endpoints {
    Endpoints::new(&[BACKUP_ROUTES], source).and(Endpoints::new(&[RESTORE_ROUTES], destination))
}

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    [api::rows(&[BACKUP_ROUTES]), api::rows(&[RESTORE_ROUTES])].concat()
}

async fn open_backup_exports(
    source: Arc<dyn Source>,
    Incoming { audit, parameters, body, .. }: Incoming,
) -> Result<Response, Problem> {
    let partition: Option<PartitionId> = read(body, SMALL_BODY_BYTES_MAX).await?;
    if parameters.uri.path_and_query().is_none_or(|path| path != protocol::OPEN_CHUNKS) {
        return Err(to_problem(protocol::outdated_command()));
    }
    let what = partition.map_or_else(|| "all partitions".to_owned(), |partition| format!("partition {partition}"));
    audit.begin(&format!("back up {what}"), false).await?;
    respond(source.open(partition).await)
}

async fn skip_unchanged_periods(source: Arc<dyn Source>, Incoming { body, .. }: Incoming) -> Result<Response, Problem> {
    let (export, earlier): (Export, Vec<_>) = read(body, LARGE_BODY_BYTES_MAX).await?;
    respond(source.skip_unchanged(export, &earlier).await)
}

async fn read_backup_page(source: Arc<dyn Source>, Incoming { body, .. }: Incoming) -> Result<Response, Problem> {
    let (export, number): (Export, u64) = read(body, SMALL_BODY_BYTES_MAX).await?;
    respond(source.page(export, number).await)
}

async fn read_backup_metadata(
    source: Arc<dyn Source>,
    Incoming { audit, parameters, body, .. }: Incoming,
) -> Result<Response, Problem> {
    read::<()>(body, SMALL_BODY_BYTES_MAX).await?;
    audit.begin("back up settings, API keys and sources", false).await?;
    if parameters.uri.path_and_query().is_some_and(|path| path == protocol::METADATA_AND_INCIDENTS) {
        let (metadata, incidents) = source.metadata_and_incidents().await.map_err(to_problem)?;
        return Ok(to_response(protocol::encode_with_incidents(&metadata, &incidents)));
    }
    respond(source.metadata().await)
}

async fn complete_backup(source: Arc<dyn Source>, Incoming { audit, body, .. }: Incoming) -> Result<Response, Problem> {
    let began_ms: u64 = read(body, SMALL_BODY_BYTES_MAX).await?;
    audit.begin("complete a backup", false).await?;
    respond(source.complete(began_ms).await)
}

async fn begin_restore(
    destination: Arc<dyn Destination>,
    Incoming { audit, body, .. }: Incoming,
) -> Result<Response, Problem> {
    let body = read_bytes(body, BEGIN_BODY_BYTES_MAX).await?;
    let (plan, incidents) = protocol::decode_with_incidents::<Plan>(&body).map_err(to_problem)?;
    audit.begin(&format!("begin to restore a backup of cluster {}", plan.metadata.cluster_id), false).await?;
    respond(destination.begin(&plan, &incidents).await)
}

async fn add_restore_records(
    destination: Arc<dyn Destination>,
    Incoming { body, .. }: Incoming,
) -> Result<Response, Problem> {
    let (partition, step): (PartitionId, RestoreStep) = read(body, LARGE_BODY_BYTES_MAX).await?;
    respond(destination.add(partition, step).await)
}

async fn finish_restore(
    destination: Arc<dyn Destination>,
    Incoming { audit, body, .. }: Incoming,
) -> Result<Response, Problem> {
    let plan: Plan = read(body, LARGE_BODY_BYTES_MAX).await?;
    audit.begin(&format!("finish restoring a backup of cluster {}", plan.metadata.cluster_id), false).await?;
    respond(destination.finish(&plan).await)
}

async fn read<T: DeserializeOwned>(body: Body, bytes_max: usize) -> Result<T, Problem> {
    protocol::decode(&read_bytes(body, bytes_max).await?).map_err(to_problem)
}

async fn read_bytes(body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    axum::body::to_bytes(body, bytes_max).await.map_err(|_| {
        Problem::bad_parameter("body", format!("is incomplete, or larger than {}", format_bytes(bytes_max)))
    })
}

fn respond<T: Serialize>(result: Result<T, ClusterError>) -> Result<Response, Problem> {
    Ok(to_response(protocol::encode(&result.map_err(to_problem)?)))
}

fn to_response(body: Bytes) -> Response {
    // Compressing a whole cluster's data would take CPU time from writes.
    ([(header::CONTENT_TYPE, protocol::MEDIA_TYPE)], Extension(Uncompressed), body).into_response()
}

fn to_problem(error: ClusterError) -> Problem {
    match error {
        ClusterError::Unavailable(detail) => Problem::unavailable(detail, RETRY_AFTER),
        ClusterError::ExportLost(detail) => Problem::new(StatusCode::GONE, "export_lost", detail),
        ClusterError::Rejected(detail) => Problem::new(StatusCode::CONFLICT, "conflict", detail),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use axum::http::Request;
    use hourmark_backup::protocol::{Http, Remote};
    use hourmark_server_testing::send;

    /// A cluster that fails every call.
    struct Failing(ClusterError);

    #[async_trait]
    impl Http for Failing {
        async fn post(&self, _: &'static str, _: Bytes) -> Result<Bytes, ClusterError> {
            Err(self.0.clone())
        }
    }

    async fn problem(error: ClusterError, path: &str, body: Bytes) -> (u16, String) {
        let cluster = Arc::new(Remote(Box::new(Failing(error))));
        let endpoints = endpoints(cluster.clone(), cluster);
        let route = path.split_once('?').map_or(path, |(route, _)| route);
        assert!(endpoints.rows.iter().any(|row| row.path == route), "{path} is not described");
        send(&endpoints.routes, Request::post(path).body(Body::from(body)).unwrap()).await.refusal()
    }

    #[tokio::test]
    async fn each_error_of_the_cluster_has_its_own_status() {
        for (error, status, code) in [
            (ClusterError::Unavailable(String::new()), 503, "unavailable"),
            (ClusterError::ExportLost(String::new()), 410, "export_lost"),
            (ClusterError::Rejected(String::new()), 409, "conflict"),
        ] {
            assert_eq!(problem(error, protocol::METADATA, protocol::encode(&())).await, (status, code.to_owned()));
        }
    }

    #[tokio::test]
    async fn a_command_that_cannot_read_chunks_gets_no_export() {
        let (reached, all) = (ClusterError::Unavailable(String::new()), protocol::encode(&None::<PartitionId>));
        assert_eq!(problem(reached.clone(), protocol::OPEN, all.clone()).await.0, 409);
        assert_eq!(problem(reached, protocol::OPEN_CHUNKS, all).await.0, 503);
    }

    #[tokio::test]
    async fn an_invalid_or_oversized_body_does_not_reach_the_cluster() {
        use protocol::{ADD, BEGIN, COMPLETE, FINISH, METADATA, OPEN, PAGE};
        let reached = ClusterError::Unavailable(String::new());
        for path in [OPEN, PAGE, METADATA, COMPLETE, BEGIN, ADD, FINISH] {
            assert_eq!(problem(reached.clone(), path, Bytes::from_static(b"{}")).await.0, 409, "{path}");
        }
        assert_eq!(problem(reached, PAGE, vec![0; SMALL_BODY_BYTES_MAX + 1].into()).await.0, 400);
    }
}
