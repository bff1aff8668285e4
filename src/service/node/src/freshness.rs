//! Passes recent commit offsets to the store's partitions, so that `local` results can report their age.

use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_store::Store;
use std::time::Duration;

/// As often as leaders send heartbeats by default.
const INTERVAL: Duration = Duration::from_millis(200);

/// Starts the task, for all partitions that this node holds at each time.
pub fn start(environment: &Environment, cluster: &Cluster, store: &Store) {
    let (cluster, store) = (cluster.clone(), store.clone());
    environment.tasks.spawn("freshness", async move {
        loop {
            for state in store.partitions() {
                if let Some((at, committed)) = cluster.replica(state.id()).and_then(|replica| replica.last_committed())
                {
                    state.note_committed(at, committed);
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    });
}
