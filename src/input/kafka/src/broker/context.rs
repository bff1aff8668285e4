//! What all connections of producers share, and what they need from the node.

use super::unsupported::Warnings;
use crate::bad_records::BadRecords;
use crate::codec::Broker;
use crate::values::{Mapper, NoteRoots};
use cluster_base::SecretHash;
use cluster_base::environment::Environment;
use hourmark_auth::Account;
use hourmark_auth::account::InProgress;
use hourmark_ingest::Intake;
use hourmark_metrics::{KafkaMetrics, RecordMetrics};
use hourmark_model::format::RecordCounts;
use std::sync::{Arc, Mutex};

/// The parts of a node that serve producers.
pub struct Context {
    /// Runs tasks, and draws producer IDs.
    pub environment: Environment,
    /// The write path.
    pub intake: Intake,
    /// Checks API keys.
    pub gate: Arc<dyn Gate>,
    /// Knows the other nodes.
    pub directory: Arc<dyn Directory>,
    /// The field mapping for all topics.
    pub mapper: Arc<Mapper>,
    /// Learns of sampled roots.
    pub note_roots: NoteRoots,
    /// The topics that producers may send to; `*` stands for all.
    pub topics: Vec<String>,
    /// The number of partitions that each topic appears to have.
    pub partitions: u16,
    /// Receives the records that do not become events.
    pub bad_records: BadRecords,
    /// The port's own metrics. Events count in those of `intake`.
    pub metrics: KafkaMetrics,
    /// Counts the records that were read.
    pub counts: Arc<Mutex<RecordCounts>>,
    /// The same as metrics.
    pub record_metrics: RecordMetrics,
    /// Limits the warnings about clients.
    pub warnings: Warnings,
    /// Learns of the producers that are denied, and of the batches that cannot be retried.
    pub rejected_writes: hourmark_metrics::RejectedWrites,
}

impl Context {
    /// Fails for a topic that is not listed. Its records are probably meant for a Kafka broker.
    pub(super) fn check_topic(&self, name: &str) -> Result<(), String> {
        match self.topics.iter().any(|topic| topic == "*" || topic == name) {
            true => Ok(()),
            false => {
                Err(format!("topic {name:.249} is not in kafka_topics: add it there, or send it to a Kafka broker"))
            }
        }
    }
}

/// The other end of a connection.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Its `host:port`.
    pub address: String,
    /// Whether it is on this machine.
    pub is_local: bool,
    /// Whether it uses TLS.
    pub is_encrypted: bool,
}

/// Decides who may write.
pub trait Gate: Send + Sync + 'static {
    /// Admits one request of a client that has presented this secret.
    fn admit_producer(&self, secret: Option<SecretHash>, peer: &Peer) -> Result<Pass, Refusal>;

    /// Returns whether a client with this secret has the permission to write. Nothing is counted as a request.
    fn knows_producer(&self, secret: Option<SecretHash>, peer: &Peer) -> bool;
}

/// The permission for one request.
#[derive(Debug, Default)]
pub struct Pass {
    /// The request's API key; `None` if the cluster requires none.
    pub account: Option<Arc<Account>>,
    /// Counts the request against its key until it is dropped.
    pub in_progress: Option<InProgress>,
}

/// Why a request is not admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The client may not write, for this reason.
    Denied(String),
    /// The client may write, but has to wait for its quota.
    Busy,
}

/// The cluster, as producers see it.
pub trait Directory: Send + Sync + 'static {
    /// Returns an identity that is the same on all nodes.
    fn cluster_id(&self) -> String;

    /// Returns this node.
    fn own(&self) -> Broker;

    /// Returns the live nodes that accept producers. There is at least one.
    fn brokers(&self) -> Vec<Broker>;
}
