//! The log entry that carries parts of many requests. Replicas deduplicate it by its header, and the aggregator reads the batches:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | kind | 1 | [`EntryKind::Events`] |
//! | header length | 4 | bytes of the header, little endian |
//! | header | | a sealed layout (version 1 or 2, CRC32C): |
//! | – edge | 16 | the node that made the entry: a random number, new at each start of the node, little endian |
//! | – edge sequence | varint | the entry's number at that edge; the two together identify a retried append |
//! | – stamp | varint | wall clock of that node when it made the entry, ms since the epoch |
//! | – parts | varint | how many follow |
//! | – part | each | events (varint), bytes of its batch (varint), and the kind of its identity (1). 0 is none. After 1: producer (length, bytes), sequence (varint), body hash (8, little endian), earliest and latest event time its lines were read with (varints, ms since the epoch). After 2: a [change of points](super::points) |
//! | batches | | of the parts, one after the other; a part without events has none. In version 2, they are one frame of zstd |

use super::batch::{BATCH_BYTES_MAX, WEIGHTED_BATCH_BYTES_MAX};
use super::checkpoint::{DELTA_RATIO, DETAILED_DELTA_RATIO};
use super::codec::{self, Error, Reader, put_bytes, put_limits, put_varint, take_limits};
use super::command::Envelope;
use super::compression;
use super::entry_kind::EntryKind;
use super::write_id::{PackedId, WriteId};
use crate::domain::{ProducerId, Sequence};
use bytes::Bytes;
use std::sync::Arc;

const LAYOUT: &str = "events entry";
const VERSION: u8 = 1;
const COMPRESSED_VERSION: u8 = 2;
const KIND: u8 = EntryKind::Events as u8;

/// Largest entry in bytes. The deltas of the largest events entry must fit into one checkpoint, and that into the log.
pub const ENTRY_BYTES_MAX: usize = 13 << 20;

/// Largest events entry in bytes: just below [`ENTRY_BYTES_TARGET`], and then a part of the largest size.
const EVENTS_BYTES_MAX: usize = ENTRY_BYTES_TARGET + BATCH_BYTES_MAX + 1024;

const _: () = assert!(DELTA_RATIO * EVENTS_BYTES_MAX <= ENTRY_BYTES_MAX);
const _: () = assert!(DETAILED_DELTA_RATIO * (ENTRY_BYTES_TARGET + WEIGHTED_BATCH_BYTES_MAX + 1024) <= ENTRY_BYTES_MAX);
const _: () = assert!(ENTRY_BYTES_MAX <= cluster_base::PAYLOAD_BYTES_MAX, "the log takes any entry");

/// An events entry is closed once its batches have this many bytes: enough to spread the cost of an entry over thousands of
/// events, and few enough that the next one follows within milliseconds.
pub const ENTRY_BYTES_TARGET: usize = 256 << 10;

/// The most parts that an entry may have.
pub const PARTS_MAX: usize = 8192;

/// Events of many requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventsEntry {
    /// The node that made it: a random number, new at each start of the node.
    pub edge: u128,
    /// Its number at that edge.
    pub edge_sequence: u64,
    /// That node's wall clock when it made the entry, ms since the epoch.
    pub stamp_ms: u64,
    /// One for each request.
    pub parts: Vec<Part>,
}

/// The events of one request that go to one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// What makes a retry count once, if the request has it.
    pub identity: Option<WriteId>,
    /// How many events there are.
    pub events: u32,
    /// Their [batch](super::batch); empty if there are none.
    pub batch: Bytes,
}

impl Part {
    /// Returns the size of its batch and of its points.
    pub fn content_bytes(&self) -> usize {
        self.batch.len() + if let Some(WriteId::Points(write)) = &self.identity { write.bytes() } else { 0 }
    }
}

impl EventsEntry {
    /// The entry without its events.
    pub fn envelope(&self) -> Envelope {
        let identities = self.parts.iter().map(|part| part.identity.clone()).collect();
        Envelope { edge: self.edge, edge_sequence: self.edge_sequence, stamp_ms: self.stamp_ms, identities }
    }

    /// How many events all parts have.
    pub fn events(&self) -> u64 {
        self.parts.iter().map(|part| u64::from(part.events)).sum()
    }

    /// Returns the size of the batches of all parts.
    pub fn batch_bytes(&self) -> usize {
        self.parts.iter().map(|part| part.batch.len()).sum()
    }

    /// Writes its log entry.
    pub fn encode(&self) -> Bytes {
        let mut out = self.encode_header(VERSION, self.batch_bytes());
        for part in &self.parts {
            out.extend_from_slice(&part.batch);
        }
        out.into()
    }

    /// Like [`EventsEntry::encode`], but compresses the batches if that saves a quarter. It does if many senders repeat the same routes
    /// and labels.
    pub fn encode_compressed(&self) -> Bytes {
        let batches = self.parts.iter().map(|part| &*part.batch).collect::<Vec<_>>().concat();
        let frame = compression::compress(&batches);
        if frame.len() > batches.len() / 4 * 3 {
            return self.encode();
        }
        let mut out = self.encode_header(COMPRESSED_VERSION, frame.len());
        out.extend_from_slice(&frame);
        out.into()
    }

    /// Writes everything before the batches, and reserves `rest_bytes` for them.
    fn encode_header(&self, version: u8, rest_bytes: usize) -> Vec<u8> {
        // Edge, sequence and stamp take some 30 bytes, a part without an identity four.
        let mut header = codec::begin_for(version, 32 + 4 * self.parts.len());
        header.extend_from_slice(&self.edge.to_le_bytes());
        put_varint(&mut header, u128::from(self.edge_sequence));
        put_varint(&mut header, u128::from(self.stamp_ms));
        put_varint(&mut header, self.parts.len() as u128);
        for part in &self.parts {
            put_varint(&mut header, u128::from(part.events));
            put_varint(&mut header, part.batch.len() as u128);
            match &part.identity {
                None => header.push(0),
                Some(WriteId::Points(write)) => {
                    header.push(2);
                    header = codec::with_value(header, &**write);
                }
                Some(identity) => {
                    let identity = PackedId::from(identity.clone());
                    header.push(1);
                    put_bytes(&mut header, identity.producer.as_str().as_bytes());
                    put_varint(&mut header, u128::from(identity.sequence.0));
                    header.extend_from_slice(&identity.body_hash.to_le_bytes());
                    put_limits(&mut header, identity.limits);
                }
            }
        }
        let header = codec::seal(header);
        let mut out = Vec::with_capacity(5 + header.len() + rest_bytes);
        out.push(KIND);
        out.extend_from_slice(&u32::try_from(header.len()).expect("PARTS_MAX bounds the header").to_le_bytes());
        out.extend_from_slice(&header);
        out
    }

    /// Returns the size that an encoded entry of any kind has without compression. The entry is not checked.
    pub fn plain_bytes_of(entry: &[u8]) -> usize {
        let expanded = || {
            let [KIND, a, b, c, d, COMPRESSED_VERSION, ..] = *entry else { return None };
            let (head, frame) = entry.split_at_checked(5 + u32::from_le_bytes([a, b, c, d]) as usize)?;
            head.len().checked_add(compression::content_bytes(frame)?)
        };
        expanded().unwrap_or(entry.len())
    }

    /// The stamp of an encoded events entry, read without checking the checksum; `None` for other entries.
    pub fn stamp_of(entry: &[u8]) -> Option<u64> {
        let [KIND, rest @ ..] = entry else { return None };
        let mut reader = Reader::new(LAYOUT, rest);
        // Skips the length of the header (4), version and checksum (5), and the edge (16).
        reader.take(4 + 5 + 16).ok()?;
        reader.varint().ok()?;
        reader.varint().ok()
    }

    /// Reads an encoded events entry. Batches are not checked, and are slices of `bytes` unless they were compressed.
    pub fn decode(bytes: &Bytes) -> Result<EventsEntry, Error> {
        match bytes.first() {
            Some(&KIND) => EventsEntry::decode_body(&bytes.slice(1..)),
            Some(_) => Err(Error::Invalid("entry", "kind")),
            None => Err(Error::Truncated("entry")),
        }
    }

    fn decode_body(bytes: &Bytes) -> Result<EventsEntry, Error> {
        let mut outer = Reader::new(LAYOUT, bytes);
        let header_length = outer.u32()? as usize;
        let header = outer.take(header_length)?;
        let is_compressed = header.first() == Some(&COMPRESSED_VERSION);
        let mut header = codec::open(LAYOUT, if is_compressed { COMPRESSED_VERSION } else { VERSION }, header)?;
        let mut batches = bytes.slice(4 + header_length..);
        if is_compressed {
            batches = compression::decompress(&batches, EVENTS_BYTES_MAX).ok_or(header.invalid("frame"))?.into();
        }
        let edge = header.u128()?;
        let (edge_sequence, stamp_ms, count) = (header.varint()?, header.varint()?, header.length()?);
        if count > PARTS_MAX {
            return Err(header.invalid("number of parts"));
        }
        let mut parts = Vec::with_capacity(count);
        for _ in 0..count {
            let events = u32::try_from(header.varint()?).map_err(|_| header.invalid("number of events"))?;
            let length = header.length()?;
            if length > batches.len() {
                return Err(Error::Truncated(LAYOUT));
            }
            let identity = match header.byte()? {
                0 => None,
                1 => Some(decode_identity(&mut header)?),
                2 => Some(WriteId::Points(Arc::new(header.value()?))),
                _ => return Err(header.invalid("identity flag")),
            };
            if (events == 0) != (length == 0) {
                return Err(header.invalid("number of events"));
            }
            parts.push(Part { identity, events, batch: batches.split_to(length) });
        }
        header.end()?;
        if !batches.is_empty() {
            return Err(header.invalid("tail"));
        }
        Ok(EventsEntry { edge, edge_sequence, stamp_ms, parts })
    }
}

fn decode_identity(header: &mut Reader<'_>) -> Result<WriteId, Error> {
    let producer = ProducerId::new(header.text()?).ok_or(header.invalid("producer"))?;
    let (sequence, body_hash) = (Sequence(header.varint()?), header.u64()?);
    Ok(PackedId { producer, sequence, body_hash, limits: take_limits(header)? }.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{EventTime, ResponseTime, TimeLimits};
    use crate::format::batch::BatchBuilder;
    use crate::format::{Entry, golden};
    use proptest::prelude::*;

    fn part(producer: Option<&str>, events: u32) -> Part {
        let mut batch = BatchBuilder::default();
        (0..events).for_each(|event| batch.add("app", EventTime(u64::from(event)), ResponseTime(7)));
        let identity = producer.map(|producer| {
            WriteId::from(PackedId {
                producer: ProducerId::new(producer).unwrap(),
                sequence: Sequence(9),
                body_hash: 77,
                limits: TimeLimits { earliest: EventTime(0), latest: EventTime(1_795_465_503_123) },
            })
        });
        Part { identity, events, batch: if events == 0 { Bytes::new() } else { batch.finish() } }
    }

    fn entry() -> EventsEntry {
        let parts = vec![part(None, 2), part(Some("loader"), 0), part(Some("p"), 3)];
        EventsEntry { edge: 5 << 100, edge_sequence: 300, stamp_ms: 1_795_464_903_123, parts }
    }

    #[test]
    fn layout_never_changes() {
        golden::check("events-entry-v1", &entry().encode());
        assert_eq!(Entry::decode(&golden::read("events-entry-v1").into()), Ok(Entry::Events(entry())));
    }

    #[test]
    fn batches_that_repeat_each_other_are_compressed() {
        let repeated = EventsEntry { parts: vec![part(Some("p"), 30); 20], ..entry() };
        let bytes = repeated.encode_compressed();
        assert!(bytes.len() < repeated.encode().len() / 2);
        assert_eq!(EventsEntry::plain_bytes_of(&bytes), repeated.encode().len());
        assert_eq!(EventsEntry::stamp_of(&bytes), Some(repeated.stamp_ms));
        assert!((0..bytes.len()).all(|length| Entry::decode(&bytes.slice(..length)).is_err()));
        assert_eq!(Entry::decode(&bytes), Ok(Entry::Events(repeated.clone())));
        // Another version of zstd may write other bytes, so the image is only read.
        assert_eq!(Entry::decode(&golden::read("events-entry-v2").into()), Ok(Entry::Events(repeated)));

        let single = EventsEntry { parts: vec![part(None, 1)], ..entry() };
        assert_eq!(single.encode_compressed(), single.encode());
    }

    #[test]
    fn any_flipped_bit_of_the_header_is_refused() {
        let good = entry().encode();
        for place in 0..good.len() - entry().batch_bytes() {
            for bit in 0..8 {
                let mut bytes = good.to_vec();
                bytes[place] ^= 1 << bit;
                assert!(Entry::decode(&bytes.into()).is_err(), "byte {place}, bit {bit}");
            }
        }
    }

    #[test]
    fn the_stamp_is_read_without_the_rest() {
        assert_eq!(EventsEntry::stamp_of(&entry().encode()), Some(1_795_464_903_123));
        assert_eq!(EventsEntry::stamp_of(&entry().encode()[..20]), None);
        assert_eq!(EventsEntry::stamp_of(&[EntryKind::Checkpoint as u8, 1, 2, 3]), None);
        assert_eq!(EventsEntry::stamp_of(&[]), None);
    }

    #[test]
    fn batches_are_slices_of_the_entry() {
        let bytes = entry().encode();
        let Ok(Entry::Events(decoded)) = Entry::decode(&bytes) else { panic!("the entry is good") };
        let inside = bytes.as_ptr_range();
        for part in decoded.parts.iter().filter(|part| part.events > 0) {
            assert!(inside.contains(&part.batch.as_ptr()), "copied");
        }
    }

    #[test]
    fn a_damaged_batch_is_left_to_those_who_read_it() {
        let good = entry();
        let mut bytes = good.encode().to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        let Ok(Entry::Events(decoded)) = Entry::decode(&bytes.into()) else { panic!("the header is good") };
        assert_eq!(decoded.parts[..2], good.parts[..2]);
        assert!(crate::format::Batch::decode(&decoded.parts[2].batch).is_err());
    }

    #[test]
    fn more_parts_than_allowed_are_refused() {
        let parts = |count| EventsEntry { edge: 1, edge_sequence: 1, stamp_ms: 1, parts: vec![part(None, 0); count] };
        assert_eq!(Entry::decode(&parts(PARTS_MAX).encode()), Ok(Entry::Events(parts(PARTS_MAX))));
        assert!(Entry::decode(&parts(PARTS_MAX + 1).encode()).is_err());
    }

    proptest! {
        #[test]
        fn entries_round_trip(
            edge: u128,
            edge_sequence: u64,
            stamp_ms: u64,
            parts in prop::collection::vec((prop::option::of(("[^\\p{Cc}]{1,20}", any::<[u64; 4]>())), 0u32..5), 0..6),
        ) {
            let part = |(identity, events): (Option<(String, [u64; 4])>, u32)| Part {
                identity: identity.map(|(producer, [sequence, body_hash, earliest, latest])| WriteId::from(PackedId {
                    producer: ProducerId::new(&producer).unwrap(),
                    sequence: Sequence(sequence),
                    body_hash,
                    limits: TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) },
                })),
                ..part(None, events)
            };
            let entry = EventsEntry { edge, edge_sequence, stamp_ms, parts: parts.into_iter().map(part).collect() };
            prop_assert_eq!(Entry::decode(&entry.encode_compressed()), Ok(Entry::Events(entry.clone())));
            prop_assert_eq!(Entry::decode(&entry.encode()), Ok(Entry::Events(entry)));
        }

        #[test]
        fn any_bytes_are_read_without_panic(kind in 0u8..3, bytes: Vec<u8>) {
            let mut sealed = codec::begin(VERSION);
            sealed.extend_from_slice(&bytes);
            let header = codec::seal(sealed);
            let mut entry = vec![kind];
            entry.extend_from_slice(&(header.len() as u32).to_le_bytes());
            entry.extend_from_slice(&header);
            let _ = Entry::decode(&entry.into());
        }
    }
}
