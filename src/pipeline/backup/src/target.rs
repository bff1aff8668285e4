//! The storage that holds backups: a directory, or a prefix in a bucket.
//!
//! | path | content |
//! |---|---|
//! | `backups/NAME.json` | the [manifest](crate::manifest) of a backup |
//! | `chunks/SHA256` | a [chunk](crate::chunk), which any number of backups share |
//! | `locks/NAME.backup`, `locks/NAME.prune` | empty; keeps pruning and backups apart |

use async_trait::async_trait;
use bytes::Bytes;
use std::io;

/// The cause of an error if a file exists, but its storage class does not allow to read it.
#[derive(Debug, thiserror::Error)]
#[error("the file is in an archive storage class")]
pub struct Archived;

impl From<Archived> for io::Error {
    fn from(archived: Archived) -> io::Error {
        io::Error::new(io::ErrorKind::PermissionDenied, archived)
    }
}

/// The directory of the manifests.
pub const BACKUPS: &str = "backups";
/// The directory of the chunks.
pub const CHUNKS: &str = "chunks";
/// The directory of the locks.
pub const LOCKS: &str = "locks";

/// Stores files under paths of the form `directory/name`.
///
/// Every call sees the effect of all calls that have returned, from any process. After an error, a change may or may not have happened.
#[async_trait]
pub trait Target: Send + Sync {
    /// Creates or replaces a file atomically. The file is durable on return.
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()>;

    /// Reads a file; `None` if it does not exist.
    async fn get(&self, path: &str) -> io::Result<Option<Bytes>>;

    /// Lists the files directly in a directory, in any order. A missing directory has none.
    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>>;

    /// Deletes a file, if it exists. The deletion is durable on return.
    async fn delete(&self, path: &str) -> io::Result<()>;
}

/// A file of a [`Target`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its name, without the directory.
    pub name: String,
    /// When it was written, in ms since the epoch by the storage's clock.
    pub modified_ms: u64,
}
