//! How long nodes have been unreachable. Pure.

use cluster_base::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The time at which each unreachable node became unreachable.
#[derive(Debug, Default)]
pub struct Silence {
    since: BTreeMap<NodeId, Instant>,
}

impl Silence {
    /// Notes which nodes are unreachable now; all others are reachable.
    pub fn update(&mut self, now: Instant, silent: impl Iterator<Item = NodeId>) {
        let before = std::mem::take(&mut self.since);
        self.since = silent.map(|node| (node, before.get(&node).copied().unwrap_or(now))).collect();
    }

    /// Returns the nodes that have been unreachable for at least `time`.
    pub fn longer_than(&self, time: Duration, now: Instant) -> BTreeSet<NodeId> {
        let long = self.since.iter().filter(|(_, since)| now.duration_since(**since) >= time);
        long.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_is_counted_from_its_beginning_and_ended_by_a_word() {
        let (mut silence, start) = (Silence::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        let ten_seconds = Duration::from_secs(10);
        silence.update(after(0), [NodeId(1), NodeId(2)].into_iter());
        silence.update(after(5), [NodeId(2)].into_iter());
        silence.update(after(10), [NodeId(1), NodeId(2)].into_iter());
        assert_eq!(silence.longer_than(ten_seconds, after(10)), BTreeSet::from([NodeId(2)]));
        assert_eq!(silence.longer_than(ten_seconds, after(20)), BTreeSet::from([NodeId(1), NodeId(2)]));
    }
}
