//! Picks the series that are worth examining, from a few coarse periods. Pure.
//!
//! The screening applies the tests of the examination with half of the evidence. A wrong suspicion only costs time.

use crate::input::history::{DAY_MINUTES, Now, WEEK_DAYS, hour_of};
use crate::measures::statistics::{Tally, evidence_below, highest, suffixes};
use crate::measures::usual::{FIRST_DAY, Level, OUTAGE, RISES};
use crate::records::incident::{Group, Problem};
use crate::screening::baseline::{Baseline, HOURS, RUNNING, Volume};
use crate::tuning::{
    CLEAR, CURRENT_MINUTES, FAINT_DROP_FRACTION, FAINT_FACTOR, NEWEST_MINUTES, RECENT_MINUTES, ROUTE_FRACTION,
    TOLERATED_FRACTION, TOTAL_FAILURE_SHARE, WINDOW_MINUTES_MAX,
};
use hourmark_model::domain::{Route, SketchConfig, UNMATCHED};
use hourmark_scan::SeriesRollups;
use std::ops::Range;

/// How many minutes ago each reference hour is, oldest first. The best one counts, because a fault may have filled the others.
const HOURS_AGO: [u32; HOURS] = [WEEK_DAYS * DAY_MINUTES, 2 * DAY_MINUTES, DAY_MINUTES, WINDOW_MINUTES_MAX + 60];

/// How many minutes ago the later periods begin.
const STARTS_AGO: [u32; RUNNING + 1 - HOURS] =
    [WINDOW_MINUTES_MAX, RECENT_MINUTES, CURRENT_MINUTES, NEWEST_MINUTES, 1, 0];

/// The place of the period with which the last five minutes begin.
const LAST_FIVE: usize = RUNNING - 3;

/// So small a share of failures opens no incident.
const HARMLESS_SHARE: f64 = 0.01;

/// The periods of a screening, ascending: whole hours, which are cheap to read, and then ever shorter periods up to the running minute.
#[derive(Debug, Clone)]
pub struct Screen {
    now: Now,
    pub periods: Vec<Range<u32>>,
}

/// Identifies the events of an app in the hours of a screening. Between two erasures, events are only added, so equal versions mean
/// that the hours of all the app's routes are equal too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version([(u32, u64); HOURS]);

/// A problem that a series may have.
#[derive(Debug, Clone)]
pub struct Suspicion {
    pub problem: Problem,
    pub scope: Option<Group>,
    /// The affected requests per minute.
    pub excess: f64,
    /// Whether the app as a whole is within its tolerance. One of its versions or instances may not be.
    pub is_faint: bool,
    /// Whether the app fails most requests or has just stopped. Such a problem can become certain at any second, so every round examines
    /// it.
    pub is_outage: bool,
    /// Whether a route fails nearly all requests.
    pub is_total: bool,
}

impl Screen {
    pub fn new(now: Now) -> Screen {
        let mut periods = Vec::from(HOURS_AGO.map(|ago| hour_of(now.ago(ago))));
        let borders: Vec<u32> = STARTS_AGO.iter().map(|ago| now.ago(*ago)).chain([now.end()]).collect();
        periods.extend(borders.windows(2).map(|pair| pair[0]..pair[1]));
        Screen { now, periods }
    }

    /// Returns the version of an app from its total.
    pub fn version(&self, total: &SeriesRollups) -> Version {
        Version(std::array::from_fn(|place| {
            (self.periods[place].start, total.of(place).map_or(0, |hour| hour.count()))
        }))
    }

    /// Returns the suspicions about an app or a route. Only an app needs its hours in `series`.
    pub fn suspicions(&self, series: &SeriesRollups, baseline: &Baseline, sketch: &SketchConfig) -> Vec<Suspicion> {
        let is_app = series.route.is_none();
        let suspicion = |problem: Problem, excess: f64| Suspicion {
            problem,
            scope: series.route.clone().map(Group::Route),
            excess,
            is_faint: false,
            is_outage: false,
            is_total: false,
        };
        let tolerated = |level: &Level| level.tolerated;
        let mut found = Vec::new();

        for problem in RISES {
            let mut levels = baseline.levels(problem, series, sketch);
            let may_be_outage = is_app && problem == Problem::Failing;
            if may_be_outage {
                levels.push(if has_days(series) { OUTAGE } else { FIRST_DAY });
            } else if !is_app {
                levels = levels.into_iter().map(Level::for_part).collect();
            }
            if let Some(excess) = self.excess(series, &levels, tolerated, sketch) {
                let is_outage = may_be_outage && self.excess(series, &[OUTAGE], tolerated, sketch).is_some();
                let is_total = problem == Problem::Failing
                    && self.excess(series, &levels, |_| TOTAL_FAILURE_SHARE, sketch).is_some();
                found.push(Suspicion { is_outage, is_total, ..suspicion(problem, excess) });
            } else if is_app
                && let Some(excess) = self.excess(series, &levels, |level| FAINT_FACTOR * level.usual, sketch)
            {
                found.push(Suspicion { is_faint: true, ..suspicion(problem, excess) });
            }
        }

        // These two routes collect erased routes and the requests of scanners, so the end of their traffic is not a problem.
        let is_catch_all = matches!(series.route.as_ref().map(Route::as_str), Some(Route::OTHER | UNMATCHED));
        let left_max = if is_app { TOLERATED_FRACTION } else { FAINT_FACTOR * ROUTE_FRACTION };
        if !is_catch_all && let Some(missing) = self.missing(series, baseline, left_max) {
            if series.of(RUNNING).is_none() {
                let is_outage = is_app && requests(series, LAST_FIVE..RUNNING) > 0.0;
                found.push(Suspicion { is_outage, ..suspicion(Problem::Silent, missing) });
            }
            if is_sending(series) {
                found.push(suspicion(Problem::Quieter, missing));
            }
        } else if is_app && let Some(missing) = self.missing(series, baseline, FAINT_DROP_FRACTION) {
            found.push(Suspicion { is_faint: true, ..suspicion(Problem::Quieter, missing) });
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
        let reference = if has_days(value) { value } else { app };
        let levels = Baseline::of(reference, sketch).levels(problem, reference, sketch);
        self.excess(value, &levels, |level| level.tolerated, sketch)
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
            let tallies: [Tally; STARTS_AGO.len()] = std::array::from_fn(|index| {
                series.of(HOURS + index).map(|rollup| level.symptom.tally(rollup, sketch)).unwrap_or_default()
            });
            // The running minute is too short to be a window.
            for (index, sum) in suffixes(&tallies).skip(1) {
                if sum.share() >= share_min(level) && level.above_usual(sum) >= CLEAR {
                    let first = HOURS + index;
                    let minutes = self.now.since(self.periods[first].start);
                    excesses.push((sum.share() - level.usual) * requests(series, first..RUNNING + 1) / minutes);
                }
            }
        }
        highest(excesses, |excess| *excess)
    }

    /// Returns the requests per minute that a window lacks, compared with a period before it.
    fn missing(&self, series: &SeriesRollups, baseline: &Baseline, left_max: f64) -> Option<f64> {
        let test = |(before, volume, first): (usize, Volume, usize)| {
            let before_minutes = self.periods[before].len() as f64;
            let minutes = f64::from(self.periods[RUNNING].start - self.periods[first].start);
            let rate = volume.requests / before_minutes;
            let left = requests(series, first..RUNNING) / minutes / rate;
            let expected = volume.samples * minutes / before_minutes;
            (left <= left_max && evidence_below(left * expected, expected) >= CLEAR).then_some(rate * (1.0 - left))
        };

        // Each comparison has the place and the volume of the earlier period, and the first place of the window that is compared with it.
        let after = |before: usize, first: usize| (before, Volume::of(series, before), first);
        let mut comparisons = vec![(HOURS - 1, baseline.today, HOURS)];
        comparisons.extend((HOURS..LAST_FIVE).map(|before| after(before, before + 1)));
        if series.of(RUNNING).is_none() {
            comparisons.extend([after(LAST_FIVE, RUNNING - 2), after(LAST_FIVE, RUNNING - 1)]);
        }
        if requests(series, HOURS..RUNNING) == 0.0 {
            comparisons.push((HOURS - 2, baseline.yesterday, HOURS));
        }
        highest(comparisons.into_iter().filter_map(test), |missing| *missing)
    }
}

/// Returns whether a series has events in the last whole minute or the running one.
pub fn is_sending(series: &SeriesRollups) -> bool {
    series.rollups.last().is_some_and(|(place, _)| *place + 1 >= RUNNING)
}

/// Returns whether an app has lately sent outcomes, but so many requests of the last five minutes lack one that they may hide a problem.
pub fn lacks_outcomes(series: &SeriesRollups) -> bool {
    let since =
        |first: usize| series.rollups.iter().filter(move |(place, _)| *place >= first).map(|(_, rollup)| rollup);
    let unknown: u64 = since(LAST_FIVE).map(|rollup| rollup.count() - rollup.outcome_count()).sum();
    // The minutes cover only half an hour, so the latest reference hour counts too.
    unknown as f64 > HARMLESS_SHARE * recent_count(series) && since(HOURS - 1).any(|rollup| rollup.outcome_count() > 0)
}

/// Returns the requests of the last five minutes and the running one; at least 1.
pub fn recent_count(series: &SeriesRollups) -> f64 {
    requests(series, LAST_FIVE..RUNNING + 1).max(1.0)
}

fn has_days(series: &SeriesRollups) -> bool {
    series.rollups.first().is_some_and(|(place, _)| *place + 1 < HOURS)
}

fn requests(series: &SeriesRollups, places: Range<usize>) -> f64 {
    places.map(|place| Volume::of(series, place).requests).sum()
}
