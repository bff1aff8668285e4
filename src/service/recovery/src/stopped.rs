//! Opens a replica of a stopped node in the way that loses least: whole, salvaged, or reconstructed.

use super::replay::StoppedReplica;
use cluster::environment::Environment;
use cluster::offline::StoppedNode;
use cluster::{PartitionId, StateMachine as _};
use hourmark_store::{Error, PartitionState, Store, reconstruction, salvage};
use std::io;

/// A message names at most this many days.
const NAMED_DAYS_MAX: usize = 10;

/// Checks a stored replica completely, and returns it with the log that continues it; `None` if the node has no usable replica.
pub async fn open(
    environment: &Environment,
    node: &StoppedNode,
    store: &Store,
    partition: PartitionId,
) -> io::Result<Option<StoppedReplica>> {
    let replica = |state, log, shortfall| StoppedReplica {
        environment: environment.clone(),
        store: store.clone(),
        state,
        log,
        shortfall,
    };
    let log_of = |state: &PartitionState| node.replica_log(partition, state.durable().position);
    let purged = node.last_purged(partition);

    store.open_before_log(partition, purged).await?.mark_suspect().await;
    // A damaged replica opens empty, which loses nothing if the log is complete.
    let state = store.open_before_log(partition, purged).await?;
    if let Some(log) = log_of(&state) {
        return Ok(Some(replica(state, log, None)));
    }
    // A replica that has moved to another node may have left an outdated state behind.
    if node.last_logged(partition).is_none() {
        return Ok(None);
    }
    if let Some(state) = unless_damaged(salvage::open(store, partition, purged).await)?
        && let Some(log) = log_of(&state)
    {
        return Ok(Some(replica(state, log, None)));
    }
    let Some((state, shortfall)) = unless_damaged(reconstruction::open(store, partition).await)? else {
        return Ok(None);
    };
    let log = log_of(&state).or_else(|| Some(node.ended_log(partition, state.durable().position?)));
    Ok(log.map(|log| replica(state, log, Some(shortfall))))
}

fn unless_damaged<T>(opened: Result<T, Error>) -> io::Result<Option<T>> {
    match opened {
        Err(Error::Damaged { .. }) => Ok(None),
        opened => Ok(Some(opened?)),
    }
}

/// Describes what a reconstructed replica lacks, after its log was replayed.
pub fn describe_shortfall(replica: &StoppedReplica) -> Vec<String> {
    let Some(shortfall) = &replica.shortfall else { return Vec::new() };
    let id = replica.state.id();
    let mut lines = vec![format!(
        "Partition {id} has a damaged row store, and was rebuilt from its segments and its readable rows. It lacks {} of its {} stored \
         events, and rebuilt hours have no 15-minute windows.",
        shortfall.lost_events, shortfall.events
    )];
    if let count @ 1.. = shortfall.incomplete_days.len() {
        let days = Vec::from_iter(shortfall.incomplete_days.iter().take(NAMED_DAYS_MAX).map(ToString::to_string));
        lines.push(format!(
            "Partition {id} may lack routes, labels or minutes in {count} days, starting at {}.",
            days.join(", ")
        ));
    }
    if shortfall.lacks_identities {
        lines.push(format!(
            "Partition {id} has lost its deduplication records, so repeated requests and the records of Kafka sources can count again. \
             It lacks {} events at the end of its log, which may be retries.",
            replica.state.account().pending
        ));
    }
    if shortfall.may_have_erased {
        lines.push(format!("Partition {id} may have erased hours again. Repeat your erasures after the restore."));
    }
    lines
}
