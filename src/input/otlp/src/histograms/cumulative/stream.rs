//! The last counted point of one stream, and what a later reading adds to it.
//!
//! A counter that falls has restarted, or several processes answer under one name. The [run](super::run) decides which. If they share the
//! name, the point stays at the highest counts. So the busiest process counts, and the requests of the others are lost.

use super::sample::{Counts, Reading, Requests, YOUNG_MS};
use crate::histograms::Flaw;
use hourmark_model::domain::{MS_PER_HOUR, MS_PER_MINUTE};
use serde::{Deserialize, Serialize};

/// Samples that are closer in time can be in the wrong order. A scrape has the time at which it began, and may take this long by default.
pub const SKEW_MS: u64 = 10_000;

/// How long [`Falls::mark`] stays the same.
const MARK_MS: u64 = 2 * MS_PER_MINUTE;

/// How long a stream remembers its last fall.
const FALLS_MS: u64 = MS_PER_HOUR;

/// The most processes that a stream tells apart under one name.
const SHARERS_MAX: usize = 16;

/// One histogram of one process. It is stored with postcard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Stream {
    /// The last counted point.
    pub last: Counts,
    /// The time of the last sample that agreed with that point. The layout has it in a place of its own.
    #[serde(skip)]
    pub time_ms: u64,
    /// The ID of the name under which that point was read.
    pub writer: u32,
    /// The time and the point at which the counting began, if an import of history may still count the requests before it.
    pub first: Option<(u64, Counts)>,
    falls: Option<Box<Falls>>,
}

/// What a stream remembers after a reading that was lower than its point.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Falls {
    /// The time of the last such reading.
    time_ms: u64,
    /// An earlier point with its time. If the point is always fresh, only this can prove that a reading is too low.
    mark: Option<(u64, Counts)>,
    /// See [`Stream::restarted_ms`].
    restarted_ms: u64,
    /// The points from before its restarts, each of which may belong to a process that still runs.
    before_restarts: Vec<Counts>,
    /// Whether several processes share the stream.
    is_shared: bool,
    /// The totals of the processes that do not count.
    sharers: Vec<u64>,
}

impl Stream {
    pub fn new(last: Counts, time_ms: u64, writer: u32) -> Stream {
        Stream { last, time_ms, writer, first: None, falls: None }
    }

    pub fn is_shared(&self) -> bool {
        self.falls.as_ref().is_some_and(|falls| falls.is_shared)
    }

    /// Returns the time of the sample that has shown its last restart, or 0. The samples before it are of the old counts.
    pub fn restarted_ms(&self) -> u64 {
        self.falls.as_ref().map_or(0, |falls| falls.restarted_ms)
    }

    /// Returns whether a sample at this time says anything new.
    pub fn is_before(&self, time_ms: u64) -> bool {
        self.time_ms.max(self.falls.as_ref().map_or(0, |falls| falls.time_ms)) < time_ms
    }

    /// Returns whether a reading is lower than what the stream certainly had before it.
    pub fn has_fallen_to(&self, reading: &Reading, time_ms: u64) -> bool {
        let mark =
            self.falls.as_ref().and_then(|falls| falls.mark.as_ref()).map(|(time_ms, counts)| (*time_ms, counts));
        let is_above = |(then_ms, counts)| time_ms >= then_ms + SKEW_MS && reading.counts.is_below(counts);
        is_above((self.time_ms, &self.last)) || mark.is_some_and(is_above)
    }

    /// Returns whether a reading and the point cannot be of one rising sequence.
    pub fn contradicts(&self, reading: &Reading, time_ms: u64) -> bool {
        let is_early = time_ms + SKEW_MS <= self.time_ms && reading.counts.total() > self.last.total();
        is_early || self.has_fallen_to(reading, time_ms)
    }

    /// Begins again at `counts`, because of a sample at this time.
    pub fn restart(&mut self, counts: Counts, time_ms: u64) {
        let old = std::mem::replace(&mut self.last, counts);
        let falls = self.falls.get_or_insert_default();
        falls.time_ms = time_ms;
        falls.restarted_ms = time_ms;
        falls.mark = None;
        falls.before_restarts.truncate(SHARERS_MAX - 1);
        falls.before_restarts.insert(0, old);
    }

    /// Returns the highest point from before a restart that a reading could continue; `None` without a restart.
    pub fn earlier_point_for(&self, reading: &Reading) -> Option<Option<&Counts>> {
        let earlier = &self.falls.as_ref().filter(|falls| !falls.before_restarts.is_empty())?.before_restarts;
        let continued = earlier.iter().filter(|counts| !reading.counts.is_below(counts));
        Some(continued.max_by_key(|counts| counts.total()))
    }

    /// Takes a reading for that of a process from before a restart. Returns the requests that are missing if it was a restart after all.
    pub fn return_to_earlier_point(&mut self, reading: &Reading) -> u64 {
        let Some(earlier) = self.earlier_point_for(reading).flatten().cloned() else { return 0 };
        self.falls.iter_mut().for_each(|falls| falls.is_shared = true);
        let skipped = earlier.total().saturating_sub(self.last.total());
        if skipped > 0 {
            self.last = earlier;
        }
        skipped
    }

    /// Moves the point to a reading that is not lower, and returns the difference, if any.
    pub fn rise(&mut self, reading: &Reading, time_ms: u64, writer: u32) -> Option<Requests> {
        self.falls.take_if(|falls| time_ms > falls.time_ms + FALLS_MS);
        self.time_ms = self.time_ms.max(time_ms);
        if reading.counts.total() == self.last.total() {
            return None;
        }
        let (rises, counted) = reading.counts.minus(&self.last);
        let sum = counted.sum.zip(self.last.sum).map(|(new, old)| (new - old).max(0.0));
        self.last = counted;
        self.writer = writer;
        Some(Requests::New(rises, sum))
    }

    /// Notes a later reading that is lower, and is no restart. Returns the requests that it shows to be missing.
    pub fn fall(&mut self, reading: &Reading, time_ms: u64) -> Option<Requests> {
        let is_certain = self.has_fallen_to(reading, time_ms);
        let falls = self.falls.get_or_insert_default();
        falls.time_ms = time_ms;
        if falls.mark.as_ref().is_none_or(|(marked_ms, _)| time_ms > marked_ms + MARK_MS) {
            falls.mark = Some((self.time_ms, self.last.clone()));
        }
        if !is_certain {
            return None;
        }
        falls.is_shared = true;
        let lost = falls.add_sharer(reading.counts.total());
        // The process with the highest counts has ended, so another one takes its place.
        if time_ms > self.time_ms + YOUNG_MS {
            self.restart(reading.counts.compact(), time_ms);
            self.time_ms = time_ms;
        }
        (lost > 0).then_some(Requests::Lost(lost, Flaw::Shared))
    }
}

impl Falls {
    /// Takes a total for that of the process that is closest below it, or else of a further one. Returns by how much it has risen.
    fn add_sharer(&mut self, total: u64) -> u64 {
        if let Some(closest) = self.sharers.iter_mut().filter(|known| **known <= total).max() {
            return total - std::mem::replace(closest, total);
        }
        self.sharers.truncate(SHARERS_MAX - 1);
        self.sharers.insert(0, total);
        total
    }
}
