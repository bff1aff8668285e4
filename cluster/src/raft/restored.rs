//! Guards for replicas that were restored from backups of different moments.
//!
//! Raft counts on a majority having every committed entry. After such a restore only the newest replica may have one, and the others
//! could elect a leader that writes over it.

use cluster_base::environment::lock;
use cluster_base::{GroupId, LogPosition};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// How long the replica that has the newest entries gets to win an election. It may have no vote, or have died since.
const BINDS_FOR: Duration = Duration::from_secs(60);

/// What other nodes have said is committed, and when. Clones are the same.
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

/// Whether a log with the entry `sent` has written over `committed`: it is of a later leader, and stands no later.
pub fn overwrites(sent: LogPosition, committed: LogPosition) -> bool {
    sent.offset <= committed.offset && sent > committed
}

/// Whether two committed entries cannot be of one log. `own_there`: this node's entry at the offset of the other's, if it has one.
pub fn have_diverged(own: LogPosition, other: LogPosition, own_there: Option<LogPosition>) -> bool {
    let differ = other.offset <= own.offset && own_there.is_some_and(|there| there != other);
    differ || overwrites(own, other) || overwrites(other, own)
}

/// Tells the operator that other nodes have gone on from an earlier state than this one's; `sign`: how that shows.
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
