//! The settings for OpenTelemetry exporters and Kafka producers.

use crate::setting::{Kind, Setting};

pub const SETTINGS: &[Setting] = &[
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
        what: "Whether the sampling rate in a span's `tracestate` counts even if a caller may have chosen it. \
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
];
