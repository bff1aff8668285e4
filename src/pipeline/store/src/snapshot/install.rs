//! Replaces a partition's state with a snapshot. A crash at any moment leaves either the old state or the new state.
//!
//! 1. The snapshot's rows are checked, and are written into a new generation and new segments, which no reader uses yet.
//! 2. When all rows are written and durable, a change of one row makes the new generation current.
//! 3. The rows of other generations are removed in the background, and again whenever the partition is opened.

use super::totals::Totals;
use super::{Capture, TYPE_END, TYPE_HEADER, TYPE_ROWS, VERSION};
use crate::blocks::packing::Packing;
use crate::dedup::{Identities, Limits, ProducerSlot, sequence_windows};
use crate::delete::remains;
use crate::error::Error;
use crate::events::file::{EventFile, Writer};
use crate::events::transfer::Receiver;
use crate::rows::keys::RowKind;
use crate::rows::series::Series;
use crate::rows::{Row, RowBatch, RowStore, flush_since, keys};
use crate::segments::list::Buckets;
use crate::segments::loader::{self, Loader};
use crate::segments::publish;
use crate::state::load::{encode_current, window_row};
use crate::state::recent_row::rollup_hash;
use crate::state::summary::{StateSummary, row_hash};
use crate::state::tail::Tail;
use crate::state::{Condition, PartitionState, Shared};
use crate::stored::series_rows::OldKey;
use cluster_base::history::{self, Observation};
use cluster_base::{Durable, SnapshotChunks};
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_model::format::{StoredRollup, codec};
use hourmark_model::segment::{Bucket, Chunk, SeriesKey};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// Rows that are removed at a time.
const REMOVE_ROWS: usize = 1024;

/// The files of an installed snapshot.
struct NewFiles {
    buckets: Buckets,
    events: Vec<Arc<EventFile>>,
}

/// Reads a snapshot chunk by chunk, and checks that it is complete and consistent.
#[derive(Debug)]
pub struct Checker {
    /// The summary, and whether its digest of the rows uses the current hash, see [`StateSummary::decode_any`].
    header: Option<(StateSummary, bool)>,
    identities: Identities,
    /// The digest of the producers' chunks, if the chunks are only hashed and not kept. A check of this node's own state needs no copy of
    /// the chunks.
    chunks_digest: Option<u64>,
    totals: Totals,
    /// The suffix of the last rollup, and the suffix of the last piece of a quarantined entry.
    last: [Vec<u8>; 2],
    rows: u64,
    is_over: bool,
}

impl Checker {
    /// A checker that has read nothing yet.
    pub fn new(limits: Limits, sketch: &SketchConfig) -> Checker {
        let identities = Identities::new(limits);
        Checker {
            header: None,
            identities,
            chunks_digest: None,
            totals: Totals::new(sketch),
            last: Default::default(),
            rows: 0,
            is_over: false,
        }
    }

    /// Reads the next chunk and returns its rows: suffixes and values.
    pub fn read(&mut self, chunk: &[u8]) -> Result<Vec<Row>, Error> {
        self.read_chunk(chunk).map_err(Error::Snapshot)
    }

    /// Reads the next part of a state that was captured on this node. Returns false if nothing was left.
    pub fn read_next(&mut self, capture: &mut Capture) -> Result<bool, Error> {
        capture.skip_events();
        self.chunks_digest.get_or_insert(0);
        // Rollups need not be encoded and decoded again to be counted.
        if let Some(page) = capture.next_rollups()? {
            page.iter().for_each(|((series, window), stored)| self.totals.add(series, *window, stored));
            return Ok(true);
        }
        let chunk = capture.next_chunk()?;
        chunk.as_deref().map(|chunk| self.read(chunk)).transpose().map(|rows| rows.is_some())
    }

    /// Counts the buckets of a capture by their known checksums, so that their files are not read again.
    pub fn skip_summed_buckets(&mut self, capture: &mut Capture) {
        capture.segments().skip_known(|bucket, checksum| {
            self.totals.add_bucket(bucket, checksum);
            true
        });
    }

    fn read_chunk(&mut self, chunk: &[u8]) -> Result<Vec<Row>, String> {
        let text = |error: hourmark_model::format::Error| error.to_string();
        let mut reader = codec::open("snapshot chunk", VERSION, chunk).map_err(text)?;
        let mut rows = Vec::new();
        match (reader.byte().map_err(text)?, &self.header) {
            _ if self.is_over => return Err("a chunk follows the end marker".to_owned()),
            (TYPE_HEADER, None) => {
                self.header = Some(StateSummary::decode_any(reader.bytes().map_err(text)?).map_err(text)?);
            }
            (TYPE_ROWS, Some(_)) => {
                for _ in 0..reader.length().map_err(text)? {
                    let (suffix, value) = (reader.bytes().map_err(text)?, reader.bytes().map_err(text)?);
                    self.read_row(suffix, value)?;
                    rows.push((suffix.to_vec(), value.to_vec()));
                }
            }
            (TYPE_END, Some(_)) => {
                self.is_over = true;
                let said = reader.varint().map_err(text)?;
                if said != self.rows {
                    return Err(format!("it has {} rows instead of {said}", self.rows));
                }
            }
            (other, _) => return Err(format!("unexpected chunk of type {other}")),
        }
        reader.end().map_err(text)?;
        Ok(rows)
    }

    fn read_row(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), String> {
        self.rows += 1;
        let is_unconverted = self.header.as_ref().is_some_and(|(summary, _)| summary.unconverted.is_some());
        match keys::kind(suffix) {
            Some(RowKind::Segments) if !is_unconverted => {
                let (bucket, key) = Bucket::split(&suffix[1..]).ok_or("the key of a chunk is malformed")?;
                // The pieces of a large chunk have the same key, so equal keys are allowed. A duplicated piece is detected by the digest.
                if suffix != self.last[0] {
                    self.follows(suffix)?;
                }
                self.totals.add_chunk(bucket, SeriesKey(key), Chunk(value)).map_err(|error| error.to_string())
            }
            Some(RowKind::LabelHours | RowKind::Minutes) if is_unconverted => {
                OldKey::split(suffix).ok_or("the key of a rollup is malformed")?;
                self.follows(suffix)?;
                let stored = StoredRollup::decode(value).map_err(|error| error.to_string())?;
                self.totals.unconverted ^= rollup_hash(suffix, &stored);
                Ok(())
            }
            Some(RowKind::Rollup) => {
                let (series, window) = Series::split(suffix).ok_or("the key of a rollup is malformed")?;
                self.follows(suffix)?;
                let stored = StoredRollup::decode(value).map_err(|error| error.to_string())?;
                self.totals.add(&series, window, &stored);
                Ok(())
            }
            Some(RowKind::Quarantined) => {
                let (offset, _) =
                    keys::split_quarantined(suffix).ok_or("the key of a quarantined entry is malformed")?;
                self.follows(suffix)?;
                let consumed = self.header.as_ref().and_then(|(summary, _)| summary.offset());
                if Some(offset) > consumed.map(|consumed| consumed.0) {
                    return Err(format!("quarantined entry {offset} is beyond the end of the snapshot"));
                }
                self.totals.digest ^= row_hash(suffix, value);
                Ok(())
            }
            Some(RowKind::Events) => Ok(()),
            Some(RowKind::ProducerChunk) if let Some(digest) = &mut self.chunks_digest => {
                let (owner, number) = keys::split_chunk(suffix).ok_or("the key of a producer's chunk is malformed")?;
                let slots =
                    sequence_windows::Chunk::<ProducerSlot>::decode(value).map_err(|error| error.to_string())?;
                *digest ^= sequence_windows::chunk_hash(owner, number, &slots);
                Ok(())
            }
            _ => window_row(&mut self.identities, suffix, value),
        }
    }

    /// Rejects a row that is repeated or out of order. A repeated row would be counted twice, but stored only once.
    fn follows(&mut self, suffix: &[u8]) -> Result<(), String> {
        let last = &mut self.last[usize::from(keys::kind(suffix) == Some(RowKind::Quarantined))];
        if suffix <= &last[..] {
            return Err("its rows are out of order".to_owned());
        }
        last.clear();
        last.extend_from_slice(suffix);
        Ok(())
    }

    /// Checks counts and digests after the last chunk. Returns the state without its rollups.
    pub fn finish(mut self) -> Result<(StateSummary, Identities), Error> {
        let summary = self.header.take().filter(|_| self.is_over);
        let (mut summary, has_digest) = summary.ok_or_else(|| Error::Snapshot("it is truncated".to_owned()))?;
        if !has_digest {
            summary.rows_digest = self.totals.digest;
        }
        if self.identities.digest() ^ self.chunks_digest.unwrap_or(0) != summary.identities_digest {
            return Err(Error::Snapshot("its rows do not match its digest".to_owned()));
        }
        self.totals.check(&summary).map_err(Error::Snapshot)?;
        self.identities.restore_phase = summary.restore.phase;
        self.identities.clock = summary.clock();
        self.identities.finish_loading();
        Ok((summary, self.identities))
    }
}

impl PartitionState {
    /// Replaces the state with a snapshot, which must be at the position of `durable`. After an error, the old state is unchanged.
    pub(crate) async fn install_snapshot(
        &self,
        durable: Durable,
        mut chunks: Box<dyn SnapshotChunks>,
    ) -> Result<(), Error> {
        let shared = &self.shared;
        let exclusive = Arc::clone(&shared.writing).lock_owned().await;
        let (old, limits) = {
            let inner = shared.lock();
            (inner.generation, inner.identities_at_consumed.limits().clone())
        };
        let generation = old + 1;
        // Clear the new generation first. Rows from an interrupted installation must not become part of this installation.
        let losses = shared.rows.losses();
        let clearing = Arc::clone(shared);
        shared.environment.tasks.blocking(move || clearing.clear(generation..generation + 1)).await?;

        // Check and write each chunk as it arrives, because the snapshot may be larger than the memory.
        let (mut checker, mut loader) =
            (Checker::new(limits, &shared.sketch), Loader::new(&shared.files, &shared.sketch));
        let mut events = Receiver::new(&shared.event_files);
        while let Some(chunk) = chunks.next().await? {
            let writer = Arc::clone(shared);
            let put = move || {
                writer
                    .put_rows(generation, checker.read(&chunk)?, &mut loader, &mut events)
                    .map(|()| (checker, loader, events))
            };
            (checker, loader, events) = shared.environment.tasks.blocking(put).await?;
        }

        // Verify the digests and the position while the old generation is still current.
        let (mut summary, identities) = checker.finish()?;
        if summary.consumed != durable.position {
            let what = "its log position differs from the announced position".to_owned();
            return Err(Error::Snapshot(what));
        }
        let (buckets, converted) = shared.environment.tasks.blocking(move || loader.finish()).await?;
        summary.set_converted(&converted);

        // Switch to the new generation, first on disk and then in memory.
        let summary = StateSummary { membership: durable.membership, ..summary };
        let (writer, mut batch) = (Arc::clone(shared), RowBatch::default());
        publish::put_rows(&mut batch, (shared.id, generation), &buckets);
        batch.put(shared.key(generation, &keys::state()), summary.encode());
        let make_current = move || writer.make_current(generation, batch, losses, buckets, events.writer);
        let files = shared.environment.tasks.blocking(make_current).await?;
        shared.replace(generation, summary, identities, files);
        drop(exclusive);
        shared.environment.tasks.spawn("old rollups", self.clone().remove_old_generations());
        Ok(())
    }

    /// Removes the rows of other generations, a few at a time so that flushes need not wait long. The rows of a damaged generation are kept
    /// until some data of the new generation is durable, because until then they may be the only copy.
    pub(crate) async fn remove_old_generations(self) {
        self.shared.remove_old().await;
        if self.shared.damaged_generation.is_some() {
            let (waiting, mut durable) = (Arc::downgrade(&self.shared), self.shared.durable.subscribe());
            drop(self);
            // An error means that the partition was closed.
            let is_durable = durable.wait_for(Option::is_some).await.is_ok();
            if let Some(shared) = waiting.upgrade().filter(|_| is_durable) {
                shared.remove_old().await;
            }
        }
    }
}

impl Shared {
    /// Removes all rows of some generations.
    fn clear(&self, generations: std::ops::Range<u32>) -> Result<(), Error> {
        let from = keys::prefix(self.id, generations.start).to_vec();
        let to = keys::prefix(self.id, generations.end).to_vec();
        while remove_some(&*self.rows, &from, &to)? > 0 {}
        Ok(())
    }

    /// Writes checked rows of a snapshot into a generation that is not current yet.
    fn put_rows(
        &self,
        generation: keys::Generation,
        rows: Vec<Row>,
        loader: &mut Loader,
        events: &mut Receiver,
    ) -> Result<(), Error> {
        let mut batch = RowBatch::default();
        let mut rollups: Vec<(Series, Hour, StoredRollup)> = Vec::new();
        for (suffix, value) in &rows {
            let stored = || StoredRollup::decode(value).expect("it was checked");
            if let Some((series, hour)) = Series::split(suffix) {
                rollups.push((series, hour, stored()));
            } else if let Some((bucket, key)) = suffix.strip_prefix(&[RowKind::Segments as u8]).and_then(Bucket::split)
            {
                loader.add_chunk(bucket, SeriesKey(key), Chunk(value))?;
            } else if keys::kind(suffix) == Some(RowKind::Events) {
                events.add(suffix, value)?;
            } else if let Some(old) = OldKey::split(suffix) {
                loader.add_rollup(old.bucket, old.series, old.window, &stored().rollup)?;
            } else {
                batch.put(self.key(generation, suffix), value.clone());
            }
        }

        // A snapshot has one row for each hour, so pack the hours of each series into blocks.
        let mut packing = Packing { blocks: self.blocks(generation), running: None, batch: &mut batch };
        for of_series in rollups.chunk_by(|one, next| one.0 == next.0) {
            let hours: Vec<_> = of_series.iter().map(|(_, hour, stored)| (*hour, stored)).collect();
            packing.replace(&of_series[0].0, &[], &hours)?;
        }
        if !batch.is_empty() {
            // Apply the batch in one step, without a redo file, because a crash discards the generation anyway.
            batch.make_indivisible();
            self.rows.apply(batch)?;
        }
        Ok(())
    }

    /// Applies the last batch of a generation, makes the generation current, and returns its files; durable on return.
    ///
    /// `losses` is the value of [`RowStore::losses`] from before the generation's first row was written. The call fails if a full disk has
    /// lost any rows since then.
    fn make_current(
        &self,
        generation: keys::Generation,
        mut batch: RowBatch,
        losses: u64,
        buckets: Buckets,
        mut events: Writer,
    ) -> Result<NewFiles, Error> {
        events
            .sync()
            .and_then(|()| flush_since(&*self.rows, losses))
            .inspect_err(|_| loader::discard(&self.files, &buckets))?;
        let events = events.keep();
        self.put_event_rows(&events, generation, &mut batch);
        batch.put(keys::current(self.id), encode_current(generation));
        let made = self.rows.apply(batch).and_then(|()| flush_since(&*self.rows, losses));
        made.map(|()| NewFiles { buckets, events }).map_err(|error| {
            // Stop the node, because the current generation is unknown until the next start. Another attempt might remove the rows of the
            // current generation.
            self.environment
                .tasks
                .fail(format!("partition {}: cannot tell whether a snapshot was installed: {error}", self.id));
            Error::Rows(io::Error::other(error))
        })
    }

    /// Replaces the state in memory with the installed state.
    fn replace(&self, generation: keys::Generation, summary: StateSummary, identities: Identities, files: NewFiles) {
        let mut recent = self.lock_recent();
        let mut inner = self.lock();
        assert!(generation > inner.generation, "generation {generation} replaces {}", inner.generation);
        inner.generation = generation;
        inner.identities_at_applied = identities.untracked();
        inner.identities_at_consumed = identities;
        inner.durable = summary.durable();
        inner.segments.install(files.buckets);
        inner.events.install(files.events);
        inner.summary = summary;
        inner.tail = Tail::default();
        inner.tombstones.0.clear();
        recent.clear();
        inner.recent_dirty = recent.dirty();
        inner.epoch += 1;
        inner.snapshots.clear();
        inner.behind_since = None;
        inner.consumed_bytes = inner.applied_bytes;
        inner.durable_bytes = inner.applied_bytes;
        let (consumed, durable) = (inner.summary.reached(), inner.durable.position);
        drop(inner);
        drop(recent);
        let offset = durable.map(|position| position.offset.0);
        tracing::info!(partition = self.id.0, offset, "installed a snapshot");
        history::record(Observation::SnapshotInstalled {
            group: self.id.into(),
            durable: durable.map(|position| position.offset),
        });
        self.consumed.send_replace(consumed);
        self.durable.send_replace(durable);
    }

    /// Removes old rows until none are left or an error occurs.
    async fn remove_old(self: &Arc<Self>) {
        loop {
            let exclusive = Arc::clone(&self.writing).lock_owned().await;
            let cleaner = Arc::clone(self);
            let removed = self.environment.tasks.blocking(move || cleaner.remove_some_old()).await;
            drop(exclusive);
            match removed {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) => {
                    // The old rows only waste space, so the node continues. The next start retries.
                    tracing::warn!(partition = %self.id, %error, "cannot delete old rollups");
                    return;
                }
            }
        }
    }

    /// Removes some rows of generations that are no longer needed. Returns the number of removed rows, which is zero at the end.
    fn remove_some_old(&self) -> Result<usize, Error> {
        let kept = {
            let inner = self.lock();
            if inner.condition == Condition::Closed {
                return Ok(0);
            }
            let damaged_generation = self.damaged_generation.filter(|_| inner.durable.position.is_none());
            if damaged_generation == Some(0) {
                // It is unknown which generation was damaged, so all are kept.
                return Ok(0);
            }
            BTreeSet::from_iter(damaged_generation.into_iter().chain([inner.generation]))
        };
        let mut from = keys::prefix(self.id, 1).to_vec();
        for generation in kept {
            let removed = remove_some(&*self.rows, &from, &keys::prefix(self.id, generation))?;
            if removed > 0 {
                return Ok(removed);
            }
            from = keys::generation_end(self.id, generation);
        }
        remove_some(&*self.rows, &from, &keys::partition_end(self.id))
    }
}

/// Removes the first [`REMOVE_ROWS`] rows of a range. Returns the number of removed rows.
pub(crate) fn remove_some(rows: &dyn RowStore, from: &[u8], to: &[u8]) -> Result<usize, Error> {
    let found = rows.scan(from, to, REMOVE_ROWS)?;
    let mut batch = RowBatch::default();
    for (key, _) in found {
        batch.remove(key);
    }
    let removed = batch.len();
    if removed > 0 {
        // Request a scrub, because these rows may contain erased data. An erasure that arrives within a snapshot, or after the replica was
        // removed, would not scrub their bytes.
        remains::note(&mut batch);
        rows.apply(batch)?;
    }
    Ok(removed)
}
