//! An exhaustive pattern for every released enum, and for every released struct whose fields are all public. Programs may match or
//! construct them in the same way, so a new field or variant would break them.
//!
//! Never change an entry to make this file compile: put the new field or variant into a new type.

#![allow(clippy::unneeded_struct_pattern, reason = "braces match every kind of variant")]

/// Takes the path and the fields of each struct. The fields of a tuple are numbers.
macro_rules! structs {
    ($($($segment:ident)::+ { $($field:tt)* })*) => {$(
        const _: () = {
            use $($segment)::+ as Released;
            let _ = |Released { $($field: _),* }: Released| {};
        };
    )*};
}

/// Takes the path and the variants of each enum, with the fields of a variant in parentheses.
macro_rules! enums {
    ($($($segment:ident)::+ { $($variant:ident $(($($field:tt)*))?)* })*) => {$(
        const _: () = {
            use $($segment)::+ as Released;
            let _ = |value: Released| match value {
                $(Released::$variant { $($($field: _),*)? } => {})*
            };
        };
    )*};
}

structs! {
    cluster::Appended { offset answer }
    cluster::AuditRecord { id at_ms who from node what outcome }
    cluster::Build { version feature_level }
    cluster::ClusterId { 0 }
    cluster::Committed { position payload }
    cluster::Config {
        build node_name keeps_name http_address cluster_address advertised_address tls join_token founding_wait join
        is_restored wait_for_all partitions replication_factor settings heartbeat_interval election_timeout_min
        election_timeout_max stall_timeout report_interval alive_timeout replace_after payload_bytes_max
        append_bytes_in_flight_max log_entries_kept log_bytes_held_max log store_directory
    }
    cluster::Durable { position membership }
    cluster::GroupId { 0 }
    cluster::JoinToken { expires_ms uses }
    cluster::LogPosition { term leader offset }
    cluster::NodeId { 0 }
    cluster::NodeStatus { id name http_address cluster_address alive standing build }
    cluster::Offset { 0 }
    cluster::PartitionId { 0 }
    cluster::PartitionStatus { id leader replicas voters learners term commit_offset applied_offset log_bytes }
    cluster::ReaderPosition { offset is_awaited }
    cluster::Snapshot { durable chunks }
    cluster::Status { cluster_id node nodes partitions metadata_leader feature_level }
    cluster::Term { 0 }
    cluster::environment::DiskUsage { used_bytes free_bytes }
    cluster::environment::Environment { network disk clock entropy tasks }
    cluster::label::GroupLabel { 0 }
    cluster::label::NodeLabel { id name }
    cluster::listener::Connection { stream address encryption is_over_limit place }
    cluster::listener::Port { listener tls places refusals_max handshake_timeout write_stall_timeout stopped }
    cluster::log::Activity { syncs sync_time }
    cluster::log::GroupState { vote purged last committed dropped }
    cluster::log::LogConfig {
        directory segment_bytes bytes_max spares_max cache_bytes_max queue_bytes_max mark_after retry_after
    }
    cluster::log::NeededPurge { group upto }
    cluster::log::Record { position entry_kind payload }
    cluster::offline::Metadata { position cluster partitions feature_level settings changeable_settings keys sources }
    cluster::tls::Certificate { name expires }
    cluster::tls::Issued { certificate key }
    cluster::tls::Pem { certificate key authority }
    cluster::transport::Identity { cluster node }
    cluster::transport::Incarnation { number key log earlier }
    cluster::transport::Limits {
        header_bytes_max body_bytes_max stranger_bytes_max calls_max queue_bytes_max write_bytes_max unanswered_max
        unanswered_bytes_max receive_buffers_bytes_max connections_max strangers_max connect_timeout handshake_timeout
        stall_timeout idle_timeout backoff_min backoff_max
    }
    cluster::transport::Request { kind group header body }
    cluster::transport::Response { header body }
    cluster::transport::TransportStats {
        bytes_in bytes_out calls calls_failed calls_overloaded calls_late requests connections_made connections_failed
        connections_stalled connections_accepted connections_refused frames_malformed
    }
    hourmark::access::AuditAnswer { records }
    hourmark::access::AuditEntry { time who from node what outcome }
    hourmark::access::Caller { 0 }
    hourmark::access::JoinTokenAnswer { token id expires }
    hourmark::access::JoinTokenRequest { expires uses }
    hourmark::access::KeyAnswer { name can apps created expires events_per_second new_apps_per_hour bytes_in_flight }
    hourmark::access::KeyChange { secret closed pending_nodes }
    hourmark::access::KeyRequest {
        name can apps expires events_per_second new_apps_per_hour bytes_in_flight secret_sha256
    }
    hourmark::access::KeysAnswer { keys }
    hourmark::access::Pattern { text is_prefix }
    hourmark::access::TokensRevoked { revoked }
    hourmark::access::key::Key { hash rights apps created_ms expires_ms quota }
    hourmark::access::keyring::Table { revision stored accounts is_closed }
    hourmark::access::quota::Quota { events_per_second new_apps_per_hour bytes_in_flight }
    hourmark::admin::AppRange { app_id from to }
    hourmark::admin::BadRecordResponse { seen_at topic partition offset code message value }
    hourmark::admin::BadRecordsResponse { node records }
    hourmark::admin::ChangeableSettings {
        retention retention_by_prefix window minute_retention minute_disk_max revision
    }
    hourmark::admin::ClusterAnswer {
        cluster_id node_id feature_level nodes partitions settings disk_used_bytes security
    }
    hourmark::admin::Digest { partition consumed_offset digest events counted duplicate quarantined pending erased }
    hourmark::admin::DigestAnswer { node_id partitions }
    hourmark::admin::EraseAnswer { apps hours events dry_run repeated token pending_nodes }
    hourmark::admin::EraseRequest { ranges }
    hourmark::admin::MinuteChange { hours bytes_max }
    hourmark::admin::NodeAnswer { id name http_addr cluster_addr alive standing version feature_level }
    hourmark::admin::NodeChange { id standing }
    hourmark::admin::Outcome { erased is_repeat token pending_nodes }
    hourmark::admin::PartitionAnswer {
        id leader replicas voters learners term commit_offset applied_offset consumed_offset lag_events log_bytes
    }
    hourmark::admin::Progress { consumed_offset lag_events }
    hourmark::admin::QuarantineAnswer { entries }
    hourmark::admin::QuarantinedEntry { partition offset events bytes reason }
    hourmark::admin::SaslRequest { mechanism username password }
    hourmark::admin::SecurityAnswer { needs_key https nodes_encrypted warnings }
    hourmark::admin::Settings { retention retention_by_prefix window revision }
    hourmark::admin::SettingsAnswer { relative_accuracy lateness_ms partitions replication_factor }
    hourmark::admin::SettingsChange { settings expired }
    hourmark::admin::SettingsUpdate { settings expired }
    hourmark::admin::SourceChange { created }
    hourmark::admin::SourcePartition { partition offset end_offset }
    hourmark::admin::SourceRequest { brokers topic from tls ca sasl fields exclude }
    hourmark::admin::SourceResponse { status brokers tls sasl fields exclude partitions }
    hourmark::admin::SourceStatus { name topic state node lag_records accepted rejected last_rejection error }
    hourmark::admin::SourceStatuses { sources }
    hourmark::admin::SourcesResponse { sources }
    hourmark::aggregate::Settings {
        sketch lateness_ms checkpoint_interval checkpoint_bytes pull_bytes propose_timeout tick idle_after
        check_interval stall_after
    }
    hourmark::client::Events { body media_type encoding producer sequence errors_max }
    hourmark::client::LineError { line code message }
    hourmark::client::Receipt { accepted duplicate rejected errors token warnings }
    hourmark::client::Refusal { server status code detail }
    hourmark::client::Rejection { response scope }
    hourmark::config::Config {
        is_restored open_files_max data_dir http_addr cluster_addr join advertise_http_addr advertise_cluster_addr
        founding_wait tls_cert tls_key tls_client_ca allow_plain_http cluster_ca cluster_cert cluster_key join_token
        admin_key apps_max cors_origins node_name max_future event_age_max lateness partitions replication_factor
        relative_accuracy memory_max body_bytes_max inflight_bytes_max request_deadline checkpoint_interval
        write_out_interval segment_bytes replace_after wait_for_all log_bytes_max heartbeat_interval
        election_timeout_min election_timeout_max cache_bytes threads log_filter
    }
    hourmark::domain::Below { count low high }
    hourmark::domain::Bounded { value low high }
    hourmark::domain::Details { method route outcome weight }
    hourmark::domain::Erased { apps hours events }
    hourmark::domain::Estimate { value_ms low_ms high_ms exact }
    hourmark::domain::Event { app_id time response_time details }
    hourmark::domain::EventTime { 0 }
    hourmark::domain::Expiry { revision retention now }
    hourmark::domain::Hour { 0 }
    hourmark::domain::Identity { producer sequence body_hash limits }
    hourmark::domain::KafkaSequence { first run }
    hourmark::domain::Minute { 0 }
    hourmark::domain::MinuteRetention { hours bytes_max }
    hourmark::domain::Quarter { 0 }
    hourmark::domain::ResponseTime { 0 }
    hourmark::domain::Retention { 0 }
    hourmark::domain::Sequence { 0 }
    hourmark::domain::TimeLimits { earliest latest }
    hourmark::domain::Verdicts { offset parts }
    hourmark::domain::Weight { 0 }
    hourmark::format::AppFilter { text is_prefix part }
    hourmark::format::AppHours { app first last }
    hourmark::format::AppRollups { app rollups }
    hourmark::format::AppSelection { prefix after apps_max }
    hourmark::format::Baseline { watermark_ms clock_ms minutes_from revision_floor duplicate quarantined erased }
    hourmark::format::Breakdowns { limits cells }
    hourmark::format::Brokers { addresses tls ca sasl }
    hourmark::format::Cell { route minute rollup }
    hourmark::format::Checkpoint { base through watermark_ms tally deltas quarantined }
    hourmark::format::CommandEntry { envelope command }
    hourmark::format::Consumed { through watermark_ms }
    hourmark::format::CountedOffsets { partition partitions offsets }
    hourmark::format::Cursor { app route }
    hourmark::format::Detail { route outcome weight }
    hourmark::format::Envelope { edge edge_sequence stamp_ms identities }
    hourmark::format::EventsEntry { edge edge_sequence stamp_ms parts }
    hourmark::format::FilledHours { span hours }
    hourmark::format::HourSelection { app hours hours_max }
    hourmark::format::MinuteLimits { first_hour bytes_max }
    hourmark::format::OpenSeries { base page }
    hourmark::format::OpenTable { base is_known deltas apps scanned }
    hourmark::format::OpenWindows { tables watermark_ms }
    hourmark::format::Part { identity events batch }
    hourmark::format::PartitionHead { partition consumed baseline sources }
    hourmark::format::Periods { 0 }
    hourmark::format::Quarantined { offset events reason payload }
    hourmark::format::RecordTotals { rollups events }
    hourmark::format::RememberedRequest { sequence body_hash limits coverage }
    hourmark::format::RequestsRecord { producer floor seen_hour requests }
    hourmark::format::RestoreId { 0 }
    hourmark::format::RestoreStep { id action }
    hourmark::format::Sasl { mechanism username password }
    hourmark::format::ScanSelection { apps after periods reads_max }
    hourmark::format::Scanned { apps through is_undivided }
    hourmark::format::SeriesPage { series through undivided has_overflow }
    hourmark::format::SeriesRollups { app route rollups }
    hourmark::format::SeriesSelection { apps routes outcome after periods reads_max }
    hourmark::format::SourceDefinition { id brokers kafka_cluster topic fields exclude start mode counted }
    hourmark::format::SourceDefinitions { 0 }
    hourmark::format::SourceId { 0 }
    hourmark::format::SourceRange { source topic_partition offsets }
    hourmark::format::Spans { 0 }
    hourmark::format::StoredApps { at apps has_more }
    hourmark::format::StoredAt { consumed watermark_ms age revision_floor }
    hourmark::format::StoredHours { at rows has_more is_known }
    hourmark::format::StoredRollup { revision rollup }
    hourmark::format::StoredScan { at scanned }
    hourmark::format::StoredSeries { at page }
    hourmark::format::StoredSummary { at hours rollup has_more is_known }
    hourmark::format::Tally { counted duplicate quarantined }
    hourmark::http::Endpoints { routes openapi shortcut }
    hourmark::http::Guard { tls origins gate }
    hourmark::http::Limits {
        connections_max refusals_max header_bytes_max header_timeout handshake_timeout request_timeout drain_bytes_max
        drain_timeout write_stall_timeout
    }
    hourmark::http::Origins { 0 }
    hourmark::http::Peer { address is_encrypted }
    hourmark::http::Problem { kind title status detail code parameter retry_after }
    hourmark::ingest::BatchTooLarge { bytes }
    hourmark::ingest::Body { format encoding bytes is_strict }
    hourmark::ingest::PartitionEvents { partition events batch }
    hourmark::ingest::Receipt { accepted duplicate rejections token }
    hourmark::ingest::Rejections { count listed explained tallies warnings }
    hourmark::ingest::Request { partitions rejections }
    hourmark::ingest::Settings { body_bytes_max in_flight_bytes_max in_flight_requests_max deadline future_max age_max }
    hourmark::ingest::Submission { source producer is_strict }
    hourmark::ingest::intake::Sent { declared encoding bytes mapping is_strict }
    hourmark::ingest::ndjson::Event { app_id time response_time }
    hourmark::ingest::readers::ColumnsChange { line }
    hourmark::ingest::readers::Encoded { batch events rejections }
    hourmark::ingest::readers::Mapping { app fixed_app time value unit timezone date_order decimal voice }
    hourmark::ingest::readers::Records { lines used is_before_header }
    hourmark::ingest::readers::Unread { message plan }
    hourmark::ingest::readers::spans::Request { method route status has_failed }
    hourmark::metrics::AccessMetrics { refused without_key plain exposed expiry }
    hourmark::metrics::AggregateMetrics {
        folded late checkpoints checkpoints_failed checkpoint_bytes restarts quarantined
    }
    hourmark::metrics::Figures { log_bytes disk_bytes log_fsyncs log_fsync_seconds append_retries partitions }
    hourmark::metrics::HealthGauges { disk_free_bytes memory_bytes is_ready replicas_wanted members partitions }
    hourmark::metrics::HttpMetrics { connections connections_max overload }
    hourmark::metrics::IngestMetrics {
        requests refused accepted duplicate rejected rejections bytes in_flight_bytes clock_skew append_seconds
    }
    hourmark::metrics::KafkaMetrics { connections batches_failed batches_not_idempotent requests_unsupported }
    hourmark::metrics::MemberGauges { name is_alive }
    hourmark::metrics::MinuteGauges { bytes start_seconds }
    hourmark::metrics::OtlpMetrics { spans_ignored metrics_discarded logs_discarded }
    hourmark::metrics::PartitionFigures { is_leader term commit_offset consumed_offset lag_events lag_ms quarantined }
    hourmark::metrics::QueryMetrics {
        requests unavailable not_modified cache_hits cache_misses cache_bytes answer_seconds
    }
    hourmark::metrics::ReplicationGauges { has_leader replicas_in_sync }
    hourmark::metrics::SourceGauges { is_running is_paused lag_records }
    hourmark::metrics::StoreMetrics { dirty_rows rows_written write_out_seconds rebuilds }
    hourmark::node::Ready { node_name http_address cluster_address }
    hourmark::query::AppAnswer { app_id first_hour last_hour }
    hourmark::query::AppsAnswer { apps next as_of }
    hourmark::query::AppsPage { apps has_more }
    hourmark::query::AsOf { partition offset age_ms }
    hourmark::query::AskError { 0 }
    hourmark::query::HourRow { hour version stored }
    hourmark::query::HoursPage { rows has_more is_known }
    hourmark::query::Progress { consumed lag_events }
    hourmark::query::Version { revision count late state }
    hourmark::rollup::Account { digest events tally pending erased }
    hourmark::rollup::Backlog { since dirty_rows dirty_bytes log_bytes }
    hourmark::rollup::Digest { consumed rollups identities counters }
    hourmark::rollup::Figures {
        consumed durable applied lag_events lag dirty_rows log_bytes rollups quarantined_entries
    }
    hourmark::rollup::Policy { interval rows_max row_bytes_max log_bytes_max }
    hourmark::rollup::StoredMinutes { first hours bytes }
}

enums! {
    cluster::AppendError { Unavailable Deadline TooLarge NotLeading NotAdmitted DiskFull }
    cluster::Begun { Done(0) Deferred(0) }
    cluster::CallError { UnknownPartition TooLarge Deadline }
    cluster::Error {
        Config(0) InUse Listen(address source) Disk(action source) Log(0) OtherCluster(own other address) Refused(0)
        Left(cluster node) IdentityMissing(held) IdentityDamaged(0) Mixed(own own_node cluster node) LogLost
        MetadataLost StoreLost(partition) Open(group source) Stopped(0) Stale(0)
    }
    cluster::Pace { Quick InTurn Long }
    cluster::Payload { Data(0) Membership(0) Blank }
    cluster::ReadError { NotLeader Deadline Unavailable }
    cluster::Standing { Active Away Draining Left }
    cluster::Target { Leader Local Node(0) }
    cluster::environment::Access { Cached Direct }
    cluster::history::Observation {
        LeadershipGained(group term) LeadershipLost(group) LeadershipTransferred LeadershipConfirmed
        LeadershipUnconfirmed MembershipChanging(group) MembershipChangeResumed EntriesAcknowledged(group follower)
        LogReverted(group follower) ReplicaClosed(group node) EntryApplied(group position checksum) LogPurged(group
        through) TornWriteTruncated LogDamaged LogDiskFull SnapshotSending(group) SnapshotInstalled(group durable)
        StoreOpened(partition durable) StoreFlushed(partition durable) StoreDiskFull StoreMovedAside StoreRebuilt
        FilesScrubbed EntryConsuming(offset checksum) EntryQuarantined(offset) CheckpointApplied(partition offset
        through) CheckpointOutcomeUnknown ConsumerStopped(partition panicked_at reason) ConsumerStalled ReadShared
        AppendRetried ForwardFailed ConnectionFailed ConnectionRestored EncryptionEnforced CertificatesReloaded
        NodeJoined IncarnationRejected NodeFailed(reason)
    }
    cluster::listener::Dropped { Accept(0) TooMany Handshake(0) }
    cluster::listener::Encryption { Plain Tls(0) }
    cluster::log::Error { Io(action path source) Damaged(path position reason) Setting(name bounds) }
    cluster::log::Space { Ok Low Full }
    cluster::tls::Algorithm { EcdsaP256 Ed25519 }
    cluster::tls::Error { Certificate(0) Key(0) Authority(0) }
    cluster::tls::Purpose { Http Nodes }
    cluster::transport::CallError {
        Unreachable(peer reason) Lost(peer reason) Deadline Overloaded TooLarge(header_bytes body_bytes)
        Refused(peer reason) Unanswered Stopped
    }
    cluster::transport::IncarnationRefusal { AlsoRuns Older }
    cluster::transport::Lane { Control Bulk }
    cluster::transport::Peer { Node(0) Stranger }
    hourmark::access::Denied {
        OutOfScope(key scope app) OverQuota(key limit wait) TooManyAtOnce(key most apps) TooManyApps(apps_max app)
        Unknown(0)
    }
    hourmark::access::Right { Write Read Admin }
    hourmark::admin::CommandError { OldNodes(0) Conflict TooLarge Unavailable(0) }
    hourmark::admin::SourceAction { Pause Resume ResumeSkippingMissing ResumeAt(partition offset) Remove }
    hourmark::admin::SourceError {
        InvalidFields(0) NotFound(0) Exists(0) TooMany(0) FeatureLevel Kafka(0) Unavailable(0)
    }
    hourmark::admin::SourceStart { Earliest Latest }
    hourmark::admin::SourceState { Starting Running Retrying Paused Stopped }
    hourmark::admin::Standing { Active Away Draining Left }
    hourmark::admin::csv::Dialect { Spreadsheet Unix }
    hourmark::aggregate::ProposeError { Unfit(0) NotAppended(0) Unknown(0) }
    hourmark::aggregate::ReadError { NotAggregating NoAnswer Behind(0) }
    hourmark::client::Error {
        Address(address why) Refused(0) Unavailable(servers waited last was_reached) Unreachable(server why)
        BrokenOff(server why) Foreign(server why)
    }
    hourmark::client::Method { Put Delete Post }
    hourmark::config::Error {
        Unreadable(path source) NotToml(path reason) UnknownSetting(path name) Value(name value origin why) Conflict(0)
    }
    hourmark::domain::Acceptance { All Nothing Some(0) }
    hourmark::domain::AppIdError { Empty TooLong ControlCharacter }
    hourmark::domain::Figure { Count Sum Average Quantile(0) Below(0) Apdex(0) }
    hourmark::domain::OutcomeKind { Ok Error }
    hourmark::domain::Resolution { Minute FiveMinutes Quarter Hour }
    hourmark::domain::Selection { Named(0) Prefix(0 1) Expired(0) }
    hourmark::domain::Values { Exact(0) Sketch(0) }
    hourmark::domain::Verdict { Accepted Duplicate(offset limits) Reused Expired TableFull }
    hourmark::domain::Window { Hour Quarter }
    hourmark::format::CheckpointAnswer { Applied Skipped }
    hourmark::format::Command { Count(0) Erase(0) }
    hourmark::format::Entry { Events(0) Checkpoint(0) Command(0) }
    hourmark::format::EntryBody { Events(0) Checkpoint(0) Command(0) }
    hourmark::format::Error { Truncated(0) Checksum(0) Version(0 1) Invalid(0 1) TooLarge(0 1) }
    hourmark::format::OpenSelection { Hours(0 1) Apps(0) Scan(0) }
    hourmark::format::Period { Hours(0) RouteHours(0) Minutes(0) }
    hourmark::format::Record { Requests(0) Rollups(0) }
    hourmark::format::RestoreAction { Begin Cancel Add(range records) Finish(records baseline) }
    hourmark::format::RestorePhase { None Restoring(id next) Restored(0) }
    hourmark::format::RouteFilter { Merged One(0) Each }
    hourmark::format::SaslMechanism { Plain ScramSha256 ScramSha512 }
    hourmark::format::SourceMode { Active Paused Stopped(0) }
    hourmark::ingest::AppendError { TooLarge DiskFull ClockSkew Unavailable(0) }
    hourmark::ingest::DecompressError { TooLarge(0) Damaged(0) Overloaded(0) }
    hourmark::ingest::Encoding { Identity Gzip Zstd }
    hourmark::ingest::Error {
        Decompress(0) Overloaded(0) Denied(0) BatchTooLarge(0) Unread(0) Unsupported(0) SequenceReused SequenceExpired
        PartlyRefused TooManyProducers Append(0)
    }
    hourmark::ingest::Field { AppId Timestamp ResponseTime }
    hourmark::ingest::Format { Lines Json Batch }
    hourmark::ingest::Overloaded { Node Key(0) }
    hourmark::ingest::Reason {
        InvalidBatch LineTooLong InvalidUtf8 InvalidJson NotAnObject InvalidRow DuplicateField(0) MissingField(0)
        BadAppId BadTimestamp AmbiguousTimestamp TimestampOutOfRange TimestampInFuture BadResponseTime
        ResponseTimeOutOfRange Negative Expired
    }
    hourmark::ingest::intake::Declared { Nothing Format(0) Table Form Other }
    hourmark::ingest::readers::DateOrder { DayFirst MonthFirst }
    hourmark::ingest::readers::DecimalMark { Point Comma }
    hourmark::ingest::readers::Unit { Seconds Milliseconds Microseconds Nanoseconds }
    hourmark::ingest::readers::Voice { Flags Parameters Both }
    hourmark::ingest::readers::spans::Kind { Server Consumer Other }
    hourmark::metrics::Exposition { Prometheus OpenMetrics }
    hourmark::metrics::Resource { Connections Exports Queries QueryCpu QueryMemory Requests WriteCpu WriteMemory }
    hourmark::node::Error { Configuration(0) Failed(0) Removed(0) }
    hourmark::node::MissingPartitions { Reject Empty }
    hourmark::query::HourState { Open Sealed Amended }
    hourmark::rollup::Engine { Sled(data_directory cache_bytes) Journal }
    hourmark::rollup::Error {
        Damaged(partition what) Newer(partition source) UnknownEntry(0) Broken(partition what) Snapshot(0) Replaced
        Closed Busy Rows(0)
    }
    hourmark::telemetry::LogFormat { Text Json }
}
