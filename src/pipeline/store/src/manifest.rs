//! A second copy of the metadata that a partition's segments need: which files are in use, and which offset of the log they reach.
//!
//! Only a [reconstruction](crate::reconstruction) reads the manifest, after the row store was damaged. The files alone do not show which of
//! them are in use, because the inputs of a merge exist beside its result for a while. Nothing else depends on a manifest, so it is not
//! synced, and may be missing.
//!
//! The file `rollups.manifest-PARTITION` is a sealed layout (version 1, CRC32C) of a [`Manifest`] in postcard. All calls block.

use crate::error::{Error, damaged};
use crate::rows::keys::{self, Generation, RowKind};
use crate::rows::paging::for_each;
use crate::rows::{RowStore, prefix_end};
use crate::segments::publish::Row;
use crate::state::Shared;
use crate::state::summary::StateSummary;
use cluster_base::PartitionId;
use cluster_base::environment::{Access, Disk};
use hourmark_model::format::codec;
use hourmark_model::segment::Bucket;
use serde::{Deserialize, Serialize};
use std::io::{self, IoSlice};
use std::path::PathBuf;

const VERSION: u8 = 1;

/// The segments of a partition after a flush.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    pub generation: Generation,
    /// The encoded [`StateSummary`].
    pub summary: Vec<u8>,
    pub buckets: Vec<ListedBucket>,
}

/// The row of a bucket, without its pages.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedBucket {
    pub bucket: Bucket,
    /// The number of each file, and the offsets of its tombstones.
    pub files: Vec<(u64, Vec<u64>)>,
    /// The hash of the row, if it has pages.
    pub row_hash: Option<u64>,
}

impl Manifest {
    /// Reads the list of segments from the rows.
    pub fn of(
        rows: &dyn RowStore,
        id: PartitionId,
        generation: Generation,
        summary: Vec<u8>,
    ) -> Result<Manifest, Error> {
        let prefix = keys::key(id, generation, &[RowKind::Segments as u8]);
        let mut buckets = Vec::new();
        for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
            let (bucket, _) = Bucket::split(&key[prefix.len()..]).ok_or_else(|| damaged(id, &key, "key"))?;
            let Row { files, pages } = Row::decode(&value).map_err(|error| damaged(id, &key, error))?;
            let row_hash = (!pages.is_empty()).then(|| xxhash_rust::xxh3::xxh3_64(&value));
            buckets.push(ListedBucket { bucket, files, row_hash });
            Ok(())
        })?;
        Ok(Manifest { generation, summary, buckets })
    }
}

/// Replaces the manifest with a new manifest for the rows that were just flushed.
pub fn write(shared: &Shared, generation: Generation, summary: &StateSummary) {
    let disk = &*shared.environment.disk;
    let replace = || -> Result<(), Error> {
        let bytes = codec::seal_value(VERSION, &Manifest::of(&*shared.rows, shared.id, generation, summary.encode())?);
        remove(disk, shared.id)?;
        Ok(disk.create(&path(shared.id), Access::Cached)?.write_at(&mut [IoSlice::new(&bytes)], 0)?)
    };
    if let Err(error) = replace() {
        tracing::warn!(partition = shared.id.0, %error, "cannot write the manifest of the segments; the next flush will retry");
    }
}

/// Returns the manifest; `None` if it is missing or damaged.
pub fn read(disk: &dyn Disk, id: PartitionId) -> Option<Manifest> {
    let file = disk.open(&path(id), Access::Cached).ok()?;
    let mut bytes = vec![0; file.len().ok()?.try_into().ok()?];
    file.read_at(&mut bytes, 0).ok()?;
    codec::open("manifest", VERSION, &bytes).ok()?.last_value().ok()
}

/// Removes the manifest, if it exists.
pub fn remove(disk: &dyn Disk, id: PartitionId) -> io::Result<()> {
    match disk.remove(&path(id)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn path(id: PartitionId) -> PathBuf {
    format!("rollups.manifest-{}", id.0).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Hour;

    #[test]
    fn layout_never_changes() {
        let listed = ListedBucket { bucket: Bucket::Day(Hour(480)), files: vec![(7, vec![300])], row_hash: Some(9) };
        let manifest = Manifest { generation: 2, summary: vec![1, 2, 3], buckets: vec![listed] };
        hourmark_model::format::golden::check("segments-manifest-v1", &codec::seal_value(VERSION, &manifest));
    }
}
