//! Appends entries at the leader. Payloads and bytes in flight are bounded, and appends are rejected early when the disk is full.

use super::replica::{CREDIT_BYTES, Replica};
use super::rounds::{Priority, Proposal};
use crate::log::{Allowed, Space};
use crate::raft::{WriteError, Written};
use bytes::Bytes;
use cluster_base::environment::lock;
use cluster_base::{LIVE_BYTES_MAX, NodeId, Offset, Term};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The delay before the next attempt at a leader that may not write at the moment.
const RETRY: Duration = Duration::from_millis(20);

/// An entry that is durable on a majority and applied on the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Appended {
    /// Its position in the log.
    pub offset: Offset,
    /// The state machine's response.
    pub answer: Bytes,
}

/// Why an append failed. Unless stated otherwise it is unknown whether the entry is, or will be, in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// No leader could be reached, or leadership was lost while the entry was in flight. Try again with the same bytes.
    #[error("no leader accepted the write")]
    Unavailable,
    /// The deadline passed first. Try again with the same bytes.
    #[error("timed out waiting for a response")]
    Deadline,
    /// The payload exceeds the limit; nothing was appended.
    #[error("the write exceeds the size limit of a log entry")]
    TooLarge,
    /// This node does not lead, or not in the term that [`Replica::propose`] was given; nothing was appended.
    #[error("this node is not the partition's leader")]
    NotLeading,
    /// The leader's state machine does not admit the payload, see [`crate::StateMachine::admits`]; nothing was appended.
    #[error("the leader rejected the write")]
    NotAdmitted,
    /// The leader's disk is full, or a commit would need a replica with a full disk; nothing was appended.
    /// Reads continue; try again when there is space.
    #[error("the leader's disk is full")]
    DiskFull,
}

/// Why this node did not append an entry as the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// This node is not the leader. The value is the leader, if known. Nothing was appended.
    NotLeader(Option<NodeId>),
    /// As in [`AppendError`].
    Failed(AppendError),
}

impl Replica {
    /// Appends an entry, but only if this node is the leader of `term`. This is for entries that only this leadership may write, such as
    /// checkpoints.
    ///
    /// On a full disk, such entries are accepted for longer than clients' appends, because checkpoints let the log shrink again. The entry
    /// must still be certain to fit.
    pub async fn propose(&self, term: Term, payload: Bytes, deadline: Instant) -> Result<Appended, AppendError> {
        let appended = self.append_here(Some(term), Priority::Live, payload, deadline).await;
        appended.inspect(|_| *lock(&self.inner.proposed_at) = Some(Instant::now())).map_err(|refusal| match refusal {
            Rejection::NotLeader(_) => AppendError::NotLeading,
            Rejection::Failed(error) => error,
        })
    }

    /// Appends as the leader, of `term` if given. Waits while too many bytes are in flight, while the log's allowance is used up,
    /// and while the leader may not write at the moment. An entry of more than [`LIVE_BYTES_MAX`] is a bulk append, whatever `priority`
    /// says.
    pub(crate) async fn append_here(
        &self,
        term: Option<Term>,
        priority: Priority,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Appended, Rejection> {
        let context = &self.inner.context;
        if payload.len() > context.payload_bytes_max() {
            return Err(Rejection::Failed(AppendError::TooLarge));
        }
        if !self.inner.machine.admits(&payload) {
            return Err(Rejection::Failed(AppendError::NotAdmitted));
        }
        // A full disk stops the clients' writes first. The remaining space is reserved for entries that can end the shortage:
        // checkpoints, commands, and the metadata with its settings, its audit log and its members.
        let may_use_reserve =
            term.is_some() || priority == Priority::Maintenance || self.inner.group.id().partition().is_none();
        let charged_bytes = payload.len() as u64 + self.inner.machine.surcharge_bytes(&payload);
        let priority = if payload.len() > LIVE_BYTES_MAX { Priority::Bulk } else { priority };
        // The rejection must reach the caller before the deadline, because the caller would take a timeout as a sign of a lost majority.
        let now = Instant::now();
        let held_until = now + deadline.saturating_duration_since(now) * 3 / 4;
        while context.awaits_founders() && term.is_none() && self.inner.group.id().partition().is_some() {
            if Instant::now() + RETRY >= held_until {
                return Err(Rejection::Failed(AppendError::Unavailable));
            }
            sleep(RETRY).await;
        }
        loop {
            let has_room = match context.log.space() {
                // Followers cannot tell which entries may use their reserves, so the leader checks for them.
                Space::Ok => may_use_reserve || !self.inner.lacks_quorum_with_room.load(Ordering::Relaxed),
                Space::Low => may_use_reserve,
                Space::Full => may_use_reserve && context.log.admits_entry(payload.len()),
            };
            if !has_room {
                return Err(Rejection::Failed(AppendError::DiskFull));
            }

            // A client's entry also needs an allowance. The product renews the allowance after each measurement of the disk, so a short
            // wait may help.
            let allowed = if may_use_reserve { None } else { context.log.allowance().take(charged_bytes) };
            if allowed.is_none() && !may_use_reserve {
                if Instant::now() + RETRY >= held_until {
                    return Err(Rejection::Failed(AppendError::DiskFull));
                }
                sleep(RETRY).await;
                continue;
            }
            match self.submit(term, priority, payload.clone(), allowed, deadline).await? {
                Ok(written) => return Ok(Appended { offset: written.offset, answer: written.answer }),
                Err(WriteError::NotLeader(leader)) => return Err(Rejection::NotLeader(leader)),
                Err(WriteError::Unknown | WriteError::Stopped) => {
                    return Err(Rejection::Failed(AppendError::Unavailable));
                }
                // Nothing was appended, so the same entry can be submitted again.
                Err(WriteError::NotNow) => {}
            }
            let retry = Instant::now() + RETRY;
            if retry >= deadline {
                return Err(Rejection::Failed(AppendError::Deadline));
            }
            sleep_until(retry).await;
        }
    }

    /// Hands the entry to Raft. The credit for the entry's bytes is held until Raft is done with the entry, even if the caller has stopped
    /// waiting. This bounds the bytes that a leader without a majority accepts.
    async fn submit(
        &self,
        term: Option<Term>,
        priority: Priority,
        payload: Bytes,
        allowed: Option<Allowed>,
        deadline: Instant,
    ) -> Result<Result<Written, WriteError>, Rejection> {
        let units = u32::try_from(payload.len() / CREDIT_BYTES + 1).expect("a payload has at most 13 MiB");
        // The leader's own entries need no credit. These entries come one at a time, and the clients' entries that hold the credit may be
        // waiting for them.
        let units = if term.is_some() { 0 } else { units };
        let credit = match priority {
            Priority::Live | Priority::Paced | Priority::Maintenance => &self.inner.live_credit,
            Priority::Bulk => &self.inner.bulk_credit,
        };
        let credit = timeout_at(deadline, credit.clone().acquire_many_owned(units)).await;
        let credit = credit.map_err(|_| Rejection::Failed(AppendError::Deadline))?;
        let credit = credit.expect("the semaphore is never closed");
        let (done, receiver) = oneshot::channel();
        match term {
            None => {
                // Sending fails only if the replica is closed. `done` is then dropped, which the caller notices.
                let _ = self.inner.proposals.send(Proposal { payload, priority, credit, allowed, done });
            }
            // These entries bypass the rounds, which may be held until a checkpoint lets the log's reader continue.
            Some(term) => {
                let inner = self.inner.clone();
                self.inner.context.environment.tasks.spawn("proposal", async move {
                    let written = inner.group.write_as(term, payload).await;
                    drop(credit);
                    // The caller may have given up at its deadline.
                    let _ = done.send(written);
                });
            }
        }
        match timeout_at(deadline, receiver).await {
            Ok(written) => Ok(written.unwrap_or(Err(WriteError::Stopped))),
            Err(_) => Err(Rejection::Failed(AppendError::Deadline)),
        }
    }
}
