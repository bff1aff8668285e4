//! Checks this node's replicas on request, for `hourmark verify` and for other nodes.
//!
//! A check can take longer than any request, so checks are numbered and callers poll. All who ask during one check share the next one.
//!
//! Between nodes, the request and the response are sealed layouts (version 139, CRC32C) of an optional number and a [`Verdict`] in
//! postcard.

use bytes::Bytes;
use cluster::environment::{Environment, is_exhausted};
use cluster::{Cluster, NodeId, PartitionId, Target};
use hourmark_admin_api::{FileCheck, ReplicaCheck};
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec::{self, Reader};
use hourmark_store::{Error, Store, events};
use std::io;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

const LAYOUT: &str = "check of replicas";
const VERSION: u8 = NodeRequest::WholeReplicas as u8;

/// How long a request waits for the result. This is less than the timeout of one call attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// How long another node may take to respond to one request.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a replica is read if an import or a snapshot keeps changing it.
const ATTEMPTS_MAX: usize = 3;

/// The start of a problem that affects no rollup.
const ONLY_EVENTS: &str = "retained events are damaged";

/// The checks of this node. Cheap to clone.
#[derive(Clone)]
pub struct Checks(watch::Sender<Progress>);

/// The number of a check and, once it has finished, the partitions whose rollups are whole.
type Verdict = (u64, Option<Vec<PartitionId>>);

/// The result of checking one replica.
enum Finding {
    Whole,
    /// The rollups are whole, but `verify` has something to report.
    Remark(String),
    /// The rollups are damaged, or cannot be read.
    Problem(String),
}

/// Invariant: `finished.number <= begun <= requested <= begun + 1`.
#[derive(Default)]
struct Progress {
    requested: u64,
    begun: u64,
    finished: FileCheck,
    /// The partitions whose rollups that check has found whole.
    whole: Vec<PartitionId>,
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
        let check = self.poll(number).await;
        let verdict: Verdict = (check.number, check.replicas.map(|_| self.0.borrow().whole.clone()));
        codec::seal_value(VERSION, &verdict)
    }

    async fn run(self, cluster: Cluster, store: Store) {
        let mut requests = self.0.subscribe();
        while requests.wait_for(|progress| progress.requested > progress.begun).await.is_ok() {
            self.0.send_modify(|progress| progress.begun += 1);
            let unchecked = store.check_row_files().await.err();
            let mut replicas = Vec::new();
            let mut whole = Vec::new();
            for partition in cluster.partitions() {
                let Some(finding) = check(&cluster, &store, partition, unchecked.as_ref()).await else { continue };
                if !matches!(finding, Finding::Problem(_)) {
                    whole.push(partition);
                }
                let problem = match finding {
                    Finding::Whole => None,
                    Finding::Remark(text) | Finding::Problem(text) => Some(text),
                };
                replicas.push(ReplicaCheck { partition: partition.0, problem });
            }
            self.0.send_modify(|progress| {
                progress.finished = FileCheck { number: progress.begun, replicas: Some(replicas) };
                progress.whole = whole;
            });
        }
    }
}

/// Has another node read its files, and returns whether its rollups of a partition are whole. Returns `None` if the node does not
/// respond.
pub async fn is_whole_at(cluster: &Cluster, node: NodeId, partition: PartitionId) -> Option<bool> {
    let mut number: Option<u64> = None;
    loop {
        let request = codec::seal_value(VERSION, &number);
        let response = cluster.call(partition, Target::Node(node), request, Instant::now() + CALL_TIMEOUT).await;
        match codec::open(LAYOUT, VERSION, &response.ok()?).and_then(Reader::last_value::<Verdict>).ok()? {
            (_, Some(whole)) => return Some(whole.contains(&partition)),
            (running, None) => number = Some(running),
        }
    }
}

/// Judges a replica whose rollups have passed their check. `unchecked`: why the files of the row store could not be checked.
fn judge_other_files(store: &Store, partition: PartitionId, unchecked: Option<&io::Error>) -> Finding {
    let Some(error) = unchecked else {
        return damaged_events(store, partition).map_or(Finding::Whole, Finding::Remark);
    };
    let text = format!("cannot check the files of the row store: {error}");
    // Moving replicas away is a remedy for a full disk, so it must not wait for free space.
    if is_exhausted(error) { Finding::Remark(text) } else { Finding::Problem(text) }
}

fn damaged_events(store: &Store, partition: PartitionId) -> Option<String> {
    let damage = events::damage(&store.find(partition)?);
    let more = if damage.len() > 1 { format!(", and {} more", damage.len() - 1) } else { String::new() };
    Some(format!("{ONLY_EVENTS} in partition {partition}, but no statistics are: {}{more}", damage.first()?))
}

/// Checks one replica. Returns `None` if this node should not have one.
async fn check(
    cluster: &Cluster,
    store: &Store,
    partition: PartitionId,
    unchecked: Option<&io::Error>,
) -> Option<Finding> {
    // Reading the damaged page would stop the node.
    if let Some(file) = store.damaged_row_file().filter(|_| cluster.replica(partition).is_some()) {
        return Some(Finding::Problem(format!(
            "file {} is damaged; see \"A file is damaged\" in the runbook",
            file.display()
        )));
    }
    for _ in 0..ATTEMPTS_MAX {
        let checked = store.check(partition).await;
        match checked {
            Err(error @ Error::Damaged { .. }) => return Some(Finding::Problem(error.to_string())),
            // The store has an empty state in place of a lost one, and that passes any check.
            _ if cluster.replica(partition).is_none() => {
                return cluster.closed_replicas().remove(&partition).map(Finding::Problem);
            }
            Ok(()) => return Some(judge_other_files(store, partition, unchecked)),
            Err(Error::Busy | Error::Replaced | Error::Closed) => {}
            Err(error) => return Some(Finding::Problem(format!("cannot check partition {partition}: {error}"))),
        }
    }
    Some(Finding::Problem(format!(
        "partition {partition} changes too quickly to be checked; retry when imports have ended"
    )))
}
