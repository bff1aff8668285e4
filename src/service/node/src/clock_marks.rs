//! Tells the partitions that this node leads what time it is, so that no stamp of a single node decides that. See decision 39.

use cluster::Cluster;
use cluster::environment::Environment;
use futures::future::join_all;
use hourmark_store::Store;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long an append may take: longer than an election.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Starts the task.
pub fn start(environment: &Environment, cluster: &Cluster, store: &Store) {
    environment.tasks.spawn("clock marks", mark_led_partitions(cluster.clone(), store.clone()));
}

async fn mark_led_partitions(cluster: Cluster, store: Store) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let led = cluster.leaderships().borrow().clone();
        let appends = led.into_keys().filter_map(|partition| {
            let mark = store.find(partition)?.due_clock_mark()?;
            Some(cluster.append(partition, mark.encode(), Instant::now() + TIMEOUT))
        });
        for error in join_all(appends).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "cannot append a clock mark at the moment");
        }
    }
}
