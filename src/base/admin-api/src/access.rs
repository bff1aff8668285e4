//! The requests and responses of the routes for API keys, join tokens and the audit log.

use hourmark_auth::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to create an API key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyRequest {
    /// The key's name, as shown in key lists, error messages and the audit log.
    #[schema(example = "checkout-servers")]
    pub name: String,
    /// The key's permissions. At least one is required.
    pub can: Vec<Permission>,
    /// The apps that the key can access: app names, or prefixes that end with `*`. The default is all apps.
    #[schema(example = json!(["checkout*"]))]
    pub apps: Option<Vec<String>>,
    /// The key's lifetime. By default, the key never expires.
    #[schema(example = "90d")]
    pub expires: Option<String>,
    /// The maximum number of events per second that the key can send to each node.
    #[schema(minimum = 1)]
    pub events_per_second: Option<u64>,
    /// The maximum number of new apps per hour that the key can create through each node.
    #[schema(minimum = 1)]
    pub new_apps_per_hour: Option<u64>,
    /// The maximum total size, in bytes, of the key's requests in flight on each node.
    #[schema(minimum = 1)]
    pub bytes_in_flight: Option<u64>,
    /// The SHA-256 hash, in hexadecimal, of a random secret that the caller generated. This makes the request safe to
    /// retry. If omitted, the node generates the secret.
    pub secret_sha256: Option<String>,
}

/// An API key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KeyAnswer)]
pub struct KeyResponse {
    /// The key's name.
    pub name: String,
    /// The key's permissions.
    #[schema(value_type = Vec<ListedPermission>)]
    pub can: Vec<Permission>,
    /// The apps that the key can access.
    pub apps: Vec<String>,
    /// The time at which the key was created.
    pub created: String,
    /// The time at which the key expires, or null if it never expires.
    #[schema(required)]
    pub expires: Option<String>,
    /// The maximum number of events per second that the key can send to each node.
    #[schema(required)]
    pub events_per_second: Option<u64>,
    /// The maximum number of new apps per hour that the key can create through each node.
    #[schema(required)]
    pub new_apps_per_hour: Option<u64>,
    /// The maximum total size, in bytes, of the key's requests in flight on each node.
    #[schema(required)]
    pub bytes_in_flight: Option<u64>,
}

/// A permission of an API key.
// Lists never have `respond`, because clients that were generated from this schema would reject them.
#[derive(ToSchema)]
#[schema(as = Right, rename_all = "lowercase")]
#[allow(dead_code, reason = "only its schema is used")]
enum ListedPermission {
    Write,
    Read,
    Admin,
}

/// All API keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KeysAnswer)]
pub struct KeysResponse {
    /// The keys, sorted by name.
    pub keys: Vec<KeyResponse>,
    /// The names of those that were created with `respond`. Their `can` has `read` in its place. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub responders: Vec<String>,
    /// Up to three hosts that have sent events to this node without a known key in the last minutes. Present only if there are any, and
    /// authentication is disabled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keyless_senders: Vec<String>,
}

/// The result of creating or removing an API key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyChange {
    /// The secret of the new key, if the node generated it. The secret cannot be retrieved later.
    #[schema(required)]
    pub secret: Option<String>,
    /// Whether authentication is now enabled, which is the case when the cluster or this node has an admin key for all apps.
    pub closed: bool,
    /// The nodes that have not confirmed the change. These nodes use the previous keys until they catch up.
    pub pending_nodes: Vec<u64>,
}

/// A request to create a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// The token's lifetime.
    #[schema(example = "1h")]
    pub expires: String,
    /// The number of nodes that can join with the token.
    #[schema(minimum = 1, maximum = 4294967295u32, example = 1)]
    pub uses: u32,
}

/// A new join token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JoinTokenAnswer)]
pub struct JoinTokenResponse {
    /// The token. It cannot be retrieved later.
    pub token: String,
    /// The token's ID in the audit log.
    pub id: String,
    /// The time at which the token expires.
    pub expires: String,
}

/// The result of revoking all join tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokensRevoked {
    /// The number of revoked tokens that were still valid.
    pub revoked: u64,
}

/// The newest records of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AuditAnswer)]
pub struct AuditResponse {
    /// The records, oldest first.
    pub records: Vec<AuditEntry>,
}

/// A request to change the cluster or to erase data, whether or not it succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntry {
    /// The time of the request.
    #[schema(example = "2026-11-22T20:15:03Z")]
    pub time: String,
    /// The caller: an API key, a node's certificate, or `anybody` if authentication is not enabled.
    #[schema(example = "key ops")]
    pub who: String,
    /// The caller's address. Behind a proxy, this is the proxy's address.
    pub from: String,
    /// The ID of the node that received the request.
    pub node: u64,
    /// The requested operation.
    #[schema(example = "remove node 3 by force")]
    pub what: String,
    /// `done`, or `refused` or `not known` followed by the HTTP status. Null while the operation is in progress, or if
    /// the node stopped or the client disconnected before it finished.
    #[schema(required)]
    pub outcome: Option<String>,
}
