//! Why a log does not open.

use std::io;
use std::path::PathBuf;

/// Why a log does not open.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk refused; trying again may help.
    #[error("{action} {}", path.display())]
    Io {
        /// What was attempted.
        action: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why it failed.
        source: io::Error,
    },
    /// Something that had been synced is missing or altered. Nothing on the disk was changed.
    #[error(
        "log segment {} is damaged at byte {position}: {reason}; this node must not vote with what is left: keep the \
         directory for inspection, and bring the node back empty, under a new id, so that its replicas are rebuilt from \
         the others",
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
        /// Which one.
        name: &'static str,
        /// What is allowed.
        bounds: &'static str,
    },
}
