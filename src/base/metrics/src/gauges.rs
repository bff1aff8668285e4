//! The metrics that are read at each scrape from the parts that already track them: the cluster, the log and the disk.

use cluster_base::environment::lock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

/// The state of a node and its partitions at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Gauges {
    /// Bytes of the entries that this node's write-ahead log holds for its partitions.
    pub log_bytes: u64,
    /// Bytes of all files of the node.
    pub disk_bytes: u64,
    /// Number of batches written to the log since the start: each takes one write and one fsync.
    pub log_fsyncs: u64,
    /// Total time of these, in seconds.
    pub log_fsync_seconds: f64,
    /// Attempts at appends that were repeated since the start.
    pub append_retries: u64,
    /// By partition.
    pub partitions: BTreeMap<u16, PartitionGauges>,
}

/// The health of a node and its cluster at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthGauges {
    /// Bytes that the node can still write; `None` if the system does not say.
    pub disk_free_bytes: Option<u64>,
    /// The resident memory of the process; `None` if the system does not say.
    pub memory_bytes: Option<u64>,
    /// Whether the node serves reads and writes.
    pub is_ready: bool,
    /// Replicas that each partition should have, with the current number of members.
    pub replicas_wanted: u64,
    /// All nodes that were not removed, by number.
    pub members: BTreeMap<u64, MemberGauges>,
    /// By partition.
    pub partitions: BTreeMap<u16, ReplicationGauges>,
}

/// The replication of a partition, as this node sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationGauges {
    /// Whether it has a leader with a majority.
    pub has_leader: bool,
    /// Voting replicas that are alive and up to date.
    pub replicas_in_sync: u64,
}

/// A member of the cluster, as this node sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberGauges {
    /// Its name.
    pub name: String,
    /// Whether this node has heard from it recently.
    pub is_alive: bool,
}

/// The state of a partition on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionGauges {
    /// Whether this node leads it.
    pub is_leader: bool,
    /// Raft's term.
    pub term: u64,
    /// The newest committed offset that this node knows.
    pub commit_offset: u64,
    /// The newest offset whose events are in this node's stored rollups.
    pub consumed_offset: u64,
    /// Events applied on this node that are not in stored rollups yet.
    pub lag_events: u64,
    /// Age of the oldest of them, in ms.
    pub lag_ms: u64,
    /// Quarantined entries of this partition.
    pub quarantined: u64,
}

/// The minutes that this node's replica of a partition stores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MinuteGauges {
    /// Their bytes on disk.
    pub bytes: u64,
    /// The start of the oldest hour that has minutes, in seconds since the Unix epoch; `None` if there are none.
    pub start_seconds: Option<u64>,
}

/// A source for which this node is responsible.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceGauges {
    /// Whether its last fetch and commit have succeeded.
    pub is_running: bool,
    /// Whether an admin has paused it.
    pub is_paused: bool,
    /// The offsets that were not read yet at the last fetch, if there was one.
    pub lag_records: Option<u64>,
    /// The age of the oldest scrape that was not read yet, for a source that reads Prometheus.
    pub lag_seconds: Option<u64>,
}

/// Shows the values of the last call of each of its `show` methods.
#[derive(Debug, Clone, Default)]
pub struct GaugeCollector {
    gauges: Arc<Mutex<Gauges>>,
    health: Arc<Mutex<HealthGauges>>,
    minutes: Arc<Mutex<BTreeMap<u16, MinuteGauges>>>,
    events: Arc<Mutex<BTreeMap<u16, MinuteGauges>>>,
    sources: Arc<Mutex<BTreeMap<String, SourceGauges>>>,
    body_horizon_seconds: Arc<Mutex<Option<u64>>>,
    points_bytes: Arc<Mutex<BTreeMap<u16, u64>>>,
    damaged_files: Arc<Mutex<u64>>,
    /// `None` while the node starts. A zero would trigger the alert for missing backups.
    last_backup_seconds: Arc<Mutex<Option<u64>>>,
}

impl GaugeCollector {
    /// Replaces the figures.
    pub fn show(&self, figures: Gauges) {
        *lock(&self.gauges) = figures;
    }

    /// Replaces the health gauges.
    pub fn show_health(&self, health: HealthGauges) {
        *lock(&self.health) = health;
    }

    /// Replaces the stored minutes, by partition.
    pub fn show_minutes(&self, minutes: BTreeMap<u16, MinuteGauges>) {
        *lock(&self.minutes) = minutes;
    }

    /// Replaces the size and the start of the retained events, by partition.
    pub fn show_events(&self, events: BTreeMap<u16, MinuteGauges>) {
        *lock(&self.events) = events;
    }

    /// Replaces the number of damaged files.
    pub fn show_damaged_files(&self, count: u64) {
        *lock(&self.damaged_files) = count;
    }

    /// Replaces for how long requests are recognised by their body.
    pub fn show_body_horizon(&self, seconds: Option<u64>) {
        *lock(&self.body_horizon_seconds) = seconds;
    }

    /// Replaces the sizes of the tables of points, by partition.
    pub fn show_points(&self, bytes: BTreeMap<u16, u64>) {
        *lock(&self.points_bytes) = bytes;
    }

    /// Replaces the Unix time of the last backup.
    pub fn show_last_backup(&self, seconds: u64) {
        *lock(&self.last_backup_seconds) = Some(seconds);
    }

    /// Replaces the sources, by name.
    pub fn show_sources(&self, sources: BTreeMap<String, SourceGauges>) {
        *lock(&self.sources) = sources;
    }
}

impl Collector for GaugeCollector {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let figures = lock(&self.gauges).clone();
        let health = lock(&self.health).clone();

        encode_node(&mut encoder, &figures, &health)?;
        if let Some(seconds) = *lock(&self.body_horizon_seconds) {
            encode_body_horizon(&mut encoder, seconds)?;
        }
        encode_members(&mut encoder, &health)?;
        encode_damaged_files(&mut encoder, *lock(&self.damaged_files))?;
        if let Some(seconds) = *lock(&self.last_backup_seconds) {
            encode_last_backup(&mut encoder, seconds)?;
        }
        encode_counters(&mut encoder, &figures)?;
        encode_partitions(&mut encoder, &figures, &health)?;
        encode_stored(&mut encoder, MINUTE_GAUGES, &lock(&self.minutes))?;
        encode_stored(&mut encoder, EVENT_GAUGES, &lock(&self.events))?;
        encode_points(&mut encoder, &lock(&self.points_bytes))?;
        let sources = lock(&self.sources).clone();
        encode_sources(&mut encoder, &sources)
    }
}

fn encode_node(encoder: &mut DescriptorEncoder, figures: &Gauges, health: &HealthGauges) -> fmt::Result {
    for (name, unit, help, value) in NODE_GAUGES {
        if let Some(value) = value(figures, health) {
            ConstGauge::new(value).encode(encoder.encode_descriptor(
                name,
                help,
                unit.as_ref(),
                MetricType::Gauge,
            )?)?;
        }
    }

    let mut family = encoder.encode_descriptor(
        "node_version",
        "Always 1. The label is the node's version",
        None,
        MetricType::Gauge,
    )?;
    ConstGauge::new(1_u64).encode(family.encode_family(&[("version", env!("CARGO_PKG_VERSION"))])?)?;
    Ok(())
}

fn encode_body_horizon(encoder: &mut DescriptorEncoder, seconds: u64) -> fmt::Result {
    let help = "For how long a retried OTLP export or deduplicated body counts once, in the busiest partition of this node. It \
                is 7200 unless a high rate of requests has shortened it";
    ConstGauge::new(seconds).encode(encoder.encode_descriptor(
        "store_deduplication_horizon",
        help,
        Some(&Unit::Seconds),
        MetricType::Gauge,
    )?)?;
    Ok(())
}

fn encode_points(encoder: &mut DescriptorEncoder, sizes: &BTreeMap<u16, u64>) -> fmt::Result {
    let help = "The size of the table with the last counted points of cumulative histograms. New processes get no room once it \
                nears 192 MiB";
    let mut family = encoder.encode_descriptor("points_table", help, Some(&Unit::Bytes), MetricType::Gauge)?;
    sizes.iter().try_for_each(|(partition, bytes)| {
        ConstGauge::new(*bytes).encode(family.encode_family(&[("partition", *partition)])?)
    })
}

fn encode_members(encoder: &mut DescriptorEncoder, health: &HealthGauges) -> fmt::Result {
    let help = "1 if this node has heard from the member recently, otherwise 0";
    let mut family = encoder.encode_descriptor("cluster_member_alive", help, None, MetricType::Gauge)?;
    for (id, member) in &health.members {
        let labels = [("member", member.name.as_str()), ("member_id", &id.to_string())];
        ConstGauge::new(u64::from(member.is_alive)).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}

fn encode_damaged_files(encoder: &mut DescriptorEncoder, count: u64) -> fmt::Result {
    let help = "Files of segments or events that are damaged or missing, and have not been repaired yet";
    let damaged_files = encoder.encode_descriptor("store_damaged_files", help, None, MetricType::Gauge)?;
    ConstGauge::new(count).encode(damaged_files)?;
    Ok(())
}

fn encode_last_backup(encoder: &mut DescriptorEncoder, seconds: u64) -> fmt::Result {
    let name = "backup_last_success_timestamp";
    let help = "Unix time at which the cluster's last successful backup began, or 0 if there was none";
    let gauge = encoder.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Gauge)?;
    ConstGauge::new(seconds).encode(gauge)?;
    Ok(())
}

fn encode_counters(encoder: &mut DescriptorEncoder, figures: &Gauges) -> fmt::Result {
    let fsyncs = ConstCounter::new(figures.log_fsyncs);
    let help = "Fsyncs of the write-ahead log";
    fsyncs.encode(encoder.encode_descriptor("log_fsyncs", help, None, MetricType::Counter)?)?;

    let fsync_seconds = ConstCounter::new(figures.log_fsync_seconds);
    let help = "Time spent writing and fsyncing the write-ahead log";
    let unit = Some(&Unit::Seconds);
    fsync_seconds.encode(encoder.encode_descriptor("log_fsync", help, unit, MetricType::Counter)?)?;

    let append_retries = ConstCounter::new(figures.append_retries);
    let help = "Appends retried after an error or a timeout";
    append_retries.encode(encoder.encode_descriptor("ingest_append_retries", help, None, MetricType::Counter)?)?;
    Ok(())
}

fn encode_partitions(encoder: &mut DescriptorEncoder, figures: &Gauges, health: &HealthGauges) -> fmt::Result {
    for (name, help, value) in REPLICATION_GAUGES {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (partition, gauges) in &health.partitions {
            encode_labelled(&mut family, *partition, value(gauges) as f64)?;
        }
    }
    for (name, unit, help, figure) in PARTITION_GAUGES {
        let mut family = encoder.encode_descriptor(name, help, unit.as_ref(), MetricType::Gauge)?;
        for (partition, figures) in &figures.partitions {
            encode_labelled(&mut family, *partition, figure(figures))?;
        }
    }
    Ok(())
}

fn encode_sources(encoder: &mut DescriptorEncoder, sources: &BTreeMap<String, SourceGauges>) -> fmt::Result {
    for (name, help, value) in SOURCE_GAUGES {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (source, gauges) in sources {
            if let Some(value) = value(gauges) {
                ConstGauge::new(value).encode(family.encode_family(&[("source", source.as_str())])?)?;
            }
        }
    }
    Ok(())
}

type SourceGauge = (&'static str, &'static str, fn(&SourceGauges) -> Option<u64>);

/// The gauges of each source. Only one node reports them at a time.
const SOURCE_GAUGES: [SourceGauge; 4] = [
    ("source_running", "1 if the source is reading, otherwise 0. Only its current node reports a source", |gauges| {
        Some(gauges.is_running.into())
    }),
    ("source_paused", "1 if an admin has paused the source, otherwise 0", |gauges| Some(gauges.is_paused.into())),
    ("source_lag_records", "Offsets of the topic that were not read yet at the last fetch", |gauges| {
        gauges.lag_records
    }),
    ("source_lag_seconds", "Age of the oldest scrapes that a source has not read from Prometheus yet", |gauges| {
        gauges.lag_seconds
    }),
];

type NodeGauge = (&'static str, Option<Unit>, &'static str, fn(&Gauges, &HealthGauges) -> Option<u64>);

/// The gauges without labels. A gauge without a value is left out.
const NODE_GAUGES: [NodeGauge; 8] = [
    (
        "log",
        Some(Unit::Bytes),
        "Bytes of entries in the write-ahead log, for partitions of which this node has a replica",
        |gauges, _| Some(gauges.log_bytes),
    ),
    ("disk", Some(Unit::Bytes), "Size of all files in the data directory", |gauges, _| Some(gauges.disk_bytes)),
    ("disk_free", Some(Unit::Bytes), "Free space on the file system of the data directory", |_, health| {
        health.disk_free_bytes
    }),
    ("node_ready", None, "1 if `/readyz` returns 200, otherwise 0", |_, health| Some(health.is_ready.into())),
    ("node_memory", Some(Unit::Bytes), "Resident memory of the process. Only reported on Linux", |_, health| {
        health.memory_bytes
    }),
    ("cluster_members", None, "Nodes in the cluster, or 0 while this node is starting", |_, health| {
        Some(health.members.len() as u64)
    }),
    ("cluster_members_alive", None, "Nodes that this node has heard from recently, including itself", |_, health| {
        Some(health.members.values().filter(|member| member.is_alive).count() as u64)
    }),
    (
        "cluster_replicas_wanted",
        None,
        "Replicas that each partition should have: the replication factor, or the number of members if that is lower",
        |_, health| Some(health.replicas_wanted),
    ),
];

type ReplicationGauge = (&'static str, &'static str, fn(&ReplicationGauges) -> u64);

/// The replication of each partition, with the label `partition`.
const REPLICATION_GAUGES: [ReplicationGauge; 2] = [
    ("partition_has_leader", "1 if the partition has a leader with a majority, otherwise 0", |gauges| {
        gauges.has_leader.into()
    }),
    (
        "partition_replicas_in_sync",
        "Voting replicas that are alive and up to date, or 0 if the partition has no leader",
        |gauges| gauges.replicas_in_sync,
    ),
];

type PartitionGauge = (&'static str, Option<Unit>, &'static str, fn(&PartitionGauges) -> f64);

/// The gauges of each partition, with the label `partition`.
const PARTITION_GAUGES: [PartitionGauge; 7] = [
    (
        "partition_is_leader",
        None,
        "1 if this node leads the partition, otherwise 0. A leader that has lost its majority can still report 1",
        |figures| f64::from(u8::from(figures.is_leader)),
    ),
    ("partition_term", None, "Raft term, which increases with each election", |figures| figures.term as f64),
    ("partition_commit_offset", None, "Newest committed offset that this node knows", |figures| {
        figures.commit_offset as f64
    }),
    ("partition_consumed_offset", None, "Newest offset whose events are in this node's stored rollups", |figures| {
        figures.consumed_offset as f64
    }),
    ("partition_lag_events", None, "Events that are in the log but not yet in stored rollups", |figures| {
        figures.lag_events as f64
    }),
    (
        "partition_lag",
        Some(Unit::Seconds),
        "Age of the oldest event that the leader has not aggregated, or whose checkpoint is overdue",
        |figures| figures.lag_ms as f64 / 1e3,
    ),
    ("partition_quarantined", None, "Quarantined entries in the partition", |figures| figures.quarantined as f64),
];

type MinuteGauge = (&'static str, Unit, &'static str, fn(&MinuteGauges) -> Option<u64>);

/// The gauges of each partition of which this node has a replica.
const MINUTE_GAUGES: [MinuteGauge; 2] = [
    (
        "partition_minute_rollups",
        Unit::Bytes,
        "Disk space of the stored minutes. Each partition may use an equal share of `minute_disk_max`",
        |gauges| Some(gauges.bytes),
    ),
    (
        "partition_minute_rollups_start_timestamp",
        Unit::Seconds,
        "Unix time at which the oldest hour with minutes starts, if there is one. The disk budget can make it more recent \
         than `minute_retention` allows",
        |gauges| gauges.start_seconds,
    ),
];

/// The same for retained events, while there are any.
const EVENT_GAUGES: [MinuteGauge; 2] = [
    (
        "partition_retained_events",
        Unit::Bytes,
        "Disk space of the retained events. Each partition may use an equal share of `event_disk_max`",
        |gauges| Some(gauges.bytes),
    ),
    (
        "partition_retained_events_start_timestamp",
        Unit::Seconds,
        "Unix time since which all events that arrived are retained, unless `event_retention` is off",
        |gauges| gauges.start_seconds,
    ),
];

fn encode_stored(
    encoder: &mut DescriptorEncoder,
    all: [MinuteGauge; 2],
    stored: &BTreeMap<u16, MinuteGauges>,
) -> fmt::Result {
    for (name, unit, help, value) in all {
        let mut family = encoder.encode_descriptor(name, help, Some(&unit), MetricType::Gauge)?;
        for (partition, gauges) in stored {
            if let Some(value) = value(gauges) {
                encode_labelled(&mut family, *partition, value as f64)?;
            }
        }
    }
    Ok(())
}

fn encode_labelled(family: &mut MetricEncoder<'_>, partition: u16, figure: f64) -> fmt::Result {
    ConstGauge::new(figure).encode(family.encode_family(&[("partition", partition)])?)
}
