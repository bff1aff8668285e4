//! Wrong clocks, and machines that sleep.

use super::World;
use crate::kernel::time;
use crate::{coverage, exceptions};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A single node takes such a step of its clock for a downtime or a sleep, and expires data by the new time. A smaller step is within
/// the slack of the invariants. Source: "Wrong clocks" in docs/reference/storage-and-clocks.md.
const TRUSTED_STEPS_MS: RangeInclusive<i64> = 10_001..=86_400_000;

/// A partition notices clocks that are behind its log by more than this.
const NOTICED_ERROR_MS: i64 = 600_000;

impl World {
    /// Sets a node's clock off by so much.
    pub(super) fn set_clock(&mut self, node: u64, off_ms: i64) {
        let before_ms = self.node(node).set_clock(off_ms);
        let count = self.shared.nodes.get();
        let behind = (1..=count).filter(|number| self.nodes[number].off_ms < -NOTICED_ERROR_MS).count() as u64;
        if count > 1 && 2 * behind > count {
            coverage::reached("most_clocks_behind");
        }

        // A log that has begun with a wrong clock has no later time by which it could notice the error.
        let was_known_behind = before_ms < -NOTICED_ERROR_MS && self.plan.world.wrong_clock.is_none();
        // After a time that the node has not trusted, a step counts from the true time.
        let trusted_ms = if was_known_behind || before_ms > *TRUSTED_STEPS_MS.end() { 0 } else { before_ms };
        if self.shared.plan.nodes == 1 && TRUSTED_STEPS_MS.contains(&(off_ms - trusted_ms)) {
            exceptions::applied("step_taken_for_downtime");
            self.shared.time_skipped_at.set(Some(time::now()));
        }
    }

    /// Lets time pass for all nodes and clients, without their timers noticing.
    pub(super) fn sleep_all(&mut self, by_ms: u64) {
        coverage::reached("all_slept");
        exceptions::applied("aged_by_sleep");
        time::sleep_all(Duration::from_millis(by_ms));
        self.shared.time_skipped_at.set(Some(time::now()));
    }
}
