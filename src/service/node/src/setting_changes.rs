//! Changes some of the cluster's settings, without undoing a concurrent change of others.

use super::commands::{APPEND_TIMEOUT, REPLICAS_TIMEOUT, not_appended};
use super::retained;
use async_trait::async_trait;
use cluster::Cluster;
use hourmark_cluster_settings::{CurrentSettings, Edit, Revision, Settings, stored};
use hourmark_model::domain::{EventTime, Expiry};
use hourmark_model::format::RetentionMark;
use hourmark_query::Conditions as _;
use hourmark_routes::admin::{CommandError, SettingsStore};
use hourmark_server::http::Problem;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause in which this node learns of newer settings.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// Applies an edit. Returns the new settings, and the nodes that have not confirmed them after a short wait.
pub async fn change(
    cluster: &Cluster,
    current: &CurrentSettings,
    edit: impl Fn(Settings) -> Result<Settings, Problem>,
) -> Result<(Settings, Vec<u64>), Problem> {
    let changed = compare_and_set(cluster, current, None, edit).await?;
    let pending = cluster.pending_for_settings(changed.revision, Instant::now() + REPLICAS_TIMEOUT).await;
    Ok((changed.after, pending.iter().map(|id| id.0).collect()))
}

/// The settings of `/v1/settings`.
pub struct StoredSettings {
    pub cluster: Cluster,
    pub current: CurrentSettings,
}

#[async_trait]
impl SettingsStore for StoredSettings {
    fn current(&self) -> Revision {
        let Revision { expiry, settings } = self.current.get().unwrap_or_default();
        // A dry run must also count what expires only once the clock is confirmed.
        self.view(expiry.revision, &settings, self.current.now())
    }

    async fn change(&self, edit: &Edit<'_>, base: Option<u64>) -> Result<Revision, CommandError> {
        let apply = |settings| Ok::<_, CommandError>(edit.applied_to(settings));
        let Changed { revision, before, after } = compare_and_set(&self.cluster, &self.current, base, apply).await?;

        // Partitions follow the marks in their logs, so that all replicas begin and stop to retain events at the same offset.
        if before.events.retains_events() || after.events.retains_events() {
            let mark = RetentionMark::switch(revision, after.events.retains_events(), self.current.now().0);
            retained::mark_all(&self.cluster, mark).await.map_err(not_appended)?;
        }
        Ok(self.view(revision, &after, self.current.expiry_time()))
    }
}

impl StoredSettings {
    /// Returns a revision with the cluster's defaults filled in.
    fn view(&self, revision: u64, settings: &Settings, now: EventTime) -> Revision {
        let expiry = Expiry { revision, retention: settings.retention.clone(), now: now.hour() };
        let settings = Settings {
            events: self.current.with_defaults(settings.events),
            severity_by_harm: Some(self.current.severity_by_harm(settings)),
            ..settings.clone()
        };
        Revision { expiry: Arc::new(expiry), settings: Arc::new(settings) }
    }
}

/// A change that the cluster has committed.
struct Changed {
    revision: u64,
    before: Arc<Settings>,
    after: Settings,
}

/// Replaces the revision `base` by its edited version. Without a `base`, edits whichever revision is the newest.
async fn compare_and_set<E: From<CommandError>>(
    cluster: &Cluster,
    current: &CurrentSettings,
    base: Option<u64>,
    edit: impl Fn(Settings) -> Result<Settings, E>,
) -> Result<Changed, E> {
    let deadline = Instant::now() + APPEND_TIMEOUT;
    while Instant::now() < deadline {
        let Revision { expiry, settings: before } = current.get().unwrap_or_default();
        // What the edit leaves alone keeps its value from the revision that is replaced, so this node has to know that revision.
        if base <= Some(expiry.revision) {
            let after = edit(Settings::clone(&before))?;
            let replaced = base.unwrap_or(expiry.revision);
            let encoded = stored::encode(&after);
            let changed = cluster.change_settings(replaced, encoded, deadline).await;
            match changed.map_err(not_appended)? {
                Some(revision) => return Ok(Changed { revision, before, after }),
                None if base.is_some() => break,
                None => {}
            }
        }
        sleep(CONFLICT_PAUSE).await;
    }
    Err(CommandError::Conflict.into())
}
