//! Files of one node. Calls block: run them through [`super::Tasks::blocking`].
//!
//! The contract that recovery relies on, and that the simulated disk enforces:
//! - what was written to a file is durable only after [`File::sync`] returned `Ok`;
//! - a created, renamed or removed name is durable only after [`Disk::sync_directory`] of its directory;
//! - a failed `sync` may have lost the writes permanently, so the `sync` must never be retried, and the process stops.

use super::path_error::os_error;
use std::io::{self, IoSlice};
use std::path::Path;

/// The unit of direct writes.
pub const BLOCK_BYTES: usize = 4096;

/// How a file is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Through the page cache of the operating system.
    Cached,
    /// Bypassing the page cache, if the file system supports that. This is for files that are written from front to back and seldom read.
    ///
    /// The bytes from the end of a write to the next multiple of [`BLOCK_BYTES`] may become zeros, even if that makes the file longer.
    /// Writing is cheapest if a single slice holds whole blocks, and is aligned to a block in memory.
    Direct,
}

/// A directory tree of files. Paths are relative to the node's data directory.
pub trait Disk: Send + Sync + 'static {
    /// Creates a directory and its parents; no error if it exists.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>>;
    /// Creates an empty file for reading and writing. The file must not exist.
    fn create(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>>;
    /// Names of the files (not directories) in a directory, sorted. A directory that does not exist has none.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    /// Renames a file, replacing the target.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes created, renamed and removed names of a directory durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
    /// Bytes that this node's files take, and that are free.
    fn usage(&self) -> io::Result<DiskUsage>;
    /// Returns the free bytes of [`Disk::usage`]. A real disk does that without listing any files.
    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.usage()?.free_bytes)
    }
    /// Returns when a file was created, or `None` if the file system does not report that. The value differs for a copy of the file, and
    /// for another file that was renamed to this path.
    fn birth(&self, path: &Path) -> io::Result<Option<u64>>;
    /// Locks the directory until the process ends. Fails with `WouldBlock` if another process holds the lock.
    fn lock(&self) -> io::Result<()>;
}

/// An open file.
#[allow(clippy::len_without_is_empty, reason = "asking for the length may fail")]
pub trait File: Send + Sync + 'static {
    /// Current length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Reads exactly `buffer.len()` bytes at `position`; `UnexpectedEof` if the file ends before.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()>;
    /// Writes all slices one after the other from `position` on, which is at most the end of the file. One writer at a time per
    /// file.
    fn write_at(&self, slices: &mut [IoSlice<'_>], position: u64) -> io::Result<()>;
    /// Cuts or extends (with zeros) to `length`.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// Extends an empty file to `length` without writing. The new bytes read as zeros, and the file system reserves space for them. Not all
    /// file systems support this. After an error, the file may have grown, and can be filled instead unless the disk is full.
    fn reserve(&self, _length: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes all writes durable, including a changed length. After an error, the written data may be lost although it can still be read, so
    /// never retry.
    fn sync(&self) -> io::Result<()>;
    /// Makes later reads see what is on the disk. Otherwise, reads could see cached pages that an earlier process failed to sync. The
    /// kernel treats such pages as written, but they are gone after a power cut. Pages that can still be written are written first.
    /// Recovery calls this method before it trusts anything that it reads.
    fn reread(&self) -> io::Result<()>;
}

/// How much of the disk a node takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes in this node's files.
    pub used_bytes: u64,
    /// Bytes that the node may still write.
    pub free_bytes: u64,
}

/// Returns whether an error means that the disk is full, or that too many files are open. These conditions may end by themselves.
pub fn is_exhausted(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) || has_too_many_files(error)
}

/// Returns whether an error means that too many files are open. Only opening a file can fail with this error.
pub fn has_too_many_files(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(os_error(error).map(Errno::from_raw_os_error), Some(Errno::MFILE | Errno::NFILE))
        && !crate::planted::has("fatal-open-files")
}
