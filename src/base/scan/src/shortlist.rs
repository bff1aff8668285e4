//! Rules out groups that cannot be among the first of a ranking, before their rollups are built.
//!
//! The outline of a group bounds its score: no quantile is above the maximum, for example. Of `n` groups in random order, only about
//! `k ln(n / k)` beat the `k` leaders before them.

use crate::SeriesRollups;
use hourmark_model::domain::{AppId, Marking, NS_PER_MS, Rollup, SketchConfig, Statistic};
use hourmark_model::segment::Outline;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A bound is widened by this fraction, because it is rounded differently than a score.
const ROUNDING_SLACK: f64 = 1e-9;

/// A number that series can be ranked by.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Criterion {
    /// A statistic of the response times, or their count.
    Latency(Statistic),
    /// The fraction of failures among the events with a known outcome.
    ErrorRate,
    /// The number of failures.
    ErrorCount,
}

/// The scores of the leading groups of a page so far.
#[derive(Debug, Clone)]
pub struct Shortlist {
    criterion: Criterion,
    /// 1, or -1 if the smallest score comes first. Scores are multiplied by it, so that the leaders have the largest ones.
    direction: f64,
    period: usize,
    count_min: u64,
    leaders_max: usize,
    /// Descending.
    leaders: Vec<f64>,
    /// The groups that get further events after the page is read, so that their stored scores mean nothing.
    incomplete: Arc<BTreeMap<AppId, BTreeSet<Vec<u8>>>>,
    left_out: LeftOut,
}

/// What a [`Shortlist`] has ruled out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeftOut {
    /// How many groups had enough events to be ranked.
    pub groups: u64,
    /// The events of all groups in the ranked period.
    pub events: u64,
}

impl Criterion {
    /// Returns its value in a rollup that is not empty; `None` if it needs outcomes or durations, and no event has one.
    pub fn of(self, rollup: &Rollup, sketch: &SketchConfig) -> Option<f64> {
        match self {
            Criterion::Latency(statistic) => statistic.is_known(rollup).then(|| statistic.of(rollup, sketch).value),
            Criterion::ErrorRate => rollup.error_rate(),
            Criterion::ErrorCount => rollup.error_count().map(|errors| errors as f64),
        }
    }

    /// Returns the lowest and the highest value that it can have for events with this outline, if it has one.
    fn range(self, outline: Outline) -> [f64; 2] {
        let Outline { count, outcomes: [successes, failures], sum_ns, min_ns, max_ns } = outline;
        let ms = |ns: f64| ns / NS_PER_MS as f64;
        let exactly = match self {
            // The events without an outcome may turn out to be successes.
            Criterion::ErrorRate => {
                return [count, successes + failures].map(|known| failures as f64 / known.max(1) as f64);
            }
            Criterion::ErrorCount => failures as f64,
            Criterion::Latency(Statistic::Count) => count as f64,
            // The stored time of such a failure may not be its duration.
            Criterion::Latency(statistic @ (Statistic::Sum | Statistic::Average | Statistic::Quantile(_)))
                if min_ns <= 1 && failures > 0 =>
            {
                return [0.0, ms(if statistic == Statistic::Sum { sum_ns as f64 } else { max_ns as f64 })];
            }
            Criterion::Latency(Statistic::Sum) => ms(sum_ns as f64),
            Criterion::Latency(Statistic::Average) => ms(sum_ns as f64) / count as f64,
            Criterion::Latency(Statistic::Quantile(_)) => return [ms(min_ns as f64), ms(max_ns as f64)],
            Criterion::Latency(Statistic::Below(_) | Statistic::Apdex(_)) => return [0.0, 1.0],
        };
        [exactly; 2]
    }
}

impl Shortlist {
    /// Returns one for the first `leaders_max` of the groups that have at least `count_min` events in the period at this index.
    pub fn new(
        criterion: Criterion,
        is_ascending: bool,
        period: usize,
        count_min: u64,
        leaders_max: usize,
    ) -> Shortlist {
        Shortlist {
            criterion,
            direction: if is_ascending { -1.0 } else { 1.0 },
            period,
            count_min: count_min.max(1),
            leaders_max,
            leaders: Vec::new(),
            incomplete: Arc::default(),
            left_out: LeftOut::default(),
        }
    }

    /// Returns one that neither rules out these series, nor rules out others by them.
    pub fn except<'a>(self, series: impl Iterator<Item = &'a SeriesRollups>) -> Shortlist {
        let mut incomplete: BTreeMap<AppId, BTreeSet<Vec<u8>>> = BTreeMap::new();
        for (app, group) in series.filter_map(|series| Some((&series.app, series.route.as_ref()?))) {
            incomplete.entry(app.clone()).or_default().insert(group.as_str().into());
        }
        Shortlist { incomplete: Arc::new(incomplete), ..self }
    }

    /// Returns the index of the ranked period.
    pub fn period(&self) -> usize {
        self.period
    }

    /// Returns whether a group with this outline in the ranked period cannot be among the first, and then counts it as left out.
    pub fn rules_out(&mut self, app: &AppId, group: &[u8], outline: Outline) -> bool {
        let is_ranked = outline.count >= self.count_min;
        if (is_ranked && self.may_lead(outline)) || self.is_incomplete(app, group) {
            return false;
        }
        self.left_out.groups += u64::from(is_ranked);
        self.left_out.events += outline.count;
        true
    }

    /// Notes the score of a group that was not ruled out.
    pub fn add(&mut self, series: &SeriesRollups, sketch: &SketchConfig) {
        let is_complete =
            series.route.as_ref().is_some_and(|group| !self.is_incomplete(&series.app, group.as_str().as_bytes()));
        let ranked = series.of(self.period).filter(|rollup| is_complete && rollup.count() >= self.count_min);
        // The marking of the app is not known yet, and may still lower an error rate.
        let ranked =
            ranked.filter(|rollup| self.criterion != Criterion::ErrorRate || !Marking::OnlyFailures.changes(rollup));
        if let Some(score) =
            ranked.and_then(|rollup| self.criterion.of(rollup, sketch)).map(|score| self.direction * score)
        {
            self.leaders.insert(self.leaders.partition_point(|other| *other >= score), score);
            self.leaders.truncate(self.leaders_max);
        }
    }

    /// Returns what it has ruled out.
    pub fn left_out(&self) -> LeftOut {
        self.left_out
    }

    fn may_lead(&self, outline: Outline) -> bool {
        let Some(last) = self.leaders.last().filter(|_| self.leaders.len() == self.leaders_max) else { return true };
        // A tie is decided by the names, so it is not ruled out.
        let [low, high] = self.criterion.range(outline);
        let best = (self.direction * low).max(self.direction * high);
        best + best.abs() * ROUNDING_SLACK >= *last
    }

    fn is_incomplete(&self, app: &AppId, group: &[u8]) -> bool {
        self.incomplete.get(app).is_some_and(|groups| groups.contains(group))
    }
}
