//! The table of all settings: what each means, its limits, and the reasons for them.

use super::setting::{Kind, Setting};
use std::time::Duration;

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
const _: () = assert!(SEGMENT_BYTES_MIN / 4 >= hourmark_model::format::ENTRY_BYTES_MAX + 1024);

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
        what: "Address for clients: events, queries, metrics, and the dashboard. With 0.0.0.0 the \
               node listens on every interface, and others are told the host of `cluster_addr`.",
        why: "loopback, because a cluster without keys is open to all who reach it; 3600 is the seconds of an hour",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.http_addr),
    },
    Setting {
        name: "cluster_addr",
        what: "Address for the other nodes, which connect to it exactly as it is written here, unless there is an \
               `advertise_cluster_addr`.",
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
        name: "advertise_http_addr",
        what: "The address at which clients reach this node, if it is not the one that it listens on, as in a \
               container. `status` and `verify` ask it there.",
        why: "most nodes are reached where they listen",
        empty_default: "that of `http_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.advertise_http_addr),
    },
    Setting {
        name: "advertise_cluster_addr",
        what: "The address at which other nodes reach this one, if it is not the one that it listens on. It is the one \
               to name in `join`. With it, `cluster_addr` may be 0.0.0.0.",
        why: "most nodes are reached where they listen",
        empty_default: "`cluster_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.advertise_cluster_addr),
    },
    Setting {
        name: "founding_wait",
        what: "How long a node with an empty directory and without `join` listens before it creates a cluster. If nodes \
               of another cluster call it meanwhile, it has lost its data, and stops. If they do later, while it is \
               still alone, it takes no events. `off`: it minds neither.",
        why: "nodes call a member that is away at least once a second",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.founding_wait, SECOND..=HOUR),
    },
    Setting {
        name: "tls_cert",
        what: "The certificate of the HTTP port, followed by any intermediate ones. With it the port speaks TLS. This \
               file and the other five are read again within two seconds when they change.",
        why: "none, because only the operator can make clients trust one",
        empty_default: "none: plain HTTP",
        is_basic: false,
        kind: Kind::File(|config| &mut config.tls_cert),
    },
    Setting {
        name: "tls_key",
        what: "The private key of `tls_cert`, without a passphrase.",
        why: "as for `tls_cert`",
        empty_default: "none",
        is_basic: false,
        kind: Kind::File(|config| &mut config.tls_key),
    },
    Setting {
        name: "tls_client_ca",
        what: "With it, a client of the HTTP port must show a certificate that one of these CAs has signed, besides its \
               key.",
        why: "none, because keys are enough for most",
        empty_default: "none: clients need no certificate",
        is_basic: false,
        kind: Kind::File(|config| &mut config.tls_client_ca),
    },
    Setting {
        name: "allow_plain_http",
        what: "Whether an HTTP port with `tls_cert` also takes plain text, for the time in which clients are moved to \
               https.",
        why: "keys and events would travel in the open unnoticed",
        empty_default: "",
        is_basic: false,
        kind: Kind::Switch(|config| &mut config.allow_plain_http),
    },
    Setting {
        name: "cluster_ca",
        what: "The CAs that sign the certificates of this cluster's nodes, and of nobody else. Once all nodes have it, \
               they talk by mutual TLS only, and a new node needs a `join_token`.",
        why: "as for `tls_cert`",
        empty_default: "none: nodes talk in plain text",
        is_basic: false,
        kind: Kind::File(|config| &mut config.cluster_ca),
    },
    Setting {
        name: "cluster_cert",
        what: "This node's certificate for other nodes. Its first DNS name is what the cluster knows the node by, so a \
               new certificate must have that name, too.",
        why: "one certificate can serve both ports, unless that of the HTTP port is from a public CA",
        empty_default: "`tls_cert`",
        is_basic: false,
        kind: Kind::File(|config| &mut config.cluster_cert),
    },
    Setting {
        name: "cluster_key",
        what: "The private key of `cluster_cert`.",
        why: "as for `cluster_cert`",
        empty_default: "`tls_key`",
        is_basic: false,
        kind: Kind::File(|config| &mut config.cluster_key),
    },
    Setting {
        name: "join_token",
        what: "What `hourmark join-token` has printed. A new node needs it once, to enter a cluster whose nodes have \
               certificates.",
        why: "nodes that create a cluster together need none",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Secret(|config| &mut config.join_token),
    },
    Setting {
        name: "admin_key",
        what: "An admin key that only this node accepts. The node is closed with it from its first moment, whatever \
               keys the cluster has. It is also the way back in when all admin keys are lost or have expired. Other \
               users of a machine can see flags: give it in the variable or the file.",
        why: "none, so that a first try needs no key",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Secret(|config| &mut config.admin_key),
    },
    Setting {
        name: "apps_max",
        what: "Apps of the cluster beyond which this node refuses requests with new ones, with 429 `too_many_apps`. \
               Each node can \
               exceed it by a sixteenth, and by what it takes in within the same seconds as others.",
        why: "far above real use, but reached within minutes if names contain ids. A node keeps some 26 bytes for each \
               app that it has seen",
        empty_default: "",
        is_basic: false,
        kind: Kind::Count(|config| &mut config.apps_max, 1..=1_000_000_000),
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
