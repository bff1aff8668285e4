//! Stores the requests of switched apps as lost if their instance's request histogram has reached no node in time.

use super::{Otlp, STEP_TIMEOUT};
use crate::peers;
use crate::senders::Reported;
use futures::{StreamExt as _, stream};
use hourmark_ingest::Intake;
use hourmark_model::format::NodeRequest;
use hourmark_server::ingest::otlp::Unreported;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The nodes' lists of instances can be long, so a node asks for them only this often.
const SETTLEMENT_INTERVAL: Duration = Duration::from_secs(20);

/// Concurrent writes share their entries in the log.
const WRITES_AT_ONCE: usize = 64;

impl Otlp {
    /// Decides about the exports that wait on this node, for as long as the node runs.
    pub async fn settle_instances(self: Arc<Self>, intake: Intake) {
        loop {
            sleep(SETTLEMENT_INTERVAL).await;
            if self.instances.expire() {
                let lost = self.instances.settle(&self.reported_by_nodes().await);
                stream::iter(lost).for_each_concurrent(WRITES_AT_ONCE, |export| self.store(export, &intake)).await;
            }
        }
    }

    async fn reported_by_nodes(&self) -> Vec<Reported> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        let mut responses = peers::ask_all::<Reported>(&self.cluster, NodeRequest::HistogramInstances, deadline).await;
        let nodes = self.cluster.status().nodes.into_iter().filter(|node| self.cluster.is_alive(node.id));
        nodes.map(|node| responses.remove(&node.id).flatten()).collect()
    }

    async fn store(&self, export: Unreported, intake: &Intake) {
        let hash = export.hash;
        match export.store(intake).await {
            Ok(()) => self.instances.forget(hash),
            Err(error) => tracing::debug!(%error, "cannot store lost requests at the moment"),
        }
    }
}
