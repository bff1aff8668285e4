//! Builds a rollup from single events, with one sketch insertion for each.
//!
//! A rollup with mixed outcomes adds each value twice, and every call touches several cache lines. So a recorder keeps the kinds of
//! outcomes apart until the end, and adds values in groups.

use hourmark_model::domain::{EventTime, Outcome, ResponseTime, Rollup, SketchConfig, Weight};

/// The number of values that are added to a rollup at a time.
const GROUP_MAX: usize = 32;

/// An event without its names.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    pub time: EventTime,
    pub value: ResponseTime,
    pub outcome: Outcome,
    pub weight: Weight,
}

/// The values of one series. The result does not depend on the order of recording and merging.
#[derive(Default)]
pub struct Recorder {
    /// The latest values. They all have `outcome`.
    group: Vec<ResponseTime>,
    outcome: Outcome,
    /// For unknown outcomes, successes and failures.
    parts: [Option<Box<Rollup>>; 3],
}

/// Recorders by number. The list grows as needed.
#[derive(Default)]
pub struct Recorders(Vec<Recorder>);

impl Recorders {
    #[inline]
    pub fn record(&mut self, number: usize, sample: &Sample, sketch: &SketchConfig) {
        if number >= self.0.len() {
            self.0.resize_with(number + 1, Recorder::default);
        }
        self.0[number].record(sample, sketch);
    }

    pub fn merge(&mut self, mut other: Recorders, sketch: &SketchConfig) {
        if other.0.len() > self.0.len() {
            std::mem::swap(self, &mut other);
        }
        for (own, other) in self.0.iter_mut().zip(other.0) {
            own.merge(other, sketch);
        }
    }

    /// Returns the rollups in the order of their numbers. Some may be empty.
    pub fn finish(self, sketch: &SketchConfig) -> Vec<Rollup> {
        self.0.into_iter().map(|recorder| recorder.finish(sketch)).collect()
    }
}

impl Recorder {
    #[inline]
    fn record(&mut self, sample: &Sample, sketch: &SketchConfig) {
        if sample.weight != Weight::ONE {
            let weighted = Rollup::weighted(sample.value, sample.weight, sample.outcome, false, sketch);
            return self.parts[part_of(sample.outcome)].get_or_insert_default().merge(&weighted, sketch);
        }
        if sample.outcome != self.outcome || self.group.len() == GROUP_MAX {
            self.flush(sketch);
            self.outcome = sample.outcome;
        }
        self.group.push(sample.value);
    }

    fn flush(&mut self, sketch: &SketchConfig) {
        if !self.group.is_empty() {
            let part = self.parts[part_of(self.outcome)].get_or_insert_default();
            part.record_with(self.outcome, self.group.iter().copied(), 0, sketch);
            self.group.clear();
        }
    }

    fn merge(&mut self, mut other: Recorder, sketch: &SketchConfig) {
        other.flush(sketch);
        for (own, other) in self.parts.iter_mut().zip(other.parts) {
            if let Some(other) = other {
                own.get_or_insert_default().merge(&other, sketch);
            }
        }
    }

    fn finish(mut self, sketch: &SketchConfig) -> Rollup {
        self.flush(sketch);
        let mut whole = Rollup::default();
        for part in self.parts.iter().flatten() {
            whole.merge(part, sketch);
        }
        whole
    }
}

fn part_of(outcome: Outcome) -> usize {
    outcome.kind().map_or(0, |kind| kind as usize + 1)
}
