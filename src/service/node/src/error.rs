//! The errors of a node, and what each error of its parts means for the user.

use crate::kafka::OpenError;
use hourmark_node_config::Config;

/// Why a node did not start, or why it stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The user has to change the configuration: for example, the directory belongs to another cluster.
    #[error("{0}")]
    Configuration(String),
    /// The node cannot run: a port or the directory is in use, the disk fails, or another fatal error.
    #[error("{0}")]
    Failed(String),
    /// The node was removed from its cluster. It would end again if it was started.
    #[error("{0}")]
    Removed(String),
}

pub(crate) fn recovery_error(error: hourmark_recovery::Error) -> Error {
    match error {
        hourmark_recovery::Error::Configuration(text) => Error::Configuration(text),
        hourmark_recovery::Error::Failed(text) => Error::Failed(text),
    }
}

pub(crate) fn kafka_error(error: OpenError) -> Error {
    match error {
        OpenError::Configuration(text) => Error::Configuration(text),
        OpenError::Listen(text) => Error::Failed(text),
    }
}

/// Whatever the user has to change is a configuration error, everything else a failure.
pub(crate) fn start_error(config: &Config, error: &cluster::Error) -> Error {
    let mut text = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        text += &format!(": {cause}");
        source = cause.source();
    }
    match error {
        cluster::Error::InUse => {
            let why = "is in use by another process; stop that process, or choose another --data-dir";
            Error::Failed(format!("the data directory {} {why}", config.data_dir))
        }
        cluster::Error::Listen { .. } => Error::Failed(format!("{text}; choose another --cluster-addr")),
        cluster::Error::IdentityMissing { .. } | cluster::Error::Mixed { .. } => {
            Error::Configuration(format!("data_dir {}: {text}", config.data_dir))
        }
        cluster::Error::IdentityDamaged(_) => Error::Failed(format!("data_dir {}: {text}", config.data_dir)),
        cluster::Error::Config(_)
        | cluster::Error::OtherCluster { .. }
        | cluster::Error::Refused(_)
        | cluster::Error::Stale(_) => Error::Configuration(text),
        cluster::Error::Left { .. } => Error::Removed(text),
        _ => Error::Failed(text),
    }
}
