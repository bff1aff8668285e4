//! What the routes of `/v1/settings` need from the rest of the node.

use async_trait::async_trait;
use hourmark_admin_api::CommandError;
use hourmark_cluster_settings::{Edit, Revision};

/// Reads and changes the cluster's settings. `src/service/node` implements it. Results have the cluster's defaults filled in.
#[async_trait]
pub trait SettingsStore: Send + Sync + 'static {
    /// Returns the settings as far as this node knows them.
    fn current(&self) -> Revision;

    /// Changes the settings, and returns the result. `base`: only if they have this revision now.
    async fn change(&self, edit: &Edit<'_>, base: Option<u64>) -> Result<Revision, CommandError>;
}
