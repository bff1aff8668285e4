//! Connects the port for Kafka producers to the write path, the API keys and the cluster.

use super::brokers::Brokers;
use super::certificates::{Files, ReadFile};
use super::host::ProductHost;
use super::otlp::Otlp;
use cluster::Cluster;
use cluster::environment::{Environment, Listener, lock};
use cluster::tls::Tls;
use hourmark_admin_api::ProducerRecords;
use hourmark_ingest::Intake;
use hourmark_kafka::bad_records::BadRecords;
use hourmark_kafka::broker::{Context, Warnings};
use hourmark_kafka::consumer::Writer;
use hourmark_kafka::values::Mapper;
use hourmark_metrics::Metrics;
use hourmark_model::format::RecordCounts;
use hourmark_node_config::Config;
use hourmark_pull::RangeWriter;
use hourmark_server::access::KeyGate;
use hourmark_server::api::Endpoints;
use hourmark_server::kafka::{Server, record_endpoints};
use hourmark_sources::HttpRegistry;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Why the port cannot be opened.
pub enum OpenError {
    /// A setting is invalid.
    Configuration(String),
    /// The address is not available.
    Listen(String),
}

/// A node's part in Kafka's protocol.
pub struct Kafka {
    /// The sample of bad records, which a node has also without the port.
    pub bad_records: BadRecords,
    environment: Environment,
    metrics: Metrics,
    mapping: BTreeMap<String, String>,
    counts: Arc<Mutex<RecordCounts>>,
    bound: Option<Bound>,
    server: Option<Server>,
}

/// A port that listens, but does not accept connections yet.
struct Bound {
    listener: Box<dyn Listener>,
    advertised_address: String,
    tls: Option<Tls>,
    mapper: Mapper,
    topics: Vec<String>,
    partitions: u16,
    open_files_max: usize,
}

impl Kafka {
    /// Checks the settings and listens, if `kafka_addr` is given. A mistake thus stops the node before it joins a cluster.
    pub async fn open(
        config: &Config,
        environment: &Environment,
        read_file: &ReadFile,
        metrics: &Metrics,
    ) -> Result<Kafka, OpenError> {
        let bound = match config.kafka.address.is_empty() {
            true => None,
            false => Some(bind(config, environment, read_file, metrics).await?),
        };
        let mapping = config.kafka.mapping();
        let text: String = mapping.iter().flat_map(|(name, value)| [name, "=", value, "\n"]).collect();
        metrics.kafka_records.mapping_checksum.set(crc32c::crc32c(text.as_bytes()).into());
        Ok(Kafka {
            bad_records: BadRecords::new(environment.clock.clone(), metrics.ingest.clone()),
            environment: environment.clone(),
            metrics: metrics.clone(),
            mapping,
            counts: Arc::default(),
            bound,
            server: None,
        })
    }

    /// Serves producers from now on, and tells the other nodes so.
    pub fn serve(&mut self, cluster: &Cluster, host: &ProductHost, intake: &Intake, gate: &KeyGate, otlp: &Arc<Otlp>) {
        let Some(bound) = self.bound.take() else { return };
        tracing::info!(address = %bound.advertised_address, "accepting Kafka producers");
        host.advertise_kafka(bound.advertised_address.clone());
        let context = Context {
            environment: self.environment.clone(),
            intake: intake.clone(),
            gate: Arc::new(gate.clone()),
            directory: Brokers::start(&self.environment, cluster, &bound.advertised_address),
            mapper: Arc::new(bound.mapper.with_spans(otlp.span_rules())),
            note_roots: otlp.roots.of_records(),
            topics: bound.topics,
            partitions: bound.partitions,
            bad_records: self.bad_records.clone(),
            metrics: self.metrics.kafka.clone(),
            counts: self.counts.clone(),
            record_metrics: self.metrics.kafka_records.clone(),
            warnings: Warnings::default(),
            rejected_writes: self.metrics.rejected_writes.clone(),
        };
        self.server = Some(Server::start(bound.listener, bound.tls, bound.open_files_max, context));
    }

    /// Returns what the readers of topics share.
    pub fn writer(&self, ranges: Arc<RangeWriter>, otlp: &Arc<Otlp>) -> Writer {
        Writer {
            ranges,
            bad_records: self.bad_records.clone(),
            record_metrics: self.metrics.kafka_records.clone(),
            span_rules: otlp.span_rules(),
            note_roots: otlp.roots.of_records(),
            registry: Arc::new(HttpRegistry(self.environment.clone())),
        }
    }

    /// Returns the route that reports the mapping and the counts of records.
    pub fn record_endpoints(&self) -> Endpoints {
        let (mapping, counts) = (self.mapping.clone(), self.counts.clone());
        record_endpoints(Arc::new(move || ProducerRecords { mapping: mapping.clone(), counts: *lock(&counts) }))
    }

    /// Waits at most `grace` for the requests in progress, and returns whether all have finished.
    pub async fn shutdown(&self, grace: Duration) -> bool {
        match &self.server {
            Some(server) => server.shutdown(grace).await,
            None => true,
        }
    }
}

async fn bind(
    config: &Config,
    environment: &Environment,
    read_file: &ReadFile,
    metrics: &Metrics,
) -> Result<Bound, OpenError> {
    let settings = &config.kafka;
    let options = settings.options().map_err(OpenError::Configuration)?;
    // The readers name the flags of `hourmark send`, and the settings have the same names with a prefix.
    let mapper = Mapper::new(&options).map_err(|why| OpenError::Configuration(why.replace("--", "--kafka-")))?;
    let tls = match Files::of_http(config, read_file) {
        Some(files) => Some(files.follow(environment, metrics).await.map_err(OpenError::Configuration)?),
        None => None,
    };
    let cannot_listen = |error: std::io::Error| {
        let address = &settings.address;
        OpenError::Listen(format!("cannot listen for Kafka on {address}: {error}; choose another --kafka-addr"))
    };
    let listener = environment.network.listen(&settings.address).await.map_err(cannot_listen)?;
    let address = listener.local_address().map_err(cannot_listen)?;
    let (_, port) = address.rsplit_once(':').unwrap_or_default();
    Ok(Bound {
        listener,
        advertised_address: config.advertised_kafka_address(port),
        tls,
        mapper,
        topics: settings.topics.clone(),
        partitions: settings.partitions,
        open_files_max: config.open_files_max,
    })
}
