//! Numbers the series of an app within one table, after their routes and labels have got a place. Pure.

use super::cells::SERIES_NUMBER_MAX;
use super::labels::{HashedLabel, LabelPlaces, StoredLabels};
use super::routes::{RouteName, RoutePlaces, StoredRoutes};
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, Label, LabelName, Route};
use hourmark_model::segment::SeriesParts;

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
    pub route: Option<&'a RouteName<'a>>,
    pub label: Option<&'a HashedLabel<'a>>,
    /// The region, if that shares the series of the instance in `label`.
    pub region: Option<&'a HashedLabel<'a>>,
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
    label: Option<Label>,
    region: Option<Box<Label>>,
    hash: u64,
    /// The hour of its last event. Its label has a place in that hour, and its route on that day.
    hour: Hour,
}

impl SeriesName<'_> {
    #[inline]
    fn hash(self) -> u64 {
        let [label, region] = [self.label, self.region].map(|label| label.map_or(0, |label| label.hash));
        self.route.map_or(0, |route| route.hash) ^ label ^ region
    }
}

impl SeriesNumbers {
    /// Returns the number of the series in which an event of `app` counts. A route or a value without a place becomes `(other)`, and a
    /// label whose name has none is left out.
    #[inline(always)]
    pub fn number(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour, admission: &mut Admission<'_>) -> u32 {
        match self.find(name).map(|number| (number, self.series[number as usize - 1].hour)) {
            Some((number, last)) if last == hour => number,
            Some((_, last)) if last.day() == hour.day() && name.label.is_none() => self.insert(app, name, hour),
            _ => self.admit(app, name, hour, admission),
        }
    }

    /// Returns the number of the series with this name, if its last event was in this hour.
    pub fn current(&self, name: SeriesName<'_>, hour: Hour) -> Option<u32> {
        self.find(name).filter(|number| self.series[*number as usize - 1].hour == hour)
    }

    /// Returns all numbers in the order of their keys, with 0 first.
    pub fn by_key(&self) -> Vec<u32> {
        let mut numbers: Vec<u32> = (0..=self.series.len() as u32).collect();
        numbers.sort_unstable_by_key(|number| (self.get(*number), self.region(*number)));
        numbers
    }

    /// Like [`SeriesNumbers::by_key`] for series without routes, but only those of labels with at most `values_max` values.
    ///
    /// If instances are left out that have their regions with them, all regions are. Otherwise a region would have only some of its events.
    pub fn of_small_labels(&self, values_max: usize) -> Vec<u32> {
        let name = |number: &u32| self.get(*number).1.map(|label| label.name.as_str());
        let all = self.by_key();
        let (small, large): (Vec<&[u32]>, Vec<&[u32]>) =
            all.chunk_by(|one, next| name(one) == name(next)).partition(|values| values.len() <= values_max);
        let lacks_regions = large.iter().copied().flatten().any(|number| self.region(*number).is_some());
        let is_whole = |number: &&u32| !lacks_regions || name(number) != Some(LabelName::REGION);
        small.into_iter().flatten().filter(is_whole).copied().collect()
    }

    /// Returns how many numbers there are, including 0.
    pub fn count(&self) -> usize {
        self.series.len() + 1
    }

    /// Returns the route and the label of the series with this number.
    pub fn get(&self, number: u32) -> (Option<&Route>, Option<&Label>) {
        let series = number.checked_sub(1).map(|index| &self.series[index as usize]);
        series.map_or((None, None), |series| (series.route.as_ref(), series.label.as_ref()))
    }

    /// Returns the region that shares the series with this number.
    pub fn region(&self, number: u32) -> Option<&Label> {
        self.series[number.checked_sub(1)? as usize].region.as_deref()
    }

    /// Returns a hash of the route and the label of the series with this number, which is the same in all tables.
    #[inline]
    pub fn hash(&self, number: u32) -> u64 {
        number.checked_sub(1).map_or(0, |index| self.series[index as usize].hash)
    }

    /// Like [`SeriesNumbers::get`], in the form that scans select by.
    pub fn parts(&self, number: u32) -> SeriesParts<'_> {
        let (route, label) = self.get(number);
        let region = self.region(number).map(|region| region.value.as_str().as_bytes());
        SeriesParts { region, ..SeriesParts::new(route, label) }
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
            let Series { route, label, region, .. } = &self.series[*number as usize - 1];
            route.as_ref().map(Route::as_str) == name.route.map(|route| route.name)
                && label.as_ref().map(|label| (label.name.as_str(), label.value.as_str()))
                    == name.label.map(|label| (label.name, label.value))
                && region.as_ref().map(|region| region.value.as_str()) == name.region.map(|region| region.value)
        };
        self.index.find(name.hash(), is_equal).copied()
    }

    fn admit(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour, admission: &mut Admission<'_>) -> u32 {
        // The last number is kept for the overflow of the routes.
        let has_room = self.series.len() + 1 < SERIES_NUMBER_MAX as usize;
        let route = name.route.map(|route| {
            let has_place = has_room && admission.routes.admit(app, hour.day(), *route, admission.stored_routes);
            if has_place { *route } else { RouteName::new(Route::OTHER) }
        });
        // The names `instance` and `region` always have a place, so a region never remains without its instance.
        let [label, region] = [name.label, name.region]
            .map(|label| admission.labels.admit(app, hour, *label.filter(|_| has_room)?, admission.stored_labels));
        if route.is_none() && label.is_none() {
            return 0;
        }
        self.insert(app, SeriesName { route: route.as_ref(), label: label.as_ref(), region: region.as_ref() }, hour)
    }

    fn insert(&mut self, app: &AppId, name: SeriesName<'_>, hour: Hour) -> u32 {
        // Each hour can add an entry to two runs. Within an hour, only the first series repeats the name of the app.
        let is_first = self.last_hour.replace(hour) != Some(hour);
        let entry_bytes = ENTRY_BYTES
            + name.route.map_or(0, |route| route.name.len())
            + name.label.iter().chain(&name.region).map(|label| label.name.len() + label.value.len()).sum::<usize>()
            + if is_first { app.as_str().len() } else { 0 };
        if let Some(number) = self.find(name) {
            let last = std::mem::replace(&mut self.series[number as usize - 1].hour, hour);
            self.bytes += if last == hour { 0 } else { entry_bytes };
            return number;
        }
        let route = name.route.map(|route| Route::new(route.name).expect("a checked batch has valid routes"));
        let [label, region] = [name.label, name.region].map(|label| {
            label.map(|label| Label::new(label.name, label.value).expect("a checked batch has valid labels"))
        });
        self.series.push(Series { route, label, region: region.map(Box::new), hash: name.hash(), hour });
        self.bytes += entry_bytes;
        let number = u32::try_from(self.series.len()).expect("the number of series is limited");
        self.index.insert_unique(name.hash(), number, |number| self.series[*number as usize - 1].hash);
        number
    }
}
