//! Confirms the time on a single node, which has no other clock to compare its own with.
//!
//! The node compares its clock with the time that has passed since it last trusted it. After a large jump, it keeps expiring by the old
//! time for [`WAIT`], so that an operator can correct the clock. The file `clock` carries this across restarts, where a long downtime
//! looks the same as a jump. In a larger cluster, the file tells which of two clocks that disagree has jumped.
//!
//! A clock can also be behind, typically from a boot until NTP has set it. So the node rules out later times only once it has trusted its
//! clock for [`SETTLE`].

use crate::membership::file::{self, Kind};
use crate::node::Node;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const FILE: Kind = Kind { path: "clock", magic: *b"HMCK", version: 1 };

/// A smaller jump is trusted immediately. This covers a night without power, and a wrong time zone.
const JUMP_MAX: Duration = Duration::from_hours(24);

/// How long a node must run with a clock that has jumped before it trusts that clock.
const WAIT: Duration = Duration::from_hours(24);

/// How far a trusted clock must have advanced before later times in the log count as wrong.
const SETTLE: Duration = Duration::from_hours(1);

/// A smaller step back is an adjustment by NTP, and does not begin that wait again.
const STEP_BACK_MIN: Duration = Duration::from_mins(10);

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The file is written again when the trusted time has changed by this much.
const SAVE_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Trust {
    /// A time since the epoch that has certainly been reached.
    reached: Duration,
    /// For how long the clock has been far ahead of that.
    waited: Duration,
}

impl Trust {
    fn of(now: Duration) -> Trust {
        Trust { reached: now, waited: Duration::ZERO }
    }

    /// Returns what holds when the clock shows `now`, after the node has run for `elapsed`.
    fn after(self, elapsed: Duration, now: Duration) -> Trust {
        let next = Trust { reached: self.reached + elapsed, waited: self.waited + elapsed };
        // The trusted time also follows a clock that goes back, because it may have been the earlier reading that was wrong.
        if now > next.reached + JUMP_MAX && next.waited < WAIT { next } else { Trust::of(now) }
    }
}

/// Follows the clock of a single node.
#[derive(Debug, Clone, Copy)]
struct Judge {
    trust: Trust,
    /// The trusted time from which on the clock is certainly not behind.
    settled_at: Duration,
}

impl Judge {
    fn of(trust: Trust) -> Judge {
        Judge { trust, settled_at: trust.reached + SETTLE }
    }

    /// See [`Trust::after`].
    fn after(self, elapsed: Duration, now: Duration) -> Judge {
        let trust = self.trust.after(elapsed, now);
        if now + STEP_BACK_MIN < self.trust.reached {
            return Judge::of(trust);
        }
        // A clock that returns from a jump to the trusted time has been corrected.
        let has_ended_wait = !self.trust.waited.is_zero() && trust == Trust::of(now);
        Judge { trust, settled_at: if has_ended_wait { now } else { self.settled_at } }
    }

    fn is_settled(self, now: Duration) -> bool {
        self.trust == Trust::of(now) && now >= self.settled_at
    }
}

/// From now on, nothing expires by a time that is not confirmed.
pub async fn start(node: &Arc<Node>) {
    let clock = &node.environment().clock;
    let stored = file::read::<Trust>(node.environment(), FILE).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the last known time");
        Some(Trust::of(Duration::ZERO))
    });
    let now = clock.since_epoch();
    let state = node.state();
    let judge = match stored {
        Some(stored) => Judge::of(stored).after(Duration::ZERO, now),
        // This build has run here before, so an operator has deleted the file to vouch for the clock.
        None if state.features.level == node.config().build.feature_level => {
            Judge { trust: Trust::of(now), settled_at: now }
        }
        None => Judge::of(Trust::of(now)),
    };
    if is_single(node) {
        clock.confirm(judge.trust.reached);
    } else {
        clock.confirm(stored.map_or(Duration::ZERO, |stored| stored.reached));
        // The leader of a partition with one replica may never hear another clock.
        if stored.is_some() && state.cluster.as_ref().is_some_and(|cluster| cluster.replication_factor > 1) {
            clock.compare(Vec::new(), state.members().len());
        }
    }
    node.spawn("clock", run(node.clone(), judge));
}

async fn run(node: Arc<Node>, mut judge: Judge) {
    let clock = &node.environment().clock;
    let mut saved = Trust::of(Duration::ZERO);
    let mut looked = Instant::now();
    loop {
        let elapsed = std::mem::replace(&mut looked, Instant::now()).elapsed();
        if is_single(&node) {
            let now = Duration::from_millis(clock.own_ms());
            judge = judge.after(elapsed, now);
            clock.confirm(judge.trust.reached);
            if judge.is_settled(now) {
                // The node is its own majority.
                clock.compare(Vec::new(), 1);
            }
        } else {
            judge = Judge::of(Trust::of(Duration::from_millis(clock.expiry_ms())));
        }
        let trust = judge.trust;
        if trust.reached.abs_diff(saved.reached) >= SAVE_INTERVAL || trust.waited.is_zero() != saved.waited.is_zero() {
            saved = trust;
            if let Err(error) = file::write(node.environment(), FILE, &trust).await {
                tracing::warn!(%error, "cannot record the time; retrying later");
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}

fn is_single(node: &Node) -> bool {
    node.state().members().len() <= 1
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

    #[test]
    fn later_times_are_ruled_out_after_an_hour_or_when_a_jump_is_corrected() {
        let minutes = Duration::from_mins;
        let is_settled = |readings: &[u64]| {
            let start = Judge::of(Trust::of(minutes(100_000)));
            let judge = readings.iter().fold(start, |judge, now| judge.after(minutes(1), minutes(*now)));
            judge.is_settled(minutes(readings[readings.len() - 1]))
        };
        assert!(!is_settled(&[100_059]));
        assert!(is_settled(&[100_060]));
        assert!(!is_settled(&[100_060, 900_000]), "it has jumped ahead");
        assert!(is_settled(&[900_000, 100_002]));
        assert!(!is_settled(&[100_060, 5000, 5059]), "it has gone back");
        assert!(is_settled(&[100_060, 5000, 5060]));
        assert!(!is_settled(&[900_000, 5000]));
    }
}
