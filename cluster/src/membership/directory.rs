//! Inspects the data directory when a node starts. The node does not start if the files in the directory do not belong together.

use super::command::NodeAddress;
use super::identity::{self, Enrollment};
use super::machine::{self, Stored};
use crate::config::Config;
use crate::error::Error;
use cluster_base::environment::{Disk, Environment};
use std::io;
use std::path::Path;

/// The contents of a data directory.
#[derive(Debug)]
pub struct Found {
    /// The node that the directory belongs to; `None` if the directory is empty.
    pub identity: Option<Enrollment>,
    /// The copy of the metadata.
    pub metadata: Option<Stored>,
}

impl Found {
    /// This node's name and addresses, as the cluster knew them when it last ran.
    pub fn address(&self) -> Option<&NodeAddress> {
        let metadata = self.metadata.as_ref()?;
        metadata.state.nodes.get(&metadata.node).map(|node| &node.address)
    }
}

/// Reads the directory. Fails if the files contradict each other, or if the `identity` file is damaged, or missing beside other data.
pub async fn inspect(environment: &Environment, config: &Config) -> Result<Found, Error> {
    let identity = identity::read(environment).await.map_err(|source| match source.kind() {
        io::ErrorKind::InvalidData => Error::IdentityDamaged(source.to_string()),
        _ => Error::Disk { action: "cannot read the `identity` file", source },
    })?;
    // A node writes its identity before anything else.
    if matches!(identity, None | Some(Enrollment::Entering { .. })) {
        let (disk, config) = (environment.disk.clone(), config.clone());
        let held = environment.tasks.blocking(move || data_of_a_node(&*disk, &config)).await;
        let held = held.map_err(|source| Error::Disk { action: "cannot list the data directory", source })?;
        return match held {
            Some(held) => Err(Error::IdentityMissing { held }),
            None => Ok(Found { identity, metadata: None }),
        };
    }
    let metadata = machine::read(environment).await;
    let metadata = metadata.map_err(|source| Error::Disk { action: "cannot read the `metadata` file", source })?;
    if let (Some(identity), Some(metadata)) = (identity, &metadata) {
        belong_together(identity, metadata)?;
    }
    Ok(Found { identity, metadata })
}

/// Returns a file or directory that proves that a node has run here, if there is any.
fn data_of_a_node(disk: &dyn Disk, config: &Config) -> io::Result<Option<String>> {
    let log = &config.log.directory;
    if disk.list(log)?.iter().any(|name| crate::log::generation_of(name).is_some()) {
        return Ok(Some(format!("{}/", log.display())));
    }
    // Only the product knows the names of its files, so any file counts. But hidden files, such as `.keep` and `.DS_Store`, come from other
    // programs.
    if let Some(store) = &config.store_directory
        && disk.list(store)?.iter().any(|name| !name.starts_with('.'))
    {
        return Ok(Some(format!("{}/", store.display())));
    }
    let has_metadata = disk.list(Path::new(""))?.iter().any(|name| name == machine::PATH);
    Ok(has_metadata.then(|| machine::PATH.to_owned()))
}

fn belong_together(identity: Enrollment, metadata: &Stored) -> Result<(), Error> {
    let Some(own) = identity.member() else { return Ok(()) };
    // Before the first entry is applied, the metadata names no cluster.
    let cluster = metadata.state.cluster.as_ref().map_or(own.0, |cluster| cluster.id);
    match (cluster, metadata.node) {
        found if found == own => Ok(()),
        (cluster, node) => Err(Error::Mixed { own: own.0, own_node: own.1, cluster, node }),
    }
}
