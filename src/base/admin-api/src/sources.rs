//! The requests and responses of the routes for sources.

use crate::PrometheusStatus;
use hourmark_model::format::{SaslMechanism, SourceFields};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use utoipa::ToSchema;

/// A request to add a source, or to replace the brokers and credentials of one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceRequest {
    /// The bootstrap brokers, each as `host:port`.
    #[schema(example = json!(["kafka-1:9092"]))]
    pub brokers: Vec<String>,
    /// The topic.
    #[schema(example = "requests")]
    pub topic: String,
    /// Where a new source starts. The default is `earliest`.
    #[serde(default)]
    pub from: SourceStart,
    /// Whether to connect with TLS.
    #[serde(default)]
    pub tls: bool,
    /// The CA certificates of the brokers, in PEM. Implies `tls`. The default is the CAs of each node's operating system.
    pub ca: Option<String>,
    /// The login, if the brokers require one.
    pub sasl: Option<SaslRequest>,
    /// The field mapping. The names are those of the parameters of `POST /v1/events`. `since` leaves out the events before an hour.
    /// `label.NAME` names the field of a label. The cluster sets `split_environments`, `layout` and `layout_example`.
    /// `schema_registry` is a URL, which can have `schema_registry_user`, `schema_registry_password` and `schema_registry_ca`.
    /// `kafka_cert` and `kafka_cert_key` are a client certificate for the brokers. Certificates are PEM. No response has these credentials.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, String>, example = json!({"app": "service", "unit": "s"}))]
    pub fields: SourceFields,
    /// Patterns for the routes to leave out.
    #[serde(default)]
    pub exclude: Vec<String>,
}

/// Where a new source starts: at the oldest record that Kafka retains, or after the newest one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SourceStart {
    /// At the oldest record.
    #[default]
    Earliest,
    /// After the newest record.
    Latest,
}

/// A SASL login. No response contains it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SaslRequest {
    /// The mechanism.
    pub mechanism: SaslMechanism,
    /// The user name.
    pub username: String,
    /// The password.
    pub password: String,
}

/// The outcome of a change to a source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceChange {
    /// Whether the request has created the source.
    pub created: bool,
}

/// All sources, with their settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourcesResponse {
    /// The sources, sorted by name.
    pub sources: Vec<SourceResponse>,
}

/// A source, without its credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceResponse {
    /// Its state.
    #[serde(flatten)]
    pub status: SourceStatus,
    /// The bootstrap brokers.
    pub brokers: Vec<String>,
    /// Whether it connects with TLS.
    pub tls: bool,
    /// The SASL mechanism, or null if it does not log in.
    #[schema(required)]
    pub sasl: Option<SaslMechanism>,
    /// The field mapping. For Prometheus, it has `url` and `from`, and any `metric`, `app_label` and `select`.
    pub fields: BTreeMap<String, String>,
    /// Patterns for the routes that are left out.
    pub exclude: Vec<String>,
    /// How far each partition of the topic is read. Empty while the source is starting or a leader is unavailable.
    pub partitions: Vec<SourcePartition>,
}

/// How far a partition of a topic is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourcePartition {
    /// The partition of the topic.
    pub partition: i32,
    /// The next offset to read.
    pub offset: u64,
    /// The offset after the newest record as of the last fetch, or null before the first one.
    #[schema(required)]
    pub end_offset: Option<u64>,
}

/// The state of all sources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceStatuses {
    /// The sources, sorted by name.
    pub sources: Vec<SourceStatus>,
}

/// The state of a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceStatus {
    /// The source's name.
    pub name: String,
    /// The topic. It is empty for a source that reads Prometheus.
    pub topic: String,
    /// Whether it is reading.
    pub state: SourceState,
    /// The node that runs its reader, or null if none does.
    #[schema(required)]
    pub node: Option<u64>,
    /// The offsets that are not read yet as of the last fetch, or null if that is unknown.
    #[schema(required)]
    pub lag_records: Option<u64>,
    /// The events that it has counted since its reader started, or null if no reader runs.
    #[schema(required)]
    pub accepted: Option<u64>,
    /// The bad records that it has skipped since its reader started, or null if no reader runs.
    #[schema(required)]
    pub rejected: Option<u64>,
    /// The error code of a recent bad record, or null if there is none.
    #[schema(required)]
    pub last_rejection: Option<String>,
    /// Why it is retrying or has stopped, otherwise null.
    #[schema(required)]
    pub error: Option<String>,
    /// Present if it reads Prometheus. `rejected` then counts its skipped requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub prometheus: Option<PrometheusStatus>,
}

/// Whether a source is reading. Only `paused` and `stopped` last until an admin resumes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SourceState {
    /// Its reader has not fetched yet, or does not respond.
    Starting,
    /// It is reading.
    Running,
    /// Kafka, Prometheus or the log has failed.
    Retrying,
    /// An admin has paused it.
    Paused,
    /// Continuing would lose records, or count the wrong ones.
    Stopped,
}

impl fmt::Debug for SourceRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceRequest")
            .field("brokers", &self.brokers)
            .field("topic", &self.topic)
            .field("fields", &self.fields)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for SaslRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslRequest").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

impl fmt::Display for SourceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SourceState::Starting => "starting",
            SourceState::Running => "running",
            SourceState::Retrying => "retrying",
            SourceState::Paused => "paused",
            SourceState::Stopped => "stopped",
        })
    }
}
