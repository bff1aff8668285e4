//! What operators ask a node: whether it is alive, whether it serves, how far it is, and what it holds.
//!
//! `/healthz` says that the process is alive. `/readyz` says whether the node serves reads and writes, and if not, why.
//! `/v1/cluster` shows the cluster as this node knows it, `/v1/digest` the digests of its replicas (equal at equal offsets,
//! if nothing is wrong), `/v1/quarantine` the entries that could not be aggregated, and `/metrics` all metrics.
//! `/v1/nodes` drains and removes nodes. `/v1/erase` and `DELETE /v1/apps` erase hours, and
//! `/v1/settings` says how long they are kept. `/v1/sources` manages the Kafka topics and Prometheus servers that the cluster reads, and
//! `/v1/templates` the templates that name routes. `/v1/otlp` has the settings for spans.

mod commands;
mod replicas;
mod routes;
mod settings;
mod source;
mod sources;
mod warnings;

pub use commands::{CommandSender, Outcome};
pub use hourmark_admin_api::CommandError;
pub use replicas::{PositionSource, replica_endpoints};
pub use routes::corrections::correction_endpoints;
pub use routes::endpoints;
pub use routes::erase::command_endpoints;
pub use routes::otlp::{OtlpAdmin, otlp_endpoints};
pub use routes::sources::source_endpoints;
pub use routes::starting::Starting;
pub use routes::startup::startup_endpoints;
pub use routes::templates::{TemplateStore, template_endpoints};
pub use settings::SettingsStore;
pub use source::{Progress, Release, ReleaseError, Source};
pub use sources::{SourceAction, SourceError, SourceManager, TopicSharing};
pub use warnings::{WarningSource, warning_endpoints};

use hourmark_server::api::{self, Row};

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    [routes::rows(), api::rows(&[replicas::ROUTES]), api::rows(&[warnings::ROUTES])].concat()
}
