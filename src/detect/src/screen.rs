//! Picks the series that are worth examining, from a few coarse periods. Pure.
//!
//! It applies the tests of the examination with half of the evidence. A wrong suspicion only costs time.

use crate::history::{DAY_MINUTES, Now, WEEK_DAYS, hour_of};
use crate::incident::{Group, Problem};
use crate::statistics::{Tally, evidence_below, highest, suffixes};
use crate::tuning::{
    CLEAR, CURRENT_MINUTES, FAINT_FACTOR, NEWEST_MINUTES, RECENT_MINUTES, REFERENCE_SAMPLES_MIN, ROUTE_FRACTION,
    TOLERATED_FRACTION, WINDOW_MINUTES_MAX,
};
use crate::usual::{FIRST_DAY, Level, OUTAGE, RISES, Reference, levels};
use hourmark_model::domain::{Rollup, Route, SketchConfig, UNMATCHED};
use hourmark_scan::SeriesRollups;
use std::ops::Range;

/// The earlier days, the oldest first. With today's hour, two of them outvote one that had an incident.
const DAYS_AGO: [u32; 3] = [WEEK_DAYS, 2, 1];

/// The periods of a screening, ascending: whole hours, which are cheap to read, and then ever shorter ones up to the running minute.
#[derive(Debug, Clone)]
pub struct Screen {
    now: Now,
    pub periods: Vec<Range<u32>>,
    /// How many of them are hours. Without hours, only outages are looked for.
    hours: usize,
}

/// A problem that a series may have.
#[derive(Debug, Clone)]
pub struct Suspicion {
    pub problem: Problem,
    pub scope: Option<Group>,
    /// The affected requests per minute.
    pub excess: f64,
    /// Whether the app as a whole is within its tolerance. One of its versions or instances may not be.
    pub is_faint: bool,
}

impl Screen {
    /// Looks for apps that fail most requests, or have just stopped.
    pub fn for_outages(now: Now) -> Screen {
        Screen::new(now, Vec::new(), &[CURRENT_MINUTES, NEWEST_MINUTES, 1])
    }

    /// Looks for all problems.
    pub fn for_all(now: Now) -> Screen {
        let hours = DAYS_AGO.map(|days| days * DAY_MINUTES).into_iter().chain([WINDOW_MINUTES_MAX + 60]);
        let starts = [WINDOW_MINUTES_MAX, RECENT_MINUTES, CURRENT_MINUTES, NEWEST_MINUTES, 1];
        Screen::new(now, hours.map(|ago| hour_of(now.ago(ago))).collect(), &starts)
    }

    fn new(now: Now, mut periods: Vec<Range<u32>>, starts_ago: &[u32]) -> Screen {
        let hours = periods.len();
        let borders: Vec<u32> = starts_ago.iter().map(|ago| now.ago(*ago)).chain([now.ago(0), now.end()]).collect();
        periods.extend(borders.windows(2).map(|pair| pair[0]..pair[1]));
        Screen { now, periods, hours }
    }

    /// Returns whether a series has events in the last whole minute or the running one.
    pub fn is_sending(&self, series: &SeriesRollups) -> bool {
        series.rollups.last().is_some_and(|(place, _)| *place + 1 >= self.running())
    }

    /// Returns the requests of the last five minutes and the running one; at least 1.
    pub fn recent_count(&self, series: &SeriesRollups) -> f64 {
        total(series, self.running() - 3..self.periods.len(), Rollup::count).max(1.0)
    }

    /// Returns the suspicions about an app or a route.
    pub fn suspicions(&self, series: &SeriesRollups, sketch: &SketchConfig) -> Vec<Suspicion> {
        let is_app = series.route.is_none();
        let mut found = Vec::new();
        let mut suspect = |problem: Problem, excess: f64, is_faint: bool| {
            found.push(Suspicion { problem, scope: series.route.clone().map(Group::Route), excess, is_faint });
        };
        let references = self.references(series);
        for problem in RISES {
            let mut levels = levels(problem, &references, sketch);
            if !is_app {
                levels = levels.into_iter().map(Level::for_part).collect();
            } else if problem == Problem::Failing {
                levels.push(if self.hours > 0 && !self.has_days(series) { FIRST_DAY } else { OUTAGE });
            }
            if let Some(excess) = self.excess(series, &levels, |level| level.tolerated, sketch) {
                suspect(problem, excess, false);
            } else if is_app
                && self.hours > 0
                && let Some(excess) = self.excess(series, &levels, |level| FAINT_FACTOR * level.usual, sketch)
            {
                suspect(problem, excess, true);
            }
        }
        // These two collect erased routes and scanners, whose end is no problem.
        let is_catch_all = matches!(series.route.as_ref().map(Route::as_str), Some(Route::OTHER | UNMATCHED));
        if !is_catch_all && let Some(missing) = self.missing(series) {
            if series.of(self.running()).is_none() {
                suspect(Problem::Silent, missing, false);
            }
            if self.hours > 0 && self.is_sending(series) {
                suspect(Problem::Quieter, missing, false);
            }
        }
        found
    }

    /// Returns the excess of a label's value if that is suspicious. A new value is compared with its whole app.
    pub fn excess_of_value(
        &self,
        problem: Problem,
        value: &SeriesRollups,
        app: &SeriesRollups,
        sketch: &SketchConfig,
    ) -> Option<f64> {
        let references = self.references(if self.has_days(value) { value } else { app });
        self.excess(value, &levels(problem, &references, sketch), |level| level.tolerated, sketch)
    }

    /// Returns the earlier days, and the first period of today that has enough samples.
    fn references<'a>(&self, series: &'a SeriesRollups) -> Vec<Reference<'a>> {
        if self.hours == 0 {
            return Vec::new();
        }
        let usable = |place: usize| series.of(place).filter(|rollup| rollup.events() >= REFERENCE_SAMPLES_MIN);
        let today = (DAYS_AGO.len()..self.running()).find_map(usable);
        (0..DAYS_AGO.len()).filter_map(usable).chain(today).map(|whole| Reference { whole, blocks: &[] }).collect()
    }

    /// Returns the highest excess of a window whose share is suspicious and at least `share_min`.
    fn excess(
        &self,
        series: &SeriesRollups,
        levels: &[Level],
        share_min: fn(&Level) -> f64,
        sketch: &SketchConfig,
    ) -> Option<f64> {
        let mut excesses = Vec::new();
        for level in levels {
            let tally =
                |place: usize| series.of(place).map(|rollup| level.symptom.tally(rollup, sketch)).unwrap_or_default();
            let tallies: Vec<Tally> = (self.hours..self.periods.len()).map(tally).collect();
            // The running minute is too short to be a window.
            for (index, sum) in suffixes(&tallies).skip(1) {
                if sum.share() >= share_min(level) && level.above_usual(sum) >= CLEAR {
                    let places = self.hours + index..self.periods.len();
                    let minutes = self.now.since(self.periods[places.start].start);
                    excesses.push((sum.share() - level.usual) * total(series, places, Rollup::count) / minutes);
                }
            }
        }
        highest(excesses, |excess| *excess)
    }

    /// Returns the requests per minute that a window lacks, compared with the period before it.
    fn missing(&self, series: &SeriesRollups) -> Option<f64> {
        let running = self.running();
        let left_max = if series.route.is_some() { FAINT_FACTOR * ROUTE_FRACTION } else { TOLERATED_FRACTION };
        let length =
            |places: &Range<usize>| f64::from(self.periods[places.end - 1].end - self.periods[places.start].start);
        let test = |before: usize, first: usize| {
            let (before, window) = (before..before + 1, first..running);
            let rate = total(series, before.clone(), Rollup::count) / length(&before);
            let left = total(series, window.clone(), Rollup::count) / length(&window) / rate;
            let expected = total(series, before.clone(), Rollup::events) * length(&window) / length(&before);
            (left <= left_max && evidence_below(left * expected, expected) >= CLEAR).then_some(rate * (1.0 - left))
        };
        let last_five = running - 3;
        let mut pairs: Vec<(usize, usize)> = (self.hours.max(1)..=last_five).map(|first| (first - 1, first)).collect();
        if series.of(running).is_none() {
            pairs.extend([(last_five, running - 2), (last_five, running - 1)]);
        }
        if self.hours > 0 && total(series, self.hours..running, Rollup::count) == 0.0 {
            pairs.push((DAYS_AGO.len() - 1, self.hours));
        }
        highest(pairs.into_iter().filter_map(|(before, first)| test(before, first)), |missing| *missing)
    }

    fn has_days(&self, series: &SeriesRollups) -> bool {
        series.rollups.first().is_some_and(|(place, _)| *place + 1 < self.hours)
    }

    /// Returns the place of the running minute.
    fn running(&self) -> usize {
        self.periods.len() - 1
    }
}

fn total(series: &SeriesRollups, places: Range<usize>, count: fn(&Rollup) -> u64) -> f64 {
    places.filter_map(|place| series.of(place)).map(count).sum::<u64>() as f64
}
