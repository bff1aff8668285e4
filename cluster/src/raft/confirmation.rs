//! Lets a leader ask its voters whether they still follow it. ReadIndex needs only this confirmation, which is cheaper than a round of
//! openraft's heartbeats, because each follower handles a heartbeat in several tasks.
//!
//! ```text
//!   leader:            leads in term T and has committed an entry of T
//!   leader ──▶ voters: the vote that made it the leader of T
//!   voters ──▶ leader: whether that is the newest vote in their log
//!   leader:            is it still the newest vote in its own log, too?
//! ```
//!
//! If a majority says yes, every entry that was acknowledged before the request is committed in the leader's own log (ReadIndex: Ongaro,
//! "Consensus: Bridging Theory and Practice", 6.4):
//!
//! - The entries of leaders before T precede the committed entry of T.
//! - The first leader after T was elected by a majority, which overlaps the majority that said yes. The reason is that the later leader
//!   uses the newest membership in its log. That membership is the newest one that the leader of T knows, or the one directly before or
//!   after it, because openraft begins no second membership change before the first is committed. Majorities of neighbouring memberships
//!   overlap.
//! - A voter in both majorities elected the later leader only after saying yes, because a vote is stored in the log and visible as the
//!   newest vote ([`follows`]) before it is granted. So the later leader commits entries only after the request was sent.
//! - A voter that leaves the group keeps its vote in the log, even through [`crate::log::GroupLog::reset`]. So a voter that has elected a
//!   later leader still says no after that leader has removed the voter.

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
    /// The vote that elected the leader, encoded as in every member's log.
    pub vote: Bytes,
    /// The last committed entry, which was appended during this leadership.
    pub committed: Offset,
    /// The sets of voters: one set, or two sets during a membership change.
    voters: Vec<BTreeSet<NodeId>>,
}

impl Leadership {
    /// The leadership of `node`, if it leads and has committed an entry of its term.
    pub fn of(node: NodeId, state: &RaftState<TypeConfig>) -> Option<Leadership> {
        let voters = super::view::voters(state.membership_state.effective().membership());
        let leadership = Leadership::new(Ballot::from(state.vote_ref()), state.local_committed().map(position), voters);
        leadership.filter(|_| state.server_state == ServerState::Leader && state.vote_ref().leader_id.node_id == node.0)
    }

    /// Returns the leadership of this vote, if a majority has granted the vote and an entry of its term is committed.
    fn new(ballot: Ballot, committed: Option<LogPosition>, voters: Vec<BTreeSet<NodeId>>) -> Option<Leadership> {
        let committed = committed.filter(|at| (at.term, at.leader) == (ballot.term, ballot.node))?.offset;
        ballot.committed.then(|| Leadership { vote: envelope::encode(&ballot), committed, voters })
    }

    /// Whether these nodes are a majority of each set of voters.
    fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|set| set.intersection(nodes).count() > set.len() / 2)
    }

    /// Returns whether a majority still follows this leadership. The leader `node` counts toward the majority, and `ask` asks one other
    /// voter.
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

/// Returns whether `vote` is the newest vote in a member's log. Voters respond to a leader with this result, and the leader checks its own
/// log in the same way.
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
