//! The settings: their fields and their defaults.
//!
//! To add a setting: add a field to [`Config`], its default to `Config::default`, and a row to a file in `table`; pass it on in
//! `src/service/node/src/assembly.rs`. If it has to fit together with others, check that in [`Config::validate`]. `UPDATE=1 cargo test`
//! then prints it into `docs/reference/configuration.md` and the help texts.

use crate::kafka::KafkaConfig;
use crate::telemetry::LogFormat;
use cluster_base::Secret;
use hourmark_model::domain::CLOCK_AHEAD_MAX_MS;
use hourmark_readers::{LabelField, RoutePattern};
use std::time::Duration;

/// The settings of one node. [`all_settings`](super::all_settings) says what each means.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Not a setting, but `--restored` of one start: the data directory was restored, and is the newest that there is.
    pub is_restored: bool,
    /// No setting either: how many files and connections the process may have open.
    pub open_files_max: usize,
    /// Where the node keeps everything it must not lose.
    pub data_dir: String,
    /// `host:port` for clients; port 0 takes a free one.
    pub http_addr: String,
    /// `host:port` for the other nodes; port 0 takes a free one.
    pub cluster_addr: String,
    /// Cluster addresses of members of the cluster to enter; empty starts a cluster of its own.
    pub join: Vec<String>,
    /// What clients are told instead of `http_addr`; empty is that one.
    pub advertise_http_addr: String,
    /// What other nodes are told instead of `cluster_addr`; empty is that one.
    pub advertise_cluster_addr: String,
    /// How long a new node without `join` listens for calls of another cluster; `None` is not at all.
    pub founding_wait: Option<Duration>,
    /// The file with the certificate of the HTTP port. This and the other files are empty if there is none.
    pub tls_cert: String,
    /// The file with its private key.
    pub tls_key: String,
    /// The file with the CAs of clients' certificates.
    pub tls_client_ca: String,
    /// Whether an HTTP port with a certificate also takes plain text.
    pub allow_plain_http: bool,
    /// The file with the CAs of nodes' certificates.
    pub cluster_ca: String,
    /// The file with the certificate for other nodes, if it is not `tls_cert`.
    pub cluster_cert: String,
    /// The file with its private key.
    pub cluster_key: String,
    /// Lets a new node into a cluster whose nodes have certificates.
    pub join_token: Option<Secret>,
    /// An admin key of this node alone.
    pub admin_key: Option<Secret>,
    /// Whether everyone on the network is trusted.
    pub is_insecure: bool,
    /// Apps of the cluster beyond which this node refuses new ones.
    pub apps_max: usize,
    /// Origins whose pages may ask and send events.
    pub cors_origins: Vec<String>,
    /// What people call the node; empty is the name it had before, or else [`Config::first_name`].
    pub node_name: String,
    /// How far ahead of this node's clock an event may be; `None` is no limit.
    pub max_future: Option<Duration>,
    /// How far behind this node's clock an event may be; `None` is no limit.
    pub event_age_max: Option<Duration>,
    /// How long after its end an hour counts as open for late events.
    pub lateness: Duration,
    /// Shares of the log; fixed when the cluster is created.
    pub partitions: u16,
    /// Copies of each partition of a new cluster, as far as there are nodes.
    pub replication_factor: u16,
    /// Bound of a quantile's relative error; fixed when the cluster is created.
    pub relative_accuracy: f64,
    /// The memory that caches and buffers are sized for.
    pub memory_max: usize,
    /// Largest body of one request after decompression.
    pub body_bytes_max: usize,
    /// Bodies and batches that may be held in memory at once.
    pub inflight_bytes_max: usize,
    /// How long a request may wait for a leader, a majority or an answer.
    pub request_deadline: Duration,
    /// How often an aggregator writes its progress into the log.
    pub checkpoint_interval: Option<Duration>,
    /// How often changed rollups are made durable in the store.
    pub write_out_interval: Duration,
    /// Size of one file of the log.
    pub segment_bytes: usize,
    /// After how long a silence a node's share goes to others; `None` is never.
    pub replace_after: Option<Duration>,
    /// How long a restarted node waits to hear from all members; `None` is not at all.
    pub wait_for_all: Option<Duration>,
    /// Bytes of the log's files beyond which old entries should go.
    pub log_bytes_max: usize,
    /// How often a leader tells its followers that it lives.
    pub heartbeat_interval: Duration,
    /// Shortest time that a follower waits, after its leader's lease, before it stands for election.
    pub election_timeout_min: Duration,
    /// Longest such time, and the lease; each follower draws its own between the two.
    pub election_timeout_max: Duration,
    /// Memory for answers to repeated questions.
    pub cache_bytes: usize,
    /// Threads that serve requests and take part in the log; 0 is one a core.
    pub threads: u16,
    /// Which messages are logged, in the syntax of `RUST_LOG`.
    pub log_filter: String,
    /// How log messages are written.
    pub log_format: LogFormat,
    /// The zone of the node; empty for none.
    pub zone: String,
    /// The settings for OpenTelemetry exporters.
    pub otlp: OtlpConfig,
    /// The settings for Kafka producers.
    pub kafka: KafkaConfig,
    /// The feature level that the node reports. The simulator lowers it to test upgrades.
    pub feature_level: u16,
}

/// The settings whose names begin with `otlp_`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OtlpConfig {
    /// `host:port` of each port that serves OTLP besides the HTTP port.
    pub addresses: Vec<String>,
    /// The routes whose spans are not counted.
    pub exclude: Vec<RoutePattern>,
    /// Whether the sampling threshold in a span's `tracestate` becomes its weight even if a caller may have chosen it.
    pub weights: bool,
    /// Further HTTP statuses that are failures; empty for none.
    pub error_status: String,
    /// The attributes that become labels.
    pub labels: Vec<LabelField>,
}

impl OtlpConfig {
    /// Reads [`OtlpConfig::error_status`]. The error names the setting.
    pub fn error_statuses(&self) -> Result<hourmark_readers::ErrorStatuses, String> {
        match self.error_status.as_str() {
            "" => Ok(hourmark_readers::ErrorStatuses::default()),
            text => text.parse().map_err(|why| format!("otlp_error_status = {text:?}: {why}")),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            is_restored: false,
            open_files_max: usize::MAX,
            data_dir: "hourmark-data".into(),
            http_addr: "127.0.0.1:3600".into(),
            cluster_addr: "127.0.0.1:3601".into(),
            join: Vec::new(),
            advertise_http_addr: String::new(),
            advertise_cluster_addr: String::new(),
            founding_wait: Some(Duration::from_millis(1500)),
            tls_cert: String::new(),
            tls_key: String::new(),
            tls_client_ca: String::new(),
            allow_plain_http: false,
            cluster_ca: String::new(),
            cluster_cert: String::new(),
            cluster_key: String::new(),
            join_token: None,
            admin_key: None,
            is_insecure: false,
            apps_max: 2_000_000,
            cors_origins: Vec::new(),
            node_name: String::new(),
            max_future: Some(Duration::from_millis(CLOCK_AHEAD_MAX_MS)),
            event_age_max: None,
            lateness: Duration::from_secs(3600),
            partitions: 3,
            replication_factor: 3,
            relative_accuracy: 0.01,
            memory_max: 512 << 20,
            body_bytes_max: 16 << 20,
            inflight_bytes_max: 256 << 20,
            request_deadline: Duration::from_secs(10),
            checkpoint_interval: None,
            write_out_interval: Duration::from_secs(60),
            segment_bytes: 64 << 20,
            replace_after: Some(Duration::from_secs(600)),
            wait_for_all: None,
            log_bytes_max: 1 << 30,
            heartbeat_interval: Duration::from_millis(200),
            election_timeout_min: Duration::from_millis(500),
            election_timeout_max: Duration::from_millis(800),
            cache_bytes: 64 << 20,
            threads: 0,
            log_filter: crate::telemetry::FILTER_DEFAULT.into(),
            log_format: LogFormat::Text,
            zone: String::new(),
            otlp: OtlpConfig::default(),
            kafka: KafkaConfig::default(),
            feature_level: hourmark_model::features::FEATURE_LEVEL,
        }
    }
}
