//! The request and the response of `/v1/templates`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use utoipa::ToSchema;

/// A change of the route templates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TemplatesChange {
    /// The templates to add.
    #[serde(default)]
    #[schema(value_type = Vec<String>, example = json!(["/shop/{slug}/reviews"]))]
    pub add: BTreeSet<String>,
    /// The templates to remove, if they exist.
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    pub remove: BTreeSet<String>,
}

/// The route templates of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TemplatesResponse {
    /// The templates, sorted.
    pub templates: BTreeSet<String>,
    /// After a change, the nodes that have not confirmed it yet.
    pub pending_nodes: Vec<u64>,
}

impl TemplatesChange {
    /// Returns the templates after the change.
    pub fn applied_to(&self, templates: BTreeSet<String>) -> BTreeSet<String> {
        templates.difference(&self.remove).chain(&self.add).cloned().collect()
    }
}
