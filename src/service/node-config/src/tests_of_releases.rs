//! The configuration files of earlier releases, in `tests/data/golden/configuration`, still mean what they state.
//!
//! A file is named after a release that had it. `package-*` came with the packages, and `manual-*` has the examples of the
//! installation guide. `defaults-*` and `optional-*` follow the reference, and together have every setting of their release.

use crate::telemetry::LogFormat;
use crate::{Config, Error, Flags, KafkaConfig, OtlpConfig};
use cluster_base::Secret;
use std::path::Path;
use std::time::Duration;

fn read(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/golden/configuration");
    std::fs::read_to_string(directory.join(format!("{name}.toml"))).unwrap()
}

/// Loads the text from a file that only its owner can read, as secrets require.
fn load(text: &str, flags: &Flags) -> Result<Config, Error> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    Config::load(flags, |_| None, Some(file.path()))
}

fn check(text: &str, expected: &Config) {
    assert_eq!(load(text, &Flags::new()).unwrap(), *expected);
}

/// A cluster without certificates has to add `insecure` when it upgrades, and the error says so.
fn check_without_certificates(text: &str, expected: Config) {
    let error = load(text, &Flags::new()).unwrap_err().to_string();
    assert!(error.contains("HOURMARK_INSECURE=true"), "{error}");
    let insecure = Flags::from([("insecure", vec!["true".to_owned()])]);
    assert_eq!(load(text, &insecure).unwrap(), Config { is_insecure: true, ..expected });
}

/// Activates the settings that a package has as comments.
fn uncommented(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.starts_with("# "));
    lines.map(|line| line.trim_start_matches('#')).collect::<Vec<_>>().join("\n")
}

fn first_of_three() -> Config {
    Config {
        http_addr: "10.0.0.1:3600".into(),
        cluster_addr: "10.0.0.1:3601".into(),
        join: vec!["10.0.0.1:3601".into(), "10.0.0.2:3601".into(), "10.0.0.3:3601".into()],
        ..Config::default()
    }
}

fn with_certificates(config: Config) -> Config {
    Config {
        tls_cert: "/etc/hourmark/node-1.pem".into(),
        tls_key: "/etc/hourmark/node-1.key".into(),
        cluster_ca: "/etc/hourmark/ca.pem".into(),
        ..config
    }
}

#[test]
fn the_files_of_packages_keep_their_values() {
    let (first, second) = (read("package-7cac122"), read("package-46bea7d3"));
    let as_installed = Config { data_dir: "/var/lib/hourmark".into(), ..Config::default() };
    check(&first, &as_installed);
    check(&second, &as_installed);

    let edited = Config { data_dir: as_installed.data_dir, node_name: "node-1".into(), ..first_of_three() };
    check_without_certificates(&uncommented(&first), edited.clone());
    check(&uncommented(&second), &with_certificates(edited));
}

#[test]
fn the_examples_of_manuals_keep_their_values() {
    check_without_certificates(&read("manual-7cac122"), first_of_three());
    check(&read("manual-46bea7d3"), &with_certificates(first_of_three()));
    check(&read("manual-0.5.0"), &with_certificates(Config { partitions: 12, ..first_of_three() }));
}

#[test]
fn files_that_state_the_old_defaults_keep_their_values() {
    let first = Config {
        data_dir: "hourmark-data".into(),
        http_addr: "127.0.0.1:3600".into(),
        cluster_addr: "127.0.0.1:3601".into(),
        max_future: Some(Duration::from_secs(600)),
        event_age_max: None,
        lateness: Duration::from_secs(3600),
        partitions: 3,
        replication_factor: 3,
        relative_accuracy: 0.01,
        body_bytes_max: 16 << 20,
        inflight_bytes_max: 256 << 20,
        request_deadline: Duration::from_secs(10),
        checkpoint_interval: Some(Duration::from_secs(2)),
        write_out_interval: Duration::from_secs(60),
        segment_bytes: 64 << 20,
        log_bytes_max: 1 << 30,
        replace_after: Some(Duration::from_secs(600)),
        heartbeat_interval: Duration::from_millis(200),
        election_timeout_min: Duration::from_millis(500),
        election_timeout_max: Duration::from_millis(800),
        cache_bytes: 64 << 20,
        threads: 0,
        log_filter: "warn,hourmark=info,cluster=info,openraft=error".into(),
        ..Config::default()
    };
    check(&read("defaults-0.1.0"), &first);

    let kafka = KafkaConfig {
        partitions: 1,
        app: "app_id".into(),
        time: "timestamp".into(),
        value: "response_time_ms".into(),
        route_field: "route".into(),
        status_field: "status".into(),
        ..KafkaConfig::default()
    };
    let later = Config {
        founding_wait: Some(Duration::from_millis(1500)),
        allow_plain_http: false,
        apps_max: 2_000_000,
        otlp: OtlpConfig { weights: false, ..OtlpConfig::default() },
        kafka,
        memory_max: 512 << 20,
        wait_for_all: None,
        log_filter: "warn,hourmark=info,cluster=info,openraft=off".into(),
        log_format: LogFormat::Text,
        ..first
    };
    check(&read("defaults-0.7.0"), &later);
}

#[test]
fn a_file_with_the_optional_settings_keeps_its_values() {
    let otlp = OtlpConfig {
        addresses: vec!["127.0.0.1:4317".into(), "127.0.0.1:4318".into()],
        exclude: vec!["/health*".parse().unwrap(), "OPTIONS *".parse().unwrap()],
        error_status: "429".into(),
        labels: vec!["tier=customer.tier".parse().unwrap()],
        ..OtlpConfig::default()
    };
    let kafka = KafkaConfig {
        address: "127.0.0.1:9092".into(),
        topics: vec!["requests".into()],
        advertised_address: "one.test:9092".into(),
        unit: "ms".into(),
        timezone: "UTC".into(),
        error_status: "408".into(),
        labels: vec!["version=build".parse().unwrap()],
        ..KafkaConfig::default()
    };
    let expected = Config {
        join: vec!["one.test:3601".into(), "[fd00::2]:3601".into()],
        node_name: "one".into(),
        zone: "eu-west-1a".into(),
        advertise_http_addr: "one.test:443".into(),
        advertise_cluster_addr: "one.test:3601".into(),
        tls_cert: "http.pem".into(),
        tls_key: "http.key".into(),
        tls_client_ca: "clients.pem".into(),
        cluster_ca: "ca.pem".into(),
        cluster_cert: "node.pem".into(),
        cluster_key: "node.key".into(),
        join_token: Some(Secret::new("the-join-token-of-a-fixture")),
        admin_key: Some(Secret::new("the-admin-key-of-a-fixture")),
        cors_origins: vec!["https://example.com:8443".into()],
        otlp,
        kafka,
        ..Config::default()
    };
    check(&read("optional-0.7.0"), &expected);
    check(&read("added-0.8.0"), &Config { is_insecure: true, checkpoint_interval: None, ..Config::default() });
}
