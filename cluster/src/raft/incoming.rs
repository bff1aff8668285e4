//! Receives snapshots: chunks are kept in a [`Spool`] until all have arrived, then the snapshot is installed.

use super::applier::Raft;
use super::spool::Spool;
use super::types::{Ballot, Members, Snapshot, SnapshotData, SnapshotMeta, log_id};
use super::wire::{SnapshotAnswer, SnapshotStep};
use crate::envelope;
use crate::transport::{Reply, Transport};
use bytes::Bytes;
use cluster_base::environment::Environment;
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LogPosition, NodeId, SNAPSHOT_CHUNK_BYTES_MAX};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;

/// The incoming transfers of one group. Only the newest transfer of each sender is kept.
#[derive(Clone)]
pub struct Incoming {
    group: GroupId,
    raft: Raft,
    environment: Environment,
    /// For the names of nodes in log messages.
    transport: Transport,
    transfers: Arc<Mutex<BTreeMap<NodeId, SnapshotTransfer>>>,
    /// The free bytes that the last snapshot needed, if that snapshot was rejected for lack of disk space. Otherwise 0.
    lacking: Arc<AtomicU64>,
}

/// The free disk space that a snapshot needs, as a multiple of its size. The new rows are written before the old rows are removed, and a
/// store takes more space than the bytes of its rows. With less space, the disk would fill up and affect everything else on this node.
const FREE_RATIO: u64 = 3;

struct SnapshotTransfer {
    id: u64,
    stage: Stage,
}

enum Stage {
    /// Chunks are coming in.
    Receiving(Box<Receiving>),
    /// All chunks have arrived, and openraft is installing the snapshot.
    Installing,
    /// The transfer has ended with this response.
    Done(SnapshotAnswer),
}

struct Receiving {
    vote: Ballot,
    last: LogPosition,
    members: Members,
    spool: Spool,
}

impl Incoming {
    pub fn new(group: GroupId, raft: Raft, environment: Environment, transport: Transport) -> Incoming {
        Incoming { group, raft, environment, transport, transfers: Arc::default(), lacking: Arc::default() }
    }

    /// Handles a step of a transfer. The sender waits for each response, so the steps of a transfer arrive in order.
    pub fn accept(&self, from: NodeId, header: &Bytes, chunk: Bytes, reply: Reply) -> io::Result<()> {
        let step: SnapshotStep = envelope::decode(header)?;
        let incoming = self.clone();
        self.environment.tasks.spawn("snapshot", async move {
            let answer = incoming.take(from, step, chunk).await.unwrap_or_else(|error| {
                let (group, sender) = (GroupLabel(incoming.group), incoming.transport.label(from));
                tracing::warn!(%group, from = %sender, %error, "discarded an incoming snapshot");
                SnapshotAnswer::Lost
            });
            envelope::answer(reply, &answer);
        });
        Ok(())
    }

    async fn take(&self, from: NodeId, step: SnapshotStep, chunk: Bytes) -> io::Result<SnapshotAnswer> {
        match step {
            SnapshotStep::Begin { transfer, vote, last, members } => {
                // A leader that needs this replica for its majority loses its lease during a long installation, and restarts the transfer.
                // openraft ignores a snapshot that is not newer, and responds once the running installation has ended.
                if self.has_committed(last).await {
                    let meta = SnapshotMeta { last_log_id: Some(log_id(last)), last_membership: members.stored()? };
                    return Ok(self.install_now(vote, Snapshot { meta, snapshot: SnapshotData(None) }).await);
                }
                // If the last snapshot was rejected for lack of space, sending another snapshot is pointless until that much space is free.
                if !self.has_free(self.lacking.load(Ordering::Relaxed)).await {
                    return Ok(SnapshotAnswer::Lost);
                }
                let spool = Spool::create(&self.environment, self.group, transfer).await?;
                let stage = Stage::Receiving(Box::new(Receiving { vote, last, members, spool }));
                let mut transfers = self.transfers.lock().await;
                // A former leader does not continue its transfer, and its chunks take disk space.
                let is_old = |stage: &Stage| matches!(stage, Stage::Receiving(other) if other.vote.term < vote.term);
                transfers.retain(|_, transfer| !is_old(&transfer.stage));
                transfers.insert(from, SnapshotTransfer { id: transfer, stage });
                Ok(SnapshotAnswer::Received)
            }
            SnapshotStep::Chunk { transfer, sequence } => self.chunk(from, transfer, sequence, chunk).await,
            SnapshotStep::End { transfer, chunks } => self.end(from, transfer, chunks).await,
        }
    }

    async fn chunk(&self, from: NodeId, id: u64, sequence: u64, chunk: Bytes) -> io::Result<SnapshotAnswer> {
        let mut transfers = self.transfers.lock().await;
        let Some(SnapshotTransfer { id: known, stage: Stage::Receiving(receiving) }) = transfers.get_mut(&from) else {
            return Ok(SnapshotAnswer::Lost);
        };
        if *known != id {
            return Ok(SnapshotAnswer::Lost);
        }
        if sequence != receiving.spool.len() || chunk.len() > SNAPSHOT_CHUNK_BYTES_MAX {
            transfers.remove(&from);
            return Ok(SnapshotAnswer::Lost);
        }
        let pushed = receiving.spool.push(chunk).await;
        if let Err(error) = pushed {
            transfers.remove(&from);
            return Err(error);
        }
        Ok(SnapshotAnswer::Received)
    }

    /// Begins to install the snapshot. A repeated call reports whether the installation is done. The call never waits for the installation,
    /// so that the sender can tell a long installation from a dead connection.
    async fn end(&self, from: NodeId, id: u64, chunks: u64) -> io::Result<SnapshotAnswer> {
        let mut transfers = self.transfers.lock().await;
        let Some(transfer) = transfers.get_mut(&from).filter(|transfer| transfer.id == id) else {
            return Ok(SnapshotAnswer::Lost);
        };
        match std::mem::replace(&mut transfer.stage, Stage::Installing) {
            Stage::Installing => Ok(SnapshotAnswer::Received),
            Stage::Done(answer) => {
                transfer.stage = Stage::Done(answer.clone());
                Ok(answer)
            }
            Stage::Receiving(receiving) if receiving.spool.len() == chunks => {
                // All chunks have arrived. Install the snapshot only if the disk has room for the new state beside the old state.
                let needed = FREE_RATIO * receiving.spool.bytes();
                self.lacking.store(needed, Ordering::Relaxed);
                if !self.has_free(needed).await {
                    transfers.remove(&from);
                    let (group, sender) = (GroupLabel(self.group), self.transport.label(from));
                    tracing::error!(
                        %group, from = %sender, needed_bytes = needed,
                        "rejected a snapshot because the disk does not have enough free space"
                    );
                    return Ok(SnapshotAnswer::Lost);
                }
                self.lacking.store(0, Ordering::Relaxed);
                let Receiving { vote, last, members, spool } = *receiving;
                let meta = SnapshotMeta { last_log_id: Some(log_id(last)), last_membership: members.stored()? };
                let (group, sender) = (GroupLabel(self.group), self.transport.label(from));
                tracing::info!(%group, from = %sender, position = %last, chunks, "installing a snapshot");
                let snapshot = Snapshot { meta, snapshot: SnapshotData(Some(Box::new(spool))) };
                let incoming = self.clone();
                self.environment
                    .tasks
                    .spawn("install", async move { incoming.install(from, id, vote, snapshot).await });
                Ok(SnapshotAnswer::Received)
            }
            Stage::Receiving(_) => {
                transfers.remove(&from);
                Ok(SnapshotAnswer::Lost)
            }
        }
    }

    /// Returns whether the disk has `bytes` free bytes. Returns `true` if the free space is unknown.
    async fn has_free(&self, bytes: u64) -> bool {
        if bytes == 0 {
            return true;
        }
        let disk = self.environment.disk.clone();
        self.environment.tasks.blocking(move || disk.free_bytes()).await.map_or(true, |free| free >= bytes)
    }

    /// Returns whether the replica has committed this position, or is installing a snapshot that has it.
    async fn has_committed(&self, position: LogPosition) -> bool {
        let wanted = log_id(position);
        self.raft.with_raft_state(move |state| Some(&wanted) <= state.local_committed()).await.unwrap_or(false)
    }

    async fn install_now(&self, vote: Ballot, snapshot: Snapshot) -> SnapshotAnswer {
        match self.raft.install_full_snapshot(vote.into(), snapshot).await {
            Ok(response) => SnapshotAnswer::Installed(Ballot::from(&response.vote)),
            // The group has stopped, which also stops the node.
            Err(_) => SnapshotAnswer::Lost,
        }
    }

    async fn install(&self, from: NodeId, id: u64, vote: Ballot, snapshot: Snapshot) {
        let answer = self.install_now(vote, snapshot).await;
        let mut transfers = self.transfers.lock().await;
        if let Some(transfer) = transfers.get_mut(&from).filter(|transfer| transfer.id == id) {
            transfer.stage = Stage::Done(answer);
        }
    }
}
