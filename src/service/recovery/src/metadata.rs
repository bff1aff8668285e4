//! The settings, API keys, sources and incidents of a backup: how they are taken from one cluster, and installed in another.

use super::incidents::{self, Writes};
use super::messages::TIMEOUT;
use bytes::Bytes;
use cluster::{AppendError, Cluster, ClusterId};
use hourmark_auth::check_name;
use hourmark_auth::key::{self, KEYS_MAX, Key, Keys};
use hourmark_backup::cluster::{ClusterError, Metadata, Plan};
use hourmark_cluster_settings::ClusterSettings;
use hourmark_cluster_settings::stored;
use hourmark_model::format::{self, SourceDefinitions};
use tokio::time::Instant;

/// The part of a key's name that leaves room for a suffix within the limit of 64 characters.
const STEM_CHARS_MAX: usize = 48;

/// The most records in one entry of the metadata's log: about 300 KiB.
const ENTRY_RECORDS_MAX: usize = 1000;

/// Returns the metadata for a backup, from the bytes that a cluster stores. It has no warnings.
pub fn describe(
    cluster: ClusterId,
    fixed: ClusterSettings,
    settings: Bytes,
    keys: Bytes,
    sources: &[u8],
) -> Result<Metadata, format::Error> {
    Ok(Metadata {
        cluster_id: cluster.to_string(),
        written_by: env!("CARGO_PKG_VERSION").to_owned(),
        relative_accuracy: fixed.relative_accuracy,
        lateness_ms: fixed.lateness_ms,
        requires_key: key::decode(&keys)?.values().any(Key::is_unlimited_admin),
        settings,
        keys,
        sources: SourceDefinitions::decode(sources)?.without_passwords().encode(),
        warnings: Vec::new(),
    })
}

/// What a restore changes in the cluster's metadata: for each part, the revision that is replaced and the new bytes.
pub struct Changes {
    settings: Option<(u64, Bytes)>,
    keys: Option<(u64, Bytes)>,
    sources: Option<(u64, Bytes)>,
    records: (u64, Writes),
}

impl Changes {
    /// Compares a backup with the cluster. Decodes every part, because a node stops if it cannot read its metadata.
    pub fn prepare(cluster: &Cluster, plan: &Plan, incidents: &[u8]) -> Result<Changes, ClusterError> {
        let restored = &plan.metadata;
        let (revision, current) = cluster.changeable_settings();
        let mut settings = None;
        if !restored.settings.is_empty() && restored.settings != current {
            stored::decode(&restored.settings).map_err(unreadable)?;
            settings = Some((revision, restored.settings.clone()));
        }

        let (revision, current) = cluster.access().keys();
        let current = key::decode(&current).map_err(unreadable)?;
        let added = key::decode(&restored.keys).map_err(unreadable)?;
        let merged = merge_keys(current.clone(), added)?;
        let keys = (merged != current).then(|| (revision, key::encode(&merged)));

        let (revision, current) = cluster.sources();
        let current = SourceDefinitions::decode(&current).map_err(unreadable)?;
        let paused = SourceDefinitions::decode(&restored.sources).map_err(unreadable)?.restored(&plan.partitions);
        let merged = merge_sources(current.clone(), paused)?;
        let sources = (merged != current).then(|| (revision, merged.encode()));

        let (revision, current) = cluster.records();
        let records = (revision, incidents::missing(&current, incidents).map_err(unreadable)?);
        Ok(Changes { settings, keys, sources, records })
    }

    /// Stores the changes. After an error, they have to be prepared again.
    pub async fn install(self, cluster: &Cluster) -> Result<(), ClusterError> {
        let deadline = Instant::now() + TIMEOUT;
        if let Some((base, settings)) = self.settings {
            check_stored("settings", cluster.change_settings(base, settings, deadline).await)?;
        }
        if let Some((base, keys)) = self.keys {
            check_stored("API keys", cluster.access().change_keys(base, keys, deadline).await)?;
        }
        if let Some((base, sources)) = self.sources {
            check_stored("sources", cluster.change_sources(base, sources, deadline).await)?;
        }
        let (base, writes) = self.records;
        install_records(cluster, base, &writes).await
    }
}

/// Writes the records in order, in as many entries as they need.
async fn install_records(
    cluster: &Cluster,
    mut base: u64,
    mut writes: &[(String, Option<Bytes>)],
) -> Result<(), ClusterError> {
    let mut records_max = ENTRY_RECORDS_MAX;
    while !writes.is_empty() {
        let (entry, rest) = writes.split_at(records_max.min(writes.len()));
        match cluster.change_records(base, entry.to_vec(), Instant::now() + TIMEOUT).await {
            Err(AppendError::TooLarge) if entry.len() > 1 => records_max = entry.len() / 2,
            changed => {
                base = check_stored("incidents", changed)?;
                writes = rest;
            }
        }
    }
    Ok(())
}

/// Adds the restored keys whose secrets are new. If a name is taken, the restored key gets another one.
fn merge_keys(mut keys: Keys, restored: Keys) -> Result<Keys, ClusterError> {
    for (name, key) in restored {
        check_name(&name)
            .map_err(|why| ClusterError::Rejected(format!("the backup has an invalid key name: {why}")))?;
        if keys.values().any(|known| known.hash == key.hash) {
            continue;
        }
        if keys.len() >= KEYS_MAX {
            return Err(ClusterError::Rejected(format!(
                "the cluster and the backup together have more than {KEYS_MAX} API keys; remove the cluster's keys, \
                 and use the setting `admin_key` for the restore"
            )));
        }
        let stem: String = name.chars().take(STEM_CHARS_MAX).collect();
        let numbered = (2..=KEYS_MAX).map(|number| format!("{stem}-restored-{number}"));
        let mut names = [name, format!("{stem}-restored")].into_iter().chain(numbered);
        let free = names.find(|name| !keys.contains_key(name)).expect("there are more names than keys");
        keys.insert(free, key);
    }
    Ok(keys)
}

/// Keeps the sources that an earlier attempt has installed, because they may have their passwords by now.
fn merge_sources(
    current: SourceDefinitions,
    mut restored: SourceDefinitions,
) -> Result<SourceDefinitions, ClusterError> {
    // Any other source could read events that the backup has already.
    if let Some((name, _)) = current.ids().find(|own| restored.ids().all(|known| known != *own)) {
        return Err(ClusterError::Rejected(format!(
            "the cluster has source {name}, which is not from this backup; remove it, and add it after the restore"
        )));
    }
    restored.kafka.extend(current.kafka);
    restored.prometheus.extend(current.prometheus);
    Ok(restored)
}

fn check_stored(what: &str, changed: Result<Option<u64>, AppendError>) -> Result<u64, ClusterError> {
    match changed {
        Ok(Some(revision)) => Ok(revision),
        Ok(None) => Err(ClusterError::Unavailable(format!("another request has changed the {what}"))),
        Err(error @ AppendError::TooLarge) => {
            Err(ClusterError::Rejected(format!("cannot restore the {what}: {error}")))
        }
        Err(error) => Err(ClusterError::Unavailable(format!("cannot restore the {what}: {error}"))),
    }
}

fn unreadable(error: format::Error) -> ClusterError {
    ClusterError::Rejected(format!("cannot read the backup's metadata: {error}; if a newer version wrote it, upgrade"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::SecretHash;
    use hourmark_auth::Scope;
    use hourmark_auth::quota::Quota;

    fn keys<'a>(secrets: impl IntoIterator<Item = (&'a str, &'a str)>) -> Keys {
        let key = |secret: &str| Key {
            hash: SecretHash::of(secret.as_bytes()),
            permissions: [].into(),
            apps: Scope::all(),
            created_ms: 0,
            expires_ms: None,
            quota: Quota::default(),
        };
        secrets.into_iter().map(|(name, secret)| (name.to_owned(), key(secret))).collect()
    }

    #[test]
    fn every_secret_stays_valid_and_a_repeated_restore_adds_no_key() {
        let restored = keys([("ops", "old"), ("ops-restored", "older"), ("shared", "same")]);
        let merged = merge_keys(keys([("ops", "new"), ("mine", "same")]), restored.clone()).unwrap();
        let expected = [("ops", "new"), ("mine", "same"), ("ops-restored", "old"), ("ops-restored-restored", "older")];
        assert_eq!(merged, keys(expected));
        assert_eq!(merge_keys(merged.clone(), restored), Ok(merged));
    }

    #[test]
    fn restored_keys_stay_within_the_limits() {
        let long = "k".repeat(64);
        let merged = merge_keys(keys([(long.as_str(), "new")]), keys([(long.as_str(), "old")])).unwrap();
        assert_eq!(merged.keys().filter(|name| check_name(name).is_ok()).count(), 2);

        let names: Vec<String> = (0..KEYS_MAX).map(|number| number.to_string()).collect();
        let full = keys(names.iter().map(|name| (name.as_str(), name.as_str())));
        assert!(matches!(merge_keys(full, keys([("ops", "old")])), Err(ClusterError::Rejected(_))));
    }
}
