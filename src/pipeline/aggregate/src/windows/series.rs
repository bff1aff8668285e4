//! Numbers the series of an app within one table, after their routes and labels have got a place. Pure.

use super::cells::SERIES_NUMBER_MAX;
use super::labels::{HashedLabel, LabelPlaces, StoredLabels, hash_of};
use super::routes::{RouteName, RoutePlaces, StoredRoutes};
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, Route};
use hourmark_model::segment::{SeriesKey, SeriesParts};

/// An estimate of the bytes that an entry of a run takes besides its key and its values.
const ENTRY_BYTES: usize = 12;

/// Decides which routes and labels have a place.
pub struct Admission<'a> {
    pub routes: &'a mut RoutePlaces,
    pub stored_routes: &'a StoredRoutes<'a>,
    pub labels: &'a mut LabelPlaces,
    pub stored_labels: &'a StoredLabels<'a>,
}

/// A series as a batch names it.
#[derive(Debug, Clone, Copy)]
pub struct SeriesName<'a> {
    route: Option<&'a RouteName<'a>>,
    /// Ascending by name. Only a set has several.
    labels: &'a [HashedLabel<'a>],
    is_set: bool,
}

/// Series of one app, numbered from 1. The number 0 stands for neither a route nor a label.
#[derive(Debug, Clone, Default)]
pub struct SeriesNumbers {
    index: HashTable<u32>,
    series: Vec<Series>,
    /// The last hour in which a series had its first event.
    last_hour: Option<Hour>,
    bytes: usize,
}

#[derive(Debug, Clone)]
struct Series {
    route: Option<Route>,
    /// What its key has after the route.
    labels: Box<[u8]>,
    hash: u64,
    /// The hour of its last event. Its label has a place in that hour, and its route on that day.
    hour: Hour,
}

impl<'a> SeriesName<'a> {
    /// Names the series of a route, or of a label that is stored apart.
    #[inline]
    pub fn new(route: Option<&'a RouteName<'a>>, label: Option<&'a HashedLabel<'a>>) -> SeriesName<'a> {
        SeriesName { route, labels: label.map(std::slice::from_ref).unwrap_or_default(), is_set: false }
    }

    /// Names the series of a set of labels, which must be ascending by name.
    #[inline]
    pub fn of_set(labels: &'a [HashedLabel<'a>]) -> SeriesName<'a> {
        SeriesName { route: None, labels, is_set: true }
    }

    #[inline]
    fn hash(self) -> u64 {
        self.route.map_or(0, |route| route.hash) ^ hash_of(self.labels)
    }
}

impl SeriesNumbers {
    /// Returns the number of the series in which an event of `app` counts. A route or a value without a place becomes `(other)`, and a
    /// label whose name has none is left out. `name` must not be a set.
    #[inline(always)]
    pub fn number(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour, admission: &mut Admission<'_>) -> u32 {
        match self.find(name).map(|number| (number, self.series[number as usize - 1].hour)) {
            Some((number, last)) if last == hour => number,
            Some((_, last)) if last.day() == hour.day() && name.labels.is_empty() => self.insert(app, name, hour),
            _ => self.admit(app, name, hour, admission),
        }
    }

    /// Returns the number of a series whose labels have a place; 0 if the table has no room for it.
    pub fn number_admitted(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour) -> u32 {
        if self.has_room() { self.insert(app, name, hour) } else { 0 }
    }

    /// Returns the number of the series with this name, if its last event was in this hour.
    #[inline]
    pub fn current(&self, name: SeriesName<'_>, hour: Hour) -> Option<u32> {
        self.find(name).filter(|number| self.series[*number as usize - 1].hour == hour)
    }

    /// Returns all numbers in the order of their keys, with 0 first.
    pub fn by_key(&self) -> Vec<u32> {
        let mut numbers: Vec<u32> = (0..=self.series.len() as u32).collect();
        numbers.sort_unstable_by_key(|number| self.get(*number));
        numbers
    }

    /// Like [`SeriesNumbers::by_key`] for series without routes, but without the labels that are apart and have more than `values_max`
    /// values.
    pub fn of_small_labels(&self, values_max: usize) -> Vec<u32> {
        let apart_name = |number: &u32| {
            let parts = self.parts(*number);
            parts.labels().next().filter(|_| !parts.is_set).map(|(name, _)| name)
        };
        let all = self.by_key();
        let labels = all.chunk_by(|one, next| apart_name(one) == apart_name(next));
        let small = labels.filter(|values| values.len() <= values_max || apart_name(&values[0]).is_none());
        small.flatten().copied().collect()
    }

    /// Returns how many numbers there are, including 0.
    pub fn count(&self) -> usize {
        self.series.len() + 1
    }

    /// Returns the route of the series with this number, and what its key has after the route.
    pub fn get(&self, number: u32) -> (Option<&Route>, &[u8]) {
        let series = number.checked_sub(1).map(|index| &self.series[index as usize]);
        series.map_or((None, &[]), |series| (series.route.as_ref(), &series.labels))
    }

    /// Returns a hash of the route and the label of the series with this number, which is the same in all tables.
    #[inline]
    pub fn hash(&self, number: u32) -> u64 {
        number.checked_sub(1).map_or(0, |index| self.series[index as usize].hash)
    }

    /// Like [`SeriesNumbers::get`], in the form that scans select by.
    pub fn parts(&self, number: u32) -> SeriesParts<'_> {
        let (route, labels) = self.get(number);
        SeriesParts::new(route.map(|route| route.as_str().as_bytes()), labels)
    }

    /// Returns an estimate of the bytes that the names take in a checkpoint, never less than half of them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns about how many bytes of memory it has allocated.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.series.capacity() * (size_of::<Series>() + size_of::<u32>()) + self.bytes
    }

    #[inline(always)]
    fn find(&self, name: SeriesName<'_>) -> Option<u32> {
        let is_equal = |number: &u32| {
            let Series { route, labels, .. } = &self.series[*number as usize - 1];
            let parts = SeriesParts::new(None, labels);
            route.as_ref().map(Route::as_str) == name.route.map(|route| route.name)
                && parts.is_set == name.is_set
                && parts.has_exactly(name.labels.iter().map(|label| (label.name, label.value)))
        };
        self.index.find(name.hash(), is_equal).copied()
    }

    /// The last number is kept for the overflow of the routes.
    fn has_room(&self) -> bool {
        self.series.len() + 1 < SERIES_NUMBER_MAX as usize
    }

    fn admit(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour, admission: &mut Admission<'_>) -> u32 {
        let has_room = self.has_room();
        let route = name.route.map(|route| {
            let has_place = has_room && admission.routes.admit(app, hour.day(), *route, admission.stored_routes);
            if has_place { *route } else { RouteName::new(Route::OTHER) }
        });
        let label = name.labels.first().filter(|_| has_room);
        let place = label.and_then(|label| admission.labels.admit(app, hour, *label, admission.stored_labels));
        if route.is_none() && place.is_none() {
            return 0;
        }
        self.insert(app, SeriesName::new(route.as_ref(), place.as_ref().map(|place| &place.label)), hour)
    }

    fn insert(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour) -> u32 {
        // Each hour can add an entry to two runs. Within an hour, only the first series repeats the name of the app.
        let is_first = self.last_hour.replace(hour) != Some(hour);
        let entry_bytes = ENTRY_BYTES
            + name.route.map_or(0, |route| route.name.len())
            + name.labels.iter().map(|label| label.name.len() + label.value.len()).sum::<usize>()
            + if is_first { app.as_str().len() } else { 0 };
        if let Some(number) = self.find(name) {
            let last = std::mem::replace(&mut self.series[number as usize - 1].hour, hour);
            self.bytes += if last == hour { 0 } else { entry_bytes };
            return number;
        }
        let route = name.route.map(|route| Route::new(route.name).expect("a checked batch has valid routes"));
        let mut labels = Vec::new();
        if name.is_set {
            SeriesKey::push_set(&mut labels);
        }
        name.labels.iter().for_each(|label| SeriesKey::push_label(label.name, label.value, &mut labels));
        self.series.push(Series { route, labels: labels.into(), hash: name.hash(), hour });
        self.bytes += entry_bytes;
        let number = u32::try_from(self.series.len()).expect("the number of series is limited");
        self.index.insert_unique(name.hash(), number, |number| self.series[*number as usize - 1].hash);
        number
    }
}
