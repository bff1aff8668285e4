//! Opens a store that may be damaged, without destroying what could be saved.
//!
//! When sled opens its files, it overwrites whatever follows a damaged part. The files are therefore first copied to `rollups.unopened`. If
//! the rows then match their [digest](super::digest), the copy is removed. Otherwise the copy is moved aside, and the node continues with
//! the readable rows. The node must verify these rows before serving them.
//!
//! If there is no digest, as after an upgrade, the copy stays until all partitions were verified in the background.

use super::digest::{self, Digests};
use super::opening::{self, OpenError, ReservedSpace, is_external};
use super::{copy, files, io_error, sync_tree};
use cluster_base::environment::{at_path, is_exhausted};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// An open store.
pub struct Inspected {
    pub db: sled::Db,
    /// The digest of the rows; `None` if the rows are suspect.
    pub digest: Option<u64>,
}

/// Opens the store in `directory`. After [`OpenError::Unreadable`], the directory has its original files if the disk had room for a copy.
pub fn open(directory: &Path, now_ms: u64, cache_bytes: u64, reserved: &ReservedSpace) -> Result<Inspected, OpenError> {
    let is_new = files::list(directory)?.is_empty();
    // A copy from an earlier start may be older than the store, or incomplete after a power cut. Such a copy never replaces the store, and
    // is never overwritten.
    let is_inherited = safety_copy(directory).try_exists()?;
    let original = if is_new { None } else { preserve(directory)? };
    let blame = || directory.join(files::blame(original.as_deref().unwrap_or(directory))).display().to_string();
    let is_repaired = original.is_some() && remove_damaged_derived_files(directory)?;

    // Open the store. If it is unreadable, put the original files back, so that the caller moves the unchanged files aside.
    let (db, digest) = match open_readable(directory, cache_bytes, reserved, original.as_deref()) {
        Err(OpenError::Unreadable(reason)) => {
            let reason = format!("file {} is damaged: {reason}", blame());
            if let Some(original) = original.as_ref().filter(|_| !is_inherited) {
                sync_tree(original)?;
                files::remove_store(directory)?;
                fs::rename(original, directory)?;
            }
            return Err(OpenError::Unreadable(reason));
        }
        // The copy must not take the space that sled needs in order to open.
        Err(OpenError::External(error))
            if is_exhausted(&error)
                && !is_inherited
                && let Some(original) = &original =>
        {
            tracing::warn!(%error, "opening the row store without a safety copy");
            files::remove_store(original)?;
            open_readable(directory, cache_bytes, reserved, None)?
        }
        opened => opened?,
    };

    // Decide whether the rows can be trusted. If no digest was recorded, they are trusted unless a file had to be recreated.
    let is_recorded = digest.and_then(|digest| Digests::beside(directory).is_recorded(digest));
    let digest = digest.filter(|_| is_new || is_recorded.unwrap_or(!is_repaired));
    if digest.is_some() {
        // Only a recorded digest proves that the copy is unnecessary. Otherwise the copy stays, and must be durable.
        let is_needless = is_recorded.is_some() && !is_inherited;
        original.as_deref().map(if is_needless { files::remove_store } else { sync_tree }).transpose()?;
    } else {
        let file = blame();
        original.as_deref().map(sync_tree).transpose()?;
        let aside = original.map(|original| opening::move_aside(&original, now_ms, "suspect")).transpose()?.flatten();
        let original = aside.map(|path| path.display().to_string());
        tracing::error!(
            file,
            original,
            "the row store is damaged, outdated, or was changed by an older release; checking all partitions before serving them"
        );
    }
    Ok(Inspected { db, digest })
}

/// Returns where the store in `directory` is copied before it is opened.
pub fn safety_copy(directory: &Path) -> PathBuf {
    directory.with_extension("unopened")
}

/// Copies the store, and returns the path of the copy; `None` if there is no room. A node must start even on a full disk, so that space can
/// be freed.
fn preserve(directory: &Path) -> io::Result<Option<PathBuf>> {
    let original = safety_copy(directory);
    // Keep an existing copy, because an interrupted start may already have changed the store.
    if original.try_exists()? {
        return Ok(Some(original));
    }
    let unfinished = copy::unfinished(directory);
    match files::copy_store(directory, &unfinished) {
        Ok(()) => fs::rename(unfinished, &original).map(|()| Some(original)),
        Err(error) if is_exhausted(&error) => {
            tracing::warn!(%error, "opening the row store without a safety copy");
            Ok(None)
        }
        Err(error) => Err(opening::with_advice(error)),
    }
}

/// Removes the damaged files that sled can recreate. Returns whether there were any such files.
fn remove_damaged_derived_files(directory: &Path) -> io::Result<bool> {
    let mut damaged = files::list(directory)?;
    damaged.retain(|file| files::is_derived(file) && files::has_wrong_checksum(file));
    for file in &damaged {
        tracing::warn!(file = %file.display(), "a file of the row store is damaged; creating it again");
        at_path(file, fs::remove_file)?;
    }
    Ok(!damaged.is_empty())
}

/// Returns a store in which all rows can be read, with the digest of the rows. The digest is `None` if some rows had to be left out.
fn open_readable(
    directory: &Path,
    cache_bytes: u64,
    reserved: &ReservedSpace,
    original: Option<&Path>,
) -> Result<(sled::Db, Option<u64>), OpenError> {
    let db = opening::open(directory, cache_bytes, reserved, opening::reread_whole)?;
    match (digest::measure(&db), original) {
        (Ok(digest), _) => return Ok((db, Some(digest))),
        (Err(error), _) if is_external(&error) => return Err(error.into()),
        (Err(error), None) => return Err(OpenError::Unreadable(error.to_string())),
        (Err(_), Some(original)) => sync_tree(original)?,
    }

    // Some rows are unreadable, and the original files are safe. Replace the store with a copy of the readable rows.
    let unfinished = copy::unfinished(directory);
    let rest = opening::open_unlocked(&unfinished, cache_bytes / 4, |_| Ok(()))?;
    // Reading from both ends saves everything around one damaged page, and so usually all other partitions.
    let insert = |key: &[u8], value: &[u8]| rest.insert(key, value).map(drop);
    for read in [digest::visit(&db, db.iter(), insert), digest::visit(&db, db.iter().rev(), insert)] {
        read.or_else(|error| if is_external(&error) { Err(error) } else { Ok(()) })?;
    }
    rest.flush().map_err(io_error)?;
    drop((db, rest));
    sync_tree(&unfinished)?;
    copy::commit(directory)?;
    Ok((opening::open(directory, cache_bytes, reserved, |_| Ok(()))?, None))
}
