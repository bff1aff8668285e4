//! Hourmark: request events in; counts, errors and response-time quantiles per app and route, by hour and minute, out.
//!
//! [`node`] connects all parts; start there.
//!
//! Only the paths of this crate are stable. The code is in the `hourmark-*` crates, which are internal and may change in any release.
//! This crate re-exports each public item by name, so that nothing becomes public by accident. A renamed item keeps its released name
//! as an alias, so that programs written against a release keep compiling.

/// API keys, scopes and quotas, and the routes that manage them.
pub mod access {
    pub use hourmark_api::{
        AuditEntry, AuditResponse as AuditAnswer, AuditResponse, JoinTokenRequest,
        JoinTokenResponse as JoinTokenAnswer, JoinTokenResponse, KeyChange, KeyRequest, KeyResponse as KeyAnswer,
        KeyResponse, KeysResponse as KeysAnswer, KeysResponse, TokensRevoked,
    };
    pub use hourmark_auth::{
        Account, AppList, Denied, KEY_PREFIX, KnownApps, Pattern, RequestQuota as Allowance, RequestQuota, Right,
        Scope, check_name,
    };
    pub use hourmark_limits::{Reservation, SharedLimit, Worker, Workers};
    pub use hourmark_server::access::{Audit, Caller, KeyGate, endpoints, presented_secret};

    /// A key's usage on this node, and the quota of one request.
    pub mod account {
        pub use hourmark_auth::account::{Account, Denied, InProgress, RequestQuota};
    }

    /// API keys, and how they are stored in the cluster's metadata.
    pub mod key {
        pub use hourmark_auth::key::{KEY_PREFIX, KEYS_MAX, Key, Keys, Right, check_name, decode, encode};
    }

    /// The keys that this node accepts now, by the hashes of their secrets.
    pub mod keyring {
        pub use hourmark_auth::keyring::{Keyring, Table};
    }

    /// How much a key may send to one node, and the buckets that count it.
    pub mod quota {
        pub use hourmark_auth::quota::{Bucket, Quota};
    }

    /// The apps that a key is for.
    pub mod scope {
        pub use hourmark_auth::scope::{Pattern, Scope};
    }
}

/// The routes for operators, with their requests and responses.
pub mod admin {
    pub use hourmark_api::{
        AppRange, AuditEntry, AuditResponse, BadRecordResponse, BadRecordsResponse, ChangeableSettings,
        ClusterResponse as ClusterAnswer, ClusterResponse, Digest, DigestResponse as DigestAnswer, DigestResponse,
        EraseRequest, EraseResponse as EraseAnswer, EraseResponse, FOREVER, JoinTokenRequest, JoinTokenResponse,
        KeyChange, KeyRequest, KeyResponse, KeysResponse, NodeChange, NodeResponse as NodeAnswer, NodeResponse,
        NodeState as Standing, NodeState, OFF, PartitionResponse as PartitionAnswer, PartitionResponse,
        QuarantineResponse as QuarantineAnswer, QuarantineResponse, QuarantinedEntry, RANGES_MAX, SaslRequest,
        SecurityResponse as SecurityAnswer, SecurityResponse, Settings, SettingsChange,
        SettingsResponse as SettingsAnswer, SettingsResponse, SettingsUpdate, SourceChange, SourcePartition,
        SourceRequest, SourceResponse, SourceStart, SourceState, SourceStatus, SourceStatuses, SourcesResponse,
        TokensRevoked,
    };
    pub use hourmark_server::admin::{
        CommandError, Eraser, MinuteChange, Outcome, Progress, Source, SourceAction, SourceError, SourceManager,
        Starting, endpoints as room, endpoints, erase_endpoints, source_endpoints,
    };

    /// The CSV writer of query responses, exports and the command line.
    pub mod csv {
        pub use hourmark_table::csv::{Dialect, Writer, escape_formula, spreadsheet_time};
    }
}

/// The supervised actors that aggregate a partition's log.
pub mod aggregate {
    pub use hourmark_aggregate::{
        Aggregation, DEATHS_MAX, FindPartition, Partition, ProposeError, ReadError, Settings, Watermark, WindowTable,
    };
    pub use hourmark_model::format::{CheckpointResult as Checkpointed, Consumed};
}

/// An HTTP client for a cluster, with safe retries.
pub mod client {
    pub use hourmark_client::{
        Client, Credentials, Download, Encrypter, Error, ErrorResponse as Refusal, ErrorResponse, Events, LineError,
        Method, Receipt, Rejection, batch_media_type, encode, join_tokens, without_secret,
    };
}

/// The settings of a node: their sources, defaults and validation.
pub mod config {
    pub use hourmark_config::{
        Config, Error, Flags, KafkaConfig, NodeConfig, OtlpConfig, Setting, all_settings, documentation,
    };
    pub use hourmark_model::domain::{format_bytes, format_duration, parse_bytes, parse_duration};

    pub use crate::telemetry;
}

/// Apps, event time, hours, rollups, sketches and producers.
pub mod domain {
    pub use hourmark_model::domain::{
        APP_ID_BYTES_MAX, Acceptance, AppId, AppIdError, BINS_MAX, Below, Bounded, CLOCK_AHEAD_MAX_MS,
        COVERAGE_PARTITIONS_MAX, Coverage, DedupResult as Verdict, DedupResult, DedupResults as Verdicts, DedupResults,
        Details, EXACT_VALUES_MAX, Erased, Estimate, Event, EventTime, Expiry, Hour, Identity, KafkaSequence, MINUTES,
        MS_PER_HOUR, MS_PER_MINUTE, Minute, MinuteRetention, NS_PER_MS, Outcome, OutcomeKind, PRODUCER_ID_BYTES_MAX,
        ProducerId, QUARTERS, Quantile, QuarterHour as Quarter, QuarterHour, RELATIVE_ACCURACY_DEFAULT,
        ROUTE_BYTES_MAX, ROUTES_MAX, Resolution, ResponseTime, Retention, Rollup, Route, SLOTS, STATUS_MAX, Selection,
        Sequence, Sketch, SketchConfig, Statistic as Figure, Statistic, TimeLimits, Values, Weight, Window,
        civil_from_days, days_from_civil, days_in_month, format_bytes, format_duration, fraction_ms, is_leap_year,
        ms_from_ns, parse_bytes, parse_duration, parse_rfc3339, slot_of,
    };
}

/// The byte layouts of log entries, batches, checkpoints and stored rollups.
pub mod format {
    pub use hourmark_model::format::{
        BATCH_BYTES_MAX, Baseline, Batch, BatchBuilder, Block, Breakdowns, Brokers, Cell, Checkpoint, CheckpointReader,
        CheckpointResult as CheckpointAnswer, CheckpointResult, Command, CommandEntry, Consumed, CountedOffsets,
        DELTA_RATIO, DETAILED_DELTA_RATIO, Detail, ENTRY_BYTES_MAX, ENTRY_BYTES_TARGET, Encoded, Entry, EntryBody,
        Envelope, Error, EventsEntry, FEATURE_LEVEL, LEVEL_BACKUPS, LEVEL_BODY_IDENTITIES, LEVEL_BREAKDOWNS,
        LEVEL_COMMANDS, LEVEL_KAFKA, LEVEL_SCANS, MinuteLimits, PARTS_MAX, Part, PartitionHead, Period, Quarantined,
        RECORD_REQUESTS_MAX, RESTORING_MESSAGE, RESTORING_RESPONSE, Record, RecordTotals, RememberedRequest,
        RequestsRecord, RestoreAction, RestoreId, RestorePhase, RestoreStep, RollupsRecord, STEP_BYTES_MAX, Sasl,
        SaslMechanism, SourceDefinition, SourceDefinitions, SourceId, SourceMode, SourceRange, StoredRollup, Tally,
        Token, TokenError, TopicOffsets, Unpacked, WEIGHTED_BATCH_BYTES_MAX, put_rollup, take_rollup,
    };
    pub use hourmark_scan::{
        AppFilter, AppHours, AppRollups, AppSelection, Collector, Cursor, FilledHours, HourSelection, OpenSelection,
        OpenSeries, OpenTable, OpenWindows, Periods, RouteFilter, ScanSelection, Scanned, SeriesPage, SeriesRollups,
        SeriesSelection, Spans, StoredApps, StoredAt, StoredHours, StoredScan, StoredSeries, StoredSummary, add_to,
    };

    /// What all layouts share: varints, checked reading, the version and the checksum.
    pub mod codec {
        pub use hourmark_model::format::codec::{
            Error, Reader, VARINT_BYTES_MAX, begin, begin_for, open, put_bytes, put_limits, put_varint, seal,
            seal_value, take_limits, unzigzag, write_varint, zigzag,
        };
    }
}

/// The HTTP server: connections, limits and error responses.
pub mod http {
    pub use hourmark_server::http::{
        BoundServer as Door, BoundServer, EVENTS_PATH, Endpoints as Room, Endpoints, Gate, Guard, Limits, Origins,
        PROBLEM_MEDIA_TYPE, Peer, Problem, REQUEST_TIMEOUT, Routes, Server, Shortcut, assemble, flag, read_json,
        read_parameters, weight,
    };

    /// The parts of the OpenAPI description that all operations have in common.
    pub mod description {
        pub use hourmark_server::http::description::{Binary, answers, complete, header, operations};
    }
}

/// The write path, from the bytes of a request to a receipt.
pub mod ingest {
    pub use hourmark_ingest::{
        Append, AppendError, BatchTooLarge, Body, BodyHash, DecompressError as InflateError, DecompressError, Error,
        Intake, Overloaded, POOLED_BYTES_MIN, PartitionEvents, Permit, Receipt, Request, SEQUENCE_SPAN_MAX, Settings,
        Source, Submission, collect, decompress, key_share,
    };
    pub use hourmark_readers::{
        Encoding, Expired, Field, Format as Kind, Format, REJECTIONS_LISTED_MAX, Reason, Rejections,
    };
    pub use hourmark_server::ingest::{endpoints as room, endpoints};

    /// Turns a request into a receipt: reads its events from a `Source`, sends each partition its part, and adds up the outcomes.
    pub mod intake {
        pub use hourmark_ingest::Body;
        pub use hourmark_ingest::intake::{
            BodyHash, Checked, Declared, Error, Intake, Receipt, Sent, Settings, Source, Submission, Translation,
            catching_panics,
        };
    }

    /// The parser of the native format.
    pub mod ndjson {
        pub use hourmark_readers::ndjson::{
            AMBIGUOUS_MIN as DOUBTED_MIN, AMBIGUOUS_MIN, Event, LINE_BYTES_MAX, Parser, Record, check_time, exact_line,
            exact_record,
        };
    }

    /// Format detection, and the parsers of all other formats.
    pub mod readers {
        pub use hourmark_readers::{
            BYTE_ORDER_MARK, Batches, ColumnsChange, DateOrder, DecimalMark, DetectError as Unread, DetectError,
            Encoded, Encoding, ErrorStatuses, Expired, Field, FieldFilter, Format, HEAD_BYTES, HELD_BYTES_MAX, Layout,
            LeftOut, Mapping, OptionStyle as Voice, OptionStyle, Options, PARQUET_MAGIC, Plan, REJECTIONS_LISTED_MAX,
            Reason, Records, Rejections, RoutePattern, Sink, TextReader, Unit, compression_of, has_own_names, look_up,
            recognise, recognise_lines, recognise_parquet_rows, without_details,
        };

        /// Reads a line into an event.
        pub mod ndjson {
            pub use hourmark_readers::ndjson::{
                AMBIGUOUS_MIN, Event, LINE_BYTES_MAX, Parser, Record, check_time, exact_line, exact_record,
            };
        }

        /// The rules that turn spans into requests, for every encoding of traces.
        pub mod spans {
            pub use hourmark_readers::spans::{
                Attributes, Kind, Request, UNKNOWN_SERVICE, elements, entries, is_excluded, scalar, server_key,
            };
        }
    }
}

/// The Prometheus metrics of a node.
pub mod metrics {
    pub use hourmark_metrics::{
        AccessMetrics, AggregateMetrics, Exposition, GaugeCollector as Board, GaugeCollector, Gauges as Figures,
        Gauges, HealthGauges, HttpMetrics, IngestMetrics, KafkaMetrics, Level, MemberGauges, Metrics, MinuteGauges,
        OtlpMetrics, Overload, PartitionGauges as PartitionFigures, PartitionGauges, ProducerMetrics, QueryMetrics,
        RejectionCounts, ReplicationGauges, Resource, SourceGauges, StoreMetrics,
    };
}

/// A complete node, built from its configuration and an environment.
pub mod node {
    pub use hourmark_node::{
        Error, MissingPartitions, NOTICE_FILE, ReadFile, Ready, open_data_directories, open_stopped_nodes, run,
        run_with,
    };
}

/// The types of the read path that remain from version 0.1.0. To run queries, use [`client`].
pub mod query {
    pub use hourmark_query::response::{AppResponse as AppAnswer, AppsResponse as AppsAnswer, AsOf};
    pub use hourmark_query::{
        AppsPage, CallError as AskError, HourRow, HourState, HoursPage, Partitions, Progress, Version,
        answer_while_starting as not_yet,
    };
    pub use hourmark_scan::{AppHours, AppSelection, OpenSelection, StoredApps, StoredAt, StoredHours, StoredSummary};
}

/// The stored rollups of a replica.
pub mod rollup {
    pub use hourmark_model::domain::SEQUENCES_MIN;
    pub use hourmark_model::format::{CheckpointResult as CheckpointAnswer, Consumed};
    pub use hourmark_scan::StoredAt as AsOf;
    pub use hourmark_store::{
        Account, Backlog as Behind, Backlog, DIRECTORY, Digest, EDGE_SPAN, Engine, Error, Exporter, Gauges as Figures,
        Gauges, IDLE_HOURS, PartitionState, Policy, Reader, RecentRow, Store, StoredMinutes,
    };

    pub use self::rows::{journal as journal_rows, sled as sled_rows};

    /// The interface of a storage engine: an ordered map of rows on disk.
    pub mod rows {
        pub use hourmark_store::rows::{
            ASIDE_MAX, Change, Parts, Row, RowBatch, RowStore, Syncs, Visit, flush_since, prefix_end,
        };

        /// A row store for the simulator: all rows in memory, with a journal in one file.
        pub mod journal {
            pub use hourmark_store::rows::ASIDE_MAX;
            pub use hourmark_store::rows::journal::{JournalRows, move_aside};
        }

        /// A row store in sled.
        pub mod sled {
            pub use hourmark_store::rows::sled::{SledRows, sync_path};
        }
    }
}

/// Sets up logging to stderr, one line for each message.
pub mod telemetry {
    pub use hourmark_config::telemetry::{Error, FILTER_DEFAULT, FILTER_QUIET, LogFormat, start, start_as};
}

/// Time zones, by name or offset.
pub mod zone {
    pub use hourmark_model::zone::{Zone, offset_seconds};
}
