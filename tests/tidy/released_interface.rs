//! Every public item of the released Rust interface. Programs that use these names must keep compiling, so this file must too.
//!
//! Never remove a name. When an item is renamed or moved, add an alias to `src/lib.rs` or `cluster/src/lib.rs`.

#![allow(unused_imports, reason = "resolving the names is the check")]

mod cluster_items {
    use cluster::{
        AUDIT_RECORDS_MAX, Access, AppendError, Appended, AuditRecord, Begun, Build, CallError, Cluster, ClusterId,
        Committed, Config, DeferredWork, Durable, Error, GroupId, HISTORY, Host, JoinToken, KeySource, LogPosition,
        NodeId, NodeStatus, Offset, PAYLOAD_BYTES_MAX, PROTECTION_LEVEL, Pace, PartitionId, PartitionStatus, Payload,
        ReadError, ReaderPosition, Replica, SLOTS, SNAPSHOT_CHUNK_BYTES_MAX, Secret, SecretHash, Snapshot,
        SnapshotChunks, Standing, StateMachine, Status, Target, Term, ip_of, seed_consensus,
    };
}

mod cluster_environment_items {
    use cluster::environment::{
        Access, BLOCK_BYTES, Backoff, Clock, Disk, DiskUsage, Entropy, Environment, File, Listener, Network, Stream,
        SystemClock, SystemDisk, SystemEntropy, TaskRunner, Tasks, TcpNetwork, ThreadPool, WallClock, Work,
        allow_many_open_files, birth, has_too_many_files, is_exhausted, lock, next_turn, read_lock,
        volatile_file_system, write_lock,
    };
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
        Roster, Transport, TransportStats, call_stranger, try_certificates,
    };
}

mod hourmark_access_items {
    use hourmark::access::{
        Account, Allowance, AppList, Audit, AuditAnswer, AuditEntry, Caller, Denied, JoinTokenAnswer, JoinTokenRequest,
        KEY_PREFIX, KeyAnswer, KeyChange, KeyGate, KeyRequest, KeysAnswer, KnownApps, Pattern, Right, Scope,
        TokensRevoked, check_name, endpoints, presented_secret,
    };
}

mod hourmark_admin_items {
    use hourmark::admin::{
        AppRange, ClusterAnswer, CommandError, Digest, DigestAnswer, EraseAnswer, EraseRequest, Eraser, NodeAnswer,
        NodeChange, Outcome, PartitionAnswer, Progress, QuarantineAnswer, QuarantinedEntry, RANGES_MAX, SecurityAnswer,
        Settings, SettingsAnswer, SettingsChange, Source, Standing, Starting, endpoints, erase_endpoints,
    };
}

mod hourmark_aggregate_items {
    use hourmark::aggregate::{
        Aggregation, FindPartition, Partition, ProposeError, ReadError, Settings, Watermark, WindowTable,
    };
}

mod hourmark_client_items {
    use hourmark::client::{
        Client, Credentials, Download, Encrypter, Error, Events, LineError, Method, Receipt, Refusal, encode,
        join_tokens, without_secret,
    };
}

mod hourmark_config_items {
    use hourmark::config::{Config, Error, Flags, SETTINGS, Setting, documentation};
}

mod hourmark_domain_items {
    use hourmark::domain::{
        APP_ID_BYTES_MAX, Acceptance, AppId, AppIdError, BINS_MAX, Below, Bounded, CLOCK_AHEAD_MAX_MS,
        EXACT_VALUES_MAX, Erased, Estimate, EventTime, Expiry, Figure, Hour, Identity, MS_PER_HOUR, NS_PER_MS,
        PRODUCER_ID_BYTES_MAX, ProducerId, QUARTERS, Quantile, Quarter, RELATIVE_ACCURACY_DEFAULT, ResponseTime,
        Retention, Rollup, SLOTS, Selection, Sequence, Sketch, SketchConfig, TimeLimits, Values, Verdict, Verdicts,
        Window, civil_from_days, days_from_civil, days_in_month, format_bytes, format_duration, fraction_ms,
        is_leap_year, ms_from_ns, parse_bytes, parse_duration, parse_rfc3339, slot_of,
    };
}

mod hourmark_format_items {
    use hourmark::format::{
        AppFilter, AppHours, AppRollups, AppSelection, BATCH_BYTES_MAX, Batch, BatchBuilder, Block, Checkpoint,
        CheckpointAnswer, CheckpointReader, Command, CommandEntry, Consumed, DELTA_RATIO, ENTRY_BYTES_MAX,
        ENTRY_BYTES_TARGET, Encoded, Entry, EntryBody, Envelope, Error, EventsEntry, FEATURE_LEVEL, FilledHours,
        HourSelection, LEVEL_COMMANDS, LEVEL_SCANS, OpenSelection, OpenTable, OpenWindows, PARTS_MAX, Part, Periods,
        Quarantined, ScanSelection, Scanned, StoredApps, StoredAt, StoredHours, StoredRollup, StoredScan,
        StoredSummary, Tally, Token, TokenError, Unpacked, add_to, put_rollup, take_rollup,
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
        BoundServer, EVENTS_PATH, Endpoints, Gate, Guard, Limits, Origins, PROBLEM_MEDIA_TYPE, Peer, Problem,
        REQUEST_TIMEOUT, Routes, Server, Shortcut, assemble, flag, read_json, read_parameters, weight,
    };
}

mod hourmark_http_description_items {
    use hourmark::http::description::{Binary, answers, complete, header, operations};
}

mod hourmark_ingest_items {
    use hourmark::ingest::{
        Append, AppendError, BatchTooLarge, Body, DecompressError, Encoding, Error, Expired, Field, Format, Intake,
        Overloaded, PartitionEvents, Permit, REJECTIONS_LISTED_MAX, Reason, Receipt, Rejections, Request,
        SEQUENCE_SPAN_MAX, Settings, endpoints,
    };
}

mod hourmark_ingest_intake_items {
    use hourmark::ingest::intake::{Declared, Error, Intake, Receipt, Sent, Settings, Translation};
}

mod hourmark_ingest_ndjson_items {
    use hourmark::ingest::ndjson::{DOUBTED_MIN, Event, LINE_BYTES_MAX, Parser, exact_line};
}

mod hourmark_ingest_readers_items {
    use hourmark::ingest::readers::{
        ColumnsChange, DateOrder, DecimalMark, Encoded, HEAD_BYTES, HELD_BYTES_MAX, Layout, Mapping, PARQUET_MAGIC,
        Plan, Records, Unit, Unread, Voice, compression_of, has_own_names, recognise, recognise_lines,
    };
}

mod hourmark_metrics_items {
    use hourmark::metrics::{
        AccessMetrics, AggregateMetrics, Board, Exposition, Figures, IngestMetrics, Level, Metrics, PartitionFigures,
        QueryMetrics, RejectionCounts, StoreMetrics,
    };
}

mod hourmark_node_items {
    use hourmark::node::{Error, ReadFile, Ready, run};
}

mod hourmark_rollup_items {
    use hourmark::rollup::{
        Account, Backlog, DIRECTORY, Digest, EDGE_SPAN, Engine, Error, Figures, PartitionState, Policy, Reader,
        RecentRow, SEQUENCES_MIN, Store,
    };
}

mod hourmark_rollup_journal_rows_items {
    use hourmark::rollup::journal_rows::{JournalRows, move_aside};
}

mod hourmark_rollup_rows_items {
    use hourmark::rollup::rows::{
        ASIDE_MAX, Change, Parts, Row, RowBatch, RowStore, Syncs, Visit, flush_since, prefix_end,
    };
}

mod hourmark_rollup_sled_rows_items {
    use hourmark::rollup::sled_rows::SledRows;
}

mod hourmark_telemetry_items {
    use hourmark::telemetry::{Error, FILTER_DEFAULT, FILTER_QUIET, start};
}

mod hourmark_zone_items {
    use hourmark::zone::{Zone, offset_seconds};
}
