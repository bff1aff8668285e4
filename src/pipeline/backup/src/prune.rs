//! Deletes old backups, and the chunks that no backup needs.
//!
//! Manifests are deleted before chunks, so an interruption leaves only complete backups. Nothing is deleted before the newest
//! backup has been read back from the target, so a good backup is never replaced by a damaged one.

use crate::error::Error;
use crate::hash::Sha256;
use crate::lock::{Lock, Purpose};
use crate::manifest::Manifest;
use crate::name;
use crate::run::{Context, TRANSFERS_MAX};
use crate::target::CHUNKS;
use crate::verify::check_chunk;
use futures::future::BoxFuture;
use futures::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

/// What [`prune`] has deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of manifests.
    pub backups_deleted: u64,
    /// The number of chunks.
    pub chunks_deleted: u64,
    /// Why no chunk could be deleted safely, as a sentence for the user.
    pub warning: Option<String>,
}

/// Keeps the newest `keep` backups of a cluster, and all backups of other clusters.
///
/// It also keeps the backup that was written last, which is not the newest if two backups have overlapped. `checked`: the chunks that
/// the caller has just found intact, which are not read again. [`Error::Damaged`] if the newest backup is damaged.
pub fn prune<'a>(
    context: &'a Context,
    cluster_id: &'a str,
    keep: NonZeroUsize,
    checked: &'a BTreeSet<Sha256>,
) -> BoxFuture<'a, Result<Pruned, Error>> {
    Box::pin(async move {
        let lock = Lock::new(context, Purpose::Prune);
        lock.hold(delete_unneeded(context, &lock, cluster_id, keep, checked)).await
    })
}

async fn delete_unneeded(
    context: &Context,
    lock: &Lock<'_>,
    cluster_id: &str,
    keep: NonZeroUsize,
    checked: &BTreeSet<Sha256>,
) -> Result<Pruned, Error> {
    // The locks come first: a backup whose lock is gone has written its manifest.
    let others = lock.others().await?;
    let survey = survey(context, cluster_id, keep).await?;
    if let Some(newest) = survey.newest.as_ref().filter(|_| !survey.old.is_empty()) {
        check_chunks(context, newest, checked).await?;
    }
    let backups_deleted = delete_all(lock, &survey.old).await?;
    let running = others.iter().find(|other| other.is_held_for(Purpose::Backup)).map(|other| {
        format!(
            "no chunks were deleted, because another backup is running or was interrupted in the last ten minutes ({}); a \
             later backup with --keep deletes them",
            other.path
        )
    });
    let warning = survey.unreadable.or(running);
    let mut unused = Vec::new();
    if warning.is_none() {
        for file in context.list(CHUNKS).await? {
            if Sha256::parse(&file.name).is_some_and(|hash| !survey.needed.contains(&hash)) {
                unused.push(format!("{CHUNKS}/{}", file.name));
            }
        }
    }
    let chunks_deleted = delete_all(lock, &unused).await?;
    let stale: Vec<String> = others.into_iter().filter(|other| other.is_stale).map(|other| other.path).collect();
    delete_all(lock, &stale).await?;
    Ok(Pruned { backups_deleted, chunks_deleted, warning })
}

async fn check_chunks(context: &Context, manifest: &Manifest, checked: &BTreeSet<Sha256>) -> Result<(), Error> {
    let unchecked: Vec<_> = manifest.chunks.iter().filter(|chunk| !checked.contains(&chunk.sha256)).collect();
    for batch in unchecked.chunks(TRANSFERS_MAX) {
        let checks: Vec<_> = batch.iter().map(|chunk| check_chunk(context, **chunk)).collect();
        try_join_all(checks).await?;
    }
    Ok(())
}

/// What the manifests say.
#[derive(Default)]
struct Survey {
    /// The cluster's newest readable manifest.
    newest: Option<Manifest>,
    /// The paths of the manifests to delete.
    old: Vec<String>,
    /// The chunks of the other manifests.
    needed: BTreeSet<Sha256>,
    /// A warning, if the chunks of some manifest are unknown.
    unreadable: Option<String>,
}

async fn survey(context: &Context, cluster_id: &str, keep: NonZeroUsize) -> Result<Survey, Error> {
    let backups = name::list_backups(context).await?;
    let written_last = backups.iter().map(|backup| (backup.modified_ms, &backup.name)).max();
    let written_last = written_last.map(|(_, name)| name.clone()).unwrap_or_default();
    let mut survey = Survey::default();
    let mut own_backups = 0;
    for backup in backups {
        let path = name::manifest_path(&backup.name);
        // Another process may be pruning too.
        let Some(file) = context.get(&path).await? else { continue };
        let Ok((manifest, _)) = Manifest::decode(&path, &file) else {
            survey.unreadable = Some(format!(
                "no chunks were deleted, because {path} is damaged or from a newer version of Hourmark; delete the file, \
                 or upgrade Hourmark"
            ));
            continue;
        };
        let is_own = manifest.metadata.cluster_id == cluster_id;
        own_backups += usize::from(is_own);
        if is_own && own_backups > keep.get() && backup.name != written_last {
            survey.old.push(path);
        } else {
            survey.needed.extend(manifest.chunks.iter().map(|chunk| chunk.sha256));
        }
        if is_own {
            survey.newest.get_or_insert(manifest);
        }
    }
    Ok(survey)
}

/// Returns the number of files. A failure cancels no other deletion, because that could take effect after the lock is removed.
async fn delete_all(lock: &Lock<'_>, paths: &[String]) -> Result<u64, Error> {
    for batch in paths.chunks(TRANSFERS_MAX) {
        let deletions: Vec<_> = batch.iter().map(|path| lock.delete(path)).collect();
        join_all(deletions).await.into_iter().collect::<Result<(), Error>>()?;
    }
    Ok(paths.len() as u64)
}
