//! Events of one app, by series and window. Pure.
//!
//! Events are first buffered beside their app's windows, and recorded once there are some hundred. An entry often has a few
//! events of an app, each of another hour, and each window that is touched has to be loaded from memory. Recording many events at
//! once touches each window once, which makes aggregating cheaper. The events of quiet routes and minutes stay in the
//! buffer, and go from there into a checkpoint's runs.

use super::cells::{CellKey, Cells, Pending, WindowKey};
use super::series::SeriesNumbers;
use hourmark_model::domain::{AppId, Hour, Outcome, ResponseTime, Rollup, SketchConfig, Weight};
use hourmark_model::format::{Detail, Repetitions};

/// Events buffered for one app at most: ten for each of 24 hours. They take 4 KiB, less than the windows of most such apps.
pub const PENDING_MAX: usize = 256;

/// Events with details are spread over many cells, of which few get enough for a sketch. Recording them early would only sort them once
/// more, so this many times as many are buffered.
const DETAILED_PENDING_FACTOR: usize = 128;

/// Estimates of what a buffered event adds to a checkpoint: its value and, once for each run of events of the same hour, a
/// window. Never less than half of what they really add.
const PENDING_BYTES: usize = 4;
const PENDING_RUN_BYTES: usize = 4;

/// The same for a run of events with routes or outcomes.
const DETAILED_RUN_BYTES: usize = 12;

/// The same for an entry of a run, besides its key.
const ENTRY_BYTES: usize = 6;

/// After recording, the buffer may grow to this many times the events that stayed in it. So each is sorted less than twice on average.
const PENDING_GROWTH: usize = 4;

/// The open cells of some series, and their buffered events.
#[derive(Debug, Clone, Default)]
pub struct Breakdown {
    /// The series that its cells refer to.
    pub series: SeriesNumbers,
    cells: Cells,
    pending: Vec<Pending>,
    /// How many runs of events of one window `pending` has.
    pending_runs: usize,
    /// How many events stayed in `pending` when it was last recorded.
    sparse: usize,
    has_details: bool,
    /// A bit for each hour that has minutes, modulo 128. Each has an entry with the app's name in a checkpoint.
    minute_hours: u128,
    /// The first and the last hour that has an event.
    span: Option<(Hour, Hour)>,
}

impl Breakdown {
    /// Buffers an event.
    #[inline]
    pub fn add(&mut self, event: Pending) {
        self.note_window(event.cell().window());
        self.pending.push(event);
    }

    /// Buffers one or more events of one window, without details.
    #[inline]
    pub fn add_to_window(&mut self, window: WindowKey, is_late: bool, values: impl Iterator<Item = ResponseTime>) {
        self.note_window(window);
        let cell = CellKey::new(window, 0);
        self.pending.extend(values.map(|value| Pending::new(cell, Outcome::UNKNOWN, is_late, value)));
    }

    /// Records events of one window, without details, and does not buffer them. Returns about how many more bytes their cell takes in a
    /// checkpoint.
    pub fn record_in_window(
        &mut self,
        window: WindowKey,
        is_late: bool,
        values: impl ExactSizeIterator<Item = ResponseTime> + Clone,
        config: &SketchConfig,
    ) -> usize {
        self.note_hour(window);
        let late = if is_late { values.len() } else { 0 };
        self.cells.change(CellKey::new(window, 0), |rollup| rollup.record_with(Outcome::UNKNOWN, values, late, config))
    }

    /// Notes that it gets events with routes or outcomes.
    pub fn expect_details(&mut self) {
        self.has_details = true;
    }

    #[inline]
    fn note_window(&mut self, window: WindowKey) {
        if self.pending.last().is_none_or(|last| last.cell().window() != window) {
            self.pending_runs += 1;
            self.note_hour(window);
        }
    }

    #[inline]
    fn note_hour(&mut self, window: WindowKey) {
        let (first, last) = self.span.unwrap_or((window.hour(), window.hour()));
        self.span = Some((first.min(window.hour()), last.max(window.hour())));
        if window.minute().is_some() {
            self.minute_hours |= 1 << (window.hour().0 % u128::BITS);
        }
    }

    /// Buffers an event with details, or records it if it is sampled or repeated. Returns about how many more bytes its cell takes in a
    /// checkpoint.
    #[inline(always)]
    pub fn add_detailed(
        &mut self,
        cell: CellKey,
        value: ResponseTime,
        detail: Detail,
        repetitions: Repetitions,
        is_late: bool,
        config: &SketchConfig,
    ) -> usize {
        if detail.weight == Weight::ONE && repetitions == Repetitions::ONE {
            self.add(Pending::new(cell, detail.outcome, is_late, value));
            return 0;
        }
        self.note_hour(cell.window());
        if repetitions != Repetitions::ONE {
            let record =
                |rollup: &mut Rollup| rollup.record_copies(detail.outcome, value, repetitions.0, is_late, config);
            return self.cells.change(cell, record);
        }
        let event = Rollup::weighted(value, detail.weight, detail.outcome, is_late, config);
        self.cells.change(cell, |rollup| rollup.merge_whole(&event, config))
    }

    /// An estimate of the bytes that the buffered events and the names of series add to a checkpoint, never less than half of them.
    pub fn pending_bytes(&self, app: &AppId) -> usize {
        let has_quarter = self.pending.last().is_some_and(|event| event.cell().window().quarter().is_some());
        // An event may stand in its quarter, in the sketch of its hour, and in the hour of its route.
        let copies = 1 + usize::from(has_quarter) + usize::from(self.has_details);
        let run_bytes = if self.has_details { DETAILED_RUN_BYTES } else { PENDING_RUN_BYTES };
        copies * PENDING_BYTES * self.pending.len()
            + run_bytes * self.pending_runs
            + (ENTRY_BYTES + app.as_str().len() / 2) * self.minute_hours.count_ones() as usize
            + self.series.bytes()
    }

    /// Returns the bytes of memory that it has allocated.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.pending.capacity() * size_of::<Pending>() + self.cells.memory_bytes() + self.series.memory_bytes()
    }

    /// Returns how many more events may be buffered before they are recorded, if at least `pending_max` are buffered in all.
    pub fn room(&self, pending_max: usize) -> usize {
        let factor = if self.has_details && pending_max > 1 { DETAILED_PENDING_FACTOR } else { 1 };
        (factor * pending_max).max(PENDING_GROWTH * self.sparse).saturating_sub(self.pending.len())
    }

    /// Records the buffered events in their cells if there is no room for more. Returns about how many more bytes these take in a
    /// checkpoint. The events of quiet series and minutes stay buffered, unless `pending_max` is 1.
    #[inline]
    pub fn record_if_full(&mut self, pending_max: usize, config: &SketchConfig) -> usize {
        if self.room(pending_max) > 0 {
            return 0;
        }
        let record = if pending_max == 1 { Cells::record_all } else { Cells::record_dense };
        let bytes = record(&mut self.cells, &mut self.pending, config);
        self.sparse = self.pending.len();
        self.pending_runs = self.pending.chunk_by(|one, next| one.cell().window() == next.cell().window()).count();
        bytes
    }

    /// Returns the first and the last hour that has an event.
    pub fn span(&self) -> Option<(Hour, Hour)> {
        self.span
    }

    /// Returns whether any event has a minute.
    pub fn has_minutes(&self) -> bool {
        self.minute_hours != 0
    }

    /// Returns the recorded cells, in no order, and the buffered events.
    pub fn contents(&self) -> (&[(CellKey, Rollup)], &[Pending]) {
        (self.cells.all(), &self.pending)
    }

    /// Returns cells with all its events, ascending. `target` says in which of them the events of a cell count, if in any.
    pub fn cells(&self, target: impl Fn(CellKey) -> Option<CellKey>, config: &SketchConfig) -> Vec<(CellKey, Rollup)> {
        self.cells.regrouped(&self.pending, target, config)
    }

    /// Returns the keys of the cells that have an event, in no order, some of them several times.
    pub fn keys(&self) -> impl Iterator<Item = CellKey> {
        self.cells.all().iter().map(|(key, _)| *key).chain(self.pending.iter().map(|event| event.cell()))
    }
}
