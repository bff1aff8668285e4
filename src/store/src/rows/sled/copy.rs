//! Replaces sled's files by a copy that has nothing but their rows. sled itself gives back neither the space of removed rows, nor
//! the memory that it keeps for each page that it ever had.
//!
//! The copy is made in `rollups.copy`. When it is whole and durable it is renamed to `rollups.new`, and from then on it is the
//! store, wherever a crash comes.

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

/// Makes the copy, which must be durable, the store. Both must be closed.
pub fn commit(directory: &Path) -> io::Result<()> {
    fs::rename(unfinished(directory), finished(directory))?;
    recover(directory)
}

/// Removes an unfinished copy, and puts a finished one in the place of the store. Durable on return.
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
