//! Takes an entry out of the quarantine by appending a [`ReplayEntry`] to its partition's log.
//!
//! The log decides whether a replay counts, so this node may stop at any point, and several nodes may replay the same entry.
//!
//! A replay has the offset of the last executed command. Replicas ignore the replay if the log has a later command or replay, so it neither
//! counts twice nor undoes an erasure.

use crate::commands::{APPEND_TIMEOUT, not_appended};
use cluster::environment::Tasks;
use cluster::{Cluster, Offset};
use hourmark_model::format::{Batch, Error, EventsEntry, Quarantined, ReplayEntry, ReplayResult};
use hourmark_routes::admin::{CommandError, Release, ReleaseError};
use hourmark_store::PartitionState;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A replay is repeated if a command overtakes it. Most clusters have one command an hour.
const ATTEMPTS_MAX: usize = 3;

/// How long a replay may take to be aggregated, or to crash three aggregators. Both normally take seconds.
const AGGREGATION_TIMEOUT: Duration = Duration::from_secs(25);

/// Replays or discards an entry of this node's replica. Returns the number of replayed events; `None` if there is no such entry.
pub async fn release(
    cluster: &Cluster,
    tasks: &Tasks,
    state: &PartitionState,
    offset: Offset,
    release: Release,
) -> Result<Option<u64>, ReleaseError> {
    for _ in 0..ATTEMPTS_MAX {
        // This is read first, so that a command that changes the entry in between invalidates the replay.
        let last_command = state.last_command();
        let Some(entry) = read(tasks, state, offset).await? else { return Ok(None) };
        let events = tasks.blocking(move || events_of(&entry, release)).await?;
        let count = events.events();
        if !append(cluster, state, ReplayEntry { offset: offset.0, last_command, events }).await? {
            continue;
        }
        if read(tasks, state, offset).await?.is_some() {
            return Err(ReleaseError::Failed);
        }
        return Ok(Some(count));
    }
    Err(unavailable("erasures or other replays kept interrupting the replay"))
}

async fn read(tasks: &Tasks, state: &PartitionState, offset: Offset) -> Result<Option<Quarantined>, ReleaseError> {
    let reader = state.reader();
    let found = tasks.blocking(move || reader.quarantined_at(offset)).await;
    found.map_err(|error| unavailable(&format!("cannot read the replica: {error}")))
}

/// Returns the events that take the place of an entry.
fn events_of(entry: &Quarantined, release: Release) -> Result<EventsEntry, ReleaseError> {
    if release == Release::Discard {
        return Ok(EventsEntry { edge: 0, edge_sequence: 0, stamp_ms: 0, parts: Vec::new() });
    }
    let unreadable = |error: Error| ReleaseError::Unreadable(error.to_string());
    let events = entry.decode_events().map_err(unreadable)?;
    for part in events.parts.iter().filter(|part| part.events > 0) {
        Batch::decode(&part.batch).map_err(unreadable)?;
    }
    if !entry.is_deduplicated() && events.events() > 0 && release != Release::ForcedReplay {
        return Err(ReleaseError::UnknownRetries);
    }
    Ok(events)
}

/// Appends a replay, and waits until this node's replica has consumed it. Returns whether it was accepted.
async fn append(cluster: &Cluster, state: &PartitionState, replay: ReplayEntry) -> Result<bool, ReleaseError> {
    let deadline = Instant::now() + APPEND_TIMEOUT;
    // Without events, a replay only frees space.
    let appended = match replay.events.events() {
        0 => cluster.append_maintenance(state.id(), replay.encode(), deadline).await,
        _ => cluster.append(state.id(), replay.encode(), deadline).await,
    };
    let result: ReplayResult = postcard::from_bytes(&appended.map_err(not_appended)?.answer)
        .map_err(|_| unavailable("the partition could not decode the replay"))?;
    let mut consumed = state.watch_consumed();
    let reached = consumed.wait_for(|consumed| consumed.through >= Some(Offset(result.offset)));
    if timeout(AGGREGATION_TIMEOUT, reached).await.is_ok_and(|reached| reached.is_ok()) {
        Ok(result.is_accepted)
    } else {
        Err(unavailable("the partition has not aggregated the replay yet"))
    }
}

fn unavailable(why: &str) -> ReleaseError {
    CommandError::Unavailable(why.to_owned()).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use hourmark_model::domain::{EventTime, ResponseTime};
    use hourmark_model::format::{BatchBuilder, Part};

    #[test]
    fn only_a_readable_entry_without_retries_is_replayed_unless_it_is_forced() {
        let entry = |batch| {
            let parts = vec![Part { identity: None, events: 1, batch }];
            EventsEntry { edge: 1, edge_sequence: 2, stamp_ms: 3, parts }
        };
        let mut batch = BatchBuilder::default();
        batch.add("shop", EventTime(0), ResponseTime(1));
        let events = entry(batch.finish());
        let deduplicated = ReplayEntry { offset: 5, last_command: None, events: events.clone() };
        for (payload, expected) in [
            (deduplicated.encode(), ["1", "1", "0"]),
            (events.encode(), ["unknown_retries", "1", "0"]),
            (entry(Bytes::from_static(b"damaged")).encode(), ["unreadable_entry", "unreadable_entry", "0"]),
            (Bytes::from_static(b"\x01damaged"), ["unreadable_entry", "unreadable_entry", "0"]),
        ] {
            let entry = Quarantined { offset: 5, events: 1, reason: String::new(), payload };
            let outcome = |release| match events_of(&entry, release) {
                Ok(events) => events.events().to_string(),
                Err(ReleaseError::Unreadable(_)) => "unreadable_entry".to_owned(),
                Err(ReleaseError::UnknownRetries) => "unknown_retries".to_owned(),
                Err(error) => panic!("{error}"),
            };
            assert_eq!([Release::Replay, Release::ForcedReplay, Release::Discard].map(outcome), expected);
        }
    }
}
