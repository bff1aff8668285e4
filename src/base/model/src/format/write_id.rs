//! The identity and the result of a write, with a named field for each meaning.
//!
//! Log entries and backups store every kind of write but a change of points in the same five fields, a [`PackedId`], and responses have a [`DedupResult`]. This
//! module alone packs and unpacks them. The packed forms must never change:
//!
//! | write | `producer` | `sequence` | `body_hash` | `limits.earliest` | `limits.latest` |
//! |---|---|---|---|---|---|
//! | request | See [`ProducerKind`] | See [`RequestKey`] | The hash | The limit, and the [`Naming`] in bit 63 | The limit |
//! | range | The source and the topic partition | The first offset | The end offset | The revision | The complement of the origin |
//! | fence | The source and `fence` | 0 | The revision | 0 | `u64::MAX` |

use super::points::PointsWrite;
use super::source_id::SourceId;
use super::topic_positions::{RecordOrigin, origin_key};
use crate::domain::{Coverage, DedupResult, EventTime, KafkaSequence, ProducerId, ProducerKind, Sequence, TimeLimits};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// No time limit has this bit, which stands for 292 million years.
const BY_ENVIRONMENT: u64 = 1 << 63;

const FENCE_SUFFIX: &str = "fence";

/// What identifies one part of a log entry, so that the part counts at most once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PackedId", into = "PackedId")]
pub enum WriteId {
    /// A request of a client, or a command of an operator.
    Request(RequestId),
    /// The records that a source has read from one topic partition. It counts only if it continues at the stored offset.
    SourceRange {
        /// The source.
        source: SourceId,
        /// The topic partition.
        topic_partition: i32,
        /// The offsets, including those of records that gave the part no event.
        offsets: Range<u64>,
        /// A revision of the definitions in which the source is active; 0 if a node without fences has read the range.
        revision: u64,
        /// The origin of the last record.
        origin: RecordOrigin,
    },
    /// Rejects the ranges that are still in flight when their source is paused or removed.
    ///
    /// A partition rejects each later range with a lower revision. Resuming makes a higher revision, so no fence is ever lifted.
    SourceFence {
        /// The source.
        source: SourceId,
        /// A revision of the definitions in which the source is not active.
        revision: u64,
    },
    /// The requests that cumulative histograms have gained. They count only if the partition has the points that were subtracted.
    Points(Arc<PointsWrite>),
    /// It has the name of a source, but is neither a range nor a fence. No release writes such an identity, and it never counts.
    Malformed(PackedId),
}

/// A [`WriteId`] as a log entry stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedId {
    pub(super) producer: ProducerId,
    pub(super) sequence: Sequence,
    pub(super) body_hash: u64,
    pub(super) limits: TimeLimits,
}

/// What identifies a request, and what a retry needs to have the same events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestId {
    /// The key under which partitions remember it.
    pub key: RequestKey,
    /// XXH3 of the decompressed body. The same key with another body is a mistake of the producer.
    pub body_hash: u64,
    /// How the first attempt was parsed.
    pub parsing: Parsing,
}

/// The key under which a request is remembered. Each kind has its own rules for forgetting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestKey {
    /// A client has chosen its own ID, and numbered the request.
    Numbered {
        /// The client.
        producer: ProducerId,
        /// The number.
        sequence: u64,
    },
    /// A batch of an idempotent Kafka producer.
    KafkaBatch {
        /// The producer, its epoch and its topic partition.
        producer: ProducerId,
        /// The place of the batch among those of the producer.
        sequence: KafkaSequence,
    },
    /// The events of a retried request that a restored backup lacks. See [`RequestId::remainder`].
    Remainder {
        /// A name that only this request has.
        producer: ProducerId,
        /// The number of the original request.
        sequence: u64,
    },
    /// A request that is identified by its content, and has the home that all such requests shared in old releases.
    SharedBody {
        /// The hash of its body and its options.
        hash: u64,
    },
    /// A request that is identified by its content, and has a home of its own.
    HomedBody {
        /// The slot of its first app.
        home: u16,
        /// The hash of its body and its options.
        hash: u64,
    },
    /// Looks a request up in the shared home, which accepts no new requests from then on.
    Handover {
        /// The hash of the request's body and its options.
        hash: u64,
    },
}

/// The conditions that decide which events a body has, and which partitions get them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parsing {
    /// Events outside of these limits are rejected. `earliest` is below 2^63.
    pub limits: TimeLimits,
    /// How the apps are named.
    pub naming: Naming,
}

/// How the apps of a request are named. A name selects a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    /// As the request names them.
    AsSent,
    /// `ENVIRONMENT/APP`.
    ByEnvironment,
}

/// What became of one part of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteResult {
    /// Its events count.
    Accepted,
    /// An earlier attempt counts instead.
    Duplicate {
        /// The offset of that attempt's entry.
        offset: u64,
        /// How that attempt was parsed.
        parsing: Parsing,
    },
    /// A backup that the cluster was restored from has some or all events of an earlier attempt.
    Restored {
        /// The slots whose events the backup has.
        coverage: Coverage,
        /// How that attempt was parsed.
        parsing: Parsing,
    },
    /// See [`DedupResult::Reused`].
    Reused,
    /// See [`DedupResult::Expired`].
    Expired,
    /// See [`DedupResult::TableFull`].
    TableFull,
    /// The shared home has forgotten all its requests, so no further [`RequestKey::Handover`] is needed.
    HandoverEnded,
}

/// One of the numbers that a partition stores about a source, each under a name in its table of producers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceRow {
    /// The next offset of this topic partition.
    Offset(i32),
    /// The [origin](RecordOrigin::to_stored) of that offset.
    Origin(i32),
    /// The revision of the source's latest fence.
    Fence,
}

impl WriteId {
    /// Returns the producer under whose ID the write is numbered; `None` if it has no such number.
    pub fn producer(&self) -> Option<&ProducerId> {
        let WriteId::Request(request) = self else { return None };
        match &request.key {
            RequestKey::Numbered { producer, .. }
            | RequestKey::KafkaBatch { producer, .. }
            | RequestKey::Remainder { producer, .. } => Some(producer),
            RequestKey::SharedBody { .. } | RequestKey::HomedBody { .. } | RequestKey::Handover { .. } => None,
        }
    }

    /// Returns whether two writes with events come from one producer, one topic partition of a source, or bodies with one home.
    pub fn has_sender_of(&self, other: &WriteId) -> bool {
        match (self, other) {
            (WriteId::Request(one), WriteId::Request(another)) => match (&one.key, &another.key) {
                (RequestKey::SharedBody { .. }, RequestKey::SharedBody { .. }) => true,
                (RequestKey::HomedBody { home, .. }, RequestKey::HomedBody { home: other, .. }) => home == other,
                _ => self.producer().is_some() && self.producer() == other.producer(),
            },
            (
                WriteId::SourceRange { source, topic_partition, .. },
                WriteId::SourceRange { source: other_source, topic_partition: other_partition, .. },
            ) => source == other_source && topic_partition == other_partition,
            _ => false,
        }
    }
}

impl From<PackedId> for WriteId {
    fn from(packed: PackedId) -> WriteId {
        let PackedId { sequence, body_hash, limits, .. } = packed;
        let producer = match RequestKey::from_stored(packed.producer, sequence) {
            Ok(key) => return WriteId::Request(RequestId { key, body_hash, parsing: Parsing::from_stored(limits) }),
            Err(producer) => producer,
        };
        let write = SourceRow::parse(producer.as_str()).and_then(|(source, row)| match row {
            SourceRow::Offset(topic_partition) => Some(WriteId::SourceRange {
                source,
                topic_partition,
                offsets: sequence.0..body_hash,
                revision: limits.earliest.0,
                origin: RecordOrigin::from_stored(!limits.latest.0),
            }),
            SourceRow::Fence => Some(WriteId::SourceFence { source, revision: body_hash }),
            SourceRow::Origin(_) => None,
        });
        let packed = PackedId { producer, sequence, body_hash, limits };
        write.filter(|write| PackedId::from(write.clone()) == packed).unwrap_or(WriteId::Malformed(packed))
    }
}

impl From<WriteId> for PackedId {
    fn from(write: WriteId) -> PackedId {
        let producer =
            |source, row: SourceRow| ProducerId::new(&row.name(source)).expect("the name is short and printable");
        match write {
            WriteId::Request(RequestId { key, body_hash, parsing }) => {
                let (producer, sequence) = key.into_stored();
                PackedId { producer, sequence, body_hash, limits: parsing.to_stored() }
            }
            WriteId::SourceRange { source, topic_partition, offsets, revision, origin } => PackedId {
                producer: producer(source, SourceRow::Offset(topic_partition)),
                sequence: Sequence(offsets.start),
                body_hash: offsets.end,
                limits: TimeLimits { earliest: EventTime(revision), latest: EventTime(!origin.to_stored()) },
            },
            WriteId::SourceFence { source, revision } => PackedId {
                producer: producer(source, SourceRow::Fence),
                sequence: Sequence(0),
                body_hash: revision,
                limits: TimeLimits::NONE,
            },
            WriteId::Points(_) => unreachable!("only events entries have points, and in a layout of their own"),
            WriteId::Malformed(packed) => packed,
        }
    }
}

impl RequestId {
    /// Returns the identity under which a retry sends the events that its [`Coverage`] lacks.
    ///
    /// Each such request has a producer of its own, because the sequences of different kinds of producers have no common order.
    pub fn remainder(&self) -> RequestId {
        let original = match self.key.clone() {
            // The run of a Kafka batch differs between attempts.
            RequestKey::KafkaBatch { producer, sequence } => {
                RequestKey::KafkaBatch { producer, sequence: KafkaSequence { run: 0, ..sequence } }
            }
            // The attempts of a body can have different homes, before and after an upgrade.
            RequestKey::HomedBody { hash, .. } => RequestKey::SharedBody { hash },
            key => key,
        };
        let (producer, sequence) = original.into_stored();
        let producer = ProducerId::of_remainder(&producer, sequence);
        RequestId { key: RequestKey::Remainder { producer, sequence: sequence.0 }, ..*self }
    }
}

impl RequestKey {
    /// Reads the producer and the sequence as they are stored. Gives the producer back if it is a source.
    pub fn from_stored(producer: ProducerId, sequence: Sequence) -> Result<RequestKey, ProducerId> {
        Ok(match ProducerKind::of(&producer) {
            ProducerKind::Client => RequestKey::Numbered { producer, sequence: sequence.0 },
            ProducerKind::Kafka => RequestKey::KafkaBatch { producer, sequence: sequence.into() },
            ProducerKind::Remainder => RequestKey::Remainder { producer, sequence: sequence.0 },
            ProducerKind::Bodies => RequestKey::SharedBody { hash: sequence.0 },
            ProducerKind::HomedBodies => RequestKey::HomedBody { home: producer.slot(), hash: sequence.0 },
            ProducerKind::Handover => RequestKey::Handover { hash: sequence.0 },
            ProducerKind::Source => return Err(producer),
        })
    }

    /// Returns the producer and the sequence as they are stored.
    pub fn into_stored(self) -> (ProducerId, Sequence) {
        match self {
            RequestKey::Numbered { producer, sequence } | RequestKey::Remainder { producer, sequence } => {
                (producer, Sequence(sequence))
            }
            RequestKey::KafkaBatch { producer, sequence } => (producer, sequence.into()),
            RequestKey::SharedBody { hash } => (ProducerId::of_bodies(), Sequence(hash)),
            RequestKey::HomedBody { home, hash } => (ProducerId::of_bodies_at(home), Sequence(hash)),
            RequestKey::Handover { hash } => (ProducerId::of_handover(), Sequence(hash)),
        }
    }

    /// Returns the slot whose partition decides on the request before any other partition sees it.
    pub fn home(&self) -> u16 {
        match self {
            RequestKey::Numbered { producer, .. }
            | RequestKey::KafkaBatch { producer, .. }
            | RequestKey::Remainder { producer, .. } => producer.slot(),
            RequestKey::SharedBody { .. } | RequestKey::Handover { .. } => ProducerId::of_bodies().slot(),
            RequestKey::HomedBody { home, .. } => *home,
        }
    }
}

impl Parsing {
    /// Accepts every event, under the name that it was sent with.
    pub const PLAIN: Parsing = Parsing { limits: TimeLimits::NONE, naming: Naming::AsSent };

    /// Reads what a partition has stored.
    pub fn from_stored(stored: TimeLimits) -> Parsing {
        let naming = if stored.earliest.0 & BY_ENVIRONMENT == 0 { Naming::AsSent } else { Naming::ByEnvironment };
        Parsing { limits: TimeLimits { earliest: EventTime(stored.earliest.0 & !BY_ENVIRONMENT), ..stored }, naming }
    }

    /// Returns what partitions and backups store, without interpreting it.
    pub fn to_stored(self) -> TimeLimits {
        let flag = if self.naming == Naming::ByEnvironment { BY_ENVIRONMENT } else { 0 };
        TimeLimits { earliest: EventTime((self.limits.earliest.0 & !BY_ENVIRONMENT) | flag), ..self.limits }
    }
}

impl WriteResult {
    /// Reads the result for a [`RequestKey::Handover`], which has no body that could be reused.
    pub fn of_handover(result: DedupResult) -> WriteResult {
        if result == DedupResult::Reused { WriteResult::HandoverEnded } else { result.into() }
    }
}

impl From<DedupResult> for WriteResult {
    fn from(result: DedupResult) -> WriteResult {
        match result {
            DedupResult::Accepted => WriteResult::Accepted,
            DedupResult::Duplicate { offset, limits } => {
                let parsing = Parsing::from_stored(limits);
                match Coverage::from_offset(offset) {
                    Some(coverage) => WriteResult::Restored { coverage, parsing },
                    None => WriteResult::Duplicate { offset, parsing },
                }
            }
            DedupResult::Reused => WriteResult::Reused,
            DedupResult::Expired => WriteResult::Expired,
            DedupResult::TableFull => WriteResult::TableFull,
        }
    }
}

impl From<WriteResult> for DedupResult {
    fn from(result: WriteResult) -> DedupResult {
        match result {
            WriteResult::Accepted => DedupResult::Accepted,
            WriteResult::Duplicate { offset, parsing } => {
                DedupResult::Duplicate { offset, limits: parsing.to_stored() }
            }
            WriteResult::Restored { coverage, parsing } => {
                DedupResult::Duplicate { offset: coverage.to_offset(), limits: parsing.to_stored() }
            }
            WriteResult::Reused | WriteResult::HandoverEnded => DedupResult::Reused,
            WriteResult::Expired => DedupResult::Expired,
            WriteResult::TableFull => DedupResult::TableFull,
        }
    }
}

impl SourceRow {
    /// Returns the name of this row of a source. A range or a fence has the name of its row as its producer.
    pub fn name(self, source: SourceId) -> String {
        let prefix = source.producer_prefix();
        match self {
            SourceRow::Offset(topic_partition) => format!("{prefix}{topic_partition}"),
            SourceRow::Origin(topic_partition) => format!("{prefix}{}", origin_key(topic_partition)),
            SourceRow::Fence => prefix + FENCE_SUFFIX,
        }
    }

    fn parse(name: &str) -> Option<(SourceId, SourceRow)> {
        if let Some(prefix) = name.strip_suffix(FENCE_SUFFIX) {
            return Some((SourceId::of_producer(&format!("{prefix}0"))?.0, SourceRow::Fence));
        }
        let (source, key) = SourceId::of_producer(name)?;
        Some((source, if key < 0 { SourceRow::Origin(origin_key(key)) } else { SourceRow::Offset(key) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::SLOTS;
    use proptest::prelude::*;

    fn any_limits() -> impl Strategy<Value = TimeLimits> {
        let random = any::<[u64; 2]>()
            .prop_map(|[earliest, latest]| TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) });
        prop_oneof![Just(TimeLimits::NONE), random]
    }

    /// Names of all kinds, and names that are almost of a kind.
    fn any_producer() -> impl Strategy<Value = ProducerId> {
        let names = "[a-z ]{1,8}|  bodies2?|   b[0-4+][0-9a-fF]{1,3}|   handover|   k[0-9.]{0,9}|  remainder [0-9a-f]{0,32}\
                     |  source (0000000000000007|7|x)/([-+0]?[0-9]{1,2}|fence|)";
        names.prop_map(|name| ProducerId::new(&name).unwrap())
    }

    fn any_write() -> impl Strategy<Value = WriteId> {
        (0..8, any::<[u64; 5]>(), 0..SLOTS, 0..i32::MAX, any_limits()).prop_map(
            |(kind, numbers, home, topic_partition, limits)| {
                let [hash, body_hash, revision, origin, source] = numbers;
                let (source, producer) = (SourceId(source), ProducerId::new("shop").unwrap());
                let request = |key| RequestId { key, body_hash, parsing: Parsing::from_stored(limits) };
                let numbered = request(RequestKey::Numbered { producer, sequence: hash });
                let producer = ProducerId::of_kafka(1, 0, 2, topic_partition);
                match kind {
                    0 => WriteId::Request(numbered),
                    1 => WriteId::Request(numbered.remainder()),
                    2 => {
                        WriteId::Request(request(RequestKey::KafkaBatch { producer, sequence: Sequence(hash).into() }))
                    }
                    3 => WriteId::Request(request(RequestKey::SharedBody { hash })),
                    4 => WriteId::Request(request(RequestKey::HomedBody { home, hash })),
                    5 => WriteId::Request(request(RequestKey::Handover { hash })),
                    6 => WriteId::SourceFence { source, revision },
                    _ => {
                        let origin = RecordOrigin::from_stored(origin);
                        WriteId::SourceRange { source, topic_partition, offsets: hash..body_hash, revision, origin }
                    }
                }
            },
        )
    }

    proptest! {
        #[test]
        fn any_packed_identity_survives_the_conversion(
            producer in any_producer(),
            sequence in prop_oneof![Just(0), any::<u64>()],
            body_hash in any::<u64>(),
            limits in any_limits(),
        ) {
            let identity = PackedId { producer, sequence: Sequence(sequence), body_hash, limits };
            prop_assert_eq!(PackedId::from(WriteId::from(identity.clone())), identity);
        }

        #[test]
        fn any_write_survives_the_conversion(write in any_write()) {
            prop_assert_eq!(WriteId::from(PackedId::from(write.clone())), write);
        }

        #[test]
        fn any_result_survives_the_conversion(offset in any::<u64>(), limits in any_limits()) {
            use DedupResult::{Accepted, Duplicate, Expired, Reused, TableFull};
            for packed in [Accepted, Duplicate { offset, limits }, Reused, Expired, TableFull] {
                for read in [WriteResult::from, WriteResult::of_handover] {
                    prop_assert_eq!(DedupResult::from(read(packed)), packed);
                }
            }
        }
    }

    fn request(key: RequestKey) -> RequestId {
        RequestId { key, body_hash: 7, parsing: Parsing::PLAIN }
    }

    #[test]
    fn bytes_of_an_impossible_producer_are_rejected() {
        let producer = ProducerId::new("ab").unwrap();
        let write = WriteId::Request(request(RequestKey::Numbered { producer, sequence: u64::MAX }));
        let mut bytes = postcard::to_vec(&write).unwrap();
        assert_eq!(postcard::from_bytes::<WriteId>(&bytes), Ok(write));
        bytes[1] = b'\n';
        assert!(postcard::from_bytes::<WriteId>(&bytes).is_err());
    }

    #[test]
    fn all_attempts_of_a_kafka_batch_or_a_body_have_the_same_remainder() {
        let remainder = |first, run| {
            let producer = ProducerId::of_kafka(1, 0, 2, 3);
            let key = RequestKey::KafkaBatch { producer, sequence: KafkaSequence { first, run } };
            WriteId::Request(request(key).remainder())
        };
        assert_eq!(remainder(50, 0), remainder(50, 20));
        assert!(!remainder(50, 0).has_sender_of(&remainder(60, 0)));
        assert!(remainder(50, 0).producer().unwrap().is_reserved());
        crate::format::golden::check("remainder-identity-v1", &postcard::to_vec(&remainder(50, 0)).unwrap());
        let homed = request(RequestKey::HomedBody { home: 3, hash: 5 });
        assert_eq!(homed.remainder(), request(RequestKey::SharedBody { hash: 5 }).remainder());
    }

    #[test]
    fn the_packed_forms_never_change() {
        let fields = |write: WriteId| {
            let PackedId { producer, sequence, body_hash, limits } = write.into();
            (String::from(producer), [sequence.0, body_hash, limits.earliest.0, limits.latest.0])
        };
        let source = SourceId(7);
        let origin = RecordOrigin { topic: std::num::NonZeroU32::new(9), epoch: Some(2) };
        let range = WriteId::SourceRange { source, topic_partition: 12, offsets: 5..300, revision: 4, origin };
        assert_eq!(fields(range), ("  source 0000000000000007/12".to_owned(), [5, 300, 4, !(9 << 32 | 3)]));
        let fence = WriteId::SourceFence { source, revision: 4 };
        assert_eq!(fields(fence), ("  source 0000000000000007/fence".to_owned(), [0, 4, 0, u64::MAX]));
        let parsing = Parsing { naming: Naming::ByEnvironment, ..Parsing::PLAIN };
        let body =
            WriteId::Request(RequestId { key: RequestKey::HomedBody { home: 1023, hash: 5 }, body_hash: 6, parsing });
        assert_eq!(fields(body), ("   b3ff".to_owned(), [5, 6, 1 << 63, u64::MAX]));
        assert_eq!(SourceRow::Origin(3).name(source), "  source 0000000000000007/-4");
    }
}
