//! The minutes of a series, today and at the same time on earlier days.

use crate::confirming::veto::Vetoes;
use crate::tuning::DELAY_MS;
use hourmark_model::domain::{EventTime, MINUTES, Minute, Resolution, Rollup, SketchConfig};
use std::ops::Range;

pub const DAY_MINUTES: u32 = 24 * MINUTES;
pub const WEEK_DAYS: u32 = 7;

/// The earlier days that are compared, the oldest first.
pub const DAYS_AGO: [u32; 4] = [WEEK_DAYS, 3, 2, 1];

/// The time of a check. Minutes are counted from the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub struct Now(pub EventTime);

/// Consecutive minutes of a series. The minutes of an earlier day are shifted to today, so that equal numbers mean the same time of day.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    pub days_ago: u32,
    pub start: u32,
    pub minutes: Vec<Rollup>,
}

/// What is read to examine a series.
#[derive(Debug, Clone)]
pub struct History {
    pub now: Now,
    pub today: Timeline,
    /// The earlier days that have events.
    pub days: Vec<Timeline>,
    /// The first minute that may be examined. Earlier minutes belong to an incident that has ended.
    pub from: u32,
    /// Whether the series is a route or a label, and not a whole app.
    pub is_part: bool,
    pub vetoes: Vetoes,
}

impl Now {
    /// Returns the minute that is `minutes` before the running minute.
    pub fn ago(self, minutes: u32) -> u32 {
        Minute::at(self.0).0.saturating_sub(minutes)
    }

    /// Returns the end of the minutes that have begun.
    pub fn end(self) -> u32 {
        Resolution::Minute.ceil(self.0).0
    }

    /// Returns the end of the minutes whose events have all arrived.
    pub fn settled(self) -> u32 {
        Minute::at(EventTime(self.0.0.saturating_sub(DELAY_MS))).0
    }

    /// Returns the last `minutes` whole minutes and the running minute. For example, at 10:07:30, `last(2)` covers 10:05, 10:06 and 10:07.
    pub fn last(self, minutes: u32) -> Range<u32> {
        self.ago(minutes)..self.end()
    }

    /// Returns the time since the start of `minute`, in minutes. The result is above 0, so that it can be a divisor.
    pub fn since(self, minute: u32) -> f64 {
        self.0.0.saturating_sub(Minute(minute).start().0).max(1) as f64 / 60_000.0
    }
}

impl Timeline {
    pub fn end(&self) -> u32 {
        self.start + self.minutes.len() as u32
    }

    /// Returns the rollups of those `minutes` that the timeline covers.
    pub fn within(&self, minutes: Range<u32>) -> &[Rollup] {
        let index = |minute: u32| (minute.clamp(self.start, self.end()) - self.start) as usize;
        self.minutes.get(index(minutes.start)..index(minutes.end)).unwrap_or_default()
    }

    /// Returns the minutes that have events.
    pub fn active(&self) -> impl DoubleEndedIterator<Item = u32> {
        (self.start..self.end()).zip(&self.minutes).filter(|(_, rollup)| rollup.count() > 0).map(|(minute, _)| minute)
    }

    /// Returns the requests per minute.
    pub fn rate(&self, minutes: Range<u32>) -> f64 {
        let rollups = self.within(minutes);
        rollups.iter().map(Rollup::count).sum::<u64>() as f64 / rollups.len().max(1) as f64
    }

    /// Returns the number of received events, whatever their weights.
    pub fn samples(&self, minutes: Range<u32>) -> f64 {
        self.within(minutes).iter().map(Rollup::events).sum::<u64>() as f64
    }
}

impl History {
    /// Returns whether something [is a pattern](is_pattern) on its earlier days.
    pub fn is_pattern(&self, has_happened: impl Fn(&Timeline) -> bool) -> bool {
        let days: Vec<u32> = self.days.iter().filter(|day| has_happened(day)).map(|day| day.days_ago).collect();
        is_pattern(&days, self.days.len())
    }
}

/// Returns whether something is a pattern: it happened a week ago, or on at least half of `day_count` earlier days.
pub fn is_pattern(happened_days_ago: &[u32], day_count: usize) -> bool {
    happened_days_ago.contains(&WEEK_DAYS)
        || (!happened_days_ago.is_empty() && 2 * happened_days_ago.len() >= day_count)
}

pub fn merged(rollups: &[Rollup], sketch: &SketchConfig) -> Rollup {
    let mut sum = Rollup::default();
    rollups.iter().filter(|rollup| rollup.count() > 0).for_each(|rollup| sum.merge_whole(rollup, sketch));
    sum
}

/// Returns the minutes of the hour that contains `minute`.
pub fn hour_of(minute: u32) -> Range<u32> {
    let start = minute - minute % MINUTES;
    start..start + MINUTES
}
