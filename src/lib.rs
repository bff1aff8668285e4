//! Hourmark: response-time events in, rollups per app and UTC hour out.
//!
//! The code is in the crates of the workspace, which `docs/CONTRIBUTING.md` maps. This library re-exports them under the module paths
//! and names of every release, so that programs written against a release keep compiling. [`node`] connects all parts; start there.

pub use hourmark_config::telemetry;
pub use hourmark_model::{domain, format, zone};
pub use hourmark_server::http;
pub use {
    hourmark_aggregate as aggregate, hourmark_client as client, hourmark_config as config, hourmark_metrics as metrics,
    hourmark_node as node,
};

/// API keys, scopes and quotas, and the routes that manage them.
pub mod access {
    pub use hourmark_auth::*;
    pub use hourmark_server::access::*;
}

/// The routes for operators, with their requests and responses.
pub mod admin {
    pub use hourmark_api::*;
    pub use hourmark_server::admin::*;
}

/// The write path, from the bytes of a request to a receipt.
pub mod ingest {
    pub use hourmark_ingest::*;
    pub use hourmark_readers::{
        self as readers, Encoding, Expired, Field, Format, REJECTIONS_LISTED_MAX, Reason, Rejections, ndjson,
    };
    pub use hourmark_server::ingest::endpoints;
}

/// The stored rollups of a replica.
pub mod rollup {
    pub use hourmark_store::rows::{journal as journal_rows, sled as sled_rows};
    pub use hourmark_store::*;
}
