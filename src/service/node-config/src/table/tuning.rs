//! The settings for time, memory, the log and logging.

use crate::limits::{CENTURIES, GIB, HOUR, MIB, MINUTE, MONTH, SECOND, SEGMENT_BYTES_MIN};
use crate::setting::{Kind, Setting};
use std::time::Duration;

pub const SETTINGS: &[Setting] = &[
    Setting {
        name: "max_future",
        what: "How far an event's timestamp can be ahead of this node's clock. Later events are rejected with \
               `timestamp_in_future`.",
        why: "The clocks of services normally differ by seconds, so an event far in the future indicates a problem at \
              the sender. Use `off` to replay generated data. Future events are then counted, but they never seal \
              another app's hour.",
        empty_default: "",
        is_basic: true,
        kind: Kind::DurationOr("off", |config| &mut config.max_future, Duration::ZERO..=CENTURIES),
    },
    Setting {
        name: "event_age_max",
        what: "Maximum age of an event, by this node's clock. Older events are rejected with `timestamp_out_of_range`. \
               Set it to protect against senders with wrong clocks.",
        why: "There is no limit by default, so you can import history at any time. Old events are added to the hours \
              in which they happened.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOr("off", |config| &mut config.event_age_max, HOUR..=CENTURIES),
    },
    Setting {
        name: "lateness",
        what: "How long an hour stays `open` after it ends. Later events are still counted, and mark the hour as \
               `amended`. Fixed when the cluster is created; joining nodes ignore it.",
        why: "Most events arrive within minutes, and few users wait longer than an hour for final results.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.lateness, Duration::ZERO..=MONTH),
    },
    Setting {
        name: "partitions",
        what: "Number of log partitions among which apps are divided. Use 12 for a cluster that may grow to \
               36 nodes. Fixed when the cluster is created; joining nodes ignore it. To change it, restore a backup \
               into a new cluster.",
        why: "The default is one partition for each node of a three-node cluster. \
              Each additional partition makes log entries smaller and costs CPU time. \
              `hourmark dev` and `hourmark bench --spawn` create a single partition if the machine has fewer cores \
              than there would be leaders.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.partitions, 1..=1024),
    },
    Setting {
        name: "replication_factor",
        what: "Number of nodes that keep a copy of each partition. A cluster with fewer nodes keeps a copy on every \
               node. To change it in an existing cluster, use `hourmark settings --replication-factor`.",
        why: "With three copies, any one node can fail without data loss or downtime. An even number costs more than \
              the odd number below it and tolerates no more failures.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.replication_factor, 1..=7),
    },
    Setting {
        name: "relative_accuracy",
        what: "Maximum relative error of percentiles: 0.01 means 1%. Count, sum, average, minimum and maximum are \
               always exact. Fixed when the cluster is created.",
        why: "1% is far below the natural variation of response times. It is also the minimum: a sketch with 1% \
              accuracy covers 1 ns to three years without merging buckets, which a finer sketch could not.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Ratio(|config| &mut config.relative_accuracy, 0.01..=0.1),
    },
    Setting {
        name: "memory_max",
        what: "Memory budget from which the node sizes its caches and buffers, regardless of how many rollups it \
               stores. Imports are slowed down to stay within the budget, and all queries share half of it. This is \
               not a hard limit: the node uses more if all request and response buffers are full at the same time. \
               Increase it if more than 100,000 apps are active.",
        why: "The default holds the current hour of 100,000 apps. With more apps, a larger budget avoids flushing them \
              at every checkpoint.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.memory_max, 256 * MIB..=128 * GIB),
    },
    Setting {
        name: "body_bytes_max",
        what: "Maximum size of a request body after decompression. Larger bodies are rejected with 413. An OTLP export \
               can be four times as large, up to half of `inflight_bytes_max`.",
        why: "The default holds about 190,000 events. Larger bodies are no faster and occupy memory for longer. The \
              minimum fits two lines of the maximum length.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.body_bytes_max, 2 * MIB..=GIB),
    },
    Setting {
        name: "inflight_bytes_max",
        what: "Memory for all requests in flight. When it is full, further requests are rejected with 429 and \
               `Retry-After`. When it is nearly full, events for an unresponsive partition are rejected with 503, to \
               leave memory for the other partitions. If not set, it is half of `memory_max`.",
        why: "The default is enough for many large requests at the same time.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.inflight_bytes_max, 2 * MIB..=64 * GIB),
    },
    Setting {
        name: "request_deadline",
        what: "How long a write can wait for a leader and a majority of replicas before it fails with 503.",
        why: "The default is longer than a leader election and shorter than the timeouts of most clients.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.request_deadline, SECOND..=Duration::from_secs(300)),
    },
    Setting {
        name: "checkpoint_interval",
        what: "How often an aggregator records its progress in the log, if it has made any. With `auto`, steady traffic is \
               recorded ten seconds after each minute. Sparse traffic, imports and the end of a burst are recorded after two \
               seconds. With tens of thousands of apps, an interval is up to three times as long.",
        why: "Each checkpoint has every active series, so rare checkpoints write much less. Queries are as fresh with any \
              interval. With the default, a new leader aggregates at most about 500,000 events again.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOr("auto", |config| &mut config.checkpoint_interval, Duration::from_millis(50)..=MINUTE),
    },
    Setting {
        name: "write_out_interval",
        what: "How often changed rollups are flushed to the store. Until then, their events stay in the log. A shorter \
               interval makes restarts faster but writes more to disk.",
        why: "With the default, a rollup that changes constantly is written once a minute, and a restart replays one \
              minute of the log.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.write_out_interval, Duration::from_millis(100)..=HOUR),
    },
    Setting {
        name: "segment_bytes",
        what: "Size of each log file. The log grows and shrinks by whole files.",
        why: "The default is large enough that files are rarely created, and small enough that disk space is freed \
              quickly. The minimum is four times the size of the largest log entry.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.segment_bytes, SEGMENT_BYTES_MIN..=GIB),
    },
    Setting {
        name: "log_bytes_max",
        what: "Log size above which rollups are flushed early, so that old log entries can be removed. The log exceeds \
               this size only while a partition has no leader or a replica cannot keep up.",
        why: "The default holds minutes of events at full load, so early flushes are rare, and it is small compared \
              with any disk.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.log_bytes_max, 4 * SEGMENT_BYTES_MIN..=1024 * GIB),
    },
    Setting {
        name: "wait_for_all",
        what: "How long a restarted node waits for all other members to confirm that its data is up to date. Set it if \
               machines or disks can be restored from snapshots. A node detects a copied data directory by itself, but \
               it cannot detect that a snapshot lacks acknowledged events.",
        why: "This is off by default because it reduces availability: while one node is down, restarting a second node \
              would block the cluster for this long.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOr("off", |config| &mut config.wait_for_all, SECOND..=CENTURIES),
    },
    Setting {
        name: "replace_after",
        what: "How long a node can be unreachable before its replicas are recreated on other nodes, if there are \
               enough of them. A node that was replaced at its own address is removed after this time. Set to `off` to \
               do neither.",
        why: "The default is longer than a restart or an upgrade, and short enough that a second failure in that time \
              is unlikely. A node that returns receives replicas again.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOr("off", |config| &mut config.replace_after, Duration::from_secs(5)..=CENTURIES),
    },
    Setting {
        name: "heartbeat_interval",
        what: "How often a leader sends heartbeats to its followers. Must be less than half of `election_timeout_min`.",
        why: "Several heartbeats fit into the shortest election timeout, so one lost heartbeat has no effect.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.heartbeat_interval,
            Duration::from_millis(10)..=Duration::from_secs(10),
        ),
    },
    Setting {
        name: "election_timeout_min",
        what: "Minimum election timeout. A follower that stops hearing from its leader waits for the leader's lease to \
               expire, plus a random time between this value and `election_timeout_max`. It starts an election after \
               seven eighths of that total, which leaves the rest for the election itself. Increase both timeouts if \
               slow machines or networks cause unnecessary elections.",
        why: "The default is longer than the pauses of a busy machine, and short enough that writes resume within two \
              seconds of a leader failure.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.election_timeout_min,
            Duration::from_millis(50)..=Duration::from_secs(2),
        ),
    },
    Setting {
        name: "election_timeout_max",
        what: "Maximum election timeout, and the duration of a leader's lease. Must be at least 1.5 times \
               `election_timeout_min`.",
        why: "The gap between the minimum and the maximum lets one candidate win before the next one starts an \
              election.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.election_timeout_max,
            Duration::from_millis(100)..=Duration::from_secs(3),
        ),
    },
    Setting {
        name: "cache_bytes",
        what: "Memory for caching query results. Set to 0 to disable the cache. If not set, it is one eighth of \
               `memory_max`.",
        why: "The default holds about 20,000 rollups and as many complete responses.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.cache_bytes, 0..=64 * GIB),
    },
    Setting {
        name: "threads",
        what: "Number of threads that serve requests and replicate the log. 0 means one per CPU core. Reduce it if \
               several nodes share a machine.",
        why: "Blocking and long-running work has its own threads. `hourmark dev` and `hourmark bench --spawn` divide \
              the cores among their nodes.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.threads, 0..=1024),
    },
    Setting {
        name: "log_filter",
        what: "Which messages to log to stderr, in RUST_LOG syntax, such as `warn` or `info,cluster=debug`. \
               `history=debug` also logs what happens to each log entry. The Raft library logs only if the filter \
               names it, as in `warn,openraft=warn`. Release builds have no messages below the `debug` level.",
        why: "The default logs elections, joins and rejections. It logs nothing for individual requests, and only \
              warnings from libraries.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.log_filter),
    },
    Setting {
        name: "log_format",
        what: "Format of the log. With `json`, every line on stderr is one JSON object with the fields `timestamp`, \
               `level`, `message` and `target`, followed by the fields of the message.",
        why: "",
        empty_default: "",
        is_basic: false,
        kind: Kind::LogFormat(|config| &mut config.log_format),
    },
];
