//! Runs: what one checkpoint adds to the routes and minutes, as [pages](super::page) for each bucket.
//!
//! In a checkpoint, each run is its [bucket](Bucket::to_bytes), the number of its pages (varint), and the length and bytes of each page.
//! Runs are ascending by bucket. A run of exemplars without pages expires those of its hour and of all earlier ones.

use super::cell::CellSum;
use super::chunk::{Chunk, Encoder, Placed, WINDOWS_MAX, WindowSet};
use super::key::{Bucket, SeriesKey};
use super::merge::{Entries, is_quiet};
use super::page::PageWriter;
use super::sample::Sample;
use crate::domain::{EXACT_VALUES_MAX, Hour, Rollup, SketchConfig};
use crate::format::codec::{Reader, put_varint};
use crate::format::{Checkpoint, CheckpointReader, Entry, Error, MinuteLimits};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The pages of each bucket.
pub type Runs = BTreeMap<Bucket, Vec<Bytes>>;

/// The events of one series in one bucket. Both kinds come with their windows, and are ascending by these.
pub struct Contents<Samples, Rollups> {
    /// Single events. Writing them is fastest if the values of each window are nearly ascending.
    pub samples: Samples,
    /// Events that have been added up. None is empty.
    pub rollups: Rollups,
}

/// Builds runs chunk by chunk. The [keys](SeriesKey) of each bucket must be ascending.
///
/// Its methods return `None` if a rollup contradicts itself. The writer must then be dropped.
#[derive(Debug)]
pub struct RunsWriter {
    config: SketchConfig,
    runs: BTreeMap<Bucket, PageWriter>,
    /// The minutes of an app's routes, which wait until it is known whether the app is busy.
    routes: Entries,
    /// The union and the sum of their [sizes](Chunk::size).
    route_windows: WindowSet,
    route_events: usize,
    encoder: Encoder,
    samples: Vec<Placed>,
    sum: CellSum,
    chunk: Vec<u8>,
}

impl RunsWriter {
    /// Returns one for sketches of this configuration.
    pub fn new(config: &SketchConfig) -> RunsWriter {
        RunsWriter {
            config: config.clone(),
            runs: BTreeMap::new(),
            routes: Entries::default(),
            route_windows: 0,
            route_events: 0,
            encoder: Encoder::default(),
            samples: Vec::new(),
            sum: CellSum::default(),
            chunk: Vec::new(),
        }
    }

    /// Adds a chunk, unless it would be empty. See [`Chunk::counts_in_app`].
    #[inline]
    pub fn add<'r>(
        &mut self,
        bucket: Bucket,
        key: SeriesKey<'_>,
        counts_in_app: bool,
        contents: Contents<impl Iterator<Item = (usize, Sample)>, impl Iterator<Item = (usize, &'r Rollup)> + Clone>,
    ) -> Option<()> {
        self.push_cells(contents)?;
        if !self.encoder.is_empty() {
            self.encoder.finish(counts_in_app, &mut self.chunk);
            self.runs.entry(bucket).or_default().push(key, Chunk(&self.chunk));
        }
        Some(())
    }

    /// Keeps the minutes of a route until [`RunsWriter::release_routes`], so that the minutes of its app can be added before them.
    #[inline]
    pub fn hold_route<'r>(
        &mut self,
        key: SeriesKey<'_>,
        contents: Contents<impl Iterator<Item = (usize, Sample)>, impl Iterator<Item = (usize, &'r Rollup)> + Clone>,
    ) -> Option<()> {
        self.push_cells(contents)?;
        let (windows, events) = self.encoder.size();
        self.route_windows |= windows;
        self.route_events += events;
        self.encoder.finish(true, &mut self.chunk);
        self.routes.push(key, Chunk(&self.chunk), 0);
        Some(())
    }

    /// Returns whether the held routes count in their app. Otherwise the app is busy, and its own minutes must include their events.
    pub fn routes_count_in_app(&self) -> bool {
        is_quiet(self.route_windows, self.route_events)
    }

    /// Adds the held routes to the minutes of an hour.
    pub fn release_routes(&mut self, hour: Hour) {
        let counts_in_app = self.routes_count_in_app();
        if self.route_windows != 0 {
            let pages = self.runs.entry(Bucket::Minutes(hour)).or_default();
            self.routes.drain(&mut |key, chunk| {
                if counts_in_app {
                    return pages.push(key, chunk);
                }
                self.chunk.clear();
                chunk.copy_apart(&mut self.chunk);
                pages.push(key, Chunk(&self.chunk));
            });
        }
        (self.route_windows, self.route_events) = (0, 0);
    }

    /// Adds the minutes and the hours of a series, from rollups that are ascending by hour and minute. A route counts in its app.
    pub fn add_rollups(&mut self, key: SeriesKey<'_>, cells: &[(Hour, Option<u8>, &Rollup)]) -> Option<()> {
        for of_hour in cells.chunk_by(|one, next| one.0 == next.0) {
            let rollups = of_hour.iter().filter_map(|(_, minute, rollup)| Some((usize::from((*minute)?), *rollup)));
            let contents = Contents { samples: std::iter::empty(), rollups };
            self.add(Bucket::Minutes(of_hour[0].0), key, key.has_route(), contents)?;
        }
        // The hours of an app as a whole are rows of the store.
        for of_day in cells.chunk_by(|one, next| one.0.day() == next.0.day()).filter(|_| key != key.whole_app()) {
            let day = of_day[0].0.day();
            let rollups = of_day.iter().map(|(hour, _, rollup)| ((hour.0 - day.0) as usize, *rollup));
            self.add(Bucket::Day(day), key, false, Contents { samples: std::iter::empty(), rollups })?;
        }
        Some(())
    }

    /// Returns the runs.
    pub fn finish(self) -> Runs {
        assert_eq!(self.route_windows, 0, "some routes are still held");
        self.runs.into_iter().map(|(bucket, mut pages)| (bucket, pages.take_all())).collect()
    }

    /// Gives the cells to the encoder. Consecutive small cells go together, because a loop for each cell would mispredict its end.
    #[inline]
    fn push_cells<'r>(
        &mut self,
        contents: Contents<impl Iterator<Item = (usize, Sample)>, impl Iterator<Item = (usize, &'r Rollup)> + Clone>,
    ) -> Option<()> {
        let mut summed: WindowSet = 0;
        for (window, _) in contents.rollups.clone() {
            summed |= (window < WINDOWS_MAX).then(|| 1 << window)?;
        }
        let (mut windows, mut ends) = (summed, [0u32; WindowSet::BITS as usize]);
        self.samples.clear();
        self.samples.extend(contents.samples.enumerate().map(|(index, (window, sample))| {
            windows |= 1 << window;
            ends[window] = index as u32 + 1;
            Placed::new(window, sample)
        }));
        let mut rollups = contents.rollups.peekable();
        // The samples of the cells that are announced, but not yet pushed.
        let mut small = 0..0;
        while windows != 0 {
            let window = windows.trailing_zeros() as usize;
            windows &= windows - 1;
            let cell = small.end..small.end.max(ends[window] as usize);
            if cell.len() <= EXACT_VALUES_MAX && summed >> window & 1 == 0 {
                self.encoder.announce(window, cell.len());
                small.end = cell.end;
                continue;
            }
            self.encoder.push_announced(&mut self.samples[std::mem::replace(&mut small, cell.end..cell.end)]);
            self.sum.extend(self.samples[cell].iter().map(|placed| placed.sample()));
            while let Some((_, rollup)) = rollups.next_if(|(own, _)| *own == window) {
                self.sum.add_rollup(rollup, &self.config)?;
            }
            self.encoder.push(window, self.sum.view(&self.config));
            self.sum.clear();
        }
        assert!(
            small.end == self.samples.len() && rollups.peek().is_none(),
            "the windows of a chunk are not ascending"
        );
        self.encoder.push_announced(&mut self.samples[small]);
        Some(())
    }
}

/// Returns the log entry of a checkpoint with runs.
///
/// The deltas must say whether they [have minutes](Rollup::has_minutes). Replicas expire the minutes before `limits.first_hour`, and ignore
/// its `bytes_max`.
pub fn checkpoint_entry(checkpoint: &Checkpoint, limits: Option<MinuteLimits>, runs: &Runs) -> Bytes {
    // Each page with the bytes before it, and then what follows the last page.
    let mut framed: Vec<(Vec<u8>, &[u8])> = Vec::new();
    let mut before = Vec::new();
    for (bucket, pages) in runs {
        before.extend_from_slice(&bucket.to_bytes());
        put_varint(&mut before, pages.len() as u128);
        for page in pages {
            put_varint(&mut before, page.len() as u128);
            framed.push((std::mem::take(&mut before), page));
        }
    }
    let pieces = framed.iter().flat_map(|(before, page)| [before.as_slice(), page]).chain([before.as_slice()]);
    Entry::encode_with_runs(checkpoint, limits, &Vec::from_iter(pieces))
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
