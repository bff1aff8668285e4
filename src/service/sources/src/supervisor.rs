//! Runs the readers of the sources whose home partition this node leads, and responds to other nodes' requests about sources.
//!
//! Correctness does not depend on there being one reader, so the supervisor only polls.

use super::definitions::Definitions;
use super::messages::{self, LeaderOffsets, Request};
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::lock;
use hourmark_kafka::consumer::{Reader, Writer};
use hourmark_metrics::{GaugeCollector, SourceGauges};
use hourmark_model::format::{SourceDefinition, SourceDefinitions, SourceId, SourceMode, TopicOffsets};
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
    writer: Arc<Writer>,
    running: Mutex<BTreeMap<SourceId, Running>>,
}

/// A reader, which ends when this is dropped.
struct Running {
    reader: Arc<Reader>,
    task: JoinHandle<()>,
}

impl Supervisor {
    pub(super) fn start(
        definitions: Definitions,
        store: Store,
        writer: Arc<Writer>,
        gauges: GaugeCollector,
    ) -> Arc<Supervisor> {
        let tasks = definitions.environment.tasks.clone();
        let supervisor = Arc::new(Supervisor { definitions, store, writer, running: Mutex::default() });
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
        match messages::decode::<Request>(request) {
            Some(Request::Offsets(source)) => messages::encode(&self.offsets(partition, source).await),
            Some(Request::Progress(source)) => {
                let progress = lock(&self.running).get(&source).map(|running| running.reader.progress());
                messages::encode(&progress.map(|progress| (self.definitions.cluster.node_id(), progress)))
            }
            Some(Request::Counts(source)) => {
                messages::encode(&lock(&self.running).get(&source).map(|running| running.reader.counts()))
            }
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
        let (revision, SourceDefinitions(mut sources)) = self.definitions.get();
        let led = self.definitions.cluster.leaderships().borrow().clone();
        sources.retain(|_, source| led.contains_key(&self.definitions.home(source.id)));

        let mut running = lock(&self.running);
        running.retain(|_, running| {
            !running.task.is_finished() && sources.values().any(|source| source == running.reader.definition())
        });
        let mut gauges = BTreeMap::new();
        for (name, source) in sources {
            let is_active = source.mode == SourceMode::Active;
            let mut gauge = SourceGauges { is_paused: source.mode == SourceMode::Paused, ..SourceGauges::default() };
            if is_active {
                let reader = &running.entry(source.id).or_insert_with(|| self.spawn(&name, source)).reader;
                // The source may have been paused and resumed since the last poll.
                reader.cursor().confirm(revision);
                let progress = reader.progress();
                gauge.is_running = progress.is_running;
                gauge.lag_records = progress.lag();
            }
            gauges.insert(name, gauge);
        }
        gauges
    }

    fn spawn(&self, name: &str, source: SourceDefinition) -> Running {
        tracing::info!(source = name, topic = source.topic, "starting the reader of a source");
        let stored = Arc::new(LeaderOffsets(self.definitions.cluster.clone()));
        let reader = Arc::new(Reader::new(name, source, self.writer.clone(), stored));
        let work = read_until_stopped(reader.clone(), name.to_owned(), self.definitions.clone());
        Running { reader, task: self.definitions.environment.tasks.spawn("source reader", work) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Stores the reason in the definition, so that the source stays stopped on any node, even if the topic grows past its offsets.
async fn read_until_stopped(reader: Arc<Reader>, name: String, definitions: Definitions) {
    let reason = reader.run().await;
    tracing::error!(source = name, reason, "the source has stopped");
    let stopped = definitions.change(|sources| {
        // An admin may have fixed the cause in the meantime.
        if let Some(source) = sources.0.get_mut(&name).filter(|source| **source == *reader.definition()) {
            source.mode = SourceMode::Stopped(reason.clone());
        }
        Ok(())
    });
    if let Err(error) = stopped.await {
        tracing::warn!(source = name, %error, "cannot store that the source has stopped; checking its topic again");
    }
}
