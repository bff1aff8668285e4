//! Asks the leader of a partition whether a command would need a damaged file, so that the command can be rejected instead.
//!
//! A rehearsal can take longer than any request, so the caller polls. The request and the response are sealed layouts (version 136, CRC32C)
//! of a [`Request`] and a [`Verdict`] in postcard.

use bytes::Bytes;
use cluster::environment::{Tasks, lock};
use cluster::{Cluster, PartitionId, Target};
use hourmark_model::domain::ErasedSeries;
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{Command, LEVEL_0_4, NodeRequest};
use hourmark_store::{Store, needed_damage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

const LAYOUT: &str = "rehearsal of a command";
const VERSION: u8 = NodeRequest::Rehearsal as u8;

/// How long a request waits for the verdict. This is less than the timeout of one call attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// After this time, the command is appended anyway, so that most of a request's time is left for the command itself.
const REHEARSAL_MAX: Duration = Duration::from_secs(10);

/// The process that asks, and a number.
type RehearsalId = (u128, u64);

#[derive(Serialize, Deserialize)]
struct Request {
    id: RehearsalId,
    command: Command,
    series: Option<ErasedSeries>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
enum Verdict {
    Running,
    /// No damage was found.
    Clear,
    /// Describes the damage.
    Damaged(String),
}

/// The recent rehearsals on this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct Rehearsals(Arc<Mutex<BTreeMap<RehearsalId, watch::Receiver<Verdict>>>>);

/// Describes a damaged file that the leader would need for a command. Returns `None` if there is none, or if the leader does not say.
pub async fn damage_at_leader(
    cluster: &Cluster,
    partition: PartitionId,
    id: RehearsalId,
    command: &Command,
    series: Option<&ErasedSeries>,
) -> Option<String> {
    // Counting whole apps reads no segment.
    if cluster.feature_level() < LEVEL_0_4 || (matches!(command, Command::Count(_)) && series.is_none()) {
        return None;
    }
    let request = codec::seal_value(VERSION, &Request { id, command: command.clone(), series: series.cloned() });
    let deadline = Instant::now() + REHEARSAL_MAX;
    while Instant::now() < deadline {
        let response = cluster.call(partition, Target::Leader, request.clone(), deadline).await.ok()?;
        match codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value).ok()? {
            Verdict::Running => {}
            Verdict::Clear => break,
            Verdict::Damaged(what) => return Some(what),
        }
    }
    None
}

impl Rehearsals {
    /// Begins a rehearsal unless it has begun, and waits briefly for its verdict.
    pub async fn serve(&self, store: &Store, tasks: &Tasks, partition: PartitionId, request: &[u8]) -> Bytes {
        let request = codec::open(LAYOUT, VERSION, request).and_then(Reader::last_value);
        let (Some(state), Ok(Request { id, command, series })) = (store.find(partition), request) else {
            return Bytes::new();
        };
        let begin = || {
            let (sender, receiver) = watch::channel(Verdict::Running);
            let all = self.clone();
            tasks.spawn("rehearsal", async move {
                let ends = Instant::now() + REHEARSAL_MAX;
                let damage = timeout(REHEARSAL_MAX, needed_damage(&state, command, series)).await.ok().flatten();
                sender.send_replace(damage.map_or(Verdict::Clear, Verdict::Damaged));
                // The caller may be between two requests.
                tokio::time::sleep_until(ends).await;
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
