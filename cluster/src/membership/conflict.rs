//! Remembers that a node has probably created its cluster by mistake: the file `conflict`.
//!
//! A node on loopback needs no `hourmark init`. If it starts without its directory, it creates a new cluster, unless the other nodes call
//! it in time. Their later calls are the only evidence of the mistake, and these calls end when the real cluster replaces or removes the
//! node. So the evidence is stored until an operator either moves the directory aside, or starts the node once with `--founding-wait off`.

use super::file::{self, Kind};
use crate::config::Config;
use cluster_base::ClusterId;
use cluster_base::environment::Environment;
use std::io;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::sleep;

const KIND: Kind = Kind { path: "conflict", magic: *b"HMCF", version: 1 };

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The other cluster that has called this node as its member.
#[derive(Debug, Default)]
pub struct Conflict(OnceLock<ClusterId>);

impl Conflict {
    /// Reads the file, or removes it if the operator has confirmed this node's cluster.
    pub async fn load(&self, environment: &Environment, config: &Config) -> io::Result<()> {
        if config.founding_wait.is_none() {
            return clear(environment).await;
        }
        if let Some(cluster) = file::read(environment, KIND).await? {
            self.note(cluster);
        }
        Ok(())
    }

    /// Records a conflict in memory, and returns whether it is the first conflict. If so, the caller must [`store`] the conflict.
    pub fn note(&self, cluster: ClusterId) -> bool {
        let is_first = self.0.set(cluster).is_ok();
        if let Some(reason) = self.reason().filter(|_| is_first) {
            tracing::error!(%reason, "this node is rejecting events");
        }
        is_first
    }

    /// Returns the advice for the operator, if there is a conflict.
    pub fn reason(&self) -> Option<String> {
        let cluster = self.0.get()?;
        // This node may also be a healthy single-node cluster whose address the callers once knew, so that case comes first.
        Some(format!(
            "nodes of cluster {cluster} have connected to this node, but its data belongs to another \
             cluster. If this node is meant to be a separate cluster, keep this directory, and restart the node with \
             --founding-wait off. If it is meant to be one of them, check --data-dir and that its disk is mounted. \
             Only if its data from their cluster is lost, move this directory aside (it contains the events accepted \
             since), start with --join set to one of those nodes, and remove the old node with `hourmark remove \
             --force`. See \"A node belongs to another cluster\" in the runbook"
        ))
    }
}

/// Writes the file, and retries until that succeeds.
pub async fn store(environment: Environment, cluster: ClusterId) {
    while let Err(error) = file::write(&environment, KIND, &cluster).await {
        tracing::warn!(%error, "cannot record the conflict with another cluster; retrying");
        sleep(RETRY_INTERVAL).await;
    }
}

async fn clear(environment: &Environment) -> io::Result<()> {
    let disk = environment.disk.clone();
    let remove = move || match disk.remove(KIND.path.as_ref()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| disk.sync_directory("".as_ref())),
    };
    environment.tasks.blocking(remove).await
}
