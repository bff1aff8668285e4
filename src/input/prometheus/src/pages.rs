//! Fetches the scrapes of a time range, some instances at a time, in queries that the server and the node can afford.

use crate::api::Api;
use crate::error::Error;
use crate::labels::Labels;
use crate::memory::Reservation;
use crate::periods::RANGE_MS_MAX;
use crate::response::Series;
use crate::scrapes::{Target, Targets, UP};
use hourmark_model::domain::{MS_PER_MINUTE, Minute};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// The most instances of a page. In the longest range, they are 2.5 million samples for usual services.
pub const INSTANCES_MAX: usize = 25;

/// Nothing is known about the size of the first range, so it is short.
const FIRST_RANGE_MS: u64 = 2 * MS_PER_MINUTE;

/// A shorter range would save little, because each one overlaps the one before it.
const RANGE_MS_MIN: u64 = MS_PER_MINUTE;

/// A page aims at this many samples, which are about 10 MB of JSON.
const SAMPLES_TARGET: usize = 400_000;

/// After a query was too large, nothing grows for this many ranges, so that the server rarely has to reject one.
const HELD_RANGES: u32 = 50;

/// How long an instance is skipped after it was too large by itself.
const SKIPPED_FOR: Duration = Duration::from_mins(10);

/// How much a track asks for at a time. It adapts to what it gets.
#[derive(Debug, Clone)]
pub struct Size {
    pub range_ms: u64,
    instances: usize,
    /// For how many further ranges nothing grows.
    held_ranges: u32,
    /// When each skipped instance is tried again.
    skipped: BTreeMap<String, Instant>,
}

/// The pages of one range.
pub struct Pages<'a> {
    api: &'a Api,
    times_ms: Range<u64>,
    targets: Targets,
    /// The instances that are still to be read, the next one last.
    rest: Vec<String>,
    /// The size at which the range began.
    first_size: (usize, u32),
    /// The most samples that a single query must have: those of one instance, or those that list all.
    least_samples: usize,
}

/// What comes next in a range.
pub enum Fetched {
    /// The series of some instances, and the memory for counting them.
    Page(Vec<Series>, Reservation),
    /// These targets of an instance have more series than can be read. Each comes with the minutes of its scrapes.
    Skipped(Vec<(Labels, Range<Minute>)>),
    /// The range is too long, and the size has shrunk.
    TooLong,
    /// The range is complete.
    End,
}

impl Default for Size {
    fn default() -> Size {
        Size { range_ms: FIRST_RANGE_MS, instances: INSTANCES_MAX, held_ranges: 0, skipped: BTreeMap::new() }
    }
}

impl Size {
    /// Starts over after a failure, with fewer instances in case it was a timeout. Some servers report any failure as a limit.
    pub fn after_failure(self) -> Size {
        Size { instances: self.instances.div_ceil(2), skipped: self.skipped, ..Size::default() }
    }
}

impl<'a> Pages<'a> {
    /// Lists the instances that have been scraped in some times.
    pub async fn list(api: &'a Api, times_ms: Range<u64>, size: &mut Size) -> Result<Pages<'a>, Error> {
        let ups = api.target_samples(&[UP], &times_ms).await?;
        let least_samples = samples_in(&ups);
        let targets = api.compute(move || Targets::new(&ups)).await;
        let answering = targets.by_instance.iter().filter(|(_, targets)| targets.values().any(Target::is_up));
        let rest = answering.rev().map(|(instance, _)| instance.clone()).collect();
        size.skipped.retain(|instance, until| Instant::now() < *until || targets.by_instance.contains_key(instance));
        Ok(Pages { api, times_ms, targets, rest, first_size: (size.instances, size.held_ranges), least_samples })
    }

    /// Fetches the next page. `length_ms` is the length of the range without its overlap.
    pub async fn next(&mut self, size: &mut Size, length_ms: u64) -> Result<Fetched, Error> {
        let mut may_divide = false;
        loop {
            let Some(next) = self.rest.last() else {
                size.held_ranges = size.held_ranges.saturating_sub(1);
                if length_ms >= size.range_ms && 2 * self.least_samples <= SAMPLES_TARGET && size.held_ranges == 0 {
                    size.range_ms = (2 * size.range_ms).min(RANGE_MS_MAX);
                }
                return Ok(Fetched::End);
            };
            if size.skipped.get(next).is_some_and(|until| *until <= Instant::now()) {
                match self.can_read_one_scrape(next).await? {
                    true => size.skipped.remove(next),
                    false => size.skipped.insert(next.clone(), Instant::now() + SKIPPED_FOR),
                };
            }
            if size.skipped.contains_key(next) {
                let targets = self.targets.by_instance[next].iter().filter(|(_, target)| target.is_up());
                let targets = targets.map(|(labels, target)| (labels.clone(), target.minutes())).collect();
                self.rest.pop();
                return Ok(Fetched::Skipped(targets));
            }
            let wanted = self
                .rest
                .iter()
                .rev()
                .take(if may_divide { 1 } else { size.instances })
                .take_while(|instance| !size.skipped.contains_key(*instance));
            let instances = Vec::from_iter(wanted.map(|instance| &self.targets.by_instance[instance]));
            let (count, targets) = (instances.len(), Vec::from_iter(instances.into_iter().flat_map(BTreeMap::keys)));
            match self.api.scrape_samples(&targets, &self.times_ms, may_divide).await {
                Ok((series, memory)) => {
                    let per_instance = (samples_in(&series) / count).max(1);
                    let most = if size.held_ranges > 0 { size.instances } else { 2 * size.instances };
                    size.instances = (SAMPLES_TARGET / per_instance).clamp(1, most.min(INSTANCES_MAX));
                    self.least_samples = self.least_samples.max(per_instance);
                    self.rest.truncate(self.rest.len() - count);
                    return Ok(Fetched::Page(series, memory));
                }
                Err(Error::TooLarge(_)) if count > 1 => (size.instances, size.held_ranges) = (count / 2, HELD_RANGES),
                Err(Error::TooLarge(_)) if !may_divide && self.can_read_one_scrape(next).await? => {
                    if length_ms > RANGE_MS_MIN {
                        (size.range_ms, size.held_ranges) = ((length_ms / 2).max(RANGE_MS_MIN), HELD_RANGES);
                        return Ok(Fetched::TooLong);
                    }
                    may_divide = true;
                }
                // The other instances were not the cause.
                Err(Error::TooLarge(_)) => {
                    size.skipped.insert(next.clone(), Instant::now() + SKIPPED_FOR);
                    (size.instances, size.held_ranges) = self.first_size;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Tries the last scrape of an instance. If that is too large, shorter ranges would only keep the server busy.
    async fn can_read_one_scrape(&self, instance: &str) -> Result<bool, Error> {
        let targets = &self.targets.by_instance[instance];
        let last_ms = targets.values().map(|target| target.last_ms).max().unwrap_or(0);
        match self.api.scrape_samples(&Vec::from_iter(targets.keys()), &(last_ms..last_ms + 1), false).await {
            Err(Error::TooLarge(_)) => Ok(false),
            read => read.map(|_| true),
        }
    }
}

fn samples_in(series: &[Series]) -> usize {
    series.iter().map(Series::samples).sum()
}
