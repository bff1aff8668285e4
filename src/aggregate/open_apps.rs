//! Apps with their open windows. Pure.
//!
//! Events are first buffered beside their app's windows, and recorded once there are some hundred. An entry often has a few
//! events of an app, each of another hour, and each window that is touched has to be loaded from memory. Recording many events at
//! once touches each window once, which makes folding cheaper.

use crate::domain::{AppId, Hour, ResponseTime, Rollup, SketchConfig, Values};
use hashbrown::HashTable;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// Events buffered for one app at most: ten for each of 24 hours. They take 4 KiB, less than the windows of most such apps.
pub const PENDING_MAX: usize = 256;

/// Estimates of what a buffered event adds to a checkpoint: its value and, once for each run of events of the same hour, a
/// window. Never less than half of what they really add.
const PENDING_BYTES: usize = 4;
const PENDING_RUN_BYTES: usize = 4;

/// Apps in the order they came.
#[derive(Debug, Clone, Default)]
pub struct OpenApps {
    /// Places in `apps`, by the hash of the name.
    index: HashTable<u32>,
    apps: Vec<OpenApp>,
}

/// An app's open windows, and its buffered events.
#[derive(Debug, Clone)]
pub struct OpenApp {
    /// Its name.
    pub id: AppId,
    windows: Windows,
    pending: Vec<Pending>,
    /// How many runs of events of one hour `pending` has.
    pending_runs: usize,
}

/// Deltas, ascending by hour. There are few, because a table covers only a few seconds of the log.
#[derive(Debug, Clone, Default)]
struct Windows(Vec<(Hour, Rollup)>);

/// A buffered event.
#[derive(Debug, Clone, Copy)]
pub struct Pending {
    /// Its window.
    pub hour: Hour,
    /// Its quarter of that hour, if quarters are kept.
    pub quarter: Option<u8>,
    /// Whether the window was sealed before the event's entry.
    pub is_late: bool,
    /// Its response time.
    pub value: ResponseTime,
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
        self.first(usize::MAX, |_| true)
    }

    /// The first `limit` apps whose names are `wanted`, ascending by name.
    pub fn first(&self, limit: usize, wanted: impl Fn(&str) -> bool) -> Vec<&OpenApp> {
        let by_name = |one: &&OpenApp, other: &&OpenApp| one.id.cmp(&other.id);
        let mut apps: Vec<&OpenApp> = self.apps.iter().filter(|app| wanted(app.id.as_str())).collect();
        if limit < apps.len() {
            apps.select_nth_unstable_by(limit, by_name);
            apps.truncate(limit);
        }
        apps.sort_unstable_by(by_name);
        apps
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
    pub fn add(&mut self, events: impl ExactSizeIterator<Item = Pending>) {
        self.pending.reserve(events.len());
        let mut last = self.pending.last().map(|last| last.hour);
        for event in events {
            self.pending_runs += usize::from(last != Some(event.hour));
            last = Some(event.hour);
            self.pending.push(event);
        }
    }

    /// An estimate of the bytes that the buffered events add to a checkpoint, never less than half of them.
    pub fn pending_bytes(&self) -> usize {
        // An event may stand in its quarter and in the sketch of its hour.
        let copies = 1 + usize::from(self.pending.last().is_some_and(|event| event.quarter.is_some()));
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
        let mut pending: Vec<_> = self.pending.iter().filter(|event| hours.contains(&event.hour)).copied().collect();
        windows.record(&mut pending, config);
        windows.0
    }

    /// The hours that have an event, in no order, some of them several times.
    pub fn filled_hours(&self) -> impl Iterator<Item = Hour> {
        self.windows.0.iter().map(|(hour, _)| *hour).chain(self.pending.iter().map(|event| event.hour))
    }

    /// The first and the last hour that has an event.
    pub fn span(&self) -> Option<(Hour, Hour)> {
        let windows = self.windows.0.first().zip(self.windows.0.last()).map(|((first, _), (last, _))| (*first, *last));
        self.pending.iter().fold(windows, |span, Pending { hour, .. }| {
            let (first, last) = span.unwrap_or((*hour, *hour));
            Some((first.min(*hour), last.max(*hour)))
        })
    }
}

impl Windows {
    /// Records events, each in its window. Returns about how many more bytes the windows take in a checkpoint.
    fn record(&mut self, events: &mut [Pending], config: &SketchConfig) -> usize {
        events.sort_unstable_by_key(|event| event.hour);
        let by_hour = events.chunk_by_mut(|one, other| one.hour == other.hour);
        let grown = by_hour.map(|events| {
            let window = self.window(events[0].hour);
            let bytes_before = encoded_bytes(window);
            if events[0].quarter.is_some() {
                events.sort_unstable_by_key(|event| event.quarter);
            }
            for events in events.chunk_by(|one, other| one.quarter == other.quarter) {
                let late = events.iter().filter(|event| event.is_late).count();
                window.record_in(events[0].quarter, events.iter().map(|event| event.value), late, config);
            }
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
    let quarters: usize = delta.quarters().into_iter().flatten().map(encoded_bytes).sum();
    quarters
        + match delta.values() {
            Values::Exact(values) if values.is_empty() => 0,
            // Far more than a window takes there, so that many small ones, as history has them, do not fill the memory.
            Values::Exact(values) => 64 + 6 * values.len(),
            // Bins with values take three or four bytes. Empty ones between them take none, but are counted here too.
            Values::Sketch(sketch) => 32 + 3 * sketch.width(),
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

    fn event(hour: u32, value: u64) -> Pending {
        Pending { hour: Hour(hour), quarter: None, is_late: value.is_multiple_of(2), value: ResponseTime(value) }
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
