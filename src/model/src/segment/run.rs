//! Runs: what one checkpoint adds to the routes and minutes, as [pages](super::page) for each bucket.
//!
//! In a checkpoint, each run is its [bucket](Bucket::to_bytes), the number of its pages (varint), and the length and bytes of each page.
//! Runs are ascending by bucket. A run of exemplars without pages expires those of its hour and of all earlier ones.

use super::cell::CellView;
use super::chunk::Chunk;
use super::key::{Bucket, SeriesKey};
use super::merge::WindowSums;
use super::page::PageWriter;
use super::sample::Sample;
use crate::domain::{AppId, Hour, Label, Rollup, Route, SketchConfig};
use crate::format::codec::{Reader, put_bytes, put_varint};
use crate::format::{Checkpoint, CheckpointReader, Entry, Error, MinuteLimits};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The pages of each bucket.
pub type Runs = BTreeMap<Bucket, Vec<Bytes>>;

/// Builds runs from events by series, hour and minute.
///
/// An event with a minute counts in the minutes of its series, and those of a route also in its app. An event of a route or a label counts
/// in the hour of its series.
#[derive(Debug)]
pub struct RunsWriter {
    runs: BTreeMap<Bucket, PageWriter>,
    key: Vec<u8>,
    has_route: bool,
    /// False for an app as a whole, whose hours are rows of the store.
    has_hours: bool,
    /// The hour of the last events. The sums are of this hour, and of its day.
    hour: Hour,
    minutes: WindowSums,
    hours: WindowSums,
    chunk: Vec<u8>,
}

impl RunsWriter {
    /// Returns one for sketches of this configuration.
    pub fn new(config: &SketchConfig) -> RunsWriter {
        RunsWriter {
            runs: BTreeMap::new(),
            key: Vec::new(),
            has_route: false,
            has_hours: false,
            hour: Hour(0),
            minutes: WindowSums::new(config),
            hours: WindowSums::new(config),
            chunk: Vec::new(),
        }
    }

    /// Begins the events of a series. With neither route nor label, these are the app's events without a route. [Keys](SeriesKey) must
    /// be ascending.
    pub fn begin_series(&mut self, app: &AppId, route: Option<&Route>, label: Option<&Label>) {
        self.end_hour();
        self.end_day();
        SeriesKey::write(app, route, &mut self.key);
        if let Some(label) = label {
            SeriesKey::push_label(&label.name, &label.value, &mut self.key);
        }
        self.has_route = route.is_some();
        self.has_hours = route.is_some() || label.is_some();
    }

    /// Adds one or more events to the series. Its hours must be ascending.
    #[inline]
    pub fn add_samples(&mut self, hour: Hour, minute: Option<u8>, samples: &[Sample]) {
        self.go_to(hour);
        if let Some(minute) = minute {
            self.minutes.add(minute.into(), CellView::Samples(samples));
        }
        if self.has_hours {
            self.hours.add((hour.0 - hour.day().0) as usize, CellView::Samples(samples));
        }
    }

    /// Like [`RunsWriter::add_samples`]. Returns `None`, and adds nothing, if the rollup is empty or contradicts itself.
    pub fn add_rollup(&mut self, hour: Hour, minute: Option<u8>, rollup: &Rollup) -> Option<()> {
        self.go_to(hour);
        if let Some(minute) = minute {
            self.minutes.add_rollup(minute.into(), rollup)?;
        }
        if self.has_hours {
            self.hours.add_rollup((hour.0 - hour.day().0) as usize, rollup)?;
        }
        Some(())
    }

    /// Returns the runs.
    pub fn finish(mut self) -> Runs {
        self.end_hour();
        self.end_day();
        self.runs.into_iter().map(|(bucket, mut pages)| (bucket, pages.take_all())).collect()
    }

    #[inline]
    fn go_to(&mut self, hour: Hour) {
        if hour != self.hour {
            self.end_hour();
            if hour.day() != self.hour.day() {
                self.end_day();
            }
            self.hour = hour;
        }
    }

    fn end_hour(&mut self) {
        if self.minutes.finish(self.has_route, &mut self.chunk) {
            self.runs.entry(Bucket::Minutes(self.hour)).or_default().push(SeriesKey(&self.key), Chunk(&self.chunk));
        }
    }

    fn end_day(&mut self) {
        if self.hours.finish(false, &mut self.chunk) {
            self.runs.entry(Bucket::Day(self.hour.day())).or_default().push(SeriesKey(&self.key), Chunk(&self.chunk));
        }
    }
}

/// Returns the log entry of a checkpoint with runs. It needs [`super::LEVEL_SEGMENTS`].
///
/// The deltas must say whether they [have minutes](Rollup::has_minutes). Replicas expire the minutes before `limits.first_hour`, and ignore
/// its `bytes_max`.
pub fn checkpoint_entry(checkpoint: &Checkpoint, limits: Option<MinuteLimits>, runs: &Runs) -> Bytes {
    let mut bytes = Vec::with_capacity(runs.values().flatten().map(|page| page.len() + 16).sum());
    for (bucket, pages) in runs {
        bytes.extend_from_slice(&bucket.to_bytes());
        put_varint(&mut bytes, pages.len() as u128);
        pages.iter().for_each(|page| put_bytes(&mut bytes, page));
    }
    Entry::of_checkpoint(&checkpoint.encode_with_runs(limits, &bytes))
}

/// Returns a copy of a checkpoint's runs, whose pages are not checked yet; `None` if it has an earlier version.
pub fn checkpoint_runs<B: AsRef<[u8]>>(checkpoint: &CheckpointReader<B>) -> Result<Option<Runs>, Error> {
    let Some(bytes) = checkpoint.runs() else { return Ok(None) };
    let (mut reader, mut runs) = (Reader::new("checkpoint", bytes), Runs::new());
    while reader.remaining() > 0 {
        let bucket = Bucket::split(reader.take(Bucket::BYTES)?).map(|(bucket, _)| bucket);
        let bucket = bucket.filter(|bucket| runs.keys().next_back() < Some(bucket)).ok_or(reader.invalid("bucket"))?;
        let pages = (0..reader.length()?).map(|_| reader.bytes().map(Bytes::copy_from_slice));
        runs.insert(bucket, pages.collect::<Result<_, _>>()?);
    }
    Ok(Some(runs))
}
