//! Every public item of the released Rust interface. Programs that use these names must keep compiling, so this file must too.
//!
//! Never remove a name. When an item is renamed or moved, add an alias to `src/lib.rs` or `cluster/src/lib.rs`.

#![allow(unused_imports, reason = "resolving the names is the check")]

mod cluster_items {
    use cluster::{
        AUDIT_RECORDS_MAX, Access, AppendError, Appended, AuditRecord, Begun, Build, CallError, Cluster, ClusterId,
        Committed, Config, DeferredWork, Durable, Error, GroupId, HISTORY, Host, JoinToken, KeySource, LIVE_BYTES_MAX,
        LOST_MAJORITY_ADVICE, LogPosition, NodeId, NodeState, NodeStatus, Offset, PAYLOAD_BYTES_MAX, PROTECTION_LEVEL,
        Pace, PartitionId, PartitionStatus, Payload, ReadError, ReaderPosition, Replica, SLOTS,
        SNAPSHOT_CHUNK_BYTES_MAX, Secret, SecretHash, Snapshot, SnapshotChunks, Standing, StateMachine, Status, Target,
        Term, ip_of, seed_consensus,
    };
}

mod cluster_environment_items {
    use cluster::environment::{
        Access, BLOCK_BYTES, Backoff, Clock, Disk, DiskUsage, Entropy, Environment, File, Listener, Network, Stream,
        SystemClock, SystemDisk, SystemEntropy, TaskRunner, Tasks, TcpNetwork, ThreadPool, TimeRange, WallClock, Work,
        allow_many_open_files, at_path, birth, create_private_files, has_too_many_files, is_exhausted, lock, next_turn,
        os_error, read_lock, volatile_file_system, with_path, write_lock,
    };
}

mod cluster_history_items {
    use cluster::history::{CHECKPOINT_TASK, Observation, Observer, WAKER_TASK, is_observed, record, set_observer};
}

mod cluster_label_items {
    use cluster::label::{GroupLabel, NodeLabel};
}

mod cluster_listener_items {
    use cluster::listener::{Connection, Dropped, Encryption, Port, Protocol, WatchedStream};
}

mod cluster_log_items {
    use cluster::log::{
        Activity, Admitted, Done, Error, GroupLog, GroupState, Log, LogConfig, NeededPurge, RECORD_OVERHEAD_BYTES,
        Record, Space, VOTE_BYTES_MAX,
    };
}

mod cluster_offline_items {
    use cluster::offline::{Metadata, ReplicaLog, StoppedNode};
}

mod cluster_planted_items {
    use cluster::planted::has;
}

mod cluster_tls_items {
    use cluster::tls::{Algorithm, Authority, Certificate, Error, Issued, Pem, Purpose, Tls, provider};
}

mod cluster_transport_items {
    use cluster::transport::{
        BODY_BYTES_MAX, CallError, Directory, EARLIER_INCARNATIONS_MAX, Gate, HEADER_BYTES_MAX, Handler, Identity,
        Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Limits, Peer, Pending, Reply, Request, Response,
        Roster, Transport, TransportStats, call_as_unknown_peer, call_stranger, try_certificates,
    };
}

mod hourmark_access_items {
    use hourmark::access::{
        Account, Allowance, AppList, Audit, AuditAnswer, AuditEntry, AuditResponse, Caller, Denied, JoinTokenAnswer,
        JoinTokenRequest, JoinTokenResponse, KEY_PREFIX, KeyAnswer, KeyChange, KeyGate, KeyRequest, KeyResponse,
        KeysAnswer, KeysResponse, KnownApps, Pattern, RequestQuota, Reservation, Right, Scope, SharedLimit,
        TokensRevoked, Worker, Workers, check_name, endpoints, presented_secret,
    };
}

mod hourmark_access_account_items {
    use hourmark::access::account::{Account, Denied, InProgress, RequestQuota};
}

mod hourmark_access_key_items {
    use hourmark::access::key::{KEY_PREFIX, KEYS_MAX, Key, Keys, Right, check_name, decode, encode};
}

mod hourmark_access_keyring_items {
    use hourmark::access::keyring::{Keyring, Table};
}

mod hourmark_access_quota_items {
    use hourmark::access::quota::{Bucket, Quota};
}

mod hourmark_access_scope_items {
    use hourmark::access::scope::{Pattern, Scope};
}

mod hourmark_admin_items {
    use hourmark::admin::{
        AppRange, AuditEntry, AuditResponse, BadRecordResponse, BadRecordsResponse, ChangeableSettings, ClusterAnswer,
        ClusterResponse, CommandError, Digest, DigestAnswer, DigestResponse, EraseAnswer, EraseRequest, EraseResponse,
        Eraser, FOREVER, JoinTokenRequest, JoinTokenResponse, KeyChange, KeyRequest, KeyResponse, KeysResponse,
        MinuteChange, NodeAnswer, NodeChange, NodeResponse, NodeState, OFF, Outcome, PartitionAnswer,
        PartitionResponse, Progress, QuarantineAnswer, QuarantineResponse, QuarantinedEntry, RANGES_MAX, SaslRequest,
        SecurityAnswer, SecurityResponse, Settings, SettingsAnswer, SettingsChange, SettingsResponse, SettingsUpdate,
        Source, SourceAction, SourceChange, SourceError, SourceManager, SourcePartition, SourceRequest, SourceResponse,
        SourceStart, SourceState, SourceStatus, SourceStatuses, SourcesResponse, Standing, Starting, TokensRevoked,
        endpoints, erase_endpoints, room, source_endpoints,
    };
}

mod hourmark_admin_csv_items {
    use hourmark::admin::csv::{Dialect, Writer, escape_formula, spreadsheet_time};
}

mod hourmark_aggregate_items {
    use hourmark::aggregate::{
        Aggregation, Checkpointed, Consumed, DEATHS_MAX, FindPartition, Partition, ProposeError, ReadError, Settings,
        Watermark, WindowTable,
    };
}

mod hourmark_client_items {
    use hourmark::client::{
        Client, Credentials, Download, Encrypter, Error, ErrorResponse, Events, LineError, Method, Receipt, Refusal,
        Rejection, batch_media_type, encode, join_tokens, without_secret,
    };
}

mod hourmark_config_items {
    use hourmark::config::{
        Config, Error, Flags, KafkaConfig, NodeConfig, OtlpConfig, SETTINGS, Setting, documentation, format_bytes,
        format_duration, parse_bytes, parse_duration,
    };
}

mod hourmark_config_telemetry_items {
    use hourmark::config::telemetry::{Error, FILTER_DEFAULT, FILTER_QUIET, LogFormat, start, start_as};
}

mod hourmark_domain_items {
    use hourmark::domain::{
        APP_ID_BYTES_MAX, Acceptance, AppId, AppIdError, BINS_MAX, Below, Bounded, CLOCK_AHEAD_MAX_MS,
        COVERAGE_PARTITIONS_MAX, Coverage, DedupResult, DedupResults, Details, EXACT_VALUES_MAX, Erased, Estimate,
        Event, EventTime, Expiry, Figure, Hour, Identity, KafkaSequence, MINUTES, MS_PER_HOUR, MS_PER_MINUTE, Minute,
        MinuteRetention, NS_PER_MS, Outcome, OutcomeKind, PRODUCER_ID_BYTES_MAX, ProducerId, QUARTERS, Quantile,
        Quarter, QuarterHour, RELATIVE_ACCURACY_DEFAULT, ROUTE_BYTES_MAX, ROUTES_MAX, Resolution, ResponseTime,
        Retention, Rollup, Route, SLOTS, STATUS_MAX, Selection, Sequence, Sketch, SketchConfig, Statistic, TimeLimits,
        Values, Verdict, Verdicts, Weight, Window, civil_from_days, days_from_civil, days_in_month, format_bytes,
        format_duration, fraction_ms, is_leap_year, ms_from_ns, parse_bytes, parse_duration, parse_rfc3339, slot_of,
    };
}

mod hourmark_format_items {
    use hourmark::format::{
        AppFilter, AppHours, AppRollups, AppSelection, BATCH_BYTES_MAX, Baseline, Batch, BatchBuilder, Block,
        Breakdowns, Brokers, Cell, Checkpoint, CheckpointAnswer, CheckpointReader, CheckpointResult, Collector,
        Command, CommandEntry, Consumed, CountedOffsets, Cursor, DELTA_RATIO, DETAILED_DELTA_RATIO, Detail,
        ENTRY_BYTES_MAX, ENTRY_BYTES_TARGET, Encoded, Entry, EntryBody, Envelope, Error, EventsEntry, FEATURE_LEVEL,
        FilledHours, HourSelection, LEVEL_BACKUPS, LEVEL_BODY_IDENTITIES, LEVEL_BREAKDOWNS, LEVEL_COMMANDS,
        LEVEL_KAFKA, LEVEL_SCANS, MinuteLimits, OpenSelection, OpenSeries, OpenTable, OpenWindows, PARTS_MAX, Part,
        PartitionHead, Period, Periods, Quarantined, RECORD_REQUESTS_MAX, RESTORING_MESSAGE, RESTORING_RESPONSE,
        Record, RecordTotals, RememberedRequest, RequestsRecord, RestoreAction, RestoreId, RestorePhase, RestoreStep,
        RollupsRecord, RouteFilter, STEP_BYTES_MAX, Sasl, SaslMechanism, ScanSelection, Scanned, SeriesPage,
        SeriesRollups, SeriesSelection, SourceDefinition, SourceDefinitions, SourceId, SourceMode, SourceRange, Spans,
        StoredApps, StoredAt, StoredHours, StoredRollup, StoredScan, StoredSeries, StoredSummary, Tally, Token,
        TokenError, TopicOffsets, Unpacked, WEIGHTED_BATCH_BYTES_MAX, add_to, put_rollup, take_rollup,
    };
}

mod hourmark_format_codec_items {
    use hourmark::format::codec::{
        Error, Reader, VARINT_BYTES_MAX, begin, begin_for, open, put_bytes, put_limits, put_varint, seal, seal_value,
        take_limits, unzigzag, write_varint, zigzag,
    };
}

mod hourmark_http_items {
    use hourmark::http::{
        BoundServer, Door, EVENTS_PATH, Endpoints, Gate, Guard, Limits, Origins, PROBLEM_MEDIA_TYPE, Peer, Problem,
        REQUEST_TIMEOUT, Room, Routes, Server, Shortcut, assemble, flag, read_json, read_parameters, weight,
    };
}

mod hourmark_http_description_items {
    use hourmark::http::description::{Binary, answers, complete, header, operations};
}

mod hourmark_ingest_items {
    use hourmark::ingest::{
        Append, AppendError, BatchTooLarge, Body, BodyHash, DecompressError, Encoding, Error, Expired, Field, Format,
        InflateError, Intake, Kind, Overloaded, POOLED_BYTES_MIN, PartitionEvents, Permit, REJECTIONS_LISTED_MAX,
        Reason, Receipt, Rejections, Request, SEQUENCE_SPAN_MAX, Settings, Source, Submission, collect, decompress,
        endpoints, key_share, room,
    };
}

mod hourmark_ingest_intake_items {
    use hourmark::ingest::intake::{
        Body, BodyHash, Checked, DETAILS_DROPPED, Declared, Error, Intake, Receipt, Sent, Settings, Source, Submission,
        Translation, catching_panics,
    };
}

mod hourmark_ingest_ndjson_items {
    use hourmark::ingest::ndjson::{
        AMBIGUOUS_MIN, DOUBTED_MIN, Event, LINE_BYTES_MAX, Parser, Record, check_time, exact_line, exact_record,
    };
}

mod hourmark_ingest_readers_items {
    use hourmark::ingest::readers::{
        BYTE_ORDER_MARK, Batches, ColumnsChange, DateOrder, DecimalMark, DetectError, Encoded, Encoding, ErrorStatuses,
        Expired, Field, FieldFilter, Format, HEAD_BYTES, HELD_BYTES_MAX, Layout, LeftOut, Mapping, OptionStyle,
        Options, PARQUET_MAGIC, Plan, REJECTIONS_LISTED_MAX, Reason, Records, Rejections, RoutePattern, Sink,
        TextReader, Unit, Unread, Voice, compression_of, has_own_names, look_up, recognise, recognise_lines,
        recognise_parquet_rows, without_details,
    };
}

mod hourmark_ingest_readers_ndjson_items {
    use hourmark::ingest::readers::ndjson::{
        AMBIGUOUS_MIN, Event, LINE_BYTES_MAX, Parser, Record, check_time, exact_line, exact_record,
    };
}

mod hourmark_ingest_readers_spans_items {
    use hourmark::ingest::readers::spans::{
        Attributes, Kind, Request, UNKNOWN_SERVICE, elements, entries, is_excluded, scalar, server_key,
    };
}

mod hourmark_metrics_items {
    use hourmark::metrics::{
        AccessMetrics, AggregateMetrics, Board, Exposition, Figures, GaugeCollector, Gauges, HealthGauges, HttpMetrics,
        IngestMetrics, KafkaMetrics, Level, MemberGauges, Metrics, MinuteGauges, OtlpMetrics, Overload,
        PartitionFigures, PartitionGauges, ProducerMetrics, QueryMetrics, RejectionCounts, ReplicationGauges, Resource,
        SourceGauges, StoreMetrics,
    };
}

mod hourmark_node_items {
    use hourmark::node::{
        Error, MissingPartitions, NOTICE_FILE, ReadFile, Ready, open_data_directories, open_stopped_nodes, run,
        run_with,
    };
}

mod hourmark_query_items {
    use hourmark::query::{
        AppAnswer, AppHours, AppSelection, AppsAnswer, AppsPage, AsOf, AskError, HourRow, HourState, HoursPage,
        OpenSelection, Partitions, Progress, StoredApps, StoredAt, StoredHours, StoredSummary, Version, not_yet,
    };
}

mod hourmark_rollup_items {
    use hourmark::rollup::{
        Account, AsOf, Backlog, Behind, CheckpointAnswer, Consumed, DIRECTORY, Digest, EDGE_SPAN, Engine, Error,
        Exporter, Figures, Gauges, IDLE_HOURS, PartitionState, Policy, Reader, RecentRow, SEQUENCES_MIN, Store,
        StoredMinutes,
    };
}

mod hourmark_rollup_journal_rows_items {
    use hourmark::rollup::journal_rows::{ASIDE_MAX, JournalRows, move_aside};
}

mod hourmark_rollup_rows_items {
    use hourmark::rollup::rows::{
        ASIDE_MAX, Change, Parts, Row, RowBatch, RowStore, Syncs, Visit, flush_since, prefix_end,
    };
}

mod hourmark_rollup_rows_journal_items {
    use hourmark::rollup::rows::journal::{JournalRows, move_aside};
}

mod hourmark_rollup_rows_sled_items {
    use hourmark::rollup::rows::sled::SledRows;
}

mod hourmark_rollup_sled_rows_items {
    use hourmark::rollup::sled_rows::{SledRows, sync_path};
}

mod hourmark_telemetry_items {
    use hourmark::telemetry::{Error, FILTER_DEFAULT, FILTER_QUIET, LogFormat, start, start_as};
}

mod hourmark_zone_items {
    use hourmark::zone::{Zone, offset_seconds};
}
