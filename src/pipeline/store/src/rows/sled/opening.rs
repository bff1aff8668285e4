//! Opens sled's files after a crash, or on a full disk.
//!
//! sled writes a snapshot of its page table when it opens, which needs disk space. Without that space, a node with a full disk could not
//! serve reads, and would consider its store damaged. [`ReservedSpace`] therefore reserves the space in advance.

use super::files;
use crate::rows::ASIDE_MAX;
use cluster_base::environment::{at_path, is_exhausted, os_error};
use std::fs;
use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Space is reserved in steps of this many bytes.
const RESERVE_STEP_BYTES: u64 = 4 * 1024 * 1024;
/// sled's snapshot may take 1/32 of the data file. Measured: 1.5 %.
const RESERVE_SHARE: u64 = 32;

/// Files are read in pieces of this many bytes.
const READ_BYTES: usize = 1024 * 1024;

/// Attempts to open a locked store, and the pause between them: five seconds in all.
const LOCK_ATTEMPTS_MAX: u32 = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// Linux's EIO, ENFILE and EMFILE. `io::ErrorKind` has no names for them.
const DISK_FAILED: i32 = 5;
const OPEN_FILES_OF_SYSTEM: i32 = 23;
const OPEN_FILES_OF_PROCESS: i32 = 24;

/// A file beside a store that reserves disk space for opening it.
pub struct ReservedSpace {
    path: PathBuf,
}

impl ReservedSpace {
    /// The reserved space of the store in `directory`.
    pub fn beside(directory: &Path) -> ReservedSpace {
        ReservedSpace { path: directory.with_extension("room") }
    }

    /// Reserves one more step, unless the reserve is already enough to open the store in `directory`. Fails with `StorageFull` if nothing
    /// is reserved and there is no space for even one step.
    pub fn grow(&self, directory: &Path) -> io::Result<()> {
        let held = length(&self.path)?;
        if held > length(&directory.join("db"))? / RESERVE_SHARE {
            return Ok(());
        }
        let mut file = at_path(&self.path, |path| fs::OpenOptions::new().create(true).append(true).open(path))?;
        match io::copy(&mut io::repeat(0xaa).take(RESERVE_STEP_BYTES), &mut file).and_then(|_| file.sync_all()) {
            Err(error) if is_exhausted(&error) && held > 0 => file.set_len(held),
            Err(error) => file.set_len(held).and(Err(error)),
            Ok(()) => Ok(()),
        }
    }

    /// Reserves as much as opening the store may take, or as much as the disk has.
    pub fn grow_fully(&self, directory: &Path) {
        let held = || length(&self.path).unwrap_or_default();
        loop {
            let before = held();
            if self.grow(directory).is_err() || held() == before {
                return;
            }
        }
    }

    /// Releases the reserved space.
    pub fn release(&self) -> io::Result<()> {
        remove_if_there(&self.path)
    }
}

/// Why a store did not open.
#[derive(Debug)]
pub enum OpenError {
    /// The files cannot be read. The store has to be replaced by an empty store.
    Unreadable(String),
    /// The cause is external, such as a missing permission, a full disk or a lock. The files may be intact.
    External(io::Error),
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> OpenError {
        OpenError::External(error)
    }
}

impl From<OpenError> for io::Error {
    fn from(error: OpenError) -> io::Error {
        match error {
            OpenError::External(error) => error,
            OpenError::Unreadable(reason) => io::Error::other(reason),
        }
    }
}

/// Opens the store in `directory`, which is created if it is missing. If opening fails and a full disk may be the cause, releases the
/// reserved space and retries.
///
/// `reread` is called for each file before opening. Pass [`reread`] or [`reread_whole`].
pub fn open(
    directory: &Path,
    cache_bytes: u64,
    room: &ReservedSpace,
    reread: fn(&Path) -> io::Result<()>,
) -> Result<sled::Db, OpenError> {
    match open_unlocked(directory, cache_bytes, reread) {
        Err(OpenError::External(error)) if !is_exhausted(&error) => return Err(OpenError::External(error)),
        Ok(db) => return Ok(db),
        // On a full disk sled may also fail with other errors, or panic. Such failures are therefore retried with more space too.
        Err(_) => room.release().map_err(OpenError::External)?,
    }
    match open_unlocked(directory, cache_bytes, reread) {
        Err(OpenError::Unreadable(reason)) => match room.grow(directory) {
            Ok(()) => Err(OpenError::Unreadable(reason)),
            // The disk is still full, which explains the failure, so the files may be intact.
            Err(error) => Err(OpenError::External(error)),
        },
        outcome => outcome,
    }
}

/// Opens the store. Waits a few seconds for the file lock, because the threads of a database that was just closed release the lock late.
pub fn open_unlocked(
    directory: &Path,
    cache_bytes: u64,
    reread: fn(&Path) -> io::Result<()>,
) -> Result<sled::Db, OpenError> {
    if directory.exists() {
        files::rename_false_snapshots(directory)?;
        let prepared = remove_unfinished_snapshots(directory).and_then(|()| for_each_file(directory, reread));
        prepared.map_err(OpenError::External)?;
    }
    let mut attempt = 0;
    loop {
        match open_caught(directory, cache_bytes) {
            Err(OpenError::External(error)) if is_locked(&error) && attempt < LOCK_ATTEMPTS_MAX => {
                attempt += 1;
                std::thread::sleep(LOCK_PAUSE);
            }
            outcome => return outcome,
        }
    }
}

/// Tries once to open a store.
pub fn open_caught(directory: &Path, cache_bytes: u64) -> Result<sled::Db, OpenError> {
    let config = sled::Config::new().path(directory).flush_every_ms(None).cache_capacity(cache_bytes);
    match catch_unwind(AssertUnwindSafe(|| config.open())) {
        Ok(Ok(db)) => Ok(db),
        Ok(Err(sled::Error::Io(error))) if is_external(&error) => Err(OpenError::External(error)),
        Ok(Err(error)) => Err(OpenError::Unreadable(error.to_string())),
        Err(panic) => Err(OpenError::Unreadable(panic_text(&*panic).to_owned())),
    }
}

/// Removes unfinished snapshots, because sled would treat the newest as complete and fail to open. The previous snapshot and the log since
/// then still exist, because sled removes them only after the new snapshot has its final name.
fn remove_unfinished_snapshots(directory: &Path) -> io::Result<()> {
    for path in files::list(directory)? {
        if path.extension().is_some_and(|extension| extension == "generating") {
            remove_if_there(&path)?;
        }
    }
    Ok(())
}

/// Drops a file from the page cache, so that it is read from the disk. Data that an earlier process failed to sync may still be
/// in the cache, and would be lost in the next power cut.
pub fn reread(path: &Path) -> io::Result<()> {
    cluster_base::environment::File::reread(&fs::File::open(path)?)
}

/// Reads the whole file from the disk, and fails if a part is unreadable. sled itself would treat that part as the end of its log, and
/// overwrite what follows.
pub fn reread_whole(path: &Path) -> io::Result<()> {
    let read = || {
        reread(path)?;
        let (mut file, mut piece) = (fs::File::open(path)?, vec![0; READ_BYTES]);
        while file.read(&mut piece)? > 0 {}
        Ok(())
    };
    read().map_err(with_advice)
}

/// Adds advice for the operator to the error for an unreadable file.
pub fn with_advice(error: io::Error) -> io::Error {
    match is_exhausted(&error) {
        true => error,
        false => io::Error::new(
            error.kind(),
            format!(
                "{error}; if the error persists, move the store's directory aside, and its rows will be rebuilt from the \
                 log and from other nodes"
            ),
        ),
    }
}

fn for_each_file(directory: &Path, work: fn(&Path) -> io::Result<()>) -> io::Result<()> {
    files::list(directory)?.iter().try_for_each(|file| at_path(file, work))
}

/// Whether the cause of an error lies outside of the store's files.
pub fn is_external(error: &io::Error) -> bool {
    use io::ErrorKind::{PermissionDenied, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    let is_kind = matches!(error.kind(), PermissionDenied | QuotaExceeded | ReadOnlyFilesystem | StorageFull);
    is_kind
        || is_locked(error)
        || matches!(os_error(error), Some(DISK_FAILED | OPEN_FILES_OF_SYSTEM | OPEN_FILES_OF_PROCESS))
}

/// Returns whether the disk itself has failed to read or write.
pub fn is_bad_sector(error: &io::Error) -> bool {
    os_error(error) == Some(DISK_FAILED)
}

/// Returns whether another process, or a database that is still closing, holds the lock. sled has no error kind for this case.
pub fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("could not acquire lock")
}

/// The message of a panic, if it has one.
pub fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("it panicked")
}

fn remove_if_there(path: &Path) -> io::Result<()> {
    match at_path(path, fs::remove_file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Bytes of a file; zero if it does not exist.
fn length(path: &Path) -> io::Result<u64> {
    match at_path(path, fs::metadata) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        found => Ok(found?.len()),
    }
}

/// Renames a store's directory, and removes the oldest such directories beyond [`ASIDE_MAX`]. Returns the new name, `None` if
/// there was no directory. Durable on return.
pub fn move_aside(directory: &Path, now_ms: u64, reason: &str) -> io::Result<Option<PathBuf>> {
    if !directory.exists() {
        return Ok(None);
    }
    let parent = directory.parent().ok_or_else(|| io::Error::other("a row store needs a parent directory"))?;
    let name = directory.file_stem().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let aside = parent.join(format!("{name}.aside-{now_ms:013}-{reason}"));
    files::remove_store(&aside)?;
    fs::rename(directory, &aside)?;
    let mut old = asides(parent, &name)?;
    while old.len() > ASIDE_MAX {
        files::remove_store(&old.remove(0))?;
    }
    sync_path(parent)?;
    Ok(Some(aside))
}

/// Removes the directories that were moved aside before a time, in ms since the epoch.
pub fn remove_asides(directory: &Path, before_ms: u64) -> io::Result<()> {
    let (Some(parent), Some(name)) = (directory.parent(), directory.file_name()) else { return Ok(()) };
    let name = name.to_string_lossy();
    let first_kept = parent.join(format!("{name}.aside-{before_ms:013}"));
    asides(parent, &name)?
        .into_iter()
        .filter(|aside| *aside < first_kept)
        .try_for_each(|aside| files::remove_store(&aside))
}

/// The directories that were moved aside, oldest first.
pub fn asides(parent: &Path, name: &str) -> io::Result<Vec<PathBuf>> {
    let prefix = format!("{name}.aside-");
    let mut found = Vec::new();
    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Fsyncs a file or a directory, if it exists.
pub fn sync_path(path: &Path) -> io::Result<()> {
    match at_path(path, |path| fs::File::open(path)?.sync_all()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        synced => synced,
    }
}
