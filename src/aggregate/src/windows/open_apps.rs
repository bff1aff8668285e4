//! Apps with their open windows. Pure.
//!
//! Events are first buffered beside their app's windows, and recorded once there are some hundred. An entry often has a few
//! events of an app, each of another hour, and each window that is touched has to be loaded from memory. Recording many events at
//! once touches each window once, which makes folding cheaper.

use cluster_base::environment::lock;
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, EventTime, Hour, QuarterHour, ResponseTime, Rollup, SketchConfig, Values, Window};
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
    windows: Windows,
    pending: Vec<Pending>,
    /// How many runs of events of one window `pending` has.
    pending_runs: usize,
}

/// Deltas, ascending by hour. There are few, because a table covers only a few seconds of the log.
#[derive(Debug, Clone, Default)]
struct Windows(Vec<(Hour, Rollup)>);

/// A buffered event.
#[derive(Debug, Clone, Copy)]
pub struct Pending {
    /// Its window.
    pub window: WindowKey,
    /// Whether the window was sealed before the event's entry.
    pub is_late: bool,
    /// Its response time.
    pub value: ResponseTime,
}

/// An hour, or one of its quarters. It is one number, because events are sorted by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowKey(u32);

impl WindowKey {
    /// The lowest bit says whether the others are a quarter to keep apart. If not, they are the first quarter of the hour.
    pub fn at(time: EventTime, window: Window) -> WindowKey {
        let (mask, flag) = if window == Window::Quarter { (!0, 1) } else { (!3, 0) };
        WindowKey((QuarterHour::at(time).0 & mask) << 1 | flag)
    }

    /// Its hour.
    pub fn hour(self) -> Hour {
        QuarterHour(self.0 >> 1).hour()
    }

    fn quarter(self) -> Option<u8> {
        (self.0 & 1 == 1).then_some(QuarterHour(self.0 >> 1).place())
    }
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
        self.apps.push(OpenApp { id, windows: Windows::default(), pending: Vec::new(), pending_runs: 0 });
        self.index.insert_unique(hash, place, |place| self::hash(self.apps[*place as usize].id.as_str()));
        place
    }
}

impl OpenApp {
    /// Buffers events.
    #[inline]
    pub fn add(&mut self, events: impl Iterator<Item = Pending>) {
        let before = self.pending.len();
        self.pending.extend(events);
        let changes =
            self.pending[before.saturating_sub(1)..].windows(2).filter(|pair| pair[0].window != pair[1].window);
        self.pending_runs += changes.count() + usize::from(before == 0 && !self.pending.is_empty());
    }

    /// An estimate of the bytes that the buffered events add to a checkpoint, never less than half of them.
    pub fn pending_bytes(&self) -> usize {
        // An event may stand in its quarter and in the sketch of its hour.
        let copies = 1 + usize::from(self.pending.last().is_some_and(|event| event.window.quarter().is_some()));
        copies * PENDING_BYTES * self.pending.len() + PENDING_RUN_BYTES * self.pending_runs
    }

    /// How many events are buffered.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Records the buffered events in their windows. Returns about how many more bytes these take in a checkpoint.
    pub fn record_pending(&mut self, config: &SketchConfig) -> usize {
        let bytes = self.windows.record(&mut self.pending, config);
        self.pending.clear();
        self.pending_runs = 0;
        bytes
    }

    /// The deltas of these hours, ascending, buffered events included.
    pub fn deltas(&self, hours: &Range<Hour>, config: &SketchConfig) -> Vec<(Hour, Rollup)> {
        let mut windows = Windows(self.windows.0.iter().filter(|(hour, _)| hours.contains(hour)).cloned().collect());
        let mut pending: Vec<_> =
            self.pending.iter().filter(|event| hours.contains(&event.window.hour())).copied().collect();
        windows.record(&mut pending, config);
        windows.0
    }

    /// The hours that have an event, in no order, some of them several times.
    pub fn filled_hours(&self) -> impl Iterator<Item = Hour> {
        self.windows.0.iter().map(|(hour, _)| *hour).chain(self.pending.iter().map(|event| event.window.hour()))
    }

    /// The first and the last hour that has an event.
    pub fn span(&self) -> Option<(Hour, Hour)> {
        let windows = self.windows.0.first().zip(self.windows.0.last()).map(|((first, _), (last, _))| (*first, *last));
        self.pending.iter().fold(windows, |span, event| {
            let hour = event.window.hour();
            let (first, last) = span.unwrap_or((hour, hour));
            Some((first.min(hour), last.max(hour)))
        })
    }
}

impl Windows {
    /// Records events, each in its window. Returns about how many more bytes the windows take in a checkpoint.
    fn record(&mut self, events: &mut [Pending], config: &SketchConfig) -> usize {
        events.sort_unstable_by_key(|event| event.window);
        let grown = events.chunk_by(|one, other| one.window == other.window).map(|events| {
            let (key, late) = (events[0].window, events.iter().filter(|event| event.is_late).count());
            let window = self.window(key.hour());
            let bytes_before = encoded_bytes(window);
            window.record_in(key.quarter(), events.iter().map(|event| event.value), late, config);
            encoded_bytes(window).saturating_sub(bytes_before)
        });
        grown.sum()
    }

    /// The delta of an hour, which is added if it is missing.
    fn window(&mut self, hour: Hour) -> &mut Rollup {
        let place = match self.0.last() {
            Some((last, _)) if *last == hour => self.0.len() - 1,
            _ => self.0.binary_search_by_key(&hour, |(hour, _)| *hour).unwrap_or_else(|place| {
                self.0.insert(place, (hour, Rollup::default()));
                place
            }),
        };
        &mut self.0[place].1
    }
}

/// An estimate of the bytes that a delta takes in a checkpoint, never less than half of them. An empty delta takes none.
fn encoded_bytes(delta: &Rollup) -> usize {
    let own = |rollup: &Rollup| match rollup.values() {
        Values::Exact(values) if values.is_empty() => 0,
        // Far more than a window takes there, so that many small ones, as history has them, do not fill the memory.
        Values::Exact(values) => 64 + 6 * values.len(),
        // Bins with values take three or four bytes. Empty ones between them take none, but are counted here too.
        Values::Sketch(sketch) => 32 + 3 * sketch.width(),
    };
    own(delta) + delta.quarters().map_or(0, |quarters| quarters.iter().map(own).sum())
}

/// The low bits of XXH3 are the app's slot, and a partition's apps share many of them. The hash table needs bits that differ, so
/// the halves are swapped.
fn hash(name: &str) -> u64 {
    xxh3_64(name.as_bytes()).rotate_left(32)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(hour: u32, value: u64) -> Pending {
        let window = WindowKey::at(Hour(hour).start(), Window::Hour);
        Pending { window, is_late: value.is_multiple_of(2), value: ResponseTime(value) }
    }

    #[test]
    fn a_key_has_the_hour_and_the_quarter_of_any_time() {
        for (time, place) in [(EventTime(0), 0), (EventTime(4_500_000), 1), (EventTime(EventTime::end().0 - 1), 3)] {
            let [whole, part] = [Window::Hour, Window::Quarter].map(|window| WindowKey::at(time, window));
            assert_eq!(
                (whole.hour(), whole.quarter(), part.hour(), part.quarter()),
                (time.hour(), None, time.hour(), Some(place))
            );
        }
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
        assert_eq!(app.deltas(&(Hour(0)..Hour(9)), &config), [(Hour(6), six), (Hour(7), seven.clone())]);
        assert_eq!(app.deltas(&(Hour(7)..Hour(8)), &config), [(Hour(7), seven)]);
    }
}
