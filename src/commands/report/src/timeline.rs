//! The rollups of a run over time. The step grows with the run, so that the number of steps is bounded.

use super::recorder::{Recorders, Sample};
use hourmark_model::domain::{EventTime, Rollup, SketchConfig};
use std::collections::BTreeMap;

/// The first apps of the input have their own charts. All others share one more rollup in each step.
pub const CHARTED_APPS_MAX: usize = 20;

/// About one point for each pixel of a chart.
const POINTS_MAX: u64 = 360;

/// The steps in seconds. Each divides the next, so that points can be merged. After the last one, the step doubles.
const STEPS: [u64; 11] = [1, 5, 10, 30, 60, 300, 600, 1800, 3600, 6 * 3600, 24 * 3600];

/// The first series of the input have their own periods. All others share one more rollup in each period.
pub const TIMED_SERIES_MAX: usize = 2000;

/// A run has from half this many periods to this many. Periods should outlast a slow phase, and be enough to give a variance.
const PERIODS_MAX: usize = 24;

/// What a timeline is for.
#[derive(Debug, Clone, Copy)]
pub enum Purpose {
    /// Many round steps, by the number of the app.
    Charts,
    /// A few long periods, by the number of the series.
    Noise,
}

/// The steps that have events.
pub struct Timeline {
    purpose: Purpose,
    step_ms: u64,
    /// By the start of the step in ms, and then by the number of the app or series.
    steps: BTreeMap<u64, Recorders>,
}

/// A finished [`Timeline`].
#[derive(Debug, Default, PartialEq)]
pub struct Steps {
    pub step_ms: u64,
    /// The start of each step, ascending, with its rollups by the number of the app or series.
    pub rollups: Vec<(EventTime, Vec<Rollup>)>,
}

impl Timeline {
    pub fn new(purpose: Purpose) -> Timeline {
        Timeline { purpose, step_ms: STEPS[0] * 1000, steps: BTreeMap::new() }
    }

    pub fn record(&mut self, [series, app]: [u32; 2], sample: &Sample, sketch: &SketchConfig) {
        let number = match self.purpose {
            Purpose::Charts => CHARTED_APPS_MAX.min(app as usize),
            Purpose::Noise => TIMED_SERIES_MAX.min(series as usize),
        };
        let known = self.steps.len();
        self.step_at(sample.time.0).record(number, sample, sketch);
        if self.steps.len() > known {
            self.fit(sketch);
        }
    }

    pub fn merge(&mut self, other: Timeline, sketch: &SketchConfig) {
        while self.step_ms < other.step_ms {
            self.coarsen(sketch);
        }
        self.add_steps(other.steps, sketch);
        self.fit(sketch);
    }

    pub fn finish(self, sketch: &SketchConfig) -> Steps {
        let rollups = self.steps.into_iter().map(|(start, recorders)| (EventTime(start), recorders.finish(sketch)));
        Steps { step_ms: self.step_ms, rollups: rollups.collect() }
    }

    fn step_at(&mut self, ms: u64) -> &mut Recorders {
        self.steps.entry(ms - ms % self.step_ms).or_default()
    }

    fn fit(&mut self, sketch: &SketchConfig) {
        while self.has_too_many_steps() {
            self.coarsen(sketch);
        }
    }

    fn has_too_many_steps(&self) -> bool {
        match self.purpose {
            Purpose::Charts => self.span_ms() >= POINTS_MAX * self.step_ms,
            Purpose::Noise => self.steps.len() > PERIODS_MAX,
        }
    }

    /// Returns the time from the start of the first step to the start of the last.
    fn span_ms(&self) -> u64 {
        self.steps.keys().next().zip(self.steps.keys().next_back()).map_or(0, |(first, last)| last - first)
    }

    fn coarsen(&mut self, sketch: &SketchConfig) {
        let next = STEPS.into_iter().map(|seconds| seconds * 1000).find(|ms| *ms > self.step_ms);
        self.step_ms = next.filter(|_| matches!(self.purpose, Purpose::Charts)).unwrap_or(2 * self.step_ms);
        let steps = std::mem::take(&mut self.steps);
        self.add_steps(steps, sketch);
    }

    fn add_steps(&mut self, steps: BTreeMap<u64, Recorders>, sketch: &SketchConfig) {
        for (start, recorders) in steps {
            self.step_at(start).merge(recorders, sketch);
        }
    }
}
