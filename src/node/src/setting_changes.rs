//! Changes some of the cluster's settings, without undoing a concurrent change of others.

use super::commands::{APPEND_TIMEOUT, CONFLICT_PAUSE, REPLICAS_TIMEOUT, not_appended};
use cluster::Cluster;
use hourmark_server::admin::CommandError;
use hourmark_server::http::Problem;
use hourmark_settings::current_settings::{self, CurrentSettings, Revision, Settings};
use hourmark_settings::feature_level;
use tokio::time::{Instant, sleep};

/// Applies an edit that needs a feature level. Returns the new settings, and the nodes that have not confirmed them after a short wait.
pub async fn change(
    cluster: &Cluster,
    current: &CurrentSettings,
    level: u16,
    edit: impl Fn(Settings) -> Result<Settings, Problem>,
) -> Result<(Settings, Vec<u64>), Problem> {
    feature_level::check(cluster, level)?;
    let deadline = Instant::now() + APPEND_TIMEOUT;
    while Instant::now() < deadline {
        let Revision { expiry, settings } = current.get().unwrap_or_default();
        let edited = edit(Settings::clone(&settings))?;
        let changed = cluster.change_settings(expiry.revision, current_settings::encode(&edited), deadline).await;
        if let Some(revision) = changed.map_err(not_appended)? {
            let pending = cluster.pending_for_settings(revision, Instant::now() + REPLICAS_TIMEOUT).await;
            return Ok((edited, pending.iter().map(|id| id.0).collect()));
        }
        sleep(CONFLICT_PAUSE).await;
    }
    Err(CommandError::Conflict.into())
}
