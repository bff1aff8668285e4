//! The state that the log's handles and its two tasks share, and the signals with which they wake each other.

use super::allowance::Allowance;
use super::config::LogConfig;
use super::record::Kind;
use super::state::{Bounds, State};
use cluster_base::environment::{Environment, lock};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// The cost of the log's writes so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Activity {
    /// Batches that were written and synced.
    pub syncs: u64,
    /// The total time that these batches took.
    pub sync_time: Duration,
}

/// The state that the log's handles and tasks share.
pub(super) struct Shared {
    pub state: Mutex<State>,
    pub environment: Environment,
    pub config: LogConfig,
    pub bounds: Bounds,
    /// Notified when there is work for the writer.
    pub work: Notify,
    /// Notified when there may be a job for the segment files.
    pub chores: Notify,
    /// Notified when there may be room for the callers that wait.
    pub room: Notify,
    /// How many of the log's tasks run.
    pub running: watch::Sender<usize>,
    pub activity: Mutex<Activity>,
    pub allowance: Allowance,
}

/// A guard that counts a task as running until the guard is dropped.
pub(super) struct Running(pub Arc<Shared>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.send_modify(|running| *running -= 1);
    }
}

impl Shared {
    pub fn note_activity(&self, sync_time: Duration) {
        let mut activity = lock(&self.activity);
        activity.syncs += 1;
        activity.sync_time += sync_time;
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Calls [`State::has_room_for`]. If that call starts to use a spare segment, wakes the task that creates the next spare.
    pub fn has_room_for(&self, state: &mut State, kind: Kind, payload_bytes: usize) -> bool {
        let spares = state.spares.len();
        let has_room = state.has_room_for(kind, payload_bytes);
        if state.spares.len() < spares {
            self.chores.notify_one();
        }
        has_room
    }

    /// Makes the writer write all queued records immediately.
    pub fn press(&self, state: &mut State) {
        state.is_urgent = true;
        self.work.notify_one();
    }

    /// Queues a mark, which records that the last write was synced, unless the log already ends with a mark. Then makes the writer write
    /// the queue. Returns whether any record is queued.
    pub fn mark(&self) -> bool {
        let mut state = self.lock();
        if state.is_unmarked && self.has_room_for(&mut state, Kind::Mark, 0) {
            state.place_mark();
        }
        state.is_urgent |= !state.queue.is_empty();
        !state.queue.is_empty()
    }

    /// Fails the log permanently and stops the node.
    pub fn fail(&self, reason: String) {
        self.lock().failure.get_or_insert_with(|| reason.clone());
        self.environment.tasks.fail(reason);
        self.room.notify_waiters();
        self.work.notify_one();
        self.chores.notify_one();
    }

    /// Tells all callers that still wait that the log has failed.
    pub fn abandon(&self) {
        let abandoned: Vec<_> = self.lock().queue.drain(..).filter_map(|queued| queued.done).collect();
        abandoned.into_iter().for_each(|done| done(Err(io::Error::other("the write-ahead log has failed"))));
    }
}
