//! Apps with their open windows. Pure.
//!
//! Events are first buffered beside their app's windows, and recorded once there are some hundred. An entry often has a few
//! events of an app, each of another hour, and each window that is touched has to be loaded from memory. Recording many events at
//! once touches each window once, which makes aggregating cheaper. The events of quiet routes and minutes stay in the
//! buffer, and go from there into a checkpoint's runs.

use super::cells::{CellKey, Cells, Pending, WindowKey};
use super::routes::OpenRoutes;
use cluster_base::environment::lock;
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, Outcome, ResponseTime, Rollup, SketchConfig};
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// Events buffered for one app at most: ten for each of 24 hours. They take 4 KiB, less than the windows of most such apps.
pub const PENDING_MAX: usize = 256;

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

/// Apps in the order they came.
#[derive(Debug, Default)]
pub struct OpenApps {
    /// Places in `apps`, by the hash of the name.
    index: HashTable<u32>,
    apps: Vec<OpenApp>,
    /// Indexes into `apps`, ascending by name, as of the last time that this order was needed. Without them, each page
    /// of a query over all apps would have to visit every app.
    by_name: Mutex<Vec<u32>>,
}

/// An app's open windows, and its buffered events.
#[derive(Debug, Clone)]
pub struct OpenApp {
    /// Its name.
    pub id: AppId,
    /// Its routes.
    pub routes: OpenRoutes,
    cells: Cells,
    pending: Vec<Pending>,
    /// How many runs of events of one window `pending` has.
    pending_runs: usize,
    /// How many events stayed in `pending` when it was last recorded.
    sparse: usize,
    has_details: bool,
    /// A bit for each hour that has minutes, modulo 128. Each has an entry with the app's name in a checkpoint.
    minute_hours: u128,
}

impl OpenApps {
    /// The app with this name, which must be a valid app id, and whether it was added by this call.
    pub fn find_or_insert(&mut self, name: &str) -> (&mut OpenApp, bool) {
        let hash = hash(name);
        let apps = &self.apps;
        let found = self.index.find(hash, |place| apps[*place as usize].id.as_str() == name).copied();
        let place = found.unwrap_or_else(|| self.insert(name, hash));
        (&mut self.apps[place as usize], found.is_none())
    }

    /// The app with this name, if the table has events of it.
    pub fn find(&self, name: &str) -> Option<&OpenApp> {
        let found = self.index.find(hash(name), |place| self.apps[*place as usize].id.as_str() == name);
        found.map(|place| &self.apps[*place as usize])
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.apps.len()
    }

    /// All apps, ascending by name.
    pub fn sorted(&self) -> Vec<&OpenApp> {
        self.first(Bound::Unbounded, "", usize::MAX)
    }

    /// The first `limit` apps from a name on that begin with `prefix`, ascending by name.
    pub fn first(&self, from: Bound<&str>, prefix: &str, limit: usize) -> Vec<&OpenApp> {
        let mut by_name = lock(&self.by_name);
        self.add_new_apps(&mut by_name);
        let is_before = |name: &str| name < prefix || !RangeBounds::<str>::contains(&(from, Bound::Unbounded), name);
        let start = by_name.partition_point(|place| is_before(self.name(*place)));
        let apps = by_name[start..].iter().map(|place| &self.apps[*place as usize]);
        apps.take_while(|app| app.id.as_str().starts_with(prefix)).take(limit).collect()
    }

    /// Few new apps cost few comparisons, however many there are already.
    fn add_new_apps(&self, by_name: &mut Vec<u32>) {
        let mut new: Vec<u32> = (by_name.len() as u32..self.apps.len() as u32).collect();
        if new.is_empty() {
            return;
        }
        new.sort_unstable_by_key(|place| self.name(*place));
        let (mut all, mut rest) = (Vec::with_capacity(self.apps.len()), by_name.as_slice());
        for place in new {
            let before;
            (before, rest) = rest.split_at(rest.partition_point(|other| self.name(*other) < self.name(place)));
            all.extend_from_slice(before);
            all.push(place);
        }
        all.extend_from_slice(rest);
        *by_name = all;
    }

    fn name(&self, place: u32) -> &str {
        self.apps[place as usize].id.as_str()
    }

    fn insert(&mut self, name: &str, hash: u64) -> u32 {
        let id = AppId::new(name).expect("a checked batch holds app ids only");
        let place = u32::try_from(self.apps.len()).expect("fewer apps than a checkpoint may have bytes");
        self.apps.push(OpenApp {
            id,
            routes: OpenRoutes::default(),
            cells: Cells::default(),
            pending: Vec::new(),
            pending_runs: 0,
            sparse: 0,
            has_details: false,
            minute_hours: 0,
        });
        self.index.insert_unique(hash, place, |place| self::hash(self.apps[*place as usize].id.as_str()));
        place
    }
}

impl OpenApp {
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

    /// Notes that it gets events with routes or outcomes.
    pub fn expect_details(&mut self) {
        self.has_details = true;
    }

    #[inline]
    fn note_window(&mut self, window: WindowKey) {
        if self.pending.last().is_none_or(|last| last.cell().window() != window) {
            self.pending_runs += 1;
            if window.minute().is_some() {
                self.minute_hours |= 1 << (window.hour().0 % u128::BITS);
            }
        }
    }

    /// Merges the rollup of a sampled event into its cell. Returns about how many more bytes that takes in a checkpoint.
    pub fn add_weighted(&mut self, cell: CellKey, event: &Rollup, config: &SketchConfig) -> usize {
        self.cells.change(cell, |rollup| rollup.merge_whole(event, config))
    }

    /// An estimate of the bytes that the buffered events and the names of routes add to a checkpoint, never less than half of them.
    pub fn pending_bytes(&self) -> usize {
        let has_quarter = self.pending.last().is_some_and(|event| event.cell().window().quarter().is_some());
        // An event may stand in its quarter, in the sketch of its hour, and in the hour of its route.
        let copies = 1 + usize::from(has_quarter) + usize::from(self.has_details);
        let run_bytes = if self.has_details { DETAILED_RUN_BYTES } else { PENDING_RUN_BYTES };
        copies * PENDING_BYTES * self.pending.len()
            + run_bytes * self.pending_runs
            + (ENTRY_BYTES + self.id.as_str().len() / 2) * self.minute_hours.count_ones() as usize
            + self.routes.bytes()
    }

    /// Returns how many more events may be buffered before they are recorded, if at least `pending_max` are buffered in all.
    pub fn room(&self, pending_max: usize) -> usize {
        pending_max.max(PENDING_GROWTH * self.sparse).saturating_sub(self.pending.len())
    }

    /// Records all buffered events in their cells. Returns about how many more bytes these take in a checkpoint.
    pub fn record_all(&mut self, config: &SketchConfig) -> usize {
        self.pending_runs = 0;
        self.cells.record_all(&mut self.pending, config)
    }

    /// Like [`OpenApp::record_all`], but the events of quiet routes and minutes stay buffered.
    pub fn record_dense(&mut self, config: &SketchConfig) -> usize {
        let bytes = self.cells.record_dense(&mut self.pending, config);
        self.sparse = self.pending.len();
        self.pending_runs = self.pending.chunk_by(|one, next| one.cell().window() == next.cell().window()).count();
        bytes
    }

    /// Returns the recorded cells, in no order, and the buffered events.
    pub fn contents(&self) -> (&[(CellKey, Rollup)], &[Pending]) {
        (self.cells.all(), &self.pending)
    }

    /// Returns cells with all its events, ascending. `target` says in which of them the events of a cell count, if in any.
    pub fn cells(&self, target: impl Fn(CellKey) -> Option<CellKey>, config: &SketchConfig) -> Vec<(CellKey, Rollup)> {
        self.cells.regrouped(&self.pending, target, config)
    }

    /// Returns the deltas of these hours, ascending, each with whether all its events have a minute.
    pub fn deltas(&self, hours: &Range<Hour>, config: &SketchConfig) -> Vec<(Hour, Rollup, bool)> {
        let mut deltas: Vec<(Hour, Rollup, bool)> = Vec::new();
        let target =
            |key: CellKey| hours.contains(&key.window().hour()).then(|| CellKey::new(key.window().at_start(), 0));
        for (key, rollup) in self.cells(target, config) {
            let window = key.window();
            if deltas.last().is_none_or(|(hour, ..)| *hour != window.hour()) {
                deltas.push((window.hour(), Rollup::default(), true));
            }
            let (_, delta, has_minutes) = deltas.last_mut().expect("it was just added");
            *has_minutes &= window.minute().is_some();
            if delta.count() == 0 && window.quarter().is_none() {
                // The usual case for history, where a copy would be most of the work.
                *delta = rollup;
            } else {
                delta.merge_in(window.quarter(), &rollup, config);
            }
        }
        deltas
    }

    /// Returns the keys of the cells that have an event, in no order, some of them several times.
    pub fn keys(&self) -> impl Iterator<Item = CellKey> {
        self.cells.all().iter().map(|(key, _)| *key).chain(self.pending.iter().map(|event| event.cell()))
    }

    /// The hours that have an event, in no order, some of them several times.
    pub fn filled_hours(&self) -> impl Iterator<Item = Hour> {
        self.keys().map(|key| key.window().hour())
    }

    /// The first and the last hour that has an event.
    pub fn span(&self) -> Option<(Hour, Hour)> {
        self.filled_hours().min().zip(self.filled_hours().max())
    }
}

/// The low bits of XXH3 are the app's slot, and a partition's apps share many of them. The hash table needs bits that differ, so
/// the halves are swapped.
fn hash(name: &str) -> u64 {
    xxh3_64(name.as_bytes()).rotate_left(32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::windows::cells::WindowKey;
    use hourmark_model::domain::{Minute, Outcome, ResponseTime, Window};

    fn event(hour: u32, value: u64) -> Pending {
        let window = WindowKey::at(Hour(hour).start(), Window::Hour, &(Minute(0)..Minute(0)));
        Pending::new(CellKey::new(window, 0), Outcome::UNKNOWN, value.is_multiple_of(2), ResponseTime(value))
    }

    #[test]
    fn apps_are_found_again_and_come_out_in_order() {
        let mut apps = OpenApps::default();
        for (name, hour) in [("b", 7), ("a", 9), ("b", 5), ("b", 7), ("a", 10)] {
            apps.find_or_insert(name).0.add(event(hour, 1));
        }
        let all: Vec<_> = apps.sorted().into_iter().map(|app| (app.id.to_string(), app.span())).collect();
        assert_eq!(all, [("a".to_owned(), Some((Hour(9), Hour(10)))), ("b".to_owned(), Some((Hour(5), Hour(7))))]);
        assert!(apps.find("b").is_some() && apps.find("c").is_none());
        assert!(apps.find_or_insert("c").1);
    }

    #[test]
    fn pages_have_the_apps_that_came_between_them() {
        let (mut apps, mut names) = (OpenApps::default(), std::collections::BTreeSet::new());
        for round in 0..40u32 {
            for name in (0..round % 7).map(|number| format!("{:x}", (round * 7 + number) * 97 % 251)) {
                apps.find_or_insert(&name);
                names.insert(name);
            }
            for (after, prefix) in [("", ""), ("3", "a"), ("a4", "a"), ("c", "a")] {
                let page: Vec<_> =
                    apps.first(Bound::Excluded(after), prefix, 9).iter().map(|app| app.id.as_str()).collect();
                let wanted = names.iter().filter(|name| name.as_str() > after && name.starts_with(prefix));
                assert_eq!(page, wanted.take(9).collect::<Vec<_>>(), "{round} {after} {prefix}");
            }
        }
    }

    #[test]
    fn events_that_wait_are_told_as_if_they_were_recorded() {
        let config = SketchConfig::default();
        let mut apps = OpenApps::default();
        let app = apps.find_or_insert("a").0;
        let mut expected = [Rollup::default(), Rollup::default()];
        for value in 0..500 {
            let hour = value % 3 % 2;
            app.add(event(7 - u32::try_from(hour).unwrap(), value));
            expected[1 - hour as usize].record(ResponseTime(value), value % 2 == 0, &config);
            let all = app.deltas(&(Hour(0)..Hour(9)), &config);
            if value == 200 || value == 350 {
                app.record_dense(&config);
                assert_eq!((app.pending.len(), app.deltas(&(Hour(0)..Hour(9)), &config)), (0, all));
            }
        }
        let [six, seven] = expected;
        assert_eq!(app.span(), Some((Hour(6), Hour(7))));
        assert_eq!(app.deltas(&(Hour(0)..Hour(9)), &config), [(Hour(6), six, false), (Hour(7), seven.clone(), false)]);
        assert_eq!(app.deltas(&(Hour(7)..Hour(8)), &config), [(Hour(7), seven, false)]);
    }
}
