//! Finds the periods of a cluster's last backup that the next one can share, so that the cluster need not read them again.
//!
//! Their chunks are read and checked first. A period with a damaged or missing chunk is exported again, which repairs the chunk.

use crate::buffers::Place;
use crate::catalog::{list, read_manifest};
use crate::chunk::ChunkReference;
use crate::error::Error;
use crate::inventory::{AppNumbers, Contents, Inventory};
use crate::manifest::Manifest;
use crate::run::{Context, Progress, Stage, TRANSFERS_MAX};
use crate::verify::check_chunk;
use cluster_base::PartitionId;
use futures::future::join_all;
use hourmark_model::format::Period;
use hourmark_model::segment::{Checksum, PeriodSummary};
use std::collections::BTreeMap;

/// A target can have the backups of several clusters, so this many of the newest manifests are searched.
const MANIFESTS_MAX: usize = 8;

/// The intact periods of a backup.
#[derive(Default)]
pub struct EarlierBackup {
    chunks: Vec<ChunkReference>,
    inventory: Inventory,
    /// The summary of each period, and the positions of its chunks.
    periods: BTreeMap<(PartitionId, Period), (PeriodSummary, Vec<usize>)>,
    /// If the cluster has no backup in the target, the cluster that has written the newest one.
    pub other_cluster: Option<String>,
}

impl EarlierBackup {
    /// Reads and checks the newest backup of a cluster. Without one, the result has no periods.
    pub async fn find(context: &Context, cluster_id: &str) -> Result<EarlierBackup, Error> {
        let mut other_cluster = None;
        for name in list(context).await?.iter().take(MANIFESTS_MAX) {
            match read_manifest(context, name).await {
                Ok((manifest, _)) if manifest.metadata.cluster_id == cluster_id => {
                    return EarlierBackup::of(manifest).without_damage(context).await;
                }
                Ok((manifest, _)) => _ = other_cluster.get_or_insert(manifest.metadata.cluster_id),
                Err(Error::Damaged { .. } | Error::Newer(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(EarlierBackup { other_cluster, ..EarlierBackup::default() })
    }

    /// Returns what it has of a partition.
    pub fn summaries(&self, partition: PartitionId) -> Vec<PeriodSummary> {
        self.periods.iter().filter(|(key, _)| key.0 == partition).map(|(_, (summary, _))| *summary).collect()
    }

    /// Returns the chunks of the periods that still have these checksums.
    pub fn unchanged(
        &self,
        partition: PartitionId,
        checksums: &BTreeMap<Period, Checksum>,
        apps: &mut AppNumbers,
    ) -> Vec<(Place, ChunkReference, Contents)> {
        let mut shared = Vec::new();
        for (&period, checksum) in checksums {
            let same = self.periods.get(&(partition, period)).filter(|(summary, _)| summary.checksum == *checksum);
            for (&position, index) in same.into_iter().flat_map(|(_, positions)| positions).zip(0..) {
                let contents = apps.renumber(&self.inventory, &self.inventory.chunks[position]);
                shared.push((Place { period: Some(period), index }, self.chunks[position], contents));
            }
        }
        shared
    }

    fn of(Manifest { chunks, inventory, .. }: Manifest) -> EarlierBackup {
        let mut periods = BTreeMap::new();
        for (position, contents) in inventory.chunks.iter().enumerate().take(chunks.len()) {
            if let Some((partition, own)) = contents.source {
                let empty = (PeriodSummary { rollups: 0, ..own }, Vec::new());
                let (summary, positions) = periods.entry((partition, own.period)).or_insert(empty);
                summary.rollups += own.rollups;
                positions.push(position);
            }
        }
        EarlierBackup { chunks, inventory, periods, other_cluster: None }
    }

    async fn without_damage(mut self, context: &Context) -> Result<EarlierBackup, Error> {
        let mut chunks = Vec::new();
        for (key, (_, positions)) in &self.periods {
            chunks.extend(positions.iter().map(|position| (*key, self.chunks[*position])));
        }
        let bytes_total = Some(chunks.iter().map(|(_, chunk)| chunk.bytes as u64).sum());
        let mut bytes = 0;
        for batch in chunks.chunks(TRANSFERS_MAX) {
            let checks: Vec<_> = batch.iter().map(|(_, chunk)| check_chunk(context, *chunk)).collect();
            for (checked, (key, chunk)) in join_all(checks).await.into_iter().zip(batch) {
                match checked {
                    Err(Error::Damaged { .. }) => _ = self.periods.remove(key),
                    other => other?,
                }
                bytes += chunk.bytes as u64;
            }
            (context.report)(Progress { stage: Stage::Verifying, bytes, bytes_total });
        }
        Ok(self)
    }
}
