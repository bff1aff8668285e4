//! The settings: their fields, their defaults, and a table with everything else about them.
//!
//! To add a setting: add a field to [`Config`], its default to `Config::default`, and a row to [`SETTINGS`]; pass it on in
//! `src/node/mod.rs`. If it has to fit together with others, check that in [`Config::validate`]. `UPDATE=1 cargo test` then
//! prints it into `docs/configuration.md` and the help texts.

use crate::domain::{CLOCK_AHEAD_MAX_MS, format_bytes, format_duration, parse_bytes, parse_duration};
use std::ops::RangeInclusive;
use std::time::Duration;

/// The settings of one node. [`SETTINGS`] says what each means.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Not a setting, but `--restored` of one start: the data directory was restored, and is the newest that there is.
    pub is_restored: bool,
    /// No setting either: how many files and connections the process may have open.
    pub open_files_max: usize,
    /// Where the node keeps everything it must not lose.
    pub data_dir: String,
    /// `host:port` for clients; port 0 takes a free one.
    pub http_addr: String,
    /// `host:port` for the other nodes; port 0 takes a free one.
    pub cluster_addr: String,
    /// Cluster addresses of members of the cluster to enter; empty starts a cluster of its own.
    pub join: Vec<String>,
    /// Origins whose pages may ask and send events.
    pub cors_origins: Vec<String>,
    /// What people call the node; empty is the name it had before, or else [`Config::first_name`].
    pub node_name: String,
    /// How far ahead of this node's clock an event may be; `None` is no limit.
    pub max_future: Option<Duration>,
    /// How far behind this node's clock an event may be; `None` is no limit.
    pub event_age_max: Option<Duration>,
    /// How long after its end an hour counts as open for late events.
    pub lateness: Duration,
    /// Shares of the log; fixed when the cluster is created.
    pub partitions: u16,
    /// Copies of each partition, as far as there are nodes; fixed when the cluster is created.
    pub replication_factor: u16,
    /// Bound of a quantile's relative error; fixed when the cluster is created.
    pub relative_accuracy: f64,
    /// The memory that caches and buffers are sized for.
    pub memory_max: usize,
    /// Largest body of one request after decompression.
    pub body_bytes_max: usize,
    /// Bodies and batches that may be held in memory at once.
    pub inflight_bytes_max: usize,
    /// How long a request may wait for a leader, a majority or an answer.
    pub request_deadline: Duration,
    /// How often an aggregator writes its progress into the log.
    pub checkpoint_interval: Duration,
    /// How often changed rollups are made durable in the store.
    pub write_out_interval: Duration,
    /// Size of one file of the log.
    pub segment_bytes: usize,
    /// After how long a silence a node's share goes to others; `None` is never.
    pub replace_after: Option<Duration>,
    /// How long a restarted node waits to hear from all members; `None` is not at all.
    pub wait_for_all: Option<Duration>,
    /// Bytes of the log's files beyond which old entries should go.
    pub log_bytes_max: usize,
    /// How often a leader tells its followers that it lives.
    pub heartbeat_interval: Duration,
    /// Shortest time that a follower waits, after its leader's lease, before it stands for election.
    pub election_timeout_min: Duration,
    /// Longest such time, and the lease; each follower draws its own between the two.
    pub election_timeout_max: Duration,
    /// Memory for answers to repeated questions.
    pub cache_bytes: usize,
    /// Threads that serve requests and take part in the log; 0 is one a core.
    pub threads: u16,
    /// Which messages are logged, in the syntax of `RUST_LOG`.
    pub log_filter: String,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            is_restored: false,
            open_files_max: usize::MAX,
            data_dir: "hourmark-data".into(),
            http_addr: "127.0.0.1:3600".into(),
            cluster_addr: "127.0.0.1:3601".into(),
            join: Vec::new(),
            cors_origins: Vec::new(),
            node_name: String::new(),
            max_future: Some(Duration::from_millis(CLOCK_AHEAD_MAX_MS)),
            event_age_max: None,
            lateness: Duration::from_secs(3600),
            partitions: 3,
            replication_factor: 3,
            relative_accuracy: 0.01,
            memory_max: 512 << 20,
            body_bytes_max: 16 << 20,
            inflight_bytes_max: 256 << 20,
            request_deadline: Duration::from_secs(10),
            checkpoint_interval: Duration::from_secs(2),
            write_out_interval: Duration::from_secs(60),
            segment_bytes: 64 << 20,
            replace_after: Some(Duration::from_secs(600)),
            wait_for_all: None,
            log_bytes_max: 1 << 30,
            heartbeat_interval: Duration::from_millis(200),
            election_timeout_min: Duration::from_millis(500),
            election_timeout_max: Duration::from_millis(800),
            cache_bytes: 64 << 20,
            threads: 0,
            log_filter: crate::telemetry::FILTER_DEFAULT.into(),
        }
    }
}

/// One setting of a node.
#[derive(Debug)]
pub struct Setting {
    /// Its key in the configuration file, snake_case.
    pub name: &'static str,
    /// What it does, in a sentence or two.
    pub what: &'static str,
    /// The reasons for the default and the limits.
    pub why: &'static str,
    /// Describes the default if it is empty.
    pub empty_default: &'static str,
    /// Whether `hourmark start -h` shows it: what a first-time user needs.
    pub is_basic: bool,
    kind: Kind,
}

/// The type of a setting, its field in [`Config`], and its limits.
#[derive(Debug)]
enum Kind {
    Text(fn(&mut Config) -> &mut String),
    Address(fn(&mut Config) -> &mut String),
    Addresses(fn(&mut Config) -> &mut Vec<String>),
    Origins(fn(&mut Config) -> &mut Vec<String>),
    Duration(fn(&mut Config) -> &mut Duration, RangeInclusive<Duration>),
    DurationOrOff(fn(&mut Config) -> &mut Option<Duration>, RangeInclusive<Duration>),
    Bytes(fn(&mut Config) -> &mut usize, RangeInclusive<usize>),
    Integer(fn(&mut Config) -> &mut u16, RangeInclusive<u16>),
    Ratio(fn(&mut Config) -> &mut f64, RangeInclusive<f64>),
}

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const MONTH: Duration = Duration::from_secs(30 * 86_400);
const CENTURIES: Duration = Duration::from_secs(100_000 * 86_400);
const MIB: usize = 1 << 20;
const GIB: usize = 1 << 30;

/// The smallest log file. An entry may take a quarter of a file, so every checkpoint must fit into a quarter of this one: a
/// checkpoint that is too large could never be written.
const SEGMENT_BYTES_MIN: usize = 56 * MIB;
const _: () = assert!(SEGMENT_BYTES_MIN / 4 >= crate::format::ENTRY_BYTES_MAX + 1024);

/// All settings, in the order of the help and the documentation.
pub const SETTINGS: &[Setting] = &[
    Setting {
        name: "data_dir",
        what: "The directory that holds the node's identity, log and rollups. Created when missing; used by one process at a time.",
        why: "a directory below the working directory needs no rights and is easy to find; a service names one that outlives it",
        empty_default: "",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.data_dir),
    },
    Setting {
        name: "http_addr",
        what: "Address for clients: events, queries, metrics, and a page that lists all routes. With 0.0.0.0 the \
               node listens on every interface, and others are told the host of `cluster_addr`.",
        why: "loopback, because there is no login: open it to a network on purpose; 3600 is the seconds of an hour",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.http_addr),
    },
    Setting {
        name: "cluster_addr",
        what: "Address for the other nodes, which connect to it exactly as it is written here.",
        why: "loopback for a first try; on several machines it must be an address that the others reach, so 0.0.0.0 is refused",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.cluster_addr),
    },
    Setting {
        name: "join",
        what: "Cluster addresses of members of the cluster to join; one that answers is enough. If several new nodes \
               get the same list with the addresses of all of them, they create one cluster together. A node that \
               already belongs to a cluster returns to it.",
        why: "without it, a new directory starts a cluster of its own, which is the shortest way to a first answer",
        empty_default: "none: a fresh node starts its own cluster",
        is_basic: true,
        kind: Kind::Addresses(|config| &mut config.join),
    },
    Setting {
        name: "node_name",
        what: "The name of this node in status and logs.",
        why: "the port tells the nodes of one machine apart",
        empty_default: "the name it had before; at first `node-` and the port of `http_addr`",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.node_name),
    },
    Setting {
        name: "cors_origins",
        what: "Origins of web pages that may ask and send events from a browser. No page of another origin may erase, or change \
               the cluster.",
        why: "none, because any page that somebody opens could otherwise reach a node on their machine or network",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Origins(|config| &mut config.cors_origins),
    },
    Setting {
        name: "max_future",
        what: "How far ahead of this node's clock an event may be; later ones are refused with `timestamp_in_future`.",
        why: "clocks of services differ by seconds; an event of an hour that has not begun is a mistake of its \
              sender. `off` is for replaying generated data: such events are then counted, but never seal another \
              app's hour",
        empty_default: "",
        is_basic: true,
        kind: Kind::DurationOrOff(|config| &mut config.max_future, Duration::ZERO..=CENTURIES),
    },
    Setting {
        name: "event_age_max",
        what: "How old an event may be by this node's clock; older ones are refused with `timestamp_out_of_range`.",
        why: "old events go to their hours, so history can be loaded at any time; a limit protects against senders \
              with wrong clocks",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.event_age_max, HOUR..=CENTURIES),
    },
    Setting {
        name: "lateness",
        what: "How long after its end an hour stays `open`. Later events are counted, too: they make the hour \
               `amended`. Fixed when the cluster is created; nodes that join ignore it.",
        why: "most events arrive within minutes, and an hour later few readers still wait for more",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.lateness, Duration::ZERO..=MONTH),
    },
    Setting {
        name: "partitions",
        what: "Number of partitions of the log, among which apps are divided. Fixed when the cluster is created; \
               nodes that join ignore it.",
        why: "one for each node of a three-node cluster. Each further one makes entries smaller and costs CPU time. \
              A partition handles some ten million events a second, so more are only needed if more than three nodes \
              are to lead. `dev` and `bench --spawn` create a single one if there are fewer cores than leaders",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.partitions, 1..=1024),
    },
    Setting {
        name: "replication_factor",
        what: "Number of nodes that keep a copy of each partition, if there are that many. Fixed when the cluster is \
               created.",
        why: "with three, any one node can be lost without losing events or service; an even number costs more and \
              is no safer",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.replication_factor, 1..=7),
    },
    Setting {
        name: "relative_accuracy",
        what: "Limit for the relative error of a quantile: 0.01 is 1 %. Count, sum, average, minimum and maximum are \
               exact. Fixed when the cluster is created.",
        why: "1 % is far below the noise of response times, and a sketch of 1 % covers 1 ns to three years without \
              merging its buckets, which a finer one could not",
        empty_default: "",
        is_basic: false,
        kind: Kind::Ratio(|config| &mut config.relative_accuracy, 0.01..=0.1),
    },
    Setting {
        name: "memory_max",
        what: "The memory that the node sizes its caches and buffers for, however many rollups it stores: an import is \
               slowed down to stay within it. It is a budget, not a limit that ends the process: with all buffers for \
               requests and answers full at once, a node takes more.",
        why: "enough for the running hour of 100,000 apps; with more apps, more memory saves writing them at each checkpoint",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.memory_max, 256 * MIB..=128 * GIB),
    },
    Setting {
        name: "body_bytes_max",
        what: "Largest body of one request, after decompression; larger ones are refused with 413.",
        why: "some 190,000 events; larger bodies gain no speed and hold memory longer. At least two lines of the longest kind",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.body_bytes_max, 2 * MIB..=GIB),
    },
    Setting {
        name: "inflight_bytes_max",
        what: "Memory for all requests in progress. If it is used up, further requests are refused with 429 and \
               `Retry-After`. If it is nearly used up, events for a partition that does not answer are refused with \
               503, so that others have room.",
        why: "half of `memory_max`, which it follows unless it is set: enough for many large bodies at once",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.inflight_bytes_max, 2 * MIB..=64 * GIB),
    },
    Setting {
        name: "request_deadline",
        what: "How long events may wait for a leader and a majority before their request is refused with 503.",
        why: "longer than an election, shorter than the timeouts of most clients",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.request_deadline, SECOND..=Duration::from_secs(300)),
    },
    Setting {
        name: "checkpoint_interval",
        what: "How often an aggregator writes its progress into the log, when there is any.",
        why: "a new leader has to aggregate at most two seconds of events again (six with tens of thousands of apps, \
              because each app of a checkpoint costs time); longer intervals save little",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.checkpoint_interval, Duration::from_millis(50)..=MINUTE),
    },
    Setting {
        name: "write_out_interval",
        what: "How often changed rollups are written to the store. Until then, the log keeps the events that they \
               were made of.",
        why: "a row that changes all the time is written once a minute; in return, a restart reads a minute of the log",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.write_out_interval, Duration::from_millis(100)..=HOUR),
    },
    Setting {
        name: "segment_bytes",
        what: "Size of a log file. The log grows and shrinks by whole files.",
        why: "large enough that files are rarely created, small enough that space is soon free again; a quarter of \
              it must hold the largest entry",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.segment_bytes, SEGMENT_BYTES_MIN..=GIB),
    },
    Setting {
        name: "log_bytes_max",
        what: "Size of the log beyond which old entries are removed early, after their rollups were written to the \
               store ahead of time. The log only grows beyond it while a partition has no leader or a replica cannot \
               follow.",
        why: "minutes of events at full load, so that rollups are rarely written early; small compared with any disk",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.log_bytes_max, 4 * SEGMENT_BYTES_MIN..=1024 * GIB),
    },
    Setting {
        name: "wait_for_all",
        what: "How long a restarted node waits until every other member has said that its data is the newest. Set it \
               where machines or disks are restored from snapshots: unlike a copied directory, such a node cannot \
               notice by itself that it has forgotten acked events.",
        why: "off, because while one node is away, a second one that restarts would keep the cluster waiting for so long",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.wait_for_all, SECOND..=CENTURIES),
    },
    Setting {
        name: "replace_after",
        what: "How long a node may be silent before its replicas are created again on other nodes, if there are \
               enough. `off`: never.",
        why: "longer than a restart or an upgrade, shorter than the time in which a second failure is likely; a node \
              that returns gets replicas again",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.replace_after, Duration::from_secs(5)..=CENTURIES),
    },
    Setting {
        name: "heartbeat_interval",
        what: "How often a leader sends heartbeats to its followers.",
        why: "several fit into the shortest election timeout, so one lost heartbeat changes nothing",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.heartbeat_interval,
            Duration::from_millis(10)..=Duration::from_secs(10),
        ),
    },
    Setting {
        name: "election_timeout_min",
        what: "A follower stands for election when its leader's lease is over, and then a time that it draws between \
               this and `election_timeout_max`. It takes seven eighths of both: the rest is for the election.",
        why: "above the pauses of a busy machine, low enough that writes go on within two seconds of a leader's death",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.election_timeout_min, Duration::from_millis(50)..=MINUTE),
    },
    Setting {
        name: "election_timeout_max",
        what: "The longest time that a follower draws, and the length of a leader's lease.",
        why: "the spread lets one candidate win before the next stands",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.election_timeout_max,
            Duration::from_millis(100)..=Duration::from_secs(120),
        ),
    },
    Setting {
        name: "cache_bytes",
        what: "Memory for answers to repeated questions; 0 is none.",
        why: "an eighth of `memory_max`, which it follows unless it is set: room for some twenty thousand rollups and as \
              many finished answers",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.cache_bytes, 0..=64 * GIB),
    },
    Setting {
        name: "threads",
        what: "Threads that serve requests and replicate the log; 0 is one for each core.",
        why: "work that blocks or takes long has its own threads; nodes that share a machine should share its cores, \
              as those of `dev` and `bench --spawn` do",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.threads, 0..=1024),
    },
    Setting {
        name: "log_filter",
        what: "Which messages are logged to stderr, in the syntax of RUST_LOG: `warn`, `info,cluster=debug`. \
               `history=debug` adds what happens to each log entry; releases have no messages below `debug`.",
        why: "shows elections, joins and refusals, nothing for single requests, and only warnings of libraries",
        empty_default: "",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.log_filter),
    },
];

impl Setting {
    /// Its flag, like `--max-future`.
    pub fn flag(&self) -> String {
        format!("--{}", self.name.replace('_', "-"))
    }

    /// Its environment variable, like `HOURMARK_MAX_FUTURE`.
    pub fn variable(&self) -> String {
        format!("HOURMARK_{}", self.name.to_uppercase())
    }

    /// Its default as a user would write it; empty if [`Setting::empty_default`] describes it.
    pub fn default_text(&self) -> String {
        let mut config = Config::default();
        match &self.kind {
            Kind::Text(field) | Kind::Address(field) => field(&mut config).clone(),
            Kind::Addresses(field) | Kind::Origins(field) => field(&mut config).join(","),
            Kind::Duration(field, _) => format_duration(*field(&mut config)),
            Kind::DurationOrOff(field, _) => field(&mut config).map_or("off".into(), format_duration),
            Kind::Bytes(field, _) => format_bytes(*field(&mut config)),
            Kind::Integer(field, _) => field(&mut config).to_string(),
            Kind::Ratio(field, _) => field(&mut config).to_string(),
        }
    }

    /// Describes the valid values.
    pub fn limit(&self) -> String {
        let durations = |range: &RangeInclusive<Duration>| {
            format!("{} to {}", format_duration(*range.start()), format_duration(*range.end()))
        };
        match &self.kind {
            Kind::Text(_) => "a text that is not empty".into(),
            Kind::Address(_) => "`host:port`; port 0 takes a free one".into(),
            Kind::Addresses(_) => "a list of `host:port`".into(),
            Kind::Origins(_) => "a list of origins like `https://example.com:8443`, or `*` for all".into(),
            Kind::Duration(_, range) => format!("a duration from {}", durations(range)),
            Kind::DurationOrOff(_, range) => format!("a duration from {}, or `off`", durations(range)),
            Kind::Bytes(_, range) => {
                format!("a size from {} to {}", format_bytes(*range.start()), format_bytes(*range.end()))
            }
            Kind::Integer(_, range) => format!("a whole number from {} to {}", range.start(), range.end()),
            Kind::Ratio(_, range) => format!("a number from {} to {}", range.start(), range.end()),
        }
    }

    /// The placeholder for its value in help texts.
    pub fn placeholder(&self) -> &'static str {
        match &self.kind {
            Kind::Text(_) if self.name == "data_dir" => "DIR",
            Kind::Text(_) => "TEXT",
            Kind::Address(_) | Kind::Addresses(_) => "HOST:PORT",
            Kind::Origins(_) => "ORIGIN",
            Kind::Duration(..) | Kind::DurationOrOff(..) => "DURATION",
            Kind::Bytes(..) => "SIZE",
            Kind::Integer(..) | Kind::Ratio(..) => "NUMBER",
        }
    }

    /// Whether its value is a number, size or duration. Then `-1` is an invalid value and not another flag.
    pub fn is_quantity(&self) -> bool {
        !matches!(self.kind, Kind::Text(_) | Kind::Address(_)) && !self.is_list()
    }

    /// Whether it takes several values.
    pub fn is_list(&self) -> bool {
        matches!(self.kind, Kind::Addresses(_) | Kind::Origins(_))
    }

    /// Parses `values` and sets its field. The error describes the valid values.
    pub(super) fn set(&self, config: &mut Config, values: &[String]) -> Result<(), String> {
        if self.is_list() {
            return self.set_list(config, values);
        }
        match values {
            [text] => self.set_one(config, text.trim()).ok_or_else(|| format!("takes {}", self.limit())),
            _ => Err(format!("takes one value: {}", self.limit())),
        }
    }

    fn set_list(&self, config: &mut Config, values: &[String]) -> Result<(), String> {
        let items = values.iter().flat_map(|value| value.split(',')).map(str::trim);
        match &self.kind {
            Kind::Addresses(field) => *field(config) = items.map(member_address).collect::<Result<_, _>>()?,
            Kind::Origins(field) => *field(config) = items.map(origin).collect::<Result<_, _>>()?,
            _ => unreachable!("{} is no list", self.name),
        }
        Ok(())
    }

    fn set_one(&self, config: &mut Config, text: &str) -> Option<()> {
        match &self.kind {
            Kind::Text(field) => *field(config) = (!text.is_empty()).then(|| text.to_owned())?,
            Kind::Address(field) => *field(config) = port(text).map(|_| text.to_owned())?,
            Kind::Addresses(_) | Kind::Origins(_) => return None,
            Kind::Duration(field, range) => *field(config) = within(parse_duration(text)?, range)?,
            Kind::DurationOrOff(field, _) if text == "off" => *field(config) = None,
            Kind::DurationOrOff(field, range) => *field(config) = Some(within(parse_duration(text)?, range)?),
            Kind::Bytes(field, range) => *field(config) = within(parse_bytes(text)?, range)?,
            Kind::Integer(field, range) => *field(config) = within(text.parse().ok()?, range)?,
            Kind::Ratio(field, range) => *field(config) = within(text.parse().ok()?, range)?,
        }
        Some(())
    }
}

fn within<T: PartialOrd>(value: T, range: &RangeInclusive<T>) -> Option<T> {
    range.contains(&value).then_some(value)
}

fn member_address(text: &str) -> Result<String, String> {
    match port(text) {
        Some(1..) => Ok(text.to_owned()),
        _ => Err(format!("{text:?} is not host:port, such as 10.0.0.5:3601")),
    }
}

/// An origin as browsers write it: in lower case, without a slash at the end or the scheme's own port.
fn origin(text: &str) -> Result<String, String> {
    let lower = text.trim_end_matches('/').to_lowercase();
    let is_host = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    match lower.split_once("://") {
        None if lower == "*" => Ok(lower),
        Some((scheme, host)) if !scheme.is_empty() && !host.is_empty() && is_host(host) => {
            let own_port = if scheme == "https" { ":443" } else { ":80" };
            Ok(lower.strip_suffix(own_port).unwrap_or(&lower).to_owned())
        }
        _ => Err(format!("{text:?} is not an origin like https://example.com:8443, without a path, nor *")),
    }
}

/// The port of `host:port`; `None` if the text is no such address.
fn port(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    let is_host = !host.is_empty() && !host.contains(['/', ' ']) && (host.starts_with('[') || !host.contains(':'));
    if is_host { port.parse().ok() } else { None }
}
