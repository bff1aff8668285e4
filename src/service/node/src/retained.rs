//! What a node does by itself about retained events: it tells its partitions the setting and what has expired, and repairs their files.
//!
//! For a repair, the request and the response are sealed layouts (version 134, CRC32C) of an [`EventSelection`] and an [`EventRun`] in
//! postcard. An empty response means that the replica cannot help.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Backoff, Environment, Tasks, is_exhausted};
use cluster::{AppendError, Cluster, PartitionId, Target};
use futures::future::join_all;
use hourmark_cluster_settings::CurrentSettings;
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{NodeRequest, RetentionMark};
use hourmark_query::Conditions as _;
use hourmark_scan::{EventRun, EventSelection};
use hourmark_store::{Error, PartitionState, Store, events};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LAYOUT: &str = "copy of events";
const VERSION: u8 = NodeRequest::RetainedEvents as u8;
/// How often to look for expired events and for damage.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause between repairs grows to this while they fail, because each attempt reads the damaged files.
const REPAIR_PAUSE_MAX: Duration = Duration::from_mins(1);
/// How long an append or a call may take: longer than an election.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Starts the tasks.
pub fn start(environment: &Environment, cluster: &Cluster, store: &Store) {
    let settings = CurrentSettings::new(cluster, environment);
    environment.tasks.spawn("event expiry", mark_led_partitions(cluster.clone(), store.clone(), settings));
    environment.tasks.spawn("event repair", repair(cluster.clone(), store.clone(), environment.tasks.clone()));
}

/// Appends a mark to every partition, so that it holds for all events that are sent after this returns.
pub async fn mark_all(cluster: &Cluster, mark: RetentionMark) -> Result<(), AppendError> {
    join_all(cluster.partitions().into_iter().map(|partition| append(cluster, partition, mark)))
        .await
        .into_iter()
        .collect()
}

/// Reads this node's replica for another node's repair.
pub async fn serve(store: &Store, tasks: &Tasks, partition: PartitionId, request: &[u8]) -> Bytes {
    let selection = codec::open(LAYOUT, VERSION, request).and_then(Reader::last_value);
    let (Some(state), Ok(selection)) = (store.find(partition), selection) else { return Bytes::new() };
    let read = move || match events::read(&state, selection) {
        Ok(Ok(run)) => codec::seal_value(VERSION, &run),
        _ => Bytes::new(),
    };
    tasks.blocking(read).await
}

/// Appends a mark, also if the leader's disk is full.
pub async fn append(cluster: &Cluster, partition: PartitionId, mark: RetentionMark) -> Result<(), AppendError> {
    cluster.append_maintenance(partition, mark.encode(), Instant::now() + TIMEOUT).await.map(drop)
}

async fn mark_led_partitions(cluster: Cluster, store: Store, settings: CurrentSettings) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let replicas = cluster.replicas_per_node() as u64;
        let led = cluster.leaderships().borrow().clone();
        let due = led
            .into_keys()
            .filter_map(|id| Some(append(&cluster, id, due_mark(&store.find(id)?, &settings, replicas)?)));
        for error in join_all(due).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "cannot apply the retention of events at the moment");
        }
    }
}

/// Returns the mark that a partition lacks. The setting itself is missing after a restore, or if the node that changed it has crashed.
fn due_mark(state: &PartitionState, settings: &CurrentSettings, replicas: u64) -> Option<RetentionMark> {
    let known = events::mark(state);
    let current = settings.get().filter(|current| current.expiry.revision >= known.revision)?;
    let revision = current.expiry.revision;
    let retention = current.settings.events.retention?;
    let now_ms = settings.now().0;
    if retention.is_on() != known.is_on {
        return Some(RetentionMark::switch(revision, retention.is_on(), now_ms));
    }
    let period_ms = retention.period.as_millis() as u64;
    let mark = events::expiry(state, settings.expiry_time().0, period_ms, retention.bytes_max / replicas)?;
    Some(RetentionMark { revision, ..mark })
}

async fn repair(cluster: Cluster, store: Store, tasks: Tasks) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let mut pauses = Backoff::new(LOOK_INTERVAL, REPAIR_PAUSE_MAX);
        while store.partitions().iter().any(|state| !events::damage(state).is_empty()) {
            for state in store.partitions() {
                match events::repair(&state, &Holders { cluster: &cluster, partition: state.id() }).await {
                    Ok(()) => {}
                    Err(Error::Rows(error)) if !is_exhausted(&error) => {
                        return tasks.fail(format!("cannot repair events: {error}"));
                    }
                    Err(error) => {
                        tracing::warn!(partition = state.id().0, %error, "cannot repair events; retrying later")
                    }
                }
            }
            sleep(pauses.next_wait()).await;
        }
    }
}

/// The other nodes with a replica of a partition.
struct Holders<'a> {
    cluster: &'a Cluster,
    partition: PartitionId,
}

#[async_trait]
impl events::Peers for Holders<'_> {
    async fn read(&self, selection: EventSelection, end: u64) -> Option<EventRun> {
        let &Holders { cluster, partition } = self;
        for node in
            cluster.holders(partition).into_iter().filter(|node| *node != cluster.node_id() && cluster.is_alive(*node))
        {
            let request = codec::seal_value(VERSION, &selection);
            let response = cluster
                .call(partition, Target::Node(node), request, Instant::now() + TIMEOUT)
                .await
                .unwrap_or_default();
            if let Ok(run) = codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value::<EventRun>)
                && run.end >= end
            {
                return Some(run);
            }
        }
        None
    }
}
