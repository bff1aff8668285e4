//! Decides which requests of a scrape are new. Pure.
//!
//! Subtracting the preceding sample of each series is not enough: a new series, such as that of the first error, has none, and a restart
//! can hide behind higher counts. So these rules pair whole *scrapes* of a *target*, which is the label set of an `up` series.
//!
//! The result for a scrape depends only on that scrape and on earlier ones, and so not on where a range begins or ends. When in doubt, the
//! rules skip requests and say so, because counting the lifetime of a process again is far worse than losing an interval.

use crate::histogram::Histogram;
use crate::labels::Labels;
use cluster_base::planted;
use hourmark_model::domain::{MS_PER_HOUR, MS_PER_MINUTE};
use std::collections::BTreeMap;

/// A scrape has the time at which it began, and becomes visible when it has ended. Its default timeout is 10 seconds.
const SETTLE_MS: u64 = 15_000;

/// How long a target without a new scrape holds the source back.
const HOLD_MS_MAX: u64 = 2 * MS_PER_MINUTE;

/// A scrape masks the other targets of its process for this many intervals, but no longer than [`MASK_MS_MAX`].
const MASK_INTERVALS: u64 = 3;
pub const MASK_MS_MAX: u64 = 2 * MS_PER_MINUTE;

/// The first scrape of a process counts up to this age.
const YOUNG_MS_MAX: u64 = 5 * MS_PER_MINUTE;

/// A start time shifts by up to this much when a clock is adjusted.
const START_JITTER_MS: u64 = 1000;

/// How far back the previous scrape is searched: Prometheus's default retention.
pub const SCRAPE_GAP_MS_MAX: u64 = 15 * 24 * MS_PER_HOUR;

/// A scrape this long before the start of a young process is not its previous one. That spares each new process the long search.
const RESTART_GAP_MS_MAX: u64 = 30 * MS_PER_MINUTE;

/// How far back a series is searched that the previous scrape lacks.
pub const SERIES_GAP_MS_MAX: u64 = MS_PER_HOUR;

/// So many requests of a scrape count without proof that they are new. Rare series, such as those of errors, depend on that.
const UNPROVEN_MAX: u64 = 100;

/// The labels by which the two servers of a highly available pair differ.
const REPLICA_LABELS: [&str; 3] = ["replica", "prometheus_replica", "__replica__"];

/// A successful scrape. Scrapes are ordered by time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scrape {
    pub time_ms: u64,
    pub target: Labels,
    /// When the process began, if it says so.
    pub start_ms: Option<u64>,
}

/// A scrape that counts, and the one before it that has counted for the same process or target.
#[derive(Debug, Clone)]
pub struct Pair {
    pub previous: Option<Scrape>,
    pub scrape: Scrape,
}

/// Identifies a histogram within its target.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey {
    /// The place of its name among the metrics that the source reads.
    pub metric: usize,
    pub labels: Labels,
}

/// The cumulative histograms of one scrape.
pub type Histograms<'a> = BTreeMap<&'a SeriesKey, &'a Histogram>;

/// A pair with the histograms of its scrapes.
pub struct Step<'a> {
    pub pair: &'a Pair,
    pub old: Histograms<'a>,
    pub new: Histograms<'a>,
}

/// The requests of one series from `begin_ms` to its scrape.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    pub series: SeriesKey,
    pub begin_ms: u64,
    pub requests: Histogram,
    /// Why they are skipped. Some of them may have counted before.
    pub doubt: Option<Doubt>,
}

/// Why a sample is only a baseline for the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("their process had served them before its first scrape, and was old or had no process_start_time_seconds")]
    FirstScrape,
    #[error("their series were renamed, or were not scraped before")]
    NewSeries,
    #[error("their series has fallen without a restart, as when several workers answer at one address")]
    Fallen,
}

/// Returns the time before which all scrapes are visible, given the newest scrape of each target; `None` without targets.
///
/// The node's clock must not decide, because a server can be behind, or can receive its samples late.
pub fn complete_until(newest_ms: &[u64]) -> Option<u64> {
    let latest_ms = *newest_ms.iter().max()?;
    if planted::has("reads-to-the-present") {
        return Some(latest_ms);
    }
    let oldest_ms = newest_ms.iter().filter(|time_ms| **time_ms + HOLD_MS_MAX >= latest_ms).min()?;
    Some(oldest_ms.saturating_sub(SETTLE_MS))
}

/// Pairs the ascending scrapes that have one `instance`. Of several targets of one process, the first by its labels masks the others.
pub fn pair(scrapes: &[Scrape]) -> Vec<Pair> {
    // The newest scrape of each target, and until when it masks.
    let mut newest: BTreeMap<&Labels, (&Scrape, u64)> = BTreeMap::new();
    let mut newest_counted: BTreeMap<&Labels, &Scrape> = BTreeMap::new();
    let mut pairs = Vec::new();
    for scrape in scrapes {
        let masks = |(other, until_ms): &(&Scrape, u64)| {
            scrape.time_ms <= *until_ms && other.target < scrape.target && other.belongs_with(scrape)
        };
        let is_masked = newest.values().any(masks);
        let last = newest.get(&scrape.target).map(|(last, _)| *last);
        let interval_ms = last.map_or(MASK_MS_MAX, |last| scrape.time_ms - last.time_ms);
        newest.insert(&scrape.target, (scrape, scrape.time_ms + (MASK_INTERVALS * interval_ms).min(MASK_MS_MAX)));
        if !is_masked {
            // After a restart, a target that was masked can scrape first. The old process has then counted under another target.
            let is_related =
                |other: &&Scrape| other.belongs_with(scrape) || last.is_some_and(|last| other.belongs_with(last));
            let earliest_ms = scrape.recent_start_ms().unwrap_or(0).saturating_sub(RESTART_GAP_MS_MAX);
            let previous =
                newest_counted.values().copied().filter(is_related).max().filter(|other| other.time_ms >= earliest_ms);
            pairs.push(Pair { previous: previous.cloned(), scrape: scrape.clone() });
            newest_counted.insert(&scrape.target, scrape);
        }
    }
    pairs
}

impl Scrape {
    /// Returns whether it comes from the same process as another scrape of its target, as far as their start times tell.
    pub fn has_start_of(&self, other: &Scrape) -> bool {
        self.start_ms.unwrap_or(0).abs_diff(other.start_ms.unwrap_or(0)) <= START_JITTER_MS
    }

    /// Returns when its process began, if that was recently.
    fn recent_start_ms(&self) -> Option<u64> {
        self.start_ms.filter(|start_ms| self.time_ms <= start_ms + YOUNG_MS_MAX)
    }

    /// The scrapes of one target also belong together across a restart.
    fn belongs_with(&self, other: &Scrape) -> bool {
        let is_own = |(name, _): &(&str, &str)| !REPLICA_LABELS.contains(name);
        (self.start_ms.is_some() && self.has_start_of(other))
            || self.target.pairs().filter(is_own).eq(other.target.pairs().filter(is_own))
    }
}

impl Pair {
    /// Returns whether scrapes before `known_from_ms` could not change it. Whether a scrape is masked depends on those before it.
    pub fn is_certain(&self, known_from_ms: u64) -> bool {
        let earliest_ms = self.scrape.recent_start_ms().map(|start_ms| start_ms.saturating_sub(RESTART_GAP_MS_MAX));
        let first_ms = self.previous.as_ref().map(|previous| previous.time_ms).or(earliest_ms);
        first_ms.is_some_and(|first_ms| first_ms >= known_from_ms + 2 * MASK_MS_MAX)
    }
}

impl<'a> Step<'a> {
    /// Returns the series that the previous scrape lacks, and that the process may have had before it.
    pub fn doubtful(&self) -> Vec<&'a SeriesKey> {
        // Without a start time, an old sample of a rare series may be from before a restart.
        let count_max = if self.pair.scrape.start_ms.is_none() { UNPROVEN_MAX } else { 0 };
        let added = self.new.iter().filter(|(key, new)| !self.old.contains_key(*key) && new.count() > count_max);
        let added = Vec::from_iter(added.map(|(key, _)| *key));
        let continues = || self.pair.previous.as_ref().is_some_and(|previous| !self.has_restarted(previous));
        if !added.is_empty() && continues() { added } else { Vec::new() }
    }

    /// Returns what has happened since the previous scrape. `earlier` has the last sample of each [doubtful](Step::doubtful) series that
    /// has one, with its time.
    pub fn differences(&self, earlier: &BTreeMap<&SeriesKey, (u64, &Histogram)>) -> Vec<Difference> {
        let scrape = &self.pair.scrape;
        let mut differences = match &self.pair.previous {
            None => {
                let is_new = scrape.recent_start_ms().is_some() || total(self.new.values()) <= UNPROVEN_MAX;
                let begin_ms = scrape.recent_start_ms().unwrap_or(scrape.time_ms.saturating_sub(SETTLE_MS));
                in_full(&self.new, begin_ms, (!is_new).then_some(Doubt::FirstScrape))
            }
            Some(previous) if self.has_restarted(previous) => {
                in_full(&self.new, previous.time_ms.max(scrape.start_ms.unwrap_or(0)), None)
            }
            Some(previous) => self.continued(previous, earlier),
        };
        differences.retain(|difference| difference.requests.count() > 0);
        // The clock of a process can be ahead of the server's.
        differences.iter_mut().for_each(|difference| difference.begin_ms = difference.begin_ms.min(scrape.time_ms));
        differences
    }

    fn has_restarted(&self, previous: &Scrape) -> bool {
        let Step { old, new, .. } = self;
        let Some((before_ms, start_ms)) = previous.start_ms.zip(self.pair.scrape.start_ms) else {
            let common = || old.iter().filter_map(|(key, old)| Some((old, new.get(key)?)));
            return has_halved(total(common().map(|(old, _)| old)), total(common().map(|(_, new)| new)));
        };
        // The start time may be that of another process, such as a sidecar, so the counters must confirm it.
        let has_fallen = || old.iter().any(|(key, old)| new.get(key).is_none_or(|new| new.minus(old).is_none()));
        start_ms > before_ms + START_JITTER_MS && (has_fallen() || total(new.values()) / 2 >= total(old.values()))
    }

    /// Subtracts series by series, for a process that has kept running.
    fn continued(&self, previous: &Scrape, earlier: &BTreeMap<&SeriesKey, (u64, &Histogram)>) -> Vec<Difference> {
        let mut differences = Vec::new();
        let mut added = Histograms::new();
        for (&key, &new) in &self.new {
            let base = self.old.get(key).map(|old| (previous.time_ms, *old)).or_else(|| earlier.get(key).copied());
            let Some((begin_ms, old)) = base else {
                added.insert(key, new);
                continue;
            };
            let (requests, doubt) = match new.minus(old) {
                Some(requests) => (requests, None),
                None => (new.clone(), (!has_halved(old.count(), new.count())).then_some(Doubt::Fallen)),
            };
            differences.push(Difference { series: key.clone(), begin_ms, requests, doubt });
        }
        let has_lost_series = self.old.keys().any(|key| !self.new.contains_key(key));
        let was_not_scraped = self.old.is_empty() && self.pair.scrape.recent_start_ms().is_none();
        let is_doubtful = (has_lost_series || was_not_scraped) && total(added.values()) > UNPROVEN_MAX;
        differences.extend(in_full(&added, previous.time_ms, is_doubtful.then_some(Doubt::NewSeries)));
        differences
    }
}

fn in_full(histograms: &Histograms<'_>, begin_ms: u64, doubt: Option<Doubt>) -> Vec<Difference> {
    let whole = |(&key, &all): (&&SeriesKey, &&Histogram)| Difference {
        series: key.clone(),
        begin_ms,
        requests: all.clone(),
        doubt,
    };
    histograms.iter().map(whole).collect()
}

fn total<'a>(histograms: impl Iterator<Item = &'a &'a Histogram>) -> u64 {
    histograms.fold(0, |total, histogram| total.saturating_add(histogram.count()))
}

fn has_halved(old: u64, new: u64) -> bool {
    old > 0 && new <= old / 2
}
