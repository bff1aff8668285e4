//! Linearizable reads: a leader confirms with a majority that it still leads, once for all callers that wait.
//!
//! A round is one [`Group::read_index`]. A call needs a round that begins after the call, because an earlier round could miss a write that
//! was acknowledged in between. So calls that arrive during a round wait for the next round.

use crate::raft::{Group, WriteError};
use cluster_base::Offset;
use cluster_base::environment::next_turn;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The most callers that share one round. Further callers wait for the next round.
pub(super) const WAITING_MAX: usize = 1024;

/// How often the task yields before a round at most, to collect more callers. A round costs as much as several calls.
const TURNS_MAX: usize = 4;

/// The delay before the next attempt at a leader that could not be confirmed.
const RETRY: Duration = Duration::from_millis(20);

/// Sends the outcome of a round to one caller.
pub(super) type Caller = oneshot::Sender<Result<Offset, WriteError>>;

/// Why a read cannot be served here now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node does not lead the partition: ask the leader.
    #[error("this node is not the partition's leader")]
    NotLeader,
    /// No majority confirmed the leadership before the deadline.
    #[error("timed out waiting for a majority of replicas to confirm the leader")]
    Deadline,
    /// The replica is closing.
    #[error("the replica is closing")]
    Unavailable,
}

/// Waits for a round that begins after this call and confirms the leader; see [`super::Replica::read_barrier`].
pub(super) async fn wait(callers: &mpsc::Sender<Caller>, deadline: Instant) -> Result<Offset, ReadError> {
    loop {
        let (sender, receiver) = oneshot::channel();
        let round = async {
            callers.send(sender).await.ok()?;
            receiver.await.ok()
        };
        match timeout_at(deadline, round).await {
            Err(_) => return Err(ReadError::Deadline),
            Ok(Some(Ok(offset))) => return Ok(offset),
            Ok(Some(Err(WriteError::NotLeader(_)))) => return Err(ReadError::NotLeader),
            Ok(None | Some(Err(WriteError::Stopped))) => return Err(ReadError::Unavailable),
            Ok(Some(Err(WriteError::NotNow | WriteError::Unknown))) => {}
        }
        let retry = Instant::now() + RETRY;
        if retry >= deadline {
            return Err(ReadError::Deadline);
        }
        sleep_until(retry).await;
    }
}

/// Runs one round after another. Each round serves all callers that arrived before the round began.
pub(super) async fn run(group: Arc<Group>, mut requests: mpsc::Receiver<Caller>) {
    let mut waiting = Vec::new();
    while requests.recv_many(&mut waiting, WAITING_MAX).await > 0 {
        // Tasks that are ready to run may be about to call, and can then share this round.
        for _ in 0..TURNS_MAX {
            let known = waiting.len();
            next_turn().await;
            while waiting.len() < WAITING_MAX
                && let Ok(caller) = requests.try_recv()
            {
                waiting.push(caller);
            }
            if waiting.len() == known {
                break;
            }
        }
        let outcome = group.read_index().await;
        for caller in waiting.drain(..) {
            // The caller may have given up at its deadline.
            let _ = caller.send(outcome.clone());
        }
    }
}
