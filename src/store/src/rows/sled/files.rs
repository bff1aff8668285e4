//! Lists the files that sled has created. Anything else in its directory belongs to someone else, and may not even be readable.

use cluster_base::environment::at_path;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The subdirectory for large pages, each of which has a file with a number as its name.
pub const BLOBS: &str = "blobs";

/// Returns the paths of sled's files in `directory`, in ascending order.
pub fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = named(directory, |name| matches!(name, "conf" | "db") || name.starts_with("snap."))?;
    files.extend(named(&directory.join(BLOBS), |name| name.parse::<u64>().is_ok())?);
    files.sort();
    Ok(files)
}

fn named(directory: &Path, is_own: fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    let entries: Vec<fs::DirEntry> = match at_path(directory, |directory| fs::read_dir(directory)?.collect()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?,
    };
    Ok(entries.iter().filter(|entry| entry.file_name().to_str().is_some_and(is_own)).map(fs::DirEntry::path).collect())
}

/// Removes the store in `directory`, if there is one. If foreign entries remain, the directory gets another name instead.
pub fn remove_store(directory: &Path) -> io::Result<()> {
    if !directory.try_exists()? {
        return Ok(());
    }
    for file in list(directory)? {
        at_path(&file, fs::remove_file)?;
    }
    // If this fails, the next removal fails too.
    let _ = fs::remove_dir(directory.join(BLOBS));
    if fs::remove_dir(directory).is_ok() {
        return Ok(());
    }
    let mut names = (1..u32::MAX).map(|number| directory.with_extension(format!("foreign-{number}")));
    let unused = names.find(|name| !name.exists()).expect("a directory has fewer entries");
    tracing::warn!(to = %unused.display(), "moving foreign files out of the row store's directory");
    at_path(directory, |directory| fs::rename(directory, unused))
}
