//! What the scrapers of one region have stored, and from when queries see it. Times are Unix ms.

use super::process::{Labels, Process, named};
use super::selector::Selector;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// One attempt of a scraper to read a target.
#[derive(Clone, Copy)]
pub struct Scrape<'a> {
    /// The labels of the target.
    pub target: &'a Labels,
    /// Which replica of Prometheus scrapes: 0 or 1.
    pub scraper: u8,
    /// The timestamp of all its samples.
    pub time_ms: u64,
}

/// The samples of all series.
#[derive(Default)]
pub struct Samples {
    /// Oldest first.
    series: BTreeMap<Labels, Vec<Sample>>,
    /// The series `up` of the targets that are gone, and since when.
    stale: BTreeMap<Labels, u64>,
}

/// One value of a series.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) time_ms: u64,
    pub(super) value: f64,
    pub(super) scraper: u8,
    visible_ms: u64,
}

impl Samples {
    /// Stores a scrape, which has failed if it has no process. `late_ms` says how late the sample of each series arrives, and returns
    /// `None` for a sample that never does.
    pub fn record(
        &mut self,
        Scrape { target, scraper, time_ms }: Scrape<'_>,
        process: Option<&Process>,
        late_ms: &mut dyn FnMut(&Labels) -> Option<u64>,
    ) {
        let up = (named("up"), f64::from(u8::from(process.is_some())));
        for (mut labels, value) in process.into_iter().flat_map(Process::expose).chain([up]) {
            labels.extend(target.clone());
            let Some(late_ms) = late_ms(&labels) else { continue };
            let samples = self.series.entry(labels).or_default();
            let place = samples.partition_point(|sample| sample.time_ms <= time_ms);
            samples.insert(place, Sample { time_ms, value, scraper, visible_ms: time_ms + late_ms });
        }
    }

    /// Marks a target as gone. Without that mark, it looks current for five minutes after its last scrape.
    pub fn mark_stale(&mut self, target: &Labels, time_ms: u64) {
        self.stale.insert(named("up").into_iter().chain(target.clone()).collect(), time_ms);
    }

    pub(super) fn is_stale(&self, series: &Labels, now_ms: u64) -> bool {
        self.stale.get(series).is_some_and(|since_ms| *since_ms <= now_ms)
    }

    /// Returns the selected series, each with its visible samples in a range, which may be none.
    pub(super) fn select(
        &self,
        selector: &Selector,
        range_ms: RangeInclusive<u64>,
        now_ms: u64,
    ) -> Vec<(&Labels, Vec<Sample>)> {
        let visible = |samples: &[Sample]| {
            let start = samples.partition_point(|sample| sample.time_ms < *range_ms.start());
            let within = samples[start..].iter().take_while(|sample| sample.time_ms <= *range_ms.end());
            within.filter(|sample| sample.visible_ms <= now_ms).copied().collect()
        };
        let selected = self.series.iter().filter(|(labels, _)| selector.matches(labels));
        selected.map(|(labels, samples)| (labels, visible(samples))).collect()
    }
}
