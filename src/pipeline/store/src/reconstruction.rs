//! Builds a state from what is left of a replica whose rows are damaged or outdated, for a backup.
//!
//! The result is the state of the last flush, as described by the [manifest](crate::manifest), without the lost data. Each hour of an app
//! has up to three sources: its row, which may be outdated, its minutes, and the sum of its routes. Each source has a subset of the hour's
//! events. Only the largest source is used, so no event counts twice.
//!
//! Like a [salvage](crate::salvage), a reconstruction changes the store, so it runs only in a copy of a data directory.

use crate::blocks::Blocks;
use crate::blocks::packing::Packing;
use crate::dedup::Identities;
use crate::delete::tombstones::{Tombstone, Tombstones};
use crate::error::{Error, damaged};
use crate::manifest::{self, ListedBucket, Manifest};
use crate::rows::keys::{self, RowKind};
use crate::rows::paging::for_each;
use crate::rows::series::Series;
use crate::rows::{RowBatch, prefix_end};
use crate::salvage::{for_each_entry, hour_of_minutes, set_segments};
use crate::segments::list::{Buckets, Listed};
use crate::segments::publish::Row;
use crate::state::load::{self, Loaded};
use crate::state::open::StoredPartition;
use crate::state::recent_row::rollup_hash;
use crate::state::summary::StateSummary;
use crate::state::{PartitionState, Shared};
use crate::store::Store;
use cluster_base::PartitionId;
use hourmark_model::domain::Hour;
use hourmark_model::format::StoredRollup;
use hourmark_model::segment::{ALL_WINDOWS, Bucket, CellSum, Decoder};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::oneshot;

/// What a reconstructed state lacks.
#[derive(Debug, Clone, Default)]
pub struct Shortfall {
    /// How many events the state had.
    pub events: u64,
    /// How many of these events are lost.
    pub lost_events: u64,
    /// The first hours of the days that may lack routes, labels or minutes.
    pub incomplete_days: BTreeSet<Hour>,
    /// Whether the deduplication records are lost, and with them the offsets of sources.
    pub lacks_identities: bool,
    /// Whether outdated rows may have brought erased hours back.
    pub may_have_erased: bool,
}

/// Reconstructs a partition. Fails with [`Error::Damaged`] if neither the rows nor a manifest describe the partition's state.
pub async fn open(store: &Store, id: PartitionId) -> Result<(PartitionState, Shortfall), Error> {
    let (sender, shortfall) = oneshot::channel();
    let open = move |stored: &StoredPartition| {
        let (state, shortfall) = reconstruct(stored)?;
        // The receiver is gone only if the caller has stopped waiting.
        let _ = sender.send(shortfall);
        Ok(state)
    };
    let state = store.open_partition_with(id, open).await?;
    Ok((state, shortfall.await.expect("it was sent before the state was returned")))
}

fn reconstruct(stored: &StoredPartition) -> Result<(PartitionState, Shortfall), Error> {
    let (manifest, mut summary) = newest_manifest(stored)?;
    let old = Blocks { rows: &*stored.rows, partition: stored.id, generation: manifest.generation };
    let mut shortfall = Shortfall {
        events: summary.tally.counted - summary.erasures.events,
        may_have_erased: summary.erasures.events > 0,
        ..Shortfall::default()
    };

    // Incomplete deduplication records would give wrong results, so the records are used completely or not at all.
    let identities = match load::identities(stored.id, old.rows, old.generation, &summary, stored.limits.clone()) {
        Err(Error::Damaged { .. }) => {
            shortfall.lacks_identities = true;
            let mut empty = Identities::new(stored.limits.clone());
            empty.clock = summary.clock();
            empty
        }
        loaded => loaded?,
    };
    summary.identities_digest = identities.digest();
    summary.quarantined_entries = 0;

    // Build the result in a new generation, because the old rows are still needed as a source.
    let empty = load::empty(stored.id, old.rows, old.generation, stored.limits.clone())?;
    let new = Blocks { generation: empty.generation, ..old };
    let state = stored.build(Loaded { summary, identities, ..empty }, None, &mut |_, _, _| Ok(None))?;
    let shared = &*state.shared;

    // Collect the hours from all surviving sources. For each hour, the source with the most events wins.
    let tombstones = surviving_tombstones(old)?;
    copy_surviving_hours(shared, old, new, &tombstones)?;
    let buckets = surviving_segments(shared, old, &manifest, &tombstones, &mut shortfall)?;
    for (bucket, all) in &buckets {
        for (series, hours) in hours_of_apps(shared, *bucket, all)? {
            keep_largest(new, &series, hours)?;
        }
    }
    set_segments(shared, buckets)?;

    // Recompute the summary. Only hours that were erased can explain more events than the manifest has.
    let saved = recount(shared, new)?;
    shortfall.lost_events = shortfall.events.saturating_sub(saved);
    if saved > shortfall.events && !shortfall.may_have_erased {
        return Err(damaged(stored.id, &[], "its rows are newer than its manifest"));
    }
    Ok((state.verified()?, shortfall))
}

/// Returns the newer of the manifest file and the manifest that the rows describe. The rows are newer after a crash in the middle of a
/// flush, or if an older release has written them.
fn newest_manifest(stored: &StoredPartition) -> Result<(Manifest, StateSummary), Error> {
    let StoredPartition { id, rows, environment, .. } = stored;
    let in_rows = || {
        let generation = load::current(*id, &**rows).ok()??;
        Manifest::of(&**rows, *id, generation, rows.get(&keys::key(*id, generation, &keys::state())).ok()??).ok()
    };
    let candidates = in_rows().into_iter().chain(manifest::read(&*environment.disk, *id));
    let decoded = candidates.filter_map(|manifest| {
        let (summary, _) = StateSummary::decode_any(&manifest.summary).ok()?;
        summary.unconverted.is_none().then_some((manifest, summary))
    });
    decoded.max_by_key(|(_, summary)| summary.offset()).ok_or_else(|| damaged(*id, &[], "it has no manifest"))
}

fn surviving_tombstones(old: Blocks<'_>) -> Result<Tombstones, Error> {
    let prefix = old.key(&[RowKind::Tombstone as u8]);
    let mut tombstones = Tombstones::default();
    for_each(old.rows, &prefix, &prefix_end(&prefix), |(_, value)| {
        tombstones.0.extend(Tombstone::decode(&value).map(Arc::new));
        Ok(())
    })?;
    Ok(tombstones)
}

/// Copies the readable hours to the new generation. Each block is read separately, because outdated blocks can overlap newer blocks.
fn copy_surviving_hours(
    shared: &Shared,
    old: Blocks<'_>,
    new: Blocks<'_>,
    tombstones: &Tombstones,
) -> Result<(), Error> {
    let expiry = shared.lock().summary.erasures.expiry.clone();
    let prefix = old.key(&[RowKind::Rollup as u8]);
    for_each(old.rows, &prefix, &prefix_end(&prefix), |row| {
        let Ok((series, block)) = old.decode(row) else { return Ok(()) };
        let Ok(unpacked) = block.unpack() else { return Ok(()) };
        let retained = unpacked.hours_from(expiry.horizon(series.app_name().as_bytes()));
        let readable = retained.filter_map(|(hour, encoded)| Some((hour, encoded.decode().ok()?)));
        keep_largest(new, &series, readable.filter(|(hour, stored)| !tombstones.hide(&series, *hour, stored)).collect())
    })
}

fn surviving_segments(
    shared: &Shared,
    old: Blocks<'_>,
    manifest: &Manifest,
    tombstones: &Tombstones,
    shortfall: &mut Shortfall,
) -> Result<Buckets, Error> {
    let mut buckets = Buckets::new();
    // Backups have no exemplars.
    for listed in manifest.buckets.iter().filter(|listed| !listed.bucket.has_exemplars()) {
        let found = surviving_in(shared, old, listed, tombstones)?;
        if found.len() < listed.files.len() + usize::from(listed.row_hash.is_some()) {
            shortfall.incomplete_days.insert(listed.bucket.hours().start.day());
        }
        buckets.insert(listed.bucket, found);
    }
    // Rebuild each completely lost day from its minutes. A small day is lost with its row, but its minutes are in files.
    for day in shortfall.incomplete_days.iter().map(|hour| Bucket::Day(*hour)) {
        if buckets.get(&day).is_some_and(Vec::is_empty) {
            let minutes = buckets.range(Bucket::Minutes(day.hours().start)..Bucket::Minutes(day.hours().end));
            let hours =
                minutes.map(|(bucket, all)| hour_of_minutes(shared, bucket.hours().start, all).map(Listed::new));
            buckets.insert(day, hours.collect::<Result<_, _>>()?);
        }
    }
    buckets.values_mut().for_each(|all| all.retain(|listed| listed.segment.pages() > 0));
    buckets.retain(|_, all| !all.is_empty());
    Ok(buckets)
}

fn surviving_in(
    shared: &Shared,
    old: Blocks<'_>,
    listed: &ListedBucket,
    tombstones: &Tombstones,
) -> Result<Vec<Listed>, Error> {
    // Use the row only if it matches the manifest, because the pages of an outdated row may have moved into one of the files.
    let row = old.rows.get(&old.key(&keys::segments(listed.bucket)))?;
    let row = row.filter(|value| Some(xxhash_rust::xxh3::xxh3_64(value)) == listed.row_hash);
    let row = row.and_then(|value| Row::decode(&value).ok());
    let mut found = Vec::from_iter(row.map(|row| Listed::new(shared.files.in_row(row.pages))));
    for (number, offsets) in &listed.files {
        let find = |offset: &u64| tombstones.0.iter().find(|tombstone| tombstone.offset == *offset).cloned();
        // Without its tombstones, a file would bring erased data back.
        let Some(tombstones) = offsets.iter().map(find).collect() else { continue };
        match shared.files.check(listed.bucket, *number) {
            Err(Error::Damaged { .. }) => {}
            segment => found.push(Listed { segment: Arc::new(segment?), tombstones }),
        }
    }
    Ok(found)
}

type Hours = BTreeMap<Hour, StoredRollup>;

/// Returns the hours of each app in a bucket, as the sum of the app's minutes or, in a day bucket, of its routes.
fn hours_of_apps(shared: &Shared, bucket: Bucket, all: &[Listed]) -> Result<BTreeMap<Series, Hours>, Error> {
    let is_day = matches!(bucket, Bucket::Day(_));
    let mut sums: BTreeMap<String, BTreeMap<Hour, CellSum>> = BTreeMap::new();
    let mut decoder = Decoder::default();
    for_each_entry(shared, [(bucket, all.to_vec())].into(), |_, key, chunk| {
        let counts = match is_day {
            true => key.has_route() && key.labels().1.is_empty(),
            false => key == key.whole_app() || chunk.counts_in_app(),
        };
        if !counts {
            return Ok(());
        }
        let hours = sums.entry(key.app_name().to_owned()).or_default();
        decoder.decode(chunk, ALL_WINDOWS, |window, cell| {
            let hour = Hour(bucket.hours().start.0 + if is_day { window as u32 } else { 0 });
            hours.entry(hour).or_default().add(cell, &shared.sketch);
        })
    })?;
    let revision = shared.lock().summary.erasures.revision_floor + 1;
    let finish =
        |(hour, mut sum): (Hour, CellSum)| (hour, StoredRollup { revision, rollup: sum.take_rollup(&shared.sketch) });
    let apps = sums.into_iter().filter_map(|(app, hours)| {
        let (series, _) = Series::split(&[keys::app_prefix(&app), 0_u32.to_be_bytes().into()].concat())?;
        Some((series, hours.into_iter().map(finish).collect()))
    });
    Ok(apps.collect())
}

/// Stores each of the `hours` unless the stored rollup has at least as many events.
fn keep_largest(blocks: Blocks<'_>, series: &Series, mut hours: Hours) -> Result<(), Error> {
    for (hour, known) in blocks.find(series, &Vec::from_iter(hours.keys().copied()))? {
        if known.rollup.events() >= hours[&hour].rollup.events() {
            hours.remove(&hour);
        }
    }
    if hours.is_empty() {
        return Ok(());
    }
    let mut batch = RowBatch::default();
    let changed = Vec::from_iter(hours.iter().map(|(hour, stored)| (*hour, stored)));
    Packing { blocks, running: None, batch: &mut batch }.put(series, &changed)?;
    Ok(blocks.rows.apply(batch)?)
}

/// Makes the summary match the hours, as if the log had never had the lost events. Returns the number of saved events.
fn recount(shared: &Shared, blocks: Blocks<'_>) -> Result<u64, Error> {
    let mut summary = StateSummary { rollups: 0, rows_digest: 0, ..shared.lock().summary.clone() };
    let mut saved = 0;
    let mut page = blocks.page(None)?;
    while let Some((last, _)) = page.last() {
        for ((series, hour), stored) in &page {
            summary.rollups += 1;
            summary.rows_digest ^= rollup_hash(&series.suffix(*hour), stored);
            saved += stored.rollup.events();
        }
        page = blocks.page(Some(last.clone()))?;
    }
    summary.tally.counted = saved + summary.erasures.events;
    summary.events = summary.tally.total();
    shared.lock().summary = summary;
    Ok(saved)
}
