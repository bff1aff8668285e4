//! Compares each route, or each value of a label, with the rest of its app. Pure.
//!
//! A group *stands out* if it has changed, the rest has hardly changed, and chance does not explain that difference.

use crate::measures::statistics::{Tally, highest};
use crate::measures::symptom::Symptom;
use crate::measures::usual::grown;
use crate::tuning::{
    CLEARER_FACTOR, CONTRAST_MIN, EXPLAINED_MIN, HITS_MIN, LIKELY, MOST, NEARLY_ALL, PRIOR_HITS, REFERENCE_SAMPLES_MIN,
    SLOW_STEPS, STRAY_HITS, TOLERATED_FRACTION, UNSEEN_HITS,
};
use hourmark_model::domain::{LabelValue, Rollup, SketchConfig};
use hourmark_scan::SeriesRollups;

/// The places of the two periods that are compared.
const BEFORE: usize = 0;
const DURING: usize = 1;

/// What has changed.
#[derive(Debug, Clone, Copy)]
pub enum Effect {
    /// There are more requests with a symptom.
    Bad(Symptom),
    /// There are fewer requests. The number is the length of the period during the problem, divided by the length of the period before it.
    Missing(f64),
}

/// Whether the groups of a breakdown have response times of their own.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Speeds {
    /// Each group has its own response times, as routes do. A common limit would always blame the slowest route.
    Own,
    /// All groups should be equally fast, as instances and versions are, because they serve the same requests.
    Shared,
}

/// How the groups of an app have changed.
pub struct Breakdown {
    effect: Effect,
    groups: Vec<(LabelValue, Cell)>,
    total: Cell,
}

/// A part of an app's requests.
#[derive(Debug, Clone, Copy, Default)]
struct Cell {
    /// The bad requests, or for [`Effect::Missing`] all requests.
    observed: f64,
    /// The usual value of `observed`.
    expected: f64,
    /// The requests that could be affected.
    exposed: f64,
}

impl Breakdown {
    /// Compares the groups of an app. `series` holds the total of the app, followed by its groups.
    pub fn new(effect: Effect, series: &[SeriesRollups], speeds: Speeds, sketch: &SketchConfig) -> Breakdown {
        let as_found = Breakdown::by(effect, series, |series, whole| Cell::of(effect, series, whole, sketch));
        let (Effect::Bad(Symptom::SlowerThan(_)), Some(usual)) = (effect, series.first().and_then(reference)) else {
            return as_found;
        };
        // The limit that revealed the problem need not be the one that separates the groups best.
        let by_step = SLOW_STEPS.iter().map(|step| {
            let mut breakdown = Breakdown::by(effect, series, |series, whole| {
                match reference(series).filter(|_| speeds == Speeds::Own) {
                    Some(own) => Cell::of(Effect::Bad(step.symptom(own, sketch)), series, series, sketch),
                    None => Cell::of(Effect::Bad(step.symptom(usual, sketch)), series, whole, sketch),
                }
            });
            if speeds == Speeds::Own {
                breakdown.total = breakdown.groups.iter().fold(Cell::default(), |sum, (_, cell)| sum.plus(*cell, 1.0));
            }
            breakdown
        });
        let clearest = highest(by_step, Breakdown::clarity);
        // If all routes get the same delay, only the fast routes exceed their own limits, and would wrongly be blamed.
        clearest
            .filter(|clearest| !as_found.is_everywhere() || clearest.clarity() > CLEARER_FACTOR * as_found.clarity())
            .unwrap_or(as_found)
    }

    fn by(
        effect: Effect,
        series: &[SeriesRollups],
        cell: impl Fn(&SeriesRollups, &SeriesRollups) -> Cell,
    ) -> Breakdown {
        let groups = series.iter().filter_map(|group| Some((group.route.clone()?, cell(group, &series[0])))).collect();
        Breakdown { effect, groups, total: series.first().map(|whole| cell(whole, whole)).unwrap_or_default() }
    }

    /// Returns the affected samples of the whole app.
    pub fn affected_total(&self) -> f64 {
        self.affected(self.total)
    }

    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Returns the group that has all requests, if there is one.
    pub fn only_group(&self) -> Option<&LabelValue> {
        match self.groups.as_slice() {
            [(value, cell)] if cell.exposed >= NEARLY_ALL * self.total.exposed => Some(value),
            _ => None,
        }
    }

    /// Returns the group that stands out most, with the evidence that it differs from the rest.
    pub fn standing_out(&self) -> Option<(LabelValue, f64)> {
        let test = |(value, cell): &(LabelValue, Cell)| {
            let rest = self.total.plus(*cell, -1.0);
            let stands_out = value.as_str() != LabelValue::OTHER
                && rest.exposed >= 1.0
                && self.has_changed(*cell)
                && self.rate(*cell) >= CONTRAST_MIN * self.rate(rest)
                // Traffic that has only moved to other groups is not missing.
                && (matches!(self.effect, Effect::Bad(_)) || self.explained_by(*cell) * MOST < 1.0)
                && (self.explained_by(*cell) >= EXPLAINED_MIN || !self.has_changed(rest));
            stands_out.then(|| (value.clone(), self.difference(*cell, rest)))
        };
        highest(self.groups.iter().filter_map(test), |(_, evidence)| *evidence)
    }

    /// Returns whether a group has the problem and the rest of the app shows no sign of it. That includes a group that has all of the app's
    /// requests.
    pub fn is_confined_to(&self, value: &LabelValue) -> bool {
        self.groups.iter().any(|(other, cell)| {
            let rest = self.total.plus(*cell, -1.0);
            other == value
                && self.explained_by(*cell) >= EXPLAINED_MIN
                && (self.affected(rest) < STRAY_HITS || self.rate(rest) < MOST * self.rate(*cell))
        })
    }

    /// Returns whether several groups are affected, and no group with enough requests to judge is unaffected.
    pub fn is_everywhere(&self) -> bool {
        let overall = self.rate(self.total);
        let mut cells = self.groups.iter().map(|(_, cell)| *cell);
        // A route that always exceeds the limit of a faster route can seem affected by chance.
        let is_telling = |cell: Cell| cell.exposed >= cell.expected || cell.misfit(0.0) >= LIKELY;
        cells.clone().filter(|cell| self.is_affected(*cell) && is_telling(*cell)).count() >= 2
            && cells.all(|cell| self.is_affected(cell) || overall * cell.exposed < HITS_MIN)
    }

    /// Returns whether the affected groups have most of the requests. Many rare groups can each be too small to judge.
    pub fn affects_most(&self) -> bool {
        let affected = self.groups.iter().filter(|(_, cell)| self.is_affected(*cell));
        affected.map(|(_, cell)| cell.exposed).sum::<f64>() >= MOST * self.total.exposed
    }

    fn is_affected(&self, cell: Cell) -> bool {
        self.rate(cell) >= self.rate(self.total) / CONTRAST_MIN
    }

    fn affected(&self, cell: Cell) -> f64 {
        match self.effect {
            Effect::Bad(_) => cell.observed - cell.expected,
            Effect::Missing(_) => cell.expected - cell.observed,
        }
    }

    fn rate(&self, cell: Cell) -> f64 {
        self.affected(cell) / cell.exposed.max(1.0)
    }

    fn explained_by(&self, cell: Cell) -> f64 {
        self.affected(cell) / self.affected(self.total).max(1.0)
    }

    fn has_changed(&self, cell: Cell) -> bool {
        match self.effect {
            Effect::Bad(_) => cell.tally().share() > grown(cell.share_at(0.0)),
            Effect::Missing(_) => cell.observed < TOLERATED_FRACTION * cell.expected,
        }
    }

    /// Returns the evidence against both cells being equally affected.
    fn difference(&self, cell: Cell, rest: Cell) -> f64 {
        match self.effect {
            Effect::Bad(_) => cell.misfit(self.rate(self.total)) + rest.misfit(self.rate(self.total)),
            Effect::Missing(length) => {
                let during = |cell: Cell| Tally { hits: cell.observed, trials: cell.observed + cell.expected / length };
                during(rest).evidence_above(during(cell))
            }
        }
    }

    /// Returns the evidence that the groups have more bad requests than usual.
    fn clarity(&self) -> f64 {
        self.groups.iter().filter(|(_, cell)| self.has_changed(*cell)).map(|(_, cell)| cell.misfit(0.0)).sum()
    }
}

impl Cell {
    /// Builds the cell of a series. If the series had few requests before the problem, its usual share comes mostly from `whole`.
    fn of(effect: Effect, series: &SeriesRollups, whole: &SeriesRollups, sketch: &SketchConfig) -> Cell {
        match effect {
            Effect::Bad(symptom) => {
                let tally = |series: &SeriesRollups, place: usize| {
                    series.of(place).map(|rollup| symptom.tally(rollup, sketch)).unwrap_or_default()
                };
                let prior =
                    (tally(whole, BEFORE) + Tally { hits: UNSEEN_HITS, trials: REFERENCE_SAMPLES_MIN as f64 }).share();
                let usual = (tally(series, BEFORE) + Tally { hits: PRIOR_HITS, trials: PRIOR_HITS / prior }).share();
                let Tally { hits, trials } = tally(series, DURING);
                Cell { observed: hits, expected: usual * trials, exposed: (1.0 - usual) * trials }
            }
            Effect::Missing(length) => {
                let samples = |place: usize| series.of(place).map_or(0, Rollup::events) as f64;
                let expected = samples(BEFORE) * length;
                Cell { observed: samples(DURING), expected, exposed: expected }
            }
        }
    }

    fn plus(self, other: Cell, factor: f64) -> Cell {
        let add = |one: f64, other: f64| (one + factor * other).max(0.0);
        Cell {
            observed: add(self.observed, other.observed),
            expected: add(self.expected, other.expected),
            exposed: add(self.exposed, other.exposed),
        }
    }

    fn tally(self) -> Tally {
        Tally { hits: self.observed, trials: self.expected + self.exposed }
    }

    /// Returns the share of bad requests if the fraction `rate` of the exposed requests were affected.
    fn share_at(self, rate: f64) -> f64 {
        Tally { hits: self.expected + rate * self.exposed, ..self.tally() }.share()
    }

    /// Returns the evidence against the hypothesis that the fraction `rate` of the exposed requests is affected.
    fn misfit(self, rate: f64) -> f64 {
        self.tally().evidence_for(self.tally().share(), self.share_at(rate))
    }
}

fn reference(series: &SeriesRollups) -> Option<&Rollup> {
    series.of(BEFORE).filter(|rollup| rollup.events() >= REFERENCE_SAMPLES_MIN)
}
