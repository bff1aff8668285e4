//! A row store for the simulator: all rows in memory, with a journal in one file.
//!
//! sled accesses its files directly, so the simulator could not damage them. This store uses the environment's disk, which loses unsynced
//! data, tears writes and flips bits.
//!
//! ```text
//!   file:    magic and version (8)  record*
//!   record:  body length u32 LE | crc32c u32 LE of (record's position u64 LE, body) | body
//!   body:    change*      as `rows` encodes them
//! ```
//!
//! A record is one batch. Opening keeps the records before the first damaged record, and truncates the rest. The map is then as of an
//! earlier batch, and the replica replays the log from there. When the file is much larger than its rows, the rows are written to a new
//! file, which replaces the old file.

use super::{ASIDE_MAX, CHANGE_HEADER_BYTES, Row, RowBatch, RowStore, Syncs, Visit, decode, encode};
use cluster_base::environment::{Access, Disk, File, is_exhausted, lock};
use cluster_base::history::{self, Observation};
use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

/// The first bytes of the file. The last of these bytes is the version.
const MAGIC: &[u8; 8] = b"hmrows\0\x01";
const NAME: &str = "rows.journal";
const NAME_NEW: &str = "rows.journal.new";

/// Length and checksum before each body.
const RECORD_HEADER_BYTES: u64 = 8;
/// The maximum size of a record, which is far more than a flush writes (100,000 rows of 2 KB). A greater length means damage.
const RECORD_BYTES_MAX: u64 = 1 << 30;
/// About how many bytes a record of a rewritten file has.
const REWRITE_RECORD_BYTES: usize = 256 * 1024;
/// A file is rewritten when it is larger than this, and more than twice as large as its rows.
const REWRITE_FILE_BYTES_MIN: u64 = 1024 * 1024;

/// An ordered map with a journal.
pub struct JournalRows {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    journal: Mutex<Option<Journal>>,
    syncs: Syncs,
    was_moved_aside: bool,
}

struct Journal {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    file: Box<dyn File>,
    /// Where the next record goes.
    end: u64,
    /// Bytes that the rows alone would take in the file.
    row_bytes: u64,
}

impl JournalRows {
    /// Opens the journal in `directory` of `disk`, or creates it. A file of another version is moved aside, with `now_ms` (wall
    /// clock) in its name. All rows are durable on return.
    pub fn open(disk: Arc<dyn Disk>, directory: &Path, now_ms: u64) -> io::Result<JournalRows> {
        disk.create_directory(directory)?;
        let names = disk.list(directory)?;
        if names.iter().any(|name| name == NAME_NEW) {
            disk.remove(&directory.join(NAME_NEW))?;
        }
        let path = directory.join(NAME);
        let mut file = if names.iter().any(|name| name == NAME) {
            disk.open(&path, Access::Cached)?
        } else {
            create(&*disk, directory)?
        };
        let was_moved_aside = !is_ours(&*file)?;
        if was_moved_aside {
            tracing::error!(
                file = %path.display(),
                "the row journal is unreadable and was moved aside; its rows will be rebuilt"
            );
            history::record(Observation::StoreMovedAside);
            drop(file);
            move_aside(&*disk, directory, now_ms, "unopenable")?;
            file = create(&*disk, directory)?;
        }
        // Data that an earlier process failed to sync may still be in the page cache, and would be lost in the next power cut.
        file.reread()?;
        let journal = Journal::load(file)?;
        journal.file.sync()?;
        disk.sync_directory(directory)?;
        Ok(JournalRows {
            disk,
            directory: directory.to_path_buf(),
            journal: Mutex::new(Some(journal)),
            syncs: Syncs::default(),
            was_moved_aside,
        })
    }

    /// Whether [`JournalRows::open`] has moved an unreadable file aside.
    pub fn was_moved_aside(&self) -> bool {
        self.was_moved_aside
    }

    fn lock(&self) -> MutexGuard<'_, Option<Journal>> {
        lock(&self.journal)
    }

    fn with<T>(&self, work: impl FnOnce(&mut Journal) -> io::Result<T>) -> io::Result<T> {
        work(self.lock().as_mut().ok_or_else(|| io::Error::other("the row store is closed"))?)
    }
}

impl RowStore for JournalRows {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.with(|journal| Ok(journal.rows.get(key).cloned()))
    }

    fn visit(&self, from: &[u8], to: &[u8], each: &mut Visit<'_>) -> io::Result<()> {
        if from >= to {
            return Ok(());
        }
        self.with(|journal| {
            // The iteration breaks only if `each` breaks, so the result carries no information.
            let _ = journal.range(from, to).try_for_each(|(key, value)| each(key, value));
            Ok(())
        })
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<Row>> {
        if from >= to {
            return Ok(None);
        }
        self.with(|journal| Ok(journal.range(from, to).next_back().map(owned)))
    }

    fn apply(&self, batch: RowBatch) -> io::Result<()> {
        self.syncs.check()?;
        self.with(|journal| journal.apply(batch))
    }

    fn flush(&self) -> io::Result<()> {
        self.syncs.check()?;
        self.with(|journal| {
            // Rewrite a journal that is mostly outdated records. On a full disk, skip the rewrite and sync the old file instead.
            if journal.end > REWRITE_FILE_BYTES_MIN && journal.end / 2 > journal.row_bytes {
                match journal.rewrite(&*self.disk, &self.directory) {
                    Err(error) if is_exhausted(&error) => match self.disk.remove(&self.directory.join(NAME_NEW)) {
                        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                        _ => {}
                    },
                    outcome => return self.syncs.note(outcome),
                }
            }
            self.syncs.note(journal.file.sync())
        })
    }

    fn close(&self) -> io::Result<()> {
        self.flush()?;
        self.lock().take();
        Ok(())
    }
}

impl Journal {
    fn load(file: Box<dyn File>) -> io::Result<Journal> {
        let length = file.len()?;
        let mut journal = Journal { rows: BTreeMap::new(), file, end: MAGIC.len() as u64, row_bytes: 0 };
        while let Some(body) = read_record(&*journal.file, journal.end, length)? {
            let Some(changes) = decode(&body) else { break };
            for (key, value) in changes {
                journal.change(key, value);
            }
            journal.end += RECORD_HEADER_BYTES + body.len() as u64;
        }
        if journal.end < length {
            tracing::warn!(
                bytes = length - journal.end,
                position = journal.end,
                "truncated the unreadable end of the row journal"
            );
            journal.file.set_len(journal.end)?;
        }
        Ok(journal)
    }

    fn range(&self, from: &[u8], to: &[u8]) -> std::collections::btree_map::Range<'_, Vec<u8>, Vec<u8>> {
        self.rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
    }

    fn apply(&mut self, batch: RowBatch) -> io::Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let body = encode(batch.changes().iter().map(|(key, value)| (&key[..], value.as_deref())));
        match write_record(&*self.file, self.end, &body) {
            Ok(end) => self.end = end,
            Err(error) => {
                // The next record overwrites the remains of this record. If the truncation fails, some bytes may stay behind the next
                // record, but they fail the checksum.
                let _ = self.file.set_len(self.end);
                return Err(error);
            }
        }
        for (key, value) in batch {
            self.change(key, value);
        }
        Ok(())
    }

    fn change(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let key_bytes = key.len();
        let added = value.as_ref().map_or(0, |value| change_bytes(key_bytes, value));
        let old = match value {
            Some(value) => self.rows.insert(key, value),
            None => self.rows.remove(&key),
        };
        self.row_bytes = self.row_bytes + added - old.map_or(0, |old| change_bytes(key_bytes, &old));
    }

    /// Writes all rows to a new file, which replaces the old file; durable on return.
    fn rewrite(&mut self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        let path = directory.join(NAME_NEW);
        let file = disk.create(&path, Access::Cached)?;
        file.write_at(&mut [IoSlice::new(MAGIC)], 0)?;
        let mut end = MAGIC.len() as u64;
        let mut rows = self.rows.iter().peekable();
        while rows.peek().is_some() {
            let mut bytes = 0;
            let mut changes = Vec::new();
            while bytes < REWRITE_RECORD_BYTES
                && let Some((key, value)) = rows.next()
            {
                bytes += key.len() + value.len();
                changes.push((&key[..], Some(&value[..])));
            }
            end = write_record(&*file, end, &encode(changes.into_iter()))?;
        }
        file.sync()?;
        disk.rename(&path, &directory.join(NAME))?;
        disk.sync_directory(directory)?;
        self.file = file;
        self.end = end;
        Ok(())
    }
}

/// Renames the journal, and removes the oldest such files beyond [`ASIDE_MAX`]. Durable on return.
pub fn move_aside(disk: &dyn Disk, directory: &Path, now_ms: u64, reason: &str) -> io::Result<()> {
    if disk.list(directory)?.iter().any(|name| name == NAME) {
        disk.rename(&directory.join(NAME), &directory.join(format!("{NAME}.aside-{now_ms:013}-{reason}")))?;
    }
    let mut old = disk.list(directory)?;
    old.retain(|name| name.starts_with(NAME) && name.contains(".aside-"));
    while old.len() > ASIDE_MAX {
        disk.remove(&directory.join(old.remove(0)))?;
    }
    disk.sync_directory(directory)
}

fn create(disk: &dyn Disk, directory: &Path) -> io::Result<Box<dyn File>> {
    let file = disk.create(&directory.join(NAME), Access::Cached)?;
    write_magic(&*file)?;
    file.sync()?;
    disk.sync_directory(directory)?;
    Ok(file)
}

fn write_magic(file: &dyn File) -> io::Result<()> {
    file.write_at(&mut [IoSlice::new(MAGIC)], 0)
}

/// Returns whether the file is a journal of this version. If the creation of the file was interrupted, completes it.
fn is_ours(file: &dyn File) -> io::Result<bool> {
    if file.len()? < MAGIC.len() as u64 {
        write_magic(file)?;
        return Ok(true);
    }
    let mut magic = [0; MAGIC.len()];
    file.read_at(&mut magic, 0)?;
    if magic == [0; MAGIC.len()] {
        // A power cut kept the file's length but not its bytes. The file was never synced, so no durable data is lost.
        file.set_len(0)?;
        write_magic(file)?;
        return Ok(true);
    }
    Ok(magic == *MAGIC)
}

fn owned((key, value): (&Vec<u8>, &Vec<u8>)) -> Row {
    (key.clone(), value.clone())
}

fn change_bytes(key_bytes: usize, value: &[u8]) -> u64 {
    (CHANGE_HEADER_BYTES + key_bytes + value.len()) as u64
}

fn checksum(position: u64, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&position.to_le_bytes()), body)
}

/// Writes one record. Returns the position after it.
fn write_record(file: &dyn File, position: u64, body: &[u8]) -> io::Result<u64> {
    let length = body.len() as u64;
    if length > RECORD_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("a batch of {length} bytes is too large")));
    }
    let mut header = [0; RECORD_HEADER_BYTES as usize];
    header[..4].copy_from_slice(&(length as u32).to_le_bytes());
    header[4..].copy_from_slice(&checksum(position, body).to_le_bytes());
    file.write_at(&mut [IoSlice::new(&header), IoSlice::new(body)], position)?;
    Ok(position + RECORD_HEADER_BYTES + length)
}

/// Returns the body of the record at `position`; `None` if the record is incomplete or damaged.
fn read_record(file: &dyn File, position: u64, file_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    if position + RECORD_HEADER_BYTES > file_bytes {
        return Ok(None);
    }
    let mut header = [0; RECORD_HEADER_BYTES as usize];
    file.read_at(&mut header, position)?;
    let [a, b, c, d, e, f, g, h] = header;
    let length = u64::from(u32::from_le_bytes([a, b, c, d]));
    if length == 0 || length > RECORD_BYTES_MAX || position + RECORD_HEADER_BYTES + length > file_bytes {
        return Ok(None);
    }
    let mut body = vec![0; length as usize];
    file.read_at(&mut body, position + RECORD_HEADER_BYTES)?;
    Ok((checksum(position, &body) == u32::from_le_bytes([e, f, g, h])).then_some(body))
}

#[cfg(test)]
mod tests;
