//! Planted bugs in appending events.

use crate::append::ClusterAppend;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::Tasks;
use cluster::planted::has;
use hourmark_auth::KnownApps;
use hourmark_ingest::Replica;
use hourmark_ingest::{AppendError, Confirmation, EventLog, KeptFields, Lane};
use hourmark_model::domain::{Coverage, DedupResult, DedupResults, Expiry, RouteTemplates};
use hourmark_model::format::Address;
use hourmark_model::format::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Adds the planted bug, if there is one here.
pub fn append(append: ClusterAppend, tasks: Tasks) -> Arc<dyn EventLog> {
    let append = Arc::new(append);
    let bug = match () {
        () if has("ack-before-commit") => Bug::AckBeforeCommit(tasks),
        () if has("append-twice") => Bug::AppendTwice,
        () if has("lost-acks") => Bug::LostAcks { entries: AtomicU64::new(0) },
        () if has("forgetful-receipt") => Bug::ForgetfulReceipt,
        () if has("expired-returns") => Bug::TakesExpired,
        () if has("ignores-coverage") => Bug::IgnoresCoverage,
        () => return append,
    };
    Arc::new(Faulty { append, bug })
}

enum Bug {
    /// Acks every entry at once and then appends it only once, so that any failure loses it.
    AckBeforeCommit(Tasks),
    /// Appends again under another identity when the first attempt has no response, as a careless proxy would.
    AppendTwice,
    /// Acks one entry in so many without appending it.
    LostAcks { entries: AtomicU64 },
    /// Responds to a repeated request as if it was counted again.
    ForgetfulReceipt,
    /// Treats a restored request like one of this cluster's log, whichever of its parts the backup had.
    IgnoresCoverage,
    /// Does not say what has expired.
    TakesExpired,
}

struct Faulty {
    append: Arc<ClusterAppend>,
    bug: Bug,
}

#[async_trait]
impl EventLog for Faulty {
    fn slots(&self) -> Arc<[PartitionId]> {
        self.append.slots()
    }

    fn expiry(&self) -> Option<Arc<Expiry>> {
        self.append.expiry().filter(|_| !matches!(self.bug, Bug::TakesExpired))
    }

    fn route_templates(&self) -> RouteTemplates {
        self.append.route_templates()
    }

    fn known_apps(&self) -> Option<&KnownApps> {
        self.append.known_apps()
    }

    fn needs_handover(&self) -> bool {
        self.append.needs_handover()
    }

    fn end_handover(&self) {
        self.append.end_handover();
    }

    fn kept_fields(&self) -> KeptFields {
        self.append.kept_fields()
    }

    fn confirmation(&self) -> Confirmation {
        self.append.confirmation()
    }

    fn is_upgraded(&self) -> bool {
        self.append.is_upgraded()
    }

    fn stores_calls(&self) -> bool {
        self.append.stores_calls()
    }

    fn splits_environments(&self) -> bool {
        self.append.splits_environments()
    }

    async fn points(
        &self,
        partition: PartitionId,
        replica: Replica,
        addresses: &[Address],
        deadline: Instant,
    ) -> Result<Vec<Option<Bytes>>, AppendError> {
        self.append.points(partition, replica, addresses, deadline).await
    }

    async fn append(
        &self,
        lane: Lane,
        partition: PartitionId,
        entry: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, AppendError> {
        let log = self.append.clone();
        match &self.bug {
            Bug::AckBeforeCommit(tasks) => {
                let response = accepted(&entry);
                tasks.spawn("planted append", async move {
                    // Ignoring the outcome is the bug.
                    let _ = log.append(lane, partition, entry, Instant::now() + Duration::from_millis(100)).await;
                });
                Ok(response)
            }
            Bug::AppendTwice => {
                let first =
                    log.append(lane, partition, entry.clone(), Instant::now() + Duration::from_millis(30)).await;
                if first.is_ok() {
                    return first;
                }
                let Ok(Entry::Events(mut events)) = Entry::decode(&entry) else { return first };
                events.edge ^= u128::from(events.edge_sequence + 1) << 64;
                log.append(lane, partition, Entry::Events(events).encode(), deadline).await
            }
            Bug::LostAcks { entries } if entries.fetch_add(1, Ordering::Relaxed) % 301 == 300 => Ok(accepted(&entry)),
            Bug::ForgetfulReceipt => Ok(changed(log.append(lane, partition, entry, deadline).await?, forget_duplicate)),
            Bug::IgnoresCoverage => Ok(changed(log.append(lane, partition, entry, deadline).await?, forget_coverage)),
            Bug::LostAcks { .. } | Bug::TakesExpired => log.append(lane, partition, entry, deadline).await,
        }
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

fn changed(response: Bytes, change: fn(&mut DedupResult)) -> Bytes {
    let Ok(mut results) = postcard::from_bytes::<DedupResults>(&response) else { return response };
    results.parts.iter_mut().for_each(change);
    encode(&results)
}

fn forget_duplicate(result: &mut DedupResult) {
    if matches!(result, DedupResult::Duplicate { .. }) {
        *result = DedupResult::Accepted;
    }
}

fn forget_coverage(result: &mut DedupResult) {
    if let DedupResult::Duplicate { offset, .. } = result
        && Coverage::from_offset(*offset).is_some()
    {
        *offset = 0;
    }
}

fn encode(results: &DedupResults) -> Bytes {
    postcard::to_vec(results).expect("encoding into memory cannot fail").into()
}
