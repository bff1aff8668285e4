//! Bounds the number of apps that have nothing but calls or losses. `apps_max` counts only apps with requests.

use super::{Intake, Shared};
use cluster_base::environment::lock;
use hourmark_model::domain::{EventTime, Hour};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// [`TOO_MANY_CALLERS`](super::TOO_MANY_CALLERS) names half of this number.
const CALLERS_MAX: usize = 20_000;

/// Few new apps send nothing but invalid events. The other names come from garbage, such as a table with shifted columns.
const LOSERS_MAX: usize = 1000;

/// The apps without requests that this node has admitted.
#[derive(Default)]
pub(super) struct HiddenApps {
    callers: Places,
    losers: Places,
}

/// The hashes of the apps that were admitted on one day. One key gets at most half of the places that the others have left.
#[derive(Default)]
struct Places {
    day: Hour,
    hashes: BTreeSet<u64>,
    /// How many of them each key has added, by its name. Requests without a key share the empty name.
    counts: BTreeMap<String, usize>,
}

impl Intake {
    /// Returns whether an app has had requests, for a writer that reads spans into its own sink.
    pub fn has_requests(&self, app: &str) -> bool {
        self.shared.has_requests(app)
    }

    /// Returns whether such a writer may keep the calls of an app. It counts as a sender without a key.
    pub fn admits_caller(&self, app: &str) -> bool {
        self.shared.has_room_for_caller(app, "")
    }

    /// Like [`Intake::admits_caller`] for the losses of an app.
    pub fn admits_loser(&self, app: &str) -> bool {
        self.shared.has_room_for_loser(app, "")
    }
}

impl Shared {
    /// Returns whether this node knows that an app has requests.
    pub(super) fn has_requests(&self, app: &str) -> bool {
        self.log.known_apps().is_some_and(|known| known.unknown([app].into_iter()).is_empty())
    }

    pub(super) fn has_room_for_caller(&self, app: &str, key: &str) -> bool {
        self.has_requests(app) || lock(&self.hidden_apps).callers.admit(app, key, self.today(), CALLERS_MAX)
    }

    pub(super) fn has_room_for_loser(&self, app: &str, key: &str) -> bool {
        self.has_requests(app) || lock(&self.hidden_apps).losers.admit(app, key, self.today(), LOSERS_MAX)
    }

    fn today(&self) -> Hour {
        EventTime(self.environment.clock.now_ms()).hour().day()
    }
}

impl Places {
    fn admit(&mut self, app: &str, key: &str, day: Hour, places: usize) -> bool {
        if day != self.day {
            *self = Places { day, ..Places::default() };
        }
        let hash = xxh3_64(app.as_bytes());
        if self.hashes.contains(&hash) {
            return true;
        }
        let count = self.counts.entry(key.to_owned()).or_default();
        if *count >= places - self.hashes.len() {
            return false;
        }
        *count += 1;
        self.hashes.insert(hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many new callers a key gets admitted.
    fn fill(callers: &mut Places, key: &str) -> usize {
        (0..CALLERS_MAX)
            .take_while(|number| callers.admit(&format!("{key}{number}"), key, Hour(0), CALLERS_MAX))
            .count()
    }

    #[test]
    fn callers_keep_their_place_and_further_ones_wait_for_the_next_day() {
        let mut callers = Places::default();
        assert_eq!(fill(&mut callers, ""), 10_000);
        assert_eq!(
            [("7", 0), ("new", 0), ("new", 24)].map(|(app, day)| callers.admit(app, "", Hour(day), CALLERS_MAX)),
            [true, false, true]
        );
    }

    #[test]
    fn a_key_leaves_room_for_the_callers_of_other_keys() {
        let mut callers = Places::default();
        assert_eq!(["a", "b", "c"].map(|key| fill(&mut callers, key)), [10_000, 5000, 2500]);
    }
}
