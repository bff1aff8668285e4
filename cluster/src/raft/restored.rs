//! Guards for replicas that were restored from backups of different moments.
//!
//! Raft counts on a majority having every committed entry. After such a restore only the newest replica may have one, and the others
//! could elect a leader that writes over it.

use crate::environment::lock;
use crate::ids::{GroupId, LogPosition};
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{NodeId, Offset, Term};

    #[test]
    fn only_a_later_leaders_entry_among_the_committed_ones_overwrites_them() {
        let at = |term, offset| LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) };
        let sent = [at(3, 27), at(3, 44), at(3, 45), at(2, 44), at(2, 27), at(1, 27)];
        assert_eq!(sent.map(|sent| overwrites(sent, at(2, 44))), [true, true, false, false, false, false]);
    }
}
