//! Guards for replicas that were restored from backups of different moments.
//!
//! Raft relies on a majority having every committed entry. After such a restore, only the newest replica may have a committed entry, and
//! the other replicas could elect a leader that overwrites the entry.

use cluster_base::environment::lock;
use cluster_base::{GroupId, LogPosition};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// How long the replica with the newest entries gets to win an election. The time is limited, because that replica may have no vote, or may
/// have died.
const BINDS_FOR: Duration = Duration::from_secs(60);

/// The commit positions that other nodes have reported, and when. Clones share the same state.
#[derive(Clone, Default)]
pub struct CommittedElsewhere(Arc<Mutex<BTreeMap<GroupId, (LogPosition, Instant)>>>);

impl CommittedElsewhere {
    /// Notes what another node has committed.
    pub fn note(&self, group: GroupId, committed: LogPosition) {
        let (mut all, said) = (lock(&self.0), (committed, Instant::now()));
        all.entry(group).and_modify(|known| *known = said.max(*known)).or_insert(said);
    }

    /// The entry that a candidate must have to get this node's vote.
    pub fn required(&self, group: GroupId) -> Option<LogPosition> {
        lock(&self.0).get(&group).filter(|(_, at)| at.elapsed() < BINDS_FOR).map(|(committed, _)| *committed)
    }
}

/// Returns whether a log with the entry `sent` has overwritten `committed`: `sent` is from a later leader, but has no higher offset.
pub fn overwrites(sent: LogPosition, committed: LogPosition) -> bool {
    sent.offset <= committed.offset && sent > committed
}

/// Returns whether two committed entries cannot belong to the same log. `own_there` is this node's entry at the offset of `other`, if any.
pub fn have_diverged(own: LogPosition, other: LogPosition, own_there: Option<LogPosition>) -> bool {
    let differ = other.offset <= own.offset && own_there.is_some_and(|there| there != other);
    differ || overwrites(own, other) || overwrites(other, own)
}

/// Returns the message for the operator when other nodes have continued from an earlier state than this node's. `sign` is the evidence.
pub fn divergence(sign: &str) -> String {
    format!(
        "{sign}. Other nodes were restored from an older backup or snapshot. This directory may contain acknowledged \
         events that they lack, so keep this directory. If those nodes are a test of a backup, stop them and restart \
         this node unchanged. Otherwise, to continue from this node's data, restore the other nodes again and start \
         every node with --restored, this one first. To continue from their data, move this directory aside and start \
         with --join"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::{NodeId, Offset, Term};

    #[test]
    fn only_a_later_leaders_entry_among_the_committed_ones_overwrites_them() {
        let at = |term, offset| LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) };
        let sent = [at(3, 27), at(3, 44), at(3, 45), at(2, 44), at(2, 27), at(1, 27)];
        assert_eq!(sent.map(|sent| overwrites(sent, at(2, 44))), [true, true, false, false, false, false]);
        let others = [
            (at(3, 30), Some(at(2, 30))),
            (at(3, 50), None),
            (at(3, 30), Some(at(3, 30))),
            (at(6, 45), Some(at(5, 45))),
        ];
        assert_eq!(others.map(|(other, there)| have_diverged(at(5, 44), other, there)), [true, true, false, false]);
    }
}
