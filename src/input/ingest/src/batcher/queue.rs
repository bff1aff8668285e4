//! One partition's queue of parts, and its entries in flight. It decides what to append and when; the task of [`super::Batcher`] does it.

use crate::admission::{Admission, CHECK_INTERVAL, Permit};
use crate::lane::Lane;
use crate::log::AppendError;
use hourmark_model::domain::{DedupResult, DedupResults};
use hourmark_model::format::{Batch, ENTRY_BYTES_MAX, EventsEntry, PARTS_MAX, Part, WriteId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Entries of one queue in flight at a time. 8 keep a leader's pipeline full over a round trip of several fsyncs.
pub const IN_FLIGHT_MAX: usize = 8;
/// While fewer entries than this are in flight, the next one follows at once. The leader joins small entries that wait for the same
/// round, so they need not gather here as well.
pub const IMMEDIATE_MAX: usize = 4;
/// How long a part waits for others at most: about as long as a few fsyncs.
pub const AGE_MAX: Duration = Duration::from_millis(20);
/// The sequences of entries in flight span fewer than this. Replicas remember at least as many, to recognise retries: `src/service/node` asserts
/// it.
pub const SEQUENCE_SPAN_MAX: u64 = 1024;
/// Parts in the queue. Further ones wait in the channel, or for a place in it, until their deadlines.
pub const PARTS_WAITING_MAX: usize = 1024;
/// The log counts as silent if it has answered no entry for this long: well above a slow fsync.
const SILENCE_MIN: Duration = Duration::from_millis(250);
/// Parts share an entry only up to this much [repeated text](Batch::repeated_bytes). The checkpoint of one entry cannot be divided, and
/// gives up labels if it does not fit into the log. It can have each text in hours, in minutes and in exemplars.
const REPEATED_BYTES_MAX: u64 = ENTRY_BYTES_MAX as u64 / 4;
/// Bytes of a part in the header of its entry, besides its producer's name.
const PART_HEADER_BYTES: usize = 32;

const _: () = assert!(IMMEDIATE_MAX < IN_FLIGHT_MAX && IN_FLIGHT_MAX as u64 <= SEQUENCE_SPAN_MAX);

/// The outcome of a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outcome {
    /// Whether its events count.
    pub result: DedupResult,
    /// The offset that an answer must have reached to include them.
    pub offset: u64,
}

/// A part that waits for its entry.
pub struct QueuedPart {
    pub part: Part,
    /// Until when it waits for others at most.
    pub due: Instant,
    pub waiter: Waiter,
}

/// The request that waits for the outcome of a part.
pub struct Waiter {
    pub deadline: Instant,
    pub reply: oneshot::Sender<Result<Outcome, AppendError>>,
    /// Held until the part is answered or rejected, even if its client has disconnected.
    pub permit: Arc<Permit>,
}

impl Waiter {
    fn tell(self, outcome: Result<Outcome, AppendError>) {
        // Fails only if the request has stopped waiting.
        let _ = self.reply.send(outcome);
    }
}

impl QueuedPart {
    fn bytes(&self) -> usize {
        let producer = self.part.identity.as_ref().and_then(WriteId::producer).map_or(0, |name| name.as_str().len());
        self.part.content_bytes() + producer + PART_HEADER_BYTES
    }

    fn is_wanted(&self, now: Instant) -> bool {
        now < self.waiter.deadline && !self.waiter.reply.is_closed()
    }
}

/// An entry to append.
pub struct PendingEntry {
    pub events: EventsEntry,
    /// The latest deadline of its waiters.
    pub deadline: Instant,
}

/// The parts that wait for an entry, and the entries in flight, of one partition.
///
/// Replicas recognize a retried entry by its ingest node and sequence. Exactly-once delivery therefore needs these invariants:
///
/// - A part goes into at most one entry, and its request gets at most one outcome.
/// - No two entries have the same sequence.
/// - The sequences in flight span less than [`SEQUENCE_SPAN_MAX`], so replicas still remember each of them.
/// - The waiter at index `i` of an entry gets the result of part `i`.
pub struct Queue {
    edge: u128,
    lane: Lane,
    parts: VecDeque<QueuedPart>,
    /// The size of all `parts`.
    bytes: usize,
    next_sequence: u64,
    /// The waiters of each entry by its sequence, in the order of its parts. Those rejected early are removed from the end, so that the
    /// others still match their parts.
    in_flight: BTreeMap<u64, Vec<Waiter>>,
    /// When [`Queue::shed`] checks the budget next. An answer of the log puts it off. `None` while no entry is in flight.
    check_at: Option<Instant>,
}

impl Queue {
    pub fn new(edge: u128, lane: Lane) -> Queue {
        Queue {
            edge,
            lane,
            parts: VecDeque::new(),
            bytes: 0,
            next_sequence: 0,
            in_flight: BTreeMap::new(),
            check_at: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether further parts may be pushed.
    pub fn has_room(&self) -> bool {
        self.parts.len() < PARTS_WAITING_MAX
    }

    pub fn push(&mut self, part: QueuedPart) {
        self.bytes += part.bytes();
        self.parts.push_back(part);
    }

    /// Whether the next entry is to be made now.
    pub fn is_due(&self, now: Instant) -> bool {
        let is_idle = self.lane != Lane::Paced && self.in_flight.len() < IMMEDIATE_MAX;
        let is_due_early = is_idle || self.bytes >= self.lane.entry_bytes_target();
        self.due_at().is_some_and(|due_at| is_due_early || due_at <= now)
    }

    /// When the task has to look at the queue again, even if no part arrives and no entry is answered.
    pub fn wake_at(&self) -> Option<Instant> {
        self.due_at().or(self.check_at)
    }

    /// When the oldest part is due; `None` if there is no part, or if too many entries are in flight.
    fn due_at(&self) -> Option<Instant> {
        let span = self.in_flight.first_key_value().map_or(0, |(oldest, _)| self.next_sequence - oldest);
        let may_follow = self.in_flight.len() < IN_FLIGHT_MAX && span < SEQUENCE_SPAN_MAX;
        self.parts.front().filter(|_| may_follow).map(|oldest| oldest.due)
    }

    /// Makes an entry of the oldest parts; the queue must be due. Drops parts whose requests no longer wait. `None` if no others are left.
    pub fn take_entry(&mut self, now: Instant, stamp_ms: u64) -> Option<PendingEntry> {
        let mut parts = Vec::new();
        let mut waiters = Vec::new();
        let mut bytes = 0;
        let mut repeated_bytes = 0;
        while bytes < self.lane.entry_bytes_target()
            && parts.len() < PARTS_MAX
            && let Some(next) = self.parts.front()
        {
            // A part that cannot be joined with another one need not be read.
            if !parts.is_empty() || self.parts.len() > 1 {
                repeated_bytes += Batch::repeated_bytes(&next.part.batch);
            }
            if repeated_bytes > REPEATED_BYTES_MAX && !parts.is_empty() {
                break;
            }
            let next = self.parts.pop_front().expect("the queue has a first part");
            self.bytes -= next.bytes();
            if next.is_wanted(now) {
                bytes += next.bytes();
                parts.push(next.part);
                waiters.push(next.waiter);
            }
        }
        self.assert_bytes_match_parts();
        let deadline = waiters.iter().map(|waiter| waiter.deadline).max()?;
        let sequence = self.next_sequence;
        let oldest = self.in_flight.first_key_value().map_or(sequence, |(oldest, _)| *oldest);
        assert!(
            self.in_flight.len() < IN_FLIGHT_MAX && sequence - oldest < SEQUENCE_SPAN_MAX,
            "entry {sequence} would follow {} entries in flight, the oldest of which is {oldest}",
            self.in_flight.len()
        );
        assert_eq!(waiters.len(), parts.len(), "each part of entry {sequence} must have one waiter");
        self.next_sequence += 1;
        let replaced = self.in_flight.insert(sequence, waiters);
        assert!(
            replaced.is_none(),
            "sequence {sequence} is already in flight: replicas would drop this entry as a retry"
        );
        self.check_at.get_or_insert(now + SILENCE_MIN);
        Some(PendingEntry {
            events: EventsEntry { edge: self.edge, edge_sequence: sequence, stamp_ms, parts },
            deadline,
        })
    }

    /// Sends the requests that wait for an entry their outcomes.
    pub fn answered(&mut self, sequence: u64, results: &Result<DedupResults, AppendError>) {
        let waiters = self.in_flight.remove(&sequence).expect("an entry is answered once");
        if let Ok(results) = results {
            // The appender has turned a response with the wrong number of results into an error. Shedding may have removed waiters.
            assert!(
                waiters.len() <= results.parts.len(),
                "entry {sequence} has {} waiters, but only {} results",
                waiters.len(),
                results.parts.len()
            );
        }
        for (index, waiter) in waiters.into_iter().enumerate() {
            match results {
                Ok(results) => waiter.tell(Ok(outcome(results, index))),
                Err(error) => waiter.tell(Err(error.clone())),
            }
        }
        if self.in_flight.is_empty() {
            self.check_at = None;
        } else if !matches!(results, Err(AppendError::Unavailable(_))) {
            self.check_at = Some(Instant::now() + SILENCE_MIN);
        }
    }

    /// Rejects the newest parts if the log is silent and the budget nearly used up. Spares those of small keys while there is room.
    pub fn shed(&mut self, now: Instant, admission: &Admission) {
        if self.check_at.is_none_or(|check_at| now < check_at) {
            return;
        }
        self.check_at = Some(now + CHECK_INTERVAL);
        // Dropping the parts that no request waits for may free enough.
        self.parts.retain(|part| part.is_wanted(now));
        self.bytes = self.parts.iter().map(QueuedPart::bytes).sum();
        // Then the newest parts in the queue are rejected.
        let (mut bytes, mut requests) = admission.excess(now);
        // Rejecting the write of a key that holds few bytes frees little, and punishes it for another key's load. Such keys are spared,
        // unless the bytes or the requests are about to run out.
        let spares_small_keys = requests == 0 && !admission.is_almost_full();
        let may_reject = |part: &QueuedPart| !(spares_small_keys && part.waiter.permit.has_small_key());
        let mut rejected = Vec::new();
        while (bytes, requests) != (0, 0)
            && let Some(index) = self.parts.iter().rposition(may_reject)
            && let Some(newest) = self.parts.remove(index)
        {
            self.bytes -= newest.bytes();
            bytes = bytes.saturating_sub(newest.waiter.permit.bytes());
            requests = requests.saturating_sub(1);
            rejected.push(newest.waiter);
        }
        self.assert_bytes_match_parts();
        // If that is not enough, requests whose parts are in flight are rejected too: an entry may hold the parts of many small requests.
        // Their events may still count, which `Unavailable` allows.
        for _ in 0..requests {
            let Some(newest) = self.in_flight.values_mut().rev().find_map(Vec::pop) else { break };
            rejected.push(newest);
        }
        if !rejected.is_empty() {
            admission.mark_shed(now);
        }
        let reason = "the leader is not responding, and this node's write queue is full";
        for waiter in rejected {
            waiter.tell(Err(AppendError::Unavailable(reason.to_owned())));
        }
    }

    /// Asserts that no part has left the queue without being subtracted from `bytes`, as far as that is possible in constant time.
    fn assert_bytes_match_parts(&self) {
        assert_eq!(
            self.parts.is_empty(),
            self.bytes == 0,
            "the queue has {} parts, but counts {} bytes",
            self.parts.len(),
            self.bytes
        );
    }
}

fn outcome(results: &DedupResults, part: usize) -> Outcome {
    let result = results.parts[part];
    let offset = match result {
        DedupResult::Duplicate { offset, .. } => offset,
        DedupResult::Accepted | DedupResult::Reused | DedupResult::Expired | DedupResult::TableFull => results.offset,
    };
    Outcome { result, offset }
}
