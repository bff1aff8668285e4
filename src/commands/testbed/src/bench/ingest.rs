//! Measures a cluster with events: warm up, send, wait until all is aggregated, verify.

use super::arguments::Arguments;
use super::drive::{Drive, Ran, TIMEOUT};
use super::load::{Load, Sending, bar, drain};
use super::process::Usage;
use super::report::Report;
use super::spawn::Cluster;
use super::{fsync, latency, verify};
use hourmark_cli::cluster_view;
use hourmark_console::failure::Failure;
use std::cell::Cell;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Requests of up to so many events go to the nodes that lead partitions. Forwarding such a request costs more than parsing it.
const SMALL_EVENTS: usize = 100;

/// Sends a load, measures, and verifies. `run`: a random number, unique to this run.
pub async fn run(arguments: &Arguments, cluster: &Cluster, load: Load, run: u64) -> Result<Report, Failure> {
    let mut drive = arguments.drive(cluster)?;
    if !cluster.processes.is_empty() && arguments.request_events() <= SMALL_EVENTS {
        let view = cluster_view::fetch(&cluster.client()?, TIMEOUT).await?;
        drive.prefer(&cluster_view::leaders(&view));
    }
    let fsync = cluster.directory.as_deref().and_then(|directory| fsync::measure(directory).ok());
    let (warm_up, all) = (load.warm_up, load.bodies.len());
    let producer = (!arguments.anonymous).then(|| format!("bench-{run:016x}"));
    let total = load.truth.events();
    let sending = Sending {
        load: &load,
        format: arguments.body_format,
        producer,
        bar: bar(total, "sending"),
        accepted: Cell::new(0),
    };
    let unpaced = Drive { rate: None, ..drive.clone() };
    unpaced.run(&sending, 0..warm_up, None).await?;
    let before = usages(cluster);
    let ran = drive.run(&sending, warm_up..all, None).await?;
    sending.bar.finish_and_clear();
    let client_cpu = Usage::own().since(before.1).cpu;
    let answer_seconds = answer(cluster).await?.as_secs_f64();
    let drain_seconds = drain(cluster).await?.as_secs_f64();
    let nodes: Vec<Usage> =
        usages(cluster).0.into_iter().zip(&before.0).map(|(after, before)| after.since(*before)).collect();
    let partitions = cluster_view::fetch(&cluster.client()?, TIMEOUT).await?.partitions.len();
    let measured = Measured { nodes, partitions, client_cpu, answer_seconds, drain_seconds, fsync };
    let mut report = measured.report(arguments, &load, ran);
    if cluster.directory.is_some() && report.events > 0 {
        let used = cluster.directory.as_deref().map_or(0, disk_bytes);
        report.disk_bytes_per_event = Some(used as f64 / total as f64);
    }
    if !arguments.no_verify {
        let check = Drive { connections: arguments.connections().min(16), ..unpaced };
        report.verified = Some(verify::verify(&check, &load.apps, load.truth).await?);
    }
    Ok(report)
}

/// What is measured besides the requests.
struct Measured {
    nodes: Vec<Usage>,
    partitions: usize,
    client_cpu: Duration,
    answer_seconds: f64,
    drain_seconds: f64,
    fsync: Option<latency::Summary>,
}

impl Measured {
    fn report(self, arguments: &Arguments, load: &Load, mut ran: Ran) -> Report {
        let measured = load.warm_up..load.bodies.len();
        let events = load.events(measured.clone());
        let bytes: usize = load.bodies[measured.clone()].iter().map(|body| body.bytes.len()).sum();
        let seconds = ran.elapsed.as_secs_f64().max(1e-6);
        let per_event = |sum: f64| if events == 0 { 0.0 } else { sum / events as f64 };
        let cpu = self.nodes.iter().map(|node| node.cpu).sum::<Duration>() + self.client_cpu;
        let written: u64 = self.nodes.iter().map(|node| node.written_bytes).sum();
        Report {
            format: arguments.body_format,
            events,
            warm_up_events: load.events(0..load.warm_up),
            requests: measured.len(),
            connections: arguments.connections(),
            partitions: self.partitions,
            target_events_per_second: arguments.rate.map(|rate| rate as f64),
            seconds,
            events_per_second: events as f64 / seconds,
            megabytes_per_second: bytes as f64 / seconds / 1e6,
            ack_latency: ran.latencies.summary(),
            retries: ran.retries,
            answer_seconds: self.answer_seconds,
            drain_seconds: self.drain_seconds,
            written_bytes_per_event: (!self.nodes.is_empty()).then(|| per_event(written as f64)),
            nodes: self.nodes.into_iter().map(Into::into).collect(),
            client_cpu_seconds: self.client_cpu.as_secs_f64(),
            cpu_us_per_event: per_event(cpu.as_secs_f64() * 1e6),
            disk_bytes_per_event: None,
            fsync: self.fsync,
            verified: None,
        }
    }
}

/// What the nodes and this process have used so far.
fn usages(cluster: &Cluster) -> (Vec<Usage>, Usage) {
    let nodes = cluster.processes.iter().map(|process| Usage::of(*process).unwrap_or_default());
    (nodes.collect(), Usage::own())
}

/// Waits until all partitions answer a question, for which they have to aggregate every acked event; returns how long that
/// took.
async fn answer(cluster: &Cluster) -> Result<Duration, Failure> {
    let (client, begun) = (cluster.client()?, Instant::now());
    let _: serde::de::IgnoredAny = client.ask("/v1/apps?limit=1", TIMEOUT).await?;
    Ok(begun.elapsed())
}

/// Disk space of all files below a directory, in bytes.
fn disk_bytes(directory: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    let Ok(entries) = std::fs::read_dir(directory) else { return 0 };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    });
    sizes.sum()
}
