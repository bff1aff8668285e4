//! Who has acknowledged an incident, and which apps that acknowledgement can cover.

use crate::records::objective::fingerprint;
use hourmark_model::domain::AppId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Says that someone is working on an incident.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Acknowledgement {
    /// The user or the API key, as in the audit log.
    #[schema(example = "key on-call")]
    pub by: String,
    /// When, in UTC.
    #[schema(format = DateTime)]
    pub at: String,
    /// The apps of that key.
    #[serde(skip)]
    pub scope: KeyScope,
}

/// The fingerprints of a key's apps and prefixes, with the length of each prefix. The list holds no names, so an erasure need not change
/// it. An empty list means all apps.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyScope(pub Vec<(u32, Option<usize>)>);

impl Acknowledgement {
    /// Returns the words that follow "acknowledged", such as " by on-call". In a cluster without keys, the caller has no name.
    pub fn by_whom(&self) -> String {
        if ["", "anybody"].contains(&self.by.as_str()) { String::new() } else { format!(" by {}", self.by) }
    }
}

impl KeyScope {
    /// Reads names, and prefixes that end with `*`.
    pub fn of(patterns: &[String]) -> KeyScope {
        let hashed = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => (fingerprint(prefix), Some(prefix.len())),
            None => (fingerprint(pattern), None),
        };
        KeyScope(patterns.iter().map(hashed).collect())
    }

    /// Returns whether the key may read an app.
    pub fn has(&self, app: &AppId) -> bool {
        let name = app.as_str();
        let fits = |(hash, bytes): &(u32, Option<usize>)| {
            name.get(..bytes.unwrap_or(name.len())).map(fingerprint) == Some(*hash)
        };
        self.0.is_empty() || self.0.iter().any(fits)
    }
}
