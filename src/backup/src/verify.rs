//! Chooses a backup, and checks all its files. Writes nothing, so the target may be read-only.

use crate::chunk::ChunkReference;
use crate::error::Error;
use crate::manifest::Manifest;
use crate::name;
use crate::run::{Context, Progress, Stage, TRANSFERS_MAX};
use bytes::Bytes;
use futures::future::try_join_all;
use hourmark_model::format::{Record, RecordTotals, RestoreId};
use hourmark_model::segment;
use std::collections::BTreeMap;

/// The most backups that an error lists.
const LISTED_MAX: usize = 10;

/// Checks that a backup is complete and undamaged, and returns its manifest and the ID under which it is restored.
///
/// Without a name, it checks the newest backup. If that one is damaged, using an older one is the user's decision.
pub async fn verify(context: &Context, name: Option<&str>) -> Result<(Manifest, RestoreId), Error> {
    let path = name::manifest_path(&choose(context, name).await?);
    let (manifest, id) = Manifest::decode(&path, &require(context, &path).await?)?;
    let damaged = |problem: &str| Error::Damaged { path: path.clone(), problem: problem.to_owned() };
    let is_ascending =
        manifest.partitions.iter().enumerate().all(|(index, head)| usize::from(head.partition.0) == index);
    if manifest.partitions.is_empty() || !is_ascending {
        return Err(damaged("does not list all partitions"));
    }
    if count(context, &manifest).await? != manifest.totals {
        return Err(damaged("has other totals than its chunks"));
    }
    Ok((manifest, id))
}

/// Reads a file of a backup.
pub async fn require(context: &Context, path: &str) -> Result<Bytes, Error> {
    context.get(path).await?.ok_or_else(|| Error::Damaged { path: path.to_owned(), problem: "is missing".to_owned() })
}

/// Reads a chunk's file, and compares it with its hash.
pub async fn check_chunk(context: &Context, chunk: ChunkReference) -> Result<(), Error> {
    let file = require(context, &chunk.path()).await?;
    context.tasks.blocking(move || chunk.content(&file).map(drop)).await
}

/// Returns the name of the wanted backup if it exists, or that of the newest one.
pub async fn choose(context: &Context, wanted: Option<&str>) -> Result<String, Error> {
    let names: Vec<String> = name::list_backups(context).await?.into_iter().map(|backup| backup.name).collect();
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

/// Decodes all chunks and their rollups.
async fn count(context: &Context, manifest: &Manifest) -> Result<RecordTotals, Error> {
    let mut progress = Progress { stage: Stage::Verifying, bytes: 0, bytes_total: Some(manifest.bytes()) };
    let mut totals = RecordTotals::default();
    for batch in manifest.chunks.chunks(TRANSFERS_MAX) {
        let counts: Vec<_> = batch.iter().map(|chunk| count_chunk(context, *chunk)).collect();
        for counted in try_join_all(counts).await? {
            totals += counted;
        }
        progress.advance(batch);
        (context.report)(progress);
    }
    Ok(totals)
}

async fn count_chunk(context: &Context, chunk: ChunkReference) -> Result<RecordTotals, Error> {
    let file = require(context, &chunk.path()).await?;
    context.tasks.blocking(move || totals_of(chunk, &file)).await
}

fn totals_of(chunk: ChunkReference, file: &[u8]) -> Result<RecordTotals, Error> {
    let mut totals = RecordTotals::default();
    for record in chunk.decode(file)? {
        if let Record::Rollups(record) = record {
            let damaged = |error| Error::Damaged { path: chunk.path(), problem: format!("cannot be read: {error}") };
            totals += segment::record_totals(&record).map_err(damaged)?;
        }
    }
    Ok(totals)
}
