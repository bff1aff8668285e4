//! Up to which weight the sampling rate that a span records is trusted.
//!
//! Samplers pass the caller's `tracestate` on, so any caller can choose the rate of a span that has a parent. A *root*, a span without a
//! parent, has no caller. Its rate is that of the sender's own sampler, and the services behind it record the same one. A root therefore
//! *vouches* for all spans up to its weight.
//!
//! A key for some apps can give these apps any weight anyway. For other apps, its roots vouch only for the usual rates.

use super::Hour;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A root vouches for two such periods, and is stored again after the first. Steady sampling thus changes the settings once a week.
const PERIOD_HOURS: u32 = 7 * 24;

/// Up to this weight, every key vouches for all apps, because the services of one trace often have different keys. It covers 1% sampling.
const SHARED_WEIGHT_MAX: u32 = 128;

/// Bounds the size of the settings. One key can take at most 288 places: nine limits for each of its 32 patterns.
const SCOPED_LIMITS_MAX: usize = 1000;

const ALL_APPS: &str = "*";

/// A weight, rounded up to a power of two. There are only 16, so an adaptive sampler does not keep changing the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WeightLimit(u32);

/// The hour in which each limit ends, by the name of an app or by a prefix that is followed by `*`. It is stored with postcard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedWeights(BTreeMap<(String, WeightLimit), Hour>);

impl WeightLimit {
    /// Returns the lowest limit for a span that stands for so many requests.
    pub fn of(requests: f64) -> WeightLimit {
        // The cast saturates at the highest weight.
        WeightLimit(u32::from(requests.ceil() as u16).next_power_of_two())
    }
}

impl TrustedWeights {
    /// Returns whether no root has vouched for anything.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the highest limit of an app. Only [`TrustedWeights::merged`] removes the limits that have ended.
    pub fn limit(&self, app: &str) -> Option<WeightLimit> {
        let has_app = |apps: &str| apps.strip_suffix('*').map_or(apps == app, |prefix| app.starts_with(prefix));
        self.0.keys().filter(|(apps, _)| has_app(apps)).map(|(_, limit)| *limit).max()
    }

    /// Notes a root, and returns whether that has changed anything. `scope` has the patterns of its key, if that is only for some apps.
    pub fn vouch(&mut self, limit: WeightLimit, scope: Option<Vec<String>>, now: Hour) -> bool {
        let patterns = scope.filter(|_| limit.0 > SHARED_WEIGHT_MAX).unwrap_or_else(|| vec![ALL_APPS.to_owned()]);
        let mut has_changed = false;
        for apps in patterns {
            let has_room = apps == ALL_APPS || self.0.len() < SCOPED_LIMITS_MAX;
            let key = (apps, limit);
            if self.0.get(&key).map_or(has_room, |end| end.0 <= now.0 + PERIOD_HOURS) {
                self.0.insert(key, Hour(now.0 + 2 * PERIOD_HOURS));
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns the limits of both that have not ended.
    pub fn merged(&self, other: &TrustedWeights, now: Hour) -> TrustedWeights {
        let mut merged = BTreeMap::new();
        for (key, end) in self.0.iter().chain(&other.0).filter(|(_, end)| **end > now) {
            let latest = merged.entry(key.clone()).or_insert(*end);
            *latest = (*latest).max(*end);
        }
        TrustedWeights(merged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u32) -> Hour {
        Hour(500_000 + 24 * number)
    }

    #[test]
    fn a_limit_is_the_next_power_of_two() {
        let limits = [1.1, 2.0, 9.999, 10.001, 100.0, 1e17].map(|requests| WeightLimit::of(requests).0);
        assert_eq!(limits, [2, 2, 16, 16, 128, 65_536]);
    }

    #[test]
    fn steady_sampling_changes_them_once_a_week_and_an_earlier_rate_ends() {
        let mut trusted = TrustedWeights::default();
        let mut changes = Vec::new();
        for number in 0..30 {
            trusted = trusted.merged(&TrustedWeights::default(), day(number));
            let requests = if number < 10 { 100.0 } else { 10.0 };
            if trusted.vouch(WeightLimit::of(requests), None, day(number)) {
                changes.push(number);
            }
            assert_eq!(trusted.limit("cart"), Some(WeightLimit(if number < 21 { 128 } else { 16 })), "{number}");
        }
        assert_eq!(changes, [0, 7, 10, 17, 24]);
        assert!(trusted.merged(&trusted, day(38)).is_empty());
    }

    #[test]
    fn merging_keeps_the_later_end() {
        let [early, late] = [0, 7].map(|number| {
            let mut trusted = TrustedWeights::default();
            trusted.vouch(WeightLimit(16), None, day(number));
            trusted
        });
        assert_eq!(early.merged(&late, day(7)), late);
        assert_eq!(late.merged(&early, day(7)), late);
    }

    #[test]
    fn a_key_for_some_apps_vouches_for_others_only_at_usual_rates() {
        let mut trusted = TrustedWeights::default();
        for requests in [100.0, 1000.0] {
            trusted.vouch(WeightLimit::of(requests), Some(vec!["mail".to_owned(), "shop-*".to_owned()]), day(0));
        }
        let limits = ["shop-cart", "mail", "mailer", "bank"].map(|app| trusted.limit(app).unwrap().0);
        assert_eq!(limits, [1024, 1024, 128, 128]);
    }

    #[test]
    fn keys_for_some_apps_cannot_take_the_places_for_all_apps() {
        let mut trusted = TrustedWeights::default();
        let apps = (0..=SCOPED_LIMITS_MAX).map(|number| number.to_string()).collect();
        trusted.vouch(WeightLimit(1024), Some(apps), day(0));
        assert_eq!(trusted.0.len(), SCOPED_LIMITS_MAX);
        assert!(trusted.vouch(WeightLimit(512), None, day(0)));
        assert_eq!(trusted.limit(&SCOPED_LIMITS_MAX.to_string()), Some(WeightLimit(512)));
    }
}
