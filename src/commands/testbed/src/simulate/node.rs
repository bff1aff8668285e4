//! Starts a node of the product for the simulator.

use cluster::environment::lock;
use cluster::tls::Pem;
use futures::future::LocalBoxFuture;
use hourmark_model::format::ProducerCapacity;
use hourmark_node_config::Config;
use hourmark_store::{Engine, PRODUCER_CAPACITY};
use simulation::NodeStart;
use std::io::ErrorKind;
use std::sync::Arc;

const _: () =
    assert!(simulation::IMPORT_WINDOW == hourmark_send::AHEAD_MAX, "the simulated import runs as far ahead as `send`");

/// Runs a node with the settings of the plan: small files and short intervals, so that minutes show what would take hours in
/// production.
pub fn start(start: NodeStart) -> LocalBoxFuture<'static, Result<(), String>> {
    let files = start.certificates;
    let file = |name: &str| if lock(&files).is_some() { name.to_owned() } else { String::new() };
    let mut config = Config {
        cluster_ca: file("ca"),
        cluster_cert: file("certificate"),
        cluster_key: file("key"),
        admin_key: start.admin_key,
        is_insecure: true,
        founding_wait: start.founding_wait,
        data_dir: ".".into(),
        http_addr: start.http_address,
        cluster_addr: start.cluster_address,
        join: start.join,
        node_name: start.name,
        partitions: start.partitions,
        replication_factor: start.replication_factor.into(),
        segment_bytes: usize::try_from(start.segment_bytes).expect("a simulated file fits into memory"),
        log_bytes_max: usize::try_from(start.log_bytes_max).expect("a simulated log fits into memory"),
        checkpoint_interval: start.checkpoint_interval,
        write_out_interval: start.write_out_interval,
        replace_after: Some(start.replace_after),
        wait_for_all: Some(start.wait_for_all).filter(|wait| !wait.is_zero()),
        // Simulated clocks jump, and a node must not refuse events because of that.
        max_future: None,
        ..Config::default()
    };
    config.feature_level = start.feature_level.unwrap_or(config.feature_level);
    config.zone = start.zone;
    config.kafka.address = start.kafka_address;
    config.kafka.topics = vec!["*".to_owned()];
    let read_file = Arc::new(move |name: &str| {
        let Pem { certificate, key, authority } = lock(&files).clone().ok_or(ErrorKind::NotFound)?;
        Ok(match name {
            "certificate" => certificate,
            "key" => key,
            _ if name.ends_with(hourmark_node::NOTICE_FILE) || name.ends_with(hourmark_node::LOADING_FILE) => {
                return Err(ErrorKind::NotFound.into());
            }
            _ => authority.unwrap_or_default(),
        })
    });
    let capacity = start.producer_capacity.map_or(PRODUCER_CAPACITY, ProducerCapacity);
    Box::pin(async move {
        let ended =
            hourmark_node::run(config, capacity, start.environment, Engine::Journal, read_file, start.shutdown, |_| {})
                .await;
        ended.map_err(|error| error.to_string())
    })
}
