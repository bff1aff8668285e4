//! The file in which a command saves its position. One process uses it at a time, and a crash leaves either its old or its new content.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

const LOCK_EXTENSION: &str = "lock";
const NEW_EXTENSION: &str = "new";

/// A locked state file.
pub struct StateFile {
    path: PathBuf,
    _lock: File,
}

impl StateFile {
    /// Locks the file for this command, and returns its content if it exists.
    pub fn open(path: &Path, command: &str) -> io::Result<(StateFile, Option<Vec<u8>>)> {
        let path = std::path::absolute(path)?;
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let lock_file = File::create(path.with_added_extension(LOCK_EXTENSION))?;
        lock(&lock_file, command)?;
        let content = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read?),
        };
        Ok((StateFile { path, _lock: lock_file }, content))
    }

    /// Returns all the paths that a state file at `path` writes.
    pub fn paths_of(path: &Path) -> [PathBuf; 3] {
        [path.to_owned(), path.with_added_extension(LOCK_EXTENSION), path.with_added_extension(NEW_EXTENSION)]
    }

    /// Returns its absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces its content; durable on return.
    pub fn replace(&self, content: &[u8]) -> io::Result<()> {
        let new = self.path.with_added_extension(NEW_EXTENSION);
        let mut file = File::create(&new)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(new, &self.path)?;
        sync_name(&self.path)
    }
}

/// Locks a file until it is closed. Fails if another process of this command has the lock.
pub fn lock(file: &File, command: &str) -> io::Result<()> {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => io::Error::other(format!("the file is in use by another `{command}`")),
        TryLockError::Error(error) => error,
    })
}

/// Makes the directory entry of an absolute path durable.
pub fn sync_name(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}
