//! A file that holds disk space for deletions. All calls block.
//!
//! The [reserve](crate::shortage) is only free space, which other programs or a wrong estimate can use up. A deletion could then not write
//! its tombstone, and so never free anything. The ballast is allocated, and is released only for a deletion.

use cluster::environment::{Access, Disk};
use std::io;
use std::path::Path;

const PATH: &str = "rollups.ballast";

/// The ballast is a sixteenth of the node's other files, because the flush that a deletion needs tends to grow with the store.
const SHARE: u64 = 16;

/// The size changes in these steps, so that the file is seldom replaced.
const STEP_BYTES: u64 = 4 << 20;

/// This is more than twice what waits for a flush with the default memory limit.
const BYTES_MAX: u64 = 256 << 20;

/// Returns the size that the ballast should have beside other files of this size.
pub fn wanted_bytes(used_bytes: u64) -> u64 {
    (used_bytes / SHARE).min(BYTES_MAX) / STEP_BYTES * STEP_BYTES
}

/// Returns the size of the ballast after it has taken up to half of the free space.
pub fn grown_bytes(held_bytes: u64, free_bytes: u64) -> u64 {
    held_bytes + free_bytes / 2 / STEP_BYTES * STEP_BYTES
}

/// Returns the size of the ballast.
pub fn held_bytes(disk: &dyn Disk) -> io::Result<u64> {
    if !disk.list(Path::new(""))?.iter().any(|name| name == PATH) {
        return Ok(0);
    }
    disk.open(Path::new(PATH), Access::Cached)?.len()
}

/// Gives the ballast this size. There is none afterwards if the space is not free, or if the file system cannot allocate it.
pub fn resize(disk: &dyn Disk, bytes: u64) -> io::Result<()> {
    let path = Path::new(PATH);
    // Only an empty file can be allocated.
    match disk.remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ if bytes == 0 => return Ok(()),
        _ => {}
    }
    let reserved = disk.create(path, Access::Cached)?.reserve(bytes);
    reserved.or_else(|_| disk.remove(path))
}
