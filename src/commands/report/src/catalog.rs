//! Numbers the series of a run, and limits how many there are. A series is a route of an app, or the app's events without a route.
//!
//! As in a cluster, the first names get a place, and later ones count as `(other)`. A catalog only grows and a full limit stays full, so
//! an older copy gives either the same result or none.

use hashbrown::HashTable;
use hourmark_model::domain::{LABEL_VALUES_MAX, NOT_FOUND_ROUTES_MAX, Outcome, ROUTES_MAX, Route, UNMATCHED};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// Further apps count as the app `(other)`. A series takes up to a few KB on each thread.
pub const APPS_MAX: usize = 50_000;

/// The limit for the routes of all apps together.
pub const ALL_ROUTES_MAX: usize = 100_000;

/// The series, numbered from 0 in the order of their first events.
#[derive(Default)]
pub struct Catalog {
    index: HashTable<usize>,
    series: Vec<Series>,
    app_count: usize,
    route_count: usize,
    /// For each app, the number of routes that began with a 404 response. Copies do not have it.
    not_found: BTreeMap<Box<str>, usize>,
    /// The values of the label of `--group-by`.
    values: BTreeSet<Box<str>>,
}

/// Each app has a series with an empty route, which comes before its other series.
pub struct Series {
    pub app: Box<str>,
    pub route: Box<str>,
    pub number: usize,
    /// Apps are also numbered from 0.
    pub app_number: usize,
    /// The number of the app's routes. It is kept in the series with the empty route.
    route_count: usize,
}

impl Series {
    /// Returns its number and that of its app.
    pub fn numbers(&self) -> [u32; 2] {
        [self.number as u32, self.app_number as u32]
    }
}

impl Catalog {
    /// Like [`Catalog::lookup`], but leaves each 404 response for an unknown route to [`Catalog::admit_event`].
    #[inline]
    pub fn lookup_event(&self, app: &str, route: &str, outcome: Outcome) -> Option<&Series> {
        if outcome.status() == Some(404) { self.find(app, route) } else { self.lookup(app, route) }
    }

    /// Like [`Catalog::admit`], but only a few routes of an app may begin with a 404 response.
    pub fn admit_event(&mut self, app: &str, route: &str, outcome: Outcome) -> &Series {
        if outcome.status() == Some(404) && !route.is_empty() && self.find(app, route).is_none() {
            let count = self.not_found.entry(self.within_limits(app, route).0.into()).or_default();
            if *count == NOT_FOUND_ROUTES_MAX {
                return self.admit(app, UNMATCHED);
            }
            *count += 1;
        }
        self.admit(app, route)
    }

    /// Returns the series in which an event counts, or `None` if [`Catalog::admit`] has to add it.
    #[inline]
    pub fn lookup(&self, app: &str, route: &str) -> Option<&Series> {
        self.find(app, route).or_else(|| {
            let (app, route) = self.within_limits(app, route);
            self.find(app, route)
        })
    }

    /// Returns the series in which an event counts, and adds it if it is new.
    pub fn admit(&mut self, app: &str, route: &str) -> &Series {
        let number = self.lookup(app, route).map(|series| series.number).unwrap_or_else(|| {
            let (app, route) = self.within_limits(app, route);
            if !route.is_empty() && self.find(app, "").is_none() {
                self.insert(app, "");
            }
            self.insert(app, route)
        });
        &self.series[number]
    }

    /// Returns the value under which a label counts, or `None` if [`Catalog::admit_value`] has to add it.
    pub fn lookup_value<'a>(&self, value: &'a str) -> Option<&'a str> {
        if self.values.contains(value) {
            Some(value)
        } else {
            (self.values.len() == LABEL_VALUES_MAX).then_some(Route::OTHER)
        }
    }

    /// Returns the value under which a label counts, and adds it if it is new.
    pub fn admit_value<'a>(&mut self, value: &'a str) -> &'a str {
        self.lookup_value(value).unwrap_or_else(|| {
            self.values.insert(value.into());
            value
        })
    }

    /// Returns whether any event had the label of `--group-by`.
    pub fn has_values(&self) -> bool {
        !self.values.is_empty()
    }

    /// Adds the series and values that `newer` has gained since this catalog was equal to it.
    pub fn catch_up(&mut self, newer: &Catalog) {
        if self.values.len() < newer.values.len() {
            self.values.clone_from(&newer.values);
        }
        for series in &newer.series[self.series.len()..] {
            self.insert(&series.app, &series.route);
        }
    }

    /// Returns all series, in the order of their numbers.
    pub fn series(&self) -> &[Series] {
        &self.series
    }

    /// Returns whether there were more than [`APPS_MAX`] apps.
    pub fn has_too_many_apps(&self) -> bool {
        self.app_count > APPS_MAX
    }

    #[inline]
    fn find(&self, app: &str, route: &str) -> Option<&Series> {
        let is_same = |number: &usize| {
            let series = &self.series[*number];
            *series.app == *app && series.route.len() == route.len() && (route.is_empty() || *series.route == *route)
        };
        self.index.find(hash(app, route), is_same).map(|number| &self.series[*number])
    }

    /// Returns the names under which a series that is not in the catalog counts.
    fn within_limits<'a>(&self, app: &'a str, route: &'a str) -> (&'a str, &'a str) {
        match self.find(app, "") {
            None if self.app_count >= APPS_MAX => (Route::OTHER, ""),
            Some(series) if series.route_count >= ROUTES_MAX => (app, Route::OTHER),
            _ if !route.is_empty() && self.route_count >= ALL_ROUTES_MAX => (app, Route::OTHER),
            _ => (app, route),
        }
    }

    fn insert(&mut self, app: &str, route: &str) -> usize {
        let app_number = match self.find(app, "").map(|series| series.number) {
            Some(first) => {
                let added = usize::from(route != Route::OTHER);
                self.route_count += added;
                self.series[first].route_count += added;
                self.series[first].app_number
            }
            None => {
                self.app_count += 1;
                self.app_count - 1
            }
        };
        let number = self.series.len();
        self.series.push(Series { app: app.into(), route: route.into(), number, app_number, route_count: 0 });
        let series = &self.series;
        self.index.insert_unique(hash(app, route), number, |known| hash(&series[*known].app, &series[*known].route));
        number
    }
}

#[inline]
fn hash(app: &str, route: &str) -> u64 {
    let of_route = if route.is_empty() { 0 } else { xxh3_64(route.as_bytes()) };
    // Without the rotation, all series whose route is named like their app would collide.
    xxh3_64(app.as_bytes()) ^ of_route.rotate_left(17)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(catalog: &mut Catalog, app: &str, route: &str) -> String {
        let series = catalog.admit(app, route);
        format!("{} {}", series.app, series.route)
    }

    #[test]
    fn names_beyond_each_limit_count_as_other() {
        let mut catalog = Catalog::default();
        for number in 0..ALL_ROUTES_MAX {
            catalog.admit(&(number / ROUTES_MAX).to_string(), &format!("/{}", number % ROUTES_MAX));
            if number == ROUTES_MAX {
                assert_eq!(admit(&mut catalog, "0", "/new"), "0 (other)");
            }
        }
        assert_eq!(admit(&mut catalog, "99", "/999"), "99 /999");
        assert_eq!(admit(&mut catalog, "100", "/new"), "100 (other)");
        for number in 0..APPS_MAX {
            catalog.admit(&number.to_string(), "");
        }
        assert!(!catalog.has_too_many_apps());
        assert_eq!(admit(&mut catalog, "new", "/new"), "(other) ");
        assert!(catalog.has_too_many_apps());
        assert_eq!(admit(&mut catalog, "7", ""), "7 ");
    }
}
