//! Confirms the time on a single node, which has no other clock for comparison. The only voter of a cluster does the same while it reaches
//! no other member.
//!
//! The node compares its clock with the time that has elapsed since the clock was last trusted. After a large jump, the node keeps expiring
//! data by the old time for [`WAIT`], so that an operator can correct the clock. The file `clock` keeps this state across restarts, where a
//! long downtime looks the same as a jump. In a larger cluster, the file shows which of two disagreeing clocks has jumped.

use crate::membership::file::{self, Kind};
use crate::node::Node;
use cluster_base::GroupId;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const FILE: Kind = Kind { path: "clock", magic: *b"HMCK", version: 1 };

/// A smaller jump is trusted immediately. This covers a night without power, and a wrong time zone.
const JUMP_MAX: Duration = Duration::from_hours(24);

/// How long a node must run after a jump of its clock before the clock is trusted again.
const WAIT: Duration = Duration::from_hours(24);

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The file is written again when the trusted time has changed by this much.
const SAVE_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Trust {
    /// A time since the epoch that has certainly been reached.
    reached: Duration,
    /// How long the clock has been far ahead of `reached`.
    waited: Duration,
}

impl Trust {
    fn of(now: Duration) -> Trust {
        Trust { reached: now, waited: Duration::ZERO }
    }

    /// Returns the new state when the clock shows `now`, after the node has run for another `elapsed`.
    fn after(self, elapsed: Duration, now: Duration) -> Trust {
        let next = Trust { reached: self.reached + elapsed, waited: self.waited + elapsed };
        // The trusted time also follows a clock that goes back, because the earlier reading may have been the wrong one.
        if now > next.reached + JUMP_MAX && next.waited < WAIT { next } else { Trust::of(now) }
    }
}

/// Starts to confirm the time. From now on, nothing expires by an unconfirmed time.
pub async fn start(node: &Arc<Node>) {
    let clock = &node.environment().clock;
    let stored = file::read::<Trust>(node.environment(), FILE).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the last known time");
        Some(Trust::of(Duration::ZERO))
    });
    let now = clock.since_epoch();
    let state = node.state();
    // Without the file, the node is new, or an operator has deleted the file to vouch for the clock.
    let trust = stored.map_or(Trust::of(now), |stored| stored.after(Duration::ZERO, now));
    if state.members().len() <= 1 {
        clock.confirm(trust.reached);
    } else {
        clock.confirm(stored.map_or(Duration::ZERO, |stored| stored.reached));
        // The leader of a partition with one replica may never hear another clock.
        if stored.is_some() && state.cluster.as_ref().is_some_and(|cluster| cluster.replication_factor > 1) {
            clock.compare(Vec::new(), state.members().len());
        }
    }
    node.spawn("clock", run(node.clone(), trust));
}

/// Returns whether this node decides the time alone. The only voter does not need the other members, and so may never learn their clocks.
pub fn is_single(node: &Node) -> bool {
    let members = node.state().members();
    let is_only_voter = || {
        node.replica_of(GroupId::METADATA).is_some_and(|replica| replica.view().all_voters() == [node.id()].into())
            && !cluster_base::planted::has("waits-for-absent-clock")
    };
    members.len() <= 1 || (is_only_voter() && members.iter().all(|id| *id == node.id() || !node.is_reached(*id)))
}

async fn run(node: Arc<Node>, mut trust: Trust) {
    let clock = &node.environment().clock;
    let mut saved = Trust::of(Duration::ZERO);
    let mut looked = Instant::now();
    // Running members need time to respond, before this node trusts its own clock alone.
    let alone_from = looked + node.config().alive_timeout;
    loop {
        let elapsed = std::mem::replace(&mut looked, Instant::now()).elapsed();
        if !is_single(&node) {
            trust = Trust::of(Duration::from_millis(clock.expiry_ms()));
        } else if looked >= alone_from || node.state().members().len() <= 1 {
            let now = Duration::from_millis(clock.own_ms());
            trust = trust.after(elapsed, now);
            clock.confirm(trust.reached);
            if trust == Trust::of(now) {
                // The node is its own majority.
                clock.compare(Vec::new(), 1);
            }
        }
        if trust.reached.abs_diff(saved.reached) >= SAVE_INTERVAL || trust.waited.is_zero() != saved.waited.is_zero() {
            saved = trust;
            if let Err(error) = file::write(node.environment(), FILE, &trust).await {
                tracing::warn!(%error, "cannot record the time; retrying later");
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_jump_is_trusted_only_after_the_wait_and_a_corrected_one_never() {
        let hours = Duration::from_hours;
        let start = Trust::of(hours(1000));
        assert_eq!(start.after(hours(0), hours(1020)), Trust::of(hours(1020)));
        let waiting = start.after(hours(23), hours(9000));
        assert_eq!(waiting.reached, hours(1023));
        assert_eq!(waiting.after(hours(1), hours(9001)), Trust::of(hours(9001)));
        assert_eq!(waiting.after(hours(1), hours(1024)), Trust::of(hours(1024)));
        assert_eq!(start.after(hours(1), hours(0)).after(hours(1), hours(1002)).reached, hours(1));
    }
}
