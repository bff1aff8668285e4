//! The result of a run: a table for people, a document for programs.

use super::latency::Summary;
use super::process::Usage;
use super::verify::Verification;
use hourmark_console::body_format::BodyFormat;
use hourmark_console::output::{Format, Row, measures};
use serde::Serialize;

/// What a run of events measured.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// How the events were encoded.
    pub format: BodyFormat,
    /// Number of measured events, without the warm-up.
    pub events: u64,
    /// Events of the warm-up.
    pub warm_up_events: u64,
    /// Number of measured requests.
    pub requests: usize,
    /// Connections.
    pub connections: usize,
    /// Partitions of the cluster.
    pub partitions: usize,
    /// The rate that was asked for, if any.
    pub target_events_per_second: Option<f64>,
    /// From when the first request was due to the last ack.
    pub seconds: f64,
    /// Acked events a second.
    pub events_per_second: f64,
    /// Bytes of bodies a second, in 10^6.
    pub megabytes_per_second: f64,
    /// From when each request was due to its ack.
    pub ack_latency: Summary,
    /// Requests that were repeated.
    pub retries: u64,
    /// From the last ack until all partitions have answered a question, with every event.
    pub answer_seconds: f64,
    /// From then until every event is in a checkpoint.
    pub drain_seconds: f64,
    /// What each node has used; empty if the nodes were not started by this command.
    pub nodes: Vec<NodeUsage>,
    /// CPU time of this process.
    pub client_cpu_seconds: f64,
    /// CPU time per event, in µs, of this process and of all nodes started by it.
    pub cpu_us_per_event: f64,
    /// Bytes that the nodes have written to disk, per event.
    pub written_bytes_per_event: Option<f64>,
    /// Disk space of all nodes at the end, per event including the warm-up.
    pub disk_bytes_per_event: Option<f64>,
    /// Time to write and sync 64 KiB on the nodes' disk, before the run.
    pub fsync: Option<Summary>,
    /// Result of the comparison of all answers with what was sent; none with --no-verify.
    pub verified: Option<Verification>,
}

/// What a node has used.
#[derive(Debug, Clone, Serialize)]
pub struct NodeUsage {
    /// CPU time until all events were aggregated, in seconds.
    pub cpu_seconds: f64,
    /// The most memory that it has held since its start.
    pub memory_bytes_max: u64,
    /// Bytes that it has written to disk.
    pub written_bytes: u64,
}

impl From<Usage> for NodeUsage {
    fn from(usage: Usage) -> NodeUsage {
        NodeUsage {
            cpu_seconds: usage.cpu.as_secs_f64(),
            memory_bytes_max: usage.memory_bytes_max,
            written_bytes: usage.written_bytes,
        }
    }
}

impl Report {
    /// Formats the report for stdout.
    pub fn text(&self, format: Format) -> String {
        measures(format, self, |row| {
            row("events", self.events.to_string());
            row("seconds", format!("{:.3}", self.seconds));
            row(label(format, "acknowledged events/s", "acked events/s"), format!("{:.0}", self.events_per_second));
            row("body MB/s", format!("{:.1}", self.megabytes_per_second));
            row("requests", self.requests.to_string());
            row("partitions", self.partitions.to_string());
            row("retries", self.retries.to_string());
            latency_rows("ack", &self.ack_latency, row);
            row(
                label(format, "seconds until queryable", "all in an answer after s"),
                format!("{:.3}", self.answer_seconds),
            );
            row(
                label(format, "seconds until checkpointed", "all in checkpoints after s"),
                format!("{:.2}", self.drain_seconds),
            );
            for (number, node) in (1..).zip(&self.nodes) {
                row(&format!("node {number} CPU s"), format!("{:.2}", node.cpu_seconds));
                let memory = label(format, "peak memory MiB", "memory MiB, most");
                row(&format!("node {number} {memory}"), (node.memory_bytes_max >> 20).to_string());
            }
            row("client CPU s", format!("{:.2}", self.client_cpu_seconds));
            row("CPU µs/event", format!("{:.3}", self.cpu_us_per_event));
            if let Some(bytes) = self.written_bytes_per_event {
                row("bytes written/event", format!("{bytes:.1}"));
            }
            if let Some(bytes) = self.disk_bytes_per_event {
                row("bytes on disk/event", format!("{bytes:.1}"));
            }
            if let Some(fsync) = &self.fsync {
                row("64 KiB fsync p50 ms", format!("{:.2}", fsync.p50_ms));
                row("64 KiB fsync p99 ms", format!("{:.2}", fsync.p99_ms));
            }
            if let Some(verification) = &self.verified {
                row("rollups verified", verification.rollups.to_string());
                row("rollups wrong", verification.wrong.to_string());
            }
        })
    }
}

/// Adds a row for each quantile of latencies.
pub fn latency_rows(of: &str, latency: &Summary, row: Row) {
    let Summary { p50_ms, p90_ms, p99_ms, p999_ms, max_ms } = latency;
    for (name, value) in [("p50", p50_ms), ("p90", p90_ms), ("p99", p99_ms), ("p99.9", p999_ms), ("max", max_ms)] {
        row(&format!("{of} {name} ms"), format!("{value:.2}"));
    }
}

/// Chooses the name of a row. Programs read the CSV names, so those never change.
pub fn label(format: Format, table: &'static str, csv: &'static str) -> &'static str {
    if format == Format::Csv { csv } else { table }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_and_the_document_hold_the_same_run() {
        let report = Report {
            format: BodyFormat::Ndjson,
            events: 1000,
            warm_up_events: 10,
            requests: 2,
            connections: 1,
            partitions: 3,
            target_events_per_second: None,
            seconds: 0.5,
            events_per_second: 2000.0,
            megabytes_per_second: 0.2,
            ack_latency: Summary { p50_ms: 1.5, ..Summary::default() },
            retries: 0,
            answer_seconds: 0.01,
            drain_seconds: 0.1,
            nodes: vec![NodeUsage { cpu_seconds: 0.25, memory_bytes_max: 50 << 20, written_bytes: 9 }],
            client_cpu_seconds: 0.01,
            cpu_us_per_event: 260.0,
            written_bytes_per_event: Some(0.9),
            disk_bytes_per_event: None,
            fsync: None,
            verified: Some(Verification { rollups: 7, ..Verification::default() }),
        };
        let text = report.text(Format::Table);
        for part in ["acknowledged events/s", " 2000\n", "partitions", "node 1 CPU s", "ack p50 ms", "rollups wrong"] {
            assert!(text.contains(part), "{part} is missing in\n{text}");
        }
        let document: serde_json::Value = serde_json::from_str(&report.text(Format::Json)).unwrap();
        assert_eq!(document["ack_latency"]["p50_ms"], 1.5);
        assert_eq!(document["nodes"][0]["memory_bytes_max"], 50 << 20);
    }
}
