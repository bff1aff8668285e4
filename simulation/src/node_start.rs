//! How the simulator starts a node: the contract between it and the product.

use cluster::Secret;
use cluster::environment::Environment;
use cluster::tls::Pem;
use futures::future::LocalBoxFuture;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Port that the nodes' HTTP servers listen on.
pub const HTTP_PORT: u16 = 3600;

/// Port that nodes listen on for each other.
pub const CLUSTER_PORT: u16 = 3601;

/// Port that nodes listen on for Kafka producers, in a run that has any.
pub const KAFKA_PORT: u16 = 9092;

/// The admin key of all nodes and clients, in a run with keys.
pub const ADMIN_KEY: &str = "hm_simulated-admin";

/// What a node is started with.
pub struct NodeStart {
    /// Its simulated environment.
    pub environment: Environment,
    /// Its name, which is also its host in the simulated world.
    pub name: String,
    /// Its zone; empty for none.
    pub zone: String,
    /// Where it listens for HTTP and is reached by clients.
    pub http_address: String,
    /// Where it listens for other nodes and is reached by them.
    pub cluster_address: String,
    /// Where it listens for Kafka producers; empty if the run has none.
    pub kafka_address: String,
    /// Cluster addresses of members to join; empty for the node that creates the cluster.
    pub join: Vec<String>,
    /// How long it listens for the nodes of an earlier cluster before it creates one.
    pub founding_wait: Option<Duration>,
    /// Partitions of a new cluster.
    pub partitions: u16,
    /// Replicas of each partition of a new cluster.
    pub replication_factor: u8,
    /// Size of a log file.
    pub segment_bytes: u64,
    /// Limit of the log's size.
    pub log_bytes_max: u64,
    /// How often aggregators write checkpoints; `None` leaves that to them.
    pub checkpoint_interval: Option<Duration>,
    /// How often rollups are written to disk.
    pub write_out_interval: Duration,
    /// After how long a silent node's replicas are created again on other nodes.
    pub replace_after: Duration,
    /// How long it waits to hear from all other nodes when it starts again.
    pub wait_for_all: Duration,
    /// Its files for other nodes, if it has any. They may change while it runs.
    pub certificates: Arc<Mutex<Option<Pem>>>,
    /// A key that it accepts for everything.
    pub admin_key: Option<Secret>,
    /// The feature level that it reports instead of its own.
    pub feature_level: Option<u16>,
    /// How many sequences of producers a partition remembers, instead of the real number.
    pub producer_capacity: Option<u64>,
    /// Completes when the node is to shut down.
    pub shutdown: LocalBoxFuture<'static, ()>,
}

/// Runs a node until it ends; it should end only when told to.
pub type StartNode = Rc<dyn Fn(NodeStart) -> LocalBoxFuture<'static, Result<(), String>>>;

/// The name of a node, which is also its host name.
pub fn node_name(number: u64) -> String {
    format!("n{number}")
}
