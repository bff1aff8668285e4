//! Files of one node. Calls block: run them through [`super::Tasks::blocking`].
//!
//! The contract that recovery relies on, and that the simulated disk enforces:
//! - what was written to a file is durable only after [`File::sync`] returned `Ok`;
//! - a created, renamed or removed name is durable only after [`Disk::sync_directory`] of its directory;
//! - a failed `sync` may have lost the writes for good: it must never be retried, the process stops.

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
    /// Past the page cache where the file system supports it: for files that are written from front to back and seldom read. After
    /// the end of a write, the bytes up to the next multiple of [`BLOCK_BYTES`] may become zeros, also where that makes the file
    /// longer. Writing is cheapest if a single slice holds whole blocks and is aligned to them in memory.
    Direct,
}

/// A directory tree of files. Paths are relative to the node's data directory.
pub trait Disk: Send + Sync + 'static {
    /// Creates a directory and its parents; no error if it exists.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// Opens a file for reading and writing; it must exist.
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>>;
    /// Creates a new empty file for reading and writing; it must not exist.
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
    /// When a file was created, in a form that copies of the file do not share, nor others that were renamed to its name; `None` where the
    /// file system does not tell.
    fn birth(&self, path: &Path) -> io::Result<Option<u64>>;
    /// Takes the exclusive use of the directory until the process ends; `WouldBlock` if another process has it.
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
    /// Extends an empty file to `length` without writing: it reads as zeros, and the file system keeps room for them. Not all file
    /// systems can do that. After an error the file may have grown, and can be filled instead unless the disk is full.
    fn reserve(&self, _length: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes all that was written durable (data, and the length if it changed). After an error, what was written may be
    /// gone although it can still be read: never try again.
    fn sync(&self) -> io::Result<()>;
    /// Makes later reads see what is on the disk. Without this, they could see pages in memory that an earlier process failed to
    /// sync: the kernel takes them for written, and they are gone after a power cut. What can still be written is written first.
    /// Recovery calls this before it trusts anything that it reads.
    fn reread(&self) -> io::Result<()>;
}

/// How much of the disk a node takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes in this node's files.
    pub used_bytes: u64,
    /// Bytes that it may still write.
    pub free_bytes: u64,
}

/// Whether an error says that the disk is full, or that too many files are open: the errors that may end by themselves.
pub fn is_exhausted(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) || has_too_many_files(error)
}

/// Whether an error says that too many files are open. Only opening a file ends with it.
pub fn has_too_many_files(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(os_error(error).map(Errno::from_raw_os_error), Some(Errno::MFILE | Errno::NFILE))
        && !crate::planted::has("fatal-open-files")
}
