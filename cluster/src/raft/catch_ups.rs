//! The leader's view of how far the other members of a group have caught up. No I/O.

use cluster_base::environment::lock;
use cluster_base::{NodeId, Offset};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// A member that has accepted nothing for this long is stuck. This is far longer than a reconnect or a slow flush takes.
const STUCK_AFTER: Duration = Duration::from_mins(1);

/// The progress of the members of one group. Clones share the same state.
#[derive(Clone, Default)]
pub struct CatchUps(Arc<Mutex<BTreeMap<NodeId, CatchUp>>>);

struct CatchUp {
    /// The last entry that the member has, or that its newest snapshot includes.
    reached: Option<Offset>,
    advanced_at: Instant,
    /// The number of snapshots in flight. A cancelled transfer can overlap with the next transfer.
    transfers: usize,
    sent_bytes: u64,
}

/// A guard that counts a snapshot as in flight until the guard is dropped.
pub struct Transfer {
    all: CatchUps,
    to: NodeId,
}

impl CatchUps {
    /// Records that a member gets a snapshot that includes the entry `last`.
    pub fn begin_snapshot(&self, to: NodeId, last: Offset) -> Transfer {
        self.update(to, |member| {
            member.reached = Some(last);
            member.transfers += 1;
            member.sent_bytes = 0;
        });
        Transfer { all: self.clone(), to }
    }

    /// Returns the bytes that were sent of each snapshot in flight, by receiver.
    pub fn snapshots(&self) -> BTreeMap<NodeId, u64> {
        lock(&self.0)
            .iter()
            .filter(|(_, member)| member.transfers > 0)
            .map(|(id, member)| (*id, member.sent_bytes))
            .collect()
    }

    /// Records how far a member's log matches. Returns the first entry that the member still needs, or `None` if the member is stuck.
    pub fn first_needed(&self, id: NodeId, matched: Option<Offset>) -> Option<Offset> {
        self.update(id, |member| {
            if matched > member.reached {
                member.reached = matched;
                member.advanced_at = Instant::now();
            }
            // Each step of a transfer has a timeout, so a transfer that is still in flight is making progress.
            let is_advancing = member.transfers > 0 || member.advanced_at.elapsed() < STUCK_AFTER;
            is_advancing.then(|| member.reached.map_or(Offset(0), Offset::next))
        })
    }

    fn update<T>(&self, id: NodeId, change: impl FnOnce(&mut CatchUp) -> T) -> T {
        let new = || CatchUp { reached: None, advanced_at: Instant::now(), transfers: 0, sent_bytes: 0 };
        change(lock(&self.0).entry(id).or_insert_with(new))
    }
}

impl Transfer {
    /// Counts a chunk.
    pub fn add(&self, bytes: usize) {
        self.all.update(self.to, |member| member.sent_bytes += bytes as u64);
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.all.update(self.to, |member| {
            member.transfers -= 1;
            member.advanced_at = Instant::now();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn a_member_needs_what_follows_its_snapshot_until_it_is_stuck() {
        let all = CatchUps::default();
        let needed = |matched: Option<u64>| all.first_needed(NodeId(2), matched.map(Offset)).map(|offset| offset.0);
        let transfer = all.begin_snapshot(NodeId(2), Offset(50));
        transfer.add(700);
        advance(100 * STUCK_AFTER).await;
        assert_eq!((needed(None), all.snapshots()), (Some(51), BTreeMap::from([(NodeId(2), 700)])));

        drop(transfer);
        assert_eq!((needed(None), all.snapshots().len()), (Some(51), 0));
        advance(STUCK_AFTER).await;
        assert_eq!(needed(Some(60)), Some(61));
        advance(STUCK_AFTER).await;
        assert_eq!(needed(Some(60)), None);
    }
}
