//! Reports to the simulator when a follower's log has lost entries that the follower acknowledged.
//!
//! This happens when a leader adds a node again whose old replica is still open. The old replica acknowledges the leader's first requests,
//! and then drops its log because of an outdated report. The leader's matched position is too high until the next conflict, and openraft
//! lets a late response raise the position again after that conflict.
//!
//! Such a position never commits an entry. A replica keeps its log once it has the entry that added the replica again, so the old replica
//! acknowledges only earlier entries. The node becomes a voter only after that entry and all earlier entries are committed.

use super::wire::Appended;
use cluster_base::history::{self, Observation};
use cluster_base::{GroupId, NodeId};
use std::sync::atomic::{AtomicU64, Ordering};

/// What one follower has acknowledged since the leader started to replicate to it.
#[derive(Default)]
pub struct Acknowledged {
    /// The number of entries from the start of the log.
    entries: AtomicU64,
}

impl Acknowledged {
    /// Records the observations for the follower's next reply.
    pub fn observe(&self, group: GroupId, follower: NodeId, reply: &Appended) {
        match reply {
            Appended::Matches(Some(at)) => {
                self.entries.fetch_max(at.offset.0 + 1, Ordering::Relaxed);
                history::record(Observation::EntriesAcknowledged { group, follower });
            }
            Appended::Conflict(at) if at.offset.0 < self.entries.load(Ordering::Relaxed) => {
                // The leader now searches for the end of the log, and the conflicts of that search are not further reversions.
                self.entries.store(0, Ordering::Relaxed);
                history::record(Observation::LogReverted { group, follower });
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::{LogPosition, Offset, Term};
    use std::cell::Cell;

    thread_local! {
        static REVERSIONS: Cell<u64> = const { Cell::new(0) };
    }

    fn count(observation: Observation<'_>) {
        if matches!(observation, Observation::LogReverted { .. }) {
            REVERSIONS.set(REVERSIONS.get() + 1);
        }
    }

    #[test]
    fn only_the_first_conflict_at_an_acknowledged_entry_is_a_reversion() {
        history::set_observer(Some(count));
        let at = |offset| LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) };
        let acknowledged = Acknowledged::default();
        let reversions_after = |reply: Appended| {
            acknowledged.observe(GroupId(1), NodeId(2), &reply);
            REVERSIONS.get()
        };
        assert_eq!(reversions_after(Appended::Conflict(at(40))), 0);
        assert_eq!(reversions_after(Appended::Matches(Some(at(20)))), 0);
        assert_eq!(reversions_after(Appended::Conflict(at(21))), 0);
        assert_eq!(reversions_after(Appended::Conflict(at(20))), 1);
        assert_eq!(reversions_after(Appended::Conflict(at(10))), 1);
        history::set_observer(None);
    }
}
