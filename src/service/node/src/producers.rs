//! Reports how full the tables of producers are, and gives each table its capacity before that is needed.

use cluster::Cluster;
use cluster::environment::Environment;
use hourmark_metrics::ProducerMetrics;
use hourmark_model::format::ProducerCapacity;
use hourmark_store::{PRODUCERS_MAX, ProducerUsage, Store, capacity_share};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// How long an append may take: longer than an election.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Starts the task.
pub fn start(
    environment: &Environment,
    cluster: &Cluster,
    store: &Store,
    capacity: ProducerCapacity,
    metrics: &ProducerMetrics,
) {
    environment.tasks.spawn("tables of producers", watch(cluster.clone(), store.clone(), capacity, metrics.clone()));
}

async fn watch(cluster: Cluster, store: Store, capacity: ProducerCapacity, metrics: ProducerMetrics) {
    metrics.producers_max.set(PRODUCERS_MAX);
    loop {
        let capacity = capacity_share(capacity, cluster.replicas_per_node());
        metrics.sequences_max.set(capacity.0);
        let tables: Vec<_> = store.partitions().iter().map(|state| (state.id(), state.producer_usage())).collect();
        metrics.producers.set(tables.iter().map(|(_, usage)| usage.producers).max().unwrap_or(0));
        metrics.sequences.set(tables.iter().map(|(_, usage)| usage.size).max().unwrap_or(0));

        for (partition, usage) in tables {
            let is_led = cluster.leaderships().borrow().contains_key(&partition);
            if is_led
                && needs(usage, capacity)
                && let Err(error) = cluster.append(partition, capacity.encode(), Instant::now() + TIMEOUT).await
            {
                tracing::debug!(%partition, %error, "cannot set the capacity for producers at the moment");
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Without a capacity, a table rejects new producers at half of the full one, so a sixteenth leaves ample time. Most tables never get
/// there.
fn needs(usage: ProducerUsage, capacity: ProducerCapacity) -> bool {
    usage.capacity < Some(capacity) && usage.size >= capacity.0 / 16
}
