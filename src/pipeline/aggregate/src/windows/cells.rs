//! The open cells of one app: its events by window and series. Pure.

use hashbrown::HashTable;
use hourmark_model::domain::{
    EXACT_VALUES_MAX, EventTime, Hour, MINUTES, Minute, Outcome, OutcomeKind, Resolution, ResponseTime, Rollup,
    SketchConfig, Values, Window,
};
use hourmark_model::segment::Sample;
use std::ops::Range;

/// The highest number of a series within an app and a table.
pub const SERIES_NUMBER_MAX: u32 = (1 << 19) - 1;

/// What a cell counts in a checkpoint's estimate besides its values. That is far more than it takes there, so that many small cells, as
/// history has them, do not fill the memory of the replicas.
const CELL_BYTES: usize = 64;

/// An hour, a quarter or a minute: its first minute, and two bits that say whether the quarter and the minute are kept apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowKey(u32);

/// A window, and the number of a series (0 for none). Ordered by time first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellKey(u64);

/// A buffered event.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pending {
    /// Its cell, outcome and lateness. They are one number, because events are sorted by them.
    key: u64,
    value: ResponseTime,
}

/// Rollups by cell, in no order.
#[derive(Debug, Clone, Default)]
pub struct Cells {
    /// Places in `cells`.
    index: HashTable<u32>,
    cells: Vec<(CellKey, Rollup)>,
    /// The memory that the rollups have allocated.
    rollup_bytes: usize,
}

impl WindowKey {
    const HAS_QUARTER: u32 = 1;
    const HAS_MINUTE: u32 = 2;

    /// Returns the window of an event. `minutes`: those that are kept apart.
    #[inline]
    pub fn at(time: EventTime, window: Window, minutes: &Range<Minute>) -> WindowKey {
        let minute = Minute::at(time);
        let quarter = if window == Window::Quarter { WindowKey::HAS_QUARTER } else { 0 };
        match window {
            _ if minutes.contains(&minute) => WindowKey(minute.0 << 2 | WindowKey::HAS_MINUTE | quarter),
            Window::Quarter => WindowKey(Minute::from(minute.quarter()).0 << 2 | quarter),
            Window::Hour => WindowKey((minute.0 - minute.0 % MINUTES) << 2),
        }
    }

    /// Returns its hour.
    #[inline]
    pub fn hour(self) -> Hour {
        self.start().hour()
    }

    /// Returns its quarter within the hour, if that is kept apart.
    pub fn quarter(self) -> Option<u8> {
        (self.0 & WindowKey::HAS_QUARTER != 0).then_some(self.start().quarter().place())
    }

    /// Returns its minute within the hour, if that is kept apart.
    #[inline]
    pub fn minute(self) -> Option<u8> {
        (self.0 & WindowKey::HAS_MINUTE != 0).then_some(self.start().place())
    }

    /// Returns the minutes that its events may be in.
    pub fn minutes(self) -> Range<Minute> {
        let length = match (self.minute(), self.quarter()) {
            (Some(_), _) => Resolution::Minute,
            (None, Some(_)) => Resolution::Quarter,
            (None, None) => Resolution::Hour,
        };
        self.start()..Minute(self.start().0 + length.minutes())
    }

    /// Returns the same kind of window at the start of its quarter, if that is kept apart, or else of its hour.
    #[inline]
    pub fn at_start(self) -> WindowKey {
        let start = self.start();
        // Each case divides by a constant, which takes only a multiplication.
        let first =
            if self.0 & WindowKey::HAS_QUARTER == 0 { Minute::of(start.hour()) } else { start.quarter().into() };
        WindowKey(self.0 - ((start.0 - first.0) << 2))
    }

    /// Returns a number for [`WindowKey::at_start`] that has the same order, but fewer gaps.
    #[inline]
    pub fn start_number(self) -> u32 {
        let start = self.at_start();
        start.start().quarter().0 << 2 | start.0 & (WindowKey::HAS_QUARTER | WindowKey::HAS_MINUTE)
    }

    /// Returns its first minute.
    #[inline]
    pub fn start(self) -> Minute {
        Minute(self.0 >> 2)
    }
}

impl CellKey {
    /// `series` is at most [`SERIES_NUMBER_MAX`].
    #[inline]
    pub fn new(window: WindowKey, series: u32) -> CellKey {
        CellKey(u64::from(window.0) << 19 | u64::from(series))
    }

    /// Returns its window.
    #[inline]
    pub fn window(self) -> WindowKey {
        WindowKey((self.0 >> 19) as u32)
    }

    /// Returns the number of its series.
    #[inline]
    pub fn series(self) -> u32 {
        self.0 as u32 & SERIES_NUMBER_MAX
    }

    /// Returns whether it has a route, a label or a minute.
    #[inline]
    pub fn is_breakdown(self) -> bool {
        self.series() != 0 || self.window().0 & WindowKey::HAS_MINUTE != 0
    }

    /// Returns a hash whose high and low bits both depend on the window and the series.
    #[inline]
    fn hash(self) -> u64 {
        let product = self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        product ^ product >> 32
    }
}

impl Pending {
    /// `is_late`: whether the window was sealed before the event's entry.
    #[inline]
    pub fn new(cell: CellKey, outcome: Outcome, is_late: bool, value: ResponseTime) -> Pending {
        Pending { key: cell.0 << 13 | u64::from(Sample::tag(outcome, is_late)), value }
    }

    /// Returns its cell.
    #[inline]
    pub fn cell(self) -> CellKey {
        CellKey(self.key >> 13)
    }

    /// Returns the event without its cell.
    #[inline]
    pub fn sample(self) -> Sample {
        Sample::with_tag(self.value, self.key as u16 & 0x1fff)
    }

    /// Returns its response time.
    #[inline]
    pub fn value(self) -> ResponseTime {
        self.value
    }

    #[inline]
    fn in_cell(self, cell: CellKey) -> Pending {
        Pending { key: cell.0 << 13 | self.key & 0x1fff, ..self }
    }

    #[inline]
    fn outcome(self) -> Outcome {
        Outcome::from_code(self.key >> 1 & 0xfff).expect("it is the code of an outcome")
    }
}

impl Cells {
    /// Moves all events into their cells. Returns about how many more bytes the cells take in a checkpoint.
    pub fn record_all(&mut self, events: &mut Vec<Pending>, config: &SketchConfig) -> usize {
        self.record(events, 0, config)
    }

    /// Like [`Cells::record_all`], but leaves the events of a series or minute that has too few for a sketch. Most of these never get
    /// more, and a rollup would only list them at a higher cost.
    pub fn record_dense(&mut self, events: &mut Vec<Pending>, config: &SketchConfig) -> usize {
        self.record(events, EXACT_VALUES_MAX, config)
    }

    fn record(&mut self, events: &mut Vec<Pending>, sparse_max: usize, config: &SketchConfig) -> usize {
        events.sort_unstable_by_key(|event| event.key);
        let (mut start, mut left, mut grown) = (0, 0, 0);
        while let Some(cell) = events.get(start).map(|event| event.cell()) {
            let end = start + events[start..].iter().take_while(|event| event.cell() == cell).count();
            if end - start <= sparse_max && cell.is_breakdown() && self.find(cell).is_none() {
                events.copy_within(start..end, left);
                left += end - start;
            } else {
                grown += self.change(cell, |rollup| {
                    for alike in events[start..end].chunk_by(|one, other| one.key == other.key) {
                        let late = if alike[0].key & 1 == 1 { alike.len() } else { 0 };
                        rollup.record_with(alike[0].outcome(), alike.iter().map(|event| event.value), late, config);
                    }
                });
            }
            start = end;
        }
        events.truncate(left);
        grown
    }

    #[inline]
    fn find(&self, key: CellKey) -> Option<u32> {
        self.index.find(key.hash(), |place| self.cells[*place as usize].0 == key).copied()
    }

    /// Changes the rollup of a cell, which is added if it is missing. Returns about how many more bytes it takes in a checkpoint.
    pub fn change(&mut self, key: CellKey, change: impl FnOnce(&mut Rollup)) -> usize {
        let found = self.find(key);
        let cells = &mut self.cells;
        let place = found.unwrap_or_else(|| {
            let place = u32::try_from(cells.len()).expect("fewer cells than a checkpoint may have bytes");
            // Most apps have one cell, and a `Vec` would begin with room for four.
            cells.reserve_exact(usize::from(cells.is_empty()));
            cells.push((key, Rollup::default()));
            self.index.insert_unique(key.hash(), place, |place| cells[*place as usize].0.hash());
            place
        });
        let rollup = &mut cells[place as usize].1;
        let bytes_before = encoded_bytes(key, rollup);
        let memory_before = rollup.memory_bytes();
        change(rollup);
        self.rollup_bytes = self.rollup_bytes + rollup.memory_bytes() - memory_before;
        encoded_bytes(key, rollup).saturating_sub(bytes_before)
    }

    /// Returns the bytes of memory that it has allocated.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.cells.capacity() * (size_of::<(CellKey, Rollup)>() + size_of::<u32>()) + self.rollup_bytes
    }

    /// Returns all cells.
    pub fn all(&self) -> &[(CellKey, Rollup)] {
        &self.cells
    }

    /// Returns new cells, ascending, with the events of these cells and of `pending`. `target` says in which new cell the events of a
    /// cell count, if in any.
    pub fn regrouped(
        &self,
        pending: &[Pending],
        target: impl Fn(CellKey) -> Option<CellKey>,
        config: &SketchConfig,
    ) -> Vec<(CellKey, Rollup)> {
        let mut copy = Cells::default();
        for (key, rollup) in self.cells.iter().filter_map(|(key, rollup)| Some((target(*key)?, rollup))) {
            copy.change(key, |sum| if sum.count() == 0 { sum.clone_from(rollup) } else { sum.merge(rollup, config) });
        }
        let mut pending = pending.iter().filter_map(|event| Some(event.in_cell(target(event.cell())?))).collect();
        copy.record_all(&mut pending, config);
        copy.cells.sort_unstable_by_key(|(key, _)| *key);
        copy.cells
    }
}

/// An estimate of the bytes that a cell adds to the delta of its hour, never less than half of them. An empty one takes none.
fn encoded_bytes(key: CellKey, cell: &Rollup) -> usize {
    let own = |rollup: &Rollup| match rollup.values() {
        Values::Exact(values) if values.is_empty() => 0,
        Values::Exact(values) => CELL_BYTES + 6 * values.len(),
        // Bins with values take three or four bytes. Empty ones between them take none, but are counted here too.
        Values::Sketch(sketch) => 32 + 3 * sketch.width(),
    };
    let failures = cell.part(OutcomeKind::Error).filter(|part| part.count() < cell.count()).map_or(0, own);
    // A value may stand in its quarter and in the sketch of its hour.
    let copies = 1 + usize::from(key.window().quarter().is_some());
    // It stands again in the hour of its series.
    (copies + usize::from(key.series() != 0)) * (own(cell) + failures + 3 * cell.statuses().len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_hour_the_quarter_and_the_minute_of_any_time() {
        let (none, all) = (Minute(0)..Minute(0), Minute(0)..Minute(u32::MAX));
        for (time, quarter, minute) in [(0, 0, 0), (4_560_000, 1, 16), (EventTime::end().0 - 1, 3, 59)] {
            let time = EventTime(time);
            for (window, minutes, expected) in [
                (Window::Hour, &none, (None, None, 60)),
                (Window::Quarter, &none, (Some(quarter), None, 15)),
                (Window::Hour, &all, (None, Some(minute), 1)),
                (Window::Quarter, &all, (Some(quarter), Some(minute), 1)),
            ] {
                let cell = CellKey::new(WindowKey::at(time, window, minutes), SERIES_NUMBER_MAX);
                let event = Pending::new(cell, Outcome::new(Some(999), None), true, ResponseTime(1));
                let (key, span) = (event.cell().window(), cell.window().minutes());
                assert_eq!((key.hour(), event.cell().series()), (time.hour(), SERIES_NUMBER_MAX));
                assert_eq!((key.quarter(), key.minute(), span.end.0 - span.start.0), expected);
                assert!(span.contains(&Minute::at(time)) && event.outcome().status() == Some(999));
            }
        }
    }
}
