//! The released signatures of `hourmark::config` and `hourmark::telemetry`.

use cluster::Secret;
use hourmark::config::{Config, Error, Flags, KafkaConfig, NodeConfig, OtlpConfig, Setting};
use hourmark::ingest::readers::{ErrorStatuses, Options, RoutePattern};
use hourmark::telemetry::LogFormat;
use hourmark::{config, telemetry};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

const _: Option<&Flags> = None::<&BTreeMap<&'static str, Vec<String>>>;
const _: &[Setting] = config::SETTINGS;
const _: fn() -> String = config::documentation;
const _: &str = telemetry::FILTER_DEFAULT;
const _: &str = telemetry::FILTER_QUIET;
const _: fn(&str) -> Result<(), hourmark::telemetry::Error> = telemetry::start;
const _: fn(LogFormat, &str) -> Result<(), hourmark::telemetry::Error> = telemetry::start_as;

const _: fn(&Config) -> usize = Config::query_bytes;
const _: fn(&Config) -> u64 = Config::store_cache_bytes;
const _: fn(&Config) -> usize = Config::changed_rollups_bytes;
const _: fn(&Config) -> usize = Config::checkpoints_bytes;
const _: fn(&Config) -> String = Config::first_name;
const _: fn(&Config, &str) -> String = Config::advertised_http_address;
const _: fn(&Config) -> Result<(), Error> = Config::validate;
fn config_load(a: &Flags, b: impl Fn(&str) -> Option<String>, c: Option<&Path>) -> Result<Config, Error> {
    Config::load(a, b, c)
}

const _: fn(&KafkaConfig) -> Result<Options, String> = KafkaConfig::options;

const _: fn(&NodeConfig) -> Result<(), Error> = NodeConfig::validate;
const _: fn(&NodeConfig, &str) -> String = NodeConfig::advertised_kafka_address;
fn node_config_load(a: &Flags, b: impl Fn(&str) -> Option<String>, c: Option<&Path>) -> Result<NodeConfig, Error> {
    NodeConfig::load(a, b, c)
}

const _: fn(&OtlpConfig) -> Result<ErrorStatuses, String> = OtlpConfig::error_statuses;

const _: fn(&Setting) -> String = Setting::flag;
const _: fn(&Setting) -> String = Setting::variable;
const _: fn(&Setting) -> String = Setting::default_text;
const _: fn(&Setting) -> String = Setting::limit;
const _: fn(&Setting) -> &'static str = Setting::placeholder;
const _: fn(&Setting) -> bool = Setting::is_quantity;
const _: fn(&Setting) -> bool = Setting::is_switch;
const _: fn(&Setting) -> bool = Setting::is_secret;
const _: fn(&Setting) -> bool = Setting::is_list;

const _: fn(LogFormat) -> &'static str = LogFormat::name;

fields! {
    Config {
        is_restored: bool, open_files_max: usize, data_dir: String, http_addr: String, cluster_addr: String,
        join: Vec<String>, advertise_http_addr: String, advertise_cluster_addr: String, founding_wait: Option<Duration>,
        tls_cert: String, tls_key: String, tls_client_ca: String, allow_plain_http: bool, cluster_ca: String,
        cluster_cert: String, cluster_key: String, join_token: Option<Secret>, admin_key: Option<Secret>,
        apps_max: usize, cors_origins: Vec<String>, node_name: String, max_future: Option<Duration>,
        event_age_max: Option<Duration>, lateness: Duration, partitions: u16, replication_factor: u16,
        relative_accuracy: f64, memory_max: usize, body_bytes_max: usize, inflight_bytes_max: usize,
        request_deadline: Duration, checkpoint_interval: Duration, write_out_interval: Duration, segment_bytes: usize,
        replace_after: Option<Duration>, wait_for_all: Option<Duration>, log_bytes_max: usize,
        heartbeat_interval: Duration, election_timeout_min: Duration, election_timeout_max: Duration,
        cache_bytes: usize, threads: u16, log_filter: String,
    }
    KafkaConfig {
        address: String, advertised_address: String, topics: Vec<String>, partitions: u16, app: String, time: String,
        value: String, unit: String, timezone: String, route_field: String, status_field: String, error_status: String,
    }
    NodeConfig { base: Config, log_format: LogFormat, otlp: OtlpConfig, kafka: KafkaConfig }
    OtlpConfig { addresses: Vec<String>, exclude: Vec<RoutePattern>, weights: bool, error_status: String }
    Setting { name: &'static str, what: &'static str, why: &'static str, empty_default: &'static str, is_basic: bool }
}

variant_fields! {
    Error => Unreadable { path: PathBuf, source: io::Error }
    Error => NotToml { path: PathBuf, reason: String }
    Error => UnknownSetting { path: PathBuf, name: String }
    Error => Value { name: &'static str, value: String, origin: String, why: String }
    Error => Conflict { 0: String }
}
