//! The bytes of a rollup, in checkpoints, in stored rows and in responses between nodes.
//!
//! A rollup without quarters, outcomes, weights and minutes is [plain](plain). The first byte tells the other layouts from it:
//!
//! - A rollup with quarters begins with 16 plus one bit (the lowest for the first) for each quarter that
//!   has events. Their plain rollups follow. The numbers of the hour follow from them, except a sketch that has exact values of a quarter
//!   in it: its zeros and bins come last.
//! - Either layout can be preceded by a byte of [flags](details). Each quarter, and then the whole rollup, is
//!   followed by the details that the flags announce.
//!
//! A stored rollup is a sealed layout (version 1, CRC32C) of: revision (varint), the rollup.

mod details;
mod plain;

use super::codec::{self, Error, Reader, put_varint};
use crate::domain::{EXACT_VALUES_MAX, QUARTERS, Rollup, Values};
use bytes::Bytes;
use details::Flags;
use plain::{put_plain, put_sketch, take_plain, take_sketch};

const LAYOUT: &str = "rollup";
pub(super) const VERSION: u8 = 1;

/// The bit of the kind that says that quarters follow.
const HAS_QUARTERS: u8 = 1 << QUARTERS;

/// The scale of whole milliseconds.
const SCALE_MAX: u8 = 6;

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
    let flags = Flags::of(rollup);
    out.extend(flags.byte());
    match rollup.quarters() {
        Some(quarters) => put_quarters(out, rollup, quarters, flags, scale),
        None => put_plain(out, rollup, scale),
    }
    details::put(out, rollup, flags, scale);
}

/// Appends the largest scale at which all exact values are whole numbers, and then the rollup at that scale. Few clocks measure
/// nanoseconds.
pub(super) fn put_scaled(out: &mut Vec<u8>, rollup: &Rollup) {
    let scale = scale_of(rollup.values());
    out.push(scale);
    put_in(out, rollup, scale);
}

/// Returns the largest scale at which all exact values are whole numbers; 0 for a sketch, whose parts may have any exact values.
pub(super) fn scale_of(values: &Values) -> u8 {
    let Values::Exact(values) = values else { return 0 };
    let mut scale = SCALE_MAX;
    for value in values {
        // Dividing by a constant is a multiplication; by a variable it takes many times as long.
        let (mut rest, mut zeros) = (*value, 0);
        while zeros < scale && rest.is_multiple_of(10) {
            (rest, zeros) = (rest / 10, zeros + 1);
        }
        scale = zeros;
    }
    scale
}

fn put_quarters(out: &mut Vec<u8>, rollup: &Rollup, quarters: &[Rollup; QUARTERS], flags: Flags, scale: u8) {
    let filled = || quarters.iter().enumerate().filter(|(_, quarter)| quarter.count() > 0);
    out.push(filled().fold(HAS_QUARTERS, |kind, (place, _)| kind | 1 << place));
    for (_, quarter) in filled() {
        put_plain(out, quarter, scale);
        details::put(out, quarter, flags, scale);
    }
    if let Values::Sketch(sketch) = rollup.values()
        && rollup.has_own_sketch()
    {
        put_sketch(out, sketch);
    }
}

/// Reads a rollup and checks that its numbers are consistent.
pub fn take(reader: &mut Reader<'_>) -> Result<Rollup, Error> {
    take_in(reader, 0)
}

/// Reads what [`put_scaled`] wrote.
pub(super) fn take_scaled(reader: &mut Reader<'_>) -> Result<Rollup, Error> {
    let scale = take_scale(reader)?;
    take_in(reader, scale)
}

/// Reads a scale.
pub(super) fn take_scale(reader: &mut Reader<'_>) -> Result<u8, Error> {
    Some(reader.byte()?).filter(|scale| *scale <= SCALE_MAX).ok_or(reader.invalid("scale"))
}

/// Reads what [`put_in`] wrote.
pub(super) fn take_in(reader: &mut Reader<'_>, scale: u8) -> Result<Rollup, Error> {
    let first = reader.byte()?;
    let (flags, kind) = match Flags::from_byte(first) {
        Some(flags) => (flags, reader.byte()?),
        None => (Flags::default(), first),
    };
    let rollup = match kind >> QUARTERS {
        1 => take_quarters(reader, kind, flags, scale)?,
        _ => take_plain(reader, kind, scale)?,
    };
    let mut rollup = details::take(reader, rollup, flags, scale)?;
    if rollup.quarters().is_some_and(|quarters| quarters.iter().any(|quarter| lacks_details_of(&rollup, quarter))) {
        return Err(reader.invalid("combination of an hour and its 15-minute windows"));
    }
    rollup.set_has_minutes(flags.has_minutes);
    Ok(rollup)
}

/// The flags come from the hour, so encoding it would drop such details of a quarter.
fn lacks_details_of(hour: &Rollup, quarter: &Rollup) -> bool {
    (quarter.is_estimated() && !hour.is_estimated())
        || (quarter.error_count().is_some() && hour.error_count().is_none())
}

fn take_quarters(reader: &mut Reader<'_>, kind: u8, flags: Flags, scale: u8) -> Result<Rollup, Error> {
    let mut quarters: [Rollup; QUARTERS] = Default::default();
    let (mut count, mut has_exact) = (0, false);
    for (_, quarter) in quarters.iter_mut().enumerate().filter(|(place, _)| kind & 1 << place != 0) {
        let kind = reader.byte()?;
        let plain = take_plain(reader, kind, scale)?;
        *quarter = details::take(reader, plain, flags, scale)?;
        if quarter.count() == 0 {
            return Err(reader.invalid("quarter"));
        }
        (count, has_exact) = (count + quarter.count(), has_exact || matches!(quarter.values(), Values::Exact(_)));
    }
    let sketch = (has_exact && count > EXACT_VALUES_MAX as u64).then(|| take_sketch(reader)).transpose()?;
    Rollup::of_quarters(quarters, sketch).ok_or(reader.invalid("combination of 15-minute windows"))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::domain::{BINS_MAX, Outcome, ResponseTime, SketchConfig, Weight};
    use crate::format::codec::zigzag;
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

    /// Successes, failures and unknown outcomes, and one sampled event.
    pub fn with_outcomes(count: u64) -> Rollup {
        let config = SketchConfig::default();
        let weight = Weight(3.try_into().unwrap());
        let mut rollup = Rollup::weighted(ResponseTime(5_000_000), weight, Outcome::UNKNOWN, false, &config);
        for value in 0..count {
            let outcome = Outcome::new(Some(if value % 9 == 0 { 503 } else { 200 }), None);
            rollup.record_with(outcome, [ResponseTime(value * value * 1000)].into_iter(), 0, &config);
        }
        rollup
    }

    #[test]
    fn a_quarter_with_details_that_its_hour_lacks_is_rejected() {
        let config = SketchConfig::default();
        let with_weight = with_outcomes(0);
        let mut with_outcome = Rollup::default();
        with_outcome.record_with(Outcome::new(Some(200), None), [ResponseTime(1)].into_iter(), 0, &config);
        for quarter in [with_weight, with_outcome] {
            let flags = Flags::of(&quarter);
            let read = |hour: &Rollup| {
                let mut bytes = Vec::from_iter(flags.byte());
                let quarters = [quarter.clone(), Rollup::default(), Rollup::default(), Rollup::default()];
                put_quarters(&mut bytes, hour, &quarters, flags, 0);
                details::put(&mut bytes, hour, flags, 0);
                take(&mut Reader::new(LAYOUT, &bytes))
            };
            assert!(read(&quarter).is_ok());
            assert!(read(&rollup_of(&[1])).is_err());
        }
    }

    #[test]
    fn layouts_with_details_never_change() {
        for (name, count) in [("rollup-outcomes-exact-v1", 10), ("rollup-outcomes-sketch-v1", 100)] {
            let mut stored = StoredRollup { revision: 3, rollup: with_outcomes(count) };
            stored.rollup.set_has_minutes(true);
            golden::check(name, &stored.encode());
            assert_eq!(StoredRollup::decode(&golden::read(name)), Ok(stored));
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
