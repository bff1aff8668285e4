//! Streams a partition's whole state, as of one moment, to another replica. The sending replica continues to apply entries and to flush.
//!
//! A snapshot is a sequence of chunks. Each is a sealed layout (version 1, CRC32C) that begins with its type:
//!
//! | type | then |
//! |---|---|
//! | 0 header, the first chunk | the state's row ([`crate::state::summary`]; length, bytes) |
//! | 1 rows | number of rows (varint), then per row the suffix of its key ([`crate::rows::keys`]) and its value (length, bytes each) |
//! | 2 end, the last chunk | number of rows in all (varint) |
//!
//! The rows are sent in this order:
//! 1. The windows of producers, of ingest nodes, of bodies and of points. The head of each window precedes its chunks.
//! 2. The hours of apps.
//! 3. The chunks of routes and minutes.
//! 4. The [retained events](crate::events::transfer).
//! 5. The quarantined entries.
//!
//! Retained events have checksums instead of a digest. Every other group is sorted by suffix, and is covered by the digests in the header.
//! In a snapshot, each hour is a separate row and each bucket is one segment. Each replica chooses its own blocks and segments.
//!
//! Capturing copies no rollups. The rollups are read from the row store page by page, as the receiver requests them. If a flush overwrites
//! a row that has not been sent yet, the flush saves the old value in the snapshot's [`Overlay`].

pub mod install;
pub mod overlay;
pub mod totals;

use super::blocks::SeriesHour;
use super::error::{Error, damaged};
use super::rows::Row;
use super::state::{Condition, PartitionState, Shared};
use crate::dedup::sequence_windows::{Owner, SequenceWindow, Slot};
use crate::dedup::{BodyPage, IngestNodeSlot, PointsPage, ProducerSlot};
use crate::delete::tombstones::Tombstones;
use crate::events::transfer;
use crate::rows::keys;
use crate::rows::keys::{Generation, RowKind};
use crate::segments::list::Buckets;
use crate::segments::merge::AllEntries;
use crate::state::quarantine;
use crate::state::summary::{StateSummary, row_hash};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::lock;
use cluster_base::{SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotChunks};
use hourmark_model::format::codec::{put_bytes, put_varint};
use hourmark_model::format::{StoredRollup, codec};
use hourmark_model::segment::{Bucket, Chunk, SeriesKey};
use overlay::Overlay;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

/// Version of a chunk's layout.
pub(crate) const VERSION: u8 = 1;
pub(crate) const TYPE_HEADER: u8 = 0;
pub(crate) const TYPE_ROWS: u8 = 1;
pub(crate) const TYPE_END: u8 = 2;

/// Bytes of a chunk besides its rows (version, checksum, type, number of rows), rounded up.
const CHUNK_OVERHEAD_BYTES: usize = 32;

/// Rows that are read from the store at a time.
const PAGE_ROWS: usize = 256;

/// A captured state, and the progress of sending it.
pub struct Capture {
    shared: Arc<Shared>,
    generation: Generation,
    summary: StateSummary,
    overlay: Arc<Mutex<Overlay>>,
    producers: BTreeMap<Owner, Arc<SequenceWindow<ProducerSlot>>>,
    ingest_nodes: BTreeMap<Owner, Arc<SequenceWindow<IngestNodeSlot>>>,
    bodies: BTreeMap<Owner, Arc<SequenceWindow<BodyPage>>>,
    points: BTreeMap<Owner, Arc<SequenceWindow<PointsPage>>>,
    /// Rows of quarantined entries that may not be in the row store.
    quarantined: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The offsets of the entries in `quarantined`, and of released ones. The row store may still have their earlier versions.
    unwritten_entries: BTreeSet<u64>,
    quarantine_changes: usize,
    tombstones: Tombstones,
    segments: AllEntries,
    events: transfer::Sender,
    /// What to read next.
    stage: Stage,
    /// Rows that were read and not sent yet.
    pending: VecDeque<Row>,
    rows_sent: u64,
}

/// The part of the state that is read next. The suffix in `Quarantined` is the start of the next page.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Stage {
    Header,
    Producers,
    IngestNodes,
    Bodies,
    Points,
    Rollups,
    Segments,
    Events,
    Quarantined(Vec<u8>),
    End,
    Over,
}

impl PartitionState {
    /// Captures the state as of `consumed`. Fails if the state is broken or closed.
    pub(crate) fn capture(&self) -> Result<Capture, Error> {
        let _long_hold = self.shared.begin_long_hold();
        let recent = self.shared.lock_recent();
        let unwritten = recent.unwritten();
        let mut inner = self.shared.lock();
        match inner.condition {
            Condition::Sound if !inner.is_changing => {}
            Condition::Sound | Condition::Broken => {
                return Err(self.shared.broken("an earlier entry could not be applied".to_owned()));
            }
            Condition::Closed => return Err(Error::Closed),
        }
        // Register the overlay under the locks, so that every later flush saves the old values in it.
        let overlay = Arc::new(Mutex::new(Overlay::new(&unwritten.series)));
        inner.snapshots.retain(|overlay| overlay.strong_count() > 0);
        inner.snapshots.push(Arc::downgrade(&overlay));
        Ok(Capture {
            shared: Arc::clone(&self.shared),
            generation: inner.generation,
            summary: inner.summary.clone(),
            overlay,
            producers: inner.identities_at_consumed.producers.owners().clone(),
            ingest_nodes: inner.identities_at_consumed.ingest_nodes.owners().clone(),
            bodies: inner.identities_at_consumed.bodies.pages.owners().clone(),
            points: inner.identities_at_consumed.points.pages.owners().clone(),
            quarantined: unwritten.quarantined.values().flatten().flat_map(quarantine::rows).collect(),
            unwritten_entries: unwritten.quarantined.keys().copied().collect(),
            quarantine_changes: inner.quarantine_changes,
            tombstones: inner.tombstones.clone(),
            segments: AllEntries::new(Buckets::clone(inner.segments.buckets()), &self.shared.sketch),
            events: transfer::Sender { pages: inner.events.pages().clone(), next: inner.summary.retained.mark.first },
            stage: Stage::Header,
            pending: VecDeque::new(),
            rows_sent: 0,
        })
    }
}

impl Capture {
    /// Returns the summary of the captured state.
    pub fn summary(&self) -> &StateSummary {
        &self.summary
    }

    /// Returns the generation whose rows are read.
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// The snapshot in the form that the log sends.
    pub fn into_snapshot(self) -> Snapshot {
        Snapshot { durable: self.summary.durable(), chunks: Box::new(Chunks(Some(self))) }
    }

    /// The next chunk, `None` after the last. Blocks.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        if self.stage == Stage::Header {
            self.stage = Stage::Producers;
            return Ok(Some(header_chunk(&self.summary)));
        }
        let mut rows = Vec::new();
        let mut bytes = CHUNK_OVERHEAD_BYTES;
        loop {
            // Fills the chunk. A row that no longer fits goes into the next one.
            while let Some((suffix, value)) = self.pending.pop_front() {
                let row_bytes = suffix.len() + value.len() + 10;
                if bytes + row_bytes > SNAPSHOT_CHUNK_BYTES_MAX {
                    assert!(!rows.is_empty(), "a row of {row_bytes} bytes does not fit a chunk");
                    self.pending.push_front((suffix, value));
                    return Ok(Some(rows_chunk(&rows)));
                }
                bytes += row_bytes;
                self.rows_sent += 1;
                rows.push((suffix, value));
            }
            match self.stage {
                Stage::End | Stage::Over if !rows.is_empty() => return Ok(Some(rows_chunk(&rows))),
                Stage::End => {
                    self.stage = Stage::Over;
                    return Ok(Some(end_chunk(self.rows_sent)));
                }
                Stage::Over => return Ok(None),
                _ => self.read_on()?,
            }
        }
    }

    /// Returns the next rollups; `None` after the last. Rollups that are returned here do not appear in any chunk. Blocks.
    pub fn next_rollups(&mut self) -> Result<Option<Vec<(SeriesHour, StoredRollup)>>, Error> {
        if self.lock_overlay().is_over() {
            return Ok(None);
        }
        let taken = self.lock_overlay().taken();
        let page = self.shared.blocks(self.generation).page(taken);
        self.check_current()?;
        let page = page.inspect_err(|error| self.shared.report(self.generation, error))?;
        let mut overlay = self.lock_overlay();
        if overlay.is_abandoned() {
            return Err(Error::Busy);
        }
        let mut page = overlay.take_page(page);
        drop(overlay);
        page.retain(|((series, hour), stored)| !self.tombstones.hide(series, *hour, stored));
        Ok(Some(page))
    }

    /// Calls `out` for the next chunks of routes and minutes, which then do not appear in any chunk of the snapshot. Chunks larger than
    /// `bytes_max` are split. Returns false if none were left. Blocks.
    pub fn next_series(
        &mut self,
        bytes_max: usize,
        out: &mut dyn FnMut(Bucket, SeriesKey<'_>, Chunk<'_>),
    ) -> Result<bool, Error> {
        let has_read = self.segments.step(bytes_max, out);
        self.check_current()?;
        has_read.inspect_err(|error| self.shared.report(self.generation, error))
    }

    /// Returns the segments that are still to be read.
    pub fn segments(&mut self) -> &mut AllEntries {
        &mut self.segments
    }

    /// Leaves out the retained events, so that their files can expire meanwhile.
    pub fn skip_events(&mut self) {
        self.events = transfer::Sender::default();
    }

    /// Takes the windows of the producers, which then do not appear in any chunk.
    pub fn take_producers(&mut self) -> BTreeMap<Owner, Arc<SequenceWindow<ProducerSlot>>> {
        std::mem::take(&mut self.producers)
    }

    /// Takes the oldest generation of bodies that is left.
    pub fn next_bodies(&mut self) -> Option<(Owner, Arc<SequenceWindow<BodyPage>>)> {
        self.bodies.pop_first()
    }

    /// Takes the next address of the table of points.
    pub fn next_points(&mut self) -> Option<(Owner, Arc<SequenceWindow<PointsPage>>)> {
        self.points.pop_first()
    }

    /// Returns the XOR of the hashes of the rows of quarantined entries. This skips all chunks that have not been read yet. Blocks.
    pub fn quarantine_digest(&mut self) -> Result<u64, Error> {
        self.stage = Stage::Quarantined(vec![RowKind::Quarantined as u8]);
        let mut digest = 0;
        while self.stage != Stage::End {
            self.read_on()?;
            self.pending.drain(..).for_each(|(suffix, value)| digest ^= row_hash(&suffix, &value));
        }
        Ok(digest)
    }

    /// Limits the size of the old values that flushes save for this capture. Once the limit is exceeded, reading rollups fails
    /// with [`Error::Busy`].
    pub fn limit_kept_bytes(&self, bytes_max: usize) {
        self.lock_overlay().limit(bytes_max);
    }

    /// Fails if rows of the captured generation may have been removed, or if an erasure or a replay has changed a quarantined entry.
    fn check_current(&self) -> Result<(), Error> {
        let inner = self.shared.lock();
        match inner.condition {
            Condition::Closed => Err(Error::Closed),
            _ if inner.generation != self.generation => Err(Error::Replaced),
            _ if inner.quarantine_changes != self.quarantine_changes => Err(Error::Busy),
            _ => Ok(()),
        }
    }

    /// Reads the next rows into `pending`, and moves to the next stage after the last rows of a stage.
    fn read_on(&mut self) -> Result<(), Error> {
        let (rows, next) = match self.stage.clone() {
            Stage::Producers => match self.producers.pop_first() {
                Some((owner, window)) => (window_rows(&owner, &window, PRODUCER_KINDS), Stage::Producers),
                None => (Vec::new(), Stage::IngestNodes),
            },
            Stage::IngestNodes => match self.ingest_nodes.pop_first() {
                Some((owner, window)) => (window_rows(&owner, &window, INGEST_NODE_KINDS), Stage::IngestNodes),
                None => (Vec::new(), Stage::Bodies),
            },
            Stage::Bodies => match self.next_bodies() {
                Some((owner, window)) => (window_rows(&owner, &window, BODY_KINDS), Stage::Bodies),
                None => (Vec::new(), Stage::Points),
            },
            Stage::Points => match self.next_points() {
                Some((owner, window)) => (window_rows(&owner, &window, POINTS_KINDS), Stage::Points),
                None => (Vec::new(), Stage::Rollups),
            },
            Stage::Rollups => match self.next_rollups()? {
                Some(page) => {
                    let rows =
                        page.iter().map(|((series, hour), stored)| (series.suffix(*hour), stored.encode().into()));
                    (rows.collect(), Stage::Rollups)
                }
                None => (Vec::new(), Stage::Segments),
            },
            Stage::Segments => {
                let mut rows = Vec::new();
                let has_read = self.next_series(SNAPSHOT_CHUNK_BYTES_MAX / 2, &mut |bucket, key, chunk| {
                    rows.push(([&keys::segments(bucket), key.0].concat(), chunk.0.to_vec()));
                })?;
                (rows, if has_read { Stage::Segments } else { Stage::Events })
            }
            Stage::Events => {
                let rows = self.events.next_rows(&self.shared.event_files, &self.tombstones);
                self.check_current()?;
                match rows? {
                    Some(rows) => (rows, Stage::Events),
                    None => (Vec::new(), Stage::Quarantined(vec![RowKind::Quarantined as u8])),
                }
            }
            Stage::Quarantined(from) => {
                let (page, end) = self.page(&from, RowKind::Quarantined)?;
                let is_last = end == kind_end(RowKind::Quarantined);
                (self.quarantined_page(page, &end), if is_last { Stage::End } else { Stage::Quarantined(end) })
            }
            Stage::Header | Stage::End | Stage::Over => (Vec::new(), Stage::Over),
        };
        self.pending.extend(rows);
        self.stage = next;
        Ok(())
    }

    /// Returns a page of the row store that starts at the suffix `from`, and the suffix at which the next page starts.
    fn page(&self, from: &[u8], kind: RowKind) -> Result<(Vec<Row>, Vec<u8>), Error> {
        let end = kind_end(kind);
        let (from, to) = (self.shared.key(self.generation, from), self.shared.key(self.generation, &end));
        let page = self.shared.rows.scan(&from, &to, PAGE_ROWS)?;
        self.check_current()?;
        let mut rows = Vec::with_capacity(page.len());
        for (key, value) in page {
            let (_, suffix) = keys::split(&key).ok_or_else(|| damaged(self.shared.id, &key, "key"))?;
            rows.push((suffix.to_vec(), value));
        }
        let next = match rows.last() {
            Some((last, _)) if rows.len() == PAGE_ROWS => [last, &[0][..]].concat(),
            _ => end,
        };
        Ok((rows, next))
    }

    /// Completes a page of quarantined entries with the entries from memory, and leaves out entries after the captured `consumed`.
    /// Quarantined entries change so rarely that they have no overlay.
    fn quarantined_page(&mut self, page: Vec<Row>, end: &[u8]) -> Vec<Row> {
        let consumed = self.summary.offset().map(|offset| offset.0);
        let later = self.quarantined.split_off(end);
        let mut rows = std::mem::replace(&mut self.quarantined, later);
        let is_unwritten = |(offset, _)| self.unwritten_entries.contains(&offset);
        rows.extend(page.into_iter().filter(|(suffix, _)| !keys::split_quarantined(suffix).is_some_and(is_unwritten)));
        rows.into_iter()
            .filter(|(suffix, _)| keys::split_quarantined(suffix).map(|(offset, _)| offset) <= consumed)
            .collect()
    }

    fn lock_overlay(&self) -> MutexGuard<'_, Overlay> {
        lock(&self.overlay)
    }
}

/// The chunks of a capture. `None` after an error.
struct Chunks(Option<Capture>);

#[async_trait]
impl SnapshotChunks for Chunks {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let mut capture = self.0.take().ok_or_else(|| io::Error::other("the snapshot has already failed"))?;
        // Fail early. The snapshot would fail at the damaged file anyway, and the receiver can use another replica.
        if let Some(damage) = capture.shared.files.damage().first() {
            return Err(damaged(capture.shared.id, &[], damage).into());
        }
        let tasks = capture.shared.environment.tasks.clone();
        let (capture, chunk) = tasks
            .blocking(move || {
                let chunk = capture.next_chunk();
                (capture, chunk)
            })
            .await;
        let chunk = chunk?;
        self.0 = Some(capture);
        Ok(chunk)
    }

    fn feature_level(&self) -> u16 {
        SNAPSHOT_LEVEL
    }
}

/// The feature level that a node needs to install a snapshot. Any snapshot may have compressed exemplars and a lead of the clock.
const SNAPSHOT_LEVEL: u16 = 23;

const PRODUCER_KINDS: [RowKind; 2] = [RowKind::ProducerHead, RowKind::ProducerChunk];
const BODY_KINDS: [RowKind; 2] = [RowKind::BodyHead, RowKind::BodyPage];
const POINTS_KINDS: [RowKind; 2] = [RowKind::PointsHead, RowKind::PointsPage];
const INGEST_NODE_KINDS: [RowKind; 2] = [RowKind::IngestNodeHead, RowKind::IngestNodeChunk];

/// The rows of a window, its head first.
fn window_rows<T: Slot>(owner: &Owner, window: &SequenceWindow<T>, [head, chunk]: [RowKind; 2]) -> Vec<Row> {
    let mut rows = vec![(keys::head(head, owner), window.encode_head())];
    rows.extend(window.chunks().map(|(number, slots)| (keys::chunk(chunk, owner, number), slots.encode())));
    rows
}

/// The first suffix after all rows of a kind.
fn kind_end(kind: RowKind) -> Vec<u8> {
    vec![kind as u8 + 1]
}

fn header_chunk(summary: &StateSummary) -> Bytes {
    let mut out = codec::begin(VERSION);
    out.push(TYPE_HEADER);
    put_bytes(&mut out, &summary.encode());
    codec::seal(out)
}

fn rows_chunk(rows: &[Row]) -> Bytes {
    let mut out = codec::begin(VERSION);
    out.push(TYPE_ROWS);
    put_varint(&mut out, rows.len() as u128);
    for (suffix, value) in rows {
        put_bytes(&mut out, suffix);
        put_bytes(&mut out, value);
    }
    let sealed = codec::seal(out);
    assert!(sealed.len() <= SNAPSHOT_CHUNK_BYTES_MAX, "a chunk of {} bytes", sealed.len());
    sealed
}

fn end_chunk(rows: u64) -> Bytes {
    let mut out = codec::begin(VERSION);
    out.push(TYPE_END);
    put_varint(&mut out, u128::from(rows));
    codec::seal(out)
}
