//! Lists, copies and removes the files that sled has created. Any other entry in sled's directory is foreign, and may not even be readable.

use cluster_base::environment::{Disk as _, File as _, SystemDisk, at_path};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The subdirectory for large pages, each of which has a file with a number as its name.
pub const BLOBS: &str = "blobs";

/// The space that a copy leaves free, so that sled can still open a store.
const SPARE_BYTES: u64 = 1 << 20;

/// Returns the paths of sled's files in `directory`, in ascending order.
pub fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = named(directory, |name| matches!(name, "conf" | "db") || is_snapshot(name))?;
    files.extend(named(&directory.join(BLOBS), |name| name.parse::<u64>().is_ok())?);
    files.sort();
    Ok(files)
}

/// Returns whether sled could have given this name to a snapshot of its page table.
pub fn is_snapshot(name: &str) -> bool {
    let number = name.trim_end_matches(".generating").strip_prefix("snap.");
    number.is_some_and(|number| number.len() == 16 && u64::from_str_radix(number, 16).is_ok())
}

/// Renames foreign entries that sled would read as snapshots, and then delete.
pub fn rename_false_snapshots(directory: &Path) -> io::Result<()> {
    for path in named(directory, |name| name.starts_with("snap.") && !is_snapshot(name))? {
        let name = path.file_name().unwrap_or_default().display();
        rename_foreign(&path, |number| directory.join(format!("foreign-{number}.{name}")))?;
    }
    Ok(())
}

fn rename_foreign(path: &Path, numbered: impl Fn(u32) -> PathBuf) -> io::Result<()> {
    let unused = (1..u32::MAX).map(numbered).find(|name| !name.exists()).expect("a directory has fewer entries");
    tracing::warn!(to = %unused.display(), "moving foreign files out of the row store's way");
    at_path(path, |path| fs::rename(path, unused))
}

fn named(directory: &Path, is_own: fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    let entries: Vec<fs::DirEntry> = match at_path(directory, |directory| fs::read_dir(directory)?.collect()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?,
    };
    Ok(entries.iter().filter(|entry| entry.file_name().to_str().is_some_and(is_own)).map(fs::DirEntry::path).collect())
}

/// Removes the store in `directory`, if there is one. If foreign entries remain, the directory is renamed instead of removed.
pub fn remove_store(directory: &Path) -> io::Result<()> {
    if !directory.try_exists()? {
        return Ok(());
    }
    for file in list(directory)? {
        at_path(&file, fs::remove_file)?;
    }
    // An error can be ignored here, because removing the parent directory then fails too.
    let _ = fs::remove_dir(directory.join(BLOBS));
    if fs::remove_dir(directory).is_ok() {
        return Ok(());
    }
    rename_foreign(directory, |number| directory.with_extension(format!("foreign-{number}")))
}

/// Returns the size of the store in `directory`. Files that are removed meanwhile do not count.
pub fn bytes(directory: &Path) -> io::Result<u64> {
    Ok(list(directory)?.iter().filter_map(|file| fs::metadata(file).ok()).map(|file| file.len()).sum())
}

/// Replaces the store in `copy` with the on-disk content of the store in `directory`. After an error, no copy is left.
pub fn copy_store(directory: &Path, copy: &Path) -> io::Result<()> {
    remove_store(copy)?;
    if SystemDisk::new(directory)?.free_bytes()? < bytes(directory)? + SPARE_BYTES {
        return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk has no room for a copy of the row store"));
    }
    let copy_all = || {
        at_path(&copy.join(BLOBS), fs::create_dir_all)?;
        for file in list(directory)? {
            let target = copy.join(file.strip_prefix(directory).expect("it was listed there"));
            // The page cache could hide damage.
            match at_path(&file, |file| fs::File::open(file)?.reread().and_then(|()| fs::copy(file, target))) {
                // sled removes unused blobs in the background.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                copied => _ = copied?,
            }
        }
        Ok(())
    };
    copy_all().or_else(|error| remove_store(copy).and(Err(error)))
}

/// Returns whether a file is the configuration or a snapshot of the page table. sled recreates both if they are missing.
pub fn is_derived(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name == "conf" || (name.starts_with("snap.") && !name.ends_with(".generating"))
}

/// Returns whether a file fails its checksum. The file `db` has no checksum of its whole content.
pub fn has_wrong_checksum(file: &Path) -> bool {
    let is_blob = file.parent().is_some_and(|parent| parent.ends_with(BLOBS));
    let Some(Ok(bytes)) = (is_blob || is_derived(file)).then(|| fs::read(file)) else { return false };
    let split = if is_blob {
        bytes.split_first_chunk()
    } else {
        // A snapshot has its length between the content and the checksum.
        let unchecked = if file.ends_with("conf") { 0 } else { size_of::<u64>() };
        bytes.split_last_chunk().and_then(|(rest, sum)| Some((sum, &rest[..rest.len().checked_sub(unchecked)?])))
    };
    split.is_none_or(|(sum, content)| u32::from_le_bytes(*sum) != crc32fast::hash(content))
}

/// Returns the most likely damaged file of a store that has wrong rows, relative to the store's directory.
pub fn blame(directory: &Path) -> PathBuf {
    let damaged = list(directory).unwrap_or_default().into_iter().find(|file| has_wrong_checksum(file));
    damaged.and_then(|file| Some(file.strip_prefix(directory).ok()?.to_owned())).unwrap_or_else(|| "db".into())
}
