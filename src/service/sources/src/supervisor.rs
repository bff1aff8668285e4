//! Runs the readers of the sources whose home partition this node leads, and responds to other nodes' requests about sources.
//!
//! Correctness does not depend on there being one reader, so the supervisor only polls.

use super::definitions::Definitions;
use super::messages::{self, Request};
use super::readers::{Reader, Readers};
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::lock;
use hourmark_metrics::{GaugeCollector, SourceGauges};
use hourmark_model::format::{SourceDefinitions, SourceId, SourceMode, TopicOffsets};
use hourmark_store::Store;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// How soon a changed definition or leadership takes effect.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Less than an attempt at a call may take.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// The supervisor of a node's readers.
pub struct Supervisor {
    definitions: Definitions,
    store: Store,
    readers: Readers,
    running: Mutex<BTreeMap<SourceId, Running>>,
}

/// A reader, which ends when this is dropped.
struct Running {
    name: String,
    reader: Reader,
    task: JoinHandle<()>,
}

impl Supervisor {
    pub(super) fn start(
        definitions: Definitions,
        store: Store,
        readers: Readers,
        gauges: GaugeCollector,
    ) -> Arc<Supervisor> {
        let tasks = definitions.environment.tasks.clone();
        let supervisor = Arc::new(Supervisor { definitions, store, readers, running: Mutex::default() });
        let polling = supervisor.clone();
        tasks.spawn("source supervisor", async move {
            loop {
                gauges.show_sources(polling.reconcile());
                sleep(POLL_INTERVAL).await;
            }
        });
        supervisor
    }

    /// Responds to another node's request about sources.
    pub async fn serve(&self, partition: PartitionId, request: &[u8]) -> Bytes {
        let node = self.definitions.cluster.node_id();
        let reader = |source: SourceId| lock(&self.running).get(&source).map(|running| running.reader.clone());
        match messages::decode::<Request>(request) {
            Some(Request::Offsets(source)) => messages::encode(&self.offsets(partition, source).await),
            Some(Request::Progress(source)) if let Some(Reader::Kafka(reader)) = reader(source) => {
                messages::encode(&Some((node, reader.progress())))
            }
            Some(Request::Counts(source)) if let Some(Reader::Kafka(reader)) = reader(source) => {
                messages::encode(&Some(reader.counts()))
            }
            Some(Request::PrometheusProgress(source)) if let Some(Reader::Prometheus(reader)) = reader(source) => {
                messages::encode(&Some((node, reader.progress())))
            }
            Some(_) => messages::encode(&None::<()>),
            None => Bytes::new(),
        }
    }

    /// Stale offsets could not make a record count twice, but a reader might stop because Kafka no longer has them.
    async fn offsets(&self, partition: PartitionId, source: SourceId) -> Option<TopicOffsets> {
        let replica = self.definitions.cluster.replica(partition)?;
        let barrier = replica.read_barrier(Instant::now() + BARRIER_TIMEOUT).await.ok()?;
        let state = self.store.find(partition)?;
        (state.applied() >= Some(barrier)).then(|| state.source_offsets(source))
    }

    /// Starts and ends readers, and returns the metrics of the sources whose home this node leads.
    fn reconcile(&self) -> BTreeMap<String, SourceGauges> {
        let (revision, mut sources) = self.definitions.get();
        let led = self.definitions.cluster.leaderships().borrow().clone();
        let is_own = |id: SourceId| led.contains_key(&self.definitions.home(id));

        let mut running = lock(&self.running);
        running.retain(|id, one| !one.task.is_finished() && is_own(*id) && one.reader.is_current(&one.name, &sources));
        let mut gauges = BTreeMap::new();
        for (name, id) in
            Vec::from_iter(sources.ids().filter(|(_, id)| is_own(*id)).map(|(name, id)| (name.clone(), id)))
        {
            let gauge = match sources.mode_mut(&name, id).cloned() {
                Some(SourceMode::Active) => {
                    let reader = &running.entry(id).or_insert_with(|| self.spawn(&name, id, &sources)).reader;
                    // The source may have been paused and resumed since the last poll.
                    reader.cursor().confirm(revision);
                    reader.gauges(self.definitions.environment.clock.now_ms())
                }
                mode => SourceGauges { is_paused: mode == Some(SourceMode::Paused), ..SourceGauges::default() },
            };
            gauges.insert(name, gauge);
        }
        gauges
    }

    fn spawn(&self, name: &str, id: SourceId, sources: &SourceDefinitions) -> Running {
        tracing::info!(source = name, "starting the reader of a source");
        let reader = self.readers.create(name, sources);
        let work = read_until_stopped(reader.clone(), name.to_owned(), id, self.definitions.clone());
        Running { name: name.to_owned(), reader, task: self.definitions.environment.tasks.spawn("source reader", work) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Stores the reason in the definition, so that the source stays stopped on any node, even if the topic grows past its offsets.
async fn read_until_stopped(reader: Reader, name: String, id: SourceId, definitions: Definitions) {
    let reason = reader.run().await;
    tracing::error!(source = name, reason, "the source has stopped");
    let stopped = definitions.change(|sources| {
        // An admin may have fixed the cause in the meantime.
        if reader.is_current(&name, sources)
            && let Some(mode) = sources.mode_mut(&name, id)
        {
            *mode = SourceMode::Stopped(reason.clone());
        }
        Ok(())
    });
    if let Err(error) = stopped.await {
        tracing::warn!(source = name, %error, "cannot store that the source has stopped; starting it again");
    }
}
