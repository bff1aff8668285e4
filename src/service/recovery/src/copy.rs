//! Copies the data directory of a stopped node. Opening the log or the store changes their files, and the original may be the last
//! copy of the data, so it is only ever opened for reading.

use cluster::environment::at_path;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

/// `rollups.new` replaces `rollups` if a node stopped at the end of a compaction. Other directories are temporary or were moved aside.
const DIRECTORIES: [&str; 4] = ["log", hourmark_store::DIRECTORY, "rollups.new", hourmark_store::SEGMENTS_DIRECTORY];

/// The names and the extensions of the files that a backup reads. Others only reserve disk space, or belong to other programs.
const NAMES: [&str; 4] = ["metadata", "rollups.redo", "conf", "db"];
const PREFIXES: [&str; 3] = ["rollups.damaged", "rollups.digest", "rollups.manifest-"];
const EXTENSIONS: [&str; 2] = [".log", ".segment"];

/// Creates a directory that only this user can access.
pub fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Copies the metadata, the log and the store into the empty directory `copy`. Fails if a node runs in `original`. Blocks.
pub fn copy_node(original: &Path, copy: &Path) -> io::Result<()> {
    let _lock = lock(original)?;
    if !original.join("log").try_exists()? {
        return Err(io::Error::new(io::ErrorKind::NotFound, "it has no `log` directory; check the path"));
    }
    for entry in fs::read_dir(original)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_needed = match path.is_dir() {
            true => DIRECTORIES.contains(&name),
            false => name == "metadata" || (name.starts_with(hourmark_store::DIRECTORY) && is_own(name)),
        };
        if is_needed {
            copy_into(&path, copy)?;
        }
    }
    Ok(())
}

/// Keeps a node from starting until the file is dropped. `Disk::lock` would create the file, and fail on a read-only volume.
fn lock(directory: &Path) -> io::Result<Option<File>> {
    let file = match File::open(directory.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => {
            Err(io::Error::new(io::ErrorKind::WouldBlock, "it is in use by a running node; stop that node first"))
        }
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Copies a file or a directory tree. Follows links, because the log or the store may be on another disk.
fn copy_into(path: &Path, directory: &Path) -> io::Result<()> {
    let name = path.file_name().expect("an entry of a directory has a name");
    let copy = directory.join(name);
    if path.is_dir() {
        create_directory(&copy)?;
        for entry in at_path(path, fs::read_dir)? {
            let entry = entry?;
            if entry.file_name().to_str().is_some_and(is_own) {
                copy_into(&entry.path(), &copy)?;
            }
        }
    } else {
        let mut file = at_path(&copy, |copy| OpenOptions::new().write(true).create_new(true).mode(0o600).open(copy))?;
        at_path(path, |path| io::copy(&mut File::open(path)?, &mut file))?;
    }
    Ok(())
}

fn is_own(name: &str) -> bool {
    let is_number = |text: &str| text.split('-').all(|part| part.parse::<u64>().is_ok());
    name == "blobs"
        || is_number(name)
        || hourmark_store::rows::sled::is_snapshot(name)
        || NAMES.contains(&name)
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || EXTENSIONS.iter().any(|extension| name.strip_suffix(extension).is_some_and(is_number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::environment::{Disk as _, SystemDisk};
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn only_a_stopped_node_is_copied_and_only_its_current_files() {
        let [original, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        assert_eq!(copy_node(original.path(), copy.path()).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(fs::read_dir(original.path()).unwrap().count(), 0, "nothing is created in the original");

        let needed =
            ["metadata", "log/1.log", "rollups/blobs/1", "rollups.new/db", "rollups.redo", "rollups.damaged-0-1"];
        let others = ["identity", "log/next.tmp", "rollups.room", "rollups.aside-1-damaged/db", "incoming/1"];
        for name in needed.iter().chain(&others) {
            let path = original.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, name).unwrap();
        }
        copy_node(original.path(), copy.path()).unwrap();
        for name in needed {
            assert_eq!(fs::read_to_string(copy.path().join(name)).unwrap(), name);
            assert_eq!(fs::metadata(copy.path().join(name)).unwrap().permissions().mode() & 0o077, 0);
        }
        assert!(others.iter().all(|name| !copy.path().join(name).exists()));

        let node = SystemDisk::new(original.path()).unwrap();
        node.lock().unwrap();
        assert_eq!(copy_node(original.path(), copy.path()).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
}
