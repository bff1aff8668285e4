//! Parses and counts the lines of an input on all cores.
//!
//! Workers take turns to read a chunk, and count its events in their own tallies. Whatever depends on the order of the lines goes to the
//! calling thread, which handles the chunks in that order: rejected lines, and events whose series the worker's catalog lacks. So the
//! same names get a place with any number of threads.

use super::catalog::{Catalog, Series};
use super::examples::Examples;
use super::labels::LabelFlags;
use super::recorder::Sample;
use super::tally::Tally;
use super::timeline::{Purpose, Timeline};
use super::window::Window;
use cluster_base::environment::lock;
use hourmark_console::failure::{Failure, Outcome};
use hourmark_model::domain::{Annotation, EventTime, SketchConfig};
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::{Layout, LeftOutSummary, Reason, Rejections, Scanner};
use hourmark_send::{Chunker, Piece};
use std::io::{self, Read};
use std::ops::Range;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, OnceLock};

/// A chunk is still in the core's cache when it is parsed.
const CHUNK_BYTES: usize = 512 << 10;

/// How far each worker may get ahead of the oldest unfinished chunk.
const CHUNKS_AHEAD: usize = 4;

/// How a run is read.
#[derive(Debug, Clone)]
pub struct Job {
    pub window: Window,
    pub labels: LabelFlags,
    pub has_timeline: bool,
    /// Whether the run is compared with another one, which needs its noise.
    pub has_periods: bool,
    pub threads: usize,
    pub sketch: SketchConfig,
}

/// One pass over the inputs of a run.
pub struct Scan<'a> {
    job: &'a Job,
    /// The time from which offsets count. Unless it is given, it is that of the earliest event in the first chunk that has events.
    start: OnceLock<EventTime>,
    /// The times of the first and the last event, also outside of the window.
    pub extent: Option<(EventTime, EventTime)>,
    pub catalog: Mutex<Catalog>,
    pub tally: Tally,
    pub examples: Examples,
    /// See [`Layout::omits_failures`].
    pub omits_failures: bool,
    /// The number of rejected lines.
    pub rejected: u64,
}

/// What the user is told about a chunk.
#[derive(Default)]
pub struct Remarks {
    /// The lines in `rejections` count from 1 after this many.
    pub lines_before: u64,
    pub rejections: Rejections,
    pub left_out: LeftOutSummary,
    pub events: u64,
}

/// What a worker hands over for a chunk.
#[derive(Default)]
struct Parsed {
    remarks: Remarks,
    examples: Examples,
    extent: Option<(EventTime, EventTime)>,
    /// The app, route, value of `--group-by` and sample of the events that are not counted yet.
    unlisted: Vec<(String, String, Option<String>, Sample)>,
}

/// Delivers the result for one chunk.
type Promise = Receiver<io::Result<Parsed>>;

struct Worker<'a> {
    window: &'a Window,
    labels: &'a LabelFlags,
    start: &'a OnceLock<EventTime>,
    shared_catalog: &'a Mutex<Catalog>,
    layout: Layout,
    scanner: Scanner,
    catalog: Catalog,
    tally: Tally,
}

impl Job {
    fn new_tally(&self) -> Tally {
        let timeline = self.has_timeline.then(|| Timeline::new(Purpose::Charts));
        Tally::new(timeline, self.has_periods.then(|| Timeline::new(Purpose::Noise)), self.sketch.clone())
    }
}

impl<'a> Scan<'a> {
    pub fn new(job: &'a Job, start: Option<EventTime>) -> Scan<'a> {
        let start = start.map_or_else(OnceLock::new, OnceLock::from);
        Scan {
            job,
            start,
            extent: None,
            catalog: Mutex::default(),
            tally: job.new_tally(),
            examples: Examples::default(),
            omits_failures: false,
            rejected: 0,
        }
    }

    /// Returns the real start of the run, if the offsets were counted from another time.
    pub fn missed_start(&self) -> Option<EventTime> {
        let (first, _) = self.extent?;
        self.start.get().is_some_and(|start| *start != first).then_some(first)
    }

    /// Counts the events of the input `name`, and calls `remark` for each chunk, in order.
    pub fn read(
        &mut self,
        name: &str,
        lines: impl Read + Send,
        layout: &Layout,
        remark: &mut dyn FnMut(Remarks) -> Outcome,
    ) -> Outcome {
        self.omits_failures |= layout.omits_failures();
        let Scan { job, start, extent, catalog, tally, examples, rejected, .. } = self;
        let (job, start, catalog) = (*job, &*start, &*catalog);
        let chunker = &Mutex::new(Chunker::new(lines, CHUNK_BYTES).joining(layout));
        std::thread::scope(|scope| {
            // An early return drops `promises`, which stops the workers.
            let (order, promises) = sync_channel::<Promise>(CHUNKS_AHEAD * job.threads);
            let mut workers = Vec::new();
            for _ in 0..job.threads {
                let worker = Worker {
                    window: &job.window,
                    labels: &job.labels,
                    start,
                    shared_catalog: catalog,
                    layout: layout.clone(),
                    scanner: Scanner::new(layout),
                    catalog: Catalog::default(),
                    tally: job.new_tally(),
                };
                let order = order.clone();
                workers.push(scope.spawn(move || worker.run(chunker, &order)));
            }
            drop(order);
            let mut buffer = String::new();
            for promise in promises {
                let parsed = promise.recv().expect("a worker finishes each chunk that it takes");
                let parsed = parsed.map_err(|error| Failure::io(format!("reading {name}"), &error))?;
                for (app, route, value, sample) in &parsed.unlisted {
                    let value = value.as_deref().map(|value| lock(catalog).admit_value(value));
                    let app = job.labels.name(app, value, &mut buffer);
                    tally.record(lock(catalog).admit_event(app, route, sample.outcome).numbers(), sample);
                }
                if let Some((first, last)) = parsed.extent {
                    *extent = Some(extent.map_or((first, last), |known| (known.0.min(first), known.1.max(last))));
                }
                examples.merge(parsed.examples);
                *rejected += parsed.remarks.rejections.count;
                remark(parsed.remarks)?;
            }
            for worker in workers {
                tally.merge(worker.join().expect("counting does not panic"));
            }
            Ok(())
        })
    }
}

impl Worker<'_> {
    fn run(mut self, chunker: &Mutex<Chunker<impl Read>>, order: &SyncSender<Promise>) -> Tally {
        loop {
            let mut reading = lock(chunker);
            let Some(piece) = reading.next_piece().transpose() else { break };
            if let Ok(Piece::Body(body)) = &piece {
                self.guess_start(&body.bytes);
            }
            let (result, promise) = sync_channel(1);
            if order.send(promise).is_err() {
                break;
            }
            drop(reading);
            if result.send(piece.and_then(|piece| self.parse(&piece))).is_err() {
                break;
            }
        }
        self.tally
    }

    fn guess_start(&self, lines: &[u8]) {
        if self.window.has_offsets() && self.start.get().is_none() {
            let mut times = Vec::new();
            self.layout.for_each_event(lines, &mut |_, event| times.push(event.time));
            if let Some(earliest) = times.into_iter().min() {
                self.start.get_or_init(|| earliest);
            }
        }
    }

    fn parse(&mut self, piece: &Piece) -> io::Result<Parsed> {
        let mut parsed = Parsed::default();
        parsed.remarks.lines_before = piece.first_line() - 1;
        let Piece::Body(body) = piece else {
            parsed.remarks.rejections.add(1, Reason::LineTooLong, "");
            return Ok(parsed);
        };
        self.catalog.catch_up(&lock(self.shared_catalog));
        let range = self.window.range(self.start.get().copied().unwrap_or_default());
        if !self.labels.is_empty() {
            return self.parse_with_labels(&body.bytes, &range, parsed);
        }
        let mut first = EventTime(u64::MAX);
        let mut last = EventTime(0);
        let (rejections, left_out) = self.scanner.read(&body.bytes, |series, time, value, annotation| {
            parsed.remarks.events += 1;
            first = first.min(time);
            last = last.max(time);
            if !range.contains(&time) {
                return;
            }
            if series.numbers.is_none() {
                series.numbers =
                    self.catalog.lookup_event(series.app(), series.route(), series.outcome).map(Series::numbers);
            }
            let sample = Sample { time, value, outcome: series.outcome, weight: series.weight };
            if parsed.examples.needs(&sample, annotation.message) {
                parsed.examples.add(series.app(), series.route(), &sample, annotation);
            }
            match series.numbers {
                Some(numbers) => self.tally.record(numbers, &sample),
                None => parsed.unlisted.push((series.app().to_owned(), series.route().to_owned(), None, sample)),
            }
        });
        parsed.extent = (first <= last).then_some((first, last));
        parsed.remarks.rejections = rejections;
        parsed.remarks.left_out = left_out;
        Ok(parsed)
    }

    /// Only a batch has labels, so this encodes one. Offsets count from the earliest event, whatever its labels are.
    fn parse_with_labels(&mut self, lines: &[u8], range: &Range<EventTime>, mut parsed: Parsed) -> io::Result<Parsed> {
        let encoded = self.layout.encode_with(&mut BatchBuilder::keeping_all_annotations(), lines);
        parsed.remarks.events = encoded.events;
        parsed.remarks.rejections = encoded.rejections;
        parsed.remarks.left_out = encoded.left_out;
        if encoded.events == 0 {
            return Ok(parsed);
        }
        let batch = Batch::decode(&encoded.batch).map_err(io::Error::other)?;
        parsed.extent = batch.times().min().zip(batch.times().max());
        let Worker { labels, catalog, tally, .. } = self;
        let mut buffer = String::new();
        labels.for_each(&batch, |app, route, value, sample, index| {
            if !range.contains(&sample.time) {
                return;
            }
            let (trace_id, message) = batch.annotation(index);
            if parsed.examples.needs(&sample, message) {
                parsed.examples.add(
                    labels.name(app, value, &mut buffer),
                    route,
                    &sample,
                    Annotation { trace_id: trace_id.to_string().as_bytes(), message },
                );
            }
            let series = match value.map(|value| catalog.lookup_value(value)) {
                Some(None) => None,
                listed => catalog.lookup_event(labels.name(app, listed.flatten(), &mut buffer), route, sample.outcome),
            };
            match series {
                Some(series) => tally.record(series.numbers(), &sample),
                None => parsed.unlisted.push((app.to_owned(), route.to_owned(), value.map(str::to_owned), sample)),
            }
        });
        Ok(parsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::ROUTES_MAX;
    use std::fmt::Write as _;

    #[test]
    fn the_result_does_not_depend_on_the_number_of_threads() {
        // Several chunks, unsorted times, and a route limit that is reached in the second chunk.
        let mut lines = String::new();
        for number in 0..20_000u64 {
            let time = 1_800_000_000_000 + number * 7919 % 20_000 * number;
            let (route, status) = (number * 31 % (number / 7 + 1), if number % 9 == 0 { 500 } else { 200 });
            let names = format!(r#""app_id":"shop","route":"/r{route}","status":{status}"#);
            writeln!(lines, r#"{{{names},"timestamp":{time},"response_time_ms":{}}}"#, number % 977).unwrap();
        }
        let read = |threads| {
            let labels = LabelFlags::default();
            let job = Job {
                window: Window::default(),
                labels,
                has_timeline: true,
                has_periods: true,
                threads,
                sketch: SketchConfig::default(),
            };
            let mut scan = Scan::new(&job, None);
            scan.read("test", lines.as_bytes(), &Layout::default(), &mut |_| Ok(())).unwrap();
            let routes: Vec<_> = lock(&scan.catalog).series().iter().map(|series| series.route.clone()).collect();
            let Tally { recorders, activity, timeline, periods, .. } = scan.tally;
            let steps = [timeline, periods].map(|timeline| timeline.unwrap().finish(&job.sketch));
            (routes, recorders.finish(&job.sketch), activity.active_ms(20_000), steps)
        };
        let alone = read(1);
        // The two additional series are `(other)` and the one without a route.
        assert_eq!(alone.0.len(), ROUTES_MAX + 2);
        assert_eq!(alone.1.iter().map(|rollup| rollup.count()).sum::<u64>(), 20_000);
        assert!(alone == read(4));
    }
}
