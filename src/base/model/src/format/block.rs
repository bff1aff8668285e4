//! A block: the rollups of neighbouring hours of one app, which are one row of the store. The row's key names the last hour.
//!
//! A block of one hour is a [stored rollup](super::rollup), which has version 1. Any other is a sealed layout (version 2, CRC32C) of:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | span | varint | the last hour minus the first |
//! | hours | varint | how many of these hours have a rollup |
//! | length | varint | bytes of the body |
//! | body | the rest | one zstd frame |
//!
//! The body has for each hour, ascending:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | distance | varint | from the hour before; 0 for the first |
//! | length | varint | bytes of the next three fields |
//! | scale | 1 | 0 to 6: exact values are in units of 10^scale ns |
//! | revision | varint | |
//! | rollup | | as in a stored rollup, but for the scale |

use super::codec::{self, Error, Reader, put_bytes, put_varint};
use super::compression::{compress, decompress};
use super::rollup::{self, StoredRollup};
use crate::domain::Hour;
use std::ops::Range;

const LAYOUT: &str = "block of rollups";
const VERSION: u8 = 2;

/// A block with a body of this size is full, and one of twice the size is divided. sled keeps up to 17 rows in a page, and gives
/// each page above 128 KiB a file of its own.
const FULL_BYTES: usize = 2560;
/// The same in hours: reading one hour takes unpacking all of its block.
const FULL_HOURS: usize = 64;
/// A larger body is damage. Far above a block that ends with the largest sketch.
const BODY_BYTES_MAX: usize = 1 << 20;

/// A block as it is stored. Its checksum and head are checked, its body is not read yet.
#[derive(Debug, Clone)]
pub struct Block {
    first: Hour,
    last: Hour,
    hours: usize,
    body_bytes: usize,
    /// The compressed body, or revision and rollup of the only hour.
    content: Vec<u8>,
}

impl Block {
    /// Reads the value of a row whose key names the hour `last`.
    pub fn decode(last: Hour, mut value: Vec<u8>) -> Result<Block, Error> {
        let is_one_hour = value.first() == Some(&rollup::VERSION);
        let mut reader = codec::open(LAYOUT, if is_one_hour { rollup::VERSION } else { VERSION }, &value)?;
        let (span, hours, body_bytes) = match is_one_hour {
            true => (0, 1, reader.remaining()),
            false => (reader.varint()?, reader.length()?, reader.length()?),
        };
        let first = u32::try_from(span).ok().and_then(|span| last.0.checked_sub(span)).ok_or(reader.invalid("span"))?;
        if body_bytes > BODY_BYTES_MAX || hours > body_bytes || (hours < 2 && !is_one_hour) {
            return Err(reader.invalid("size"));
        }
        let head_bytes = value.len() - reader.remaining();
        value.drain(..head_bytes);
        Ok(Block { first: Hour(first), last, hours, body_bytes, content: value })
    }

    /// Its first hour.
    pub fn first(&self) -> Hour {
        self.first
    }

    /// Its last hour.
    pub fn last(&self) -> Hour {
        self.last
    }

    /// Whether joining it with a neighbour would gain little. True of all blocks that [`Unpacked::pack`] has divided, which may be
    /// a little below the full size, because they end with a whole hour.
    pub fn is_full(&self) -> bool {
        self.body_bytes >= FULL_BYTES * 3 / 4 || self.hours >= FULL_HOURS * 3 / 4
    }

    /// Reads its body.
    pub fn unpack(&self) -> Result<Unpacked, Error> {
        if self.hours == 1 {
            let bytes = [&[0], &self.content[..]].concat();
            return Ok(Unpacked { hours: vec![(self.last, 0..bytes.len())], bytes });
        }
        let bytes = decompress(&self.content, self.body_bytes).ok_or(Error::Invalid(LAYOUT, "body"))?;
        let (mut reader, mut hours, mut hour) =
            (Reader::new(LAYOUT, &bytes), Vec::with_capacity(self.hours), self.first);
        for place in 0..self.hours {
            let distance = u32::try_from(reader.varint()?).ok().filter(|distance| (*distance == 0) == (place == 0));
            hour = Hour(distance.and_then(|distance| hour.0.checked_add(distance)).ok_or(reader.invalid("hour"))?);
            let length = reader.bytes()?.len();
            let end = bytes.len() - reader.remaining();
            hours.push((hour, end - length..end));
        }
        reader.end()?;
        if hour != self.last {
            return Err(reader.invalid("last hour"));
        }
        Ok(Unpacked { hours, bytes })
    }
}

/// Rollups of one app, ascending by hour, each still encoded: one can be read or replaced without decoding the others.
#[derive(Debug, Default)]
pub struct Unpacked {
    /// Each hour with the place of its rollup in `bytes`.
    hours: Vec<(Hour, Range<usize>)>,
    bytes: Vec<u8>,
}

/// The rollup of one hour of a block.
#[derive(Debug, Clone, Copy)]
pub struct Encoded<'a>(&'a [u8]);

impl Encoded<'_> {
    /// Reads it.
    pub fn decode(self) -> Result<StoredRollup, Error> {
        let mut reader = Reader::new(LAYOUT, self.0);
        let scale = rollup::take_scale(&mut reader)?;
        let revision = reader.varint()?;
        let rollup = rollup::take_in(&mut reader, scale)?;
        reader.end()?;
        Ok(StoredRollup { revision, rollup })
    }
}

impl Unpacked {
    /// The hours from `first` on.
    pub fn hours_from(&self, first: Hour) -> impl Iterator<Item = (Hour, Encoded<'_>)> {
        let later = &self.hours[self.hours.partition_point(|(hour, _)| *hour < first)..];
        later.iter().map(|(hour, place)| (*hour, Encoded(&self.bytes[place.clone()])))
    }

    /// Adds an hour after all others (asserted).
    pub fn push(&mut self, hour: Hour, stored: &StoredRollup) {
        let (start, scale) = (self.bytes.len(), rollup::scale_of(stored.rollup.values()));
        self.bytes.push(scale);
        put_varint(&mut self.bytes, u128::from(stored.revision));
        rollup::put_in(&mut self.bytes, &stored.rollup, scale);
        self.note(hour, start);
    }

    /// Like [`Unpacked::push`], for an hour of another block.
    pub fn push_encoded(&mut self, hour: Hour, encoded: Encoded<'_>) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(encoded.0);
        self.note(hour, start);
    }

    fn note(&mut self, hour: Hour, start: usize) {
        let last = self.hours.last().map(|(last, _)| *last);
        assert!(last < Some(hour), "hour {hour} follows {last:?} in a block");
        self.hours.push((hour, start..self.bytes.len()));
    }

    /// Divides the hours into blocks of about equal size, and returns the last hour and the value of each. The hour `alone` gets
    /// a block of its own.
    pub fn pack(&self, alone: Option<Hour>) -> Result<Vec<(Hour, Vec<u8>)>, Error> {
        let weight = |(_, place): &(Hour, Range<usize>)| place.len().max(FULL_BYTES / FULL_HOURS);
        let mut blocks = Vec::new();
        for mut rest in self.hours.chunk_by(|one, next| Some(one.0) != alone && Some(next.0) != alone) {
            let mut left: usize = rest.iter().map(weight).sum();
            while !rest.is_empty() {
                let (then, mut taken) = (left - left / (left / FULL_BYTES).max(1), 0);
                while left > then {
                    left -= weight(&rest[taken]);
                    taken += 1;
                }
                blocks.push((rest[taken - 1].0, self.encode(&rest[..taken])?));
                rest = &rest[taken..];
            }
        }
        Ok(blocks)
    }

    fn encode(&self, hours: &[(Hour, Range<usize>)]) -> Result<Vec<u8>, Error> {
        if let [(_, place)] = hours {
            return Ok(Encoded(&self.bytes[place.clone()]).decode()?.encode().into());
        }
        let (mut body, first) = (Vec::with_capacity(2 * FULL_BYTES), hours[0].0);
        let mut last = first;
        for (hour, place) in hours {
            put_varint(&mut body, u128::from(hour.0 - last.0));
            put_bytes(&mut body, &self.bytes[place.clone()]);
            last = *hour;
        }
        let compressed = compress(&body);
        let mut out = codec::begin_for(VERSION, 16 + compressed.len());
        for number in [(last.0 - first.0) as usize, hours.len(), body.len()] {
            put_varint(&mut out, number as u128);
        }
        out.extend_from_slice(&compressed);
        Ok(codec::seal(out).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{ResponseTime, SketchConfig};
    use crate::format::golden;
    use proptest::prelude::*;

    type Hours = Vec<(Hour, StoredRollup)>;

    fn stored(count: u64, unit: u64) -> StoredRollup {
        let (mut stored, config) =
            (StoredRollup { revision: count, ..StoredRollup::default() }, SketchConfig::default());
        (0..count).for_each(|at| stored.rollup.record(ResponseTime(at * at % 977 * unit), at == 3, &config));
        stored
    }

    fn pack(hours: &Hours, alone: Option<Hour>) -> Vec<(Hour, Vec<u8>)> {
        let mut unpacked = Unpacked::default();
        hours.iter().for_each(|(hour, stored)| unpacked.push(*hour, stored));
        unpacked.pack(alone).unwrap()
    }

    fn read(last: Hour, value: Vec<u8>) -> Result<Hours, Error> {
        let unpacked = Block::decode(last, value)?.unpack()?;
        unpacked.hours_from(Hour(0)).map(|(hour, encoded)| Ok((hour, encoded.decode()?))).collect()
    }

    fn example() -> Hours {
        vec![(Hour(7), stored(5, 1)), (Hour(8), stored(10, 10_000)), (Hour(300), stored(200, 1000))]
    }

    /// Another version of zstd may write other bytes, so they are only read.
    #[test]
    fn stored_blocks_stay_readable() {
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            golden::check("block-v2", &pack(&example(), None)[0].1);
        }
        assert_eq!(read(Hour(300), golden::read("block-v2")), Ok(example()));
        for row in ["rollup-exact-v1", "rollup-sketch-v1"].map(golden::read) {
            assert_eq!(read(Hour(9), row.clone()), Ok(vec![(Hour(9), StoredRollup::decode(&row).unwrap())]));
        }
    }

    #[test]
    fn a_flipped_bit_is_refused_and_does_no_harm_behind_a_good_checksum() {
        let (last, good) = pack(&example(), None).remove(0);
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(read(last, bytes.clone()).is_err(), "bit {bit}");
            if let Ok(hours) = read(last, codec::seal(bytes).into()) {
                assert!(hours.is_sorted_by(|one, next| one.0 < next.0) && hours.last().unwrap().0 == last, "bit {bit}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]
        #[test]
        fn hours_come_back_from_blocks_of_bounded_size(
            hours in prop::collection::btree_map(0u32..600, (1u64..120, 0u32..9), 1..400),
            alone in 0u32..600,
        ) {
            let hours: Hours = hours.into_iter().map(|(hour, (count, scale))| (Hour(hour), stored(count, 10u64.pow(scale)))).collect();
            let mut found = Vec::new();
            for (last, value) in pack(&hours, Some(Hour(alone))) {
                prop_assert!(value.len() < 3 * FULL_BYTES);
                let block = read(last, value).unwrap();
                prop_assert!(block.len() == 1 || block.iter().all(|(hour, _)| hour.0 != alone));
                found.extend(block);
            }
            prop_assert_eq!(found, hours);
        }
    }
}
