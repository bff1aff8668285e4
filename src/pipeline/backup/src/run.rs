//! What every procedure runs with.

use crate::chunk::ChunkReference;
use crate::cluster::ClusterError;
use crate::error::Error;
use crate::target::{Listed, Target};
use bytes::Bytes;
use cluster_base::environment::{Backoff, Entropy, Tasks, WallClock};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The most calls to the target that are in flight. Enough to hide the latency of object storage.
pub const TRANSFERS_MAX: usize = 16;

/// The target, and the parts of an environment that a procedure needs. Cheap to clone.
#[derive(Clone)]
pub struct Context {
    /// Holds the backups.
    pub target: Arc<dyn Target>,
    /// Dates backups.
    pub clock: WallClock,
    /// Names backups and locks.
    pub entropy: Arc<dyn Entropy>,
    /// Hashes and compresses chunks.
    pub tasks: Tasks,
    /// How long a failing call to the cluster or the target is retried.
    pub retry_for: Duration,
    /// Is called whenever the procedure has advanced.
    pub report: Arc<dyn Fn(Progress) + Send + Sync>,
}

/// How far a procedure has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// What it is doing.
    pub stage: Stage,
    /// The uncompressed bytes that this stage has processed.
    pub bytes: u64,
    /// The bytes of the whole stage, if they are known.
    pub bytes_total: Option<u64>,
}

/// A stage of a procedure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Waiting for another process to finish pruning.
    Waiting,
    /// Copying the cluster to the target.
    Copying,
    /// Checking all chunks of a backup.
    Verifying,
    /// Sending records to the cluster.
    Restoring,
}

impl Progress {
    pub(crate) fn advance(&mut self, chunks: &[ChunkReference]) {
        self.bytes = chunks.iter().fold(self.bytes, |sum, chunk| sum.saturating_add(chunk.bytes as u64));
    }
}

/// Calls to the cluster and the target, which are retried for [`Context::retry_for`].
impl Context {
    pub(crate) async fn call<T, F>(&self, call: impl FnMut() -> F) -> Result<T, ClusterError>
    where
        F: Future<Output = Result<T, ClusterError>>,
    {
        self.retry(call).await
    }

    pub(crate) async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.access(path, || self.target.put(path, content.clone())).await
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Option<Bytes>, Error> {
        self.access(path, || self.target.get(path)).await
    }

    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<Listed>, Error> {
        self.access(directory, || self.target.list(directory)).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), Error> {
        self.access(path, || self.target.delete(path)).await
    }

    pub(crate) async fn access<T, F>(&self, path: &str, call: impl FnMut() -> F) -> Result<T, Error>
    where
        F: Future<Output = io::Result<T>>,
    {
        self.retry(call).await.map_err(|source| Error::Target { path: path.to_owned(), source })
    }

    async fn retry<T, E: Retry, F>(&self, mut call: impl FnMut() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let started = Instant::now();
        let mut backoff = backoff();
        loop {
            match call().await {
                Err(error) if error.is_temporary() && started.elapsed() < self.retry_for => {}
                result => return result,
            }
            tokio::time::sleep(backoff.next_random_wait(&*self.entropy)).await;
        }
    }
}

/// Returns the waits between attempts.
pub fn backoff() -> Backoff {
    Backoff::new(Duration::from_millis(50), Duration::from_secs(2))
}

/// An error of a call that can be repeated.
trait Retry {
    fn is_temporary(&self) -> bool;
}

impl Retry for ClusterError {
    fn is_temporary(&self) -> bool {
        matches!(self, ClusterError::Unavailable(_))
    }
}

impl Retry for io::Error {
    fn is_temporary(&self) -> bool {
        !matches!(
            self.kind(),
            ErrorKind::PermissionDenied
                | ErrorKind::InvalidInput
                | ErrorKind::NotFound
                | ErrorKind::NotADirectory
                | ErrorKind::IsADirectory
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::StorageFull
                | ErrorKind::QuotaExceeded
        )
    }
}
