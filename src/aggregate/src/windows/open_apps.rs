//! Apps with their open windows. Pure.
//!
//! Events are first buffered beside their app's windows, and recorded once there are some hundred. An entry often has a few
//! events of an app, each of another hour, and each window that is touched has to be loaded from memory. Recording many events at
//! once touches each window once, which makes folding cheaper.

use super::cells::{CELL_BYTES, CellKey, Cells, Pending, WindowKey};
use super::routes::OpenRoutes;
use cluster_base::environment::lock;
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, Outcome, ResponseTime, Rollup, SketchConfig};
use hourmark_model::format::Cell;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// Events buffered for one app at most: ten for each of 24 hours. They take 4 KiB, less than the windows of most such apps.
pub const PENDING_MAX: usize = 256;

/// Estimates of what a buffered event adds to a checkpoint: its value and, once for each run of events of the same hour, a
/// window. Never less than half of what they really add.
const PENDING_BYTES: usize = 4;
const PENDING_RUN_BYTES: usize = 4;

/// Apps in the order they came.
#[derive(Debug, Default)]
pub struct OpenApps {
    /// Places in `apps`, by the hash of the name.
    index: HashTable<u32>,
    apps: Vec<OpenApp>,
    /// Places in `apps`, ascending by name, as of the last time that somebody wanted them so. Without it each page of a question over all
    /// apps would go through all of them.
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
    /// A bit for the hash of each cell that `pending` has events with details for. Routes alternate, so runs would count too many.
    pending_cells: [u64; 4],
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
            pending_cells: [0; 4],
        });
        self.index.insert_unique(hash, place, |place| self::hash(self.apps[*place as usize].id.as_str()));
        place
    }
}

impl OpenApp {
    /// Buffers events without details.
    #[inline]
    pub fn add(&mut self, events: impl Iterator<Item = Pending>) {
        let before = self.pending.len();
        self.pending.extend(events);
        let pairs = self.pending[before.saturating_sub(1)..].windows(2);
        let changes = pairs.filter(|pair| pair[0].cell().window() != pair[1].cell().window());
        self.pending_runs += changes.count() + usize::from(before == 0 && !self.pending.is_empty());
    }

    /// Buffers one or more events of one window, without details.
    #[inline]
    pub fn add_to_window(&mut self, window: WindowKey, is_late: bool, values: impl Iterator<Item = ResponseTime>) {
        self.pending_runs += usize::from(self.pending.last().is_none_or(|last| last.cell().window() != window));
        let cell = CellKey::new(window, 0);
        self.pending.extend(values.map(|value| Pending::new(cell, Outcome::UNKNOWN, is_late, value)));
    }

    /// Buffers an event that has a route or an outcome.
    #[inline]
    pub fn add_detailed(&mut self, event: Pending) {
        let bit = event.cell().hash() >> 56;
        self.pending_cells[bit as usize / 64] |= 1 << (bit % 64);
        self.add(std::iter::once(event));
    }

    /// Merges the rollup of a sampled event into its cell. Returns about how many more bytes that takes in a checkpoint.
    pub fn add_weighted(&mut self, cell: CellKey, event: &Rollup, config: &SketchConfig) -> usize {
        self.cells.change(cell, |rollup| rollup.merge_whole(event, config))
    }

    /// An estimate of the bytes that the buffered events and the names of routes add to a checkpoint, never less than half of them.
    pub fn pending_bytes(&self) -> usize {
        let window = self.pending.last().map(|event| event.cell().window());
        // An event may stand in its quarter and in the sketch of its hour, and a run of events in its hour and in its minute.
        let event_copies = 1 + usize::from(window.is_some_and(|window| window.quarter().is_some()));
        let run_copies = 1 + usize::from(window.is_some_and(|window| window.minute().is_some()));
        let cells: u32 = self.pending_cells.iter().map(|bits| bits.count_ones()).sum();
        event_copies * PENDING_BYTES * self.pending.len()
            + run_copies * PENDING_RUN_BYTES * self.pending_runs
            + CELL_BYTES * cells as usize
            + self.routes.bytes()
    }

    /// How many events are buffered.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Records the buffered events in their cells. Returns about how many more bytes these take in a checkpoint.
    pub fn record_pending(&mut self, config: &SketchConfig) -> usize {
        let bytes = self.cells.record(&mut self.pending, config);
        self.pending.clear();
        self.pending_runs = 0;
        self.pending_cells = [0; 4];
        bytes
    }

    /// Returns the cells that `is_wanted` selects, ascending, buffered events included.
    pub fn cells(&self, is_wanted: impl Fn(CellKey) -> bool, config: &SketchConfig) -> Vec<(CellKey, Rollup)> {
        self.cells.with_pending(&self.pending, is_wanted, config)
    }

    /// Returns the deltas of these hours, ascending, each with the cells that have a route or a minute.
    pub fn deltas(&self, hours: &Range<Hour>, config: &SketchConfig) -> Vec<(Hour, Rollup, Vec<Cell>)> {
        let mut deltas: Vec<(Hour, Rollup, Vec<Cell>)> = Vec::new();
        for (key, rollup) in self.cells(|key| hours.contains(&key.window().hour()), config) {
            let (window, route) = (key.window(), self.routes.get(key.route()));
            if deltas.last().is_none_or(|(hour, ..)| *hour != window.hour()) {
                deltas.push((window.hour(), Rollup::default(), Vec::new()));
            }
            let (_, delta, cells) = deltas.last_mut().expect("it was just added");
            if route.is_some() || window.minute().is_some() {
                delta.merge_in(window.quarter(), &rollup, config);
                cells.push(Cell { route: route.cloned(), minute: window.minute(), rollup });
            } else if delta.count() == 0 && window.quarter().is_none() {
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
        self.cells.keys().chain(self.pending.iter().map(|event| event.cell()))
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
            apps.find_or_insert(name).0.add([event(hour, 1)].into_iter());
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
            app.add([event(7 - u32::try_from(hour).unwrap(), value)].into_iter());
            expected[1 - hour as usize].record(ResponseTime(value), value % 2 == 0, &config);
            let all = app.deltas(&(Hour(0)..Hour(9)), &config);
            if value == 200 || value == 350 {
                app.record_pending(&config);
                assert_eq!((app.pending(), app.deltas(&(Hour(0)..Hour(9)), &config)), (0, all));
            }
        }
        let [six, seven] = expected;
        assert_eq!(app.span(), Some((Hour(6), Hour(7))));
        assert_eq!(
            app.deltas(&(Hour(0)..Hour(9)), &config),
            [(Hour(6), six, vec![]), (Hour(7), seven.clone(), vec![])]
        );
        assert_eq!(app.deltas(&(Hour(7)..Hour(8)), &config), [(Hour(7), seven, vec![])]);
    }
}
