//! How long hours are kept, and which have expired.

use super::{EventTime, Hour};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// For how many hours after its end an hour is kept, by prefix of apps; `None` is for ever. The longest prefix that fits an app
/// decides, the empty one fits all, and an app that none fits is kept for ever.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention(pub BTreeMap<String, Option<u32>>);

/// A retention at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
    /// The revision of the cluster's settings that has this retention.
    pub revision: u64,
    /// How long hours are kept.
    pub retention: Retention,
    /// The running hour.
    pub now: Hour,
}

impl Retention {
    /// The shortest time that any hours are kept; `None` if all are kept for ever.
    pub fn shortest(&self) -> Option<u32> {
        self.0.values().flatten().min().copied()
    }
}

impl Expiry {
    /// The first hour of an app that is kept.
    pub fn horizon(&self, app: &[u8]) -> Hour {
        // Of two prefixes of one name, the longer comes later in the order.
        let rule = self.retention.0.iter().rfind(|(prefix, _)| app.starts_with(prefix.as_bytes()));
        self.horizon_for(rule.and_then(|(_, hours)| *hours))
    }

    /// From this time on, events of all apps are kept.
    pub fn all_kept_from(&self) -> EventTime {
        self.horizon_for(self.retention.shortest()).start()
    }

    /// Returns the first hour that any app keeps.
    pub fn none_kept_before(&self) -> Hour {
        let horizons = self.retention.0.values().map(|kept| self.horizon_for(*kept));
        // The empty name stands for the apps that match no prefix.
        horizons.fold(self.horizon(b""), Hour::min)
    }

    fn horizon_for(&self, kept: Option<u32>) -> Hour {
        Hour(kept.map_or(0, |kept| self.now.0.saturating_sub(kept)))
    }

    /// Whether it may take the place of `last`: a node that does not know the newest settings yet must not erase by older ones.
    pub fn may_follow(&self, last: &Expiry) -> bool {
        self.revision >= last.revision
    }

    /// Whether it is time for it to take the place of `last`. Clocks may disagree about the hour for a moment, but one that was
    /// further ahead was wrong, and would have new events expire.
    pub fn is_due_after(&self, last: &Expiry) -> bool {
        let has_moved = self.now > last.now || last.now.0 - self.now.0 > 1;
        self.revision > last.revision || (self.may_follow(last) && has_moved && self.retention.shortest().is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expiry(revision: u64, now: u32) -> Expiry {
        let rules = [("", Some(10)), ("a", None), ("ab", Some(1)), ("b", Some(500))];
        let retention = Retention(rules.map(|(prefix, hours)| (prefix.to_owned(), hours)).into());
        Expiry { revision, retention, now: Hour(now) }
    }

    #[test]
    fn the_longest_prefix_decides() {
        let horizons = ["x", "a", "ac", "abc", "b"].map(|app| expiry(1, 100).horizon(app.as_bytes()).0);
        assert_eq!(horizons, [90, 0, 0, 99, 0]);
        assert_eq!(expiry(1, 100).all_kept_from(), Hour(99).start());
    }

    #[test]
    fn is_due_with_new_settings_a_new_hour_or_a_corrected_clock() {
        let is_due = |(revision, now)| expiry(revision, now).is_due_after(&expiry(2, 100));
        assert_eq!([(3, 100), (2, 101), (2, 98)].map(is_due), [true; 3]);
        assert_eq!([(2, 100), (2, 99), (1, 200)].map(is_due), [false; 3]);
    }
}
