//! Adds the path to the error of a file operation, because the operating system's message does not say which file it means.

use std::io;
use std::path::{Path, PathBuf};

/// The message includes the cause, because `io::Error` is usually printed without its sources.
#[derive(Debug)]
struct PathError {
    path: PathBuf,
    cause: io::Error,
}

/// Returns an error of the same kind that names `path`, unless the error names a path already.
pub fn with_path(error: io::Error, path: &Path) -> io::Error {
    match path_error(&error) {
        Some(_) => error,
        None => io::Error::new(error.kind(), PathError { path: path.to_owned(), cause: error }),
    }
}

/// Runs an operation on a path, and names the path in its error.
pub fn at_path<'a, T>(path: &'a Path, operation: impl FnOnce(&'a Path) -> io::Result<T>) -> io::Result<T> {
    operation(path).map_err(|error| with_path(error, path))
}

/// Like [`io::Error::raw_os_error`], but also for an error that names its path.
pub fn os_error(error: &io::Error) -> Option<i32> {
    path_error(error).map_or(error, |named| &named.cause).raw_os_error()
}

fn path_error(error: &io::Error) -> Option<&PathError> {
    error.get_ref()?.downcast_ref()
}

impl std::fmt::Display for PathError {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.path.display(), self.cause)
    }
}

impl std::error::Error for PathError {}
