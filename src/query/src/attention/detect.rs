//! Decides whether an app or a route is failing or slower than usual, and since when. Pure.
//!
//! Both problems are a share of bad requests that has grown. The growth must be beyond chance, which protects quiet apps, and large,
//! which protects busy apps: their traffic varies far more than independent samples would.

use super::response::{AttentionNumbers, AttentionProblem};
use super::windows::{LONG, REFERENCES, SHORT, Windows};
use crate::significance::log_likelihood_ratio;
use hourmark_model::domain::{Minute, NS_PER_MS, OutcomeKind, Quantile, ResponseTime, Rollup, SketchConfig, Statistic};
use hourmark_scan::SeriesRollups;
use std::ops::Range;

/// The log-likelihood ratio that counts as beyond chance. Chance reaches it less than once in a million checks, and 30 apps with
/// their routes take 200,000 checks a day.
const EVIDENCE_MIN: f64 = 14.0;

/// A reference with fewer samples is ignored.
const REFERENCE_SAMPLES_MIN: u64 = 20;

/// An error rate must rise by this much, and to [`ERROR_FACTOR`] times the usual rate or halfway to 100%.
const ERROR_RISE_MIN: f64 = 0.05;
const ERROR_FACTOR: f64 = 3.0;

/// What the error rate of an app is compared with if most of its requests fail, whatever is usual for it.
const TOLERABLE_ERRORS: Tally = Tally { hits: 100.0, trials: 1000.0 };

/// Each is `(quantile, factor, share)`: a series is slower if that share of its requests takes longer than the factor times the usual
/// quantile. The first finds a general slowdown in few requests, and the second a slow minority.
const SLOW_LEVELS: [(f64, f64, f64); 2] = [(0.9, 1.5, 0.25), (0.99, 2.0, 0.05)];

/// A slow request also takes this many times the usual median, and this much longer than the usual quantile.
const SLOW_MEDIAN_FACTOR: f64 = 2.0;
const SLOW_RISE_MIN_MS: f64 = 5.0;

/// Which requests are bad.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Symptom {
    Failed,
    SlowerThan(ResponseTime),
}

/// A share of bad requests that is too high.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    pub symptom: Symptom,
    /// Bad requests per minute, beyond the usual ones.
    pub excess: f64,
    pub current: AttentionNumbers,
    pub usual: Option<AttentionNumbers>,
    share: f64,
    usual_share: f64,
}

/// Bad requests among all requests, in samples: weights change the share, but add no certainty.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    hits: f64,
    trials: f64,
}

/// The result of a comparison with one reference.
struct Rise {
    symptom: Symptom,
    evidence: f64,
    window: Range<usize>,
    share: f64,
    usual_share: f64,
}

/// The rollups of an app or a route in the periods of [`Windows`].
#[derive(Clone, Copy)]
pub struct Check<'a> {
    pub series: &'a SeriesRollups,
    pub windows: &'a Windows,
    pub sketch: &'a SketchConfig,
}

impl Check<'_> {
    /// Returns the worst problem of the series, other than silence.
    pub fn finding(&self) -> Option<Finding> {
        self.more_failures().or_else(|| self.mostly_failures()).or_else(|| self.slower())
    }

    /// Returns whether the series has enough history to know what is usual.
    pub fn has_reference(&self) -> bool {
        self.references().next().is_some()
    }

    /// Returns the number of events in these periods.
    pub fn count(&self, places: Range<usize>) -> u64 {
        self.rollups(places).map(Rollup::count).sum()
    }

    /// Returns the number of bad requests in the long window.
    pub fn bad_count(&self, symptom: Symptom) -> u64 {
        self.rollups(LONG).map(|rollup| symptom.count(rollup, self.sketch).0).sum()
    }

    /// Returns the numbers of the period at `place`, with the count that it has in so many minutes.
    pub fn usual(&self, place: usize, minutes: f64) -> Option<AttentionNumbers> {
        let numbers = numbers(self.series.of(place)?, self.sketch);
        let count = numbers.count as f64 * minutes / self.windows.minutes(place..place + 1);
        Some(AttentionNumbers { count: count.round() as u64, ..numbers })
    }

    fn more_failures(&self) -> Option<Finding> {
        let references = self.references().filter(|(_, reference)| reference.outcome_count() > 0);
        self.by_majority(references, |reference| {
            let usual = Symptom::Failed.tally(reference, self.sketch);
            let multiple = (usual.share() * ERROR_FACTOR).min(f64::midpoint(usual.share(), 1.0));
            self.rise(Symptom::Failed, usual, multiple.max(usual.share() + ERROR_RISE_MIN))
        })
    }

    /// Routes are left out: one broken route that only a scanner calls would keep its app in the list.
    fn mostly_failures(&self) -> Option<Finding> {
        if self.series.route.is_some() {
            return None;
        }
        let rise = self.rise(Symptom::Failed, TOLERABLE_ERRORS, 0.5)?;
        Some(self.describe(rise, self.references().next().map(|(place, _)| place)))
    }

    fn slower(&self) -> Option<Finding> {
        self.by_majority(self.references(), |reference| {
            let median_ms = quantile_ms(reference, 0.5, self.sketch);
            SLOW_LEVELS.into_iter().find_map(|(q, factor, share_min)| {
                let usual_ms = quantile_ms(reference, q, self.sketch);
                let limit_ms = (usual_ms * factor).max(usual_ms + SLOW_RISE_MIN_MS).max(median_ms * SLOW_MEDIAN_FACTOR);
                let symptom = Symptom::SlowerThan(ResponseTime((limit_ms * NS_PER_MS as f64) as u64));
                self.rise(symptom, symptom.tally(reference, self.sketch), share_min)
            })
        })
    }

    /// Returns a finding if the series is worse than most references. It describes the weakest comparison that the majority needs.
    fn by_majority<'r>(
        &self,
        references: impl Iterator<Item = (usize, &'r Rollup)>,
        compare: impl Fn(&Rollup) -> Option<Rise>,
    ) -> Option<Finding> {
        let mut reference_count = 0;
        let mut rises = Vec::new();
        for (place, reference) in references {
            reference_count += 1;
            rises.extend(compare(reference).map(|rise| (place, rise)));
        }
        rises.sort_by(|(_, one), (_, other)| other.evidence.total_cmp(&one.evidence));
        let (place, rise) = rises.into_iter().nth(reference_count / 2)?;
        Some(self.describe(rise, Some(place)))
    }

    /// Compares the short window, and then the long one, with what is usual.
    fn rise(&self, symptom: Symptom, usual: Tally, share_min: f64) -> Option<Rise> {
        let tally = |window: Range<usize>| {
            let tallies = self.rollups(window).map(|rollup| symptom.tally(rollup, self.sketch));
            tallies
                .fold(Tally::default(), |sum, one| Tally { hits: sum.hits + one.hits, trials: sum.trials + one.trials })
        };
        // The long window still has the bad requests of a series that has recovered.
        let newest = tally(SHORT);
        if newest.trials > 0.0 && newest.share() < share_min {
            return None;
        }
        [SHORT, LONG].into_iter().find_map(|window| {
            let now = tally(window.clone());
            let evidence = log_likelihood_ratio((usual.hits, usual.trials), (now.hits, now.trials));
            let is_worse = now.share() >= share_min && evidence >= EVIDENCE_MIN;
            is_worse.then_some(Rise { symptom, evidence, window, share: now.share(), usual_share: usual.share() })
        })
    }

    fn describe(&self, rise: Rise, reference: Option<usize>) -> Finding {
        let Rise { symptom, window, share, usual_share, .. } = rise;
        let minutes = self.windows.minutes(window.clone());
        let mut merged = Rollup::default();
        self.rollups(window).for_each(|rollup| merged.merge_whole(rollup, self.sketch));
        Finding {
            symptom,
            excess: (share - usual_share) * symptom.count(&merged, self.sketch).1 as f64 / minutes,
            current: numbers(&merged, self.sketch),
            usual: reference.and_then(|place| self.usual(place, minutes)),
            share,
            usual_share,
        }
    }

    fn references(&self) -> impl Iterator<Item = (usize, &Rollup)> {
        let found = REFERENCES.filter_map(move |place| Some((place, self.series.of(place)?)));
        found.filter(|(_, rollup)| rollup.events() >= REFERENCE_SAMPLES_MIN)
    }

    fn rollups(&self, places: Range<usize>) -> impl Iterator<Item = &Rollup> {
        places.filter_map(move |place| self.series.of(place))
    }
}

impl Finding {
    pub fn problem(&self) -> AttentionProblem {
        match self.symptom {
            Symptom::Failed => AttentionProblem::Failing,
            Symptom::SlowerThan(_) => AttentionProblem::Slower,
        }
    }

    /// Returns the most likely minute at which the usual share changed to the current one. `minutes` are ascending.
    ///
    /// Source: Page, "Continuous inspection schemes", Biometrika 1954.
    pub fn start(&self, minutes: &[(Minute, Rollup)], sketch: &SketchConfig) -> Option<Minute> {
        // At 0 or 1, a single request would outweigh all others.
        let usual = self.usual_share.clamp(0.005, 0.95);
        let current = self.share.clamp(0.01, 0.96);
        let per_hit = (current / usual).ln();
        let per_miss = ((1.0 - current) / (1.0 - usual)).ln();
        let sums = minutes.iter().rev().scan(0.0_f64, |sum, (minute, rollup)| {
            let tally = self.symptom.tally(rollup, sketch);
            *sum += tally.hits * per_hit + (tally.trials - tally.hits) * per_miss;
            Some((*minute, *sum))
        });
        sums.max_by(|(_, one), (_, other)| one.total_cmp(other)).map(|(minute, _)| minute)
    }
}

impl Symptom {
    /// Returns the number of bad requests, and of those that could have been bad.
    fn count(self, rollup: &Rollup, sketch: &SketchConfig) -> (u64, u64) {
        match self {
            Symptom::Failed => (rollup.count_of(OutcomeKind::Error), rollup.outcome_count()),
            Symptom::SlowerThan(limit) => (rollup.count() - rollup.below(limit, sketch).high, rollup.count()),
        }
    }

    fn tally(self, rollup: &Rollup, sketch: &SketchConfig) -> Tally {
        let (hits, trials) = self.count(rollup, sketch);
        let scale = rollup.events() as f64 / rollup.count().max(1) as f64;
        Tally { hits: hits as f64 * scale, trials: trials as f64 * scale }
    }
}

impl Tally {
    fn share(self) -> f64 {
        if self.trials > 0.0 { self.hits / self.trials } else { 0.0 }
    }
}

/// `rollup` must not be empty.
fn numbers(rollup: &Rollup, sketch: &SketchConfig) -> AttentionNumbers {
    let p95_ms = Some(quantile_ms(rollup, 0.95, sketch));
    AttentionNumbers { count: rollup.count(), error_rate: rollup.error_rate(), p95_ms }
}

fn quantile_ms(rollup: &Rollup, q: f64, sketch: &SketchConfig) -> f64 {
    Statistic::Quantile(Quantile::new(q).expect("the constants are from 0 to 1")).of(rollup, sketch).value
}
