//! Checks this node's replicas on request, for `hourmark verify` and for other nodes.
//!
//! A check can take longer than any request, so checks are numbered and callers poll. All who ask during one check share the next one.
//!
//! Between nodes, the request and the response are sealed layouts (version 132, CRC32C) of an optional number and a [`FileCheck`] in postcard.

use bytes::Bytes;
use cluster::environment::Environment;
use cluster::{Cluster, NodeId, PartitionId, Target};
use hourmark_api::{FileCheck, ReplicaCheck};
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec::{self, Reader};
use hourmark_store::{Error, Store, events};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

const LAYOUT: &str = "check of replicas";
const VERSION: u8 = NodeRequest::Check as u8;

/// How long a request waits for the result. This is less than the timeout of one call attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// How long another node may take to respond to one request.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a replica is read if an import or a snapshot keeps changing it.
const ATTEMPTS_MAX: usize = 3;

/// The start of a problem that affects no rollup. Nodes recognize it by these words, so they must never change.
const ONLY_EVENTS: &str = "retained events are damaged";

/// The checks of this node. Cheap to clone.
#[derive(Clone)]
pub struct Checks(watch::Sender<Progress>);

/// Invariant: `finished.number <= begun <= requested <= begun + 1`.
#[derive(Default)]
struct Progress {
    requested: u64,
    begun: u64,
    finished: FileCheck,
}

impl Checks {
    /// Starts the task that runs the requested checks.
    pub fn start(environment: &Environment, cluster: &Cluster, store: &Store) -> Checks {
        let checks = Checks(watch::Sender::default());
        environment.tasks.spawn("requested checks", checks.clone().run(cluster.clone(), store.clone()));
        checks
    }

    /// Waits briefly for the check with this number, or for a later one. Without a known number, it requests a new check.
    pub async fn poll(&self, number: Option<u64>) -> FileCheck {
        let requested = self.0.borrow().requested;
        let number = number.filter(|number| (1..=requested).contains(number)).unwrap_or_else(|| {
            self.0.send_modify(|progress| progress.requested = progress.begun + 1);
            self.0.borrow().requested
        });
        let mut progress = self.0.subscribe();
        match timeout(WAIT_MAX, progress.wait_for(|progress| progress.finished.number >= number)).await {
            Ok(Ok(progress)) => progress.finished.clone(),
            _ => FileCheck { number, replicas: None },
        }
    }

    /// Responds to another node.
    pub async fn serve(&self, request: &[u8]) -> Bytes {
        let Ok(number) = codec::open(LAYOUT, VERSION, request).and_then(Reader::last_value) else {
            return Bytes::new();
        };
        codec::seal_value(VERSION, &self.poll(number).await)
    }

    async fn run(self, cluster: Cluster, store: Store) {
        let mut requests = self.0.subscribe();
        while requests.wait_for(|progress| progress.requested > progress.begun).await.is_ok() {
            self.0.send_modify(|progress| progress.begun += 1);
            let mut replicas = Vec::new();
            for partition in cluster.partitions() {
                replicas.extend(check(&cluster, &store, partition).await);
            }
            self.0.send_modify(|progress| {
                progress.finished = FileCheck { number: progress.begun, replicas: Some(replicas) }
            });
        }
    }
}

/// Has another node read its files, and returns whether its rollups of a partition are whole. Returns `None` if the node does not
/// respond, or is too old for the request.
pub async fn is_whole_at(cluster: &Cluster, node: NodeId, partition: PartitionId) -> Option<bool> {
    let mut number: Option<u64> = None;
    loop {
        let request = codec::seal_value(VERSION, &number);
        let response = cluster.call(partition, Target::Node(node), request, Instant::now() + CALL_TIMEOUT).await;
        match codec::open(LAYOUT, VERSION, &response.unwrap_or_default()).and_then(Reader::last_value) {
            Ok(FileCheck { replicas: Some(all), .. }) => {
                let is_whole = |check: &ReplicaCheck| {
                    check.problem.as_ref().is_none_or(|problem| problem.starts_with(ONLY_EVENTS))
                };
                return Some(all.iter().any(|check| check.partition == partition.0 && is_whole(check)));
            }
            Ok(running) => number = Some(running.number),
            Err(_) => return None,
        }
    }
}

fn damaged_events(store: &Store, partition: PartitionId) -> Option<String> {
    let damage = events::damage(&store.find(partition)?);
    let more = if damage.len() > 1 { format!(", and {} more", damage.len() - 1) } else { String::new() };
    Some(format!("{ONLY_EVENTS} in partition {partition}, but no statistics are: {}{more}", damage.first()?))
}

/// Checks one replica. Returns `None` if this node should not have one.
async fn check(cluster: &Cluster, store: &Store, partition: PartitionId) -> Option<ReplicaCheck> {
    let result = |problem| ReplicaCheck { partition: partition.0, problem };
    for _ in 0..ATTEMPTS_MAX {
        let checked = store.check(partition).await;
        match checked {
            Err(error @ Error::Damaged { .. }) => return Some(result(Some(error.to_string()))),
            // The store has an empty state in place of a lost one, and that passes any check.
            _ if cluster.replica(partition).is_none() => {
                return cluster.closed_replicas().remove(&partition).map(Some).map(result);
            }
            Ok(()) => return Some(result(damaged_events(store, partition))),
            Err(Error::Busy | Error::Replaced | Error::Closed) => {}
            Err(error) => return Some(result(Some(format!("cannot check partition {partition}: {error}")))),
        }
    }
    Some(result(Some(format!(
        "partition {partition} changes too quickly to be checked; retry when imports have ended"
    ))))
}
