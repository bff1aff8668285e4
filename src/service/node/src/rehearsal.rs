//! Asks the leader of a partition about a command without running it: whether it would need a damaged file, and what it would erase.
//!
//! A rehearsal can take longer than any request, so the caller polls. The request and the response are sealed layouts (version 136, CRC32C)
//! of a [`Request`] and a [`Verdict`] in postcard.

use bytes::Bytes;
use cluster::environment::{Tasks, lock};
use cluster::{Cluster, Offset, PartitionId, Target};
use hourmark_model::domain::{ErasedDetails, ErasedSeries, Selection};
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{Command, NodeRequest};
use hourmark_store::{Error, PartitionState, Store};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

const LAYOUT: &str = "rehearsal of a command";
const VERSION: u8 = NodeRequest::Rehearsal as u8;

/// How long a request waits for the verdict. This is less than the timeout of one call attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How long the caller polls. Most of a request's time must be left for the command itself.
pub const REHEARSAL_MAX: Duration = Duration::from_secs(10);
/// How long the leader reads. The rest is the time for the verdict to reach the caller.
const READING_MAX: Duration = Duration::from_secs(8);

/// The process that asks, and a number.
pub type RehearsalId = (u128, u64);

/// What the leader is asked.
#[derive(Serialize, Deserialize)]
pub enum Query {
    /// Whether this command would need a damaged file.
    Damage(Command, Option<ErasedSeries>),
    /// What an erasure would remove, at least of the entries up to this offset.
    Details(Selection, Option<ErasedSeries>, Offset),
}

#[derive(Serialize, Deserialize)]
struct Request {
    id: RehearsalId,
    query: Query,
}

/// What the leader has found.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub enum Verdict {
    /// It is still reading.
    Running,
    /// Nothing, or it could not finish.
    Unknown,
    /// Describes the damage.
    Damaged(String),
    /// The result of [`Query::Details`].
    Counted(ErasedDetails),
}

/// The recent rehearsals on this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct Rehearsals(Arc<Mutex<BTreeMap<RehearsalId, watch::Receiver<Verdict>>>>);

/// Polls the leader until it has a verdict, for at most [`REHEARSAL_MAX`]. Needs the feature level of 0.4.0.
pub async fn ask_leader(cluster: &Cluster, partition: PartitionId, id: RehearsalId, query: Query) -> Verdict {
    let request = codec::seal_value(VERSION, &Request { id, query });
    let deadline = Instant::now() + REHEARSAL_MAX;
    while Instant::now() < deadline {
        let response = cluster.call(partition, Target::Leader, request.clone(), deadline).await.unwrap_or_default();
        match codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value) {
            Ok(Verdict::Running) => {}
            Ok(verdict) => return verdict,
            Err(_) => break,
        }
    }
    Verdict::Unknown
}

impl Rehearsals {
    /// Begins a rehearsal unless it has begun, and waits briefly for its verdict.
    pub async fn serve(&self, store: &Store, tasks: &Tasks, partition: PartitionId, request: &[u8]) -> Bytes {
        let request = codec::open(LAYOUT, VERSION, request).and_then(Reader::last_value);
        let (Some(state), Ok(Request { id, query })) = (store.find(partition), request) else {
            return Bytes::new();
        };
        let begin = || {
            let (sender, receiver) = watch::channel(Verdict::Running);
            let all = self.clone();
            tasks.spawn("rehearsal", async move {
                let begun = Instant::now();
                sender.send_replace(rehearse(state, query, begun + READING_MAX).await.unwrap_or(Verdict::Unknown));
                // The caller may be between two requests.
                sleep_until(begun + REHEARSAL_MAX).await;
                lock(&all.0).remove(&id);
            });
            receiver
        };
        let mut verdict = lock(&self.0).entry(id).or_insert_with(begin).clone();
        // Without a verdict by then, the caller asks again.
        let _ = timeout(WAIT_MAX, verdict.wait_for(|verdict| *verdict != Verdict::Running)).await;
        codec::seal_value(VERSION, &*verdict.borrow())
    }
}

async fn rehearse(state: PartitionState, query: Query, deadline: Instant) -> Option<Verdict> {
    match query {
        Query::Damage(command, series) => {
            timeout_at(deadline, state.needed_damage(command, series)).await.ok()?.map(Verdict::Damaged)
        }
        Query::Details(selection, series, offset) => {
            // A new leader may not have applied the checkpoint that its predecessor has confirmed.
            let mut consumed = state.watch_consumed();
            timeout_at(deadline, consumed.wait_for(|consumed| consumed.through >= Some(offset))).await.ok()?.ok()?;
            match state.survey(selection, series, deadline).await {
                Ok(details) => Some(Verdict::Counted(details)),
                Err(error @ Error::Damaged { .. }) => Some(Verdict::Damaged(error.to_string())),
                Err(_) => None,
            }
        }
    }
}
