//! The requests and responses of the routes for API keys, join tokens and the audit log.

use hourmark_auth::Right;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A key to create.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyRequest {
    /// What lists, refusals and the audit call it.
    #[schema(example = "checkout-servers")]
    pub name: String,
    /// At least one.
    pub can: Vec<Right>,
    /// Names of apps, and prefixes with a `*` at their end; without it, all apps.
    #[schema(example = json!(["checkout*"]))]
    pub apps: Option<Vec<String>>,
    /// After how long it ends; without it, never.
    #[schema(example = "90d")]
    pub expires: Option<String>,
    /// Events that it may send to each node.
    #[schema(minimum = 1)]
    pub events_per_second: Option<u64>,
    /// Apps without events that it may begin through each node.
    #[schema(minimum = 1)]
    pub new_apps_per_hour: Option<u64>,
    /// Bytes of its requests in progress at each node.
    #[schema(minimum = 1)]
    pub bytes_in_flight: Option<u64>,
    /// The SHA-256, in hexadecimal, of a random secret that the caller has drawn. The request may then be repeated. Without it the
    /// node draws the secret.
    pub secret_sha256: Option<String>,
}

/// A key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KeyAnswer)]
pub struct KeyResponse {
    /// Its name.
    pub name: String,
    /// What it allows.
    pub can: Vec<Right>,
    /// The apps that it is for.
    pub apps: Vec<String>,
    /// When it was created.
    pub created: String,
    /// When it ends.
    #[schema(required)]
    pub expires: Option<String>,
    /// Events that it may send to each node.
    #[schema(required)]
    pub events_per_second: Option<u64>,
    /// Apps without events that it may begin through each node.
    #[schema(required)]
    pub new_apps_per_hour: Option<u64>,
    /// Bytes of its requests in progress at each node.
    #[schema(required)]
    pub bytes_in_flight: Option<u64>,
}

/// All keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KeysAnswer)]
pub struct KeysResponse {
    /// By name.
    pub keys: Vec<KeyResponse>,
}

/// What has become of a change of the keys.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyChange {
    /// The secret of a new key, if the node has drawn it. It is shown only here.
    #[schema(required)]
    pub secret: Option<String>,
    /// Whether the cluster has an admin key for all apps now, so that every request needs a key.
    pub closed: bool,
    /// Nodes that have not confirmed the change. They go by the keys that they know until they catch up.
    pub pending_nodes: Vec<u64>,
}

/// The limits of a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// After how long it ends.
    #[schema(example = "1h")]
    pub expires: String,
    /// How many nodes it lets in.
    #[schema(minimum = 1, maximum = 4294967295u32, example = 1)]
    pub uses: u32,
}

/// A new join token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JoinTokenAnswer)]
pub struct JoinTokenResponse {
    /// It is shown only here.
    pub token: String,
    /// What the audit calls it.
    pub id: String,
    /// When it ends.
    pub expires: String,
}

/// What was revoked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokensRevoked {
    /// Tokens that could still have let a node in.
    pub revoked: u64,
}

/// The newest records of the audit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AuditAnswer)]
pub struct AuditResponse {
    /// The oldest first.
    pub records: Vec<AuditEntry>,
}

/// Something that changed the cluster or erased, or was meant to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntry {
    /// When it was asked for.
    #[schema(example = "2026-11-22T20:15:03Z")]
    pub time: String,
    /// A key, a node's certificate, or `anybody` in an open cluster.
    #[schema(example = "key ops")]
    pub who: String,
    /// The address that it came from; behind a proxy, the proxy's.
    pub from: String,
    /// The node that was asked.
    pub node: u64,
    /// What was asked for.
    #[schema(example = "remove node 3 by force")]
    pub what: String,
    /// `done`, or `refused` or `not known` with a status; null while it is being done, or if its node or client went away.
    #[schema(required)]
    pub outcome: Option<String>,
}
