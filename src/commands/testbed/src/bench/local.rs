//! `hourmark bench local`: how many events this machine could take without network and log.
//!
//! Runs the product's own steps in one process: read a body, route its events to partitions, encode the log entries, decode
//! them, aggregate the events into windows. A cluster does this work too; everything it takes beyond that is the cost of
//! HTTP, replication and storage.

use super::body::{bulk_events, request_events};
use super::load::{Load, bar};
use super::process::Usage;
use super::workload::Workload;
use cluster::PartitionId;
use cluster::environment::{Entropy as _, SystemEntropy, Tasks, ThreadPool, lock};
use futures::future::join_all;
use hourmark_aggregate::{Watermark, WindowTable};
use hourmark_console::body_format::BodyFormat;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, measures};
use hourmark_console::process::cores;
use hourmark_ingest::{PartitionEvents, Request};
use hourmark_model::domain::{Acceptance, MS_PER_HOUR, SLOTS, SketchConfig, TimeLimits};
use hourmark_model::format::{BatchBuilder, Entry, EventsEntry, Part};
use serde::Serialize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// Measure parsing and aggregation without a cluster
///
/// Parses, routes, encodes, decodes and aggregates generated events in this process, on all cores. A cluster does the same
/// work, but also receives the events over HTTP, replicates them and stores them. Compare the result with that of
/// `hourmark bench` to see the cost of those steps.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Process five million NDJSON events
  hourmark bench local

  # Process ten million events of 100,000 apps in the binary format
  hourmark bench local --events 10M --apps 100000 --format binary")]
pub struct Arguments {
    #[command(flatten)]
    workload: Workload,
    /// Format of the request bodies
    #[arg(long = "format", value_name = "FORMAT", value_enum, default_value_t = BodyFormat::Ndjson)]
    body_format: BodyFormat,
    /// Events per request body [default: 50k for ndjson, 150k for binary]
    #[arg(long, value_name = "NUMBER", value_parser = request_events)]
    request_events: Option<usize>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: Option<u16>,
    /// Number of partitions
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=1024))]
    partitions: u16,
    #[command(flatten)]
    output: Output,
}

/// The result of a run.
#[derive(Debug, Serialize)]
struct Report {
    format: BodyFormat,
    events: u64,
    threads: usize,
    seconds: f64,
    events_per_second: f64,
    megabytes_per_second: f64,
    cpu_us_per_event: f64,
}

/// Measures and prints the result. Fails if not every event was counted.
pub async fn run(arguments: &Arguments) -> Outcome {
    let report = arguments.measure().await?;
    output::print(&report.text(arguments.output.format()))
}

impl Arguments {
    async fn measure(&self) -> Result<Report, Failure> {
        let (events, apps) = (self.workload.events, self.workload.app_names(SystemEntropy.next_u64()));
        let request_events = self.request_events.unwrap_or(bulk_events(self.body_format));
        let bar = bar(events, "generating");
        let load = Load::build(self.workload.events(0, events), apps, self.body_format, request_events, 0, &bar);
        bar.finish_and_clear();
        let bytes: usize = load.bodies.iter().map(|body| body.bytes.len()).sum();
        let threads = self.threads.map_or_else(cores, usize::from);
        let pipeline = Arc::new(Pipeline::new(load, self.body_format, self.partitions));
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let (before, begun) = (Usage::own(), Instant::now());
        let processing = (0..threads).map(|_| {
            let pipeline = pipeline.clone();
            tasks.blocking(move || pipeline.process())
        });
        join_all(processing).await.into_iter().collect::<Outcome>()?;
        let counting = (0..pipeline.partitions.len()).map(|partition| {
            let pipeline = pipeline.clone();
            tasks.blocking(move || pipeline.counted(partition))
        });
        let counted: u64 = join_all(counting).await.into_iter().sum();
        let (seconds, cpu) = (begun.elapsed().as_secs_f64().max(1e-6), Usage::own().since(before).cpu);
        if counted != events {
            return Err(Failure::new(Exit::Failed, format!("counted {counted} events, expected {events}")));
        }
        Ok(Report {
            format: self.body_format,
            events,
            threads,
            seconds,
            events_per_second: events as f64 / seconds,
            megabytes_per_second: bytes as f64 / seconds / 1e6,
            cpu_us_per_event: cpu.as_secs_f64() * 1e6 / events.max(1) as f64,
        })
    }
}

/// The bodies, and the windows into which their events are aggregated.
struct Pipeline {
    load: Load,
    format: hourmark_readers::Format,
    slots: Vec<PartitionId>,
    sketch: SketchConfig,
    partitions: Vec<Mutex<Windows>>,
    next: AtomicUsize,
}

/// The open windows of a partition.
struct Windows {
    table: WindowTable,
    watermark: Watermark,
}

impl Pipeline {
    fn new(load: Load, format: BodyFormat, partitions: u16) -> Pipeline {
        let format = match format {
            BodyFormat::Ndjson => hourmark_readers::Format::Lines,
            BodyFormat::Binary => hourmark_readers::Format::Batch,
        };
        let windows =
            || Mutex::new(Windows { table: WindowTable::default(), watermark: Watermark::new(0, MS_PER_HOUR) });
        Pipeline {
            load,
            format,
            slots: (0..SLOTS).map(|slot| PartitionId(slot % partitions)).collect(),
            sketch: SketchConfig::default(),
            partitions: (0..partitions).map(|_| windows()).collect(),
            next: AtomicUsize::new(0),
        }
    }

    /// Processes bodies until none is left. Several threads call this at once.
    fn process(&self) -> Outcome {
        let mut builder = BatchBuilder::default();
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(body) = self.load.bodies.get(index) else { return Ok(()) };
            let failed = |error: &dyn std::error::Error| {
                Failure::new(Exit::Failed, format!("processing request body {index}: {error}"))
            };
            let request = Request::read(&mut builder, &body.bytes, self.format, TimeLimits::NONE, &self.slots)
                .map_err(|error| failed(&error))?;
            let mut parts = request.partitions;
            // Threads start with different partitions, so that they rarely wait for each other's lock.
            let begin = index % parts.len().max(1);
            parts.rotate_left(begin);
            for part in parts {
                self.fold(part, index).map_err(|error| failed(&error))?;
            }
        }
    }

    /// Encodes and decodes the events as a log would, and aggregates what was decoded.
    fn fold(&self, part: PartitionEvents, index: usize) -> Result<(), hourmark_model::format::Error> {
        let PartitionEvents { partition, events, batch, .. } = part;
        let part = Part { identity: None, events, batch };
        let entry = EventsEntry { edge: 0, edge_sequence: index as u64, stamp_ms: u64::MAX, parts: vec![part] };
        let bytes = Entry::Events(entry).encode();
        let Entry::Events(entry) = Entry::decode(&bytes)? else { unreachable!("it was encoded as events") };
        let mut windows = self.lock(usize::from(partition.0));
        let Windows { table, watermark } = &mut *windows;
        table.fold(&entry, &Acceptance::All, watermark, &self.sketch)
    }

    /// The number of events in a partition's windows.
    fn counted(&self, partition: usize) -> u64 {
        self.lock(partition).table.deltas(&self.sketch).iter().map(|(_, _, delta)| delta.count()).sum()
    }

    fn lock(&self, partition: usize) -> std::sync::MutexGuard<'_, Windows> {
        lock(&self.partitions[partition])
    }
}

impl Report {
    fn text(&self, format: Format) -> String {
        measures(format, self, |row| {
            row("events", self.events.to_string());
            row("threads", self.threads.to_string());
            row("seconds", format!("{:.3}", self.seconds));
            row("events/s", format!("{:.0}", self.events_per_second));
            row("body MB/s", format!("{:.1}", self.megabytes_per_second));
            row("CPU µs/event", format!("{:.3}", self.cpu_us_per_event));
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};

    fn arguments(flags: &[&str]) -> Arguments {
        let command = Arguments::augment_args(clap::Command::new("local").no_binary_name(true));
        Arguments::from_arg_matches(&command.get_matches_from(flags)).unwrap()
    }

    #[tokio::test]
    async fn every_event_is_counted_by_any_number_of_threads() {
        for (format, threads) in [("ndjson", "1"), ("ndjson", "3"), ("binary", "2")] {
            let flags = ["--events", "10005", "--request-events", "100", "--format", format, "--threads", threads];
            let report = arguments(&flags).measure().await.unwrap();
            assert_eq!((report.events, report.threads.to_string().as_str()), (10_005, threads));
            assert!(report.text(Format::Csv).contains("events,10005"));
        }
    }
}
