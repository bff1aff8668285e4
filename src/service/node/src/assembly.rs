//! Builds every part of a node, connects the parts, and starts and stops them in order.
//!
//! To pass a new setting to its part, extend `configuration.rs` or the `start_…` function of that part.

use crate::admin::NodeSource;
use crate::append::ClusterAppend;
use crate::apps::ClusterApps;
use crate::certificates::{Files, ReadFile};
use crate::checks::Checks;
use crate::commands::Commands;
use crate::configuration::{cluster_config, ingest_settings};
use crate::erasing::ErasureTasks;
use crate::error::{Error, kafka_error, start_error};
use crate::exposure::Exposure;
use crate::host::ProductHost;
use crate::kafka::Kafka;
use crate::partition::HeldPartition;
#[cfg(feature = "planted-bugs")]
use crate::planted;
use crate::reads::{ClusterPartitions, OpenReads, StoreReads};
use crate::setting_changes::StoredSettings;
use crate::shortage::DiskWatch;
use crate::warnings::Warnings;
use crate::{
    clock_marks, confirmation, freshness, housekeeping, incidents, notice, otlp, positions, producers, repair,
    retained, templates,
};
use cluster::Cluster;
use cluster::environment::Environment;
use cluster::tls::Tls;
use hourmark_aggregate::Aggregation;
use hourmark_auth::{KnownApps, Workers};
use hourmark_cluster_settings::CurrentSettings;
use hourmark_cluster_settings::{ClusterSettings, feature_level};
use hourmark_incidents::Incidents;
use hourmark_ingest::{EventLog, intake};
use hourmark_metrics::{Metrics, Resource};
use hourmark_model::format::ProducerCapacity;
use hourmark_node_config::Config;
use hourmark_pull::RangeWriter;
use hourmark_query::{PartitionReader, Query};
use hourmark_routes::admin::{CommandSender, Starting};
use hourmark_server::access::{KeyGate, Policy};
use hourmark_server::http;
use hourmark_server::http::{BoundServer, Guard, Limits, Origins};
use hourmark_sources::Lags;
use hourmark_store::{Engine, Store};
use std::sync::Arc;
use std::time::Duration;

/// The name and addresses of a node that serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ready {
    /// Its name.
    pub node_name: String,
    /// Its address for clients, `host:port`, with the real port.
    pub http_address: String,
    /// Its address for other nodes, `host:port`, with the real port.
    pub cluster_address: String,
}

// Exactly-once rests on this: a replica must recognise a retry of any entry that an ingest node may still send again.
const _: () = assert!(hourmark_ingest::SEQUENCE_SPAN_MAX <= hourmark_store::EDGE_SPAN);
// Apps are routed by their slot here, and partitions own slots there.
const _: () = assert!(hourmark_model::domain::SLOTS as usize == cluster::SLOTS);

/// How long requests in progress may take when the node shuts down.
pub(crate) const HTTP_GRACE: Duration = Duration::from_secs(5);

/// The parts of a node that serves.
pub(crate) struct Node {
    pub ready: Ready,
    pub cluster: Cluster,
    aggregation: Aggregation,
    store: Store,
    pub server: http::Server,
    kafka: Kafka,
}

impl Node {
    /// Starts each part after those that it needs, and lets clients in last.
    pub async fn start(
        config: &Config,
        capacity: ProducerCapacity,
        environment: &Environment,
        engine: Engine,
        read_file: ReadFile,
    ) -> Result<Node, Error> {
        let metrics = Metrics::new();

        // The HTTP server starts first, so that it can report what the starting node is waiting for.
        let starting = Starting::default();
        let (server, gate) = start_http(config, environment, &read_file, &starting, &metrics).await?;
        let mut kafka = Kafka::open(config, environment, &read_file, &metrics).await.map_err(kafka_error)?;
        let (_, port) = server.address().rsplit_once(':').unwrap_or_default();
        let http_address = config.advertised_http_address(port);

        // The cluster opens this node's replicas. They need the store, which the host opens once the cluster's settings are known.
        let host = Arc::new(ProductHost::new(environment, config, engine, &metrics, starting, gate.clone()));
        let tls = tls(Files::of_cluster(config, &read_file), environment, &metrics).await?;
        let (cluster, settings, store) = join(config, environment, &http_address, tls, &host).await?;
        let current = CurrentSettings::new(&cluster, environment);
        let settings_check = confirmation::SettingsCheck::start(environment, &cluster);

        // From here on, partitions that this node leads are aggregated, and their logs are purged.
        let aggregation = start_aggregation(config, environment, &cluster, &store, settings, &metrics).await?;
        housekeeping::start(environment, &cluster, &store, &aggregation);
        clock_marks::start(environment, &cluster, &store);
        freshness::start(environment, &cluster, &store);
        producers::start(environment, &cluster, &store, capacity, &metrics.producers);
        start_retention(config, environment, &cluster, &store, &aggregation, &host, &metrics);

        // Reads come before writes, which ask them whether an app is new.
        let open = OpenReads { cluster: cluster.clone(), aggregation: aggregation.clone(), store: store.clone() };
        let notices = Arc::new(notice::Notices::read(&config.data_dir, &read_file));
        let query = start_reads(config, environment, &host, open, settings, &current, &metrics);
        let lags = Lags::start(environment, &cluster);
        let query = query.with_sources(Arc::new(crate::reads::SourceLags(lags.clone())));
        let (incidents, attention) =
            incidents::start(config, environment, &cluster, &http_address, query.clone(), notices.pause(), &metrics);
        host.serve_attention(attention.clone(), incidents.clone());
        let commands = start_erasing(config, environment, &cluster, &store, incidents.clone(), &metrics, &kafka);

        // Requests and sources write through one intake, so that they share its limits.
        let apps = KnownApps::start(environment, Arc::new(ClusterApps(query.clone())), config.apps_max);
        let rules = otlp::rules(&config.otlp).map_err(Error::Configuration)?;
        let otlp = Arc::new(host.otlp(&cluster, &current, rules, &apps, &query, lags));
        let log =
            append(ClusterAppend::new(environment, &cluster, &current, settings_check.clone(), apps), environment);
        let intake = intake::start(
            environment,
            log.clone(),
            ingest_settings(config),
            metrics.ingest.clone(),
            metrics.overload.clone(),
        );
        let writer = kafka.writer(Arc::new(RangeWriter::new(environment, intake.clone(), log)), &otlp);
        let (supervisor, [sources, corrections]) =
            hourmark_sources::start(&cluster, &store, writer, otlp.clone(), &metrics.board, config.source_bytes());
        host.serve_sources(supervisor);
        environment.tasks.spawn("unreported instances", otlp.clone().settle_instances(intake.clone()));
        environment.tasks.spawn("apps with new spans", otlp.clone().end_periods());
        let exports = hourmark_server::ingest::otlp::endpoints(intake.clone(), otlp.clone(), metrics.otlp.clone());

        // Operators can now back up, check and inspect this node.
        host.serve_backups(hourmark_recovery::Replicas::start(environment, &cluster, &store, &aggregation));
        let warnings = Warnings::start(environment, &cluster, &store, &query, otlp.clone(), &host.disk, &metrics);
        host.serve_warnings(warnings.clone());
        let source = NodeSource {
            cluster: cluster.clone(),
            query: query.clone(),
            store: store.clone(),
            aggregation: aggregation.clone(),
            checks: start_checks(environment, &cluster, &store, &host),
            settings,
            settings_check,
            exposure: Exposure::announce(config, &gate, &cluster, &metrics.access),
            notices,
            environment: environment.clone(),
        };
        let admin = hourmark_routes::admin::endpoints(Arc::new(source), metrics);
        let stored_settings = Arc::new(StoredSettings { cluster: cluster.clone(), current: current.clone() });

        let queries = hourmark_query_routes::endpoints(query.clone(), attention.clone());
        let incidents = hourmark_routes::incidents::endpoints(incidents, query.clone(), attention);
        let otlp_admin = hourmark_routes::admin::otlp_endpoints(otlp.clone());
        let read_by_tools = queries.routes.clone().merge(incidents.routes.clone()).merge(otlp_admin.routes.clone());
        let mcp = hourmark_routes::mcp::endpoints(read_by_tools, query);

        // Clients are let in last, when the gate knows the cluster's keys and every part runs.
        gate.enter(&cluster);
        kafka.serve(&cluster, &host, &intake, &gate, &otlp);
        server.switch(hourmark_server::api::assemble([
            hourmark_server::ingest::endpoints(intake),
            exports,
            otlp_admin,
            hourmark_server::kafka::endpoints(cluster.node_id().0, kafka.bad_records.clone()),
            queries,
            incidents,
            mcp,
            admin,
            hourmark_routes::admin::warning_endpoints(warnings),
            hourmark_routes::admin::replica_endpoints(Arc::new(positions::Positions(cluster.clone()))),
            hourmark_routes::admin::startup_endpoints(cluster.clone()),
            hourmark_routes::admin::command_endpoints(commands, stored_settings),
            templates::endpoints(&cluster, &current),
            sources,
            corrections,
            kafka.record_endpoints(),
            hourmark_recovery::endpoints(environment, &cluster, settings, &gate),
            hourmark_server::access::endpoints(gate),
            hourmark_server::dashboard::endpoints(),
        ]));
        let ready = Ready { node_name: cluster.node_name(), http_address, cluster_address: cluster.cluster_address() };
        Ok(Node { ready, cluster, aggregation, store, server, kafka })
    }

    /// Stops taking requests, hands leaderships over, and writes the store to disk.
    pub async fn stop(self) {
        if tokio::join!(self.server.shutdown(HTTP_GRACE), self.kafka.shutdown(HTTP_GRACE)) != (true, true) {
            tracing::warn!("aborting requests that did not finish before shutdown");
        }
        self.cluster.shutdown().await;
        self.aggregation.shutdown().await;
        if let Err(error) = self.store.close().await {
            tracing::warn!(%error, "cannot flush the store; the next start will recover the missing data from the log");
        }
    }
}

/// Enters the cluster, and returns it with its fixed settings and this node's store.
async fn join(
    config: &Config,
    environment: &Environment,
    http_address: &str,
    tls: Option<Tls>,
    host: &Arc<ProductHost>,
) -> Result<(Cluster, ClusterSettings, Store), Error> {
    let cluster = Cluster::start(environment.clone(), cluster_config(config, http_address, tls), host.clone()).await;
    let cluster = cluster.map_err(|error| start_error(config, &error))?;
    let settings = ClusterSettings::decode(&cluster.settings()).map_err(|error| Error::Failed(error.to_string()))?;
    let store = host.store_when_there_is_room(&settings).await;
    let store = store.map_err(|error| Error::Failed(format!("cannot open the store: {error}")))?;
    feature_level::wait(&cluster).await;
    Ok((cluster, settings, store))
}

/// Starts to serve queries: those of other nodes through the host, and those of clients through the result.
fn start_reads(
    config: &Config,
    environment: &Environment,
    host: &ProductHost,
    open: OpenReads,
    settings: ClusterSettings,
    current: &CurrentSettings,
    metrics: &Metrics,
) -> Query {
    let partitions = partitions(&open.cluster);
    let scanners = Arc::new(Workers::new(&environment.tasks, Resource::QueryCpu, &metrics.overload));
    let stored: Arc<dyn hourmark_query::StoredReads> = Arc::new(StoreReads {
        store: open.store.clone(),
        cluster: open.cluster.clone(),
        aggregation: open.aggregation.clone(),
        tasks: environment.tasks.clone(),
        scanners: scanners.clone(),
    });
    #[cfg(feature = "planted-bugs")]
    let stored = planted::stored(stored);
    let lateness = Duration::from_millis(settings.lateness_ms);
    let led = PartitionReader::new(stored.clone(), Some(Arc::new(open)), settings.sketch(), lateness, scanners);
    host.serve_with(led.with_conditions(Arc::new(current.clone())));
    let query_settings = hourmark_query::Settings {
        sketch: settings.sketch(),
        lateness,
        cache_bytes_max: config.cache_bytes,
        memory_bytes_max: config.query_bytes(),
        ..hourmark_query::Settings::default()
    };
    Query::new(partitions, stored, Arc::new(current.clone()), &environment.tasks, query_settings, metrics)
}

async fn start_http(
    config: &Config,
    environment: &Environment,
    read_file: &ReadFile,
    starting: &Starting,
    metrics: &Metrics,
) -> Result<(http::Server, KeyGate), Error> {
    let tls = tls(Files::of_http(config, read_file), environment, metrics).await?;
    let mut server = BoundServer::listen(environment, &config.http_addr).await.map_err(|error| {
        Error::Failed(format!("cannot listen for HTTP on {}: {error}; choose another --http-addr", config.http_addr))
    })?;
    for address in &config.otlp.addresses {
        server.listen_for_otlp(address).await.map_err(|error| {
            Error::Failed(format!("cannot listen for OTLP on {address}: {error}; choose another --otlp-addr"))
        })?;
    }
    // A request that waits as long as `request_deadline` allows must not hit the HTTP server's own limit first.
    let limits = Limits::default();
    let request_timeout = limits.request_timeout.max(2 * config.request_deadline);
    let limits = Limits { request_timeout, ..limits }.within(config.open_files_max);
    let policy = Policy {
        admin_key: config.admin_key.clone(),
        rejects_plain: tls.is_some() && !config.allow_plain_http,
        is_insecure: config.is_insecure,
        host_names: config.host_names(),
    };
    let gate = KeyGate::new(environment, policy, metrics.access.clone(), metrics.overload.clone());
    let requests_max = ingest_settings(config).in_flight_requests_max.min(limits.connections_max as u64);
    gate.limit_requests_per_key(hourmark_ingest::key_share(requests_max));
    let guard = Guard { tls, origins: Origins(config.cors_origins.clone()), gate: Arc::new(gate.clone()) };
    let server = server.reporting_to(metrics.http.clone());
    let server = server.reporting_rejections_to(metrics.rejected_exports.clone(), metrics.rejected_writes.clone());
    Ok((server.serve(starting.clone().routes(metrics.clone()), limits, guard), gate))
}

async fn tls(files: Option<Files>, environment: &Environment, metrics: &Metrics) -> Result<Option<Tls>, Error> {
    let Some(files) = files else { return Ok(None) };
    files.follow(environment, metrics).await.map(Some).map_err(Error::Configuration)
}

async fn start_aggregation(
    config: &Config,
    environment: &Environment,
    cluster: &Cluster,
    store: &Store,
    settings: ClusterSettings,
    metrics: &Metrics,
) -> Result<Aggregation, Error> {
    #[cfg(feature = "planted-bugs")]
    let settings = planted::sketches(settings);
    let lateness = Duration::from_millis(settings.lateness_ms);
    let bounds = hourmark_aggregate::Settings::new(settings.sketch(), lateness, config.checkpoint_interval)
        .within(config.checkpoints_bytes(), cluster.partitions().len());
    let (found, stored, current) = (cluster.clone(), store.clone(), CurrentSettings::new(cluster, environment));
    let find: hourmark_aggregate::FindPartition = Arc::new(move |id| {
        let (replica, state) = (found.replica(id)?, stored.find(id)?);
        let partition: Arc<dyn hourmark_aggregate::Partition> =
            Arc::new(HeldPartition { replica, state, settings: current.clone(), cluster: found.clone() });
        #[cfg(feature = "planted-bugs")]
        let partition = planted::partition(partition);
        Some(partition)
    });
    let led = cluster.leaderships();
    Aggregation::start(environment.clone(), bounds, metrics.aggregate.clone(), find, led)
        .await
        .map_err(|error| Error::Failed(format!("cannot start aggregation: {error}")))
}

fn start_retention(
    config: &Config,
    environment: &Environment,
    cluster: &Cluster,
    store: &Store,
    aggregation: &Aggregation,
    host: &ProductHost,
    metrics: &Metrics,
) {
    retained::start(environment, cluster, store);
    let watch = DiskWatch {
        environment: environment.clone(),
        cluster: cluster.clone(),
        store: store.clone(),
        aggregation: aggregation.clone(),
        shortage: host.shortage.clone(),
        outlook: host.disk.clone(),
        metrics: metrics.clone(),
        segment_bytes: config.segment_bytes as u64,
    };
    watch.start();
}

fn start_checks(environment: &Environment, cluster: &Cluster, store: &Store, host: &ProductHost) -> Checks {
    let checks = Checks::start(environment, cluster, store);
    host.serve_checks(checks.clone(), cluster);
    repair::start(environment, cluster, store);
    checks
}

fn start_erasing(
    config: &Config,
    environment: &Environment,
    cluster: &Cluster,
    store: &Store,
    incidents: Incidents,
    metrics: &Metrics,
    kafka: &Kafka,
) -> Arc<dyn CommandSender> {
    let settings = CurrentSettings::new(cluster, environment);
    let commands = Arc::new(Commands::new(cluster, environment, store, incidents.clone()));
    let erasing = ErasureTasks {
        cluster: cluster.clone(),
        store: store.clone(),
        commands: commands.clone(),
        settings,
        incidents,
        rejections: metrics.ingest.rejections.clone(),
        bad_records: kafka.bad_records.clone(),
    };
    erasing.start(environment, config.write_out_interval);
    #[cfg(feature = "planted-bugs")]
    let commands = planted::eraser(commands);
    commands
}

#[cfg(not(feature = "planted-bugs"))]
fn append(append: ClusterAppend, _: &Environment) -> Arc<dyn EventLog> {
    Arc::new(append)
}

#[cfg(feature = "planted-bugs")]
fn append(append: ClusterAppend, environment: &Environment) -> Arc<dyn EventLog> {
    planted::append(append, environment.tasks.clone())
}

#[cfg(not(feature = "planted-bugs"))]
fn partitions(cluster: &Cluster) -> Arc<dyn hourmark_query::Partitions> {
    Arc::new(ClusterPartitions(cluster.clone()))
}

#[cfg(feature = "planted-bugs")]
fn partitions(cluster: &Cluster) -> Arc<dyn hourmark_query::Partitions> {
    planted::leaders(ClusterPartitions(cluster.clone()))
}
