//! Hourmark: response-time events in, rollups per app and UTC hour out.
//!
//! The code is in the crates of the workspace, which `docs/CONTRIBUTING.md` maps. This library re-exports them under the module paths
//! of every release, and keeps the released name of each renamed item as an alias, so that programs written against a release keep
//! compiling. [`node`] connects all parts; start there.

pub use hourmark_aggregate as aggregate;
pub use hourmark_config as config;
pub use hourmark_config::telemetry;
pub use hourmark_model::zone;
pub use hourmark_node as node;
pub use hourmark_server::http;

/// API keys, scopes and quotas, and the routes that manage them.
pub mod access {
    pub use hourmark_api::{
        AuditEntry, AuditResponse as AuditAnswer, AuditResponse, JoinTokenRequest,
        JoinTokenResponse as JoinTokenAnswer, JoinTokenResponse, KeyChange, KeyRequest, KeyResponse as KeyAnswer,
        KeyResponse, KeysResponse as KeysAnswer, KeysResponse, TokensRevoked,
    };
    pub use hourmark_auth::{RequestQuota as Allowance, *};
    pub use hourmark_server::access::*;
}

/// The routes for operators, with their requests and responses.
pub mod admin {
    pub use hourmark_api::{
        ClusterResponse as ClusterAnswer, DigestResponse as DigestAnswer, EraseResponse as EraseAnswer,
        NodeResponse as NodeAnswer, NodeState as Standing, PartitionResponse as PartitionAnswer,
        QuarantineResponse as QuarantineAnswer, SecurityResponse as SecurityAnswer, SettingsResponse as SettingsAnswer,
        *,
    };
    pub use hourmark_server::admin::*;
}

/// An HTTP client for a cluster, with safe retries.
pub mod client {
    pub use hourmark_client::{ErrorResponse as Refusal, *};
}

/// Apps, event time, hours, rollups, sketches and producers.
pub mod domain {
    pub use hourmark_model::domain::{
        DedupResult as Verdict, DedupResults as Verdicts, QuarterHour as Quarter, Statistic as Figure, *,
    };
}

/// The byte layouts of log entries, batches, checkpoints and stored rollups.
pub mod format {
    pub use hourmark_model::format::{CheckpointResult as CheckpointAnswer, *};
}

/// The write path, from the bytes of a request to a receipt.
pub mod ingest {
    pub use hourmark_ingest::*;
    pub use hourmark_readers::{Encoding, Expired, Field, Format, REJECTIONS_LISTED_MAX, Reason, Rejections};
    pub use hourmark_server::ingest::endpoints;

    /// The parser of the native format.
    pub mod ndjson {
        pub use hourmark_readers::ndjson::{AMBIGUOUS_MIN as DOUBTED_MIN, *};
    }

    /// Format detection, and the parsers of all other formats.
    pub mod readers {
        pub use hourmark_readers::{DetectError as Unread, OptionStyle as Voice, *};
    }
}

/// The Prometheus metrics of a node.
pub mod metrics {
    pub use hourmark_metrics::{GaugeCollector as Board, Gauges as Figures, PartitionGauges as PartitionFigures, *};
}

/// The stored rollups of a replica.
pub mod rollup {
    pub use hourmark_store::rows::{journal as journal_rows, sled as sled_rows};
    pub use hourmark_store::{Gauges as Figures, *};
}
