//! Opens the data of stopped nodes as the source of a backup.

use crate::error::{Error, recovery_error};
use cluster::environment::Environment;
use hourmark_backup::cluster::Source;
use hourmark_recovery::AcceptedLoss;
use hourmark_store::Engine;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Copies the directories into `scratch`, and replays their logs. The originals are not changed.
///
/// `scratch` is an empty directory. The caller removes it after it has dropped the source.
pub async fn open_data_directories(
    directories: &[PathBuf],
    scratch: &Path,
    accepted: AcceptedLoss,
) -> Result<Arc<dyn Source>, Error> {
    hourmark_recovery::open_data_directories(directories, scratch, accepted).await.map_err(recovery_error)
}

/// Like [`open_data_directories`] without copying, for the simulator. It may change these disks. Dropping the source ends the tasks
/// of their environments.
pub async fn open_stopped_nodes(
    nodes: Vec<(Environment, Engine)>,
    accepted: AcceptedLoss,
) -> Result<Arc<dyn Source>, Error> {
    hourmark_recovery::open_stopped_nodes(nodes, accepted).await.map_err(recovery_error)
}
