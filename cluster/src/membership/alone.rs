//! Decides whether a node with an empty directory and no `--join` may create a cluster alone.
//!
//! Such a node may be a member whose volume is not mounted. In a new cluster, it would acknowledge events that the real cluster never
//! gets. A flag cannot tell the two cases apart, because a flag stays in the service file. The permission is therefore a file in the data
//! directory, which is missing whenever the data is.

use super::founding_responder::FoundingResponder;
use crate::config::Config;
use crate::error::Error;
use cluster_base::Host;
use cluster_base::environment::Environment;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The file in the data directory with which `hourmark init` lets the node create a cluster. Its content does not matter.
pub const INIT_FILE: &str = "init";

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

const NEEDS_INIT: &str = "this node's data directory is empty. If the node has run before, check --data-dir and that its disk \
                          is mounted. To create a new cluster with this node alone, run `hourmark init` once with the \
                          same --data-dir. To create a cluster with other nodes, or to join one, restart with --join";

/// Waits until the node may create a cluster. Fails if the nodes of an existing cluster call in the meantime, which means that this node
/// was a member and has lost its directory.
pub async fn wait_for_permission(
    environment: &Environment,
    config: &Config,
    answering: &FoundingResponder,
    host: &dyn Host,
) -> Result<(), Error> {
    // No cluster can call a port that was chosen just now, so waiting for calls would be pointless.
    let wait = config.founding_wait.filter(|_| !config.cluster_address.ends_with(":0"));
    let until = Instant::now() + wait.unwrap_or_default();
    let check = || if wait.is_some() { check_nobody_has_called(answering) } else { Ok(()) };
    if config.needs_init && !cluster_base::planted::has("founds-alone") && !is_initialized(environment).await? {
        tracing::warn!(reason = NEEDS_INIT, "waiting for `hourmark init`");
        host.starting(NEEDS_INIT);
        while !is_initialized(environment).await? {
            sleep(CHECK_INTERVAL).await;
            check()?;
        }
    }
    host.starting("checking that this node is not a member of an existing cluster before creating a new one");
    while Instant::now() < until {
        sleep(CHECK_INTERVAL).await;
        check()?;
    }
    Ok(())
}

async fn is_initialized(environment: &Environment) -> Result<bool, Error> {
    let disk = environment.disk.clone();
    let names = environment.tasks.blocking(move || disk.list("".as_ref())).await;
    let names = names.map_err(|source| Error::Disk { action: "cannot list the data directory", source })?;
    Ok(names.iter().any(|name| name == INIT_FILE))
}

fn check_nobody_has_called(answering: &FoundingResponder) -> Result<(), Error> {
    if let Some(cluster) = answering.node().called_by {
        return Err(Error::Refused(still_called(&format!("nodes of cluster {cluster}"), "restart this node")));
    }
    if answering.has_turned_a_node_away() {
        let start = "restart this node with matching certificates and";
        return Err(Error::Refused(still_called("nodes with different TLS settings", start)));
    }
    Ok(())
}

/// Returns the advice for a new node without `--join` that another cluster calls as its member. `start` says how to restart the node.
fn still_called(callers: &str, start: &str) -> String {
    format!(
        "{callers} are connecting to this node, but its data directory does not belong to their cluster. Check \
         --data-dir and that its disk is mounted. If this node's data is lost, {start} with --join set to one of those \
         nodes, then remove the old node with `hourmark remove --force`. To create a separate cluster, start with \
         --founding-wait off"
    )
}
