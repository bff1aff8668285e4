//! Why a log does not open.

use std::io;
use std::path::PathBuf;

/// Why a log does not open.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A disk operation has failed. A retry may help.
    #[error("cannot {action} {}", path.display())]
    Io {
        /// What was attempted.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// Why it failed.
        source: io::Error,
    },
    /// Something that had been synced is missing or altered. Nothing on the disk was changed.
    #[error(
        "log segment {} is corrupt at byte {position}: {reason}. This node cannot safely rejoin the cluster with an \
         incomplete log. Move the data directory aside and keep it for inspection, then start with --join to add a new \
         node, which copies its replicas from the other nodes",
        path.display()
    )]
    Damaged {
        /// The segment file.
        path: PathBuf,
        /// The byte offset in that file.
        position: u64,
        /// What is wrong there.
        reason: String,
    },
    /// A setting is out of its bounds.
    #[error("log setting {name} must be {bounds}")]
    Setting {
        /// The name of the setting.
        name: &'static str,
        /// The allowed values.
        bounds: &'static str,
    },
}
