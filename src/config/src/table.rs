//! The table of all settings: what each means, its limits, and the reasons for them.

use super::limits::{CENTURIES, GIB, HOUR, MIB, MINUTE, MONTH, SECOND, SEGMENT_BYTES_MIN};
use super::setting::{Kind, Setting};
use std::time::Duration;

/// All settings, in the order of the help and the documentation.
pub const SETTINGS: &[Setting] = &[
    Setting {
        name: "data_dir",
        what: "Directory for the node's identity, log and rollups. It is created if it does not exist. Each node needs \
               its own directory.",
        why: "The default is relative to the working directory, so it needs no special permissions and is easy to \
              find. For a service, set a persistent location.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.base.data_dir),
    },
    Setting {
        name: "http_addr",
        what: "Address to listen on for clients: events, queries, metrics and the dashboard. With 0.0.0.0, the node \
               listens on all interfaces and advertises the host of its cluster address.",
        why: "The default is a loopback address because a cluster without API keys is open to anyone who can reach it. \
              Port 3600 is the number of seconds in an hour.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.base.http_addr),
    },
    Setting {
        name: "cluster_addr",
        what: "Address to listen on for other nodes. They connect to exactly this address, unless \
               `advertise_cluster_addr` is set.",
        why: "The default works for nodes on one machine. Across machines, use an address that the other nodes can \
              reach. 0.0.0.0 is rejected unless `advertise_cluster_addr` is set.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.base.cluster_addr),
    },
    Setting {
        name: "join",
        what: "Cluster addresses of existing nodes to join. One reachable node is enough. To create a cluster, give \
               all new nodes the same list of all their addresses. A node that already belongs to a cluster rejoins \
               that cluster.",
        why: "Without this setting, a node with an empty data directory creates a single-node cluster, which is the \
              quickest way to get started.",
        empty_default: "none; a new node creates its own cluster",
        is_basic: true,
        kind: Kind::Addresses(|config| &mut config.base.join),
    },
    Setting {
        name: "node_name",
        what: "Name of this node in status output and logs.",
        why: "The default name includes the port so that nodes on the same machine have different names.",
        empty_default: "the previous name, or `node-` plus the HTTP port for a new node",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.base.node_name),
    },
    Setting {
        name: "zone",
        what: "Availability zone or rack of this node. The replicas of each partition are spread over the zones.",
        why: "With three or more zones, the cluster keeps working when all nodes of one zone fail.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.zone),
    },
    Setting {
        name: "advertise_http_addr",
        what: "Address at which clients reach this node. Set it if that differs from the listen address, for example \
               in a container. `hourmark status` and `hourmark verify` connect to this address.",
        why: "Most nodes are reachable at their listen address and do not need this setting.",
        empty_default: "derived from `http_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.base.advertise_http_addr),
    },
    Setting {
        name: "advertise_cluster_addr",
        what: "Address at which other nodes reach this node. Set it if that differs from the listen address, and use \
               it in the `join` lists of other nodes. When it is set, `cluster_addr` can be 0.0.0.0.",
        why: "Most nodes are reachable at their listen address and do not need this setting.",
        empty_default: "`cluster_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.base.advertise_cluster_addr),
    },
    Setting {
        name: "founding_wait",
        what: "How long a node with an empty data directory and no `join` list waits before it creates a cluster. If \
               nodes of an existing cluster connect during this time, the node assumes that it has lost its data, and \
               stops. If they connect later, while its cluster has at most one other node, the node rejects \
               requests and new nodes, also after a restart. Set to `off` to skip both checks, and to confirm the cluster \
               of such a node.",
        why: "The default is long enough because nodes try to connect to a missing member at least once per second.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.base.founding_wait, SECOND..=HOUR),
    },
    Setting {
        name: "tls_cert",
        what: "Certificate for the HTTP port, followed by any intermediate certificates. Setting it enables HTTPS. All \
               certificate, key and CA files are reloaded within two seconds of a change.",
        why: "There is no default certificate, because only the operator can make clients trust one.",
        empty_default: "none; plain HTTP",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.tls_cert),
    },
    Setting {
        name: "tls_key",
        what: "Private key for `tls_cert`. The key must not have a passphrase.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.tls_key),
    },
    Setting {
        name: "tls_client_ca",
        what: "Certificate authorities (CAs) for client certificates. If set, clients of the HTTP port must present a \
               certificate signed by one of these CAs, in addition to their API key.",
        why: "API keys alone are enough for most deployments.",
        empty_default: "none; clients need no certificate",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.tls_client_ca),
    },
    Setting {
        name: "allow_plain_http",
        what: "Also accept plain HTTP on a port that has `tls_cert`. Enable this only while you migrate clients to \
               HTTPS.",
        why: "This is disabled by default because API keys and events could travel unencrypted without anyone \
              noticing.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Switch(|config| &mut config.base.allow_plain_http),
    },
    Setting {
        name: "cluster_ca",
        what: "Certificate authorities (CAs) that sign the certificates of this cluster's nodes. Do not use these CAs \
               for anything else. Once all nodes have this setting, they communicate only over mutual TLS, and a new \
               node needs a `join_token`.",
        why: "There is no default CA, because only the operator can decide which certificates to trust.",
        empty_default: "none; traffic between nodes is not encrypted",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.cluster_ca),
    },
    Setting {
        name: "cluster_cert",
        what: "Certificate that this node presents to other nodes. The cluster identifies the node by the first DNS \
               name in the certificate, so a renewed certificate must keep that name.",
        why: "One certificate can serve both ports. Set a separate one if the HTTP certificate comes from a public CA.",
        empty_default: "`tls_cert`",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.cluster_cert),
    },
    Setting {
        name: "cluster_key",
        what: "Private key for `cluster_cert`.",
        why: "",
        empty_default: "`tls_key`",
        is_basic: false,
        kind: Kind::File(|config| &mut config.base.cluster_key),
    },
    Setting {
        name: "join_token",
        what: "Token printed by `hourmark join-token`. A new node needs it once, to join a cluster that uses mutual \
               TLS.",
        why: "Nodes that create a cluster together do not need a token.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Secret(|config| &mut config.base.join_token),
    },
    Setting {
        name: "admin_key",
        what: "Admin API key that only this node accepts. If set, the node requires authentication from startup, even \
               if the cluster has no API keys. Use it to regain access when all admin keys are lost or expired. Set it \
               in the environment or the configuration file, because other users of the machine can see flags.",
        why: "There is no default key, so that you can try Hourmark without authentication.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Secret(|config| &mut config.base.admin_key),
    },
    Setting {
        name: "apps_max",
        what: "Maximum number of apps in the cluster. At the limit, this node rejects requests that contain new apps \
               with 429 `too_many_apps`. The limit is approximate: each node can exceed it by one sixteenth, plus the \
               apps that it accepts within the same few seconds as other nodes.",
        why: "The default is far above normal use, but app names that contain IDs can reach it within minutes. A node \
              keeps about 26 bytes for each app that it has seen.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Count(|config| &mut config.base.apps_max, 1..=1_000_000_000),
    },
    Setting {
        name: "cors_origins",
        what: "Origins of web pages that may query and send events from a browser (CORS). Pages of other origins can \
               never erase data or change the cluster, even if they are listed here.",
        why: "No origin is allowed by default. Otherwise, any web page could reach a node on its visitor's machine or \
              network.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Origins(|config| &mut config.base.cors_origins),
    },
    Setting {
        name: "otlp_addr",
        what: "Additional addresses to listen on for OpenTelemetry exporters. A host without a port means the standard \
               ports 4317 and 4318. Each port accepts OTLP over both gRPC and HTTP, with the API keys and TLS settings \
               of the HTTP port, and serves no queries.",
        why: "The HTTP port always accepts OTLP. The standard ports are closed by default, because a collector on the \
              same machine may use them.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::OtlpAddresses,
    },
    Setting {
        name: "otlp_exclude",
        what: "Routes whose spans are not counted, such as health checks. A `*` matches any text, and a pattern can \
               begin with a method. Give all nodes the same patterns.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::OtlpExclude,
    },
    Setting {
        name: "otlp_weights",
        what: "Whether a span counts as the number of requests that the sampling threshold in its `tracestate` implies. \
               The header `Hourmark-Weights` overrides this. Give all nodes the same value.",
        why: "Most samplers pass the caller's `tracestate` on, so any caller of a service could change its counts.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Switch(|config| &mut config.otlp.weights),
    },
    Setting {
        name: "otlp_error_status",
        what: "Further HTTP statuses of spans that are failures, such as `429,499` or `4xx`. Give all nodes the same value.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.otlp.error_status),
    },
    Setting {
        name: "otlp_labels",
        what: "Attributes of spans or resources that become labels, such as `tier=customer.tier`. They add to or \
               override the standard labels. Give all nodes the same list.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Labels(|config| &mut config.otlp.labels, "NAME=ATTRIBUTE"),
    },
    Setting {
        name: "kafka_addr",
        what: "The address to listen on for Kafka producers, such as `0.0.0.0:9092`. The port uses the TLS settings \
               of the HTTP port, and accepts an API key as the password of SASL PLAIN. Consumers are not supported.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Address(|config| &mut config.kafka.address),
    },
    Setting {
        name: "kafka_topics",
        what: "The topics that Kafka producers may send to. Required with `kafka_addr`. Other topics get \
               `TOPIC_AUTHORIZATION_FAILED`.",
        why: "Hourmark keeps only statistics. If it accepted every topic, a service that shares one producer between \
              topics would lose its other records without an error.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::KafkaTopics,
    },
    Setting {
        name: "advertise_kafka_addr",
        what: "The address at which Kafka producers can reach this node, if it differs from `kafka_addr`.",
        why: "Producers use their bootstrap address only to ask for this one.",
        empty_default: "the host of `kafka_addr`, or the advertised HTTP host if that is `0.0.0.0`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.kafka.advertised_address),
    },
    Setting {
        name: "kafka_partitions",
        what: "The number of partitions that each topic appears to have. Give all nodes the same number.",
        why: "One partition already spreads many producers over all nodes. More partitions can speed up a single \
              producer, but each one reduces the number of idempotent producers that the cluster can remember.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.kafka.partitions, 1..=64),
    },
    Setting {
        name: "kafka_app",
        what: "The field of a Kafka record's JSON value that has the app. If a value lacks it, the record's key is the \
               app. Give all nodes the same field mapping.",
        why: "",
        empty_default: "`app_id`",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.app),
    },
    Setting {
        name: "kafka_time",
        what: "The field of a Kafka record's JSON value that has the time. If a value lacks it, the record's timestamp \
               is used.",
        why: "",
        empty_default: "`timestamp`",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.time),
    },
    Setting {
        name: "kafka_value",
        what: "The field of a Kafka record's JSON value that has the response time.",
        why: "",
        empty_default: "`response_time_ms`",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.value),
    },
    Setting {
        name: "kafka_unit",
        what: "The unit of `kafka_value`: `s`, `ms`, `us` or `ns`.",
        why: "",
        empty_default: "the unit in the field's name",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.unit),
    },
    Setting {
        name: "kafka_timezone",
        what: "The time zone of times in `kafka_time` that have none, such as `UTC` or `Europe/Berlin`.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.timezone),
    },
    Setting {
        name: "kafka_route_field",
        what: "The field of a Kafka record's JSON value that has the route.",
        why: "",
        empty_default: "`route`",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.route_field),
    },
    Setting {
        name: "kafka_status_field",
        what: "The field of a Kafka record's JSON value that has the status.",
        why: "",
        empty_default: "`status`",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.status_field),
    },
    Setting {
        name: "kafka_error_status",
        what: "Further statuses of Kafka records that are failures, such as `429,499` or `4xx`.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.kafka.error_status),
    },
    Setting {
        name: "kafka_labels",
        what: "Fields of a Kafka record's JSON value that become labels, such as `instance=host`.",
        why: "",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Labels(|config| &mut config.kafka.labels, "NAME=FIELD"),
    },
    Setting {
        name: "max_future",
        what: "How far an event's timestamp can be ahead of this node's clock. Later events are rejected with \
               `timestamp_in_future`.",
        why: "The clocks of services normally differ by seconds, so an event far in the future indicates a problem at \
              the sender. Use `off` to replay generated data. Future events are then counted, but they never seal \
              another app's hour.",
        empty_default: "",
        is_basic: true,
        kind: Kind::DurationOrOff(|config| &mut config.base.max_future, Duration::ZERO..=CENTURIES),
    },
    Setting {
        name: "event_age_max",
        what: "Maximum age of an event, by this node's clock. Older events are rejected with `timestamp_out_of_range`. \
               Set it to protect against senders with wrong clocks.",
        why: "There is no limit by default, so you can import history at any time. Old events are added to the hours \
              in which they happened.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOrOff(|config| &mut config.base.event_age_max, HOUR..=CENTURIES),
    },
    Setting {
        name: "lateness",
        what: "How long an hour stays `open` after it ends. Later events are still counted, and mark the hour as \
               `amended`. Fixed when the cluster is created; joining nodes ignore it.",
        why: "Most events arrive within minutes, and few users wait longer than an hour for final results.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.base.lateness, Duration::ZERO..=MONTH),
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
        kind: Kind::Integer(|config| &mut config.base.partitions, 1..=1024),
    },
    Setting {
        name: "replication_factor",
        what: "Number of nodes that keep a copy of each partition. A cluster with fewer nodes keeps a copy on every \
               node. To change it in an existing cluster, use `hourmark settings --replication-factor`.",
        why: "With three copies, any one node can fail without data loss or downtime. An even number costs more than \
              the odd number below it and tolerates no more failures.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.base.replication_factor, 1..=7),
    },
    Setting {
        name: "relative_accuracy",
        what: "Maximum relative error of percentiles: 0.01 means 1%. Count, sum, average, minimum and maximum are \
               always exact. Fixed when the cluster is created.",
        why: "1% is far below the natural variation of response times. It is also the minimum: a sketch with 1% \
              accuracy covers 1 ns to three years without merging buckets, which a finer sketch could not.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Ratio(|config| &mut config.base.relative_accuracy, 0.01..=0.1),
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
        kind: Kind::Bytes(|config| &mut config.base.memory_max, 256 * MIB..=128 * GIB),
    },
    Setting {
        name: "body_bytes_max",
        what: "Maximum size of a request body after decompression. Larger bodies are rejected with 413. An OTLP export \
               can be four times as large, up to half of `inflight_bytes_max`.",
        why: "The default holds about 190,000 events. Larger bodies are no faster and occupy memory for longer. The \
              minimum fits two lines of the maximum length.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.base.body_bytes_max, 2 * MIB..=GIB),
    },
    Setting {
        name: "inflight_bytes_max",
        what: "Memory for all requests in flight. When it is full, further requests are rejected with 429 and \
               `Retry-After`. When it is nearly full, events for an unresponsive partition are rejected with 503, to \
               leave memory for the other partitions. If not set, it is half of `memory_max`.",
        why: "The default is enough for many large requests at the same time.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.base.inflight_bytes_max, 2 * MIB..=64 * GIB),
    },
    Setting {
        name: "request_deadline",
        what: "How long a write can wait for a leader and a majority of replicas before it fails with 503.",
        why: "The default is longer than a leader election and shorter than the timeouts of most clients.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.base.request_deadline, SECOND..=Duration::from_secs(300)),
    },
    Setting {
        name: "checkpoint_interval",
        what: "How often an aggregator records its progress in the log, if it has made any.",
        why: "With the default, a new leader aggregates at most two seconds of events again. With tens of thousands of \
              apps this grows to six seconds, because each app in a checkpoint costs time. With labels and trace IDs, a longer \
              interval writes much less, because each checkpoint has every active series.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.base.checkpoint_interval, Duration::from_millis(50)..=MINUTE),
    },
    Setting {
        name: "write_out_interval",
        what: "How often changed rollups are flushed to the store. Until then, their events stay in the log. A shorter \
               interval makes restarts faster but writes more to disk.",
        why: "With the default, a rollup that changes constantly is written once a minute, and a restart replays one \
              minute of the log.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(|config| &mut config.base.write_out_interval, Duration::from_millis(100)..=HOUR),
    },
    Setting {
        name: "segment_bytes",
        what: "Size of each log file. The log grows and shrinks by whole files.",
        why: "The default is large enough that files are rarely created, and small enough that disk space is freed \
              quickly. The minimum is four times the size of the largest log entry.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.base.segment_bytes, SEGMENT_BYTES_MIN..=GIB),
    },
    Setting {
        name: "log_bytes_max",
        what: "Log size above which rollups are flushed early, so that old log entries can be removed. The log exceeds \
               this size only while a partition has no leader or a replica cannot keep up.",
        why: "The default holds minutes of events at full load, so early flushes are rare, and it is small compared \
              with any disk.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Bytes(|config| &mut config.base.log_bytes_max, 4 * SEGMENT_BYTES_MIN..=1024 * GIB),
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
        kind: Kind::DurationOrOff(|config| &mut config.base.wait_for_all, SECOND..=CENTURIES),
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
        kind: Kind::DurationOrOff(|config| &mut config.base.replace_after, Duration::from_secs(5)..=CENTURIES),
    },
    Setting {
        name: "heartbeat_interval",
        what: "How often a leader sends heartbeats to its followers. Must be less than half of `election_timeout_min`.",
        why: "Several heartbeats fit into the shortest election timeout, so one lost heartbeat has no effect.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Duration(
            |config| &mut config.base.heartbeat_interval,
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
            |config| &mut config.base.election_timeout_min,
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
            |config| &mut config.base.election_timeout_max,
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
        kind: Kind::Bytes(|config| &mut config.base.cache_bytes, 0..=64 * GIB),
    },
    Setting {
        name: "threads",
        what: "Number of threads that serve requests and replicate the log. 0 means one per CPU core. Reduce it if \
               several nodes share a machine.",
        why: "Blocking and long-running work has its own threads. `hourmark dev` and `hourmark bench --spawn` divide \
              the cores among their nodes.",
        empty_default: "",
        is_basic: false,
        kind: Kind::Integer(|config| &mut config.base.threads, 0..=1024),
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
        kind: Kind::Text(|config| &mut config.base.log_filter),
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
