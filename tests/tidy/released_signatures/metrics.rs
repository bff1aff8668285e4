//! The released signatures of `hourmark::metrics`.

use hourmark::metrics::{
    AccessMetrics, AggregateMetrics, Exposition, GaugeCollector, Gauges, HealthGauges, HttpMetrics, IngestMetrics,
    KafkaMetrics, Level, MemberGauges, Metrics, MinuteGauges, OtlpMetrics, Overload, PartitionGauges, ProducerMetrics,
    QueryMetrics, RejectionCounts, ReplicationGauges, Resource, SourceGauges, StoreMetrics,
};
use hourmark_metrics::LimitMetrics;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

const _: Option<&Level> = None::<&Gauge<u64, AtomicU64>>;

const _: fn(&GaugeCollector, Gauges) = GaugeCollector::show;
const _: fn(&GaugeCollector, HealthGauges) = GaugeCollector::show_health;
const _: fn(&GaugeCollector, BTreeMap<u16, MinuteGauges>) = GaugeCollector::show_minutes;
const _: fn(&GaugeCollector, u64) = GaugeCollector::show_last_backup;
const _: fn(&GaugeCollector, BTreeMap<String, SourceGauges>) = GaugeCollector::show_sources;

const _: fn(&str) -> Exposition = Exposition::wanted;
const _: fn(Exposition, &mut String, &str) = Exposition::extend;
const _: fn(Exposition) -> &'static str = Exposition::media_type;

// `Metrics::limits` has this type, which `hourmark::metrics` does not list.
const _: fn(&LimitMetrics, usize, Vec<Range<Duration>>) = LimitMetrics::show_authorities;
const _: fn(&LimitMetrics, usize) -> Vec<Range<Duration>> = LimitMetrics::authorities;
const _: fn(&LimitMetrics, BTreeSet<String>) = LimitMetrics::show_warnings;

const _: fn() -> Metrics = Metrics::new;
const _: fn(&Metrics, Exposition) -> String = Metrics::text;

const _: fn(&Overload, Resource, Option<&str>) = Overload::report;
const _: fn(&Overload, Resource) -> u64 = Overload::count;

const _: fn(&RejectionCounts, &str, &str, u64) = RejectionCounts::add;
const _: fn(&RejectionCounts) = RejectionCounts::forget_idle_apps;
fn rejection_counts_forget_apps(a: &RejectionCounts, b: impl Fn(&str) -> bool) {
    RejectionCounts::forget_apps(a, b)
}

fields! {
    AccessMetrics {
        refused: Counter, without_key: Counter, plain: Counter, exposed: [Gauge<u64, AtomicU64>; 2],
        expiry: [Gauge<u64, AtomicU64>; 2],
    }
    AggregateMetrics {
        folded: Counter, late: Counter, checkpoints: Counter, checkpoints_failed: Counter, checkpoint_bytes: Counter,
        restarts: Counter, quarantined: Counter,
    }
    Gauges {
        log_bytes: u64, disk_bytes: u64, log_fsyncs: u64, log_fsync_seconds: f64, append_retries: u64,
        partitions: BTreeMap<u16, PartitionGauges>,
    }
    HealthGauges {
        disk_free_bytes: Option<u64>, memory_bytes: Option<u64>, is_ready: bool, replicas_wanted: u64,
        members: BTreeMap<u64, MemberGauges>, partitions: BTreeMap<u16, ReplicationGauges>,
    }
    HttpMetrics { connections: Level, connections_max: Level, overload: Overload }
    IngestMetrics {
        requests: Counter, refused: Counter, accepted: Counter, duplicate: Counter, rejected: Counter,
        rejections: RejectionCounts, bytes: Counter, in_flight_bytes: Level, clock_skew: Counter,
        append_seconds: Histogram,
    }
    KafkaMetrics {
        connections: Gauge, batches_failed: Counter, batches_not_idempotent: Counter, requests_unsupported: Counter,
    }
    LimitMetrics {
        disk_full_at: Level, authority_expiry: [Level; 2], certificate_lifetime: [Level; 2], key_expiry: Level,
    }
    MemberGauges { name: String, is_alive: bool }
    Metrics {
        ingest: IngestMetrics, otlp: OtlpMetrics, kafka: KafkaMetrics, aggregate: AggregateMetrics, store: StoreMetrics,
        query: QueryMetrics, query_memory_bytes: Level, access: AccessMetrics, http: HttpMetrics, overload: Overload,
        board: GaugeCollector, producers: ProducerMetrics, limits: LimitMetrics, events_given_up_bytes: Counter,
        disk_reserve_bytes: Level,
    }
    MinuteGauges { bytes: u64, start_seconds: Option<u64> }
    OtlpMetrics { spans_ignored: Counter, metrics_discarded: Counter, logs_discarded: Counter }
    PartitionGauges {
        is_leader: bool, term: u64, commit_offset: u64, consumed_offset: u64, lag_events: u64, lag_ms: u64,
        quarantined: u64,
    }
    ProducerMetrics { producers: Level, producers_max: Level, sequences: Level, sequences_max: Level }
    QueryMetrics {
        requests: Counter, unavailable: Counter, not_modified: Counter, cache_hits: Counter, cache_misses: Counter,
        cache_bytes: Level, answer_seconds: Histogram,
    }
    ReplicationGauges { has_leader: bool, replicas_in_sync: u64 }
    SourceGauges { is_running: bool, is_paused: bool, lag_records: Option<u64> }
    StoreMetrics { dirty_rows: Level, rows_written: Counter, write_out_seconds: Histogram, rebuilds: Counter }
}
