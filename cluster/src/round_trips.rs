//! How long other nodes take to respond to this node's reports.

use cluster_base::NodeId;
use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The recent round trips to each node.
#[derive(Debug)]
pub struct RoundTrips {
    /// How long a sample counts.
    window: Duration,
    /// When each response arrived, and how long it took.
    samples: Mutex<BTreeMap<NodeId, Vec<(Instant, Duration)>>>,
}

impl RoundTrips {
    pub fn new(window: Duration) -> RoundTrips {
        RoundTrips { window, samples: Mutex::default() }
    }

    /// Notes a response that has just arrived.
    pub fn note(&self, node: NodeId, round_trip: Duration) {
        let mut samples = lock(&self.samples);
        let samples = samples.entry(node).or_default();
        samples.retain(|(at, _)| at.elapsed() < self.window);
        samples.push((Instant::now(), round_trip));
    }

    /// Returns whether a node has recently responded within `limit`. One such response is enough, because a busy machine delays only some
    /// responses, but a slow link delays all responses.
    pub fn is_within(&self, node: NodeId, limit: Duration) -> bool {
        let samples = lock(&self.samples);
        let mut newest_first = samples.get(&node).into_iter().flatten().rev();
        newest_first.any(|(at, round_trip)| *round_trip <= limit && at.elapsed() < self.window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_link_is_slow_only_when_all_recent_responses_were() {
        let round_trips = RoundTrips::new(Duration::from_millis(2500));
        let mut is_fast = Vec::new();
        for ms in [300, 10, 300, 300, 300] {
            tokio::time::advance(Duration::from_secs(1)).await;
            round_trips.note(NodeId(2), Duration::from_millis(ms));
            is_fast.push(round_trips.is_within(NodeId(2), Duration::from_millis(200)));
        }
        assert_eq!(is_fast, [false, true, true, true, false]);
        tokio::time::advance(Duration::from_secs(3)).await;
        assert!(!round_trips.is_within(NodeId(2), Duration::MAX), "it has fallen silent");
    }
}
