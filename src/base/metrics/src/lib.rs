//! All metrics of a node, with their names, units and help texts.
//!
//! Each crate counts in its own struct of [`Metrics`]; clones share their counters. Values that other parts already track (log,
//! replication, disk) are not counted twice: the [`GaugeCollector`] reports them at each scrape. Each node has its own registry, and the
//! metrics always appear in the same order.
//!
//! The output is in the Prometheus text format (0.0.4), or in OpenMetrics 1.0 for clients that prefer it.

mod access;
mod exposition;
mod gauges;
mod incidents;
mod kafka;
mod limits;
mod otlp;
mod overload;
mod producers;
mod rejected_exports;
mod rejected_writes;
mod rejections;
mod senders;
mod tally;

pub use access::AccessMetrics;
pub use exposition::Exposition;
pub use gauges::{
    GaugeCollector, Gauges, HealthGauges, MemberGauges, MinuteGauges, PartitionGauges, ReplicationGauges, SourceGauges,
};
pub use incidents::IncidentMetrics;
pub use kafka::{KafkaMetrics, RecordMetrics};
pub use limits::LimitMetrics;
pub use otlp::OtlpMetrics;
pub use overload::{Overload, Resource};
pub use producers::ProducerMetrics;
pub use rejected_exports::{RejectedExport, RejectedExports};
pub use rejected_writes::RejectedWrites;
pub use rejections::RejectionCounts;
pub use senders::RecentSenders;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry, Unit};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// A gauge that is never negative.
pub type Level = Gauge<u64, AtomicU64>;

/// All metrics of one node.
#[derive(Clone)]
pub struct Metrics {
    /// Receiving events.
    pub ingest: IngestMetrics,
    /// What OpenTelemetry exporters send besides requests.
    pub otlp: OtlpMetrics,
    /// Exports of spans that got an error.
    pub rejected_exports: RejectedExports,
    /// Writes that keep being rejected.
    pub rejected_writes: RejectedWrites,
    /// The port for Kafka producers.
    pub kafka: KafkaMetrics,
    /// How Kafka records are read.
    pub kafka_records: RecordMetrics,
    /// Aggregating events into rollups.
    pub aggregate: AggregateMetrics,
    /// The stored rollups of this node's replicas.
    pub store: StoreMetrics,
    /// The tables of producers.
    pub producers: ProducerMetrics,
    /// What can run out.
    pub limits: LimitMetrics,
    /// Bytes of retained events that this node has deleted early for lack of disk space.
    pub events_given_up_bytes: Counter,
    /// The free bytes below which this node rejects writes.
    pub disk_reserve_bytes: Level,
    /// Answering questions.
    pub query: QueryMetrics,
    /// Bytes that queries and their unread responses have reserved.
    pub query_memory_bytes: Level,
    /// The evaluator and the outbox.
    pub incidents: IncidentMetrics,
    /// Keys and certificates.
    pub access: AccessMetrics,
    /// The HTTP server.
    pub http: HttpMetrics,
    /// Shared resources that were used up.
    pub overload: Overload,
    /// Figures that are read when they are asked for.
    pub board: GaugeCollector,
    registry: Arc<Registry>,
}

/// Receiving events.
#[derive(Clone)]
pub struct IngestMetrics {
    /// Answered requests with events, whatever the answer.
    pub requests: Counter,
    /// Requests refused with `429` or `503`.
    pub refused: Counter,
    /// Events that are durable and counted.
    pub accepted: Counter,
    /// Events of repeated requests, which had been counted before.
    pub duplicate: Counter,
    /// Lines refused.
    pub rejected: Counter,
    /// The same by app and reason.
    pub rejections: RejectionCounts,
    /// Bytes of events after decompression.
    pub bytes: Counter,
    /// Bytes of events taken in and not yet durable.
    pub in_flight_bytes: Level,
    /// Entries refused because this node's clock is far ahead of a leader's.
    pub clock_skew: Counter,
    /// Time from an entry's first append to its answer, retries included.
    pub append_seconds: Histogram,
}

/// Aggregating events into rollups.
#[derive(Clone)]
pub struct AggregateMetrics {
    /// Events that this node's aggregators have processed.
    pub folded: Counter,
    /// Those whose window was already sealed.
    pub late: Counter,
    /// Checkpoints that were committed.
    pub checkpoints: Counter,
    /// Checkpoints that were not committed, or whose outcome is unknown.
    pub checkpoints_failed: Counter,
    /// Bytes of checkpoints proposed.
    pub checkpoint_bytes: Counter,
    /// Aggregators started again after a panic, a stall or a checkpoint that is not known to be applied.
    pub restarts: Counter,
    /// Entries that were quarantined because they ended three aggregators or cannot be read.
    pub quarantined: Counter,
}

/// The stored rollups of this node's replicas.
#[derive(Clone)]
pub struct StoreMetrics {
    /// Rows changed since the last write-out.
    pub dirty_rows: Level,
    /// Rows written out.
    pub rows_written: Counter,
    /// Time of a write-out until it is durable.
    pub write_out_seconds: Histogram,
    /// Stores and partitions that were damaged and rebuilt.
    pub rebuilds: Counter,
}

/// Answering questions.
#[derive(Clone)]
pub struct QueryMetrics {
    /// Questions asked.
    pub requests: Counter,
    /// Questions answered with `503`.
    pub unavailable: Counter,
    /// Answers with `304`: the client already had the current answer.
    pub not_modified: Counter,
    /// Rollups that were not sent between nodes, because the cached version was still current.
    pub cache_hits: Counter,
    /// Rollups that were not cached, or had a newer version.
    pub cache_misses: Counter,
    /// Bytes of cached rollups.
    pub cache_bytes: Level,
    /// Time from a question to its answer.
    pub answer_seconds: Histogram,
}

/// The HTTP server.
#[derive(Clone, Default)]
pub struct HttpMetrics {
    /// Open connections.
    pub connections: Level,
    /// Their limit.
    pub connections_max: Level,
    /// Shared resources that were used up.
    pub overload: Overload,
}

impl Metrics {
    /// Creates all metrics, at zero.
    pub fn new() -> Metrics {
        let mut registry = Registry::with_prefix("hourmark");
        let board = GaugeCollector::default();
        let overload = Overload::default();
        let ingest = IngestMetrics::register(registry.sub_registry_with_prefix("ingest"));
        let otlp = OtlpMetrics::register(registry.sub_registry_with_prefix("otlp"));
        let rejected_exports = RejectedExports::register(registry.sub_registry_with_prefix("otlp"));
        let kafka = KafkaMetrics::register(registry.sub_registry_with_prefix("kafka"));
        let kafka_records = RecordMetrics::register(registry.sub_registry_with_prefix("kafka"));
        let aggregate = AggregateMetrics::register(registry.sub_registry_with_prefix("aggregate"));
        let stored = registry.sub_registry_with_prefix("store");
        let store = StoreMetrics::register(stored);
        let producers = ProducerMetrics::register(stored);
        let events_given_up_bytes = byte_metric(
            stored,
            "events_given_up",
            "Retained events that were deleted early, because the disk was almost full",
        );
        let help = "The free disk space below which this node rejects writes, so that it can still delete data";
        let disk_reserve_bytes = byte_metric(&mut registry, "disk_reserve", help);
        let limits = LimitMetrics::register(&mut registry);
        let queries = registry.sub_registry_with_prefix("query");
        let query = QueryMetrics::register(queries);
        let query_memory_bytes =
            byte_metric(queries, "memory", "Memory reserved by queries and their unread responses");
        let incidents = IncidentMetrics::register(&mut registry);
        let access = AccessMetrics::register(registry.sub_registry_with_prefix("access"));
        let http = HttpMetrics::register(registry.sub_registry_with_prefix("http"), &overload);
        registry.register_collector(Box::new(overload.clone()));
        registry.register_collector(Box::new(board.clone()));
        Metrics {
            ingest,
            otlp,
            rejected_exports,
            rejected_writes: RejectedWrites::default(),
            kafka,
            kafka_records,
            aggregate,
            store,
            producers,
            events_given_up_bytes,
            disk_reserve_bytes,
            limits,
            query,
            query_memory_bytes,
            incidents,
            access,
            http,
            overload,
            board,
            registry: Arc::new(registry),
        }
    }

    /// Formats all metrics for `/metrics`.
    pub fn text(&self, exposition: Exposition) -> String {
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("writing to a String cannot fail");
        match exposition {
            Exposition::Prometheus => exposition::prometheus(&text),
            Exposition::OpenMetrics => text,
        }
    }
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

/// Buckets from 0.5 ms to 16 s, each twice the one before: from one fsync to the longest deadline.
fn seconds() -> Histogram {
    Histogram::new(exponential_buckets(0.0005, 2.0, 16))
}

fn metric<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

fn byte_metric<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register_with_unit(name, help, Unit::Bytes, metric.clone());
    metric
}

fn timing(registry: &mut Registry, name: &str, help: &str) -> Histogram {
    let histogram = seconds();
    registry.register_with_unit(name, help, Unit::Seconds, histogram.clone());
    histogram
}

impl IngestMetrics {
    fn register(registry: &mut Registry) -> IngestMetrics {
        IngestMetrics {
            requests: metric(registry, "requests", "Ingest requests that received a response, with any status"),
            refused: metric(
                registry,
                "refused",
                "Ingest requests rejected with status 429 or 503, or with a retriable Kafka error",
            ),
            accepted: metric(registry, "events_accepted", "Events stored durably and counted"),
            duplicate: metric(registry, "events_duplicate", "Events in retried requests that were already counted"),
            rejected: metric(registry, "events_rejected", "Rejected lines"),
            rejections: RejectionCounts::register(registry),
            bytes: byte_metric(registry, "received", "Bytes of events received, after decompression"),
            in_flight_bytes: byte_metric(registry, "in_flight", "Bytes of events received but not yet durable"),
            clock_skew: metric(
                registry,
                "clock_skew",
                "Log entries rejected because this node's clock is far ahead of the leader's",
            ),
            append_seconds: timing(
                registry,
                "append",
                "Time from the first attempt to append a log entry until the result, including retries",
            ),
        }
    }
}

impl AggregateMetrics {
    fn register(registry: &mut Registry) -> AggregateMetrics {
        AggregateMetrics {
            folded: metric(registry, "events_folded", "Events aggregated by this node"),
            late: metric(registry, "events_late", "Events aggregated after their window was sealed"),
            checkpoints: metric(registry, "checkpoints", "Committed checkpoints"),
            checkpoints_failed: metric(
                registry,
                "checkpoints_failed",
                "Checkpoints that failed or whose outcome is unknown",
            ),
            checkpoint_bytes: byte_metric(registry, "checkpoint", "Bytes of proposed checkpoints"),
            restarts: metric(
                registry,
                "restarts",
                "Aggregator restarts after a panic, a stall or a checkpoint with an unknown outcome",
            ),
            quarantined: metric(
                registry,
                "entries_quarantined",
                "Log entries that this node quarantined because they are unreadable or made the aggregator fail \
                 three times",
            ),
        }
    }
}

impl StoreMetrics {
    fn register(registry: &mut Registry) -> StoreMetrics {
        StoreMetrics {
            dirty_rows: metric(registry, "dirty_rows", "Rows changed since the last flush"),
            rows_written: metric(registry, "rows_written", "Rows flushed to the store"),
            write_out_seconds: timing(registry, "write_out", "Time until a flush is durable"),
            rebuilds: metric(registry, "rebuilds", "Stores and partitions rebuilt after corruption"),
        }
    }
}

impl QueryMetrics {
    fn register(registry: &mut Registry) -> QueryMetrics {
        QueryMetrics {
            requests: metric(registry, "requests", "Queries received"),
            unavailable: metric(registry, "unavailable", "Queries that returned status 503"),
            not_modified: metric(registry, "not_modified", "Queries that returned status 304 (not modified)"),
            cache_hits: metric(registry, "cache_hits", "Rollups whose cached copy was current"),
            cache_misses: metric(
                registry,
                "cache_misses",
                "Rollups that were not cached, or whose cached copy was outdated",
            ),
            cache_bytes: byte_metric(registry, "cache", "Bytes of cached rollups"),
            answer_seconds: timing(registry, "answer", "Query latency"),
        }
    }
}

impl HttpMetrics {
    fn register(registry: &mut Registry, overload: &Overload) -> HttpMetrics {
        HttpMetrics {
            connections: metric(registry, "connections", "Open HTTP connections"),
            connections_max: metric(registry, "connections_max", "Limit of open HTTP connections"),
            overload: overload.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_has_unit_and_help_and_one_order() {
        let metrics = Metrics::new();
        metrics.ingest.accepted.inc_by(7);
        metrics.ingest.in_flight_bytes.set(12);
        metrics.ingest.append_seconds.observe(0.003);
        let partition = |lag_events| PartitionGauges { lag_events, lag_ms: 1500, ..PartitionGauges::default() };
        let partitions = [(1, partition(5)), (0, partition(3))].into();
        metrics.board.show(Gauges { log_bytes: 99, partitions, ..Gauges::default() });
        let text = metrics.text(Exposition::OpenMetrics);
        for line in [
            "# HELP hourmark_ingest_events_accepted Events stored durably and counted.\n",
            "hourmark_ingest_events_accepted_total 7\n",
            "hourmark_ingest_in_flight_bytes 12\n",
            "# UNIT hourmark_ingest_append_seconds seconds\n",
            "hourmark_ingest_append_seconds_bucket{le=\"0.004\"} 1\n",
            "hourmark_log_bytes 99\n",
            "hourmark_partition_lag_events{partition=\"0\"} 3.0\nhourmark_partition_lag_events{partition=\"1\"} 5.0\n",
            "hourmark_partition_lag_seconds{partition=\"0\"} 1.5\n",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
        assert!(text.ends_with("# EOF\n"));
        assert_eq!(text, metrics.text(Exposition::OpenMetrics));
    }

    /// The headings of the table in the metrics reference, each with the second words of its metrics' names.
    const SECTIONS: [(&str, &[&str]); 10] = [
        ("Cluster", &["cluster", "backup"]),
        ("Node", &["node", "http"]),
        ("Ingest", &["ingest", "otlp"]),
        ("Kafka", &["kafka", "source"]),
        ("Aggregation", &["aggregate"]),
        ("Partitions", &["partition"]),
        ("Storage", &["disk", "log", "store", "points"]),
        ("Queries", &["query"]),
        ("Incidents", &["incident"]),
        ("Security", &["access"]),
    ];

    fn with_every_series() -> Metrics {
        let metrics = Metrics::new();
        metrics.board.show(Gauges { partitions: [(0, PartitionGauges::default())].into(), ..Gauges::default() });
        metrics.board.show_health(HealthGauges {
            memory_bytes: Some(0),
            disk_free_bytes: Some(0),
            members: [(1, MemberGauges::default())].into(),
            partitions: [(0, ReplicationGauges::default())].into(),
            ..HealthGauges::default()
        });
        metrics.board.show_body_horizon(Some(0));
        metrics.board.show_points([(0, 0)].into());
        metrics.board.show_minutes([(0, MinuteGauges { bytes: 0, start_seconds: Some(0) })].into());
        metrics.board.show_events([(0, MinuteGauges { bytes: 0, start_seconds: Some(0) })].into());
        metrics.kafka_records.add("shop", &[("read", 1)]);
        metrics.board.show_last_backup(0);
        metrics.limits.show_warnings(["disk_low".to_owned()].into());
        metrics.incidents.show_open([("shop".to_owned(), "failing")]);
        let source = SourceGauges { lag_records: Some(0), lag_seconds: Some(0), ..SourceGauges::default() };
        metrics.board.show_sources([("shop".to_owned(), source)].into());
        metrics
    }

    /// Converts the lines of one metric, starting after `# HELP `, to a row of the table.
    fn table_row(metric: &str) -> String {
        let mut lines = metric.lines();
        let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
        let kind = lines.next().unwrap().rsplit(' ').next().unwrap();
        let pairs = lines.next().unwrap().split(['{', '}']).nth(1).unwrap_or_default();
        let labels: Vec<&str> = pairs.split(',').filter_map(|pair| Some(pair.split_once('=')?.0)).collect();
        let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(", ")) };
        format!("| `{name}{labels}` | {kind} | {}. |\n", help.trim_end_matches('.'))
    }

    #[test]
    fn reference_table_equals_the_registry() {
        const HEADER: &str = "| Metric | Type | Description |\n|---|---|---|\n";
        let text = with_every_series().text(Exposition::Prometheus);
        let mut rows: Vec<String> = text.split("# HELP ").skip(1).map(table_row).collect();
        let mut table = HEADER.to_owned();
        for (heading, words) in SECTIONS {
            table += &format!("| **{heading}** | | |\n");
            for word in words {
                let start = format!("| `hourmark_{word}_");
                table.extend(rows.extract_if(.., |row| row.starts_with(&start)));
            }
        }
        assert!(rows.is_empty(), "add these metrics to SECTIONS: {rows:?}");

        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
        let page = std::fs::read_to_string(&path).unwrap();
        let expected = format!("{}{table}", page.split_once(HEADER).unwrap().0);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, expected).unwrap();
        } else {
            assert!(page == expected, "docs/reference/metrics.md is stale: run with UPDATE=1 to rewrite its table");
        }
    }

    #[test]
    fn metrics_that_the_documentation_names_exist() {
        let text = with_every_series().text(Exposition::Prometheus);
        let is_of_a_name = |letter: char| letter == '_' || letter.is_ascii_alphanumeric();
        let mut found = 0;
        let manual = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs");
        let sections = ["start", "guides", "operations", "reference"];
        for page in sections.iter().flat_map(|section| std::fs::read_dir(manual.join(section)).unwrap()) {
            let path = page.unwrap().path();
            // These pages name the metrics of apps, and are checked against the PromQL API.
            let is_about_apps = ["grafana.md", "alerting.md", "calls.md"].iter().any(|name| path.ends_with(name));
            if path.extension().is_none_or(|kind| kind != "md") || is_about_apps {
                continue;
            }
            // This is the name of a Python module.
            let page = std::fs::read_to_string(&path).unwrap().replace("hourmark_sender", "");
            for name in page.split(|letter| !is_of_a_name(letter)).filter(|word| word.starts_with("hourmark_")) {
                assert!(text.contains(&format!("\n{name}")), "{} names {name}", path.display());
                found += 1;
            }
        }
        assert!(found > 0);
    }

    #[test]
    fn what_left_the_node_is_no_longer_shown() {
        let metrics = Metrics::new();
        metrics.board.show(Gauges { partitions: [(4, PartitionGauges::default())].into(), ..Gauges::default() });
        assert!(metrics.text(Exposition::OpenMetrics).contains("partition=\"4\""));
        metrics.board.show(Gauges::default());
        assert!(!metrics.text(Exposition::OpenMetrics).contains("partition=\"4\""));
    }
}
