//! Recognises retries: remembers the sequences of producers and of edges, and gives the verdict on each part of an entry. Pure.
//!
//! A *producer* numbers its requests. An *edge* is the node that made an entry out of them, and numbers its entries.
//!
//! A verdict depends only on the entries before it in the log, not on `consumed`, restarts or snapshots. So deciding about an
//! entry, forgetting included, is one operation. It runs when the entry is applied, and again, with the same outcome (checked),
//! when `consumed` passes it.
//!
//! What is forgotten:
//! - Each producer's newest [`SEQUENCES_MIN`] sequences are remembered. Older ones are expired: they may be retries, and never
//!   count.
//! - When the table of producers is full, those that were silent for [`IDLE_HOURS`] hours are forgotten, longest silence first.
//!   Time is the log's clock, the largest stamp of any entry. If none was silent for so long, new producers are refused, and
//!   known ones once the table holds twice its limit. Producers are never forgotten earlier, because their retries would count
//!   twice.
//! - Each edge's newest [`EDGE_SPAN`] numbers are remembered, at least as many as it may have unanswered. When the table of edges
//!   is full, those that were silent for [`EDGE_IDLE_HOURS`] hours are forgotten.
//! - Requests that are identified by their body have rules of their own, see `bodies.rs`.
//! - Of a Kafka producer, only a few batches are remembered, see `kafka.rs`.
//! - The offsets of sources are never forgotten, see `sources.rs`.
//!
//! A restore adds the requests of a backup, see `restore.rs`.
//!
//! The limits are constants, because replicas with different limits would give different verdicts.

mod bodies;
mod kafka;
mod restore;
pub mod sequence_windows;
mod sources;

pub use restore::{requests_records, source_offsets};

use hourmark_model::domain::{Acceptance, DedupResult, DedupResults, Identity, KafkaSequence, MS_PER_HOUR, TimeLimits};
use hourmark_model::format::codec::{Reader, put_limits, put_varint, take_limits};
use hourmark_model::format::{Envelope, Error, PARTS_MAX, RestorePhase, SourceId, SourceRange, TopicOffsets};
use sequence_windows::{SequenceWindow, SequenceWindows, Slot};

/// Sequences that are remembered of each producer.
pub const SEQUENCES_MIN: u64 = 4096;
/// The limit of the table of producers, in sequences: about 100 MB in memory.
pub const REMEMBERED_MAX: u64 = 1 << 21;
/// How many sequences a producer counts as, in addition to its own.
pub const PRODUCER_WEIGHT: u64 = 16;
/// Hours of silence after which a producer may be forgotten. One more than the 24 that are promised, because time is cut to whole
/// hours.
pub const IDLE_HOURS: u32 = 25;
/// Numbers of an edge that are remembered. Exactly-once rests on this: the unanswered entries of an edge must span no more, or a
/// retry is answered as expired although it may have counted. `src/node` checks it at compile time.
pub const EDGE_SPAN: u64 = 1024;
/// Edges that are remembered. Every start of a node is a new one.
pub const EDGES_MAX: usize = 4096;
/// Hours of silence after which an edge may be forgotten. It stops retrying an entry within minutes.
pub const EDGE_IDLE_HOURS: u32 = 2;

/// The limits of the tables. Only tests use others than [`Limits::default`].
#[derive(Debug, Clone)]
pub struct Limits {
    /// See [`SEQUENCES_MIN`].
    pub sequences_min: u64,
    /// See [`REMEMBERED_MAX`].
    pub remembered_max: u64,
    /// See [`EDGE_SPAN`].
    pub edge_span: u64,
    /// See [`EDGES_MAX`].
    pub edges_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            sequences_min: SEQUENCES_MIN,
            remembered_max: REMEMBERED_MAX,
            edge_span: EDGE_SPAN,
            edges_max: EDGES_MAX,
        }
    }
}

/// What is remembered of a producer's sequence: its first attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerSlot {
    /// Hash of the request's body.
    pub body_hash: u64,
    /// Offset of the entry.
    pub offset: u64,
    /// The limits of event time that its lines were checked against.
    pub limits: TimeLimits,
}

/// What is remembered of an edge's entry: the answer that it got.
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

/// What became of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The entry is new.
    Fresh(DedupResults),
    /// The entry is a retry, and gets the verdicts of the first one. None of its parts count again, not even those that were
    /// accepted.
    Repeated(DedupResults),
}

impl Decision {
    /// Which of the entry's parts count.
    pub fn acceptance(&self) -> Acceptance {
        match self {
            Decision::Fresh(verdicts) => Acceptance::of(&verdicts.parts),
            Decision::Repeated(_) => Acceptance::Nothing,
        }
    }
}

/// What is remembered of producers and edges after one entry of the log.
#[derive(Debug, Clone)]
pub struct Identities {
    /// The producers' sequences, by name of the producer.
    pub producers: SequenceWindows<ProducerSlot>,
    /// The edges' entries, by number of the edge (big endian).
    pub edges: SequenceWindows<IngestNodeSlot>,
    /// The log's clock: the largest stamp of any entry, ms since the epoch.
    pub clock_ms: u64,
    /// How far the partition has been restored.
    pub restore_phase: RestorePhase,
    limits: Limits,
}

impl Decision {
    /// The answer to the append.
    pub fn verdicts(&self) -> &DedupResults {
        match self {
            Decision::Fresh(verdicts) | Decision::Repeated(verdicts) => verdicts,
        }
    }
}

impl ProducerSlot {
    fn repeat(&self) -> DedupResult {
        DedupResult::Duplicate { offset: self.offset, limits: self.limits }
    }
}

impl IngestNodeSlot {
    fn of(verdicts: &DedupResults) -> IngestNodeSlot {
        let mut runs: Vec<(Outcome, u16)> = Vec::new();
        for verdict in &verdicts.parts {
            let outcome = match verdict {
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
        IngestNodeSlot { offset: verdicts.offset, runs }
    }

    fn outcomes(&self) -> impl Iterator<Item = Outcome> {
        self.runs.iter().flat_map(|(outcome, count)| std::iter::repeat_n(*outcome, usize::from(*count)))
    }
}

impl Identities {
    /// Empty tables.
    pub fn new(limits: Limits) -> Identities {
        Identities {
            producers: SequenceWindows::new(),
            edges: SequenceWindows::new(),
            clock_ms: 0,
            restore_phase: RestorePhase::None,
            limits,
        }
    }

    /// A copy that shares memory with this one and does not record changes.
    pub fn untracked(&self) -> Identities {
        Identities {
            producers: self.producers.untracked(),
            edges: self.edges.untracked(),
            clock_ms: self.clock_ms,
            restore_phase: self.restore_phase,
            limits: self.limits.clone(),
        }
    }

    /// The limits of the tables.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// XOR of the hashes of all that is remembered.
    pub fn digest(&self) -> u64 {
        self.producers.digest() ^ self.edges.digest()
    }

    /// Returns the next offset of each topic partition of which a source has committed a range.
    pub fn source_offsets(&self, source: SourceId) -> TopicOffsets {
        sources::offsets(&self.producers, source)
    }

    /// Decides about the entry at `offset` and remembers it.
    pub fn decide(&mut self, offset: u64, envelope: &Envelope) -> Decision {
        let parts = envelope.identities.len();
        // Nothing is remembered, so the same entry can count after the restore.
        if self.restore_phase.is_restoring() {
            return Decision::Fresh(DedupResults { offset, parts: vec![DedupResult::TableFull; parts] });
        }
        self.clock_ms = self.clock_ms.max(envelope.stamp_ms);
        let edge = envelope.edge.to_be_bytes();
        // Has this edge sent the entry before?
        if let Some(window) = self.edges.window(&edge) {
            if let Some(first) = window.get(envelope.edge_sequence) {
                return Decision::Repeated(self.recall(first, &envelope.identities));
            }
            if envelope.edge_sequence < window.floor() {
                return Decision::Repeated(DedupResults { offset, parts: vec![DedupResult::Expired; parts] });
            }
        } else if !self.admit_edge(&edge) {
            return Decision::Fresh(DedupResults { offset, parts: vec![DedupResult::TableFull; parts] });
        }
        // The entry is new: each part is decided by its producer's window.
        let verdicts = envelope.identities.iter().map(|identity| match identity {
            Some(identity) if identity.producer.is_of_bodies() => self.judge_by_body(offset, identity),
            Some(identity) => match SourceRange::offsets_of(identity) {
                Some(range) => sources::judge(&mut self.producers, identity, range, offset),
                None => self.judge(offset, identity),
            },
            None => DedupResult::Accepted,
        });
        let verdicts = DedupResults { offset, parts: verdicts.collect() };
        // A retry of this entry will be recognised, as long as it is among the edge's newest `edge_span` numbers.
        let hour = self.hour();
        self.edges.see(&edge, hour);
        self.edges.insert(&edge, envelope.edge_sequence, IngestNodeSlot::of(&verdicts), offset);
        self.edges.raise_floor(&edge, envelope.edge_sequence.saturating_sub(self.limits.edge_span - 1), offset);
        Decision::Fresh(verdicts)
    }

    /// The verdicts on a retried entry: those of the first time. A duplicate whose first attempt was forgotten since is expired.
    fn recall(&self, answer: &IngestNodeSlot, identities: &[Option<Identity>]) -> DedupResults {
        let verdicts = answer.outcomes().zip(identities).map(|(outcome, identity)| match outcome {
            Outcome::Accepted => DedupResult::Accepted,
            Outcome::Duplicate => {
                identity.as_ref().and_then(|it| self.first(it)).map_or(DedupResult::Expired, ProducerSlot::repeat)
            }
            Outcome::Reused => DedupResult::Reused,
            Outcome::Expired => DedupResult::Expired,
            Outcome::TableFull => DedupResult::TableFull,
        });
        DedupResults { offset: answer.offset, parts: verdicts.collect() }
    }

    fn first(&self, identity: &Identity) -> Option<&ProducerSlot> {
        if identity.producer.is_of_bodies() {
            return bodies::find(&self.producers, identity.sequence.0, self.hour());
        }
        let window = self.producers.window(identity.producer.as_str().as_bytes())?;
        let sequence = self.sequence(identity);
        window.get(sequence).filter(|_| !is_forgotten(window, identity, sequence))
    }

    /// The sequence under which a request is remembered. That of a Kafka producer is extended to 64 bits, so that it never wraps.
    fn sequence(&self, identity: &Identity) -> u64 {
        if !identity.producer.is_of_kafka() {
            return identity.sequence.0;
        }
        let window = self.producers.window(identity.producer.as_str().as_bytes());
        kafka::position(window, identity.sequence.into(), self.hour())
    }

    /// Adds a new edge; false if the table is full and no edge may be forgotten.
    fn admit_edge(&mut self, edge: &[u8]) -> bool {
        while self.edges.owners().len() >= self.limits.edges_max {
            match self.edges.oldest() {
                Some((hour, idle)) if self.hour() >= hour.saturating_add(EDGE_IDLE_HOURS) => self.edges.evict(&idle),
                _ => return false,
            }
        }
        let hour = self.hour();
        self.edges.admit(edge, hour);
        true
    }

    /// The verdict on a part with an identity, which is remembered if it is accepted.
    fn judge(&mut self, offset: u64, identity: &Identity) -> DedupResult {
        let producer = identity.producer.as_str().as_bytes();
        let (sequence, hour) = (self.sequence(identity), self.hour());
        let Some(window) = self.producers.window(producer) else {
            if !self.has_room() {
                return DedupResult::TableFull;
            }
            self.producers.admit(producer, hour);
            self.remember(offset, identity, sequence);
            return DedupResult::Accepted;
        };
        if is_forgotten(window, identity, sequence) {
            return DedupResult::Expired;
        }
        let known = window.get(sequence).cloned();
        self.producers.see(producer, hour);
        match known {
            Some(_) if cluster_base::planted::has("counts-kafka-retries") && identity.producer.is_of_kafka() => {
                DedupResult::Accepted
            }
            Some(first) if first.body_hash == identity.body_hash => first.repeat(),
            Some(_) => DedupResult::Reused,
            None if identity.producer.is_of_kafka() => self.accept_batch(offset, identity, sequence),
            None => self.accept_known(offset, identity),
        }
    }

    /// Like `judge`, for a request whose sequence is the hash of its body.
    fn judge_by_body(&mut self, offset: u64, identity: &Identity) -> DedupResult {
        if let Some(first) = self.first(identity) {
            return first.repeat();
        }
        let first = ProducerSlot { body_hash: identity.body_hash, offset, limits: identity.limits };
        let hour = self.hour();
        bodies::remember(&mut self.producers, identity.sequence.0, first, hour, offset);
        DedupResult::Accepted
    }

    /// Accepts a new sequence of a known producer. If the producer's window is full, its lowest sequence is forgotten. A new
    /// sequence that would itself be the lowest is refused, because it would be forgotten at once and a retry of it would count
    /// again.
    fn accept_known(&mut self, offset: u64, identity: &Identity) -> DedupResult {
        let producer = identity.producer.as_str().as_bytes();
        let window = self.producers.window(producer);
        let full = window.filter(|window| window.count() >= self.limits.sequences_min);
        let lowest = full.and_then(|window| window.lowest());
        if lowest.is_some_and(|lowest| identity.sequence.0 < lowest) {
            return DedupResult::Expired;
        }
        if lowest.is_none() && !self.has_room() && self.weight() >= 2 * self.limits.remembered_max {
            return DedupResult::TableFull;
        }
        self.remember(offset, identity, identity.sequence.0);
        if let Some(lowest) = lowest {
            self.producers.raise_floor(producer, lowest.saturating_add(1), offset);
        }
        DedupResult::Accepted
    }

    /// Accepts a new batch of a known Kafka producer. Its window is so small that it needs no room of its own.
    fn accept_batch(&mut self, offset: u64, identity: &Identity, position: u64) -> DedupResult {
        self.remember(offset, identity, position);
        let run = KafkaSequence::from(identity.sequence).run;
        kafka::forget(&mut self.producers, identity.producer.as_str().as_bytes(), position, run, offset);
        DedupResult::Accepted
    }

    fn remember(&mut self, offset: u64, identity: &Identity, sequence: u64) {
        let first = ProducerSlot { body_hash: identity.body_hash, offset, limits: identity.limits };
        self.producers.insert(identity.producer.as_str().as_bytes(), sequence, first, offset);
    }

    /// Whether the table has room for another producer. Forgets producers that were silent for long if needed.
    fn has_room(&mut self) -> bool {
        while self.weight() >= self.limits.remembered_max {
            match self.producers.oldest() {
                Some((hour, idle)) if self.hour() >= hour.saturating_add(IDLE_HOURS) => self.producers.evict(&idle),
                _ => return false,
            }
        }
        true
    }

    /// The size of the table of producers, in sequences.
    fn weight(&self) -> u64 {
        self.producers.remembered() + PRODUCER_WEIGHT * self.producers.owners().len() as u64
    }

    /// The hour that the log's clock shows.
    fn hour(&self) -> u32 {
        u32::try_from(self.clock_ms / MS_PER_HOUR).unwrap_or(u32::MAX)
    }
}

/// Whether it is no longer known if a request has counted.
fn is_forgotten(window: &SequenceWindow<ProducerSlot>, identity: &Identity, sequence: u64) -> bool {
    if identity.producer.is_of_kafka() { kafka::is_forgotten(window, sequence) } else { sequence < window.floor() }
}

impl Slot for ProducerSlot {
    const CHUNK_SEQUENCES: u64 = 256;
    const SALT: u8 = b'p';

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.body_hash.to_le_bytes());
        put_varint(bytes, u128::from(self.offset));
        put_limits(bytes, self.limits);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<ProducerSlot, Error> {
        Ok(ProducerSlot { body_hash: reader.u64()?, offset: reader.varint()?, limits: take_limits(reader)? })
    }
}

const _: () = assert!(REMEMBERED_MAX / (PRODUCER_WEIGHT + kafka::SLOTS_MAX) > 50_000, "Kafka producers that fit");

// A run of equal outcomes is counted in a `u16`.
const _: () = assert!(PARTS_MAX <= u16::MAX as usize);

impl Slot for IngestNodeSlot {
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
