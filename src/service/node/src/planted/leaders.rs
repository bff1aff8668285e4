//! Planted bugs in calls to leaders.

use crate::reads::ClusterPartitions;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::lock;
use cluster::planted::has;
use hourmark_query::{CallError, Partitions};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Adds the planted bug, if there is one here.
pub fn leaders(partitions: ClusterPartitions) -> Arc<dyn Partitions> {
    match has("answers-again") {
        true => Arc::new(ReusedResponses { partitions, last: Mutex::default() }),
        false => Arc::new(partitions),
    }
}

/// Briefly reuses the leader's last response for a repeated query, although that response is older than the query.
struct ReusedResponses {
    partitions: ClusterPartitions,
    last: Mutex<BTreeMap<(PartitionId, Bytes), (Instant, Bytes)>>,
}

/// How long a response is used again.
const MOMENT: Duration = Duration::from_millis(100);

/// Offset of the query in a request: behind the version and the time limit, which take 3 bytes.
const QUERY_AT: usize = 3;

#[async_trait]
impl Partitions for ReusedResponses {
    fn all(&self) -> Vec<PartitionId> {
        self.partitions.all()
    }

    fn of_slot(&self, slot: u16) -> PartitionId {
        self.partitions.of_slot(slot)
    }

    async fn ask_leader(&self, partition: PartitionId, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        let query = (partition, request.slice(QUERY_AT..));
        let last = lock(&self.last).get(&query).cloned();
        if let Some((at, response)) = last
            && at.elapsed() < MOMENT
        {
            return Ok(response);
        }
        let response = self.partitions.ask_leader(partition, request, deadline).await?;
        lock(&self.last).insert(query, (Instant::now(), response.clone()));
        Ok(response)
    }
}
