//! Bounds the labels of an app. Pure.
//!
//! An app has a limited number of names in an hour and the hour before it, and so has each label of values. Whatever had events in either
//! hour keeps its place, so a flood of new values displaces nothing. The places of dead instances are free after an hour without events.
//!
//! An hour also has a limited number of sets of labels. When they are used up, the label with the most values is stored apart for the rest
//! of the hour, and the sets of the other labels begin again. A label that had more values than that in the hour before is apart from the
//! start, so that an app with hundreds of pods does not fill its sets in every hour.
//!
//! As with [routes](super::routes), only the leader decides, and what it remembers is a cache of the store and the open tables.

use hourmark_model::domain::{
    AppId, CALL_SITE_LABEL, CALL_SITES_MAX, Hour, LABEL_NAMES_MAX, LABEL_SETS_MAX, LABEL_VALUES_MAX, LabelName,
    LabelValue, VERSIONS_MAX, is_companion,
};
use hourmark_model::segment::SeriesParts;
use hourmark_scan::DayLabels;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The cache is emptied when it has this many values, which take about 12 MB.
const CACHED_MAX: usize = 1 << 19;
/// A name takes as much memory as this many values.
const NAME_VALUES: usize = 12;

/// A day begins with the last hour of the day before it.
const SLOTS: usize = 25;

/// Returns the stored labels of an app on the UTC day that begins with an hour.
pub type StoredLabels<'a> = dyn Fn(&AppId, Hour) -> DayLabels + 'a;

/// A valid label with its hash, which is computed once for each batch.
#[derive(Debug, Clone, Copy)]
pub struct HashedLabel<'a> {
    pub name: &'a str,
    pub value: &'a str,
    pub hash: u64,
}

/// Where the events with a label count.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    /// The label, or its `(other)`.
    pub label: HashedLabel<'a>,
    /// Whether it has a series of its own, instead of being a part of a set.
    pub is_apart: bool,
}

/// Which names and values have a place, for the apps and days that had labels lately.
#[derive(Debug, Default)]
pub struct LabelPlaces {
    days: BTreeMap<(AppId, Hour), Day>,
    /// The number of the table that is being filled.
    table: u64,
    /// Whether all labels are stored apart, because some nodes cannot read sets.
    pub forbids_sets: bool,
}

#[derive(Debug, Default)]
struct Day {
    /// Without the standard ones.
    names: Members,
    /// By the hash of their name. Boxed, because a node of the map has room for eleven.
    values: BTreeMap<u64, Box<Members>>,
    /// For each slot, the hashes of its sets since a label was last put apart.
    sets: BTreeMap<usize, Vec<u64>>,
    /// The last table that has used it.
    table: u64,
}

/// The names of an app, or the values of a label, hour by hour.
#[derive(Debug, Default)]
struct Members {
    /// A bit for each slot with events, by the member's hash. A collision merely lets one more in.
    slots: BTreeMap<u64, u32>,
    /// How many have events in each slot.
    present: [u16; SLOTS],
    /// How many have events in each slot or the one before it.
    recent: [u16; SLOTS],
    /// For the values of a label, a bit for each slot in which it was put apart.
    apart: u32,
}

impl<'a> HashedLabel<'a> {
    pub fn new(name: &'a str, value: &'a str) -> HashedLabel<'a> {
        HashedLabel { name, value, hash: xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes())) }
    }
}

impl LabelPlaces {
    /// Returns where a label counts in this hour: under its own value, or under `(other)` if the value gets no place. Returns `None` if
    /// the name gets none.
    pub fn admit<'l>(
        &mut self,
        app: &AppId,
        hour: Hour,
        label: HashedLabel<'l>,
        stored: &StoredLabels<'_>,
    ) -> Option<Place<'l>> {
        let has_sets = !self.forbids_sets && !is_companion(app.as_str());
        let day = self.day(app, hour.day(), stored);
        let slot = slot_of(hour);
        let name = xxh3_64(label.name.as_bytes());
        if !LabelName::STANDARD.contains(&label.name) && !day.names.admit(name, slot, LABEL_NAMES_MAX) {
            return None;
        }
        let values_max = match label.name {
            LabelName::VERSION => VERSIONS_MAX,
            CALL_SITE_LABEL if is_companion(app.as_str()) => CALL_SITES_MAX,
            _ => LABEL_VALUES_MAX,
        };
        let values = day.values.entry(name).or_default();
        let has_place = label.value == LabelValue::OTHER || values.admit(label.hash, slot, values_max);
        let is_apart = !has_sets || (label.name != LabelName::VERSION && values.is_apart(slot));
        let admitted = if has_place { label } else { HashedLabel::new(label.name, LabelValue::OTHER) };
        if slot == SLOTS - 1
            && let Some(next_day) = self.days.get_mut(&(app.clone(), Hour(hour.0 + 1)))
        {
            next_day.add(admitted, 1);
        }
        Some(Place { label: admitted, is_apart })
    }

    /// Returns whether a set of labels has a place in this hour. None of them may be apart. If the set gets no place, a label has been put
    /// apart, and the places of all labels must be looked up again.
    pub fn admit_set(
        &mut self,
        app: &AppId,
        hour: Hour,
        labels: &[HashedLabel<'_>],
        stored: &StoredLabels<'_>,
    ) -> bool {
        let day = self.day(app, hour.day(), stored);
        let slot = slot_of(hour);
        let (sets, hash) = (day.sets.entry(slot).or_default(), hash_of(labels));
        if sets.contains(&hash) {
            return true;
        }
        if sets.len() < LABEL_SETS_MAX {
            sets.push(hash);
            return true;
        }
        sets.clear();
        let version = xxh3_64(LabelName::VERSION.as_bytes());
        let joined = day.values.iter_mut().filter(|(name, values)| **name != version && !values.is_apart(slot));
        if let Some((_, values)) = joined.max_by_key(|(_, values)| values.present[slot]) {
            values.apart |= 1 << slot;
        }
        false
    }

    /// Notes that a new table begins.
    pub fn begin_table(&mut self) {
        self.table += 1;
    }

    /// Forgets the days that the current table has not used, if they take too much memory or `is_stale`. All earlier tables must be
    /// stored.
    pub fn trim(&mut self, is_stale: bool) {
        let all = self.days.values().flat_map(|day| day.values.values().map(Box::as_ref).chain([&day.names]));
        let sets = self.days.values().flat_map(|day| day.sets.values().map(Vec::len));
        let cached: usize = all.map(|members| NAME_VALUES + members.slots.len()).chain(sets).sum();
        if is_stale || cached > CACHED_MAX {
            self.days.retain(|_, day| day.table == self.table);
        }
    }

    /// Returns the places of a day, and notes that the current table uses them.
    fn day(&mut self, app: &AppId, day: Hour, stored: &StoredLabels<'_>) -> &mut Day {
        let key = (app.clone(), day);
        if !self.days.contains_key(&key) {
            let loaded = self.load(app, day, stored);
            self.days.insert(key.clone(), loaded);
        }
        let places = self.days.get_mut(&key).expect("it was just added");
        places.table = self.table;
        places
    }

    fn load(&self, app: &AppId, day: Hour, stored: &StoredLabels<'_>) -> Day {
        let mut loaded = Day::new(&stored(app, day));
        if let Some(before) = day.0.checked_sub(24).map(Hour) {
            match self.days.get(&(app.clone(), before)) {
                Some(cached) => loaded.continue_from(cached),
                None => loaded.continue_from(&Day::new(&stored(app, before))),
            }
        }
        loaded
    }
}

/// Returns the hash of some labels, in any order.
#[inline]
pub fn hash_of(labels: &[HashedLabel<'_>]) -> u64 {
    labels.iter().fold(0, |hash, label| hash ^ label.hash)
}

/// Returns the slot of an hour within its day.
fn slot_of(hour: Hour) -> usize {
    (hour.0 - hour.day().0) as usize + 1
}

impl Day {
    fn new(stored: &DayLabels) -> Day {
        let mut day = Day::default();
        let mut sets = Vec::new();
        for (labels, hours) in stored {
            let (series, slots) = (SeriesParts::new(None, labels), (*hours as u32) << 1);
            let text = |bytes| str::from_utf8(bytes).expect("stored keys are valid");
            let labels = Vec::from_iter(series.labels().map(|(name, value)| HashedLabel::new(text(name), text(value))));
            for label in &labels {
                day.add(*label, slots);
                if !series.is_set && label.name != LabelName::VERSION {
                    day.values_of(label).apart |= slots;
                }
            }
            sets.extend(series.is_set.then_some((labels, slots)));
        }
        for (labels, slots) in sets {
            let joined = labels.iter().fold(slots, |slots, label| slots & !day.values_of(label).apart);
            for slot in (0..SLOTS).filter(|slot| joined >> slot & 1 == 1) {
                day.sets.entry(slot).or_default().push(hash_of(&labels));
            }
        }
        day
    }

    fn values_of(&mut self, label: &HashedLabel<'_>) -> &mut Members {
        self.values.entry(xxh3_64(label.name.as_bytes())).or_default()
    }

    /// Notes that a label has events in some slots.
    fn add(&mut self, label: HashedLabel<'_>, slots: u32) {
        let name = xxh3_64(label.name.as_bytes());
        if !LabelName::STANDARD.contains(&label.name) {
            self.names.add(name, slots);
        }
        if label.value != LabelValue::OTHER {
            self.values.entry(name).or_default().add(label.hash, slots);
        }
    }

    /// Fills the first slot with the last one of the day before.
    fn continue_from(&mut self, before: &Day) {
        before.names.in_last_slot().for_each(|name| self.names.add(name, 1));
        for (name, values) in &before.values {
            values.in_last_slot().for_each(|value| self.values.entry(*name).or_default().add(value, 1));
        }
    }
}

impl Members {
    /// Returns whether a member has a place in a slot after the first, and gives it one if there is room.
    fn admit(&mut self, member: u64, slot: usize, max: usize) -> bool {
        let slots = self.slots.get(&member).copied().unwrap_or(0);
        if slots >> slot & 1 == 1 {
            return true;
        }
        // Only events out of order can fill an hour so that an established member finds no room.
        let is_established = slots >> (slot - 1) & 1 == 1;
        let has_room = usize::from(if is_established { self.present[slot] } else { self.recent[slot] }) < max;
        if has_room {
            self.add(member, 1 << slot);
        }
        has_room
    }

    fn add(&mut self, member: u64, slots: u32) {
        let known = self.slots.entry(member).or_default();
        let newly_present = slots & !*known;
        let newly_recent = (slots | slots << 1) & !(*known | *known << 1);
        *known |= slots;
        for (counts, added) in [(&mut self.present, newly_present), (&mut self.recent, newly_recent)] {
            for (slot, count) in counts.iter_mut().enumerate() {
                *count = count.saturating_add((added >> slot & 1) as u16);
            }
        }
    }

    /// Returns whether the label with these values is stored apart in a slot after the first.
    fn is_apart(&self, slot: usize) -> bool {
        self.apart >> slot & 1 == 1 || usize::from(self.present[slot - 1]) > LABEL_SETS_MAX
    }

    fn in_last_slot(&self) -> impl Iterator<Item = u64> {
        self.slots.iter().filter(|(_, slots)| **slots >> (SLOTS - 1) == 1).map(|(member, _)| *member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::segment::SeriesKey;

    /// Admits labels, and stores the admitted ones as checkpoints would.
    #[derive(Default)]
    struct App {
        places: LabelPlaces,
        stored: BTreeMap<Hour, DayLabels>,
        has_new_leaders: bool,
    }

    impl App {
        fn with_and_without_new_leaders() -> [App; 2] {
            [false, true].map(|has_new_leaders| App { has_new_leaders, ..App::default() })
        }

        /// Returns how many of the values `prefix0` to `prefix{count}` get a place.
        fn admit(&mut self, hour: u32, name: &str, prefix: &str, count: usize) -> usize {
            self.elect();
            let values = (0..count).map(|number| format!("{prefix}{number}"));
            values
                .filter(|value| self.event(hour, &[(name, value)]).iter().any(|place| place.label.value == value))
                .count()
        }

        /// Sends each combination of some numbers of pods and tiers. Returns the labels that are apart for the last one.
        fn apart_after(&mut self, hour: u32, pods: usize, tiers: usize) -> Vec<String> {
            let mut apart = Vec::new();
            for pod in (0..pods).map(|number| number.to_string()) {
                self.elect();
                for tier in (0..tiers).map(|number| number.to_string()) {
                    let places = self.event(hour, &[("instance", &pod), ("tier", &tier), ("version", "1")]);
                    apart = places.iter().filter(|place| place.is_apart).map(|place| place.label.name.into()).collect();
                }
            }
            apart
        }

        fn elect(&mut self) {
            if self.has_new_leaders {
                self.places = LabelPlaces::default();
            }
        }

        fn event<'l>(&mut self, hour: u32, labels: &[(&'l str, &'l str)]) -> Vec<Place<'l>> {
            let app = AppId::new("shop").unwrap();
            let stored = |_: &AppId, day| self.stored.get(&day).cloned().unwrap_or_default();
            let admit = |(name, value): &(&'l str, &'l str)| {
                self.places.admit(&app, Hour(hour), HashedLabel::new(name, value), &stored)
            };
            let places = Vec::from_iter(labels.iter().filter_map(admit));
            let joined = Vec::from_iter(places.iter().filter(|place| !place.is_apart).map(|place| place.label));
            let has_set = joined.iter().any(|label| label.name != LabelName::VERSION);
            if has_set && !self.places.admit_set(&app, Hour(hour), &joined, &stored) {
                return self.event(hour, labels);
            }
            let mut set = Vec::new();
            SeriesKey::push_set(&mut set);
            joined.iter().for_each(|label| SeriesKey::push_label(label.name, label.value, &mut set));
            let own =
                places.iter().filter(|place| place.is_apart || place.label.name == LabelName::VERSION).map(|place| {
                    let mut key = Vec::new();
                    SeriesKey::push_label(place.label.name, place.label.value, &mut key);
                    key
                });
            for key in own.chain(has_set.then_some(set)) {
                *self.stored.entry(Hour(hour).day()).or_default().entry(key).or_default() |= 1 << (hour % 24);
            }
            places
        }
    }

    #[test]
    fn the_label_with_the_most_values_is_apart_only_in_the_hours_with_too_many_sets() {
        for mut app in App::with_and_without_new_leaders() {
            assert!(app.apart_after(21, LABEL_SETS_MAX / 2, 2).is_empty());
            assert_eq!(app.apart_after(22, LABEL_SETS_MAX / 2 + 1, 2), ["instance"]);
            assert_eq!(app.apart_after(22, 1, 2), ["instance"]);
            assert_eq!(app.apart_after(23, 3, LABEL_SETS_MAX / 2), ["tier"]);
            assert!(app.apart_after(24, 3, 2).is_empty());
            assert_eq!(app.apart_after(25, LABEL_SETS_MAX + 1, 1), ["instance"]);
            assert_eq!(app.apart_after(25, 1, LABEL_SETS_MAX + 1), ["instance", "tier"]);
        }
    }

    #[test]
    fn a_label_with_more_values_than_there_are_sets_begins_the_next_hour_apart() {
        for mut app in App::with_and_without_new_leaders() {
            assert_eq!(app.apart_after(23, LABEL_SETS_MAX + 1, 1), ["instance"]);
            assert_eq!(app.apart_after(24, 1, 1), ["instance"]);
            assert!(app.apart_after(25, 1, 1).is_empty());
        }
    }

    #[test]
    fn a_runaway_label_displaces_no_established_value_and_no_other_label() {
        for mut app in App::with_and_without_new_leaders() {
            assert_eq!(app.admit(22, "tenant", "real", 20), 20);
            assert_eq!(app.admit(22, "tenant", "id", 2000), LABEL_VALUES_MAX - 20);
            for hour in 23..26 {
                app.admit(hour, "tenant", &format!("{hour}-"), 2000);
                assert_eq!((app.admit(hour, "tenant", "real", 20), app.admit(hour, "tenant", "new", 1)), (20, 0));
                assert_eq!(app.admit(hour, "instance", &format!("{hour}-"), 50), 50);
            }
            assert_eq!(app.admit(27, "tenant", "new", 2000), LABEL_VALUES_MAX);
            assert_eq!(app.admit(27, "version", "v", 2000), VERSIONS_MAX);
        }
    }

    #[test]
    fn a_delayed_event_establishes_its_value_at_any_time_of_day() {
        for hour in [12, 24] {
            for mut app in App::with_and_without_new_leaders() {
                app.admit(hour, "region", "early", 1);
                app.admit(hour - 1, "tenant", "real", 1);
                assert_eq!(app.admit(hour, "tenant", "id", 2000), LABEL_VALUES_MAX - 1);
                assert_eq!(app.admit(hour, "tenant", "real", 1), 1);
            }
        }
    }

    #[test]
    fn dead_pods_free_their_places() {
        let mut app = App::default();
        for deploy in 1..300 {
            for pods in [deploy - 1, deploy] {
                assert_eq!(app.admit(deploy / 6, "instance", &format!("pod-{pods}-"), 50), 50);
            }
        }
    }

    #[test]
    fn runaway_names_leave_room_for_established_and_standard_ones() {
        for mut app in App::with_and_without_new_leaders() {
            app.admit(23, "tenant", "t", 1);
            let admitted: usize = (0..100).map(|number| app.admit(24, &format!("name-{number}"), "x", 1)).sum();
            assert_eq!(admitted, LABEL_NAMES_MAX - 1);
            assert_eq!((app.admit(24, "tenant", "t", 2), app.admit(24, "region", "r", 2)), (2, 2));
        }
    }

    #[test]
    fn hours_in_any_order_stay_within_the_limit() {
        for mut app in App::with_and_without_new_leaders() {
            assert_eq!(app.admit(2, "id", "later", 2000), LABEL_VALUES_MAX);
            assert_eq!(app.admit(1, "id", "earlier", 2000), LABEL_VALUES_MAX);
            assert_eq!(app.admit(2, "id", "earlier", 2000), 0);
        }
    }
}
