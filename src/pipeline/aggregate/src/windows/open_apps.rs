//! Apps with their open windows. Pure.

use super::breakdown::Breakdown;
use super::cells::CellKey;
use super::exemplars::Candidates;
use super::order::Group;
use cluster_base::environment::lock;
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, Rollup, SketchConfig};
use hourmark_model::segment::CellSum;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// What a table adds to an hour of an app, and whether all those events have a minute.
pub type Delta = (Hour, Rollup, bool);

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
    /// Has each event once, with its route. An event that has a route also has its version here.
    pub by_route: Breakdown,
    /// Has each event again for its set of labels, and for each label that is stored apart.
    pub by_label: Option<Box<Breakdown>>,
    /// They refer to the series of `by_route`.
    pub candidates: Option<Box<Candidates>>,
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

    /// Returns the bytes of memory that it uses, without [those of each app](OpenApp::memory_bytes).
    pub fn memory_bytes(&self) -> usize {
        // The spare capacity of this one large allocation is never written, so it takes no pages.
        self.apps.len() * size_of::<OpenApp>() + self.index.allocation_size()
    }

    /// All apps, ascending by name.
    pub fn sorted(&self) -> Vec<&OpenApp> {
        self.first(Bound::Unbounded, "", usize::MAX)
    }

    /// The first `limit` apps from a name on that begin with `prefix`, ascending by name.
    pub fn first(&self, from: Bound<&str>, prefix: &str, limit: usize) -> Vec<&OpenApp> {
        self.first_where(from, prefix, limit, |_| true)
    }

    /// Like [`OpenApps::first`], for only some names.
    pub fn first_where(
        &self,
        from: Bound<&str>,
        prefix: &str,
        limit: usize,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<&OpenApp> {
        let mut by_name = lock(&self.by_name);
        self.add_new_apps(&mut by_name);
        let is_before = |name: &str| name < prefix || !RangeBounds::<str>::contains(&(from, Bound::Unbounded), name);
        let start = by_name.partition_point(|place| is_before(self.name(*place)));
        let apps = by_name[start..].iter().map(|place| &self.apps[*place as usize]);
        apps.take_while(|app| app.id.as_str().starts_with(prefix))
            .filter(|app| is_wanted(app.id.as_str()))
            .take(limit)
            .collect()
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
        let id = AppId::stored(name).expect("a checked batch holds app ids only");
        let place = u32::try_from(self.apps.len()).expect("fewer apps than a checkpoint may have bytes");
        self.apps.push(OpenApp { id, by_route: Breakdown::default(), by_label: None, candidates: None });
        self.index.insert_unique(hash, place, |place| self::hash(self.apps[*place as usize].id.as_str()));
        place
    }
}

impl OpenApp {
    /// Returns its breakdowns, in the order of their keys.
    pub fn breakdowns(&self) -> impl Iterator<Item = &Breakdown> {
        std::iter::once(&self.by_route).chain(self.by_label.as_deref())
    }

    /// Returns [`Breakdown::pending_bytes`] of its routes.
    #[inline]
    pub fn pending_bytes(&self) -> usize {
        self.by_route.pending_bytes(&self.id)
    }

    /// Returns the bytes of memory that it has allocated.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.by_route.memory_bytes()
            + self.by_label.as_ref().map_or(0, |labels| size_of::<Breakdown>() + labels.memory_bytes())
            + self.candidates.as_ref().map_or(0, |candidates| size_of::<Candidates>() + candidates.memory_bytes())
    }

    /// Returns the deltas of these hours, ascending.
    pub fn deltas(&self, hours: &Range<Hour>, config: &SketchConfig) -> Vec<Delta> {
        let (cells, events) = self.by_route.contents();
        let is_wanted = |key: CellKey| hours.contains(&key.window().hour());
        let mut events = Vec::from_iter(events.iter().copied().filter(|event| is_wanted(event.cell())));
        events.sort_unstable_by_key(|event| event.cell().window().at_start());
        let mut cells = Vec::from_iter(cells.iter().map(|(key, cell)| (*key, cell)).filter(|(key, _)| is_wanted(*key)));
        cells.sort_unstable_by_key(|(key, _)| key.window().at_start());
        deltas_of(Group { events: &events, cells: &cells }, &mut CellSum::default(), config)
    }

    /// The hours that have an event, in no order, some of them several times.
    pub fn filled_hours(&self) -> impl Iterator<Item = Hour> {
        self.by_route.keys().map(|key| key.window().hour())
    }

    /// The first and the last hour that has an event.
    pub fn span(&self) -> Option<(Hour, Hour)> {
        self.by_route.span()
    }
}

/// Returns the deltas of events that are ascending by the [start](super::cells::WindowKey::at_start) of their windows.
pub fn deltas_of(all: Group<'_>, sum: &mut CellSum, config: &SketchConfig) -> Vec<Delta> {
    let mut deltas: Vec<Delta> = Vec::new();
    for (first, group) in all.split_by(|key| key.window().at_start()) {
        sum.extend(group.events.iter().map(|event| event.sample()));
        let mut rollup = if group.events.is_empty() { Rollup::default() } else { sum.take_rollup(config) };
        group.cells.iter().for_each(|(_, cell)| rollup.merge_whole(cell, config));
        let window = first.window();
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

/// The low bits of XXH3 are the app's slot, and a partition's apps share many of them. The hash table needs bits that differ, so
/// the halves are swapped.
pub fn hash(name: &str) -> u64 {
    xxh3_64(name.as_bytes()).rotate_left(32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::windows::cells::{Pending, WindowKey};
    use hourmark_model::domain::{Minute, Outcome, ResponseTime, Window};

    fn event(hour: u32, value: u64) -> Pending {
        let window = WindowKey::at(Hour(hour).start(), Window::Hour, &(Minute(0)..Minute(0)));
        Pending::new(CellKey::new(window, 0), Outcome::UNKNOWN, value.is_multiple_of(2), ResponseTime(value))
    }

    #[test]
    fn apps_are_found_again_and_come_out_in_order() {
        let mut apps = OpenApps::default();
        for (name, hour) in [("b", 7), ("a", 9), ("b", 5), ("b", 7), ("a", 10)] {
            apps.find_or_insert(name).0.by_route.add(event(hour, 1));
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
            app.by_route.add(event(7 - u32::try_from(hour).unwrap(), value));
            expected[1 - hour as usize].record(ResponseTime(value), value % 2 == 0, &config);
            let all = app.deltas(&(Hour(0)..Hour(9)), &config);
            if value == 200 || value == 350 {
                app.by_route.record_if_full(2, &config);
                assert_eq!((app.by_route.contents().1.len(), app.deltas(&(Hour(0)..Hour(9)), &config)), (0, all));
            }
        }
        let [six, seven] = expected;
        assert_eq!(app.span(), Some((Hour(6), Hour(7))));
        assert_eq!(app.deltas(&(Hour(0)..Hour(9)), &config), [(Hour(6), six, false), (Hour(7), seven.clone(), false)]);
        assert_eq!(app.deltas(&(Hour(7)..Hour(8)), &config), [(Hour(7), seven, false)]);
    }
}
