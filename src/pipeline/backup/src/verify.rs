//! Checks all files of a backup. Writes nothing, so the target may be read-only.

use crate::catalog::{choose, read_manifest, require};
use crate::chunk::ChunkReference;
use crate::error::Error;
use crate::inventory::Inventory;
use crate::manifest::Manifest;
use crate::run::{Context, Progress, Stage, TRANSFERS_MAX};
use crate::{name, orphans};
use futures::future::BoxFuture;
use futures::future::join_all;
use hourmark_model::domain::Expiry;
use hourmark_model::format::{self, Period, Record, RecordTotals, RestoreId, RollupsRecord};
use hourmark_model::segment;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What can be restored of a backup.
#[derive(Debug)]
pub struct Inspection {
    /// The manifest without the damaged chunks. Its totals also leave out the orphans.
    pub intact: Manifest,
    /// The numbers of the records that are skipped as [orphans].
    pub(crate) orphans: BTreeSet<u64>,
    /// The ID under which `intact` is restored. It depends on the damage, because skipped chunks change the numbers of records.
    pub id: RestoreId,
    /// The path of each damaged chunk, and words that continue it with the problem and the contents.
    pub damage: Vec<(String, String)>,
    /// The events in the hours that are damaged.
    pub events_missing: u64,
    /// The intact events that have expired.
    pub events_expired: u64,
}

impl Inspection {
    /// Fails with a list of all damage, if there is any.
    pub fn require_whole(&self) -> Result<(), Error> {
        let Some(((path, problem), others)) = self.damage.split_first() else { return Ok(()) };
        let problem = others.iter().fold(problem.clone(), |text, (path, problem)| text + "\n" + path + " " + problem);
        Err(Error::Damaged { path: path.clone(), problem })
    }
}

/// Checks that a backup is complete and undamaged.
///
/// Without a name, it checks the newest backup. If that one is damaged, using an older one is the user's decision.
pub async fn verify(context: &Context, name: Option<&str>) -> Result<Inspection, Error> {
    let (manifest, id) = read_manifest(context, &choose(context, name).await?).await?;
    let inspection = inspect(context, &manifest, id, Expiry::default()).await?;
    inspection.require_whole()?;
    Ok(inspection)
}

/// Decodes all chunks of a backup. Only damage to the manifest is an error.
pub fn inspect<'a>(
    context: &'a Context,
    manifest: &'a Manifest,
    id: RestoreId,
    expiry: Expiry,
) -> BoxFuture<'a, Result<Inspection, Error>> {
    Box::pin(async move {
        let path = name::manifest_path(&manifest.name);
        let damaged = |problem: &str| Error::Damaged { path: path.clone(), problem: problem.to_owned() };
        let is_ascending =
            manifest.partitions.iter().enumerate().all(|(index, head)| usize::from(head.partition.0) == index);
        if manifest.partitions.is_empty() || !is_ascending {
            return Err(damaged("does not list all partitions"));
        }
        let intact = Manifest {
            chunks: Vec::new(),
            totals: RecordTotals::default(),
            inventory: Inventory::default(),
            ..manifest.clone()
        };
        let mut found = Inspection {
            intact,
            orphans: BTreeSet::new(),
            id,
            damage: Vec::new(),
            events_missing: 0,
            events_expired: 0,
        };
        let mut progress = Progress { stage: Stage::Verifying, bytes: 0, bytes_total: Some(manifest.bytes()) };
        let expiry = Arc::new(expiry);
        let mut periods = Vec::new();
        for batch in manifest.chunks.chunks(TRANSFERS_MAX) {
            let counts: Vec<_> = batch.iter().map(|chunk| count_chunk(context, *chunk, expiry.clone())).collect();
            for (counted, chunk) in join_all(counts).await.into_iter().zip(batch) {
                match counted {
                    Ok(Counted { period, totals, expired }) => {
                        periods.push(period);
                        found.intact.chunks.push(*chunk);
                        found.intact.totals += totals;
                        found.events_expired = found.events_expired.saturating_add(expired.events);
                    }
                    Err(Error::Damaged { path, problem }) => {
                        let contents = manifest.inventory.describe(found.intact.chunks.len() + found.damage.len());
                        found.damage.push((path, format!("{problem}; it had {contents}")));
                    }
                    Err(error) => return Err(error),
                }
            }
            progress.advance(batch);
            (context.report)(progress);
        }
        if !found.damage.is_empty() {
            found.id = Manifest::decode(&path, &found.intact.encode())?.1;
            found.events_missing = manifest.totals.events.saturating_sub(found.intact.totals.events);
        } else if found.intact.totals != manifest.totals {
            return Err(damaged("has other totals than its chunks"));
        } else {
            found.intact.inventory = manifest.inventory.clone();
        }
        if found.events_missing > 0 {
            let orphans = orphans::find(context, &found.intact.chunks, &periods).await?;
            found.intact.totals.rollups -= orphans.rollups;
            found.orphans = orphans.numbers;
        }
        Ok(found)
    })
}

/// Reads a chunk's file, and compares it with its hash.
pub async fn check_chunk(context: &Context, chunk: ChunkReference) -> Result<(), Error> {
    let file = require(context, &chunk.path()).await?;
    context.tasks.blocking(move || chunk.content(&file).map(drop)).await
}

/// What an intact chunk has.
#[derive(Default)]
struct Counted {
    /// `None` for remembered requests.
    period: Option<Period>,
    totals: RecordTotals,
    expired: RecordTotals,
}

async fn count_chunk(context: &Context, chunk: ChunkReference, expiry: Arc<Expiry>) -> Result<Counted, Error> {
    let file = require(context, &chunk.path()).await?;
    let count = move || {
        let damaged = |error| chunk.unreadable(&error);
        let mut counted = Counted::default();
        for record in chunk.decode(&file)? {
            if let Record::Rollups(record) = record {
                counted.period = Some(record.period);
                counted.totals += segment::record_totals(&record).map_err(damaged)?;
                counted.expired += expired_hours(&record, &expiry).map_err(damaged)?;
            }
        }
        Ok(counted)
    };
    context.tasks.blocking(count).await
}

fn expired_hours(record: &RollupsRecord, expiry: &Expiry) -> Result<RecordTotals, format::Error> {
    let horizon = expiry.horizon(record.app.as_str().as_bytes());
    if !matches!(record.period, Period::Hours(first) if first < horizon) {
        return Ok(RecordTotals::default());
    }
    let mut hours = record.decode()?;
    hours.retain(|(hour, _)| *hour < horizon);
    Ok(RecordTotals::of(record.period, &hours))
}
