//! Why a backup, a verification or a restore has failed.

use crate::cluster::ClusterError;
use std::io;

/// Why a procedure has failed. Each of them can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster has rejected a request, or was unavailable for too long.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The target has failed.
    #[error("cannot access {path} in the backup target")]
    Target {
        /// The file or directory.
        path: String,
        /// What the storage has reported.
        source: io::Error,
    },
    /// A file of a backup is missing or damaged.
    #[error("the backup is damaged: {path} {problem}")]
    Damaged {
        /// The file.
        path: String,
        /// What is wrong, in words that continue the name of the file.
        problem: String,
    },
    /// A newer version has written the backup.
    #[error("the backup has format version {0}, which this version of Hourmark cannot read; upgrade Hourmark")]
    Newer(u32),
    /// The target has no backup, or none of the requested name.
    #[error("{0}")]
    NotFound(String),
    /// The target has backups of several clusters, and no name was given. The text lists them.
    #[error("{0}")]
    Ambiguous(String),
    /// Another process has interfered, or may have. The text says what to do.
    #[error("{0}")]
    Unusable(String),
}
