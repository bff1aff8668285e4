//! The changes to a partition's table of points, which has the last counted points of cumulative histograms.
//!
//! The table maps an [`Address`] to bytes that only their writer understands. A part of an events entry can replace some of these values,
//! and its events count only if the table still has the values that they were subtracted from. All layouts here are in postcard.

use super::codec::Reader;
use super::source_id::SourceId;
use crate::domain::slot_of;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

/// The largest value of an address. New streams may fill half of it, which is about 15,000 with the default buckets.
pub const POINTS_BYTES_MAX: usize = 2 << 20;

/// An address stays in the table for at least this many hours after its last change. That covers the default history of a source.
pub const POINTS_HOURS: u32 = 26;

/// Where the histograms of an app come from: a resource of OTLP, or a scraped instance. It is a hash, so the table holds no names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Address {
    /// The slot of the app, whose partition stores the points.
    pub slot: u16,
    hash: [u8; 16],
}

/// The changes that belong to the events of one part. All of them happen, or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointsWrite {
    /// The source that has read the points, and its revision, for the source's [fence](super::WriteId::SourceFence).
    pub source: Option<(SourceId, u64)>,
    /// At most one for each address.
    pub changes: Vec<PointsChange>,
}

/// Replaces the value of one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointsChange {
    /// Whose value it is.
    pub address: Address,
    /// The hash of the value that it replaces. An unknown address has the empty value.
    base: u64,
    /// The new value, from front to back.
    pieces: Vec<Piece>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Piece {
    /// These bytes of the old value.
    Kept(Range<usize>),
    New(Bytes),
}

/// A page of the value of an address, in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointsRecord {
    /// Whose value it is.
    pub address: Address,
    /// Its place in the value, from 0.
    pub page: u64,
    /// Its content.
    pub bytes: Bytes,
}

impl Address {
    /// Returns the address that an app has under a name. Partitions store the hash, so it must not change.
    pub fn new(app: &str, name: &[&[u8]]) -> Address {
        let mut hash = Xxh3Default::new();
        for part in [app.as_bytes()].iter().chain(name) {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        }
        Address { slot: slot_of(app), hash: hash.digest128().to_le_bytes() }
    }

    /// Returns its slot (big endian) and its hash.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.slot.to_be_bytes()[..], &self.hash].concat()
    }

    /// Reads what [`Address::to_bytes`] has written.
    pub fn from_bytes(bytes: &[u8]) -> Option<Address> {
        let (slot, hash) = bytes.split_first_chunk()?;
        Some(Address { slot: u16::from_be_bytes(*slot), hash: hash.try_into().ok()? })
    }
}

impl PointsWrite {
    /// Returns an upper bound of its encoded size.
    pub fn bytes(&self) -> usize {
        32 + self.changes.iter().map(PointsChange::bytes).sum::<usize>()
    }
}

impl PointsChange {
    /// Returns the change from one value to another. Both consist of records, each a length (varint) and so many bytes. It carries only
    /// the records that `old` lacks, so an idle stream costs the log nothing.
    pub fn between(address: Address, old: &[u8], new: &[u8]) -> PointsChange {
        let known = BTreeMap::from_iter(records(old).map(|place| (&old[place.clone()], place)));
        // Each has whether it is a range of `old`, or else of `new`.
        let mut ranges: Vec<(bool, Range<usize>)> = Vec::new();
        for place in records(new) {
            let kept = known.get(&new[place.clone()]).cloned();
            let (is_kept, range) = (kept.is_some(), kept.unwrap_or(place));
            match ranges.last_mut() {
                Some((was_kept, last)) if *was_kept == is_kept && last.end == range.start => last.end = range.end,
                _ => ranges.push((is_kept, range)),
            }
        }
        let piece = |(is_kept, range): (bool, Range<usize>)| match is_kept {
            true => Piece::Kept(range),
            false => Piece::New(Bytes::copy_from_slice(&new[range])),
        };
        PointsChange { address, base: xxh3_64(old), pieces: ranges.into_iter().map(piece).collect() }
    }

    /// Returns the new value; `None` if the change was made for another value than `old`, or if the result is too large.
    pub fn apply(&self, old: &[u8]) -> Option<Vec<u8>> {
        if self.base != xxh3_64(old) {
            return None;
        }
        let mut new = Vec::with_capacity(old.len());
        for piece in &self.pieces {
            new.extend_from_slice(match piece {
                Piece::Kept(range) => old.get(range.clone())?,
                Piece::New(bytes) => bytes,
            });
            if new.len() > POINTS_BYTES_MAX {
                return None;
            }
        }
        Some(new)
    }

    /// Returns an upper bound of its encoded size.
    pub fn bytes(&self) -> usize {
        let of_piece = |piece: &Piece| 10 + if let Piece::New(bytes) = piece { bytes.len() } else { 0 };
        40 + self.pieces.iter().map(of_piece).sum::<usize>()
    }
}

/// Returns where each record of a value is, together with its length.
fn records(value: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut reader = Reader::new("stored points", value);
    std::iter::from_fn(move || {
        let start = value.len() - reader.remaining();
        reader.bytes().ok()?;
        Some(start..value.len() - reader.remaining())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::codec::put_bytes;
    use crate::format::{Entry, EventsEntry, Part, Record, WriteId, golden};
    use proptest::prelude::*;

    fn value(records: &[impl AsRef<[u8]>]) -> Vec<u8> {
        let mut value = Vec::new();
        records.iter().for_each(|record| put_bytes(&mut value, record.as_ref()));
        value
    }

    fn address() -> Address {
        Address::new("shop", &[b"10.0.0.1:80"])
    }

    #[test]
    fn layouts_never_change() {
        let change = PointsChange::between(address(), &value(&["a", "b", "c"]), &value(&["a", "b", "x"]));
        let write = PointsWrite { source: Some((SourceId(7), 3)), changes: vec![change] };
        assert!(postcard::to_vec(&write).unwrap().len() <= write.bytes());
        let part = Part { identity: Some(WriteId::Points(write.into())), events: 0, batch: Bytes::new() };
        let entry = EventsEntry { edge: 1, edge_sequence: 2, stamp_ms: 3, parts: vec![part] };
        golden::check("events-entry-with-points", &entry.encode());
        assert_eq!(Entry::decode(&entry.encode()), Ok(Entry::Events(entry)));

        let record = Record::Points(PointsRecord { address: address(), page: 1, bytes: Bytes::from_static(b"page") });
        golden::check("backup-record-of-points", &postcard::to_vec(&record).unwrap());
    }

    #[test]
    fn unchanged_records_cost_nothing() {
        let mut records = Vec::from_iter((0..200).map(|number| vec![number; 50]));
        let old = value(&records);
        records[70].push(1);
        assert!(PointsChange::between(address(), &old, &value(&records)).bytes() < 150);
    }

    proptest! {
        #[test]
        fn a_change_gives_the_new_value_and_only_from_the_old_one(
            [old, new, other] in prop::array::uniform3(prop::collection::vec(prop::collection::vec(0..3u8, 0..3), 0..8)),
        ) {
            let change = PointsChange::between(address(), &value(&old), &value(&new));
            prop_assert_eq!(change.apply(&value(&old)), Some(value(&new)));
            prop_assert_eq!(change.apply(&value(&other)).is_some(), other == old);
        }
    }
}
