//! Follows the idempotent batches on one connection: tells each its [run](KafkaSequence), and keeps it from overtaking a rejected one.

use crate::records::RecordBatch;
use hourmark_model::domain::{KafkaSequence, ProducerId, Sequence};
use std::collections::BTreeMap;
use tokio::sync::oneshot;
use xxhash_rust::xxh3::xxh3_64;

/// The topic partitions that are followed at a time. Beyond it, all runs start again.
const PRODUCERS_MAX: usize = 1024;

/// The newest batch of each producer on a connection.
#[derive(Debug, Default)]
pub(super) struct Runs(BTreeMap<ProducerId, Newest>);

#[derive(Debug)]
struct Newest {
    /// The sequence of a batch that would continue its run.
    next: KafkaSequence,
    cleared: oneshot::Receiver<()>,
}

/// The place of an idempotent batch among those of its producer.
pub(super) struct Turn {
    pub(super) identity: (ProducerId, Sequence),
    previous: Option<oneshot::Receiver<()>>,
    cleared: oneshot::Sender<()>,
}

impl Runs {
    /// Returns the turn of a batch, if it is idempotent. Must be called in the order in which the batches were sent.
    pub(super) fn turn(&mut self, batch: &RecordBatch, topic: &str, partition: i32) -> Option<Turn> {
        let first = u32::try_from(batch.base_sequence).ok().filter(|_| batch.producer_id >= 0)?;
        let producer =
            ProducerId::of_kafka(batch.producer_id, batch.producer_epoch, xxh3_64(topic.as_bytes()), partition);
        let previous = self.0.remove(&producer);
        let continued = previous.as_ref().map(|previous| previous.next).filter(|next| next.first == first);
        let sequence = continued.unwrap_or(KafkaSequence { first, run: 0 });
        if self.0.len() >= PRODUCERS_MAX {
            self.0.clear();
        }
        let (cleared, receiver) = oneshot::channel();
        let next = sequence.after(batch.count.unsigned_abs());
        self.0.insert(producer.clone(), Newest { next, cleared: receiver });
        Some(Turn {
            identity: (producer, sequence.into()),
            previous: previous.map(|previous| previous.cleared),
            cleared,
        })
    }
}

impl Turn {
    /// Called when the batch has passed its checks. Returns whether all earlier ones have too, so that it may be stored.
    ///
    /// Kafka stores nothing behind a rejected batch. Clients rely on that, and send the later batches again under a new epoch.
    pub(super) async fn may_be_stored(self) -> bool {
        if let Some(previous) = self.previous
            && previous.await.is_err()
        {
            return false;
        }
        // The connection may have ended.
        let _ = self.cleared.send(());
        true
    }
}
