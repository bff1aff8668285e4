//! Caches decoded rollups of hours that were requested before.
//!
//! A cached rollup is never assumed to be current. Each query tells the leader which versions are cached here, and a cached
//! rollup is used only if the leader confirms its version. So no response is ever stale. What the cache saves is sending and
//! decoding the rollup.

use crate::state::{HourRow, Version};
use cluster_base::environment::lock;
use hourmark_metrics::QueryMetrics;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::StoredRollup;
use hourmark_scan::HourSelection;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// A cache of bounded size. The least recently used entry is evicted first.
pub struct RollupCache {
    entries: Mutex<Entries>,
    bytes_max: usize,
    metrics: QueryMetrics,
}

#[derive(Default)]
struct Entries {
    by_hour: BTreeMap<(AppId, Hour), Entry>,
    /// The same entries by their `used`: the least recently used one comes first.
    by_use: BTreeMap<u64, (AppId, Hour)>,
    /// How many uses there were, of all entries.
    uses: u64,
    bytes: usize,
}

struct Entry {
    version: Version,
    stored: Arc<StoredRollup>,
    /// The value of `uses` when it was last used.
    used: u64,
    bytes: usize,
}

/// Bytes of an entry besides its rollup and the app's name: its share of the nodes of two trees.
const ENTRY_BYTES: usize = 200;

impl RollupCache {
    /// An empty cache of at most about `bytes_max` bytes. With zero it caches nothing.
    pub fn new(bytes_max: usize, metrics: QueryMetrics) -> RollupCache {
        RollupCache { entries: Mutex::default(), bytes_max, metrics }
    }

    /// The cached rollups among the selected hours, oldest first.
    pub fn rows(&self, selection: &HourSelection) -> Vec<HourRow> {
        let HourSelection { app, hours, hours_max } = selection;
        if hours.is_empty() {
            return Vec::new();
        }
        let entries = self.lock();
        let range = entries.by_hour.range((app.clone(), hours.start)..(app.clone(), hours.end));
        let row = |((_, hour), entry): (&(AppId, Hour), &Entry)| HourRow {
            hour: *hour,
            version: entry.version,
            stored: Arc::clone(&entry.stored),
        };
        range.take(*hours_max).map(row).collect()
    }

    /// Counts a cached rollup as used, because the leader has confirmed its version.
    pub fn hit(&self, app: &AppId, hour: Hour) {
        self.metrics.cache_hits.inc();
        let mut guard = self.lock();
        let entries = &mut *guard;
        if let Some(entry) = entries.by_hour.get_mut(&(app.clone(), hour)) {
            entries.uses += 1;
            let key = entries.by_use.remove(&entry.used).expect("each entry is in both maps");
            entry.used = entries.uses;
            entries.by_use.insert(entries.uses, key);
        }
    }

    /// Caches the current version of an hour, which was not cached.
    pub fn put(&self, app: &AppId, hour: Hour, version: Version, stored: Arc<StoredRollup>) {
        self.metrics.cache_misses.inc();
        let bytes = stored.rollup.memory_bytes() + app.as_str().len() + ENTRY_BYTES;
        let mut guard = self.lock();
        let entries = &mut *guard;
        let key = (app.clone(), hour);
        entries.remove(&key);
        if bytes <= self.bytes_max {
            while entries.bytes + bytes > self.bytes_max {
                let (_, oldest) = entries.by_use.first_key_value().expect("there are bytes, so there is an entry");
                entries.remove(&oldest.clone());
            }
            entries.uses += 1;
            entries.by_use.insert(entries.uses, key.clone());
            entries.by_hour.insert(key, Entry { version, stored, used: entries.uses, bytes });
            entries.bytes += bytes;
        }
        self.metrics.cache_bytes.set(entries.bytes as u64);
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        lock(&self.entries)
    }
}

impl Entries {
    fn remove(&mut self, key: &(AppId, Hour)) {
        if let Some(entry) = self.by_hour.remove(key) {
            self.by_use.remove(&entry.used);
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::HourState;
    use hourmark_metrics::Metrics;
    use hourmark_model::domain::Rollup;
    use std::ops::Range;

    fn version(revision: u64) -> Version {
        Version { revision, count: 1, late: 0, state: HourState::Open }
    }

    fn select(app: &AppId, hours: Range<u32>, hours_max: usize) -> HourSelection {
        HourSelection { app: app.clone(), hours: Hour(hours.start)..Hour(hours.end), hours_max }
    }

    fn hours(cache: &RollupCache, app: &AppId) -> Vec<u32> {
        cache.rows(&select(app, 0..u32::MAX, 100)).into_iter().map(|row| row.hour.0).collect()
    }

    #[test]
    fn the_least_recently_used_rollup_is_evicted_first() {
        let (app, metrics) = (AppId::new("a").unwrap(), Metrics::new());
        let entry_bytes = Rollup::default().memory_bytes() + 1 + ENTRY_BYTES;
        let cache = RollupCache::new(3 * entry_bytes, metrics.query.clone());
        for hour in 0..3 {
            cache.put(&app, Hour(hour), version(1), Arc::default());
        }
        cache.hit(&app, Hour(0));
        cache.put(&app, Hour(3), version(1), Arc::default());
        assert_eq!(hours(&cache, &app), [0, 2, 3]);
        assert_eq!(metrics.query.cache_bytes.get(), 3 * entry_bytes as u64);
        assert_eq!((metrics.query.cache_hits.get(), metrics.query.cache_misses.get()), (1, 4));
    }

    #[test]
    fn a_new_version_replaces_the_old_one() {
        let (app, metrics) = (AppId::new("a").unwrap(), Metrics::new());
        let cache = RollupCache::new(1 << 20, metrics.query.clone());
        cache.put(&app, Hour(1), version(1), Arc::default());
        let bytes = metrics.query.cache_bytes.get();
        cache.put(&app, Hour(1), version(2), Arc::default());
        let rows = cache.rows(&select(&app, 0..2, 10));
        assert_eq!((rows.len(), rows[0].version), (1, version(2)));
        assert_eq!(metrics.query.cache_bytes.get(), bytes);
    }

    #[test]
    fn a_range_is_of_one_app_and_bounded() {
        let (one, other) = (AppId::new("a").unwrap(), AppId::new("b").unwrap());
        let cache = RollupCache::new(1 << 20, Metrics::new().query);
        for hour in 0..5 {
            cache.put(&one, Hour(hour), version(1), Arc::default());
            cache.put(&other, Hour(hour), version(1), Arc::default());
        }
        let rows = cache.rows(&select(&one, 1..5, 2));
        assert_eq!(rows.iter().map(|row| row.hour.0).collect::<Vec<_>>(), [1, 2]);
        assert!(cache.rows(&select(&one, 3..3, 2)).is_empty());
    }

    #[test]
    fn a_cache_of_zero_bytes_caches_nothing() {
        let app = AppId::new("a").unwrap();
        let cache = RollupCache::new(0, Metrics::new().query);
        cache.put(&app, Hour(1), version(1), Arc::default());
        assert!(hours(&cache, &app).is_empty());
    }
}
