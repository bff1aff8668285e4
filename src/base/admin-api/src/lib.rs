//! The JSON request and response types of the administrative routes.
//!
//! The server writes these types and the command line parses them, so the two cannot disagree. Fields that older versions do not send are
//! optional when parsing.

mod access;
mod admin;
mod bad_records;
mod command_error;
mod erasures;
mod error_cause;
mod histograms;
mod incidents;
mod otlp;
mod prometheus;
mod records;
mod replicas;
mod replication;
mod sources;
mod templates;
mod warnings;

pub use access::{
    AuditEntry, AuditResponse, JoinTokenRequest, JoinTokenResponse, KeyChange, KeyRequest, KeyResponse, KeysResponse,
    TokensRevoked,
};
pub use admin::{
    ClusterResponse, Digest, DigestResponse, FileCheck, LACKS_QUARANTINED, LACKS_QUARANTINED_HEADER, NodeChange,
    NodeResponse, NodeState, PartitionResponse, QuarantineResponse, QuarantinedEntry, ReleasedEntry, ReplicaCheck,
    SecurityResponse, SettingsResponse,
};
pub use bad_records::{BadRecordResponse, BadRecordsResponse};
pub use command_error::CommandError;
pub use erasures::{AppRange, EraseRequest, EraseResponse, FOREVER, RANGES_MAX, parse_retention};
pub use error_cause::ErrorCause;
pub use histograms::{HistogramPeriodView, HistogramSender, HistogramSwitch, RejectedPoints};
pub use incidents::{
    AlertingRequest, AlertingResponse, AppBudget, CreatedReceiver, DetectionWarning, Difference, ErrorBudget,
    FailingReceiver, Link, LinkList, Mute, MuteList, NewMute, NewReceiver, NotificationHealth, ObjectiveDefinition,
    ObjectiveList, ObjectiveStatus, ReceiverKind, ReceiverList, ReceiverStatus, ReceiverTest, ServiceHours, Severity,
    UncoveredApps,
};
pub use otlp::{MetricsOnlyResponse, OtlpChange, OtlpResponse, SpanPatterns};
pub use prometheus::{
    PrometheusApp, PrometheusChange, PrometheusRequest, PrometheusStatus, SkippedRequests, left_out_warning,
};
pub use records::{ProducerRecords, SourcePreview, SourceRecords};
pub use replicas::{ReplicaPosition, ReplicaPositions};
pub use replication::{Replication, ZoneStatus};
pub use sources::{
    SaslRequest, SourceChange, SourcePartition, SourceRequest, SourceResponse, SourceStart, SourceState, SourceStatus,
    SourceStatuses, SourcesResponse,
};
pub use templates::{TemplatesChange, TemplatesResponse};
pub use warnings::{METADATA_UNAVAILABLE, NodeWarning, NodeWarnings};
