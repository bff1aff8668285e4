//! The events of one series and window, and an accumulator for them that can be reused without allocating.

use super::sample::Sample;
use super::summary::Summary;
use crate::domain::{EXACT_VALUES_MAX, Rollup, SketchConfig};

/// Samples are added to a summary once there are this many. Most cells have a few, and a short loop costs more to leave than to run.
const PENDING_MAX: usize = 256;

/// A decoded cell. It is not empty.
#[derive(Debug, Clone, Copy)]
pub enum CellView<'a> {
    /// Up to 64 events, ascending by value.
    Samples(&'a [Sample]),
    /// More events, or weighted ones.
    Summary(&'a Summary),
}

/// The numbers of some events that need no distribution, and so are cheap to compute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outline {
    /// How many values there are.
    pub count: u64,
    /// How many of them are successes, and how many are failures.
    pub outcomes: [u64; 2],
    /// Their sum in ns.
    pub sum_ns: u128,
    /// The smallest one in ns, or `u64::MAX`.
    pub min_ns: u64,
    /// The largest one in ns, or 0.
    pub max_ns: u64,
}

impl Outline {
    /// That of no events.
    pub const EMPTY: Outline = Outline { count: 0, outcomes: [0; 2], sum_ns: 0, min_ns: u64::MAX, max_ns: 0 };
}

/// The sum of cells, samples and rollups. It depends only on their events, as a [`Rollup`] does.
#[derive(Debug, Default)]
pub struct CellSum {
    /// The events that are not in the summary.
    samples: Vec<Sample>,
    summary: Option<Box<Summary>>,
    has_summary: bool,
}

impl CellSum {
    /// Adds a cell. Its samples may be in any order, and more than 64.
    #[inline(always)]
    pub fn add(&mut self, cell: CellView<'_>, config: &SketchConfig) {
        match cell {
            CellView::Samples(samples) if samples.len() >= PENDING_MAX => self.summary().add_samples(samples, config),
            CellView::Samples(samples) => {
                self.samples.extend_from_slice(samples);
                if self.samples.len() >= PENDING_MAX {
                    self.summarize(config);
                }
            }
            CellView::Summary(summary) => self.summary().merge(summary, config),
        }
    }

    /// Adds samples in any order.
    #[inline]
    pub fn extend(&mut self, samples: impl Iterator<Item = Sample>) {
        self.samples.extend(samples);
    }

    /// Adds a rollup, without its quarters. Returns `None`, and adds nothing, if it is empty or its parts contradict it.
    pub fn add_rollup(&mut self, rollup: &Rollup, config: &SketchConfig) -> Option<()> {
        let summary = Summary::of_rollup(rollup, config)?;
        match summary.to_samples() {
            Some(samples) => self.add(CellView::Samples(&samples), config),
            None => self.add(CellView::Summary(&summary), config),
        }
        Some(())
    }

    /// Returns an outline with these events added.
    pub fn add_to(&self, mut outline: Outline) -> Outline {
        outline.count += self.samples.len() as u64;
        for sample in &self.samples {
            outline.outcomes[0] += u64::from(sample.outcome_code() & 1);
            outline.outcomes[1] += u64::from(sample.outcome_code() >> 1 & 1);
            outline.sum_ns += u128::from(sample.value);
            outline.min_ns = outline.min_ns.min(sample.value);
            outline.max_ns = outline.max_ns.max(sample.value);
        }
        let Some(summary) = self.summary.as_ref().filter(|_| self.has_summary) else { return outline };
        outline.outcomes = [0, 1].map(|kind| outline.outcomes[kind] + summary.lanes[kind + 1].count);
        for lane in summary.lanes.iter().filter(|lane| lane.count > 0) {
            outline.count += lane.count;
            outline.sum_ns += lane.sum;
            outline.min_ns = outline.min_ns.min(lane.min);
            outline.max_ns = outline.max_ns.max(lane.max);
        }
        outline
    }

    /// Returns the sum as a cell. It must not be empty.
    pub fn view(&mut self, config: &SketchConfig) -> CellView<'_> {
        if self.has_summary || self.samples.len() > EXACT_VALUES_MAX {
            let summary = self.summarize(config);
            summary.sort();
            return CellView::Summary(summary);
        }
        self.samples.sort_unstable_by_key(|sample| u128::from(sample.value) << 16 | u128::from(sample.tag));
        CellView::Samples(&self.samples)
    }

    /// Returns the sum as a rollup, and becomes empty.
    pub fn take_rollup(&mut self, config: &SketchConfig) -> Rollup {
        let rollup = self.summarize(config).to_rollup(config);
        self.clear();
        rollup
    }

    /// Removes all events, and keeps the memory.
    pub fn clear(&mut self) {
        self.samples.clear();
        self.has_summary = false;
    }

    /// Moves the samples into the summary.
    fn summarize(&mut self, config: &SketchConfig) -> &mut Summary {
        let mut samples = std::mem::take(&mut self.samples);
        self.summary().add_samples(&samples, config);
        samples.clear();
        self.samples = samples;
        self.summary()
    }

    fn summary(&mut self) -> &mut Summary {
        let summary = self.summary.get_or_insert_default();
        if !std::mem::replace(&mut self.has_summary, true) {
            summary.clear();
        }
        summary
    }
}
