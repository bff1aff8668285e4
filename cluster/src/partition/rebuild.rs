//! Rebuilds a replica whose store is lost or damaged. The replica's log no longer holds the entries that the store has lost, so the state
//! of another replica is fetched before the group is opened.
//!
//! The log itself is intact, including the vote. The only entries that are dropped are those that the fetched state contains or
//! contradicts.

use crate::log::GroupLog;
use crate::raft::GroupContext;
use crate::raft::spool::Spool;
use crate::transport::{Lane, Reply, Request, Response, Transport};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::label::{GroupLabel, NodeLabel};
use cluster_base::{Durable, GroupId, LogPosition, NodeId, SnapshotChunks, StateMachine};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long the other replica may take to capture its state.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(30);

/// A transfer is dropped if no chunk was asked for in this time.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// A request for the next chunk of a transfer. The first request opens the transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Fetch {
    transfer: u64,
    sequence: u64,
}

/// The response; the chunk is the message's body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Fetched {
    /// The transfer is open; the state is at this position.
    Opened { position: Option<LogPosition>, membership: Option<Bytes> },
    /// A chunk.
    Chunk,
    /// There are no more chunks.
    End,
    /// The transfer is unknown, or the state cannot be read. The fetching node may start again, or ask another replica.
    Lost,
    /// This node has lost the state, too.
    Gone,
}

/// Why another replica's state was not fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The other node has lost the state too.
    #[error("its store is also lost")]
    Gone,
    /// Any other reason; trying again may help.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Returns whether the log has purged entries that the durable state of `machine` lacks.
pub fn has_lost_store(log: &GroupLog, machine: &dyn StateMachine) -> bool {
    let durable = machine.durable().position;
    log.state().purged.is_some_and(|purged| durable.is_none_or(|durable| durable.offset < purged.offset))
}

/// Fetches the state of a group from one of its other replicas and installs it, so that the group can be opened.
pub async fn fetch(
    context: &GroupContext,
    group: GroupId,
    machine: &Arc<dyn StateMachine>,
    from: NodeId,
) -> Result<(), FetchError> {
    let log = context.log.group(group);
    let mut transfer = Transfer {
        transport: context.transport.clone(),
        from,
        group,
        id: context.environment.entropy.next_u64(),
        sequence: 0,
        timeout: CAPTURE_TIMEOUT.max(context.config.stall_timeout),
    };
    let (opened, _) = transfer.next().await?;
    let (position, membership) = match opened {
        Fetched::Opened { position: Some(position), membership } => (position, membership),
        Fetched::Gone => return Err(FetchError::Gone),
        _ => return Err(io::Error::other("it cannot provide a snapshot").into()),
    };
    // An older state would leave a gap before the first entry of this log.
    if log.state().purged.is_some_and(|purged| position.offset < purged.offset) {
        return Err(io::Error::other("its snapshot is too old for this node's log").into());
    }
    // All chunks are collected first, because a state is replaced only as a whole.
    let mut spool = Spool::create(&context.environment, group, transfer.id).await?;
    transfer.timeout = context.config.stall_timeout;
    loop {
        match transfer.next().await? {
            (Fetched::Chunk, chunk) => spool.push(chunk).await?,
            (Fetched::End, _) => break,
            _ => return Err(io::Error::other("it aborted the transfer").into()),
        }
    }
    // The state is installed before the log changes, so that a crash in between loses no entry that the state still needs.
    machine.install(Durable { position: Some(position), membership }, Box::new(spool)).await?;
    drop_contradictions(&log, position).await?;
    Ok(log.purge(position).await?)
}

/// Drops all entries if the log and the state have different entries at the state's position. The later entries were then never committed,
/// and the earlier entries are in the state.
///
/// This function also runs whenever a group opens, because a crash may have occurred right after the state was installed.
pub async fn drop_contradictions(log: &GroupLog, position: LogPosition) -> io::Result<()> {
    let held = log.position(position.offset);
    if held.is_some_and(|held| held != position) {
        log.truncate_after(log.state().purged).await?;
        log.purge(position).await?;
    }
    Ok(())
}

/// A transfer, on the node that fetches the state.
struct Transfer {
    transport: Transport,
    from: NodeId,
    group: GroupId,
    id: u64,
    sequence: u64,
    timeout: Duration,
}

impl Transfer {
    async fn next(&mut self) -> io::Result<(Fetched, Bytes)> {
        let header = envelope::encode(&Fetch { transfer: self.id, sequence: self.sequence });
        let request = Request { kind: message::FETCH_SNAPSHOT, group: self.group, header, body: Vec::new() };
        let deadline = Instant::now() + self.timeout;
        let response = self.transport.call(self.from, Lane::Bulk, request, deadline).await.map_err(io::Error::other)?;
        self.sequence += 1;
        let fetched = envelope::decode(&response.header)?;
        Ok((fetched, response.body.into_iter().next().unwrap_or_default()))
    }
}

/// The transfers that a node serves: at most one for each asking node and group.
#[derive(Clone, Default)]
pub struct Donors {
    open: Arc<Mutex<BTreeMap<(NodeId, GroupId), Donor>>>,
}

struct Donor {
    transfer: u64,
    next: u64,
    chunks: Box<dyn SnapshotChunks>,
    used: Instant,
}

impl Donors {
    /// Drops abandoned transfers, because each transfer keeps a captured state in memory.
    pub async fn sweep(&self) {
        let now = Instant::now();
        self.open.lock().await.retain(|_, donor| now - donor.used < IDLE_MAX);
    }

    /// Responds to one request for a chunk of the state that `machine` holds.
    pub async fn serve(&self, from: NodeLabel, request: Request, machine: Arc<dyn StateMachine>, reply: Reply) {
        let served = match envelope::decode(&request.header) {
            Ok(fetch) => self.next((from.id, request.group), fetch, &machine).await,
            Err(error) => Err(error),
        };
        let (fetched, chunk) = served.unwrap_or_else(|error| {
            tracing::warn!(
                to = %from, group = %GroupLabel(request.group), %error,
                "cannot send a snapshot to a replica that lost its store"
            );
            (Fetched::Lost, None)
        });
        reply.send(Response { header: envelope::encode(&fetched), body: chunk.into_iter().collect() });
    }

    /// Responds that this node has lost the state too.
    pub fn refuse(reply: Reply) {
        reply.send(Response { header: envelope::encode(&Fetched::Gone), body: Vec::new() });
    }

    async fn next(
        &self,
        key: (NodeId, GroupId),
        fetch: Fetch,
        machine: &Arc<dyn StateMachine>,
    ) -> io::Result<(Fetched, Option<Bytes>)> {
        let now = Instant::now();
        if fetch.sequence == 0 {
            let snapshot = machine.snapshot().await?;
            let Durable { position, membership } = snapshot.durable;
            let donor = Donor { transfer: fetch.transfer, next: 1, chunks: snapshot.chunks, used: now };
            self.open.lock().await.insert(key, donor);
            return Ok((Fetched::Opened { position, membership }, None));
        }
        let mut open = self.open.lock().await;
        let is_next = |donor: &&mut Donor| donor.transfer == fetch.transfer && donor.next == fetch.sequence;
        let Some(donor) = open.get_mut(&key).filter(is_next) else { return Ok((Fetched::Lost, None)) };
        donor.used = now;
        donor.next += 1;
        match donor.chunks.next().await? {
            Some(chunk) => Ok((Fetched::Chunk, Some(chunk))),
            None => {
                open.remove(&key);
                Ok((Fetched::End, None))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Log, LogConfig, Record};
    use async_trait::async_trait;
    use cluster_base::environment::Environment;
    use cluster_base::{Offset, Snapshot, Term};

    fn at(term: u64, offset: u64) -> LogPosition {
        LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) }
    }

    #[tokio::test]
    async fn a_log_that_contradicts_the_state_is_dropped_and_any_other_stays() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let config = LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() };
        let log = Log::open(&environment, config).await.unwrap().group(GroupId(1));
        let entries = (0..6).map(|offset| Record { position: at(1, offset), entry_kind: 1, payload: Bytes::new() });
        log.append(entries.collect(), Box::new(|_| {})).await.unwrap();
        for position in [at(1, 3), at(1, 5), at(2, 9)] {
            drop_contradictions(&log, position).await.unwrap();
            assert_eq!((log.state().purged, log.state().last), (None, Some(at(1, 5))));
        }
        drop_contradictions(&log, at(2, 3)).await.unwrap();
        assert_eq!((log.state().purged, log.state().last), (Some(at(2, 3)), Some(at(2, 3))));
    }

    /// A state whose snapshots have no end.
    struct Endless(Arc<()>);

    #[async_trait]
    impl StateMachine for Endless {
        fn durable(&self) -> Durable {
            Durable::default()
        }

        fn apply(&self, _: cluster_base::Committed) -> io::Result<Bytes> {
            Ok(Bytes::new())
        }

        async fn snapshot(&self) -> io::Result<Snapshot> {
            Ok(Snapshot { durable: Durable::default(), chunks: Box::new(Endless(self.0.clone())) })
        }

        async fn install(&self, _: Durable, _: Box<dyn SnapshotChunks>) -> io::Result<()> {
            Ok(())
        }
    }

    #[async_trait]
    impl SnapshotChunks for Endless {
        async fn next(&mut self) -> io::Result<Option<Bytes>> {
            Ok(Some(Bytes::from_static(b"chunk")))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_transfer_that_nobody_asks_for_any_more_is_dropped() {
        let (donors, held) = (Donors::default(), Arc::new(()));
        let machine: Arc<dyn StateMachine> = Arc::new(Endless(held.clone()));
        let key = (NodeId(2), GroupId(1));
        donors.next(key, Fetch { transfer: 7, sequence: 0 }, &machine).await.unwrap();
        tokio::time::advance(IDLE_MAX / 2).await;
        donors.sweep().await;
        let (fetched, _) = donors.next(key, Fetch { transfer: 7, sequence: 1 }, &machine).await.unwrap();
        assert_eq!((fetched, Arc::strong_count(&held)), (Fetched::Chunk, 3));
        tokio::time::advance(IDLE_MAX).await;
        donors.sweep().await;
        assert_eq!(Arc::strong_count(&held), 2, "the captured state is let go of");
    }
}
