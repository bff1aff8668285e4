//! Orders buffered events with counting sorts, and walks through them in groups. Pure.
//!
//! Each sort is stable, so events that are sorted by value and then by cell are ascending by value within each cell.

use super::cells::{CellKey, Pending};
use hourmark_model::domain::Rollup;

/// With more possible keys than this for each event, clearing and adding up the counters takes longer than comparing the events.
const KEYS_PER_EVENT_MAX: usize = 8;

/// [`Sorter::by_value`] tells 64 magnitudes apart in each power of two, by the exponent and the first six bits of a double.
const MAGNITUDE_SHIFT: u32 = 46;

/// Sorts, in memory that it reuses.
#[derive(Debug, Default)]
pub struct Sorter {
    keys: Vec<u32>,
    /// Where the next event of each key goes.
    places: Vec<u32>,
}

/// Events that belong together: buffered ones, and recorded cells.
#[derive(Clone, Copy)]
pub struct Group<'a> {
    pub events: &'a [Pending],
    pub cells: &'a [(CellKey, &'a Rollup)],
}

impl Sorter {
    /// Replaces `to` by the events of `from`, ascending by `key`. Events with the same key keep their order.
    #[inline]
    pub fn sort(&mut self, from: &[Pending], to: &mut Vec<Pending>, key: impl Fn(Pending) -> u32) {
        self.keys.clear();
        self.keys.extend(from.iter().map(|event| key(*event)));
        let (low, high) = self.keys.iter().fold((u32::MAX, 0), |(low, high), key| (low.min(*key), high.max(*key)));
        if low < high && ((high - low) as usize) < KEYS_PER_EVENT_MAX * from.len() {
            return self.scatter(from, to, low, high);
        }
        from.clone_into(to);
        if low < high {
            to.sort_by_key(|event| key(*event));
        }
    }

    /// Like [`Sorter::sort`] by response time, but values within about 1% of each other may stay out of order.
    pub fn by_value(&mut self, from: &[Pending], to: &mut Vec<Pending>) {
        // Fewer events get fewer magnitudes, so that they too are counted instead of compared.
        let shift = MAGNITUDE_SHIFT + 8u32.saturating_sub(from.len().max(1).ilog2()).min(5);
        self.sort(from, to, |event| (((event.value().0 | 1).cast_signed() as f64).to_bits() >> shift) as u32);
    }

    fn scatter(&mut self, from: &[Pending], to: &mut Vec<Pending>, low: u32, high: u32) {
        self.places.clear();
        self.places.resize((high - low) as usize + 1, 0);
        let places = &mut self.places[..];
        self.keys.iter().for_each(|key| places[(key - low) as usize] += 1);
        places.iter_mut().fold(0, |start, place| start + std::mem::replace(place, start));
        to.resize(from.len(), Pending::default());
        let to = &mut to[..];
        for (key, event) in self.keys.iter().zip(from) {
            let place = &mut places[(key - low) as usize];
            to[*place as usize] = *event;
            *place += 1;
        }
    }
}

impl<'a> Group<'a> {
    /// Divides it into groups with the same `key`, by which both its lists are ascending. Each comes with the key of one of its cells.
    #[inline]
    pub fn split_by<K: Ord>(mut self, key: impl Fn(CellKey) -> K) -> impl Iterator<Item = (CellKey, Group<'a>)> {
        std::iter::from_fn(move || {
            let firsts = [self.events.first().map(|event| event.cell()), self.cells.first().map(|(cell, _)| *cell)];
            let first = firsts.into_iter().flatten().min_by_key(|cell| key(*cell))?;
            let own = key(first);
            let events = self.events.split_off(..self.events.partition_point(|event| key(event.cell()) == own))?;
            let cells = self.cells.split_off(..self.cells.partition_point(|(cell, _)| key(*cell) == own))?;
            Some((first, Group { events, cells }))
        })
    }
}
