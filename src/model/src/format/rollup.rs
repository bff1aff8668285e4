//! The bytes of a rollup, in checkpoints, in stored rows and in answers between nodes.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | kind | 1 | 0 = exact values, 1 = sketch |
//! | late | varint | how many of the events were late |
//! | exact: values | varint, then varints | how many, then each as difference to the one before, ascending, ns; sum, min and max follow from them |
//! | sketch: sum, min, max | varints | ns |
//! | sketch: zeros, bins | varints | values that are zero, number of bins |
//! | sketch: bin | varints each | key as zigzag difference to the key before (first: to 0), count |
//!
//! A rollup with quarters, written from feature level 3 on, has the kind 16 plus one bit (the lowest for the first) for each quarter that
//! has events. Their rollups follow. The numbers of the hour follow from them, except a sketch that has exact values of a quarter in it:
//! its zeros and bins come last.
//!
//! The bin with key `k` counts the values with `floor(ln(ms) / ln(gamma)) = k`, where `gamma = (1 + a) / (1 - a)`. The relative accuracy
//! `a` is a setting of the cluster, and not in the bytes.
//!
//! A stored rollup is a sealed layout (version 1, CRC32C) of: revision (varint), the rollup.

use super::codec::{self, Error, Reader, put_varint, unzigzag, zigzag};
use crate::domain::{BINS_MAX, EXACT_VALUES_MAX, QUARTERS, ResponseTime, Rollup, Sketch, Values};
use bytes::Bytes;

const LAYOUT: &str = "rollup";
pub(super) const VERSION: u8 = 1;

/// The bit of the kind that says that quarters follow.
const HAS_QUARTERS: u8 = 1 << QUARTERS;

/// A rollup as it is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredRollup {
    /// How many checkpoints have changed it; the first one makes it 1.
    pub revision: u64,
    /// Its numbers.
    pub rollup: Rollup,
}

impl StoredRollup {
    /// Writes a row.
    pub fn encode(&self) -> Bytes {
        // One allocation: growing step by step would copy the bytes several times.
        let mut out = codec::begin_for(VERSION, 64 + bytes_about(self.rollup.values()));
        put_varint(&mut out, u128::from(self.revision));
        put(&mut out, &self.rollup);
        codec::seal(out)
    }

    /// Reads a row.
    pub fn decode(bytes: &[u8]) -> Result<StoredRollup, Error> {
        let mut reader = codec::open(LAYOUT, VERSION, bytes)?;
        let revision = reader.varint()?;
        let rollup = take(&mut reader)?;
        reader.end()?;
        Ok(StoredRollup { revision, rollup })
    }
}

/// An estimate of the bytes that values take, mostly too high.
fn bytes_about(values: &Values) -> usize {
    match values {
        Values::Exact(values) => 6 * values.len(),
        Values::Sketch(sketch) => 4 * sketch.width(),
    }
}

/// Appends a rollup.
pub fn put(out: &mut Vec<u8>, rollup: &Rollup) {
    put_in(out, rollup, 0);
}

/// Like [`put`], with exact values in units of 10^`scale` ns, which must divide them.
pub(super) fn put_in(out: &mut Vec<u8>, rollup: &Rollup, scale: u8) {
    let Some(quarters) = rollup.quarters() else { return put_whole(out, rollup, scale) };
    let filled = || quarters.iter().enumerate().filter(|(_, quarter)| quarter.count() > 0);
    out.push(filled().fold(HAS_QUARTERS, |kind, (place, _)| kind | 1 << place));
    filled().for_each(|(_, quarter)| put_whole(out, quarter, scale));
    if let Values::Sketch(sketch) = rollup.values()
        && rollup.has_own_sketch()
    {
        put_sketch(out, sketch);
    }
}

fn put_whole(out: &mut Vec<u8>, rollup: &Rollup, scale: u8) {
    out.push(u8::from(matches!(rollup.values(), Values::Sketch(_))));
    put_varint(out, u128::from(rollup.late()));
    match rollup.values() {
        Values::Exact(values) => {
            put_varint(out, values.len() as u128);
            let mut before = 0;
            for value in values {
                put_varint(out, u128::from((0..scale).fold(value - before, |rest, _| rest / 10)));
                before = *value;
            }
        }
        Values::Sketch(sketch) => {
            put_varint(out, rollup.sum_ns());
            put_varint(out, u128::from(rollup.min().0));
            put_varint(out, u128::from(rollup.max().0));
            put_sketch(out, sketch);
        }
    }
}

fn put_sketch(out: &mut Vec<u8>, sketch: &Sketch) {
    put_varint(out, u128::from(sketch.zeros()));
    put_varint(out, sketch.bins().count() as u128);
    let mut before = 0;
    for (key, count) in sketch.bins() {
        put_varint(out, u128::from(zigzag(i64::from(key) - before)));
        put_varint(out, u128::from(count));
        before = i64::from(key);
    }
}

/// Reads a rollup and checks that its numbers are consistent.
pub fn take(reader: &mut Reader<'_>) -> Result<Rollup, Error> {
    take_in(reader, 0)
}

/// Reads what [`put_in`] wrote.
pub(super) fn take_in(reader: &mut Reader<'_>, scale: u8) -> Result<Rollup, Error> {
    let kind = reader.byte()?;
    if kind >> QUARTERS != 1 {
        return take_whole(reader, kind, scale);
    }
    let mut quarters: [Rollup; QUARTERS] = Default::default();
    let (mut count, mut has_exact) = (0, false);
    for (_, quarter) in quarters.iter_mut().enumerate().filter(|(place, _)| kind & 1 << place != 0) {
        let kind = reader.byte()?;
        *quarter = take_whole(reader, kind, scale)?;
        if quarter.count() == 0 {
            return Err(reader.invalid("quarter"));
        }
        (count, has_exact) = (count + quarter.count(), has_exact || matches!(quarter.values(), Values::Exact(_)));
    }
    let sketch = (has_exact && count > EXACT_VALUES_MAX as u64).then(|| take_sketch(reader)).transpose()?;
    Rollup::of_quarters(quarters, sketch).ok_or(reader.invalid("combination of 15-minute windows"))
}

fn take_whole(reader: &mut Reader<'_>, kind: u8, scale: u8) -> Result<Rollup, Error> {
    let late = reader.varint()?;
    let rollup = match kind {
        0 => Rollup::of_exact(late, take_exact(reader, 10u64.pow(scale.into()))?),
        1 => {
            let sum_ns = reader.varint_128()?;
            let (min, max) = (ResponseTime(reader.varint()?), ResponseTime(reader.varint()?));
            Rollup::of_sketch(late, sum_ns, min, max, take_sketch(reader)?)
        }
        _ => return Err(reader.invalid("kind")),
    };
    rollup.ok_or(reader.invalid("combination of numbers"))
}

fn take_exact(reader: &mut Reader<'_>, unit_ns: u64) -> Result<Vec<u64>, Error> {
    let count = reader.length()?;
    if count > EXACT_VALUES_MAX {
        return Err(reader.invalid("number of values"));
    }
    let mut before = 0u64;
    let mut values = Vec::with_capacity(count);
    for _ in 0..count {
        before = before.checked_add(reader.varint()?).ok_or_else(|| reader.invalid("value"))?;
        // What overflows is above the largest response time, and refused as such.
        values.push(before.saturating_mul(unit_ns));
    }
    Ok(values)
}

fn take_sketch(reader: &mut Reader<'_>) -> Result<Sketch, Error> {
    let (zeros, count) = (reader.varint()?, reader.length()?);
    if count > reader.remaining() / 2 || count > BINS_MAX as usize {
        return Err(reader.invalid("number of bins"));
    }
    if count == 0 {
        return Ok(Sketch::of_zeros(zeros));
    }
    let first = i32::try_from(unzigzag(reader.varint()?)).map_err(|_| reader.invalid("key"))?;
    let first = (first, reader.varint()?);
    // A negative distance becomes a huge one, which `of_bins` refuses.
    let distance = |step| unzigzag(step).cast_unsigned();
    let sketch = if let Some(short) = reader.short_pairs(count - 1) {
        let others = short.iter().map(|[step, count]| (distance(u64::from(*step)), u64::from(*count)));
        Sketch::of_bins(zeros, first, others)
    } else {
        let mut others = Vec::with_capacity(count - 1);
        for _ in 1..count {
            others.push((distance(reader.varint()?), reader.varint()?));
        }
        Sketch::of_bins(zeros, first, others.iter().copied())
    };
    sketch.ok_or_else(|| reader.invalid("bins"))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::domain::SketchConfig;
    use crate::format::golden;
    use proptest::prelude::*;

    pub fn rollup_of(values: &[u64]) -> Rollup {
        let config = SketchConfig::default();
        let mut rollup = Rollup::default();
        values.iter().for_each(|value| rollup.record(ResponseTime(*value), value % 7 == 0, &config));
        rollup
    }

    fn in_quarters(counts: [u64; QUARTERS]) -> StoredRollup {
        let mut rollup = Rollup::default();
        for (place, count) in (0..).zip(counts) {
            let values: Vec<_> = (0..count).map(|value| ResponseTime(value * value * 1_000_003 + count)).collect();
            rollup.record_in(Some(place), values.into_iter(), usize::from(count > 1), &SketchConfig::default());
        }
        StoredRollup { revision: 3, rollup }
    }

    #[test]
    fn quarters_come_back_however_full_they_are() {
        let counts = [0, 1, 40, 70];
        for number in 1..256 {
            let stored = in_quarters([0, 2, 4, 6].map(|shift| counts[number >> shift & 3]));
            assert_eq!(StoredRollup::decode(&stored.encode()), Ok(stored));
        }
    }

    #[test]
    fn layouts_never_change() {
        let few = StoredRollup { revision: 3, rollup: rollup_of(&[12_750_000, 0, 900_000]) };
        let many: Vec<u64> = (0..100).map(|value| value * value * 1_000_003).collect();
        let many = StoredRollup { revision: 700, rollup: rollup_of(&many) };
        for (name, stored) in
            [("rollup-exact-v1", few), ("rollup-sketch-v1", many), ("rollup-quarters-v1", in_quarters([2, 0, 70, 1]))]
        {
            golden::check(name, &stored.encode());
            assert_eq!(StoredRollup::decode(&golden::read(name)), Ok(stored));
        }
    }

    /// Distances between keys, with counts: all of one byte, of a few bytes, and arbitrary ones.
    fn bins() -> impl Strategy<Value = Vec<(i64, u64)>> {
        let step = prop_oneof![10 => 1i64..60, 1 => -1i64..2, 1 => any::<i64>()];
        let count = prop_oneof![10 => 1u64..300, 1 => 0u64..2, 1 => any::<u64>()];
        prop_oneof![
            prop::collection::vec((1i64..64, 1u64..128), 0..80),
            prop::collection::vec((1i64..90, 1u64..300), 0..80),
            prop::collection::vec((step, count), 0..9),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1024))]

        #[test]
        fn a_sketch_is_read_if_and_only_if_there_is_one(
            zeros in prop_oneof![9 => 0u64..9, 1 => any::<u64>()],
            first_key in prop_oneof![9 => -2100i64..2100, 1 => any::<i64>()],
            mut steps in bins(),
        ) {
            if let Some((step, _)) = steps.first_mut() {
                *step = first_key;
            }
            let mut bytes = Vec::new();
            put_varint(&mut bytes, u128::from(zeros));
            put_varint(&mut bytes, steps.len() as u128);
            let (mut bins, mut key, mut total) = (Vec::new(), 0i128, u128::from(zeros));
            for (step, count) in steps {
                put_varint(&mut bytes, u128::from(zigzag(step)));
                put_varint(&mut bytes, u128::from(count));
                key += i128::from(step);
                total += u128::from(count);
                bins.push((key, count));
            }
            let bins_max = i128::from(BINS_MAX);
            let is_sketch = bins.is_sorted_by(|(one, _), (next, _)| one < next)
                && bins.iter().all(|(key, count)| *count > 0 && (-bins_max..=bins_max).contains(key))
                && bins.first().zip(bins.last()).is_none_or(|(first, last)| last.0 - first.0 < bins_max)
                && total <= u128::from(u64::MAX);
            let mut reader = Reader::new("test", &bytes);
            let read = take_sketch(&mut reader).ok().map(|sketch| {
                let bins: Vec<_> = sketch.bins().map(|(key, count)| (i128::from(key), count)).collect();
                (sketch.zeros(), bins, reader.remaining())
            });
            prop_assert_eq!(read, is_sketch.then_some((zeros, bins, 0)));
        }
    }

    proptest! {
        #[test]
        fn rows_round_trip(
            revision: u64,
            values in prop::collection::vec(0u64..=ResponseTime::MAX.0, 0..200),
            doublings in 0u32..30,
        ) {
            let mut rollup = rollup_of(&values);
            (0..doublings).for_each(|_| rollup.merge(&rollup.clone(), &SketchConfig::default()));
            let stored = StoredRollup { revision, rollup };
            prop_assert_eq!(StoredRollup::decode(&stored.encode()), Ok(stored));
        }

        #[test]
        fn any_flipped_bit_is_refused(values in prop::collection::vec(0u64..=ResponseTime::MAX.0, 0..100), place: prop::sample::Index, bit in 0u8..8) {
            let mut bytes = StoredRollup { revision: 1, rollup: rollup_of(&values) }.encode().to_vec();
            let place = place.index(bytes.len());
            bytes[place] ^= 1 << bit;
            prop_assert!(StoredRollup::decode(&bytes).is_err());
        }

        #[test]
        fn any_bytes_behind_a_good_checksum_are_read_without_panic(bytes: Vec<u8>) {
            let mut sealed = codec::begin(VERSION);
            sealed.extend_from_slice(&bytes);
            let _ = StoredRollup::decode(&codec::seal(sealed));
        }
    }
}
