//! Saves the intact data of a replica with damaged segment files, for a backup.
//!
//! A salvaged state differs from the other replicas and changes its files, so a salvage runs only in a copy of a data directory. If a file
//! is damaged, its whole bucket is lost, because the bucket's other files alone would give counts that are too low. The hours of apps are
//! not in segments, and are never affected.

use crate::error::{Error, damaged};
use crate::events::list::EventList;
use crate::segments::file::Segment;
use crate::segments::list::{Buckets, Listed, SegmentList};
use crate::segments::merge::{AllEntries, MergeToFile};
use crate::segments::runs::merged_pages;
use crate::state::open::StoredPartition;
use crate::state::{PartitionState, Shared, load};
use crate::store::Store;
use cluster_base::{Offset, PartitionId};
use hourmark_model::domain::Hour;
use hourmark_model::format;
use hourmark_model::segment::{ALL_WINDOWS, Bucket, CellSum, Checksummer, Chunk, Decoder, Entries, Merger, SeriesKey};
use std::collections::BTreeMap;
use std::sync::Arc;

const FOREIGN_FILE: &str = "its segments do not match the digest; if you have put a file back, remove it and retry";

/// Opens a partition without its damaged buckets. Fails with [`Error::Damaged`] if its rows are damaged, or end before the
/// offset up to which its log is `purged`.
pub async fn open(store: &Store, id: PartitionId, purged: Option<Offset>) -> Result<PartitionState, Error> {
    let open = move |stored: &StoredPartition| match load::consumed(id, &*stored.rows)? < purged {
        true => Err(damaged(id, &[], "it ends before its log begins")),
        false => open_intact(stored),
    };
    store.open_partition_with(id, open).await
}

/// Returns the buckets that lack events, each with a description of the damage.
pub fn losses(state: &PartitionState) -> BTreeMap<Bucket, String> {
    let inner = state.shared.lock();
    let mut lost = inner.lost.clone();
    lost.retain(|bucket, _| !bucket.has_minutes_before(inner.summary.minutes_from()));
    lost
}

/// Prepares a state for its export, after its log has been replayed. Each lost bucket is copied from a replica in `others` that has the
/// same events and has not lost the bucket too.
pub async fn finish(state: &PartitionState, others: Vec<PartitionState>) -> Result<(), Error> {
    let _compacting = state.shared.compacting.lock().await;
    let _writing = state.shared.writing.lock().await;
    let (shared, lost) = (Arc::clone(&state.shared), losses(state));
    let finish = move || {
        let mut buckets = Buckets::clone(shared.lock().segments.buckets());
        for bucket in lost.into_keys() {
            if let Some(inputs) = others.iter().find_map(|other| substitute(&shared, &other.shared, bucket)) {
                let copy = MergeToFile::new(&shared.files, bucket, &inputs, &shared.sketch).complete()?.finish()?;
                buckets.insert(bucket, copy.into_iter().map(Listed::new).collect());
                shared.lock().lost.remove(&bucket);
            } else if matches!(bucket, Bucket::Minutes(_)) {
                // The replay of the log may have added some of these minutes, which alone would give counts that are too low.
                buckets.remove(&bucket);
            }
        }
        set_segments(&shared, buckets)
    };
    state.shared.environment.tasks.blocking(finish).await
}

fn open_intact(stored: &StoredPartition) -> Result<PartitionState, Error> {
    // Load the state without the damaged files, and remember their buckets.
    let mut lost = BTreeMap::new();
    let state = stored.load(&mut |files, bucket, number| match files.check(bucket, number) {
        // Backups have no exemplars.
        _ if bucket.has_exemplars() => Ok(None),
        Err(Error::Damaged { what, .. }) => {
            lost.entry(bucket).and_modify(|all| *all = format!("{all}; {what}")).or_insert(what);
            Ok(None)
        }
        checked => checked.map(Some),
    })?;
    let shared = &state.shared;
    // Backups have no retained events either, so the copy of the data directory lacks their files.
    shared.lock().events = EventList::default();

    // Compare the remaining buckets with the digest, because a file can pass its checksums and still be the wrong file.
    let totals = || shared.lock().summary.breakdowns.clone().unwrap_or_default();
    let expected = totals();
    let mut buckets = Buckets::clone(shared.lock().segments.buckets());
    set_segments(shared, buckets.clone())?;
    let found = totals();
    // All days share one checksum, so a lost day explains a mismatch of the other days.
    let has_lost_day = lost.keys().any(is_day);
    for (bucket, all) in &buckets {
        let is_explained = found.agrees_on(&expected, *bucket) || (is_day(bucket) && has_lost_day);
        if !is_explained && all.iter().any(Listed::is_file) {
            lost.entry(*bucket).or_insert_with(|| FOREIGN_FILE.to_owned());
        }
    }
    if lost.is_empty() && !found.has_same_cells(&expected) {
        return Err(damaged(stored.id, &[], "its list of segments does not match its digest"));
    }

    // Drop the lost buckets, and rebuild each lost day from the minutes that are left.
    buckets.retain(|bucket, _| !lost.contains_key(bucket));
    for day in lost.keys().filter(|bucket| is_day(bucket)) {
        let minutes = buckets.range(Bucket::Minutes(day.hours().start)..Bucket::Minutes(day.hours().end));
        let hours = minutes.map(|(bucket, all)| hour_of_minutes(shared, bucket.hours().start, all).map(Listed::new));
        let hours = hours.collect::<Result<_, _>>()?;
        buckets.insert(*day, hours);
    }
    set_segments(shared, buckets)?;
    let rebuilt = totals();
    // A rebuilt day is no longer lost if the digest proves that the minutes had all its events.
    lost.retain(|bucket, _| !(is_day(bucket) && rebuilt.agrees_on(&expected, *bucket)));
    shared.lock().lost = lost;
    state.verified()
}

fn is_day(bucket: &Bucket) -> bool {
    matches!(bucket, Bucket::Day(_))
}

/// Adds up the minutes of each route and label in an hour, and returns the sums as a run for the bucket of that day.
pub(crate) fn hour_of_minutes(shared: &Shared, hour: Hour, minutes: &[Listed]) -> Result<Segment, Error> {
    let sketch = &shared.sketch;
    let window = (hour.0 - hour.day().0) as usize;
    let mut decoder = Decoder::default();
    let mut merger = Merger::new(sketch);
    let mut entries = Entries::default();
    for_each_entry(shared, [(Bucket::Minutes(hour), minutes.to_vec())].into(), |_, key, chunk| {
        if key != key.whole_app() {
            let mut sum = CellSum::default();
            decoder.decode(chunk, ALL_WINDOWS, |_, cell| sum.add(cell, sketch))?;
            let chunk = merger.chunk_of([(window, &sum.take_rollup(sketch))]);
            entries.push(key, chunk.ok_or(format::Error::Invalid("chunk of a series", "sum"))?, 0);
        }
        Ok(())
    })?;
    let pages = merged_pages(&mut entries, sketch).map_err(|error| shared.broken(error.to_string()))?;
    Ok(shared.files.run(pages))
}

/// Returns the segments of another replica that can take the place of a lost bucket.
fn substitute(own: &Shared, other: &Shared, bucket: Bucket) -> Option<Vec<Listed>> {
    let own = own.lock().summary.clone();
    let other = other.lock();
    // Compare the contents instead of the offsets, because the logs of stopped nodes often differ in entries that have no effect. Each
    // entry with events or a command changes the identities.
    let is_equal = (own.tally, own.identities_digest) == (other.summary.tally, other.summary.identities_digest);
    other.segments.buckets().get(&bucket).filter(|_| is_equal && !other.lost.contains_key(&bucket)).cloned()
}

/// Replaces all segments, and makes the digest match them.
pub(crate) fn set_segments(shared: &Shared, mut buckets: Buckets) -> Result<(), Error> {
    buckets.values_mut().for_each(|all| all.retain(|listed| listed.segment.pages() > 0));
    buckets.retain(|_, all| !all.is_empty());
    let mut totals = shared.lock().summary.breakdowns.clone().unwrap_or_default().without_cells();
    let mut checksummer = Checksummer::new(&shared.sketch);
    for_each_entry(shared, buckets.clone(), |bucket, key, chunk| {
        checksummer.check(bucket, key, chunk).map(|checksum| totals.add(bucket, checksum))
    })?;
    let mut inner = shared.lock();
    inner.summary.breakdowns = Some(totals);
    inner.segments = SegmentList::new(buckets, Vec::new());
    Ok(())
}

pub(crate) fn for_each_entry(
    shared: &Shared,
    buckets: Buckets,
    mut each: impl FnMut(Bucket, SeriesKey<'_>, Chunk<'_>) -> Result<(), format::Error>,
) -> Result<(), Error> {
    let mut entries = AllEntries::new(buckets, &shared.sketch);
    let mut outcome = Ok(());
    let mut visit = |bucket, key: SeriesKey<'_>, chunk: Chunk<'_>| {
        if outcome.is_ok() {
            outcome = each(bucket, key, chunk);
        }
    };
    while entries.step(usize::MAX, &mut visit)? {}
    outcome.map_err(|error| shared.broken(error.to_string()))
}
