//! Replaces sled's files with a copy that contains only the current rows. sled itself releases neither the disk space of removed rows, nor
//! the memory that it keeps for every page that ever existed.
//!
//! The copy is made in `rollups.copy`, and is renamed to `rollups.new` when it is complete and durable. After this rename the copy is the
//! store, even if the node crashes.

use super::files::remove_store;
use super::opening::sync_path;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Where the copy of the store in `directory` is made.
pub fn unfinished(directory: &Path) -> PathBuf {
    directory.with_extension("copy")
}

fn finished(directory: &Path) -> PathBuf {
    directory.with_extension("new")
}

/// Replaces the store with the copy. The copy must be durable, and both databases must be closed.
pub fn commit(directory: &Path) -> io::Result<()> {
    fs::rename(unfinished(directory), finished(directory))?;
    recover(directory)
}

/// Removes an unfinished copy, and replaces the store with a finished copy. Durable on return.
pub fn recover(directory: &Path) -> io::Result<()> {
    remove_store(&unfinished(directory))?;
    if finished(directory).try_exists()? {
        let sync = || directory.parent().map_or(Ok(()), sync_path);
        // Otherwise a power cut could leave half of the old store, and a copy that counts as unfinished.
        sync()?;
        remove_store(directory)?;
        fs::rename(finished(directory), directory)?;
        sync()?;
    }
    Ok(())
}
