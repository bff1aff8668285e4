//! A rollup in memory with its hash. Each merge updates the hash incrementally instead of computing it again. Pure.

use hourmark_model::domain::{OutcomeKind, ResponseTime, Rollup, SketchConfig, Values};
use hourmark_model::format::StoredRollup;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Three sums of hashes: of all values, of the successes, and of the failures. The hashes of further values can be added to each sum.
type ValuesHashes = [u64; 3];

/// A rollup with its hash for the digest. Cheap to clone. A row is immutable: a checkpoint replaces it with a new row.
#[derive(Debug, Clone)]
pub struct RecentRow {
    values_hashes: ValuesHashes,
    /// The hash of all numbers in the rollup, and of its suffix.
    hash: u64,
    stored: Arc<StoredRollup>,
}

impl RecentRow {
    /// Creates the row for a rollup whose key has this suffix.
    pub fn new(suffix: &[u8], stored: StoredRollup) -> RecentRow {
        RecentRow::hashed(suffix, values_hashes(&stored.rollup), stored)
    }

    fn hashed(suffix: &[u8], values_hashes: ValuesHashes, stored: StoredRollup) -> RecentRow {
        RecentRow { values_hashes, hash: hash(suffix, &stored, values_hashes), stored: Arc::new(stored) }
    }

    /// Returns a row with a checkpoint's delta merged in, and with the next revision. The delta must not be empty.
    pub fn with(&self, suffix: &[u8], mut delta: Rollup, config: &SketchConfig) -> RecentRow {
        let StoredRollup { revision, rollup } = &*self.stored;
        let revision = revision + 1;
        if matches!(rollup.values(), Values::Exact(_)) {
            // Merges into the delta, which is owned, instead of a copy of the row.
            delta.merge(rollup, config);
            return RecentRow::new(suffix, StoredRollup { revision, rollup: delta });
        }
        let mut merged = rollup.clone();
        merged.merge(&delta, config);

        // For a part that was already a sketch, hash only the added values. Any other part may have changed its form, so hash it again.
        let (before, added, after) = (parts(rollup), parts(&delta), parts(&merged));
        let values_hashes = std::array::from_fn(|part| match before[part].map(Rollup::values) {
            Some(Values::Sketch(_)) => self.values_hashes[part]
                .wrapping_add(added[part].map_or(0, |added| binned_hash(added.values(), config))),
            _ => after[part].map_or(0, |after| values_hash(after.values())),
        });
        RecentRow::hashed(suffix, values_hashes, StoredRollup { revision, rollup: merged })
    }

    /// Returns the row's hash for the digest.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the approximate memory size of the row, including its slot in a list and the allocator's overhead.
    pub fn memory_bytes(&self) -> usize {
        self.stored.rollup.memory_bytes() + 112
    }

    /// The rollup.
    pub fn stored(&self) -> &Arc<StoredRollup> {
        &self.stored
    }
}

/// The hash of a rollup for the digest.
pub fn rollup_hash(suffix: &[u8], stored: &StoredRollup) -> u64 {
    hash(suffix, stored, values_hashes(&stored.rollup))
}

fn hash(suffix: &[u8], StoredRollup { revision, rollup }: &StoredRollup, hashes: ValuesHashes) -> u64 {
    let whole = window_hash(*revision, rollup, hashes);
    // Each 15-minute window is hashed with the previous hash in place of a revision, so the order of the windows matters.
    let with = |hash, quarter: &Rollup| window_hash(hash, quarter, values_hashes(quarter));
    xxh3_64_with_seed(suffix, rollup.quarters().into_iter().flatten().fold(whole, with))
}

/// Hashes a rollup without its 15-minute windows. Optional details are hashed only if they are present, so that rollups from released
/// versions keep their hashes.
fn window_hash(revision: u64, rollup: &Rollup, hashes: ValuesHashes) -> u64 {
    let with = |hash, number: u64| xxh3_64_with_seed(&number.to_le_bytes(), hash);
    let mut hash = numbers_hash(revision, rollup, hashes[0]);
    if rollup.has_minutes() || rollup.is_estimated() {
        hash = with(hash, rollup.events() << 1 | u64::from(rollup.has_minutes()));
    }
    for (kind, values_hash) in OutcomeKind::ALL.into_iter().zip(&hashes[1..]) {
        if let Some(part) = rollup.part(kind) {
            hash = with(numbers_hash(hash, part, *values_hash), part.events() << 1 | kind as u64);
        }
    }
    rollup.statuses().iter().fold(hash, |hash, (outcome, count)| with(with(hash, outcome.code().into()), *count))
}

fn parts(rollup: &Rollup) -> [Option<&Rollup>; 3] {
    [Some(rollup), rollup.part(OutcomeKind::Ok), rollup.part(OutcomeKind::Error)]
}

fn values_hashes(rollup: &Rollup) -> ValuesHashes {
    let whole = values_hash(rollup.values());
    let of = |part: &Rollup| if part.count() == rollup.count() { whole } else { values_hash(part.values()) };
    let [_, ok, error] = parts(rollup);
    [whole, ok.map_or(0, of), error.map_or(0, of)]
}

fn numbers_hash(revision: u64, rollup: &Rollup, values_hash: u64) -> u64 {
    let is_sketch = matches!(rollup.values(), Values::Sketch(_));
    let mut numbers = [[0; 8]; 8];
    numbers[..2].as_flattened_mut().copy_from_slice(&rollup.sum_ns().to_le_bytes());
    let rest = [revision, rollup.late(), rollup.min().0, rollup.max().0, u64::from(is_sketch), values_hash];
    numbers[2..].iter_mut().zip(rest).for_each(|(bytes, number)| *bytes = number.to_le_bytes());
    xxh3_64(numbers.as_flattened())
}

/// Returns the sum of the hashes of all values. An exact value is hashed as itself, and a value in a sketch is hashed as its bin.
fn values_hash(values: &Values) -> u64 {
    match values {
        Values::Exact(values) => sum(values.iter().map(|value| xxh3_64(&value.to_le_bytes()))),
        Values::Sketch(sketch) => {
            let bins = sum(sketch.bins().map(|(key, count)| bin_hash(Some(key)).wrapping_mul(count)));
            bin_hash(None).wrapping_mul(sketch.zeros()).wrapping_add(bins)
        }
    }
}

/// Returns the sum of the hashes of values that are added to a sketch. Each value is hashed as its bin.
fn binned_hash(values: &Values, config: &SketchConfig) -> u64 {
    match values {
        Values::Exact(values) => sum(values.iter().map(|value| bin_hash(config.bin(ResponseTime(*value))))),
        Values::Sketch(_) => values_hash(values),
    }
}

/// Returns the hash of a value in the bin with this key. The key is `None` for a value of zero.
fn bin_hash(key: Option<i32>) -> u64 {
    xxh3_64(&key.map_or(i64::MIN, i64::from).to_le_bytes())
}

fn sum(hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.fold(0, u64::wrapping_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Outcome;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn rollup_of(values: &[u64], late: bool) -> Rollup {
        let mut rollup = Rollup::default();
        values.iter().for_each(|value| rollup.record(ResponseTime(*value), late, &SketchConfig::default()));
        rollup
    }

    fn hash_of(revision: u64, values: &[u64], late: bool) -> u64 {
        rollup_hash(b"a", &StoredRollup { revision, rollup: rollup_of(values, late) })
    }

    #[test]
    fn the_hash_of_a_rollup_is_of_all_its_numbers() {
        let many: Vec<u64> = (0..100).map(|value| value * 1000).collect();
        let other_bin = [&many[..99], &[88_000]].concat();
        let more_zeros = [&many[..], &[0]].concat();
        let mut hashes = vec![
            hash_of(2, &[5], false),
            rollup_hash(b"b", &StoredRollup { revision: 1, rollup: rollup_of(&[5], false) }),
        ];
        for (values, late) in [
            (&[][..], false),
            (&[5], false),
            (&[5], true),
            (&[6], false),
            (&many, false),
            (&other_bin, false),
            (&more_zeros, false),
            (&many, true),
        ] {
            hashes.push(hash_of(1, values, late));
        }
        let distinct: BTreeSet<_> = hashes.iter().collect();
        assert_eq!(distinct.len(), hashes.len());
        let backwards: Vec<_> = many.iter().rev().copied().collect();
        assert_eq!(hashes.last(), Some(&hash_of(1, &backwards, true)), "the order of values does not matter");
    }

    proptest! {
        #[test]
        fn deltas_add_up_to_the_row_of_all_their_values(
            deltas in prop::collection::vec((prop::collection::vec(0u64..1 << 40, 1..90), any::<bool>(), 0u32..18), 1..30),
        ) {
            let config = SketchConfig::default();
            let mut row = RecentRow::new(b"a", StoredRollup::default());
            let mut expected = StoredRollup::default();
            for (values, late, doublings) in deltas {
                // Mostly small deltas.
                let values = if late { &values[..] } else { &values[..1 + values.len() / 10] };
                let mut delta = rollup_of(values, late);
                let outcome = Outcome::new([None, Some(200), Some(200), Some(500)][doublings as usize % 4], None);
                delta.record_with(outcome, values.iter().map(|value| ResponseTime(*value)), 0, &config);
                (0..doublings).for_each(|_| delta.merge(&delta.clone(), &config));
                expected.rollup.merge(&delta, &config);
                expected.revision += 1;
                row = row.with(b"a", delta, &config);
                prop_assert_eq!(row.hash(), rollup_hash(b"a", &expected));
                prop_assert_eq!(&**row.stored(), &expected);
            }
        }
    }
}
