//! Planted bugs in appending events.

use crate::append::ClusterAppend;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::Tasks;
use cluster::planted::has;
use hourmark_ingest::{Append, AppendError};
use hourmark_model::domain::{Coverage, DedupResult, DedupResults};
use hourmark_model::format::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Adds the planted bug, if there is one here.
pub fn append(append: ClusterAppend, tasks: Tasks) -> Arc<dyn Append> {
    let append = Arc::new(append);
    match () {
        () if has("ack-before-commit") => Arc::new(AckBeforeCommit { append, tasks }),
        () if has("append-twice") => Arc::new(AppendTwice(append)),
        () if has("lost-acks") => Arc::new(LostAcks { append, entries: AtomicU64::new(0) }),
        () if has("forgetful-receipt") => Arc::new(ForgetfulReceipt(append)),
        () if has("expired-returns") => Arc::new(TakesExpired(append)),
        () if has("ignores-coverage") => Arc::new(IgnoresCoverage(append)),
        () => append,
    }
}

/// Acks every entry at once and then appends it only once, so that any failure loses it.
struct AckBeforeCommit {
    append: Arc<ClusterAppend>,
    tasks: Tasks,
}

#[async_trait]
impl Append for AckBeforeCommit {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.append.slots()
    }

    fn stores_details(&self) -> bool {
        self.append.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, _: Instant) -> Result<Bytes, AppendError> {
        let response = accepted(&entry);
        let append = self.append.clone();
        self.tasks.spawn("planted append", async move {
            // Ignoring the outcome is the bug.
            let _ = append.append(partition, entry, Instant::now() + Duration::from_millis(100)).await;
        });
        Ok(response)
    }
}

/// The response to an entry of which all parts are counted.
fn accepted(entry: &Bytes) -> Bytes {
    let parts = match Entry::decode(entry) {
        Ok(Entry::Events(events)) => events.parts.len(),
        _ => 0,
    };
    encode(&DedupResults { offset: 0, parts: vec![DedupResult::Accepted; parts] })
}

/// Appends again under another identity when the first attempt has no response, as a careless proxy would.
struct AppendTwice(Arc<ClusterAppend>);

#[async_trait]
impl Append for AppendTwice {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.0.slots()
    }

    fn stores_details(&self) -> bool {
        self.0.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        let first = self.0.append(partition, entry.clone(), Instant::now() + Duration::from_millis(30)).await;
        if first.is_ok() {
            return first;
        }
        let Ok(Entry::Events(mut events)) = Entry::decode(&entry) else { return first };
        events.edge ^= u128::from(events.edge_sequence + 1) << 64;
        self.0.append(partition, Entry::Events(events).encode(), deadline).await
    }
}

/// Acks one entry in so many without appending it.
struct LostAcks {
    append: Arc<ClusterAppend>,
    entries: AtomicU64,
}

#[async_trait]
impl Append for LostAcks {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.append.slots()
    }

    fn stores_details(&self) -> bool {
        self.append.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        if self.entries.fetch_add(1, Ordering::Relaxed) % 301 == 300 {
            return Ok(accepted(&entry));
        }
        self.append.append(partition, entry, deadline).await
    }
}

/// Responds to a repeated request as if it was counted again.
struct ForgetfulReceipt(Arc<ClusterAppend>);

#[async_trait]
impl Append for ForgetfulReceipt {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.0.slots()
    }

    fn stores_details(&self) -> bool {
        self.0.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        let response = self.0.append(partition, entry, deadline).await?;
        let Ok(mut results) = postcard::from_bytes::<DedupResults>(&response) else { return Ok(response) };
        for result in &mut results.parts {
            if matches!(result, DedupResult::Duplicate { .. }) {
                *result = DedupResult::Accepted;
            }
        }
        Ok(encode(&results))
    }
}

/// Treats a restored request like one of this cluster's log, whichever of its parts the backup had.
struct IgnoresCoverage(Arc<ClusterAppend>);

#[async_trait]
impl Append for IgnoresCoverage {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.0.slots()
    }

    fn identifies_bodies(&self) -> bool {
        self.0.identifies_bodies()
    }

    fn stores_details(&self) -> bool {
        self.0.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        let response = self.0.append(partition, entry, deadline).await?;
        let Ok(mut results) = postcard::from_bytes::<DedupResults>(&response) else { return Ok(response) };
        for result in &mut results.parts {
            if let DedupResult::Duplicate { offset, .. } = result
                && Coverage::from_offset(*offset).is_some()
            {
                *offset = 0;
            }
        }
        Ok(encode(&results))
    }
}

fn encode(results: &DedupResults) -> Bytes {
    postcard::to_allocvec(results).expect("memory is there").into()
}

/// Does not say what has expired.
struct TakesExpired(Arc<ClusterAppend>);

#[async_trait]
impl Append for TakesExpired {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.0.slots()
    }

    fn stores_details(&self) -> bool {
        self.0.stores_details()
    }

    async fn append(&self, partition: PartitionId, entry: Bytes, deadline: Instant) -> Result<Bytes, AppendError> {
        self.0.append(partition, entry, deadline).await
    }
}
