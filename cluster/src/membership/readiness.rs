//! How long voters have been ready to lead. Pure.

use cluster_base::{NodeId, PartitionId, Term};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Since when each voter has kept up with the present leader of each partition.
#[derive(Debug, Default)]
pub struct Readiness {
    since: BTreeMap<(PartitionId, NodeId), (Term, Instant)>,
}

impl Readiness {
    /// Records which voters are caught up now, as (partition, its leader's term, voter). Time before a change of leader does not count,
    /// because a new leader does not know yet which voters are down.
    pub fn update(&mut self, now: Instant, ready: impl Iterator<Item = (PartitionId, Term, NodeId)>) {
        let before = std::mem::take(&mut self.since);
        for (partition, term, node) in ready {
            let key = (partition, node);
            let since = before.get(&key).filter(|(known, _)| *known == term).map_or(now, |(_, since)| *since);
            let newest = self.since.entry(key).or_insert((term, since));
            if newest.0 < term {
                *newest = (term, since);
            }
        }
    }

    /// Returns whether a node has been ready to lead a partition for at least `time`.
    pub fn has_lasted(&self, partition: PartitionId, node: NodeId, time: Duration, now: Instant) -> bool {
        self.since.get(&(partition, node)).is_some_and(|(_, since)| now.duration_since(*since) >= time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(term: u64, nodes: &[u64]) -> impl Iterator<Item = (PartitionId, Term, NodeId)> {
        nodes.iter().map(move |node| (PartitionId(4), Term(term), NodeId(*node)))
    }

    #[tokio::test(start_paused = true)]
    async fn readiness_counts_without_a_gap_and_under_one_leader() {
        let (mut readiness, start) = (Readiness::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        let is_ready = |readiness: &Readiness, node, now| {
            readiness.has_lasted(PartitionId(4), NodeId(node), Duration::from_secs(10), after(now))
        };
        readiness.update(after(0), ready(1, &[1, 2]));
        readiness.update(after(5), ready(1, &[1]));
        readiness.update(after(10), ready(1, &[1, 2]));
        assert!(is_ready(&readiness, 1, 10) && !is_ready(&readiness, 2, 10), "2 was behind in between");
        // For a moment the old leader still reports.
        readiness.update(after(20), ready(2, &[1, 2]).chain(ready(1, &[1, 2])));
        assert!(!is_ready(&readiness, 1, 20) && !is_ready(&readiness, 2, 20), "another leader has begun");
        readiness.update(after(30), ready(2, &[1, 2]));
        assert!(is_ready(&readiness, 2, 30));
    }
}
