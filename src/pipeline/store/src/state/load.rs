//! Reads a partition's state, except for the rollups, from its rows, and checks that the state is consistent.

use super::recent_row::rollup_hash;
use super::summary::{StateSummary, row_hash};
use crate::blocks::Blocks;
use crate::dedup::sequence_windows::{Chunk, SequenceWindow, SequenceWindows, Slot};
use crate::dedup::{Identities, Limits};
use crate::delete::tombstones::{Tombstone, Tombstones};
use crate::error::{Error, damaged};
use crate::rows::keys::{Generation, RowKind};
use crate::rows::paging::for_each;
use crate::rows::{RowStore, keys, prefix_end};
use crate::segments::file::{Content, Files};
use crate::segments::list::SegmentList;
use crate::segments::publish;
use crate::stored::series_rows;
use cluster_base::environment::Environment;
use cluster_base::{Offset, PartitionId};
use hourmark_model::domain::SketchConfig;
use hourmark_model::format::codec;
use std::collections::BTreeSet;

/// Version 2 has the same fields as version 1, and signals that the rows may be blocks of several hours. A build that does not know blocks
/// reads this row first, and so leaves the store unchanged instead of treating it as damaged.
const CURRENT_VERSION: u8 = 2;

/// A partition's state without its rollups.
pub struct Loaded {
    /// The generation that the state uses.
    pub generation: Generation,
    /// The log position, counters and digests.
    pub summary: StateSummary,
    /// The deduplication records of producers and ingest nodes, as of `consumed`.
    pub identities: Identities,
    /// The tombstones that hide erased rollups.
    pub tombstones: Tombstones,
    /// Whether the state has to be flushed again, for example because its row has an older layout.
    pub is_outdated: bool,
}

/// The current generation, if there is one.
pub fn current(id: PartitionId, rows: &dyn RowStore) -> Result<Option<Generation>, Error> {
    let current = rows.get(&keys::current(id))?;
    current.map(|current| decode_current(&current)).transpose().map_err(|error| unreadable(id, &[0], error))
}

/// Returns the offset that the current generation has consumed, without reading the rest of its state.
pub fn consumed(id: PartitionId, rows: &dyn RowStore) -> Result<Option<Offset>, Error> {
    let Some(generation) = current(id, rows)? else { return Ok(None) };
    let Some(state) = rows.get(&keys::key(id, generation, &keys::state()))? else { return Ok(None) };
    Ok(StateSummary::decode_any(&state).map_err(|error| unreadable(id, &keys::state(), error))?.0.offset())
}

/// Returns an empty state. Its generation is higher than `current` and than every generation that has rows, because a crash during the
/// removal of a replica can leave rows behind.
pub fn empty(id: PartitionId, rows: &dyn RowStore, current: Generation, limits: Limits) -> Result<Loaded, Error> {
    if current > 0 {
        // Make earlier removals durable. Otherwise the removed rows could reappear after a power cut.
        rows.flush()?;
    }
    let last = rows.last(&keys::current(id), &keys::partition_end(id))?;
    let last = last.and_then(|(key, _)| keys::split(&key).map(|(left, _)| left)).unwrap_or_default();
    let (summary, identities) = (StateSummary::default(), Identities::new(limits));
    Ok(Loaded {
        generation: current.max(last) + 1,
        summary,
        identities,
        tombstones: Tombstones::default(),
        is_outdated: false,
    })
}

/// Reads the state of the current generation; the [`empty`] state if there is none.
pub fn partition(id: PartitionId, rows: &dyn RowStore, limits: Limits) -> Result<Loaded, Error> {
    let Some(generation) = current(id, rows)? else { return empty(id, rows, 0, limits) };
    let state = rows.get(&keys::key(id, generation, &keys::state()))?;
    let state = state.ok_or_else(|| damaged(id, &keys::state(), "it is missing"))?;
    let (mut summary, has_digest) =
        StateSummary::decode_any(&state).map_err(|error| unreadable(id, &keys::state(), error))?;
    if !has_digest {
        summary.rows_digest = rows_digest(id, generation, rows)?;
    }
    let identities = identities(id, rows, generation, &summary, limits)?;
    let (prefix, mut tombstones) = (keys::key(id, generation, &[RowKind::Tombstone as u8]), Tombstones::default());
    for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
        tombstones.0.push(Tombstone::decode(&value).map_err(|error| damaged(id, &key, error))?.into());
        Ok(())
    })?;
    Ok(Loaded { generation, summary, identities, tombstones, is_outdated: !has_digest })
}

/// Reads the deduplication records of a generation, and compares them with its summary.
pub fn identities(
    id: PartitionId,
    rows: &dyn RowStore,
    generation: Generation,
    summary: &StateSummary,
    limits: Limits,
) -> Result<Identities, Error> {
    let mut identities = Identities::new(limits);
    for kind in [
        RowKind::ProducerHead,
        RowKind::ProducerChunk,
        RowKind::IngestNodeHead,
        RowKind::IngestNodeChunk,
        RowKind::BodyHead,
        RowKind::BodyPage,
        RowKind::PointsHead,
        RowKind::PointsPage,
    ] {
        let prefix = keys::key(id, generation, &[kind as u8]);
        for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
            let (_, suffix) = keys::split(&key).ok_or_else(|| damaged(id, &key, "key"))?;
            window_row(&mut identities, suffix, &value).map_err(|error| damaged(id, suffix, error))
        })?;
    }
    identities.clock = summary.clock();
    identities.restore_phase = summary.restore.phase;
    if identities.digest() != summary.identities_digest {
        return Err(damaged(
            id,
            &[RowKind::ProducerHead as u8],
            "the deduplication records do not match the partition's state",
        ));
    }
    identities.finish_loading();
    Ok(identities)
}

/// Opens the segments of a state, after converting its routes and minutes if they are still rows.
///
/// Files that the state does not list are not removed until its next flush. Before the state is verified, the list itself may be wrong.
pub fn segments(
    id: PartitionId,
    rows: &dyn RowStore,
    environment: &Environment,
    loaded: &mut Loaded,
    sketch: &SketchConfig,
    load_file: &mut publish::LoadFile<'_>,
) -> Result<(Files, SegmentList), Error> {
    let (files, mut others) = Files::open(&environment.disk, id, Content::Segments)?;
    let mut buckets = publish::load(rows, (id, loaded.generation), &files, &loaded.tombstones, load_file)?;
    let listed: BTreeSet<u64> = buckets.values().flatten().filter_map(|listed| listed.segment.number()).collect();
    others.retain(|number| !listed.contains(number));
    // An empty state may replace a damaged state, whose files must be kept until some new data is durable.
    loaded.is_outdated |= !others.is_empty() && loaded.summary.consumed.is_some();
    if loaded.summary.unconverted.is_some() {
        buckets = series_rows::convert(
            rows,
            (id, loaded.generation),
            (&mut loaded.summary, &loaded.tombstones),
            &files,
            sketch,
        )?;
    }
    let others = others.into_iter().map(|number| files.unlisted(number)).collect();
    Ok((files, SegmentList::new(buckets, others)))
}

/// The digest of all rollups and quarantined entries, computed from their rows.
fn rows_digest(id: PartitionId, generation: Generation, rows: &dyn RowStore) -> Result<u64, Error> {
    let (blocks, mut digest) = (Blocks { rows, partition: id, generation }, 0);
    let mut page = blocks.page(None)?;
    while let Some((last, _)) = page.last() {
        page.iter().for_each(|((series, hour), stored)| digest ^= rollup_hash(&series.suffix(*hour), stored));
        page = blocks.page(Some(last.clone()))?;
    }
    let prefix = keys::key(id, generation, &[RowKind::Quarantined as u8]);
    for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
        let (_, suffix) = keys::split(&key).ok_or_else(|| damaged(id, &key, "key"))?;
        digest ^= row_hash(suffix, &value);
        Ok(())
    })?;
    Ok(digest)
}

/// Adds one row of a window to its table. The head of a window must come before its chunks.
pub fn window_row(identities: &mut Identities, suffix: &[u8], value: &[u8]) -> Result<(), String> {
    match keys::kind(suffix) {
        Some(RowKind::ProducerHead) => head(&mut identities.producers, &suffix[1..], value),
        Some(RowKind::ProducerChunk) => chunk(&mut identities.producers, suffix, value),
        Some(RowKind::IngestNodeHead) => head(&mut identities.ingest_nodes, &suffix[1..], value),
        Some(RowKind::IngestNodeChunk) => chunk(&mut identities.ingest_nodes, suffix, value),
        Some(RowKind::BodyHead) => head(&mut identities.bodies.pages, &suffix[1..], value),
        Some(RowKind::BodyPage) => chunk(&mut identities.bodies.pages, suffix, value),
        Some(RowKind::PointsHead) => head(&mut identities.points.pages, &suffix[1..], value),
        Some(RowKind::PointsPage) => chunk(&mut identities.points.pages, suffix, value),
        _ => Err("it is not a deduplication row".to_owned()),
    }
}

fn head<T: Slot>(windows: &mut SequenceWindows<T>, owner: &[u8], value: &[u8]) -> Result<(), String> {
    let (floor, seen_hour) = SequenceWindow::<T>::decode_head(value).map_err(|error| error.to_string())?;
    if windows.window(owner).is_some() {
        return Err("it is a duplicate".to_owned());
    }
    windows.load_head(owner, floor, seen_hour);
    Ok(())
}

fn chunk<T: Slot>(windows: &mut SequenceWindows<T>, suffix: &[u8], value: &[u8]) -> Result<(), String> {
    let (owner, number) = keys::split_chunk(suffix).ok_or("its key is malformed")?;
    let slots = Chunk::<T>::decode(value).map_err(|error| error.to_string())?;
    if windows.load_chunk(owner, number, slots) {
        Ok(())
    } else {
        Err("it does not match its deduplication window".to_owned())
    }
}

/// The value of the row that names the current generation: a sealed layout (CRC32C) of its number (varint).
pub fn encode_current(generation: Generation) -> Vec<u8> {
    let mut out = codec::begin(CURRENT_VERSION);
    codec::put_varint(&mut out, u128::from(generation));
    codec::seal(out).into()
}

fn decode_current(bytes: &[u8]) -> Result<Generation, hourmark_model::format::Error> {
    let version = if bytes.first() == Some(&1) { 1 } else { CURRENT_VERSION };
    let mut reader = codec::open("current generation", version, bytes)?;
    let generation = Generation::try_from(reader.varint()?).map_err(|_| reader.invalid("number"))?;
    reader.end()?;
    Ok(generation)
}

/// Converts the decoding error of a row that is read before all others. An unknown version means that a newer build has written the state.
fn unreadable(partition: PartitionId, suffix: &[u8], source: hourmark_model::format::Error) -> Error {
    match source {
        hourmark_model::format::Error::Version(..) => Error::Newer { partition, source },
        _ => damaged(partition, suffix, source),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_generation_layout_never_changes() {
        hourmark_model::format::golden::check("current-generation-v2", &encode_current(300));
        assert_eq!(decode_current(&encode_current(300)), Ok(300));
        assert_eq!(decode_current(&hourmark_model::format::golden::read("current-generation-v1")), Ok(300));
    }
}
