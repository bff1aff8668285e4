//! Recognises retries. It remembers the sequences of producers and ingest nodes, and decides which parts of an entry
//! count. Pure.
//!
//! A *producer* numbers its requests. An *ingest node* combines requests into log entries, and numbers these entries.
//! The [`WriteId`] of a part selects the rules that apply to it.
//!
//! A result depends only on the earlier entries of the log, not on `consumed`, restarts or snapshots. Deciding on an entry and forgetting
//! old sequences are therefore one operation. This operation runs when the entry is applied, and again when `consumed` passes the entry. A
//! check ensures that both runs have the same result.
//!
//! What is forgotten:
//! - Each producer's newest [`SEQUENCES_MIN`] sequences are remembered. Older sequences are expired: they may be retries, and never count.
//! - When the table of producers is full, idle producers and then old sequences are forgotten, see `capacity.rs`. `clock.rs` says
//!   what time it is.
//! - Each ingest node's newest [`EDGE_SPAN`] numbers are remembered, which covers all entries that the node may have in flight. When the
//!   table of ingest nodes is full, the nodes that were silent for [`INGEST_NODE_IDLE_HOURS`] hours are forgotten.
//! - Requests that are identified by their body have rules of their own, see `bodies.rs` and `stored/shared_home.rs`.
//! - Only a few batches of each Kafka producer are remembered, see `kafka.rs`.
//! - The offsets of sources are never forgotten, see `sources.rs`.
//! - The points of cumulative histograms are forgotten after a day of silence, see `points.rs`.
//!
//! A restore adds the requests of a backup, see `restore.rs`.
//!
//! The limits are constants or come from the log, because replicas with different limits would give different results.

mod bodies;
mod body_page;
mod capacity;
pub mod clock;
mod kafka;
mod points;
mod producer_slot;
mod restore;
pub mod sequence_windows;
pub mod slot;
mod sources;

pub use body_page::BodyPage;
pub use capacity::{PRODUCER_CAPACITY, PRODUCERS_MAX, ProducerUsage, capacity_share};
pub use clock::{Lead, LogClock, MarkedTime, Shift, lead_after_repair};
pub use points::{PointsPage, points_records};
pub use producer_slot::ProducerSlot;
pub use restore::{body_records, requests_records, source_offsets};

use crate::stored::shared_home;
use bodies::Bodies;
use body_page::Attempt;
use capacity::ShorteningOrder;
use hourmark_model::domain::{Acceptance, DedupResult, DedupResults, SEQUENCES_MIN};
use hourmark_model::format::codec::{Reader, put_varint};
use hourmark_model::format::{
    Envelope, Error, PARTS_MAX, RequestId, RequestKey, RestorePhase, SourceId, TopicOffsets, WriteId, WriteResult,
};
use points::{POINTS_TABLE_BYTES_MAX, Points};
use sequence_windows::{SequenceWindow, SequenceWindows, Slot};
use sources::SourceRows;
use std::collections::BTreeMap;

/// Once the table of producers reaches this size, in sequences, idle producers are forgotten.
pub const REMEMBERED_MAX: u64 = 1 << 21;
/// The fixed cost of a producer, in sequences. For example, a producer with 100 remembered sequences adds 116 to the size of the table.
pub const PRODUCER_WEIGHT: u64 = 16;
/// Hours of silence after which a producer may be forgotten. This is one more than the promised 24 hours, because times are rounded down to
/// whole hours: a producer that was last seen at 10:59 may be forgotten at 11:00 on the next day.
pub const IDLE_HOURS: u32 = 25;
/// How many entry numbers are remembered for each ingest node. Exactly-once counting requires that a node's entries in
/// flight span no more numbers than this. Otherwise a retry would be reported as expired although it may have counted.
/// `src/service/node` checks this at compile time.
pub const EDGE_SPAN: u64 = 1024;
/// How many ingest nodes are remembered. A node counts as a new ingest node each time it starts.
pub const INGEST_NODES_MAX: usize = 4096;
/// Hours of silence after which an ingest node may be forgotten. An ingest node stops retrying an entry within minutes.
pub const INGEST_NODE_IDLE_HOURS: u32 = 2;

/// The hash of the first app of each part that [may need the reserve](Identities::may_need_reserve), by the part's index. The other parts,
/// and those without events, count as one app.
pub type PartApps = BTreeMap<usize, u64>;

/// The limits of the tables. Only tests use values other than [`Limits::default`].
#[derive(Debug, Clone)]
pub struct Limits {
    /// See [`SEQUENCES_MIN`].
    pub sequences_min: u64,
    /// See [`REMEMBERED_MAX`].
    pub remembered_max: u64,
    /// See [`EDGE_SPAN`].
    pub ingest_node_span: u64,
    /// See [`INGEST_NODES_MAX`].
    pub ingest_nodes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            sequences_min: SEQUENCES_MIN,
            remembered_max: REMEMBERED_MAX,
            ingest_node_span: EDGE_SPAN,
            ingest_nodes_max: INGEST_NODES_MAX,
        }
    }
}

/// The remembered results of an ingest node's entry.
///
/// The offsets of the first attempts, which [`DedupResult::Duplicate`] needs, are in the windows of the producers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IngestNodeSlot {
    /// Offset of the entry.
    pub offset: u64,
    /// Run lengths: an outcome, and how many parts in a row had it.
    pub runs: Vec<(Outcome, u16)>,
}

/// A [`DedupResult`] without its details.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// See [`DedupResult::Accepted`].
    Accepted,
    /// See [`DedupResult::Duplicate`].
    Duplicate,
    /// See [`DedupResult::Reused`].
    Reused,
    /// See [`DedupResult::Expired`].
    Expired,
    /// See [`DedupResult::TableFull`].
    TableFull,
}

/// The result of deduplicating a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The entry is new.
    Fresh(DedupResults),
    /// The entry is a retry, and gets the results of the first attempt. None of its parts count again, not even those
    /// that were accepted.
    Repeated(DedupResults),
}

impl Decision {
    /// Returns which of the entry's parts count.
    pub fn acceptance(&self) -> Acceptance {
        match self {
            Decision::Fresh(results) => Acceptance::of(&results.parts),
            Decision::Repeated(_) => Acceptance::Nothing,
        }
    }
}

/// The place of a request in the window of its producer.
#[derive(Clone, Copy)]
struct Place<'a> {
    producer: &'a [u8],
    /// For a Kafka batch, this is extended to 64 bits, so that it never wraps.
    sequence: u64,
    /// For a Kafka batch, the records that precede it in its run.
    kafka_run: Option<u32>,
}

/// What is remembered of producers and ingest nodes after one entry of the log.
#[derive(Debug, Clone)]
pub struct Identities {
    /// The producers' sequences, by name of the producer.
    pub producers: SequenceWindows<ProducerSlot>,
    /// The ingest nodes' entries, by number of the ingest node (big endian).
    pub ingest_nodes: SequenceWindows<IngestNodeSlot>,
    /// The requests that are identified by their body.
    pub bodies: Bodies,
    /// The last counted points of cumulative histograms.
    pub points: Points,
    /// The log's clock.
    pub clock: LogClock,
    /// How far the partition has been restored.
    pub restore_phase: RestorePhase,
    shortening: ShorteningOrder,
    limits: Limits,
}

impl Decision {
    /// Returns the results for the response to the append.
    pub fn results(&self) -> &DedupResults {
        match self {
            Decision::Fresh(results) | Decision::Repeated(results) => results,
        }
    }
}

impl IngestNodeSlot {
    fn of(results: &DedupResults) -> IngestNodeSlot {
        let mut runs: Vec<(Outcome, u16)> = Vec::new();
        for result in &results.parts {
            let outcome = match result {
                DedupResult::Accepted => Outcome::Accepted,
                DedupResult::Duplicate { .. } => Outcome::Duplicate,
                DedupResult::Reused => Outcome::Reused,
                DedupResult::Expired => Outcome::Expired,
                DedupResult::TableFull => Outcome::TableFull,
            };
            match runs.last_mut() {
                Some((last, count)) if *last == outcome => *count += 1,
                _ => runs.push((outcome, 1)),
            }
        }
        IngestNodeSlot { offset: results.offset, runs }
    }

    fn outcomes(&self) -> impl Iterator<Item = Outcome> {
        self.runs.iter().flat_map(|(outcome, count)| std::iter::repeat_n(*outcome, usize::from(*count)))
    }
}

impl Identities {
    /// Creates empty tables.
    pub fn new(limits: Limits) -> Identities {
        Identities {
            producers: SequenceWindows::new(),
            ingest_nodes: SequenceWindows::new(),
            bodies: Bodies::new(),
            points: Points::new(POINTS_TABLE_BYTES_MAX),
            clock: LogClock::default(),
            restore_phase: RestorePhase::None,
            shortening: ShorteningOrder::default(),
            limits,
        }
    }

    /// Returns a copy that shares memory with these tables and does not record changes.
    pub fn untracked(&self) -> Identities {
        Identities {
            producers: self.producers.untracked(),
            ingest_nodes: self.ingest_nodes.untracked(),
            bodies: self.bodies.untracked(),
            points: self.points.untracked(),
            clock: self.clock,
            restore_phase: self.restore_phase,
            shortening: self.shortening.clone(),
            limits: self.limits.clone(),
        }
    }

    /// Completes tables whose rows have all been loaded.
    pub fn finish_loading(&mut self) {
        // Loading has marked the rows as changed.
        self.producers.take_dirty();
        self.ingest_nodes.take_dirty();
        self.bodies.pages.take_dirty();
        self.bodies.index_all();
        self.points.finish_loading();
        self.shortening = ShorteningOrder::of(&self.producers);
    }

    /// Returns how many rows have changed since the last flush.
    pub fn dirty(&self) -> usize {
        self.producers.dirty() + self.ingest_nodes.dirty() + self.bodies.pages.dirty() + self.points.pages.dirty()
    }

    /// Returns the limits of the tables.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns the XOR of the hashes of everything that is remembered.
    pub fn digest(&self) -> u64 {
        self.producers.digest() ^ self.ingest_nodes.digest() ^ self.bodies.pages.digest() ^ self.points.pages.digest()
    }

    /// Returns the next offset of each topic partition for which a source has committed a range.
    pub fn source_offsets(&self, source: SourceId) -> TopicOffsets {
        sources::offsets(&self.producers, source)
    }

    /// Decides which parts of the entry at `offset` count, and remembers the entry.
    pub fn decide(&mut self, offset: u64, envelope: &Envelope, apps: &PartApps) -> Decision {
        let parts = envelope.identities.len();
        // Nothing is remembered, so the same entry can count after the restore.
        if self.restore_phase.is_restoring() {
            return Decision::Fresh(DedupResults { offset, parts: vec![DedupResult::TableFull; parts] });
        }
        self.clock.stamp_ms = self.clock.stamp_ms.max(envelope.stamp_ms);
        let node = envelope.edge.to_be_bytes();
        // Has this ingest node sent the entry before?
        if let Some(window) = self.ingest_nodes.window(&node) {
            if let Some(first) = window.get(envelope.edge_sequence) {
                return Decision::Repeated(self.recall(first, &envelope.identities));
            }
            if envelope.edge_sequence < window.floor() {
                return Decision::Repeated(DedupResults { offset, parts: vec![DedupResult::Expired; parts] });
            }
        } else if !self.admit_ingest_node(&node) {
            return Decision::Fresh(DedupResults { offset, parts: vec![DedupResult::TableFull; parts] });
        }
        // The entry is new: each part is decided by its producer's window.
        let results = envelope.identities.iter().enumerate().map(|(part, identity)| match identity {
            Some(identity) => self.judge(offset, identity, apps.get(&part).copied().unwrap_or(0)),
            None => DedupResult::Accepted,
        });
        let results = DedupResults { offset, parts: results.collect() };
        self.shorten_windows(offset);
        // A retry of this entry will be recognised, as long as it is among the ingest node's newest `ingest_node_span`
        // numbers.
        let hour = self.date();
        self.ingest_nodes.see(&node, hour);
        self.ingest_nodes.insert(&node, envelope.edge_sequence, IngestNodeSlot::of(&results), offset);
        self.ingest_nodes.raise_floor(
            &node,
            envelope.edge_sequence.saturating_sub(self.limits.ingest_node_span - 1),
            offset,
        );
        Decision::Fresh(results)
    }

    /// Returns the results of a retried entry's first attempt. A duplicate request becomes expired if its own first
    /// attempt has since been forgotten.
    fn recall(&self, slot: &IngestNodeSlot, identities: &[Option<WriteId>]) -> DedupResults {
        let results = slot.outcomes().zip(identities).map(|(outcome, identity)| match outcome {
            Outcome::Accepted => DedupResult::Accepted,
            Outcome::Duplicate => match identity {
                Some(WriteId::Request(request)) => self.duplicate(&request.key).unwrap_or(DedupResult::Expired),
                _ => DedupResult::Expired,
            },
            Outcome::Reused => DedupResult::Reused,
            Outcome::Expired => DedupResult::Expired,
            Outcome::TableFull => DedupResult::TableFull,
        });
        DedupResults { offset: slot.offset, parts: results.collect() }
    }

    /// Returns the result for a retry of a request, if its first attempt is remembered.
    fn duplicate(&self, key: &RequestKey) -> Option<DedupResult> {
        let in_shared_home = |hash| shared_home::find(&self.producers, hash, self.hour()).map(ProducerSlot::repeat);
        match *key {
            RequestKey::SharedBody { hash } | RequestKey::Handover { hash } => in_shared_home(hash),
            RequestKey::HomedBody { hash, .. } => in_shared_home(hash).or_else(|| {
                let Attempt { offset, limits, .. } = self.bodies.find(hash, self.hour())?;
                Some(DedupResult::Duplicate { offset, limits })
            }),
            RequestKey::Numbered { .. } | RequestKey::KafkaBatch { .. } | RequestKey::Remainder { .. } => {
                let place = self.place(key)?;
                let window = self.producers.window(place.producer)?;
                window.get(place.sequence).filter(|_| !is_forgotten(window, place)).map(ProducerSlot::repeat)
            }
        }
    }

    /// Returns where a request is remembered; `None` if it is identified by its body.
    fn place<'a>(&self, key: &'a RequestKey) -> Option<Place<'a>> {
        match key {
            RequestKey::Numbered { producer, sequence } | RequestKey::Remainder { producer, sequence } => {
                Some(Place { producer: producer.as_str().as_bytes(), sequence: *sequence, kafka_run: None })
            }
            RequestKey::KafkaBatch { producer, sequence } => {
                let producer = producer.as_str().as_bytes();
                let position = kafka::position(self.producers.window(producer), *sequence, self.hour());
                Some(Place { producer, sequence: position, kafka_run: Some(sequence.run) })
            }
            RequestKey::SharedBody { .. } | RequestKey::HomedBody { .. } | RequestKey::Handover { .. } => None,
        }
    }

    /// Adds a new ingest node. Returns false if the table is full and no ingest node may be forgotten.
    fn admit_ingest_node(&mut self, node: &[u8]) -> bool {
        while self.ingest_nodes.owners().len() >= self.limits.ingest_nodes_max {
            match self.ingest_nodes.oldest() {
                Some((hour, idle)) if self.hour() >= hour.saturating_add(INGEST_NODE_IDLE_HOURS) => {
                    self.ingest_nodes.evict(&idle)
                }
                _ => return false,
            }
        }
        let hour = self.date();
        self.ingest_nodes.admit(node, hour);
        true
    }

    /// Decides on a part of the entry at `offset` by the rules for its kind.
    fn judge(&mut self, offset: u64, write: &WriteId, app: u64) -> DedupResult {
        match *write {
            WriteId::Request(ref request) => self.judge_request(offset, request, app),
            WriteId::SourceRange { source, topic_partition, ref offsets, revision, origin } => {
                self.source_rows(source, offset).commit(topic_partition, offsets.clone(), revision, origin)
            }
            WriteId::SourceFence { source, revision } => self.source_rows(source, offset).fence(revision),
            WriteId::Points(ref write) => match write.source {
                Some((source, revision)) if self.source_rows(source, offset).is_fenced(revision) => {
                    DedupResult::Expired
                }
                _ => self.points.change(&write.changes, self.clock.hours(), offset),
            },
            WriteId::Malformed(_) => DedupResult::Expired,
        }
    }

    fn source_rows(&mut self, source: SourceId, entry: u64) -> SourceRows<'_, ProducerSlot> {
        SourceRows { table: &mut self.producers, source, entry }
    }

    fn judge_request(&mut self, offset: u64, request: &RequestId, app: u64) -> DedupResult {
        let RequestId { key, body_hash, parsing } = request;
        let attempt = ProducerSlot { body_hash: *body_hash, offset, limits: parsing.to_stored() };
        match *key {
            RequestKey::HomedBody { home, hash } => {
                let attempt = Attempt { hash, home, offset, limits: attempt.limits };
                self.duplicate(key).unwrap_or_else(|| self.accept_body(attempt))
            }
            RequestKey::SharedBody { hash } => {
                self.duplicate(key).unwrap_or_else(|| self.accept_in_shared_home(hash, attempt))
            }
            RequestKey::Handover { .. } => {
                let is_needed = shared_home::hand_over(&mut self.producers, self.clock.hours());
                let unknown = if is_needed { WriteResult::Accepted } else { WriteResult::HandoverEnded };
                self.duplicate(key).unwrap_or(unknown.into())
            }
            RequestKey::Numbered { .. } | RequestKey::KafkaBatch { .. } | RequestKey::Remainder { .. } => {
                let place = self.place(key).expect("these requests have a sequence");
                self.judge_by_sequence(place, attempt, app)
            }
        }
    }

    /// Decides on a request with a sequence number, and remembers the attempt if it is accepted.
    fn judge_by_sequence(&mut self, place: Place<'_>, attempt: ProducerSlot, app: u64) -> DedupResult {
        let hour = self.date();
        let Some(window) = self.producers.window(place.producer) else {
            if !self.make_room_for_producer(attempt.offset, app) {
                return DedupResult::TableFull;
            }
            self.producers.admit(place.producer, hour);
            self.remember(place, attempt);
            return DedupResult::Accepted;
        };
        if is_forgotten(window, place) {
            return DedupResult::Expired;
        }
        let known = window.get(place.sequence);
        self.producers.see(place.producer, hour);
        match (known, place.kafka_run) {
            (Some(_), Some(_)) if cluster_base::planted::has("counts-kafka-retries") => DedupResult::Accepted,
            (Some(first), _) if first.body_hash == attempt.body_hash => first.repeat(),
            (Some(_), _) => DedupResult::Reused,
            // The window of a Kafka producer is so small that a new batch is accepted without checking for room in the table.
            (None, Some(run)) => {
                self.remember(place, attempt);
                kafka::forget(&mut self.producers, place.producer, place.sequence, run, attempt.offset);
                DedupResult::Accepted
            }
            (None, None) => self.accept_sequence(place, attempt),
        }
    }

    fn accept_body(&mut self, attempt: Attempt) -> DedupResult {
        if let Some(first_hour) = self.bodies.remember(attempt, self.clock.stamp_ms, self.clock.hours()) {
            shared_home::forget_before(&mut self.producers, first_hour);
        }
        DedupResult::Accepted
    }

    fn accept_in_shared_home(&mut self, hash: u64, attempt: ProducerSlot) -> DedupResult {
        if shared_home::is_closed(&self.producers) {
            return DedupResult::TableFull;
        }
        let hour = self.date();
        shared_home::remember(&mut self.producers, hash, attempt, hour, attempt.offset);
        DedupResult::Accepted
    }

    /// Accepts a new sequence of a known producer. If the producer's window is full, its lowest sequence is forgotten. A new sequence that
    /// would itself be the lowest is rejected, because it would be forgotten immediately and its retry would count again. For example, a
    /// full window that begins at 100 rejects sequence 99.
    fn accept_sequence(&mut self, place: Place<'_>, attempt: ProducerSlot) -> DedupResult {
        let window = self.producers.window(place.producer);
        let full = window.filter(|window| window.count() >= self.limits.sequences_min);
        let lowest = full.and_then(|window| window.lowest());
        if lowest.is_some_and(|lowest| place.sequence < lowest) {
            return DedupResult::Expired;
        }
        if lowest.is_none() && !self.make_room_for_sequence() {
            return DedupResult::TableFull;
        }
        self.remember(place, attempt);
        if let Some(lowest) = lowest {
            self.producers.raise_floor(place.producer, lowest.saturating_add(1), attempt.offset);
        }
        self.shortening.update(&self.producers, place.producer);
        DedupResult::Accepted
    }

    fn remember(&mut self, place: Place<'_>, attempt: ProducerSlot) {
        self.producers.insert(place.producer, place.sequence, attempt, attempt.offset);
    }

    /// Returns the hour by which requests age.
    fn hour(&self) -> u32 {
        self.clock.hours().reached
    }

    /// Returns the hour in which a new request counts as seen.
    fn date(&self) -> u32 {
        self.clock.hours().latest
    }
}

/// Returns whether the window can no longer tell if a request was counted.
fn is_forgotten(window: &SequenceWindow<ProducerSlot>, place: Place<'_>) -> bool {
    match place.kafka_run {
        Some(_) => kafka::is_forgotten(window, place.sequence),
        None => place.sequence < window.floor(),
    }
}

const _: () = assert!(REMEMBERED_MAX / (PRODUCER_WEIGHT + kafka::SLOTS_MAX) > 50_000, "Kafka producers that fit");

// A run of equal outcomes is counted in a `u16`.
const _: () = assert!(PARTS_MAX <= u16::MAX as usize);

impl Slot for IngestNodeSlot {
    type List = Vec<IngestNodeSlot>;
    // A slot takes up to 24 KB, and a chunk has to fit into a chunk of a snapshot (tested).
    const CHUNK_SEQUENCES: u64 = 8;
    const SALT: u8 = b'e';

    fn encode(&self, bytes: &mut Vec<u8>) {
        put_varint(bytes, u128::from(self.offset));
        put_varint(bytes, self.runs.len() as u128);
        for (outcome, count) in &self.runs {
            bytes.push(match outcome {
                Outcome::Accepted => 0,
                Outcome::Duplicate => 1,
                Outcome::Reused => 2,
                Outcome::Expired => 3,
                Outcome::TableFull => 4,
            });
            put_varint(bytes, u128::from(*count));
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<IngestNodeSlot, Error> {
        let (offset, count) = (reader.varint()?, reader.length()?);
        if count > PARTS_MAX {
            return Err(reader.invalid("number of runs"));
        }
        let runs = (0..count).map(|_| decode_run(reader)).collect::<Result<_, _>>()?;
        Ok(IngestNodeSlot { offset, runs })
    }
}

fn decode_run(reader: &mut Reader<'_>) -> Result<(Outcome, u16), Error> {
    let outcome = match reader.byte()? {
        0 => Outcome::Accepted,
        1 => Outcome::Duplicate,
        2 => Outcome::Reused,
        3 => Outcome::Expired,
        4 => Outcome::TableFull,
        _ => return Err(reader.invalid("outcome")),
    };
    let count = reader.varint()?;
    let count = u16::try_from(count).ok().filter(|count| usize::from(*count) <= PARTS_MAX);
    Ok((outcome, count.ok_or(reader.invalid("length of a run"))?))
}

#[cfg(test)]
mod tests;
