//! A leader asks its voters whether they still follow it. That is what ReadIndex needs to know, and costs less than a round of openraft's
//! heartbeats, which each follower handles in several tasks.
//!
//! ```text
//!   leader:            leads in term T and has committed an entry of T
//!   leader ──▶ voters: the vote that made it the leader of T
//!   voters ──▶ leader: whether that is the newest vote in their log
//!   leader:            is it still the newest vote in its own log, too?
//! ```
//!
//! If a majority says yes, every entry that was acknowledged before the question is committed in the leader's own log (ReadIndex: Ongaro,
//! "Consensus: Bridging Theory and Practice", 6.4):
//!
//! - Entries of leaders before T come before the entry of T that is committed.
//! - The first leader after T was elected by a majority. One of its voters is among those who said yes, because the two majorities
//!   overlap: the later leader goes by the newest members in its log, which are those that the leader of T knows as the newest, or the
//!   ones just before or after them. openraft begins no second change of members before the first is committed, and majorities of
//!   neighbouring memberships overlap.
//! - That voter elected the later leader only after it had said yes: a vote is in the log, and known as the newest one ([`follows`]),
//!   before it is given. So whatever the later leader commits is committed after the question was asked.
//! - A voter that leaves the group keeps its vote in the log, even through [`crate::log::GroupLog::reset`]. So if it voted for a later
//!   leader and was then removed by that one, it still says no.

use super::types::{Ballot, TypeConfig, position};
use crate::envelope;
use crate::log::GroupLog;
use bytes::Bytes;
use cluster_base::{LogPosition, NodeId, Offset};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::{RaftState, ServerState};
use std::collections::BTreeSet;

/// A leadership, as openraft's core on the leader sees it at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// The vote that made it, encoded as every member's log holds it.
    pub vote: Bytes,
    /// The last committed entry, which is one of this leadership's own.
    pub committed: Offset,
    /// The sets of voters: one, or two while a change is under way.
    voters: Vec<BTreeSet<NodeId>>,
}

impl Leadership {
    /// The leadership of `node`, if it leads and has committed an entry of its term.
    pub fn of(node: NodeId, state: &RaftState<TypeConfig>) -> Option<Leadership> {
        let voters = super::view::voters(state.membership_state.effective().membership());
        let leadership = Leadership::new(Ballot::from(state.vote_ref()), state.local_committed().map(position), voters);
        leadership.filter(|_| state.server_state == ServerState::Leader && state.vote_ref().leader_id.node_id == node.0)
    }

    /// The leadership by this vote, if a majority gave it and an entry of its term is committed.
    fn new(ballot: Ballot, committed: Option<LogPosition>, voters: Vec<BTreeSet<NodeId>>) -> Option<Leadership> {
        let committed = committed.filter(|at| (at.term, at.leader) == (ballot.term, ballot.node))?.offset;
        ballot.committed.then(|| Leadership { vote: envelope::encode(&ballot), committed, voters })
    }

    /// Whether these nodes are a majority of each set of voters.
    fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|set| set.intersection(nodes).count() > set.len() / 2)
    }

    /// Whether a majority still follows this leadership. `node`, the leader, counts as one of them; `ask` asks another voter.
    pub async fn is_confirmed<F: Future<Output = bool>>(&self, node: NodeId, ask: impl Fn(NodeId) -> F) -> bool {
        let others: BTreeSet<NodeId> = self.voters.iter().flatten().copied().filter(|voter| *voter != node).collect();
        let answer = async |voter| (voter, ask(voter).await);
        let mut answers: FuturesUnordered<_> = others.into_iter().map(answer).collect();
        let mut confirmed = BTreeSet::from([node]);
        while !self.is_majority(&confirmed) {
            match answers.next().await {
                Some((voter, true)) => drop(confirmed.insert(voter)),
                Some((_, false)) => {}
                None => return false,
            }
        }
        true
    }
}

/// Whether this vote is the newest in a member's log. Voters answer a leader with this, and a leader checks its own log with it.
pub fn follows(log: &GroupLog, vote: &Bytes) -> bool {
    log.state().vote.as_ref() == Some(vote)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Log, LogConfig};
    use cluster_base::environment::Environment;
    use cluster_base::{GroupId, Term};
    use futures::FutureExt;
    use std::pin::pin;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    fn led_by(voters: &[&[u64]]) -> Leadership {
        let voters = voters.iter().map(|set| nodes(set)).collect();
        Leadership { vote: Bytes::new(), committed: Offset(0), voters }
    }

    #[test]
    fn a_majority_is_one_of_each_set_of_voters() {
        let three = led_by(&[&[1, 2, 3]]);
        assert!(!three.is_majority(&nodes(&[1])) && !three.is_majority(&nodes(&[1, 4])));
        assert!(three.is_majority(&nodes(&[1, 3])));
        let four = led_by(&[&[1, 2, 3, 4]]);
        assert!(!four.is_majority(&nodes(&[1, 2])) && four.is_majority(&nodes(&[1, 2, 4])));
        let changing = led_by(&[&[1, 2, 3], &[1, 4, 5]]);
        assert!(!changing.is_majority(&nodes(&[1, 2, 3])) && !changing.is_majority(&nodes(&[1, 4])));
        assert!(changing.is_majority(&nodes(&[1, 2, 5])));
        assert!(led_by(&[&[1]]).is_majority(&nodes(&[1])));
        assert!(!led_by(&[]).is_majority(&nodes(&[1])));
    }

    /// The outcome where node 1 leads, these voters say yes, these say no, and all others do not answer.
    fn outcome(voters: &[&[u64]], yes: &[u64], no: &[u64]) -> Option<bool> {
        let ask = async |voter: NodeId| match () {
            () if yes.contains(&voter.0) => true,
            () if no.contains(&voter.0) => false,
            () => std::future::pending().await,
        };
        led_by(voters).is_confirmed(NodeId(1), ask).now_or_never()
    }

    #[test]
    fn a_leader_is_confirmed_by_the_first_majority_that_says_yes() {
        assert_eq!(outcome(&[&[1]], &[], &[]), Some(true), "nobody is asked");
        assert_eq!(outcome(&[&[1, 2, 3]], &[3], &[]), Some(true), "2 does not answer");
        assert_eq!(outcome(&[&[1, 2, 3]], &[3], &[2]), Some(true));
        assert_eq!(outcome(&[&[1, 2, 3]], &[], &[2]), None, "3 may still say yes");
        assert_eq!(outcome(&[&[1, 2, 3]], &[], &[2, 3]), Some(false));
        assert_eq!(outcome(&[&[1, 2, 3], &[1, 4, 5]], &[2, 3], &[4, 5]), Some(false));
        assert_eq!(outcome(&[&[2, 3, 4]], &[2], &[3, 4]), Some(false), "a leader without a vote does not count itself");
    }

    #[tokio::test]
    async fn a_vote_counts_from_when_it_is_handed_to_the_log_on() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let log = Log::open(&environment, LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() })
            .await
            .unwrap()
            .group(GroupId(1));
        let vote = |term, committed| envelope::encode(&Ballot { term: Term(term), node: NodeId(1), committed });
        assert!(!follows(&log, &vote(3, true)));
        log.save_vote(vote(3, false)).await.unwrap();
        assert!(!follows(&log, &vote(3, true)), "a candidate is no leader yet");
        log.save_vote(vote(3, true)).await.unwrap();
        assert!(follows(&log, &vote(3, true)));
        let mut saving = pin!(log.save_vote(vote(4, false)));
        assert!((&mut saving).now_or_never().is_none(), "the vote is not given yet");
        assert!(!follows(&log, &vote(3, true)));
    }

    #[test]
    fn a_leader_has_a_majoritys_vote_and_an_entry_of_its_own_term() {
        let ballot = |committed| Ballot { term: Term(3), node: NodeId(1), committed };
        let at = |term, leader| Some(LogPosition { term: Term(term), leader: NodeId(leader), offset: Offset(7) });
        let led_by = |ballot, committed| Leadership::new(ballot, committed, vec![nodes(&[1])]);
        let leadership = led_by(ballot(true), at(3, 1)).unwrap();
        assert_eq!((leadership.vote, leadership.committed), (envelope::encode(&ballot(true)), Offset(7)));
        for (ballot, committed) in
            [(ballot(false), at(3, 1)), (ballot(true), at(2, 1)), (ballot(true), at(3, 2)), (ballot(true), None)]
        {
            assert_eq!(led_by(ballot, committed), None);
        }
    }
}
