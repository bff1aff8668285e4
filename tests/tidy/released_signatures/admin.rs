//! The released signatures of `hourmark::admin`.

use super::Implementor;
use axum::Router;
use bytes::Bytes;
use cluster::{NodeId, PartitionId, Status};
use hourmark::admin;
use hourmark::admin::csv::{Dialect, Writer};
use hourmark::admin::{
    AppRange, BadRecordResponse, BadRecordsResponse, ChangeableSettings, ClusterResponse, CommandError, Digest,
    DigestResponse, EraseRequest, EraseResponse, Eraser, MinuteChange, NodeChange, NodeResponse, NodeState, Outcome,
    PartitionResponse, Progress, QuarantineResponse, QuarantinedEntry, SaslRequest, SecurityResponse, Settings,
    SettingsChange, SettingsResponse, SettingsUpdate, Source, SourceAction, SourceChange, SourceError, SourceManager,
    SourcePartition, SourceRequest, SourceResponse, SourceStart, SourceState, SourceStatus, SourceStatuses,
    SourcesResponse, Starting, csv,
};
use hourmark::domain::{Erased, Expiry, MinuteRetention, ProducerId, Retention, Window};
use hourmark::format::{Command, SaslMechanism, Token};
use hourmark::http::Endpoints;
use hourmark::metrics::{Gauges, HealthGauges, Metrics, MinuteGauges};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const _: &str = admin::FOREVER;
const _: &str = admin::OFF;
const _: usize = admin::RANGES_MAX;
const _: fn(&str) -> String = csv::escape_formula;
const _: fn(&str) -> String = csv::spreadsheet_time;
const _: fn(Arc<dyn Source>, Metrics) -> Endpoints = admin::endpoints;
const _: fn(Arc<dyn Eraser>) -> Endpoints = admin::erase_endpoints;
const _: fn(Arc<dyn SourceManager>) -> Endpoints = admin::source_endpoints;

#[async_trait::async_trait]
impl Eraser for Implementor {
    async fn give(&self, _: Command, _: Option<ProducerId>) -> Result<Outcome, CommandError> {
        unreachable!()
    }
    fn expiry(&self) -> Expiry {
        unreachable!()
    }
    fn window(&self) -> Window {
        unreachable!()
    }
    async fn set(&self, _: &Retention, _: Option<Window>, _: Option<u64>) -> Result<(u64, Window), CommandError> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> Option<MinuteRetention> = <Implementor as Eraser>::minutes;
async fn eraser_set_with_minutes(
    a: &Implementor,
    b: &Retention,
    c: Option<Window>,
    d: MinuteChange,
    e: Option<u64>,
) -> Result<(u64, Window, MinuteRetention), CommandError> {
    <Implementor as Eraser>::set_with_minutes(a, b, c, d, e).await
}

const _: fn(MinuteChange) -> bool = MinuteChange::is_empty;
const _: fn(MinuteChange, MinuteRetention) -> MinuteRetention = MinuteChange::applied_to;

#[async_trait::async_trait]
impl Source for Implementor {
    fn status(&self) -> Status {
        unreachable!()
    }
    fn settings(&self) -> SettingsResponse {
        unreachable!()
    }
    fn security(&self) -> SecurityResponse {
        unreachable!()
    }
    async fn disk_used_bytes(&self) -> Option<u64> {
        unreachable!()
    }
    fn ready(&self) -> Result<(), String> {
        unreachable!()
    }
    async fn progress(&self, _: PartitionId) -> Option<Progress> {
        unreachable!()
    }
    async fn digests(&self) -> Result<Vec<Digest>, String> {
        unreachable!()
    }
    async fn quarantined(&self, _: usize) -> Result<Vec<QuarantinedEntry>, String> {
        unreachable!()
    }
    async fn quarantined_payload(&self, _: PartitionId, _: u64) -> Result<Option<Bytes>, String> {
        unreachable!()
    }
    async fn drain_node(&self, _: NodeId, _: bool) -> Result<bool, String> {
        unreachable!()
    }
    async fn remove_node(&self, _: NodeId) -> Result<bool, String> {
        unreachable!()
    }
    async fn figures(&self) -> Gauges {
        unreachable!()
    }
    async fn busiest_apps(&self, _: &str, _: usize) -> String {
        unreachable!()
    }
}
const _: fn(&Implementor) -> Option<String> = <Implementor as Source>::notice;
const _: fn(&Implementor, NodeId) -> Option<String> = <Implementor as Source>::pending_removal;
const _: fn(&Implementor) -> BTreeMap<u16, MinuteGauges> = <Implementor as Source>::stored_minutes;
const _: fn(&Implementor) -> u64 = <Implementor as Source>::last_backup_ms;
async fn source_missing_for_removal(a: &Implementor, b: NodeId) -> Vec<NodeId> {
    <Implementor as Source>::missing_for_removal(a, b).await
}
async fn source_gauges(a: &Implementor) -> (Gauges, HealthGauges) {
    <Implementor as Source>::gauges(a).await
}

#[async_trait::async_trait]
impl SourceManager for Implementor {
    async fn list(&self) -> Vec<SourceResponse> {
        unreachable!()
    }
    async fn add(&self, _: &str, _: SourceRequest) -> Result<SourceChange, SourceError> {
        unreachable!()
    }
    async fn change(&self, _: &str, _: SourceAction) -> Result<(), SourceError> {
        unreachable!()
    }
}
async fn source_manager_add_sharing_topic(
    a: &Implementor,
    b: &str,
    c: SourceRequest,
) -> Result<SourceChange, SourceError> {
    <Implementor as SourceManager>::add_sharing_topic(a, b, c).await
}

const _: fn(&Starting, &str) = Starting::waits_for;
const _: fn(Starting, Metrics) -> Router = Starting::routes;

const _: fn(Dialect) -> Writer = Writer::new;
const _: fn(&mut Writer) = Writer::end_row;
const _: fn(&mut Writer) -> Vec<u8> = Writer::take;
fn writer_write_row(a: &mut Writer, b: impl IntoIterator<Item = impl AsRef<[u8]>>) {
    Writer::write_row(a, b)
}
fn writer_write_field(a: &mut Writer, b: impl AsRef<[u8]>) {
    Writer::write_field(a, b)
}

fields! {
    AppRange { app_id: String, from: Option<String>, to: Option<String> }
    BadRecordResponse {
        seen_at: String, topic: String, partition: i32, offset: i64, code: String, message: String, value: String,
    }
    BadRecordsResponse { node: u64, records: Vec<BadRecordResponse> }
    ChangeableSettings {
        retention: String, retention_by_prefix: BTreeMap<String, String>, window: Option<Window>,
        minute_retention: Option<String>, minute_disk_max: Option<String>, revision: Option<u64>,
    }
    ClusterResponse {
        cluster_id: String, node_id: u64, feature_level: Option<u16>, nodes: Vec<NodeResponse>,
        partitions: Vec<PartitionResponse>, settings: SettingsResponse, disk_used_bytes: Option<u64>,
        security: SecurityResponse,
    }
    Digest {
        partition: u16, consumed_offset: Option<u64>, digest: String, events: u64, counted: u64, duplicate: u64,
        quarantined: u64, pending: u64, erased: u64,
    }
    DigestResponse { node_id: u64, partitions: Vec<Digest> }
    EraseResponse {
        apps: u64, hours: u64, events: u64, dry_run: bool, repeated: bool, token: String, pending_nodes: Vec<u64>,
    }
    EraseRequest { ranges: Vec<AppRange> }
    MinuteChange { hours: Option<u32>, bytes_max: Option<u64> }
    NodeResponse {
        id: u64, name: String, http_addr: String, cluster_addr: String, alive: bool, standing: NodeState,
        version: Option<String>, feature_level: Option<u16>,
    }
    NodeChange { id: u64, standing: NodeState }
    Outcome { erased: Erased, is_repeat: bool, token: Token, pending_nodes: BTreeSet<NodeId> }
    PartitionResponse {
        id: u16, leader: Option<u64>, replicas: Vec<u64>, voters: Vec<u64>, learners: Vec<u64>, term: u64,
        commit_offset: Option<u64>, applied_offset: Option<u64>, consumed_offset: Option<u64>, lag_events: Option<u64>,
        log_bytes: u64,
    }
    Progress { consumed_offset: Option<u64>, lag_events: u64 }
    QuarantineResponse { entries: Vec<QuarantinedEntry> }
    QuarantinedEntry { partition: u16, offset: u64, events: u64, bytes: u64, reason: String }
    SaslRequest { mechanism: SaslMechanism, username: String, password: String }
    SecurityResponse { needs_key: bool, https: bool, nodes_encrypted: bool, warnings: Vec<String> }
    Settings {
        retention: String, retention_by_prefix: BTreeMap<String, String>, window: Option<Window>, revision: Option<u64>,
    }
    SettingsResponse { relative_accuracy: f64, lateness_ms: u64, partitions: usize, replication_factor: u8 }
    SettingsChange { settings: Settings, expired: EraseResponse }
    SettingsUpdate { settings: ChangeableSettings, expired: EraseResponse }
    SourceChange { created: bool }
    SourcePartition { partition: i32, offset: u64, end_offset: Option<u64> }
    SourceRequest {
        brokers: Vec<String>, topic: String, from: SourceStart, tls: bool, ca: Option<String>,
        sasl: Option<SaslRequest>, fields: BTreeMap<String, String>, exclude: Vec<String>,
    }
    SourceResponse {
        status: SourceStatus, brokers: Vec<String>, tls: bool, sasl: Option<SaslMechanism>,
        fields: BTreeMap<String, String>, exclude: Vec<String>, partitions: Vec<SourcePartition>,
    }
    SourceStatus {
        name: String, topic: String, state: SourceState, node: Option<u64>, lag_records: Option<u64>,
        accepted: Option<u64>, rejected: Option<u64>, last_rejection: Option<String>, error: Option<String>,
    }
    SourceStatuses { sources: Vec<SourceStatus> }
    SourcesResponse { sources: Vec<SourceResponse> }
}

variant_fields! {
    CommandError => OldNodes { 0: String }
    CommandError => Unavailable { 0: String }
    SourceAction => ResumeAt { partition: i32, offset: u64 }
    SourceError => InvalidFields { 0: String }
    SourceError => NotFound { 0: String }
    SourceError => Exists { 0: String }
    SourceError => TooMany { 0: usize }
    SourceError => Kafka { 0: String }
    SourceError => Unavailable { 0: String }
}
