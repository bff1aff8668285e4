//! The key of a series: the rollups of an app or of one of its routes, by hour or by minute.
//!
//! The [suffix](super::keys) of a row is the key of its series, followed by the number of its last window (4 bytes, big endian).
//!
//! | series | key | window |
//! |---|---|---|
//! | an app's hours | 2, app, 0 | hours since the epoch |
//! | a label's hours on one UTC day | 9, first hour of the day (4, big endian), app, 0, dimension, value, 0 | hours since the epoch |
//! | the minutes of one hour | 10, hour (4, big endian), app, 0, dimension, value, 0 | minute of the hour |
//!
//! Dimension 1 is the route. Dimension 0, with an empty value, is the app as a whole. Names contain no control characters, so no key is
//! a prefix of another, and series are ordered like their rows.
//!
//! Breakdowns begin with their time, so that the rows that change together, or expire together, are neighbours.

use super::keys::{self, RowKind};
use hourmark_model::domain::{AppId, Hour, MINUTES, Route};
use std::borrow::Borrow;
use std::ops::Range;
use std::sync::Arc;

const WHOLE_APP: u8 = 0;
const ROUTE: u8 = 1;

/// The kind and the hour of a bucket.
const BUCKET_BYTES: usize = 5;

/// The number of a window in its series. Blocks have one type for both kinds of window.
pub type WindowNumber = Hour;

/// All windows of any series.
pub const ALL_WINDOWS: Range<WindowNumber> = Hour(0)..Hour(u32::MAX);

/// The key of a series. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series(Arc<[u8]>);

/// The breakdowns of all apps for one span of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bucket {
    /// The hours of routes on the UTC day that begins with this hour.
    Day(Hour),
    /// The minutes of this hour.
    Minutes(Hour),
}

impl Series {
    /// Returns the series of an app's hours.
    pub fn of_app(app: &AppId) -> Series {
        Series(keys::app_prefix(app.as_str()).into())
    }

    /// Splits the suffix of a row into its series and window; `None` if it is not the valid suffix of a rollup.
    pub fn split(suffix: &[u8]) -> Option<(Series, WindowNumber)> {
        let (key, window) = suffix.split_last_chunk::<4>()?;
        let (series, window) = (Series(key.into()), Hour(u32::from_be_bytes(*window)));
        let Some(bucket) = series.bucket() else { return keys::split_rollup(suffix).map(|_| (series, window)) };
        let names = str::from_utf8(key[BUCKET_BYTES..].strip_suffix(&[0])?).ok()?;
        let (app, label) = names.split_once('\0')?;
        let is_route = label.strip_prefix(char::from(ROUTE)).is_some_and(Route::is_valid);
        let is_valid = match bucket {
            Bucket::Day(day) => is_route && window.day() == day,
            Bucket::Minutes(_) => (is_route || label.as_bytes() == [WHOLE_APP]) && window.0 < MINUTES,
        };
        (is_valid && AppId::check(app).is_ok()).then_some((series, window))
    }

    /// Returns the suffix of the row that ends with this window.
    pub fn suffix(&self, window: WindowNumber) -> Vec<u8> {
        [&self.0[..], &window.0.to_be_bytes()].concat()
    }

    /// Returns the first suffix after all its rows.
    pub fn end(&self) -> Vec<u8> {
        [&self.0[..self.0.len() - 1], &[1]].concat()
    }

    /// Returns what the suffixes of its rows begin with.
    pub fn key(&self) -> &[u8] {
        &self.0
    }

    /// Returns its bucket; `None` for the hours of an app.
    pub fn bucket(&self) -> Option<Bucket> {
        let [kind, hour @ ..] = *self.0.first_chunk::<BUCKET_BYTES>()?;
        match keys::kind(&[kind])? {
            RowKind::LabelHours => Some(Bucket::Day(Hour(u32::from_be_bytes(hour)))),
            RowKind::Minutes => Some(Bucket::Minutes(Hour(u32::from_be_bytes(hour)))),
            _ => None,
        }
    }

    /// Returns the name of its app.
    pub fn app_name(&self) -> &str {
        self.names().0
    }

    /// Returns its app.
    pub fn app(&self) -> AppId {
        AppId::new(self.app_name()).expect("a series has a valid app")
    }

    /// Returns its route, if it has one.
    pub fn route(&self) -> Option<Route> {
        Route::new(self.names().1.strip_prefix(char::from(ROUTE))?.strip_suffix('\0')?)
    }

    /// Returns the hour that contains one of its windows.
    pub fn hour_of(&self, window: WindowNumber) -> Hour {
        if let Some(Bucket::Minutes(hour)) = self.bucket() { hour } else { window }
    }

    /// Returns whether it has the minutes of an hour before `first`.
    pub fn has_minutes_before(&self, first: Hour) -> bool {
        matches!(self.bucket(), Some(Bucket::Minutes(hour)) if hour < first)
    }

    /// Returns the app, and the rest of the key.
    fn names(&self) -> (&str, &str) {
        let names = &self.0[if self.bucket().is_some() { BUCKET_BYTES } else { 1 }..];
        str::from_utf8(names).ok().and_then(|names| names.split_once('\0')).expect("a series has valid names")
    }
}

impl Borrow<[u8]> for Series {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl Bucket {
    /// Returns what the keys of its series begin with.
    pub fn prefix(self) -> [u8; BUCKET_BYTES] {
        let (kind, hour) = match self {
            Bucket::Day(day) => (RowKind::LabelHours, day),
            Bucket::Minutes(hour) => (RowKind::Minutes, hour),
        };
        let [a, b, c, d] = hour.0.to_be_bytes();
        [kind as u8, a, b, c, d]
    }

    /// Returns what the keys of an app's series in it begin with.
    pub fn app_prefix(self, app: &AppId) -> Vec<u8> {
        [&self.prefix(), app.as_str().as_bytes(), &[0]].concat()
    }

    /// Returns what the keys of an app's routes in it begin with.
    pub fn routes_prefix(self, app: &AppId) -> Vec<u8> {
        [&self.prefix(), app.as_str().as_bytes(), &[0, ROUTE]].concat()
    }

    /// Returns the series of a route in it, or, for minutes, of the app as a whole.
    pub fn series(self, app: &AppId, route: Option<&Route>) -> Series {
        assert!(route.is_some() || matches!(self, Bucket::Minutes(_)), "the hours of an app are in no bucket");
        let (dimension, value) = route.map_or((WHOLE_APP, ""), |route| (ROUTE, route.as_str()));
        Series([&self.prefix(), app.as_str().as_bytes(), &[0, dimension], value.as_bytes(), &[0]].concat().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn series_are_ordered_like_their_rows_and_split_into_what_they_were_made_of() {
        let apps = ["a", "a b", "ab"].map(|name| AppId::new(name).unwrap());
        let routes = ["/", "/ x", "/x", "GET /"].map(Route::new);
        let mut all: Vec<_> = apps.iter().map(|app| (Series::of_app(app), app, None, Hour(50))).collect();
        for (bucket, window) in
            [(Bucket::Day(Hour(48)), 50), (Bucket::Minutes(Hour(50)), 59), (Bucket::Minutes(Hour(256)), 0)]
        {
            for app in &apps {
                let whole = matches!(bucket, Bucket::Minutes(_)).then_some(None);
                for route in whole.into_iter().chain(routes.clone()) {
                    all.push((bucket.series(app, route.as_ref()), app, route, Hour(window)));
                }
            }
        }
        for (series, app, route, window) in &all {
            assert_eq!(Series::split(&series.suffix(*window)), Some((series.clone(), *window)));
            assert_eq!((&series.app(), &series.route()), (*app, route));
            assert!(series.suffix(Hour(u32::MAX)) < series.end());
        }
        assert!(all.is_sorted_by(|one, next| one.0 < next.0 && one.0.end() <= next.0.suffix(Hour(0))));
    }

    #[test]
    fn a_window_outside_its_bucket_is_not_a_row() {
        let (app, route) = (AppId::new("a").unwrap(), Route::new("/"));
        assert_eq!(Series::split(&Bucket::Day(Hour(24)).series(&app, route.as_ref()).suffix(Hour(48))), None);
        assert_eq!(Series::split(&Bucket::Minutes(Hour(24)).series(&app, None).suffix(Hour(60))), None);
    }

    proptest! {
        #[test]
        fn any_bytes_are_split_without_panic(kind in 0u8..12, bytes in prop::collection::vec(0u8..40, 0..16)) {
            if let Some((series, _)) = Series::split(&[&[kind], &bytes[..]].concat()) {
                let _ = (series.app(), series.route());
            }
        }
    }
}
