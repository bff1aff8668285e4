//! Which producer sent a request under which number, so that retries are recognised, and what became of each part of it.
//!
//! A part of a log entry names its producer and its number in a [`WriteId`](crate::format::WriteId).

use super::{SLOTS, TimeLimits};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// Longest producer id in bytes.
pub const PRODUCER_ID_BYTES_MAX: usize = 256;

/// A partition remembers this many of each producer's newest sequences, unless its table is full. A sender must not retry an older one.
pub const SEQUENCES_MIN: u64 = 4096;

/// Even a full table remembers this many of each producer's highest sequences. A sender that stays less than this far ahead of its oldest
/// unacknowledged request can therefore always send that request, however busy the others are.
pub const SEQUENCES_KEPT: u64 = 8;

// How an ID encodes its `ProducerKind`. Partitions store the IDs, so these must never change.
const BODIES: &str = "  bodies";
const HOMED_BODIES_PREFIX: &str = "   b";
const HANDOVER: &str = "   handover";
const KAFKA_PREFIX: &str = "   k";
const REMAINDER_PREFIX: &str = "  remainder ";
pub(crate) const SOURCE_PREFIX: &str = "  source ";

/// A producer's name for itself: 1 to [`PRODUCER_ID_BYTES_MAX`] bytes of UTF-8 without control characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProducerId(String);

impl ProducerId {
    /// A producer id of this text; `None` if it is empty, too long or holds a control character.
    pub fn new(text: &str) -> Option<ProducerId> {
        let is_good = (1..=PRODUCER_ID_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
        is_good.then(|| ProducerId(text.to_owned()))
    }

    /// The producer of all requests that are identified by their body. Their sequence is a hash.
    pub fn of_bodies() -> ProducerId {
        ProducerId(BODIES.to_owned())
    }

    /// Like [`ProducerId::of_bodies`] for the requests whose home is this slot.
    pub(crate) fn of_bodies_at(slot: u16) -> ProducerId {
        assert!(slot < SLOTS, "there is no slot {slot}");
        ProducerId(format!("{HOMED_BODIES_PREFIX}{slot:03x}"))
    }

    /// See [`ProducerKind::Handover`].
    pub(crate) fn of_handover() -> ProducerId {
        ProducerId(HANDOVER.to_owned())
    }

    /// The producer of the remainder of one request. Partitions store the name, so it must never change.
    pub(crate) fn of_remainder(original: &ProducerId, sequence: Sequence) -> ProducerId {
        let hash = xxh3_128_with_seed(original.0.as_bytes(), sequence.0);
        ProducerId(format!("{REMAINDER_PREFIX}{hash:032x}"))
    }

    /// The producer of a Kafka client's batches for one topic partition. Its sequences are [`KafkaSequence`]s.
    pub fn of_kafka(id: i64, epoch: i16, topic_hash: u64, partition: i32) -> ProducerId {
        ProducerId(format!("{KAFKA_PREFIX}{id:x}.{epoch:x}.{topic_hash:x}.{partition:x}"))
    }

    /// Whether this is a [`ProducerId::of_kafka`].
    pub fn is_of_kafka(&self) -> bool {
        ProducerKind::of(self) == ProducerKind::Kafka
    }

    /// Whether replicas have special rules for this ID, so that a client must not choose it. All of these start with spaces.
    pub fn is_reserved(&self) -> bool {
        ProducerKind::of(self) != ProducerKind::Client
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The slot whose partition is the first to see this producer's requests.
    pub fn slot(&self) -> u16 {
        self.home_of_bodies().unwrap_or_else(|| super::slot_of(&self.0))
    }

    fn home_of_bodies(&self) -> Option<u16> {
        let digits = self.0.strip_prefix(HOMED_BODIES_PREFIX)?;
        let is_canonical = digits.len() == 3 && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        u16::from_str_radix(digits, 16).ok().filter(|slot| is_canonical && *slot < SLOTS)
    }
}

/// The kind of a producer, which selects the rules that deduplicate its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerKind {
    /// A client that chooses its own ID and numbers its requests.
    Client,
    /// All requests that are identified by the hash of their body, see [`ProducerId::of_bodies`].
    Bodies,
    /// Such requests with a home of their own, whose slot is a part of the ID.
    HomedBodies,
    /// Looks a hash up in the shared home of [`ProducerKind::Bodies`], which accepts no new ones from then on.
    Handover,
    /// An idempotent Kafka producer on one topic partition, see [`ProducerId::of_kafka`].
    Kafka,
    /// A topic partition that a source reads, or the fence of a source.
    Source,
    /// The events of one retried request that a restored backup lacks, see [`RequestId::remainder`](crate::format::RequestId::remainder).
    Remainder,
}

impl ProducerKind {
    /// Parses the kind from a producer's ID.
    pub fn of(producer: &ProducerId) -> ProducerKind {
        match producer.as_str() {
            BODIES => ProducerKind::Bodies,
            HANDOVER => ProducerKind::Handover,
            _ if producer.home_of_bodies().is_some() => ProducerKind::HomedBodies,
            id if id.starts_with(KAFKA_PREFIX) => ProducerKind::Kafka,
            id if id.starts_with(SOURCE_PREFIX) => ProducerKind::Source,
            id if id.starts_with(REMAINDER_PREFIX) => ProducerKind::Remainder,
            _ => ProducerKind::Client,
        }
    }
}

/// The number that a producer gives a request. Any order, but each number for one request only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Sequence(pub u64);

/// What the [`Sequence`] of a Kafka batch consists of.
///
/// A *run* is a series of batches with consecutive sequences that a client has sent on one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KafkaSequence {
    /// Kafka's sequence of the batch's first record, which identifies the batch. It is in the low 32 bits.
    pub first: u32,
    /// The number of records that precede the batch in its run. It can differ between attempts.
    pub run: u32,
}

impl KafkaSequence {
    /// Kafka's sequences wrap to 0 here.
    pub const END: u64 = 1 << 31;

    /// Returns the sequence of the next batch in the run, if this one has so many records.
    pub fn after(self, records: u32) -> KafkaSequence {
        let first = (u64::from(self.first) + u64::from(records)) % KafkaSequence::END;
        KafkaSequence { first: first as u32, run: self.run.saturating_add(records) }
    }
}

impl From<KafkaSequence> for Sequence {
    fn from(sequence: KafkaSequence) -> Sequence {
        Sequence(u64::from(sequence.run) << 32 | u64::from(sequence.first))
    }
}

impl From<Sequence> for KafkaSequence {
    fn from(sequence: Sequence) -> KafkaSequence {
        KafkaSequence { first: sequence.0 as u32, run: (sequence.0 >> 32) as u32 }
    }
}

/// What became of one part of an entry. It depends only on the log's order, so all replicas agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DedupResult {
    /// Its events count.
    Accepted,
    /// A retry: the same request was accepted before and counts there.
    Duplicate {
        /// Offset of the entry with the accepted attempt, or a [`Coverage`](super::Coverage) if a restore has brought the request.
        offset: u64,
        /// The limits of event time of the accepted attempt.
        limits: TimeLimits,
    },
    /// The sequence was used for another body before: not counted.
    Reused,
    /// The sequence is older than those remembered of the producer, so it may be a retry: not counted.
    Expired,
    /// The partition cannot remember another producer now: not counted, may be retried later.
    TableFull,
}

/// What became of an entry of events. It is the response to the append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DedupResults {
    /// The offset of this entry or, if this is a retry of an earlier entry, of that one. Reads from there on include the events.
    pub offset: u64,
    /// One result for each part, in order.
    pub parts: Vec<DedupResult>,
}

/// Which parts of an entry count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Acceptance {
    /// Every part.
    All,
    /// No part: the entry is a retry, or holds no events.
    Nothing,
    /// Those parts whose flag is true.
    Some(Arc<[bool]>),
}

impl Acceptance {
    /// Those parts count whose result is [`DedupResult::Accepted`].
    pub fn of(results: &[DedupResult]) -> Acceptance {
        let is_accepted = |result: &DedupResult| *result == DedupResult::Accepted;
        if results.iter().all(is_accepted) {
            Acceptance::All
        } else if !results.iter().any(is_accepted) {
            Acceptance::Nothing
        } else {
            Acceptance::Some(results.iter().map(is_accepted).collect())
        }
    }

    /// Whether part `index` counts.
    pub fn counts(&self, index: usize) -> bool {
        match self {
            Acceptance::All => true,
            Acceptance::Nothing => false,
            Acceptance::Some(parts) => parts.get(index).copied().unwrap_or(false),
        }
    }
}

impl TryFrom<String> for ProducerId {
    type Error = &'static str;
    fn try_from(text: String) -> Result<ProducerId, &'static str> {
        ProducerId::new(&text).ok_or("the producer ID is empty, too long or contains a control character")
    }
}

impl From<ProducerId> for String {
    fn from(producer: ProducerId) -> String {
        producer.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::EventTime;

    #[test]
    fn names_outside_the_rule_are_rejected() {
        for text in ["", &"x".repeat(257), "a\n", "\u{85}"] {
            assert_eq!(ProducerId::new(text), None, "{text:?}");
        }
        assert!(ProducerId::new(&"x".repeat(256)).is_some());
    }

    #[test]
    fn stored_ids_keep_their_kinds() {
        for (text, kind) in [
            ("shop", ProducerKind::Client),
            ("  bodies2", ProducerKind::Client),
            ("  bodies", ProducerKind::Bodies),
            ("   b3ff", ProducerKind::HomedBodies),
            ("   b400", ProducerKind::Client),
            ("   handover", ProducerKind::Handover),
            ("   k1.0.2.3", ProducerKind::Kafka),
            ("  source 0000000000000007/0", ProducerKind::Source),
            ("  remainder 1f", ProducerKind::Remainder),
        ] {
            assert_eq!(ProducerKind::of(&ProducerId::new(text).unwrap()), kind, "{text:?}");
        }
    }

    #[test]
    fn bytes_of_results_never_change() {
        // Nodes of different versions send it to each other.
        let parts = vec![
            DedupResult::Accepted,
            DedupResult::Duplicate {
                offset: 300,
                limits: TimeLimits { earliest: EventTime(0), latest: EventTime(129) },
            },
            DedupResult::Reused,
            DedupResult::Expired,
            DedupResult::TableFull,
        ];
        let results = DedupResults { offset: 300, parts };
        let bytes = postcard::to_vec(&results).unwrap();
        assert_eq!(bytes, [0xac, 2, 5, 0, 1, 0xac, 2, 0, 0x81, 1, 2, 3, 4]);
        assert_eq!(postcard::from_bytes(&bytes), Ok(results));
    }
}
