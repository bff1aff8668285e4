//! Bounds the routes of an app. Pure.
//!
//! An app has at most [`ROUTES_MAX`] routes on a UTC day and the day before it. A route with events on either day keeps its place, so a
//! scanner cannot displace it, and places become free again after a day without events. Only [`NOT_FOUND_ROUTES_MAX`] places go to
//! routes that begin with a 404 response, so a scanner cannot keep new routes out either.
//!
//! Only the leader decides this, in log order, and its checkpoints carry the result. What it remembers is a cache of the stored rows and
//! the open tables, so a new leader continues where the old one has stopped.

use hourmark_model::domain::{AppId, Hour, NOT_FOUND_ROUTES_MAX, ROUTES_MAX, Route, UNMATCHED, is_companion};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The cache is emptied when it has this many routes, which take about 8 MB.
const CACHED_MAX: usize = 1 << 20;
/// An entry of the cache takes as much memory as this many routes.
const DAY_ROUTES: usize = 16;

/// Returns the stored routes of an app on the UTC day that begins with an hour.
pub type StoredRoutes<'a> = dyn Fn(&AppId, Hour) -> Vec<Route> + 'a;

/// The name of a route with its hash, which is computed once for each batch.
#[derive(Debug, Clone, Copy)]
pub struct RouteName<'a> {
    pub name: &'a str,
    pub hash: u64,
}

/// Which routes have a place, for the apps and days that had events lately.
#[derive(Debug, Default)]
pub struct RoutePlaces {
    days: BTreeMap<(AppId, Hour), Day>,
    /// The number of the table that is being filled.
    table: u64,
    cached: usize,
}

#[derive(Debug)]
struct Day {
    /// The hashes of the names, ascending. A collision merely lets one more route in.
    routes: Vec<u64>,
    /// How many of them were read from the store, which does not say how they began.
    loaded: usize,
    /// How many of the others began with a 404 response.
    not_found: usize,
    /// At least so many places are taken on this day and the day before. It saves counting again for each URL of a scanner.
    taken_min: usize,
    /// The last table that has used it.
    table: u64,
}

impl<'a> RouteName<'a> {
    /// `name` must be valid.
    pub fn new(name: &'a str) -> RouteName<'a> {
        RouteName { name, hash: xxh3_64(name.as_bytes()) }
    }
}

impl RoutePlaces {
    /// Returns whether a route has a place on this day, and gives it one if there is room.
    pub fn admit(&mut self, app: &AppId, day: Hour, route: RouteName<'_>, stored: &StoredRoutes<'_>) -> bool {
        if route.name == Route::OTHER {
            return true;
        }
        let today = self.day(app, day, stored);
        let Err(place) = today.routes.binary_search(&route.hash) else { return true };
        // Only events out of order can fill a day with established routes.
        if today.routes.len() >= ROUTES_MAX {
            return false;
        }
        let day_before = day_before(day);
        if self.day(app, day_before, stored).routes.binary_search(&route.hash).is_err() {
            let [today, before] = [day, day_before].map(|day| &self.days[&(app.clone(), day)]);
            let new_today = || today.routes.iter().filter(|hash| before.routes.binary_search(hash).is_err()).count();
            let places = if is_companion(app.as_str()) { places_for(route.name) } else { ROUTES_MAX };
            let may_be_full = before.routes.len() + today.routes.len() >= places;
            if today.taken_min >= places || (may_be_full && before.routes.len() + new_today() >= places) {
                self.day(app, day, stored).taken_min = today.taken_min.max(places);
                return false;
            }
        }
        self.day(app, day, stored).routes.insert(place, route.hash);
        self.cached += 1;
        true
    }

    /// Returns the name under which a 404 response counts: its route if that has a place or may get one, and otherwise [`UNMATCHED`].
    pub fn name_of_not_found<'r>(
        &mut self,
        app: &AppId,
        day: Hour,
        route: RouteName<'r>,
        stored: &StoredRoutes<'_>,
    ) -> RouteName<'r> {
        let mut loaded = 0;
        let mut not_found = 0;
        for day in [day, day_before(day)] {
            let day = self.day(app, day, stored);
            if day.routes.binary_search(&route.hash).is_ok() {
                return route;
            }
            loaded = day.loaded.max(loaded);
            not_found += day.not_found;
        }
        // Without the second limit, each change of the leader would admit as many again.
        if not_found >= NOT_FOUND_ROUTES_MAX || loaded + not_found >= ROUTES_MAX / 2 {
            return RouteName::new(UNMATCHED);
        }
        self.day(app, day, stored).not_found += 1;
        route
    }

    /// Notes that a new table begins.
    pub fn begin_table(&mut self) {
        self.table += 1;
    }

    /// Forgets the days that the current table has not used, if they take too much memory or `is_stale`. All earlier tables must be
    /// stored.
    pub fn trim(&mut self, is_stale: bool) {
        if is_stale || self.cached > CACHED_MAX {
            self.days.retain(|_, day| day.table == self.table);
            self.cached = self.days.values().map(|day| DAY_ROUTES + day.routes.len()).sum();
        }
    }

    fn day(&mut self, app: &AppId, day: Hour, stored: &StoredRoutes<'_>) -> &mut Day {
        let found = self.days.entry((app.clone(), day)).or_insert_with(|| {
            let stored = stored(app, day);
            let names = stored.iter().map(Route::as_str).filter(|name| *name != Route::OTHER);
            let mut routes: Vec<_> = names.map(|name| RouteName::new(name).hash).collect();
            routes.sort_unstable();
            self.cached += DAY_ROUTES + routes.len();
            Day { loaded: routes.len(), routes, not_found: 0, taken_min: 0, table: 0 }
        });
        found.table = self.table;
        found
    }
}

/// Returns how many places of a companion may be taken for a new target to get one.
///
/// A crawler calls any number of public hosts, and the host names of pods change. Both must leave room for databases, queues and services.
fn places_for(target: &str) -> usize {
    let host = target.split(':').next().unwrap_or_default();
    let is_internal = || [".local", ".internal", ".svc"].iter().any(|suffix| host.ends_with(suffix));
    // Hosts are in lower case.
    if target.contains(|letter: char| letter == ' ' || letter.is_ascii_uppercase()) || !target.contains(['.', ':', '-'])
    {
        ROUTES_MAX
    } else if host.contains('.') && !is_internal() {
        ROUTES_MAX / 2
    } else {
        ROUTES_MAX * 3 / 4
    }
}

fn day_before(day: Hour) -> Hour {
    Hour(day.0.checked_sub(24).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::collections::BTreeSet;

    /// Admits routes, and stores the admitted ones as checkpoints would.
    #[derive(Default)]
    struct App {
        places: RoutePlaces,
        stored: RefCell<BTreeSet<(Hour, Route)>>,
    }

    impl App {
        /// Returns how many of the routes `name0` to `name{count}` get a place.
        fn admit(&mut self, day: u32, name: &str, count: usize) -> usize {
            let (app, day) = (AppId::new("shop").unwrap(), Hour(24 * day));
            let stored = |_: &AppId, day| -> Vec<_> {
                self.stored.borrow().iter().filter(|found| found.0 == day).map(|found| found.1.clone()).collect()
            };
            let names = (0..count).map(|number| format!("{name}{number}"));
            let admitted: Vec<_> =
                names.filter(|name| self.places.admit(&app, day, RouteName::new(name), &stored)).collect();
            self.stored.borrow_mut().extend(admitted.iter().map(|name| (day, Route::new(name).unwrap())));
            self.stored.borrow_mut().extend((admitted.len() < count).then(|| (day, Route::other())));
            admitted.len()
        }
    }

    #[test]
    fn a_scanner_displaces_no_established_route_with_or_without_a_new_leader() {
        for has_new_leaders in [false, true] {
            let mut app = App::default();
            let mut admit = |day, name: &str, count| {
                if has_new_leaders {
                    app.places = RoutePlaces::default();
                }
                app.admit(day, name, count)
            };
            assert_eq!(admit(1, "/real", 20), 20);
            for day in 2..6 {
                // The scanner comes first, with new URLs and with those of the day before.
                let scanned = admit(day, &format!("/scan-{day}-"), 2000) + admit(day, "/scan-2-", 2000);
                assert!(scanned >= ROUTES_MAX - 20, "{scanned}");
                assert_eq!((admit(day, "/real", 20), admit(day, "/new", 1)), (20, 0));
            }
            // After a day without the scanner, its places are free.
            assert_eq!((admit(6, "/real", 20), admit(7, "/new", 500)), (20, 500));
        }
    }

    #[test]
    fn days_in_any_order_stay_within_the_limit() {
        let mut app = App::default();
        assert_eq!(app.admit(2, "/later", 2000), ROUTES_MAX);
        assert_eq!(app.admit(1, "/earlier", 2000), ROUTES_MAX);
        assert_eq!(app.admit(2, "/earlier", 2000), 0);
    }

    #[test]
    fn erased_routes_free_their_places() {
        let mut app = App::default();
        assert_eq!(app.admit(1, "/scan", 2000), ROUTES_MAX);
        app.stored.borrow_mut().clear();
        app.places.begin_table();
        app.places.trim(true);
        assert_eq!(app.admit(1, "/real", 20), 20);
    }

    #[test]
    fn paths_that_are_not_found_leave_room_for_real_routes_however_often_the_leader_changes() {
        let mut app = App::default();
        let (id, day) = (AppId::new("shop").unwrap(), Hour(24));
        for leader in 0..12 {
            app.places = RoutePlaces::default();
            let routes: Vec<_> = app.stored.borrow().iter().map(|(_, route)| route.clone()).collect();
            let stored = |_: &AppId, wanted| if wanted == day { routes.clone() } else { Vec::new() };
            for path in (0..ROUTES_MAX).map(|number| format!("/probe/{leader}/{number}")) {
                let route = app.places.name_of_not_found(&id, day, RouteName::new(&path), &stored);
                assert!(app.places.admit(&id, day, route, &stored));
                app.stored.borrow_mut().insert((day, Route::new(route.name).unwrap()));
            }
            assert!(app.stored.borrow().len() <= (leader + 1) * NOT_FOUND_ROUTES_MAX + 1);
        }
        assert_eq!(app.admit(1, "/real", ROUTES_MAX), ROUTES_MAX / 2);
        let known = app.places.name_of_not_found(&id, day, RouteName::new("/real0"), &|_, _| Vec::new());
        assert_eq!(known.name, "/real0");
    }
}
