//! The released signatures of `cluster`, except for the modules that have their own file.

use super::Implementor;
use bytes::Bytes;
use cluster::environment::{Entropy, Environment, Listener, Stream, Tasks, WallClock};
use cluster::history::{Observation, Observer};
use cluster::label::{GroupLabel, NodeLabel};
use cluster::listener::{Connection, Dropped, Encryption, Port, Protocol, WatchedStream};
use cluster::log::{Activity, LogConfig};
use cluster::offline::{Metadata, ReplicaLog, StoppedNode};
use cluster::tls::{Algorithm, Authority, Certificate, Issued, Pem, Purpose, Tls};
use cluster::{
    Access, AppendError, Appended, AuditRecord, Begun, Build, CallError, Cluster, ClusterId, Committed, Config,
    DeferredWork, Durable, Error, GroupId, Host, JoinToken, KeySource, LogPosition, NodeId, NodeState, NodeStatus,
    Offset, Pace, PartitionId, PartitionStatus, Payload, ReadError, ReaderPosition, Replica, Secret, SecretHash,
    Snapshot, SnapshotChunks, StateMachine, Status, Target, Term, history, planted, tls,
};
use futures::future::BoxFuture;
use rustls::crypto::CryptoProvider;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

const _: usize = cluster::AUDIT_RECORDS_MAX;
const _: &str = cluster::HISTORY;
const _: usize = cluster::LIVE_BYTES_MAX;
const _: &str = cluster::LOST_MAJORITY_ADVICE;
const _: usize = cluster::PAYLOAD_BYTES_MAX;
const _: u16 = cluster::PROTECTION_LEVEL;
const _: usize = cluster::SLOTS;
const _: usize = cluster::SNAPSHOT_CHUNK_BYTES_MAX;
const _: &str = history::CHECKPOINT_TASK;
const _: Option<&Observer> = None::<&fn(Observation<'_>)>;
const _: &str = history::WAKER_TASK;
const _: fn() -> bool = history::is_observed;
const _: fn(Observation<'_>) = history::record;
const _: fn(Option<Observer>) = history::set_observer;
const _: fn(&str) -> Option<IpAddr> = cluster::ip_of;
const _: fn(&str) -> bool = planted::has;
const _: fn(u64) = cluster::seed_consensus;
const _: fn() -> Arc<CryptoProvider> = tls::provider;

const _: fn(&Access) -> bool = Access::is_encrypted;
const _: fn(&Access) -> bool = Access::allows_plain;
const _: fn(&Access) -> (u64, Bytes) = Access::keys;
const _: fn(&Access, usize) -> Vec<AuditRecord> = Access::audit;
async fn access_change_keys(a: &Access, b: u64, c: Bytes, d: Instant) -> Result<Option<u64>, AppendError> {
    Access::change_keys(a, b, c, d).await
}
async fn access_pending_nodes(a: &Access, b: u64, c: Instant) -> Vec<NodeId> {
    Access::pending_nodes(a, b, c).await
}
async fn access_add_token(a: &Access, b: SecretHash, c: JoinToken, d: Instant) -> Result<bool, AppendError> {
    Access::add_token(a, b, c, d).await
}
async fn access_revoke_tokens(a: &Access, b: Instant) -> Result<usize, AppendError> {
    Access::revoke_tokens(a, b).await
}
async fn access_record(a: &Access, b: AuditRecord, c: Instant) -> Result<(), AppendError> {
    Access::record(a, b, c).await
}

const _: fn(Environment, Config, Arc<dyn Host>) -> BoxFuture<'static, Result<Cluster, Error>> = Cluster::start;
const _: fn(&Cluster) -> NodeId = Cluster::node_id;
const _: fn(&Cluster) -> ClusterId = Cluster::cluster_id;
const _: fn(&Cluster) -> Bytes = Cluster::settings;
const _: fn(&Cluster) -> u16 = Cluster::feature_level;
const _: fn(&Cluster) -> (u64, Bytes) = Cluster::changeable_settings;
const _: fn(&Cluster) -> (u64, Bytes) = Cluster::sources;
const _: fn(&Cluster) -> u64 = Cluster::last_backup_ms;
const _: fn(&Cluster) -> Access = Cluster::access;
const _: fn(&Cluster) -> Option<String> = Cluster::conflict;
const _: fn(&Cluster, PartitionId) -> BTreeSet<NodeId> = Cluster::holders;
const _: fn(&Cluster, NodeId) -> bool = Cluster::is_alive;
const _: fn(&Cluster) -> Arc<[PartitionId]> = Cluster::slots;
const _: fn(&Cluster) -> Vec<PartitionId> = Cluster::partitions;
const _: fn(&Cluster) -> String = Cluster::node_name;
const _: fn(&Cluster) -> String = Cluster::cluster_address;
const _: fn(&Cluster) -> u64 = Cluster::append_retries;
const _: fn(&Cluster, NodeId) -> Option<String> = Cluster::pending_removal;
const _: fn(&Cluster, PartitionId) -> Option<Replica> = Cluster::replica;
const _: fn(&Cluster) -> Receiver<BTreeMap<PartitionId, Term>> = Cluster::leaderships;
const _: fn(&Cluster) -> bool = Cluster::has_left;
const _: fn(&Cluster) -> u8 = Cluster::replication_factor;
const _: fn(&Cluster) -> Activity = Cluster::log_activity;
const _: fn(&Cluster) -> BTreeMap<PartitionId, Offset> = Cluster::blocked_purges;
const _: fn(&Cluster) -> Status = Cluster::status;
const _: fn(&Cluster) -> Result<(), String> = Cluster::ready;
const _: fn(&Cluster, bool) = Cluster::yield_room;
const _: fn(&Cluster, u64, u64) -> bool = Cluster::keep_free;
const _: fn(&Cluster, GroupId) -> Option<(Term, Option<Offset>)> = Cluster::position;
const _: fn(&Cluster) -> usize = Cluster::replicas_per_node;
const _: fn(&Cluster) -> Vec<String> = Cluster::kept_replicas;
const _: fn(&Cluster) -> Result<(), String> = Cluster::caught_up;
const _: fn(&Cluster) -> Option<String> = Cluster::missing_founders;
const _: fn(&Cluster) -> Vec<String> = Cluster::certificate_mismatches;
const _: fn(&Cluster) -> BTreeSet<NodeId> = Cluster::replaced_nodes;
const _: fn(&Cluster) -> Vec<String> = Cluster::catch_ups;
async fn cluster_change_settings(a: &Cluster, b: u64, c: Bytes, d: Instant) -> Result<Option<u64>, AppendError> {
    Cluster::change_settings(a, b, c, d).await
}
async fn cluster_change_sources(a: &Cluster, b: u64, c: Bytes, d: Instant) -> Result<Option<u64>, AppendError> {
    Cluster::change_sources(a, b, c, d).await
}
async fn cluster_record_backup(a: &Cluster, b: u64, c: Instant) -> Result<(), AppendError> {
    Cluster::record_backup(a, b, c).await
}
async fn cluster_scrub_log(a: &Cluster) {
    Cluster::scrub_log(a).await
}
async fn cluster_append(a: &Cluster, b: PartitionId, c: Bytes, d: Instant) -> Result<Appended, AppendError> {
    Cluster::append(a, b, c, d).await
}
async fn cluster_append_bulk(a: &Cluster, b: PartitionId, c: Bytes, d: Instant) -> Result<Appended, AppendError> {
    Cluster::append_bulk(a, b, c, d).await
}
async fn cluster_pending_for_settings(a: &Cluster, b: u64, c: Instant) -> Vec<NodeId> {
    Cluster::pending_for_settings(a, b, c).await
}
async fn cluster_call(a: &Cluster, b: PartitionId, c: Target, d: Bytes, e: Instant) -> Result<Bytes, CallError> {
    Cluster::call(a, b, c, d, e).await
}
async fn cluster_drain_node(a: &Cluster, b: NodeId, c: bool, d: Instant) -> Result<bool, AppendError> {
    Cluster::drain_node(a, b, c, d).await
}
async fn cluster_missing_for_removal(a: &Cluster, b: NodeId) -> BTreeSet<NodeId> {
    Cluster::missing_for_removal(a, b).await
}
async fn cluster_remove_node(a: &Cluster, b: NodeId, c: Instant) -> Result<bool, AppendError> {
    Cluster::remove_node(a, b, c).await
}
async fn cluster_shutdown(a: &Cluster) {
    Cluster::shutdown(a).await
}

const _: fn(&Config) -> Result<(), String> = Config::validate;

impl DeferredWork for Implementor {
    fn remaining(&self) -> usize {
        unreachable!()
    }
    fn step(&mut self) -> io::Result<Option<Bytes>> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> bool = <Implementor as DeferredWork>::is_ready;

const _: GroupId = GroupId::METADATA;
const _: fn(GroupId) -> Option<PartitionId> = GroupId::partition;

#[async_trait::async_trait]
impl Host for Implementor {
    async fn open(&self, _: PartitionId, _: Bytes) -> io::Result<Arc<dyn StateMachine>> {
        unreachable!()
    }
    async fn close(&self, _: PartitionId, _: Bytes) -> io::Result<()> {
        unreachable!()
    }
    async fn serve(&self, _: PartitionId, _: Bytes) -> Bytes {
        unreachable!()
    }
}
const _: fn(&Implementor, &str) = <Implementor as Host>::starting;
const _: fn(&Implementor, Arc<dyn KeySource>) = <Implementor as Host>::follow_keys;
async fn host_open_before_log(
    a: &Implementor,
    b: PartitionId,
    c: Bytes,
    d: Option<Offset>,
) -> io::Result<Arc<dyn StateMachine>> {
    <Implementor as Host>::open_before_log(a, b, c, d).await
}
async fn host_is_whole(a: &Implementor, b: PartitionId, c: NodeId) -> bool {
    <Implementor as Host>::is_whole(a, b, c).await
}

impl KeySource for Implementor {
    fn revision(&self) -> u64 {
        unreachable!()
    }
    fn keys(&self) -> (u64, Bytes) {
        unreachable!()
    }
}

const _: fn(Offset) -> Offset = Offset::next;

const _: fn(&Replica) -> PartitionId = Replica::partition;
const _: fn(&Replica) -> Receiver<Option<Offset>> = Replica::applied;
const _: fn(&Replica) -> usize = Replica::payload_bytes_max;
const _: fn(&Replica) -> Option<Term> = Replica::leading;
const _: fn(&Replica) -> Option<(Instant, Offset)> = Replica::last_committed;
const _: fn(&Replica) = Replica::durable_moved;
const _: fn(&Replica, ReaderPosition) = Replica::bound_lag;
async fn replica_propose(a: &Replica, b: Term, c: Bytes, d: Instant) -> Result<Appended, AppendError> {
    Replica::propose(a, b, c, d).await
}
async fn replica_read_barrier(a: &Replica, b: Instant) -> Result<Offset, ReadError> {
    Replica::read_barrier(a, b).await
}
async fn replica_tail(a: &Replica, b: Offset, c: usize) -> io::Result<Vec<Committed>> {
    Replica::tail(a, b, c).await
}

const _: fn(&str, &dyn Entropy) -> Secret = Secret::draw;
const _: fn(&Secret) -> &str = Secret::reveal;
const _: fn(&Secret) -> SecretHash = Secret::hash;
fn secret_new(a: impl Into<String>) -> Secret {
    Secret::new(a)
}

const _: fn(&[u8]) -> SecretHash = SecretHash::of;
const _: fn(&str) -> Option<SecretHash> = SecretHash::parse;
const _: fn(&SecretHash) -> String = SecretHash::short;
const _: fn(&SecretHash) -> &[u8; 32] = SecretHash::bytes;

#[async_trait::async_trait]
impl SnapshotChunks for Implementor {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        unreachable!()
    }
}

#[async_trait::async_trait]
impl StateMachine for Implementor {
    fn durable(&self) -> Durable {
        unreachable!()
    }
    fn apply(&self, _: Committed) -> io::Result<Bytes> {
        unreachable!()
    }
    async fn snapshot(&self) -> io::Result<Snapshot> {
        unreachable!()
    }
    async fn install(&self, _: Durable, _: Box<dyn SnapshotChunks>) -> io::Result<()> {
        unreachable!()
    }
}
const _: fn(&Implementor, &Bytes) -> Pace = <Implementor as StateMachine>::pace;
const _: fn(&Implementor, Committed) -> io::Result<Begun> = <Implementor as StateMachine>::begin;
const _: fn(&Implementor, &Bytes) -> bool = <Implementor as StateMachine>::admits;

async fn port_run(a: Port, b: Tasks, c: &'static str, d: Arc<impl Protocol>) {
    Port::run(a, b, c, d).await
}

impl Protocol for Implementor {
    fn serve(self: Arc<Self>, _: Connection) -> impl Future<Output = ()> + Send {
        async { unreachable!() }
    }
    fn dropped(&self, _: &str, _: &Dropped) {}
}

fn watched_stream_new<S>(a: S, b: Duration) -> WatchedStream<S> {
    WatchedStream::new(a, b)
}

const _: fn(&ReplicaLog) -> LogPosition = ReplicaLog::last;
async fn replica_log_read(a: &ReplicaLog, b: Offset, c: usize) -> io::Result<Vec<Committed>> {
    ReplicaLog::read(a, b, c).await
}

const _: fn(&StoppedNode) -> &Metadata = StoppedNode::metadata;
const _: fn(&StoppedNode, PartitionId, Option<LogPosition>) -> Option<ReplicaLog> = StoppedNode::replica_log;
const _: fn(&StoppedNode, PartitionId) -> Option<Offset> = StoppedNode::last_purged;
const _: fn(&StoppedNode, PartitionId, LogPosition) -> ReplicaLog = StoppedNode::ended_log;
async fn stopped_node_open(a: &Environment) -> io::Result<StoppedNode> {
    StoppedNode::open(a).await
}

const _: fn(Algorithm, Range<Duration>) -> Result<(Authority, Issued), cluster::tls::Error> = Authority::create;
const _: fn(&str) -> Result<Authority, cluster::tls::Error> = Authority::with_key;
const _: fn(&Authority, &str, &[String], Range<Duration>) -> Result<Issued, cluster::tls::Error> = Authority::for_node;
const _: fn(&Authority, &str, Range<Duration>) -> Result<Issued, cluster::tls::Error> = Authority::for_client;

const _: fn(&Certificate, &str) -> bool = Certificate::has_name;

const _: fn(Purpose, &Pem, &WallClock) -> Result<Tls, cluster::tls::Error> = Tls::new;
const _: fn(&Tls, &Pem) -> Result<(), cluster::tls::Error> = Tls::replace;
const _: fn(&Tls) -> Certificate = Tls::certificate;
const _: fn(&Tls) -> Duration = Tls::lifetime;
const _: fn(&Tls) -> Option<Duration> = Tls::authority_expires;
const _: fn(&Tls) -> Vec<Range<Duration>> = Tls::authority_validities;

fields! {
    Appended { offset: Offset, answer: Bytes }
    AuditRecord { id: u128, at_ms: u64, who: String, from: String, node: NodeId, what: String, outcome: Option<String> }
    Build { version: String, feature_level: u16 }
    ClusterId { 0: u128 }
    Committed { position: LogPosition, payload: Payload }
    Config {
        build: Build, node_name: String, keeps_name: bool, http_address: String, cluster_address: String,
        advertised_address: Option<String>, tls: Option<Tls>, join_token: Option<Secret>,
        founding_wait: Option<Duration>, join: Vec<String>, is_restored: bool, wait_for_all: Duration, partitions: u16,
        replication_factor: u8, settings: Bytes, heartbeat_interval: Duration, election_timeout_min: Duration,
        election_timeout_max: Duration, stall_timeout: Duration, report_interval: Duration, alive_timeout: Duration,
        replace_after: Option<Duration>, payload_bytes_max: usize, append_bytes_in_flight_max: usize,
        log_entries_kept: u64, log_bytes_held_max: u64, log: LogConfig, store_directory: Option<PathBuf>,
    }
    Durable { position: Option<LogPosition>, membership: Option<Bytes> }
    GroupId { 0: u16 }
    JoinToken { expires_ms: u64, uses: u32 }
    LogPosition { term: Term, leader: NodeId, offset: Offset }
    NodeId { 0: u64 }
    NodeStatus {
        id: NodeId, name: String, http_address: String, cluster_address: String, alive: bool, standing: NodeState,
        build: Option<Build>,
    }
    Offset { 0: u64 }
    PartitionId { 0: u16 }
    PartitionStatus {
        id: PartitionId, leader: Option<NodeId>, replicas: Vec<NodeId>, voters: Vec<NodeId>, learners: Vec<NodeId>,
        term: Term, commit_offset: Option<Offset>, applied_offset: Option<Offset>, log_bytes: u64,
    }
    ReaderPosition { offset: Option<Offset>, is_awaited: bool }
    Snapshot { durable: Durable, chunks: Box<dyn SnapshotChunks> }
    Status {
        cluster_id: ClusterId, node: NodeId, nodes: Vec<NodeStatus>, partitions: Vec<PartitionStatus>,
        metadata_leader: Option<NodeId>, feature_level: u16,
    }
    Term { 0: u64 }
    GroupLabel { 0: GroupId }
    NodeLabel { id: NodeId, name: Option<String> }
    Connection {
        stream: WatchedStream<Box<dyn Stream>>, address: String, encryption: Encryption, is_over_limit: bool,
        place: OwnedSemaphorePermit,
    }
    Port {
        listener: Arc<dyn Listener>, tls: Option<Tls>, places: Arc<Semaphore>, refusals_max: usize,
        handshake_timeout: Duration, write_stall_timeout: Duration, stopped: Receiver<bool>,
    }
    Metadata {
        position: LogPosition, cluster: ClusterId, partitions: u16, feature_level: u16, settings: Bytes,
        changeable_settings: Bytes, keys: Bytes, sources: Bytes,
    }
    Certificate { name: Option<String>, expires: Duration }
    Issued { certificate: String, key: Secret }
    Pem { certificate: Vec<u8>, key: Vec<u8>, authority: Option<Vec<u8>> }
}

variant_fields! {
    Begun => Done { 0: Bytes }
    Begun => Deferred { 0: Box<dyn DeferredWork> }
    Error => Config { 0: String }
    Error => Listen { address: String, source: io::Error }
    Error => Disk { action: &'static str, source: io::Error }
    Error => Log { 0: cluster::log::Error }
    Error => OtherCluster { own: ClusterId, other: ClusterId, address: String }
    Error => Refused { 0: String }
    Error => Left { cluster: ClusterId, node: NodeId }
    Error => IdentityMissing { held: String }
    Error => IdentityDamaged { 0: String }
    Error => Mixed { own: ClusterId, own_node: NodeId, cluster: ClusterId, node: NodeId }
    Error => StoreLost { partition: PartitionId }
    Error => Open { group: GroupId, source: io::Error }
    Error => Stopped { 0: String }
    Error => Stale { 0: String }
    Payload => Data { 0: Bytes }
    Payload => Membership { 0: Bytes }
    Target => Node { 0: NodeId }
    Observation<'static> => LeadershipGained { group: GroupId, term: Term }
    Observation<'static> => LeadershipLost { group: GroupId }
    Observation<'static> => MembershipChanging { group: GroupId }
    Observation<'static> => EntriesAcknowledged { group: GroupId, follower: NodeId }
    Observation<'static> => LogReverted { group: GroupId, follower: NodeId }
    Observation<'static> => ReplicaClosed { group: GroupId, node: NodeId }
    Observation<'static> => EntryApplied { group: GroupId, position: LogPosition, checksum: u32 }
    Observation<'static> => LogPurged { group: GroupId, through: Offset }
    Observation<'static> => SnapshotSending { group: GroupId }
    Observation<'static> => SnapshotInstalled { group: GroupId, durable: Option<Offset> }
    Observation<'static> => StoreOpened { partition: PartitionId, durable: Option<Offset> }
    Observation<'static> => StoreFlushed { partition: PartitionId, durable: Option<Offset> }
    Observation<'static> => EntryConsuming { offset: Offset, checksum: u32 }
    Observation<'static> => EntryQuarantined { offset: Offset }
    Observation<'static> => CheckpointApplied { partition: PartitionId, offset: Offset, through: Offset }
    Observation<'static> => ConsumerStopped {
        partition: PartitionId, panicked_at: Option<Offset>, reason: &'static str,
    }
    Observation<'static> => NodeFailed { reason: &'static str }
    Dropped => Accept { 0: io::Error }
    Dropped => Handshake { 0: io::Error }
    Encryption => Tls { 0: Option<Certificate> }
    cluster::tls::Error => Certificate { 0: String }
    cluster::tls::Error => Key { 0: String }
    cluster::tls::Error => Authority { 0: String }
}
