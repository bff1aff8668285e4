//! What the cluster needs from the product: state machines for partitions, and responses to other nodes.

use super::brokers;
use super::checks::{Checks, is_whole_at};
use super::otlp::{Otlp, Roots};
use super::rehearsal::Rehearsals;
use super::senders::{ContentNote, HistogramNote, Instances, Senders};
use super::shortage::Shortage;
use super::warnings::{DiskOutlook, Warnings};
use super::{outcomes, retained};
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Environment, is_exhausted};
use cluster::{Cluster, Host, KeySource, NodeId, Offset, PartitionId, StateMachine};
use hourmark_attention::Attention;
use hourmark_auth::KnownApps;
use hourmark_cluster_settings::{ClusterSettings, CurrentSettings};
use hourmark_incidents::Incidents;
use hourmark_metrics::{Metrics, StoreMetrics};
use hourmark_model::format::NodeRequest;
use hourmark_node_config::Config;
use hourmark_query::{PartitionReader, Query};
use hourmark_recovery::Replicas;
use hourmark_routes::admin::Starting;
use hourmark_server::access::KeyGate;
use hourmark_server::ingest::otlp::Rules;
use hourmark_sources::{Lags, Supervisor};
use hourmark_store::{Engine, Policy, Store};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::sleep;

/// How often to try again to open the store while the disk is full.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

/// Opens partitions in the node's store, and serves the requests of other nodes once the node is ready.
pub struct ProductHost {
    /// Empty for none.
    zone: String,
    environment: Environment,
    engine: Engine,
    policy: Policy,
    metrics: StoreMetrics,
    starting: Starting,
    gate: KeyGate,
    store: OnceCell<Store>,
    led: OnceLock<PartitionReader>,
    attention: OnceLock<(Attention, Incidents)>,
    kafka_address: OnceLock<String>,
    sources: OnceLock<Arc<Supervisor>>,
    backups: OnceLock<Replicas>,
    checks: OnceLock<Checks>,
    cluster: OnceLock<Cluster>,
    rehearsals: Rehearsals,
    warnings: OnceLock<Arc<Warnings>>,
    pub disk: Arc<DiskOutlook>,
    pub shortage: Shortage,
    pub metric_senders: Senders,
    pub span_senders: Senders,
    pub histogram_senders: Senders<HistogramNote>,
    pub histogram_contents: Senders<ContentNote>,
    pub instances: Instances,
}

impl ProductHost {
    /// Creates the host. Its store is opened when the cluster's settings are known.
    pub fn new(
        environment: &Environment,
        config: &Config,
        engine: Engine,
        metrics: &Metrics,
        starting: Starting,
        gate: KeyGate,
    ) -> ProductHost {
        ProductHost {
            zone: config.zone.clone(),
            environment: environment.clone(),
            engine,
            policy: Policy { interval: config.write_out_interval, ..Policy::within(config.changed_rollups_bytes()) },
            metrics: metrics.store.clone(),
            starting,
            gate,
            store: OnceCell::new(),
            led: OnceLock::new(),
            attention: OnceLock::new(),
            kafka_address: OnceLock::new(),
            sources: OnceLock::new(),
            backups: OnceLock::new(),
            checks: OnceLock::new(),
            cluster: OnceLock::new(),
            rehearsals: Rehearsals::default(),
            warnings: OnceLock::new(),
            disk: Arc::default(),
            shortage: Shortage::default(),
            metric_senders: Senders::of_metrics(),
            span_senders: Senders::of_spans(),
            histogram_senders: Senders::of_histograms(),
            histogram_contents: Senders::of_contents(),
            instances: Instances::default(),
        }
    }

    /// Returns the node's store. The first call opens it with the cluster's settings.
    pub async fn store(&self, settings: &ClusterSettings) -> io::Result<Store> {
        #[cfg(feature = "planted-bugs")]
        let settings = &super::planted::sketches(*settings);
        let open = || {
            Store::open(
                &self.environment,
                self.engine.clone(),
                settings.sketch(),
                self.policy.clone(),
                self.metrics.clone(),
            )
        };
        Ok(self.store.get_or_try_init(open).await?.clone())
    }

    /// Returns the node's store. If the disk is too full to open it, waits until there is space.
    pub async fn store_when_there_is_room(&self, settings: &ClusterSettings) -> io::Result<Store> {
        self.starting.waits_for("opening the stored rollups");
        loop {
            match self.store(settings).await {
                Err(error) if is_exhausted(&error) => {
                    tracing::warn!(%error, "cannot open the store; retrying");
                    self.starting.waits_for(&format!("opening the stored rollups: {error}"));
                    sleep(ROOM_INTERVAL).await;
                }
                opened => return opened,
            }
        }
    }

    /// Returns the node's side of OTLP, whose notes about senders this host serves to other nodes.
    pub fn otlp(
        &self,
        cluster: &Cluster,
        settings: &CurrentSettings,
        rules: Rules,
        apps: &KnownApps,
        query: &Query,
        lags: Lags,
    ) -> Otlp {
        Otlp {
            cluster: cluster.clone(),
            settings: settings.clone(),
            rules,
            roots: Roots::start(&self.environment, cluster, settings),
            metric_senders: self.metric_senders.clone(),
            span_senders: self.span_senders.clone(),
            histogram_senders: self.histogram_senders.clone(),
            histogram_contents: self.histogram_contents.clone(),
            instances: self.instances.clone(),
            rejected: Default::default(),
            uncounted: Default::default(),
            widening: Default::default(),
            automatic: Default::default(),
            apps: apps.clone(),
            query: query.clone(),
            lags,
        }
    }

    /// Tells other nodes from now on that this one accepts Kafka producers at this address.
    pub fn advertise_kafka(&self, address: String) {
        self.kafka_address.get_or_init(|| address);
    }

    /// Responds to other nodes' requests about sources from now on.
    pub fn serve_sources(&self, supervisor: Arc<Supervisor>) {
        self.sources.get_or_init(|| supervisor);
    }

    /// Responds to other nodes' requests for backups and restores from now on.
    pub fn serve_backups(&self, replicas: Replicas) {
        self.backups.get_or_init(|| replicas);
    }

    /// Checks this node's files for other nodes from now on, and asks them to check theirs before a replica is dropped.
    pub fn serve_checks(&self, checks: Checks, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
        self.checks.get_or_init(|| checks);
    }

    /// Gives other nodes the attention list of this node's latest round from now on.
    pub fn serve_attention(&self, attention: Attention, incidents: Incidents) {
        self.attention.get_or_init(|| (attention, incidents));
    }

    /// Gives other nodes the warnings of this one from now on.
    pub fn serve_warnings(&self, warnings: Arc<Warnings>) {
        self.warnings.get_or_init(|| warnings);
    }

    /// Starts to serve the queries of other nodes.
    pub fn serve_with(&self, led: PartitionReader) {
        // An error would mean a second call, but a node calls this once.
        let _ = self.led.set(led);
    }
}

#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl Host for ProductHost {
    async fn open(&self, partition: PartitionId, settings: Bytes) -> io::Result<Arc<dyn StateMachine>> {
        self.open_before_log(partition, settings, None).await
    }

    async fn open_before_log(
        &self,
        partition: PartitionId,
        settings: Bytes,
        purged: Option<Offset>,
    ) -> io::Result<Arc<dyn StateMachine>> {
        let store = self.store(&ClusterSettings::decode(&settings)?).await?;
        let machine: Arc<dyn StateMachine> = Arc::new(store.open_before_log(partition, purged).await?);
        #[cfg(feature = "planted-bugs")]
        let machine = super::planted::machine(machine, self.environment.clock.now_ms());
        Ok(machine)
    }

    fn zone(&self) -> Option<&str> {
        Some(self.zone.as_str()).filter(|zone| !zone.is_empty())
    }

    fn starting(&self, what: &str) {
        self.starting.waits_for(what);
    }

    async fn is_whole(&self, partition: PartitionId, node: NodeId) -> bool {
        let Some(cluster) = self.cluster.get() else { return false };
        is_whole_at(cluster, node, partition).await == Some(true)
    }

    fn follow_keys(&self, keys: Arc<dyn KeySource>) {
        self.gate.follow(keys);
    }

    async fn close(&self, partition: PartitionId, settings: Bytes) -> io::Result<()> {
        let store = self.store(&ClusterSettings::decode(&settings)?).await?;
        Ok(store.remove_partition(partition).await?)
    }

    async fn serve(&self, partition: PartitionId, request: Bytes) -> Bytes {
        // Each part responds only once it has started. Until then, an empty response tells the caller that this node cannot help.
        match NodeRequest::of(&request) {
            // The reader also tells a newer node that it does not know a request.
            Some(NodeRequest::Read) | None => match self.led.get() {
                Some(led) => led.serve(partition, &request).await,
                None => hourmark_query::answer_while_starting(),
            },
            Some(NodeRequest::Outcome) => match self.store.get() {
                Some(store) => outcomes::serve(store, partition, &request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::Sources) => match self.sources.get() {
                Some(supervisor) => supervisor.serve(partition, &request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::Points) => {
                self.store.get().and_then(|store| crate::points::serve(store, partition, &request)).unwrap_or_default()
            }
            Some(NodeRequest::KafkaAddress) => brokers::serve(self.kafka_address.get()),
            Some(NodeRequest::Backup) => match self.backups.get() {
                Some(replicas) => replicas.serve(partition, &request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::WholeReplicas) => match self.checks.get() {
                Some(checks) => checks.serve(&request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::DiskShortage) => self.shortage.serve(),
            Some(NodeRequest::Warnings) => self.warnings.get().map(|warnings| warnings.serve()).unwrap_or_default(),
            Some(NodeRequest::Positions) => self.cluster.get().map(crate::positions::serve).unwrap_or_default(),
            Some(NodeRequest::Rehearsal) => match self.store.get() {
                Some(store) => self.rehearsals.serve(store, &self.environment.tasks, partition, &request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::Attention) => match self.attention.get() {
                Some((attention, incidents)) => attention.serve_latest(incidents.latest_round(), &request).await,
                None => Bytes::new(),
            },
            Some(NodeRequest::MetricSenders) => self.metric_senders.serve(),
            Some(NodeRequest::SpanSenders) => self.span_senders.serve(),
            Some(NodeRequest::HistogramSenders) => self.histogram_senders.serve(),
            Some(NodeRequest::HistogramContents) => self.histogram_contents.serve(),
            Some(NodeRequest::HistogramInstances) => self.instances.serve(),
            Some(NodeRequest::RetainedEvents) => match self.store.get() {
                Some(store) => retained::serve(store, &self.environment.tasks, partition, &request).await,
                None => Bytes::new(),
            },
        }
    }
}
