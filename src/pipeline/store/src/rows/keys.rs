//! The keys of the rows in the store, which all partitions of a node share.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | partition | 2 | big endian |
//! | generation | 4 | big endian; 0 holds only the row that names the current one |
//! | kind | 1 | see below |
//! | rest | | by kind |
//!
//! | kind | rest of the key | value |
//! |---|---|---|
//! | 0 (generation 0) | nothing | number of the current generation |
//! | 1 | nothing | the state: `consumed`, membership, counters, digests |
//! | 2 | app id, 0x00, hour (4, big endian) | block of rollups that ends with this hour; an app's hours are one range, apps are in the order of their names |
//! | 3 | producer | head of its window |
//! | 4 | length of the producer (2, big endian), producer, chunk (8, big endian) | chunk of its window |
//! | 5 | ingest node (16, big endian) | head of its window |
//! | 6 | length of the ingest node (2, big endian), ingest node, chunk (8, big endian) | chunk of its window |
//! | 7 | offset (8, big endian), piece (2, big endian) | piece of a quarantined entry |
//! | 8 | offset of a command (8, big endian) | its tombstone |
//! | 9, 10 | see [`crate::stored::series_rows`] | routes and minutes of format version 3, until they are converted |
//! | 11 | [bucket](Bucket::to_bytes) | the list of its segments. In a snapshot, the key of a series follows, and the value is a chunk |
//! | 12, 13 | as for 3 and 4, with the name of a generation of bodies | its head, and one of its pages |
//! | 14 | number of a file of events (8, big endian) | its index. A snapshot has [its pages](crate::events::transfer) instead |
//! | 15, 16 | as for 3 and 4, with an address of the table of points | its head, and one page of its value |
//!
//! A *generation* is one complete set of a partition's rows. A snapshot is installed into a new generation. Changing the row that names the
//! current generation then replaces the whole state atomically.
//!
//! A *suffix* is a key without partition and generation. Suffixes are the same on every replica.

use cluster_base::PartitionId;
use hourmark_model::domain::{AppId, Hour, owner_of};
use hourmark_model::segment::Bucket;
use std::ops::Bound;

/// What a row holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum RowKind {
    /// The state as of `consumed`.
    State = 1,
    /// A rollup.
    Rollup = 2,
    /// Head of a producer's window.
    ProducerHead = 3,
    /// Chunk of a producer's window.
    ProducerChunk = 4,
    /// Head of an ingest node's window.
    IngestNodeHead = 5,
    /// Chunk of an ingest node's window.
    IngestNodeChunk = 6,
    /// Piece of a quarantined entry.
    Quarantined = 7,
    /// A tombstone, which hides erased rollups.
    Tombstone = 8,
    /// Hours of a route, in format version 3.
    LabelHours = 9,
    /// Minutes of an app or a route, in format version 3.
    Minutes = 10,
    /// The segments of a bucket.
    Segments = 11,
    /// Head of a generation of bodies.
    BodyHead = 12,
    /// Page of a generation of bodies.
    BodyPage = 13,
    /// A file of retained events.
    Events = 14,
    /// Head of an address in the table of points.
    PointsHead = 15,
    /// Page of its value.
    PointsPage = 16,
}

/// The number of a complete set of a partition's rows. The first is 1.
pub type Generation = u32;

/// The first suffix after the hours of all apps.
pub const APPS_END: [u8; 1] = [RowKind::Rollup as u8 + 1];

/// Bytes before the kind.
const PREFIX_BYTES: usize = 6;

/// The key of the row that names the current generation.
pub fn current(partition: PartitionId) -> Vec<u8> {
    [&prefix(partition, 0)[..], &[0]].concat()
}

/// Returns the prefix of all keys of a generation.
pub fn prefix(partition: PartitionId, generation: Generation) -> [u8; PREFIX_BYTES] {
    let ([a, b], [c, d, e, f]) = (partition.0.to_be_bytes(), generation.to_be_bytes());
    [a, b, c, d, e, f]
}

/// The first key after all keys of a generation.
pub fn generation_end(partition: PartitionId, generation: Generation) -> Vec<u8> {
    // Each installed snapshot uses only one more number, so the largest number is never reached.
    prefix(partition, generation.saturating_add(1)).to_vec()
}

/// The first key after all keys of a partition.
pub fn partition_end(partition: PartitionId) -> Vec<u8> {
    match partition.0.checked_add(1) {
        Some(next) => next.to_be_bytes().to_vec(),
        None => vec![u8::MAX; PREFIX_BYTES + 1],
    }
}

/// A whole key.
pub fn key(partition: PartitionId, generation: Generation, suffix: &[u8]) -> Vec<u8> {
    [&prefix(partition, generation)[..], suffix].concat()
}

/// The generation and the suffix of a whole key.
pub fn split(key: &[u8]) -> Option<(Generation, &[u8])> {
    let (prefix, suffix) = key.split_at_checked(PREFIX_BYTES)?;
    Some((Generation::from_be_bytes(prefix[2..].try_into().ok()?), suffix))
}

/// The suffix of the state's row.
pub fn state() -> Vec<u8> {
    vec![RowKind::State as u8]
}

/// Replaces the hour in the suffix of a rollup. Reusing the suffix saves an allocation.
pub fn set_hour(suffix: &mut [u8], hour: Hour) {
    *suffix.last_chunk_mut().expect("the suffix of a rollup ends with its hour") = hour.0.to_be_bytes();
}

/// Returns the prefix of the suffixes of an app's rollups.
pub fn app_prefix(app: &str) -> Vec<u8> {
    [&[RowKind::Rollup as u8], app.as_bytes(), &[0]].concat()
}

/// Returns the first suffix of the apps whose names sort at or after `name`.
pub fn app_from(name: &str) -> Vec<u8> {
    [&[RowKind::Rollup as u8], name.as_bytes()].concat()
}

/// The first suffix of the apps whose names are within this lower bound.
pub fn first_app(from: Bound<&str>) -> Vec<u8> {
    match from {
        Bound::Included(name) => app_from(name),
        Bound::Excluded(name) => app_end(name),
        Bound::Unbounded => app_from(""),
    }
}

/// The first suffix after all rollups of an app.
pub fn app_end(app: &str) -> Vec<u8> {
    [&[RowKind::Rollup as u8], app.as_bytes(), &[1]].concat()
}

/// App and hour of a rollup's suffix.
pub fn split_rollup(suffix: &[u8]) -> Option<(&str, Hour)> {
    let rest = suffix.strip_prefix(&[RowKind::Rollup as u8])?;
    let (app, hour) = rest.split_last_chunk::<4>().map(|(app, hour)| (app, Hour(u32::from_be_bytes(*hour))))?;
    let app = std::str::from_utf8(app.strip_suffix(&[0])?).ok()?;
    AppId::check(owner_of(app)).ok()?;
    Some((app, hour))
}

/// The suffix of a window's head.
pub fn head(kind: RowKind, owner: &[u8]) -> Vec<u8> {
    [&[kind as u8], owner].concat()
}

/// The suffix of a window's chunk.
pub fn chunk(kind: RowKind, owner: &[u8], number: u64) -> Vec<u8> {
    let length = u16::try_from(owner.len()).expect("names of producers and edges are short");
    [&[kind as u8][..], &length.to_be_bytes(), owner, &number.to_be_bytes()].concat()
}

/// Owner and number of a chunk's suffix.
pub fn split_chunk(suffix: &[u8]) -> Option<(&[u8], u64)> {
    let (length, rest) = suffix.get(1..)?.split_first_chunk::<2>()?;
    let (owner, number) = rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
    Some((owner, u64::from_be_bytes(number.try_into().ok()?)))
}

/// The suffix of a piece of a quarantined entry.
pub fn quarantined(offset: u64, piece: u16) -> Vec<u8> {
    [&[RowKind::Quarantined as u8][..], &offset.to_be_bytes(), &piece.to_be_bytes()].concat()
}

/// Offset and piece of a quarantined entry's suffix.
pub fn split_quarantined(suffix: &[u8]) -> Option<(u64, u16)> {
    let rest = suffix.strip_prefix(&[RowKind::Quarantined as u8])?;
    let (offset, piece) = rest.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*offset), u16::from_be_bytes(piece.try_into().ok()?)))
}

/// The suffix of the tombstone of the command at `offset`.
pub fn tombstone(offset: u64) -> Vec<u8> {
    [&[RowKind::Tombstone as u8][..], &offset.to_be_bytes()].concat()
}

/// The suffix of the list of a bucket's segments.
pub fn segments(bucket: Bucket) -> Vec<u8> {
    [&[RowKind::Segments as u8][..], &bucket.to_bytes()].concat()
}

/// The suffix of the index of a file of events.
pub fn events(number: u64) -> Vec<u8> {
    [&[RowKind::Events as u8][..], &number.to_be_bytes()].concat()
}

/// The kind of a suffix.
pub fn kind(suffix: &[u8]) -> Option<RowKind> {
    let kinds = [
        RowKind::State,
        RowKind::Rollup,
        RowKind::ProducerHead,
        RowKind::ProducerChunk,
        RowKind::IngestNodeHead,
        RowKind::IngestNodeChunk,
        RowKind::Quarantined,
        RowKind::Tombstone,
        RowKind::LabelHours,
        RowKind::Minutes,
        RowKind::Segments,
        RowKind::BodyHead,
        RowKind::BodyPage,
        RowKind::Events,
        RowKind::PointsHead,
        RowKind::PointsPage,
    ];
    kinds.into_iter().find(|kind| suffix.first() == Some(&(*kind as u8)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn rollup(app: &AppId, hour: Hour) -> Vec<u8> {
        [&app_prefix(app.as_str())[..], &hour.0.to_be_bytes()].concat()
    }

    #[test]
    fn an_apps_hours_are_one_range_and_names_are_in_order() {
        let app = |name| AppId::new(name).unwrap();
        let mut suffixes = vec![];
        for name in ["a", "a ", "a/b", "ab", "é"] {
            for hour in [0, 255, 256, u32::MAX] {
                let suffix = rollup(&app(name), Hour(hour));
                assert!(suffix >= app_prefix(name) && suffix < app_end(name), "{name} {hour}");
                assert!(suffix >= app_from(name));
                assert_eq!(split_rollup(&suffix), Some((name, Hour(hour))));
                suffixes.push(suffix);
            }
        }
        assert!(suffixes.is_sorted());
    }

    #[test]
    fn a_suffix_of_a_rollup_names_an_app() {
        // This suffix lies within the range of the hours of "a".
        let two_hours = [&app_prefix("a")[..], &[0, 7, 122, 0], &[0, 7, 122, 16]].concat();
        for suffix in
            [&two_hours[..], &app_prefix("a"), &rollup(&AppId::new("a").unwrap(), Hour(1))[1..], &[2, 0, 0, 0, 0, 1]]
        {
            assert_eq!(split_rollup(suffix), None, "{suffix:?}");
        }
    }

    #[test]
    fn generations_and_partitions_follow_each_other() {
        let partition = PartitionId(u16::MAX);
        let last = key(partition, 7, &[0xff; 40]);
        assert!(last < generation_end(partition, 7) && generation_end(partition, 7) < partition_end(partition));
        assert!(key(PartitionId(3), u32::MAX - 1, &[0xff; 40]) < partition_end(PartitionId(3)));
        assert!(current(partition) < prefix(partition, 1).to_vec());
        assert_eq!(split(&last), Some((7, &[0xff; 40][..])));
    }

    proptest! {
        #[test]
        fn suffixes_split_into_what_they_were_made_of(owner: [u8; 5], number: u64, piece: u16) {
            let suffix = chunk(RowKind::ProducerChunk, &owner, number);
            prop_assert_eq!(split_chunk(&suffix), Some((&owner[..], number)));
            prop_assert_eq!(kind(&suffix), Some(RowKind::ProducerChunk));
            prop_assert_eq!(split_quarantined(&quarantined(number, piece)), Some((number, piece)));
        }

        #[test]
        fn any_bytes_are_split_without_panic(bytes: Vec<u8>) {
            let _ = (split(&bytes), split_rollup(&bytes), split_chunk(&bytes), split_quarantined(&bytes), kind(&bytes));
        }
    }
}
