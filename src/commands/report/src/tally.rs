//! What one thread has counted. Merged tallies give the same result however the events were divided among them.

use super::activity::Activity;
use super::recorder::{Recorders, Sample};
use super::timeline::Timeline;
use hourmark_model::domain::SketchConfig;

/// The events within the window.
pub struct Tally {
    /// By the number of the series.
    pub recorders: Recorders,
    pub activity: Activity,
    pub timeline: Option<Timeline>,
    pub periods: Option<Timeline>,
    sketch: SketchConfig,
}

impl Tally {
    pub fn new(timeline: Option<Timeline>, periods: Option<Timeline>, sketch: SketchConfig) -> Tally {
        Tally { recorders: Recorders::default(), activity: Activity::default(), timeline, periods, sketch }
    }

    #[inline]
    pub fn record(&mut self, [series, app]: [u32; 2], sample: &Sample) {
        self.recorders.record(series as usize, sample, &self.sketch);
        self.activity.add(sample.time);
        if let Some(timeline) = &mut self.timeline {
            timeline.record([series, app], sample, &self.sketch);
        }
        if let Some(periods) = &mut self.periods {
            periods.record([series, app], sample, &self.sketch);
        }
    }

    pub fn merge(&mut self, other: Tally) {
        self.recorders.merge(other.recorders, &self.sketch);
        self.activity.merge(&other.activity);
        for (own, other) in
            self.timeline.iter_mut().zip(other.timeline).chain(self.periods.iter_mut().zip(other.periods))
        {
            own.merge(other, &self.sketch);
        }
    }
}
