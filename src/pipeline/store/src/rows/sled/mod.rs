//! A row store in sled. Only this module uses sled directly.
//!
//! The stored data can be rebuilt from the log or from other replicas. The weaknesses of sled 0.34.7 are handled as follows:
//! - sled's `flush` does not fsync, so every file and directory of the store is synced after a flush.
//! - sled may fail or panic while it opens files after a crash. The directory is then moved aside, and an empty store is opened.
//! - sled opens most damaged files without an error, and overwrites them. See [`inspection`] and [`disk_check`].
//! - After a write has found the disk full, sled rejects all later writes, and also reads of unflushed rows. The database is then reopened,
//!   which keeps at least the flushed rows. [`ReservedSpace`] provides the disk space for reopening.
//! - `transaction` may panic, so it is not used. The flusher thread is not used either.
//! - While sled applies a batch, reads are blocked, and every replaced page stays in memory, about 4 KB for each row. Large batches are
//!   therefore applied in steps, unless they are indivisible. [`Redo`] keeps such a batch until all steps are durable.
//! - sled checks the size of its cache only once in 16,384 accesses, however large the pages are. A read therefore accesses a large row
//!   several times.
//! - sled never releases the space of removed rows. A store that consists mostly of such space is [replaced by a copy](super::sled::copy).

mod batches;
mod compaction;
mod copy;
mod digest;
mod disk_check;
mod files;
mod inspection;
pub(crate) mod opening;
mod redo;

use super::{Parts, Row, RowBatch, RowStore, Syncs, Visit};
use crate::error::Error;
use cluster_base::environment::{has_too_many_files, is_exhausted, lock, read_lock, write_lock};
use digest::Digests;
pub use files::is_snapshot;
use inspection::Inspected;
pub use opening::sync_path;
use opening::{OpenError, ReservedSpace, move_aside, panic_text, reread};
use redo::Redo;
use std::fs;
use std::io;
use std::ops::{Bound, ControlFlow};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, RwLock};

/// Larger batches are applied in steps. This many rows take 16 MiB for replaced pages, and more if their neighbours are large.
const DIRECT_ROWS_MAX: usize = 4 * STEP_ROWS;
/// How many times a read is attempted on a full disk.
const READ_ATTEMPTS_MAX: u32 = 8;
/// Rows in each step of a larger batch. A step takes about 40 ms.
const STEP_ROWS: usize = 1024;
/// A row counts as one extra row for every this many bytes of its value, both in the size of a batch and in accesses to the cache.
const ROW_BYTES: usize = 512;
/// A store is replaced by a copy if its file is this many times as large as its rows. Two to three times is usual.
const WASTE_FACTOR: u64 = 4;
/// A copy is attempted if the free space is this many times as large as the rows.
const COPY_FACTOR: u64 = 3;
/// Less waste than this is not worth a copy.
const WASTE_BYTES_MIN: u64 = 32 << 20;

/// A sled database in a directory of its own.
pub struct SledRows {
    directory: PathBuf,
    cache_bytes: u64,
    /// `None` after [`RowStore::close`], and while the database cannot be reopened.
    db: RwLock<Option<sled::Db>>,
    was_moved_aside: bool,
    reserved: ReservedSpace,
    /// Whether the disk was full, so that the database has to be opened again.
    has_failed: AtomicBool,
    /// How many times a full disk has forced a reopening, see [`RowStore::losses`].
    losses: AtomicU64,
    syncs: Syncs,
    redo: Redo,
    digests: Digests,
    /// Locked while writing. A writer that also needs a [`Draft`] must create the draft before taking this lock.
    ///
    /// [`Draft`]: redo::Draft
    redo_state: Mutex<RedoState>,
}

/// How much of the batch in the redo file has been applied. No other batch is applied until this batch is durable. Otherwise the replay of
/// the redo file after a crash could overwrite newer rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RedoState {
    /// There is no such batch.
    Empty,
    /// Some steps are missing or may be lost, so all steps have to be applied again.
    Partial,
    /// All steps are applied, but not flushed.
    Applied,
}

impl SledRows {
    /// Opens the store in `directory`, which is created if it is missing. If its files are unreadable, the directory is moved
    /// aside, with `now_ms` (wall clock) and the reason in its name, and an empty store is opened. All rows are durable on
    /// return.
    ///
    /// Fails without changing the directory if the cause is external: a missing permission, a full disk, too many open files, or a lock of
    /// another process.
    pub fn open(directory: &Path, now_ms: u64, cache_bytes: u64) -> io::Result<SledRows> {
        SledRows::open_with(directory, now_ms, cache_bytes, |_| Ok(()))
    }

    /// Like [`SledRows::open`]. If rows may be missing or outdated, `note_suspicion` must record that durably.
    pub(crate) fn open_with(
        directory: &Path,
        now_ms: u64,
        cache_bytes: u64,
        note_suspicion: impl FnOnce(&SledRows) -> io::Result<()>,
    ) -> io::Result<SledRows> {
        // First clean up after an interrupted redo file or compaction, because that decides which files are the store.
        let (reserved, redo, syncs) = (ReservedSpace::beside(directory), Redo::beside(directory), Syncs::default());
        redo.reopen(&syncs)?;
        copy::recover(directory)?;
        if !directory.exists() {
            // The redo file belongs to a store that was removed.
            redo.remove(&syncs)?;
        }

        // Open the database. A damaged redo file also makes the store unusable, because half of its batch may be applied.
        let interrupted = match redo.changes() {
            Err(error) if opening::is_external(&error) => return Err(error),
            read => read.map_err(|error| OpenError::Unreadable(error.to_string())),
        };
        let inspect = || inspection::open(directory, now_ms, cache_bytes, &reserved);
        let opened = interrupted.and_then(|batch| Ok((inspect()?, batch)));
        let mut was_moved_aside = false;
        let (Inspected { db, digest }, interrupted) = match opened {
            Ok(opened) => opened,
            Err(OpenError::External(error)) => return Err(error),
            Err(OpenError::Unreadable(reason)) => {
                let aside = move_aside(directory, now_ms, "unopenable")?;
                redo.remove(&syncs)?;
                was_moved_aside = true;
                let aside = aside.map(|path| path.display().to_string());
                tracing::error!(
                    directory = %directory.display(), aside, reason,
                    "the row store cannot be opened and was moved aside; its rows will be rebuilt from the log and \
                     from other nodes"
                );
                (inspect()?, None)
            }
        };
        let rows = SledRows {
            directory: directory.to_path_buf(),
            cache_bytes,
            db: RwLock::new(Some(db)),
            was_moved_aside,
            reserved,
            has_failed: AtomicBool::new(false),
            losses: AtomicU64::new(0),
            syncs,
            redo,
            digests: Digests::beside(directory),
            redo_state: Mutex::new(RedoState::Empty),
        };

        // Record the digest before the replay, because each step updates the digest from its previous value.
        digest.inspect(|digest| rows.digests.push(*digest));
        rows.reserved.grow_fully(directory);
        if let Some(changes) = interrupted {
            tracing::info!("replaying a write that was interrupted when the node last stopped");
            rows.reserved.grow(directory)?;
            rows.apply_steps(changes, &mut rows.lock_redo_state())?;
        }
        // Writes of a process that was killed may be in the page cache only.
        rows.flush()?;
        // Record the suspicion before the digest, because the next start trusts rows whose digest is recorded.
        if digest.is_none() {
            note_suspicion(&rows)?;
            rows.digest()?;
        }
        Ok(rows)
    }

    /// Whether [`SledRows::open`] has moved an unreadable store aside.
    pub fn was_moved_aside(&self) -> bool {
        self.was_moved_aside
    }

    fn with_db<T>(&self, work: impl FnOnce(&sled::Db) -> sled::Result<T>) -> io::Result<T> {
        let db = read_lock(&self.db);
        work(db.as_ref().filter(|_| !self.has_failed.load(Relaxed)).ok_or_else(|| self.closed())?).map_err(io_error)
    }

    /// Runs a read, and retries it if the disk is full. sled may write during a read, and any read may report an earlier failed write.
    /// Fails with `InvalidData` if sled panics, which happens when its files are damaged.
    fn read<T>(&self, mut work: impl FnMut(&sled::Db) -> sled::Result<T>) -> io::Result<T> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let losses = self.losses();
            let read = catch_unwind(AssertUnwindSafe(|| self.with_db(&mut work)));
            match read {
                Ok(Err(error)) if is_exhausted(&error) && attempts < READ_ATTEMPTS_MAX => self.recover_if_full()?,
                Ok(outcome) => return outcome,
                Err(panic) => {
                    self.recover_if_full()?;
                    // The panic means damage, unless a full disk has caused it.
                    if self.losses() == losses || attempts == READ_ATTEMPTS_MAX {
                        return Err(io::Error::new(io::ErrorKind::InvalidData, panic_text(&*panic).to_owned()));
                    }
                }
            }
        }
    }

    /// Reopens the database if a write of sled has failed, because sled then rejects reads of the affected data. A flush is used to detect
    /// the failure, because the writing thread may not have noticed it yet.
    fn recover_if_full(&self) -> io::Result<()> {
        self.write(|state| match self.flush_with(state) {
            Err(error) if is_exhausted(&error) => Ok(()),
            flushed => flushed,
        })
    }

    fn closed(&self) -> io::Error {
        match self.has_failed.load(Relaxed) {
            true => {
                io::Error::new(io::ErrorKind::StorageFull, "there is not enough free space to reopen the row store")
            }
            false => io::Error::other("the row store is closed"),
        }
    }

    fn flush_with(&self, state: &mut RedoState) -> io::Result<()> {
        self.digests.sync();
        match self.noting_full(self.with_db(|db| db.flush())) {
            Err(error) if is_exhausted(&error) => return Err(error),
            flushed => self.syncs.note(flushed.map(drop))?,
        }
        let synced = sync_tree(&self.directory).and_then(|()| self.directory.parent().map_or(Ok(()), sync_path));
        if let Err(error) = &synced
            && has_too_many_files(error)
        {
            return synced; // Not fatal: the file could not be opened, so no fsync has failed.
        }
        self.syncs.note(synced)?;
        self.digests.flushed();
        if *state == RedoState::Applied {
            self.redo.remove(&self.syncs)?;
            *state = RedoState::Empty;
        }
        Ok(())
    }

    /// Notes if a write has found the disk full.
    fn noting_full<T>(&self, written: io::Result<T>) -> io::Result<T> {
        written.inspect_err(|error| {
            if is_exhausted(error) {
                self.note_full();
            }
        })
    }

    /// Notes that the database has to be reopened, which loses the unflushed changes.
    fn note_full(&self) {
        self.digests.forget();
        let has_failed = self.has_failed.swap(true, Relaxed);
        self.losses.fetch_add(u64::from(!has_failed), Relaxed);
    }

    /// Runs `work` as the only writer. Reopens the database if the disk was full before or during the work.
    fn write<T>(&self, work: impl FnOnce(&mut RedoState) -> io::Result<T>) -> io::Result<T> {
        self.syncs.check()?;
        let mut state = self.lock_redo_state();
        self.reopen(&mut state)?;
        let written = work(&mut state);
        self.reopen(&mut state)?;
        written
    }

    fn lock_redo_state(&self) -> MutexGuard<'_, RedoState> {
        lock(&self.redo_state)
    }

    /// Opens the database again if the disk was full.
    fn reopen(&self, state: &mut RedoState) -> io::Result<()> {
        if !self.has_failed.load(Relaxed) {
            return Ok(());
        }
        // The write lock keeps readers out until the new database is open.
        let mut db = write_lock(&self.db);
        drop(db.take());
        if *state == RedoState::Applied {
            *state = RedoState::Partial;
        }
        self.reserved.release()?;
        let opened = opening::open(&self.directory, self.cache_bytes, &self.reserved, reread).map_err(io::Error::from);
        *db = Some(opened.map_err(|error| match opening::is_locked(&error) {
            // The old database keeps its file lock while it is still trying to write. The next call retries.
            true => io::Error::new(io::ErrorKind::StorageFull, error),
            false => error,
        })?);
        self.has_failed.store(false, Relaxed);
        drop(db);
        self.reserved.grow_fully(&self.directory);
        tracing::warn!(directory = %self.directory.display(), "reopened the row store after the disk was full");
        Ok(())
    }
}

impl RowStore for SledRows {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.read(|db| Ok(db.get(key)?.map(|value| value.to_vec())))
    }

    fn may_wait(&self) -> bool {
        self.has_failed.load(Relaxed) || self.redo_state.try_lock().is_err()
    }

    fn visit(&self, from: &[u8], to: &[u8], each: &mut Visit<'_>) -> io::Result<()> {
        if from >= to {
            return Ok(());
        }
        let mut last: Option<sled::IVec> = None;
        let mut panicked = None;
        let visited = self.read(|db| {
            // A repeated read continues after the rows that `each` has seen.
            let seen = last.clone();
            let from = seen.as_ref().map_or(Bound::Included(from), |seen| Bound::Excluded(seen.as_ref()));
            for row in db.range::<&[u8], _>((from, Bound::Excluded(to))) {
                let (key, value) = row?;
                weigh_in_cache(db, &key, &value)?;
                // A panic in `each` does not indicate damaged rows, so it is passed on to the caller.
                match catch_unwind(AssertUnwindSafe(|| each(&key, &value))) {
                    Ok(ControlFlow::Continue(())) => last = Some(key),
                    Ok(ControlFlow::Break(())) => break,
                    Err(panic) => {
                        panicked = Some(panic);
                        break;
                    }
                }
            }
            Ok(())
        });
        panicked.map_or(visited, |panic| resume_unwind(panic))
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<Row>> {
        if from >= to {
            return Ok(None);
        }
        self.read(|db| {
            let Some((key, value)) = db.range(from..to).next_back().transpose()? else { return Ok(None) };
            weigh_in_cache(db, &key, &value)?;
            Ok(Some((key.to_vec(), value.to_vec())))
        })
    }

    fn apply(&self, batch: RowBatch) -> io::Result<()> {
        let rows: usize = batch.changes().iter().map(|(_, value)| weight(value.as_deref())).sum();
        if rows > DIRECT_ROWS_MAX && !batch.is_indivisible() {
            let mut draft = self.draft()?;
            draft.add(&batch)?;
            drop(batch);
            return self.apply_draft(draft);
        }
        self.write(|state| {
            self.reserved.grow(&self.directory)?;
            self.finish(state)?;
            self.apply_step(batch)
        })
    }

    fn apply_parts(&self, parts: &mut Parts<'_>) -> Result<(), Error> {
        let first = parts.next().transpose()?.unwrap_or_default();
        let Some(second) = parts.next() else { return Ok(self.apply(first)?) };
        let mut draft = self.draft()?;
        for part in [Ok(first), second].into_iter().chain(parts) {
            draft.add(&part?)?;
        }
        Ok(self.apply_draft(draft)?)
    }

    fn losses(&self) -> u64 {
        self.losses.load(Relaxed)
    }

    fn finish_interrupted(&self) -> io::Result<()> {
        self.write(|state| self.finish(state).map(drop))
    }

    fn flush(&self) -> io::Result<()> {
        self.write(|state| self.flush_with(state))
    }

    fn compact(&self, free_bytes: u64) -> io::Result<()> {
        let file_bytes = fs::metadata(self.directory.join("db"))?.len();
        let worth_below = (file_bytes.saturating_sub(WASTE_BYTES_MIN)).min(free_bytes) / WASTE_FACTOR;
        self.replace_by_copy(worth_below).map(drop)
    }

    fn scrub(&self, free_bytes: u64) -> io::Result<bool> {
        self.replace_by_copy(free_bytes / COPY_FACTOR)
    }

    fn remove_asides(&self, before_ms: u64) -> io::Result<()> {
        opening::remove_asides(&self.directory, before_ms)
    }

    fn close(&self) -> io::Result<()> {
        self.flush()?;
        let db = write_lock(&self.db).take();
        drop(db);
        Ok(())
    }
}

/// Returns how many small rows a row with this value counts as.
fn weight(value: Option<&[u8]>) -> usize {
    1 + value.map_or(0, <[u8]>::len) / ROW_BYTES
}

/// Accesses a row that was just read until the number of accesses equals its weight, so that sled checks its cache size often enough.
fn weigh_in_cache(db: &sled::Db, key: &[u8], value: &[u8]) -> sled::Result<()> {
    (1..weight(Some(value))).try_for_each(|_| db.contains_key(key).map(drop))
}

fn io_error(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        sled::Error::Corruption { .. } => io::Error::new(io::ErrorKind::InvalidData, error),
        error => io::Error::other(error),
    }
}

/// Fsyncs the files and directories of a store. sled may remove an old snapshot or blob in the meantime.
fn sync_tree(directory: &Path) -> io::Result<()> {
    files::list(directory)?.iter().try_for_each(|file| sync_path(file))?;
    sync_path(&directory.join(files::BLOBS))?;
    sync_path(directory)
}

#[cfg(test)]
mod tests;
