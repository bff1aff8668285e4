//! Lists the backups of a target, chooses one, and reads its files.

use crate::chunk::ChunkReference;
use crate::error::Error;
use crate::manifest::Manifest;
use crate::name;
use crate::run::{Context, TRANSFERS_MAX};
use crate::target::Archived;
use bytes::Bytes;
use futures::future::try_join_all;
use hourmark_model::format::{Record, RestoreId};
use std::collections::BTreeMap;

/// The most backups that an error lists.
const LISTED_MAX: usize = 10;

/// Returns the names of all backups, newest first.
pub async fn list(context: &Context) -> Result<Vec<String>, Error> {
    Ok(name::list_backups(context).await?.into_iter().map(|backup| backup.name).collect())
}

/// Returns the manifest of a listed backup, and the ID under which it is restored.
pub async fn read_manifest(context: &Context, name: &str) -> Result<(Manifest, RestoreId), Error> {
    let path = name::manifest_path(name);
    Manifest::decode(&path, &require(context, &path).await?)
}

/// Reads and checks a chunk.
pub async fn read_records(context: &Context, chunk: ChunkReference) -> Result<Vec<Record>, Error> {
    let file = require(context, &chunk.path()).await?;
    context.tasks.blocking(move || chunk.decode(&file)).await
}

/// Reads a file of a backup.
pub async fn require(context: &Context, path: &str) -> Result<Bytes, Error> {
    let problem = match context.get(path).await {
        Ok(Some(content)) => return Ok(content),
        Ok(None) => "is missing",
        // As a damaged file, it is written again by the next backup that needs it.
        Err(Error::Target { source, .. }) if source.get_ref().is_some_and(|cause| cause.is::<Archived>()) => {
            "is in an archive storage class; restore it in the bucket, and remove the lifecycle rule"
        }
        Err(error) => return Err(error),
    };
    Err(Error::Damaged { path: path.to_owned(), problem: problem.to_owned() })
}

/// Returns the name of the wanted backup if it exists, or that of the newest one.
pub async fn choose(context: &Context, wanted: Option<&str>) -> Result<String, Error> {
    let names: Vec<String> = list(context).await?;
    let Some(newest) = names.first() else {
        return Err(Error::NotFound(
            "the target has no backup; check its path, or write a backup with `hourmark backup`".to_owned(),
        ));
    };
    match wanted {
        Some(wanted) if names.iter().any(|name| name == wanted) => Ok(wanted.to_owned()),
        Some(wanted) => {
            let listed = names[..names.len().min(LISTED_MAX)].join("\n  ");
            Err(Error::NotFound(format!(
                "the target has no backup named {wanted:?}; its newest backups are:\n  {listed}"
            )))
        }
        None => check_one_cluster(context, &names).await.map(|()| newest.clone()),
    }
}

/// `names`: newest first.
async fn check_one_cluster(context: &Context, names: &[String]) -> Result<(), Error> {
    let mut newest_by_cluster = BTreeMap::new();
    for batch in names.chunks(TRANSFERS_MAX) {
        let reads: Vec<_> = batch.iter().map(|name| cluster_of(context, name)).collect();
        let clusters = try_join_all(reads).await?;
        for (cluster, name) in clusters.into_iter().zip(batch) {
            if let Some(cluster) = cluster {
                newest_by_cluster.entry(cluster).or_insert(name);
            }
        }
    }
    if newest_by_cluster.len() <= 1 {
        return Ok(());
    }
    let mut lines: Vec<_> =
        newest_by_cluster.iter().map(|(cluster, name)| format!("{name}  cluster {cluster}")).collect();
    lines.sort();
    Err(Error::Ambiguous(format!(
        "the target has backups of several clusters; choose one with --backup NAME. The newest backup of each cluster:\n  {}",
        lines.join("\n  ")
    )))
}

/// Returns `None` if the manifest is unreadable or was just pruned, which matters only if that backup is chosen.
async fn cluster_of(context: &Context, name: &str) -> Result<Option<String>, Error> {
    let path = name::manifest_path(name);
    let decoded = context.get(&path).await?.and_then(|file| Manifest::decode(&path, &file).ok());
    Ok(decoded.map(|(manifest, _)| manifest.metadata.cluster_id))
}
