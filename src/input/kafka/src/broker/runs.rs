//! Follows the idempotent batches on one connection: tells each its [run](KafkaSequence), and keeps it from overtaking a rejected one.
//!
//! A batch with only bad records leaves only losses. Java and librdkafka then start a new epoch, but kafkajs gives its sequence to their
//! next batch.

use crate::records::RecordBatch;
use hourmark_model::domain::{KafkaSequence, ProducerId};
use hourmark_model::format::RequestKey;
use std::collections::BTreeMap;
use tokio::sync::oneshot;
use xxhash_rust::xxh3::xxh3_64;

/// The topic partitions that are followed at a time. Beyond it, all runs start again.
const PRODUCERS_MAX: usize = 1024;

/// The newest batch on a connection for each producer ID, hash of a topic and partition.
#[derive(Debug, Default)]
pub(super) struct Runs(BTreeMap<(i64, u64, i32), Newest>);

#[derive(Debug)]
struct Newest {
    epoch: i16,
    first: u32,
    /// The sequence of a batch that would continue its run.
    next: KafkaSequence,
    cleared: oneshot::Receiver<()>,
}

/// The place of an idempotent batch among those of its producer.
pub(super) struct Turn {
    pub(super) key: RequestKey,
    previous: Option<oneshot::Receiver<()>>,
    cleared: oneshot::Sender<()>,
}

impl Runs {
    /// Returns the turn of a batch, if it is idempotent. Must be called in the order in which the batches were sent.
    pub(super) fn turn(&mut self, batch: &RecordBatch, topic: &str, partition: i32) -> Option<Turn> {
        let first = u32::try_from(batch.base_sequence).ok().filter(|_| batch.producer_id >= 0)?;
        let topic_hash = xxh3_64(topic.as_bytes());
        let producer = ProducerId::of_kafka(batch.producer_id, batch.producer_epoch, topic_hash, partition);
        let key = (batch.producer_id, topic_hash, partition);
        let previous = self.0.remove(&key).filter(|previous| previous.epoch == batch.producer_epoch);
        let continued = previous.as_ref().map(|previous| previous.next).filter(|next| next.first == first);
        let sequence = continued.unwrap_or(KafkaSequence { first, run: 0 });
        if self.0.len() >= PRODUCERS_MAX {
            self.0.clear();
        }
        let (cleared, receiver) = oneshot::channel();
        let next = sequence.after(batch.count.unsigned_abs());
        self.0.insert(key, Newest { epoch: batch.producer_epoch, first, next, cleared: receiver });
        Some(Turn {
            key: RequestKey::KafkaBatch { producer, sequence },
            // A client that uses a sequence again has seen its rejection, so this batch was not in flight behind it.
            previous: previous.filter(|previous| previous.first != first).map(|previous| previous.cleared),
            cleared,
        })
    }
}

impl Turn {
    /// Returns whether all earlier batches have passed their checks, so that this one may be stored.
    ///
    /// Kafka stores nothing behind a rejected batch. Clients rely on that, and send the later batches again under a new epoch.
    pub(super) async fn may_be_stored(&mut self) -> bool {
        match self.previous.take() {
            Some(previous) => previous.await.is_ok(),
            None => true,
        }
    }

    /// Lets the next batch be stored. If a turn is dropped instead, the later batches fail.
    pub(super) fn clear(self) {
        // The connection may have ended.
        let _ = self.cleared.send(());
    }
}
