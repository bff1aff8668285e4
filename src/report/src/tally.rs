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
    sketch: SketchConfig,
}

impl Tally {
    pub fn new(timeline: Option<Timeline>, sketch: SketchConfig) -> Tally {
        Tally { recorders: Recorders::default(), activity: Activity::default(), timeline, sketch }
    }

    #[inline]
    pub fn record(&mut self, [series, app]: [u32; 2], sample: &Sample) {
        self.recorders.record(series as usize, sample, &self.sketch);
        self.activity.add(sample.time);
        if let Some(timeline) = &mut self.timeline {
            timeline.record(app as usize, sample, &self.sketch);
        }
    }

    pub fn merge(&mut self, other: Tally) {
        self.recorders.merge(other.recorders, &self.sketch);
        self.activity.merge(&other.activity);
        if let Some((own, other)) = self.timeline.as_mut().zip(other.timeline) {
            own.merge(other, &self.sketch);
        }
    }
}
