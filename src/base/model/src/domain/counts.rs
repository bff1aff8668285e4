//! A compact list of counts: two bytes each, or eight once one of them needs more. Pure.
//!
//! Nearly all bins of a sketch hold few values, and a node keeps tens of thousands of sketches. The smaller they are, the more of
//! them folding and merging find in the processor's cache.

use std::ops::SubAssign;

/// Counts by place. They only grow, so a wide list never becomes narrow again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Counts {
    /// All counts are at most `u16::MAX`.
    Narrow(Vec<u16>),
    /// At least one count is above `u16::MAX`.
    Wide(Vec<u64>),
}

impl Counts {
    /// `len` counts: those in `nonzero`, as (place, count), and zeros elsewhere. `most` is the largest count.
    pub fn of(len: usize, most: u64, nonzero: impl Iterator<Item = (usize, u64)>) -> Counts {
        if most <= u64::from(u16::MAX) {
            let mut counts = vec![0; len];
            nonzero.for_each(|(place, count)| counts[place] = count as u16);
            Counts::Narrow(counts)
        } else {
            let mut counts = vec![0; len];
            nonzero.for_each(|(place, count)| counts[place] = count);
            Counts::Wide(counts)
        }
    }

    /// Returns a list of these counts without the zeros at both ends, and the number of zeros at the front.
    pub fn trimmed<T: Copy + Into<u64>>(counts: &[T]) -> (usize, Counts) {
        let is_filled = |count: &T| (*count).into() > 0;
        let start = counts.iter().position(is_filled).unwrap_or(0);
        let end = counts.iter().rposition(is_filled).map_or(0, |last| last + 1);
        let counts = counts[start..end].iter().map(|count| (*count).into());
        match counts.clone().fold(0, |bits, count| bits | count) {
            ..=0xffff => (start, Counts::Narrow(counts.map(|count| count as u16).collect())),
            _ => (start, Counts::Wide(counts.collect())),
        }
    }

    /// Subtracts `others`, the first of them from the count at `start`, and returns the rest [trimmed](Counts::trimmed). Returns
    /// `None` if a count is missing or too small.
    pub fn without(&self, start: usize, others: &Counts) -> Option<(usize, Counts)> {
        fn subtract<T>(mut counts: Vec<T>, start: usize, others: &[T]) -> Option<(usize, Counts)>
        where
            T: Copy + Ord + SubAssign + Into<u64>,
        {
            let own = counts.get_mut(start..start + others.len())?;
            // Unlike `any`, a fold has no branch for each count.
            if own.iter().zip(others).fold(false, |lacks, (own, other)| lacks | (own < other)) {
                return None;
            }
            own.iter_mut().zip(others).for_each(|(own, other)| *own -= *other);
            Some(Counts::trimmed(&counts))
        }
        match (self, others) {
            (Counts::Narrow(own), Counts::Narrow(others)) => subtract(own.clone(), start, others),
            _ => subtract(self.to_vec(), start, &others.to_vec()),
        }
    }

    /// Returns how many are not zero.
    pub fn filled(&self) -> usize {
        let (narrow, wide) = self.slices();
        narrow.iter().filter(|count| **count > 0).count() + wide.iter().filter(|count| **count > 0).count()
    }

    /// Calls `visit` with each item of [`Counts::nonzero`]. Zeros follow no pattern, so this finds them without a branch for each.
    #[inline]
    pub fn for_each_nonzero(&self, mut visit: impl FnMut(usize, u64)) {
        let Counts::Narrow(counts) = self else { return self.nonzero().for_each(|(place, count)| visit(place, count)) };
        for (start, group) in (0..).step_by(64).zip(counts.chunks(64)) {
            let mut filled = group.iter().rev().fold(0, |bits, count| bits << 1 | u64::from(*count > 0));
            while filled != 0 {
                let place = filled.trailing_zeros() as usize;
                visit(start + place, group[place].into());
                filled &= filled - 1;
            }
        }
    }

    /// Returns all of them, in order.
    pub fn to_vec(&self) -> Vec<u64> {
        match self {
            Counts::Narrow(counts) => counts.iter().map(|count| u64::from(*count)).collect(),
            Counts::Wide(counts) => counts.clone(),
        }
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        let (narrow, wide) = self.slices();
        narrow.len() + wide.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All of them, in order.
    pub fn iter(&self) -> impl Iterator<Item = u64> + '_ {
        let (narrow, wide) = self.slices();
        narrow.iter().map(|count| u64::from(*count)).chain(wide.iter().copied())
    }

    /// Those that are not zero, with their places, in order.
    pub fn nonzero(&self) -> impl Iterator<Item = (usize, u64)> + '_ {
        let (narrow, wide) = self.slices();
        let narrow = narrow.iter().map(|count| u64::from(*count)).enumerate();
        // Each half is filtered before they are chained, which is faster: most counts are zero.
        narrow.filter(|(_, count)| *count > 0).chain(wide.iter().copied().enumerate().filter(|(_, count)| *count > 0))
    }

    /// Adds to the count at a place; false if the list is shorter.
    #[inline]
    pub fn add(&mut self, place: usize, count: u64) -> bool {
        match self {
            Counts::Narrow(counts) => {
                let Some(own) = counts.get_mut(place) else { return false };
                match u16::try_from(u64::from(*own) + count) {
                    Ok(sum) => *own = sum,
                    Err(_) => self.widen()[place] += count,
                }
            }
            Counts::Wide(counts) => {
                let Some(own) = counts.get_mut(place) else { return false };
                *own += count;
            }
        }
        true
    }

    /// Adds `others`, the first of them to the count at `start`. The list must be long enough.
    pub fn add_all(&mut self, start: usize, others: &Counts) {
        if let (Counts::Narrow(own), Counts::Narrow(others)) = (&mut *self, others) {
            let own = &mut own[start..][..others.len()];
            // Summed first without a branch for each: an overflow sets a high bit of `fit`.
            let fit = own.iter().zip(others).fold(0, |sums, (own, other)| sums | (u32::from(*own) + u32::from(*other)));
            if fit <= u32::from(u16::MAX) {
                own.iter_mut().zip(others).for_each(|(own, other)| *own += other);
                return;
            }
        }
        self.widen()[start..].iter_mut().zip(others.iter()).for_each(|(own, other)| *own += other);
    }

    /// Appends zeros until there are at least `len` counts.
    pub fn pad(&mut self, len: usize) {
        match self {
            Counts::Narrow(counts) => counts.resize(counts.len().max(len), 0),
            Counts::Wide(counts) => counts.resize(counts.len().max(len), 0),
        }
    }

    /// Inserts zeros at the front. `room`: how many counts to allocate memory for.
    pub fn pad_front(&mut self, zeros: usize, room: usize) {
        fn put<T: Copy + Default>(counts: &mut Vec<T>, zeros: usize, room: usize) {
            counts.reserve(room.max(zeros + counts.len()) - counts.len());
            counts.splice(..0, std::iter::repeat_n(T::default(), zeros));
        }
        match self {
            Counts::Narrow(counts) => put(counts, zeros, room),
            Counts::Wide(counts) => put(counts, zeros, room),
        }
    }

    /// Bytes of heap memory.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Counts::Narrow(counts) => counts.capacity() * size_of::<u16>(),
            Counts::Wide(counts) => counts.capacity() * size_of::<u64>(),
        }
    }

    /// The narrow and the wide counts; one of the two is empty.
    fn slices(&self) -> (&[u16], &[u64]) {
        match self {
            Counts::Narrow(counts) => (counts, &[]),
            Counts::Wide(counts) => (&[], counts),
        }
    }

    /// Makes all counts wide.
    #[cold]
    fn widen(&mut self) -> &mut Vec<u64> {
        if let Counts::Narrow(counts) = self {
            *self = Counts::Wide(counts.iter().map(|count| u64::from(*count)).collect());
        }
        match self {
            Counts::Wide(counts) => counts,
            Counts::Narrow(_) => unreachable!("they are wide now"),
        }
    }
}

impl Default for Counts {
    fn default() -> Self {
        Counts::Narrow(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn of(numbers: &[u64]) -> Counts {
        let mut counts = Counts::default();
        counts.pad(numbers.len());
        numbers.iter().enumerate().for_each(|(place, number)| assert!(counts.add(place, *number)));
        counts
    }

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![4 => 0u64..300, 1 => 65_000u64..66_000, 1 => 0u64..1 << 40]
    }

    #[test]
    fn two_bytes_a_count_until_one_needs_more() {
        let mut counts = of(&[u64::from(u16::MAX); 100]);
        assert_eq!(counts.memory_bytes(), 200);
        assert!(counts.add(7, 1));
        assert_eq!((counts.memory_bytes(), counts.iter().nth(7)), (800, Some(65_536)));
        assert!(!counts.add(100, 1));
    }

    proptest! {
        #[test]
        fn subtracting_undoes_adding(
            own in prop::collection::vec(0u64..3, 20..200),
            others in prop::collection::vec(number(), 1..4),
            start in 0usize..16,
        ) {
            let mut sum = of(&own);
            sum.add_all(start, &of(&others));
            prop_assert_eq!(sum.without(start, &of(&others)), Some(Counts::trimmed(&own)));
            prop_assert_eq!(of(&own).without(start, &of(&[3])), None);
            prop_assert_eq!(sum.without(own.len(), &of(&others)), None);

            let mut visited = Vec::new();
            sum.for_each_nonzero(|place, count| visited.push((place, count)));
            prop_assert_eq!(visited.len(), sum.filled());
            prop_assert_eq!(visited, sum.nonzero().collect::<Vec<_>>());
        }

        #[test]
        fn counts_are_sums_and_equal_if_these_are(
            rounds in prop::collection::vec(prop::collection::vec(number(), 1..20), 1..6),
            front in 0usize..5,
        ) {
            let width = front + rounds.iter().map(Vec::len).max().unwrap_or_default();
            let mut sums = vec![0; width];
            let (mut one_by_one, mut merged) = (of(&[]), of(&rounds[0]));
            one_by_one.pad(width);
            for (round, numbers) in rounds.iter().enumerate() {
                for (place, number) in numbers.iter().enumerate() {
                    sums[front + place] += number;
                    prop_assert!(one_by_one.add(front + place, *number));
                }
                if round == 0 {
                    merged.pad_front(front, width);
                    merged.pad(width);
                } else {
                    merged.add_all(front, &of(numbers));
                }
                prop_assert_eq!(merged.iter().collect::<Vec<_>>(), sums.clone());
                prop_assert_eq!(&merged, &one_by_one);
                prop_assert_eq!(matches!(merged, Counts::Wide(_)), sums.iter().any(|sum| *sum > u64::from(u16::MAX)));
            }
        }
    }
}
