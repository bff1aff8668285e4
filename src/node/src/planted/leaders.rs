//! Planted bugs in asking leaders.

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
        true => Arc::new(AnswersAgain { partitions, last: Mutex::default() }),
        false => Arc::new(partitions),
    }
}

/// Answers a repeated question with the leader's last answer for a moment, although that is older than the question.
struct AnswersAgain {
    partitions: ClusterPartitions,
    last: Mutex<BTreeMap<(PartitionId, Bytes), (Instant, Bytes)>>,
}

/// How long an answer is used again.
const MOMENT: Duration = Duration::from_millis(100);

/// Offset of the question in a request: behind the version and the time limit, which take 3 bytes.
const QUESTION_AT: usize = 3;

#[async_trait]
impl Partitions for AnswersAgain {
    fn all(&self) -> Vec<PartitionId> {
        self.partitions.all()
    }

    fn of_slot(&self, slot: u16) -> PartitionId {
        self.partitions.of_slot(slot)
    }

    async fn ask_leader(&self, partition: PartitionId, request: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        let question = (partition, request.slice(QUESTION_AT..));
        let last = lock(&self.last).get(&question).cloned();
        if let Some((at, answer)) = last
            && at.elapsed() < MOMENT
        {
            return Ok(answer);
        }
        let answer = self.partitions.ask_leader(partition, request, deadline).await?;
        lock(&self.last).insert(question, (Instant::now(), answer.clone()));
        Ok(answer)
    }
}
