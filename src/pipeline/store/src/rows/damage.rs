//! Markers in the data directory which say that stored rows are damaged.
//!
//! A node that finds damage leaves a marker, and stops if the partition is in use. The next opening of the partition checks the rows again.
//! If they are still damaged, the partition is rebuilt in a new generation, from the log or from another replica. The old rows stay until
//! some data of the new generation is durable. If the engine's own files are damaged, all partitions are checked in this way.

use super::keys::Generation;
use crate::error::Error;
use cluster_base::PartitionId;
use cluster_base::environment::{Access, Environment};
use std::io;
use std::path::Path;

/// The name of the marker for the whole store. The markers of partitions have this name as their prefix.
const MARKER: &str = "rollups.damaged";

/// Damage of the whole store, or of one generation of a partition's rows.
#[derive(Clone)]
pub struct Damage {
    environment: Environment,
    /// The name of the marker file in the data directory.
    marker: String,
}

impl Damage {
    /// Damage of the whole store.
    pub fn of_store(environment: &Environment) -> Damage {
        Damage { environment: environment.clone(), marker: MARKER.to_owned() }
    }

    /// Damage of one generation of a partition's rows. Pass generation 0 if the row that names the current generation cannot be read.
    pub fn of_rows(environment: &Environment, partition: PartitionId, generation: Generation) -> Damage {
        Damage { environment: environment.clone(), marker: markers_of(partition) + &generation.to_string() }
    }

    /// Returns whether the marker exists.
    pub fn is_known(&self) -> io::Result<bool> {
        Ok(self.environment.disk.list(Path::new(""))?.contains(&self.marker))
    }

    /// Removes the marker. Durable on return.
    pub fn forget(&self) -> io::Result<()> {
        let disk = &self.environment.disk;
        disk.remove(self.marker.as_ref())?;
        disk.sync_directory(Path::new(""))
    }

    /// Stops the node if an error says that a row is damaged.
    pub fn report(&self, error: &Error) {
        if matches!(error, Error::Damaged { .. }) {
            self.stop(&error.to_string());
        }
    }

    /// Leaves the marker for the next start and stops the node.
    pub fn stop(&self, reason: &str) {
        self.mark();
        self.environment.tasks.fail(reason.to_owned());
    }

    /// Leaves the marker.
    pub fn mark(&self) {
        // If the marker cannot be written, a later read or check finds the damage again.
        let _ = self.try_mark();
    }

    /// Leaves the marker, unless it exists. Durable on return.
    pub fn try_mark(&self) -> io::Result<()> {
        let disk = &self.environment.disk;
        match disk.create(self.marker.as_ref(), Access::Cached) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            file => file?.sync().and_then(|()| disk.sync_directory("".as_ref())),
        }
    }
}

/// Removes the markers of a partition's other generations. Otherwise these markers could later refer to intact rows, because a new store
/// numbers its generations from 1 again.
pub fn forget_old(environment: &Environment, partition: PartitionId, current: Generation) -> io::Result<()> {
    let (of_partition, newest) = (markers_of(partition), Damage::of_rows(environment, partition, current));
    let names = environment.disk.list(Path::new(""))?.into_iter();
    for marker in names.filter(|name| name.starts_with(&of_partition) && *name != newest.marker) {
        Damage { marker, ..newest.clone() }.forget()?;
    }
    Ok(())
}

/// The start of the names of a partition's markers. The generation follows.
fn markers_of(partition: PartitionId) -> String {
    format!("{MARKER}-{}-", partition.0)
}
