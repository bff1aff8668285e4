//! What the log's handles and its two tasks share: the state, and how they wake each other.

use super::allowance::Allowance;
use super::config::LogConfig;
use super::record::Kind;
use super::state::{Bounds, State};
use cluster_base::environment::{Environment, lock};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// What the log has cost so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Activity {
    /// Batches that were written and synced.
    pub syncs: u64,
    /// Time that took.
    pub sync_time: Duration,
}

/// What the log's handles and tasks share; `work`, `chores` and `room` wake those who wait for it.
pub(super) struct Shared {
    pub state: Mutex<State>,
    pub environment: Environment,
    pub config: LogConfig,
    pub bounds: Bounds,
    /// There is work for the writer.
    pub work: Notify,
    /// There may be something to do for the segment files.
    pub chores: Notify,
    /// There may be room for those who wait for it.
    pub room: Notify,
    /// How many of the log's tasks run.
    pub running: watch::Sender<usize>,
    pub activity: Mutex<Activity>,
    pub allowance: Allowance,
}

/// Counts a task as running until it is dropped.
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

    /// [`State::has_room_for`]. If that takes the spare segment into use, the next one is created.
    pub fn has_room_for(&self, state: &mut State, kind: Kind, payload_bytes: usize) -> bool {
        let spares = state.spares.len();
        let has_room = state.has_room_for(kind, payload_bytes);
        if state.spares.len() < spares {
            self.chores.notify_one();
        }
        has_room
    }

    /// Makes the writer write all that waits, now.
    pub fn press(&self, state: &mut State) {
        state.is_urgent = true;
        self.work.notify_one();
    }

    /// Adds a mark that says that the last write was synced, if there is none yet, and makes the writer write it. Returns whether
    /// anything waits to be written.
    pub fn mark(&self) -> bool {
        let mut state = self.lock();
        if state.is_unmarked && self.has_room_for(&mut state, Kind::Mark, 0) {
            state.place_mark();
        }
        state.is_urgent |= !state.queue.is_empty();
        !state.queue.is_empty()
    }

    /// Fails the log for good and stops the node.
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
