//! A stretch of time in which all requests of a process are accounted for, and the sample that extends it.
//!
//! A process usually has one run. While its history is imported, it has a second one, which grows until it reaches the first.

use super::sample::{Counts, Gain, INTERVAL_MS, Reading, Requests, Role, Sample, UNPROVEN_MAX, YOUNG_MS, total};
use super::stream::Stream;
use crate::histograms::Flaw;
use cluster_base::planted;
use hourmark_model::domain::MS_PER_HOUR;
use hourmark_model::format::POINTS_HOURS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Samples that are this close are parts of one export, which a Collector has divided.
const PARTS_MS: u64 = 1000;

/// After a restart, a process may serve this many times as fast as it did before.
const SURGE_MAX: u128 = 10;

/// The streams of a process, from one sample to another. It is stored with postcard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub from_ms: u64,
    pub to_ms: u64,
    /// Before this time, a stream may be unknown only because the first samples have lacked it.
    pub complete_from_ms: u64,
    /// Whether it begins at a seed, whose requests nobody has counted or stored as lost yet.
    pub is_seeded: bool,
    /// The requests that it has seen since a time.
    seen: (u64, u64),
    /// By [`Reading::key`]. The layout has them in a place of their own.
    #[serde(skip)]
    pub streams: BTreeMap<(u64, Option<u64>), Stream>,
}

/// What a sample may add, and what it has added.
#[derive(Debug)]
pub struct Step {
    /// The ID of the sample's name.
    pub writer: u32,
    /// The bytes that are left for events. A reading that does not fit keeps its point, so the same sample can bring it later.
    pub event_bytes: u64,
    /// The bytes that are left for new streams.
    pub stream_bytes: usize,
    /// Whether a reading has not fitted.
    pub is_cut_short: bool,
    pub gains: Vec<Gain>,
}

impl Run {
    /// Returns a run without streams.
    pub fn empty(time_ms: u64, complete_from_ms: u64) -> Run {
        Run {
            from_ms: time_ms,
            to_ms: time_ms,
            complete_from_ms,
            is_seeded: false,
            seen: (0, time_ms),
            streams: BTreeMap::new(),
        }
    }

    /// Makes it begin and end at a sample, whose requests do not count. It notices restarts and shared streams as if they did.
    pub fn begin_at(&mut self, sample: &Sample, step: &mut Step) {
        let mut uncounted = Step { writer: step.writer, ..Step::new(u64::MAX, step.stream_bytes) };
        self.advance(sample, &mut uncounted);
        step.stream_bytes = uncounted.stream_bytes;
        (self.from_ms, self.is_seeded) = (self.to_ms, sample.role == Role::Seed);
        for stream in self.streams.values_mut() {
            stream.first = (sample.role != Role::CountedElsewhere).then(|| (stream.time_ms, stream.last.clone()));
        }
    }

    /// Returns the stream of each reading that has one.
    pub fn known<'a>(&'a self, sample: &'a Sample) -> impl Iterator<Item = (&'a Reading, &'a Stream)> + Clone {
        sample.readings.iter().filter_map(|reading| Some((reading, self.streams.get(&reading.key())?)))
    }

    /// Returns whether a sample has all its streams, and has grown too little to be a process that has just begun.
    pub fn goes_on_in(&self, sample: &Sample) -> bool {
        let risen = self.known(sample).filter(|(reading, stream)| reading.counts.contains(&stream.last));
        let before = total(self.streams.values().map(|stream| stream.last.total()));
        risen.count() == self.streams.len() && sample.total() / 2 < before
    }

    /// Subtracts the points from a sample.
    pub fn advance(&mut self, sample: &Sample, step: &mut Step) {
        self.notice_return(sample, step);
        self.notice_restart(sample);
        self.add_streams(sample, step);
        let time_ms = sample.time_ms;
        for (place, reading) in sample.readings.iter().enumerate() {
            let Some(stream) = self.streams.get_mut(&reading.key()) else { continue };
            let begin_ms = if stream.time_ms < time_ms { stream.time_ms } else { time_ms.saturating_sub(PARTS_MS) };
            let requests = if reading.counts.is_below(&stream.last) {
                stream.is_before(time_ms).then(|| stream.fall(reading, time_ms)).flatten()
            } else if is_due(stream, reading, time_ms) && step.has_room_for_events(stream, reading, time_ms - begin_ms)
            {
                let was_missed = stream.time_ms < self.to_ms;
                stream
                    .rise(reading, time_ms, step.writer)
                    .filter(|_| !(was_missed && planted::has("subtracts-uncounted-point")))
            } else {
                None
            };
            if let Some(Requests::New(rises, _)) = &requests {
                self.seen.0 = self.seen.0.saturating_add(total(rises.iter().copied()));
            }
            step.gains.extend(requests.map(|requests| Gain { place, times_ms: begin_ms..time_ms, requests }));
        }
        self.to_ms = self.to_ms.max(time_ms);
        // A resource that outlives its processes would collect their streams.
        let kept_ms = u64::from(POINTS_HOURS) * MS_PER_HOUR;
        self.streams.retain(|(_, start_ms), stream| start_ms.is_none() || stream.time_ms + kept_ms >= time_ms);
    }

    /// Counts the requests up to the first points of the next run. `sample` gives them their buckets. Returns whether none is left.
    pub fn reach(&mut self, next: &Run, sample: &Sample, step: &mut Step) -> bool {
        // The seed itself can be lower than the points, and then shows a restart or a loss.
        if sample.time_ms == next.from_ms {
            self.advance(next.without_own_requests(sample).as_ref().unwrap_or(sample), step);
        }
        let first_of = |(place, reading): (usize, &Reading)| {
            let counts = reading.counts.shaped_like_this(&next.streams.get(&reading.key())?.first.as_ref()?.1);
            Some((place, Reading { counts, ..*reading }))
        };
        let (places, readings): (Vec<_>, _) = sample.readings.iter().enumerate().filter_map(first_of).unzip();
        let earlier_gains = step.gains.len();
        self.advance(&Sample { time_ms: next.from_ms, readings, ..*sample }, step);
        step.gains[earlier_gains..].iter_mut().for_each(|gain| gain.place = places[gain.place]);
        !step.is_cut_short && places.len() == next.streams.values().filter(|stream| stream.first.is_some()).count()
    }

    /// Returns a sample from before it without the requests that it counts itself; `None` if the sample has no such requests.
    ///
    /// A stream that the last seed has lacked counts from an earlier seed.
    pub fn without_own_requests(&self, sample: &Sample) -> Option<Sample> {
        let first_of = |reading: &Reading| {
            let (time_ms, first) = self.streams.get(&reading.key())?.first.as_ref()?;
            (*time_ms < sample.time_ms && first.total() < reading.counts.total()).then_some(first)
        };
        let reduced = |reading: &Reading| {
            let counts = first_of(reading)
                .map_or_else(|| reading.counts.clone(), |first| reading.counts.shaped_like_this(first));
            Reading { counts, ..*reading }
        };
        let has_any = sample.readings.iter().any(|reading| first_of(reading).is_some());
        has_any.then(|| Sample { readings: sample.readings.iter().map(reduced).collect(), ..*sample })
    }

    /// Joins it with the run that it has [reached](Run::reach).
    pub fn join(&mut self, next: Run) {
        self.to_ms = next.to_ms;
        self.complete_from_ms = self.complete_from_ms.min(next.complete_from_ms);
        self.seen.0 = self.seen.0.saturating_add(next.seen.0);
        for (key, mut stream) in next.streams {
            stream.first = self.streams.remove(&key).and_then(|earlier| earlier.first);
            self.streams.insert(key, stream);
        }
    }

    /// Notices that a restart was only another process, because the counts have leapt back to where they were.
    fn notice_return(&mut self, sample: &Sample, step: &mut Step) {
        let later = self.known(sample).filter(|(_, stream)| stream.is_before(sample.time_ms));
        let restarted =
            later.filter_map(|(reading, stream)| Some((reading, stream, stream.earlier_point_for(reading)?)));
        let old = total(restarted.clone().map(|(_, stream, _)| stream.last.total()));
        let new = total(restarted.clone().map(|(reading, ..)| reading.counts.total()));
        // After failed scrapes, one process can have served that many.
        let gap_ms = sample.time_ms.saturating_sub(self.to_ms);
        let fits_gap =
            gap_ms > 2 * INTERVAL_MS && u128::from(new.saturating_sub(old)) <= 2 * self.usual_requests(gap_ms);
        let has_leapt = new / 2 >= old && !fits_gap && restarted.clone().all(|(.., earlier)| earlier.is_some());
        let returned = restarted.filter(|(_, stream, _)| has_leapt || stream.is_shared());
        let returned = BTreeSet::from_iter(returned.map(|(reading, ..)| reading.key()));
        for (place, reading) in sample.readings.iter().enumerate().filter(|(_, one)| returned.contains(&one.key())) {
            let stream = self.streams.get_mut(&reading.key()).expect("it was just found");
            let requests = Requests::Lost(stream.return_to_earlier_point(reading), Flaw::Shared);
            step.gains.push(Gain { place, times_ms: stream.time_ms..sample.time_ms, requests });
        }
    }

    /// Restarts the streams that have fallen to half or less, and to no more than the process can have served since.
    ///
    /// A rare stream need not fall in a restart. So without a start time, all streams restart if their total has fallen like that.
    fn notice_restart(&mut self, sample: &Sample) {
        let time_ms = sample.time_ms;
        let later = || self.known(sample).filter(|(_, stream)| stream.is_before(time_ms));
        let fallen = Vec::from_iter(later().filter(|(reading, stream)| stream.has_fallen_to(reading, time_ms)));
        let Some(since_ms) = fallen.iter().map(|(_, stream)| stream.time_ms).min() else { return };
        let possible = u128::from(UNPROVEN_MAX) + SURGE_MAX * self.usual_requests(time_ms - since_ms);
        let is_low = |pairs: &[(&Reading, &Stream)]| {
            let new = total(pairs.iter().map(|(reading, _)| reading.counts.total()));
            new <= total(pairs.iter().map(|(_, stream)| stream.last.total())) / 2 && u128::from(new) <= possible
        };
        if fallen.iter().any(|(_, stream)| stream.is_shared()) || !is_low(&fallen) {
            return;
        }
        let is_whole = sample.start_of(fallen[0].0).is_none() && is_low(&Vec::from_iter(later()));
        let fallen = BTreeSet::from_iter(fallen.iter().map(|(reading, _)| reading.key()));
        for (_, stream) in self.streams.iter_mut().filter(|(key, _)| is_whole || fallen.contains(key)) {
            stream.restart(Counts::zero(), time_ms);
        }
    }

    /// Returns the requests of some time at its average rate.
    fn usual_requests(&self, length_ms: u64) -> u128 {
        let (requests, from_ms) = self.seen;
        u128::from(requests) * u128::from(length_ms) / u128::from(self.to_ms - from_ms).max(1)
    }

    /// Adds the unknown streams of a sample. They begin at zero if their requests are new, and else at the sample.
    fn add_streams(&mut self, sample: &Sample, step: &mut Step) {
        let time_ms = sample.time_ms;
        let mut unknown = Vec::from_iter(
            sample.readings.iter().enumerate().filter(|(_, one)| !self.streams.contains_key(&one.key())),
        );
        unknown.retain(|(_, reading)| !self.take_over(reading));
        if unknown.is_empty() {
            return;
        }
        let seen_ms = self.to_ms;
        let has_just_begun = |reading: &Reading| {
            reading
                .start_ms
                .is_some_and(|start_ms| (seen_ms.min(time_ms.saturating_sub(YOUNG_MS))..time_ms).contains(&start_ms))
        };
        let unproven = total(unknown.iter().filter(|(_, one)| !has_just_begun(one)).map(|(_, one)| one.counts.total()));
        let are_new = time_ms >= self.complete_from_ms && !self.may_be_renamed(sample, unproven);
        let is_first_sample = time_ms + YOUNG_MS <= self.complete_from_ms + PARTS_MS;
        let previous_ms = if seen_ms + PARTS_MS < time_ms || seen_ms == self.from_ms {
            seen_ms
        } else {
            time_ms.saturating_sub(INTERVAL_MS)
        };
        for (place, reading) in unknown {
            // Spans may have counted the requests of a stream that is older than its app's period.
            let is_outside = is_first_sample && reading.start_ms.is_some_and(|start_ms| start_ms < sample.from_ms);
            let stream = if !step.has_room_for_stream(reading) {
                step.gains.extend((time_ms > seen_ms).then(|| sample.lose_recent(place, Flaw::NoRoom)));
                continue;
            } else if has_just_begun(reading) || are_new || (unproven <= UNPROVEN_MAX && !is_outside) {
                Stream::new(
                    Counts::zero(),
                    previous_ms.max(sample.start_of(reading).unwrap_or(0)).min(time_ms),
                    step.writer,
                )
            } else {
                step.gains.push(sample.lose(place, Flaw::Unproven));
                Stream::new(reading.counts.compact(), time_ms, step.writer)
            };
            self.streams.insert(reading.key(), stream);
        }
    }

    /// Returns whether so many requests of unknown streams may be those of a stream that has vanished.
    fn may_be_renamed(&self, sample: &Sample, requests: u64) -> bool {
        let present = BTreeSet::from_iter(sample.readings.iter().map(Reading::key));
        let mut vanished =
            self.streams.iter().filter(|(key, stream)| !present.contains(key) && stream.time_ms < sample.time_ms);
        vanished.any(|(_, stream)| (UNPROVEN_MAX + 1..=requests).contains(&stream.last.total()))
    }

    /// Continues a stream under the new start time that a restarted Collector has given it. Returns whether there is such a stream.
    fn take_over(&mut self, reading: &Reading) -> bool {
        let earlier = self.streams.range((reading.series, None)..reading.key()).next_back();
        let continued = earlier.filter(|(_, stream)| {
            reading.may_be_older
                && reading.counts.contains(&stream.last)
                && reading.counts.total() / 2 < stream.last.total()
        });
        let stream = continued.map(|(key, _)| *key).and_then(|key| self.streams.remove(&key));
        stream.map(|stream| self.streams.insert(reading.key(), stream)).is_some()
    }
}

/// Returns whether a reading that is not lower than its point may move it.
fn is_due(stream: &Stream, reading: &Reading, time_ms: u64) -> bool {
    // The sum is a series of its own in Prometheus, and can be late.
    let awaits_sum = reading.counts.sum.is_none() && stream.last.total() > 0 && stream.last.sum.is_some();
    // With a start time of its own, a stream never restarts, so the counts alone give the order. The sender's clock may have gone back.
    let is_later = time_ms >= stream.time_ms.max(stream.restarted_ms())
        || (reading.start_ms.is_some() && stream.restarted_ms() == 0);
    is_later && !(awaits_sum && time_ms < stream.time_ms + YOUNG_MS)
}

impl Step {
    /// What a batch has for the rows of one round. The rest is for labels and losses.
    pub const EVENT_BYTES: u64 = 768 << 10;

    pub fn new(event_bytes: u64, stream_bytes: usize) -> Step {
        Step { writer: 0, event_bytes, stream_bytes, is_cut_short: false, gains: Vec::new() }
    }

    /// Takes all requests of a sample for lost, because they may have counted before.
    pub fn lose_unproven(&mut self, sample: &Sample) {
        self.gains.extend((0..sample.readings.len()).map(|place| sample.lose(place, Flaw::Unproven)));
    }

    /// Reserves an upper estimate for the rows of a rise, by the numbers in `division.rs`.
    fn has_room_for_events(&mut self, stream: &Stream, reading: &Reading, length_ms: u64) -> bool {
        const TEXT_BYTES: u64 = 128;
        let requests = reading.counts.total() - stream.last.total();
        if requests == 0 {
            return true;
        }
        let rows_of_bucket = 11 * (length_ms / INTERVAL_MS + 2).min(4);
        let rows = requests.min(reading.buckets() as u64 * rows_of_bucket);
        let bytes = (TEXT_BYTES + 20 * rows + requests / 4096).min(Step::EVENT_BYTES);
        self.is_cut_short |= bytes > self.event_bytes;
        self.event_bytes -= if self.is_cut_short { 0 } else { bytes };
        !self.is_cut_short
    }

    /// Reserves about what a stream takes when it is stored.
    fn has_room_for_stream(&mut self, reading: &Reading) -> bool {
        let left = self.stream_bytes.checked_sub(32 + 8 * reading.counts.filled_buckets());
        self.stream_bytes = left.unwrap_or(self.stream_bytes);
        left.is_some()
    }
}
