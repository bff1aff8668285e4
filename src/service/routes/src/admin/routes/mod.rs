//! The routes for operators.

mod availability;
mod commands;
pub mod corrections;
pub mod erase;
mod metrics;
mod nodes;
pub mod otlp;
mod quarantine;
mod replication;
mod settings;
pub mod sources;
pub mod starting;
pub mod startup;
mod state;
pub mod templates;

use super::source::{Progress, Source};
use axum::Json;
use axum::http::StatusCode;
use cluster::{NodeId, PartitionStatus};
use futures::future::join_all;
use hourmark_admin_api::{ClusterResponse, DigestResponse, NodeResponse, PartitionResponse};
use hourmark_auth::Permission;
use hourmark_metrics::Metrics;
use hourmark_server::api::{
    self, Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Parameter, Purpose, Reply, Requirement, Row, Tag, Verb,
    boxed,
};
use hourmark_server::http::Problem;
use serde::Serialize;
use state::{Admin, RETRY_AFTER, number, unreadable};
use std::sync::Arc;
use utoipa::ToSchema;

const CHECK: Parameter = Parameter::text(
    "check",
    "Also read the replicas' files. `new` starts a check, and the number of a running check waits up to a second for \
     its result.",
)
.matching("^(new|[0-9]+)$");

const ROUTES: &[Endpoint<Admin>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/healthz",
        access: Access::new(Requirement::Nothing).with(Purpose::Status),
        tag: Tag::Operation,
        id: "health",
        summary: "Checks whether the process is running.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<StateResponse>(200, "The process is running")],
        handler: |_, _| boxed(health()),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/readyz",
        access: Access::new(Requirement::AnyKey).with(Purpose::Probe),
        tag: Tag::Operation,
        id: "readiness",
        summary: "Checks whether this node can serve reads and writes.",
        description: "This route needs neither an API key nor TLS, but it gives the reason only to requests that \
                      meet the node's usual\n\
                      requirements.",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::json::<StateResponse>(200, "The node is ready"),
            Reply::problem(503, "`not_ready`, with the reason"),
        ],
        handler: |admin, _| boxed(readiness(admin)),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/cluster",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Operation,
        id: "cluster",
        summary: "Returns the state of the cluster, as seen by this node.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<ClusterResponse>(200, "Nodes, partitions and settings")],
        handler: |admin, _| boxed(cluster(admin)),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/digest",
        access: Access::all_apps(Permission::Read),
        tag: Tag::Operation,
        id: "digest",
        summary: "Returns the digests of this node's replicas.",
        description: "Replicas with the same consumed offset must have the same digest.",
        parameters: &[CHECK],
        payload: None,
        replies: &[
            Reply::json::<DigestResponse>(200, "The digests, sorted by partition"),
            BAD_PARAMETER,
            Reply::problem(500, "`internal`: a replica cannot be read"),
        ],
        handler: |admin, request| boxed(digest(admin, request.into())),
    },
];

const TABLES: &[&[Endpoint<Admin>]] =
    &[ROUTES, availability::ROUTES, metrics::ROUTES, replication::ROUTES, quarantine::ROUTES, nodes::ROUTES];

/// All routes of this module.
pub fn endpoints(source: Arc<dyn Source>, metrics: Metrics) -> Endpoints {
    Endpoints::new(TABLES, Admin { source, metrics })
}

/// Returns the rows of the routes of this module and its submodules.
pub(super) fn rows() -> Vec<&'static Row> {
    [
        api::rows(TABLES),
        api::rows(&[startup::ROUTES]),
        api::rows(&[erase::ROUTES]),
        api::rows(&[settings::ROUTES]),
        api::rows(&[otlp::ROUTES]),
        api::rows(&[templates::ROUTES]),
        api::rows(&[sources::ROUTES, sources::prometheus::ROUTES, corrections::ROUTES]),
    ]
    .concat()
}

/// The result of a health or readiness check.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = StateAnswer)]
struct StateResponse {
    /// `ok` or `ready`.
    #[schema(example = "ok")]
    status: &'static str,
}

async fn health() -> Json<StateResponse> {
    Json(StateResponse { status: "ok" })
}

async fn readiness(admin: Admin) -> Result<Json<StateResponse>, Problem> {
    probe_response(admin.source.ready())
}

fn probe_response(result: Result<(), String>) -> Result<Json<StateResponse>, Problem> {
    match result {
        Ok(()) => Ok(Json(StateResponse { status: "ready" })),
        Err(reason) => Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", reason).retry_after(RETRY_AFTER)),
    }
}

async fn cluster(admin: Admin) -> Json<ClusterResponse> {
    let status = admin.source.status();
    let progress = join_all(status.partitions.iter().map(|partition| admin.source.progress(partition.id))).await;
    let partitions = status.partitions.into_iter().zip(progress).map(|(status, progress)| partition(status, progress));
    let nodes = status.nodes.into_iter().map(|node| NodeResponse {
        id: node.id.0,
        name: node.name,
        http_addr: node.http_address,
        cluster_addr: node.cluster_address,
        alive: node.alive,
        standing: node.standing.into(),
        feature_level: node.build.as_ref().map(|build| build.feature_level),
        version: node.build.map(|build| build.version),
    });
    Json(ClusterResponse {
        cluster_id: status.cluster_id.to_string(),
        node_id: status.node.0,
        feature_level: Some(status.feature_level),
        nodes: nodes.collect(),
        partitions: partitions.collect(),
        settings: admin.source.settings(),
        disk_used_bytes: admin.source.disk_used_bytes().await,
        security: admin.source.security(),
        notice: admin.source.notice(),
    })
}

fn partition(status: PartitionStatus, progress: Option<Progress>) -> PartitionResponse {
    let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
    PartitionResponse {
        id: status.id.0,
        leader: status.leader.map(|node| node.0),
        replicas: ids(status.replicas),
        voters: ids(status.voters),
        learners: ids(status.learners),
        term: status.term.0,
        commit_offset: status.commit_offset.map(|offset| offset.0),
        applied_offset: status.applied_offset.map(|offset| offset.0),
        consumed_offset: progress.and_then(|progress| progress.consumed_offset),
        lag_events: progress.map(|progress| progress.lag_events),
        log_bytes: status.log_bytes,
    }
}

async fn digest(admin: Admin, Incoming { parameters, .. }: Incoming) -> Result<Json<DigestResponse>, Problem> {
    let check = match parameters.read_known()?.get(&CHECK) {
        None => None,
        Some("new") => admin.source.check_files(None).await,
        Some(text) => admin.source.check_files(number("check", text)?).await,
    };
    let partitions = admin.source.digests().await.map_err(unreadable)?;
    Ok(Json(DigestResponse { node_id: admin.source.status().node.0, partitions, check }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::{Release, ReleaseError};
    use async_trait::async_trait;
    use axum::body::Body;
    use axum::http::Request;
    use axum::http::header;
    use bytes::Bytes;
    use cluster::PartitionId;
    use cluster::{ClusterId, NodeStatus, Offset, Status, Term};
    use hourmark_admin_api::{Digest, FileCheck, QuarantinedEntry, SettingsResponse};
    use hourmark_metrics::{Gauges, HealthGauges, MinuteGauges};
    use hourmark_server::api::assemble;
    use hourmark_server::http::Routes;
    use hourmark_server_testing::{ask, send};
    use serde_json::json;
    use std::collections::BTreeMap;

    /// A node of one partition that is ready or not.
    struct Fake {
        unready: Option<&'static str>,
    }

    #[async_trait]
    impl Source for Fake {
        async fn release(&self, _: PartitionId, _: u64, _: Release) -> Result<Option<u64>, ReleaseError> {
            Ok(None)
        }

        fn status(&self) -> Status {
            let node = NodeStatus {
                id: NodeId(1),
                name: "one".to_owned(),
                http_address: "127.0.0.1:3600".to_owned(),
                cluster_address: "127.0.0.1:3601".to_owned(),
                alive: true,
                standing: cluster::NodeState::Active,
                build: Some(cluster::Build::default()),
            };
            let partition = |id, leader| PartitionStatus {
                id: PartitionId(id),
                leader,
                replicas: vec![NodeId(1)],
                voters: vec![NodeId(1)],
                learners: Vec::new(),
                term: Term(4),
                commit_offset: Some(Offset(9)),
                applied_offset: Some(Offset(9)),
                log_bytes: 77,
            };
            Status {
                cluster_id: ClusterId(0xabc),
                node: NodeId(1),
                nodes: vec![node],
                partitions: vec![partition(0, Some(NodeId(1))), partition(1, None)],
                metadata_leader: Some(NodeId(1)),
                feature_level: 1,
            }
        }

        fn settings(&self) -> SettingsResponse {
            SettingsResponse { relative_accuracy: 0.01, lateness_ms: 5, partitions: 2, replication_factor: 3 }
        }

        async fn disk_used_bytes(&self) -> Option<u64> {
            Some(8192)
        }

        fn security(&self) -> hourmark_admin_api::SecurityResponse {
            hourmark_admin_api::SecurityResponse::default()
        }

        fn ready(&self) -> Result<(), String> {
            self.unready.map_or(Ok(()), |reason| Err(reason.to_owned()))
        }

        async fn progress(&self, partition: PartitionId) -> Option<Progress> {
            (partition.0 == 0).then_some(Progress { consumed_offset: Some(7), lag_events: 12 })
        }

        async fn digests(&self) -> Result<Vec<Digest>, String> {
            match self.unready {
                None => Ok(vec![Digest {
                    partition: 0,
                    consumed_offset: Some(7),
                    digest: "beef".to_owned(),
                    events: 10,
                    counted: 3,
                    duplicate: 2,
                    quarantined: 1,
                    pending: 4,
                    erased: 1,
                }]),
                Some(reason) => Err(reason.to_owned()),
            }
        }

        async fn quarantined(&self, _: usize) -> Result<Vec<QuarantinedEntry>, String> {
            let reason = "the batch does not decode".to_owned();
            Ok(vec![QuarantinedEntry { partition: 0, offset: 5, events: 3, bytes: 2, reason }])
        }

        async fn quarantined_payload(&self, partition: PartitionId, offset: u64) -> Result<Option<Bytes>, String> {
            Ok((partition.0 == 0 && offset == 5).then_some(Bytes::from_static(b"\x01\xff")))
        }

        async fn drain_node(&self, _: NodeId, drains: bool) -> Result<bool, String> {
            Ok(!drains)
        }

        async fn remove_node(&self, node: NodeId) -> Result<bool, String> {
            if node == NodeId(7) { Ok(true) } else { Err("no majority".to_owned()) }
        }

        async fn busiest_apps(&self, prefix: &str, apps_max: usize) -> String {
            format!("busiest{{prefix=\"{prefix}\"}} {apps_max}\n")
        }

        async fn gauges(&self) -> (Gauges, HealthGauges) {
            (Gauges { log_bytes: 4242, ..Gauges::default() }, HealthGauges::default())
        }

        fn notice(&self) -> Option<String> {
            None
        }

        async fn check_files(&self, _: Option<u64>) -> Option<FileCheck> {
            None
        }

        fn damaged_files(&self) -> usize {
            0
        }

        async fn missing_for_removal(&self, _: NodeId) -> Vec<NodeId> {
            Vec::new()
        }

        fn pending_removal(&self, _: NodeId) -> Option<String> {
            None
        }

        fn replication(&self) -> cluster::Replication {
            cluster::Replication::default()
        }

        async fn change_replication_factor(&self, _: u8, _: u8) -> Result<cluster::FactorChange, String> {
            Err("no majority".to_owned())
        }

        fn stored_minutes(&self) -> BTreeMap<u16, MinuteGauges> {
            BTreeMap::new()
        }

        fn retained_events(&self) -> BTreeMap<u16, MinuteGauges> {
            BTreeMap::new()
        }

        fn points_bytes(&self) -> BTreeMap<u16, u64> {
            BTreeMap::new()
        }

        fn body_horizon_seconds(&self) -> Option<u64> {
            None
        }

        fn last_backup_ms(&self) -> u64 {
            0
        }
    }

    fn router(unready: Option<&'static str>) -> Routes {
        assemble([endpoints(Arc::new(Fake { unready }), Metrics::new())])
    }

    #[tokio::test]
    async fn the_cluster_has_the_fields_of_the_contract() {
        let seen = ask(&router(None), "/v1/cluster").await.json();
        let partition = |id: u16, leader: Option<u64>, consumed: Option<u64>, lag: Option<u64>| {
            json!({
                "id": id, "leader": leader, "replicas": [1], "voters": [1], "learners": [], "term": 4, "commit_offset": 9,
                "applied_offset": 9, "consumed_offset": consumed, "lag_events": lag, "log_bytes": 77
            })
        };
        assert_eq!(
            seen,
            json!({
                "cluster_id": "00000000000000000000000000000abc",
                "feature_level": 1,
                "node_id": 1,
                "nodes": [{
                    "id": 1, "name": "one", "http_addr": "127.0.0.1:3600", "cluster_addr": "127.0.0.1:3601", "alive": true,
                    "standing": "active",
                    "version": "0.1.0", "feature_level": 1
                }],
                "partitions": [partition(0, Some(1), Some(7), Some(12)), partition(1, None, None, None)],
                "settings": {"relative_accuracy": 0.01, "lateness_ms": 5, "partitions": 2, "replication_factor": 3},
                "disk_used_bytes": 8192,
                "security": {"needs_key": false, "https": false, "nodes_encrypted": false, "insecure": false, "warnings": []}
            })
        );
    }

    #[tokio::test]
    async fn a_node_is_drained_or_removed_only_if_others_can_take_its_share() {
        async fn order(method: &str, path: &str) -> hourmark_server_testing::Seen {
            send(&router(None), Request::builder().method(method).uri(path).body(Body::empty()).unwrap()).await
        }
        assert_eq!(order("DELETE", "/v1/nodes/1").await.refusal(), (409, "holds_partitions".to_owned()));
        assert_eq!(order("DELETE", "/v1/nodes/1?force=true").await.refusal(), (503, "unavailable".to_owned()));
        assert_eq!(order("DELETE", "/v1/nodes/1?force=yes").await.refusal(), (400, "bad_parameter".to_owned()));
        assert_eq!(order("DELETE", "/v1/nodes/7").await.json(), json!({"id": 7, "standing": "left"}));
        assert_eq!(order("PUT", "/v1/nodes/7/drain").await.refusal(), (404, "unknown_node".to_owned()));
        assert_eq!(order("PUT", "/v1/nodes/1/drain").await.refusal(), (409, "last_node".to_owned()));
        assert_eq!(order("PUT", "/v1/nodes/first/drain").await.refusal(), (400, "bad_parameter".to_owned()));
        assert_eq!(order("DELETE", "/v1/nodes/1/drain").await.json(), json!({"id": 1, "standing": "active"}));
    }

    #[tokio::test]
    async fn an_outage_of_some_partitions_says_so() {
        let outage = json!({"cause": "1 of 2 partitions without a leader", "effect": "new events for some apps are not accepted"});
        assert_eq!(ask(&router(None), "/v1/availability").await.json(), json!({"outage": outage}));
    }

    #[tokio::test]
    async fn a_node_lives_before_it_is_ready() {
        assert_eq!(ask(&router(None), "/readyz").await.json(), json!({"status": "ready"}));
        let unready = router(Some("partition 1 has no leader"));
        assert_eq!(ask(&unready, "/healthz").await.json(), json!({"status": "ok"}));
        let seen = ask(&unready, "/readyz").await;
        assert_eq!(seen.refusal(), (503, "not_ready".to_owned()));
        assert_eq!(seen.json()["detail"], "partition 1 has no leader");
        assert_eq!(seen.headers[header::RETRY_AFTER], "1");
    }

    #[tokio::test]
    async fn figures_are_taken_when_metrics_are_asked_for() {
        let seen = ask(&router(None), "/metrics").await;
        assert_eq!(seen.headers[header::CONTENT_TYPE], "text/plain; version=0.0.4; charset=utf-8");
        assert!(String::from_utf8_lossy(&seen.body).contains("hourmark_log_bytes 4242\n"));
        let request = Request::get("/metrics").header(header::ACCEPT, "application/openmetrics-text; version=1.0.0");
        let seen = send(&router(None), request.body(Body::empty()).unwrap()).await;
        assert_eq!(seen.headers[header::CONTENT_TYPE], "application/openmetrics-text; version=1.0.0; charset=utf-8");
        assert!(seen.body.ends_with(b"# EOF\n"));
    }

    #[tokio::test]
    async fn metrics_have_apps_for_who_asks_for_them() {
        let text = async |path| String::from_utf8_lossy(&ask(&router(None), path).await.body).into_owned();
        assert!(!text("/metrics?module=other").await.contains("busiest"));
        assert!(text("/metrics?apps=7&prefix=a").await.ends_with("\nbusiest{prefix=\"a\"} 7\n"));
        let request = Request::get("/metrics?apps=1000").header(header::ACCEPT, "application/openmetrics-text");
        let seen = send(&router(None), request.body(Body::empty()).unwrap()).await;
        assert!(seen.body.ends_with(b"\nbusiest{prefix=\"\"} 1000\n# EOF\n"));
        for wrong in ["/metrics?apps=0", "/metrics?apps=1001", "/metrics?apps=all", "/metrics?apps=1&prefix=%00"] {
            assert_eq!(ask(&router(None), wrong).await.refusal(), (400, "bad_parameter".to_owned()), "{wrong}");
        }
    }

    #[tokio::test]
    async fn replicas_show_their_digests_and_say_when_they_cannot() {
        let expected = json!({"node_id": 1, "partitions": [{
            "partition": 0, "consumed_offset": 7, "digest": "beef",
            "events": 10, "counted": 3, "duplicate": 2, "quarantined": 1, "pending": 4,
            "erased": 1,
        }]});
        assert_eq!(ask(&router(None), "/v1/digest").await.json(), expected);
        let seen = ask(&router(Some("a secret path")), "/v1/digest").await;
        assert_eq!(seen.refusal(), (500, "internal".to_owned()));
        assert!(!String::from_utf8_lossy(&seen.body).contains("secret"));
    }

    #[tokio::test]
    async fn what_was_set_aside_stays_readable() {
        let router = router(None);
        let entry = &ask(&router, "/v1/quarantine").await.json()["entries"][0];
        assert_eq!((&entry["offset"], &entry["events"]), (&json!(5), &json!(3)));
        assert_eq!(&ask(&router, "/v1/quarantine/0/5").await.body[..], b"\x01\xff");
        assert_eq!(ask(&router, "/v1/quarantine/0/6").await.refusal(), (404, "not_found".to_owned()));
        for (path, name) in [("/v1/quarantine/x/5", "partition"), ("/v1/quarantine/0/-1", "offset")] {
            assert_eq!(ask(&router, path).await.json()["parameter"], name);
        }
    }
}
