//! Joins the parts of many requests into one entry of the log. Each partition has its own task for each [`Lane`].
//!
//! ```text
//!  requests ──parts──▶ channel ──▶ queue ── full, old enough, or the log is idle ──▶ entry (edge, sequence) ──▶ append
//!  requests ◀──────────────────────────── result of each part ◀──────────────────────────────────────────────────┘
//! ```
//!
//! - An idle node adds no latency, and a busy node writes large entries. While few entries are in flight, the next entry is appended
//!   immediately. Otherwise parts are collected until an append completes, they fill an entry, or the oldest has waited for
//!   [`queue::AGE_MAX`]. In the paced lane, they are collected until the next tick, or until they fill an entry.
//! - An entry is encoded once, so every retry has the same (edge, sequence), by which replicas recognize it as a duplicate.
//! - The sequences in flight span fewer than [`SEQUENCE_SPAN_MAX`]: a replica remembers that many.
//! - Parts for a partition that does not respond must not use up the node's budget for all partitions. When the budget is nearly used up,
//!   the newest of these parts are rejected. The parts of API keys that use little memory are kept while the budget has room.

mod queue;
#[cfg(test)]
mod tests;

pub use queue::{Outcome, SEQUENCE_SPAN_MAX};

use super::admission::{Admission, Permit};
use super::lane::Lane;
use super::log::{AppendError, EventLog};
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::Environment;
use futures::future::Either;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hourmark_metrics::IngestMetrics;
use hourmark_model::domain::DedupResults;
use hourmark_model::format::{EventsEntry, Part};
use queue::{AGE_MAX, PARTS_WAITING_MAX, PendingEntry, Queue, QueuedPart, Waiter};
use std::future::Future;
use std::sync::Arc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Sends parts to one partition in one lane. Cheap to clone; the task ends with the last clone.
#[derive(Clone)]
pub struct Batcher {
    parts: mpsc::Sender<QueuedPart>,
}

impl Batcher {
    /// Starts the task for `partition`. `edge` is the unique id of this process. `admission` is the budget to
    /// which the permits of the parts belong.
    pub fn start(
        environment: &Environment,
        log: Arc<dyn EventLog>,
        partition: PartitionId,
        lane: Lane,
        edge: u128,
        admission: Admission,
        metrics: IngestMetrics,
    ) -> Batcher {
        let (parts, arrivals) = mpsc::channel(PARTS_WAITING_MAX);
        let appender = Appender { log, partition, lane, metrics };
        environment.tasks.spawn(
            "ingest batcher",
            run(environment.clone(), appender, Queue::new(lane.edge(edge), lane), admission, arrivals),
        );
        Batcher { parts }
    }

    /// Sends a part and waits for its outcome, until `deadline` at most. Dropping the future does not stop a part that was sent.
    ///
    /// `tick` is when a part of the paced lane is due.
    pub fn send(
        &self,
        part: Part,
        tick: Option<Instant>,
        deadline: Instant,
        permit: Arc<Permit>,
    ) -> impl Future<Output = Result<Outcome, AppendError>> + use<> {
        let (reply, outcome) = oneshot::channel();
        let waiter = Waiter { deadline, reply, permit };
        let due = tick.unwrap_or_else(|| Instant::now() + AGE_MAX);
        let outcome = match self.parts.try_send(QueuedPart { part, due, waiter }) {
            // Boxed, because it is rare, and every request holds the memory of this future.
            Err(TrySendError::Full(part)) => {
                let parts = self.parts.clone();
                Either::Right(Box::pin(async move {
                    // If the task has ended, the part is dropped and `outcome` says so.
                    drop(parts.send(part).await);
                    outcome.await
                }))
            }
            Ok(()) | Err(TrySendError::Closed(_)) => Either::Left(outcome),
        };
        timeout_at(deadline, outcome).map(move |answered| match answered {
            Ok(Ok(outcome)) => outcome,
            // The queue also drops a part whose deadline has passed.
            Ok(Err(_)) if Instant::now() < deadline => Err(AppendError::Unavailable("the node is stopping".to_owned())),
            Ok(Err(_)) | Err(_) => Err(too_late()),
        })
    }
}

fn too_late() -> AppendError {
    AppendError::Unavailable("no response before the deadline".to_owned())
}

/// Makes entries of parts and appends them, until the last [`Batcher`] is dropped and all appends have completed.
async fn run(
    environment: Environment,
    appender: Appender,
    mut queue: Queue,
    admission: Admission,
    mut arrivals: mpsc::Receiver<QueuedPart>,
) {
    let mut in_flight = FuturesUnordered::new();
    let mut arrived = Vec::new();
    let mut is_open = true;
    while is_open || !queue.is_empty() || !in_flight.is_empty() {
        // Shedding comes first, so that a part that is rejected for lack of memory does not go into an entry.
        queue.shed(Instant::now(), &admission);
        if queue.is_due(Instant::now()) {
            // Lets other tasks run first, so that requests that are being read right now can add their parts to this entry.
            yield_now().await;
            environment.clock.wait_after_jump().await;
            enqueue_arrivals(&mut queue, &mut arrivals);
        }
        while queue.is_due(Instant::now()) {
            if let Some(entry) = queue.take_entry(Instant::now(), environment.clock.entry_ms()) {
                in_flight.push(appender.clone().append(entry));
            }
        }
        let wake_at = queue.wake_at();
        tokio::select! {
            // Completed appends have priority, because each one makes room for another entry in flight.
            biased;
            Some((sequence, results)) = in_flight.next() => queue.answered(sequence, &results),
            count = arrivals.recv_many(&mut arrived, PARTS_WAITING_MAX), if is_open && queue.has_room() => {
                is_open = count > 0;
                arrived.drain(..).for_each(|part| queue.push(part));
            }
            () = sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
            // The last sender has gone, and only abandoned parts were left.
            else => {}
        }
    }
}

/// Moves the parts that have already arrived into the queue, as long as it has room.
fn enqueue_arrivals(queue: &mut Queue, arrivals: &mut mpsc::Receiver<QueuedPart>) {
    while queue.has_room()
        && let Ok(part) = arrivals.try_recv()
    {
        queue.push(part);
    }
}

/// Appends entries to one partition.
#[derive(Clone)]
struct Appender {
    log: Arc<dyn EventLog>,
    partition: PartitionId,
    lane: Lane,
    metrics: IngestMetrics,
}

impl Appender {
    /// Appends an entry; returns its sequence and the deduplication results of its parts.
    async fn append(self, entry: PendingEntry) -> (u64, Result<DedupResults, AppendError>) {
        let (begin, sequence) = (Instant::now(), entry.events.edge_sequence);
        let results = self.append_and_decode(entry).await;
        self.metrics.append_seconds.observe(begin.elapsed().as_secs_f64());
        if results == Err(AppendError::ClockSkew) {
            self.metrics.clock_skew.inc();
        }
        (sequence, results)
    }

    /// Only small requests of periodic senders repeat each other enough to be worth compressing.
    fn encode(&self, entry: EventsEntry) -> Bytes {
        let pays = self.lane == Lane::Paced && entry.parts.len() > 1;
        if pays { entry.encode_compressed() } else { entry.encode() }
    }

    async fn append_and_decode(&self, entry: PendingEntry) -> Result<DedupResults, AppendError> {
        let PendingEntry { events, deadline } = entry;
        let parts = events.parts.len();
        let append = self.log.append(self.lane, self.partition, self.encode(events), deadline);
        let answer = match timeout_at(deadline, append).await.unwrap_or_else(|_| Err(too_late())) {
            // Each of the requests may fit by itself, so none is told to give up.
            Err(AppendError::TooLarge) if parts > 1 => {
                return Err(AppendError::Unavailable("the request shared a log entry that was too large".to_owned()));
            }
            answer => answer?,
        };
        // The queue matches results to requests by their index. The response may come from a peer, so a mismatch is not asserted.
        match postcard::from_bytes::<DedupResults>(&answer) {
            Ok(results) if results.parts.len() == parts => Ok(results),
            _ => Err(AppendError::Unavailable("the leader's response does not match the log entry".to_owned())),
        }
    }
}
