//! Wrong clocks, and machines that sleep.

use super::World;
use crate::invariants::Aging;
use crate::kernel::time;
use crate::{coverage, exceptions, observe};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A single node takes such a step of its clock for a downtime or a sleep, and expires data by the new time. A smaller step is within
/// the slack of the invariants. Source: "Wrong clocks" in docs/reference/storage-and-clocks.md.
const TRUSTED_STEPS_MS: RangeInclusive<i64> = 10_001..=86_400_000;

/// A partition notices clocks that are behind its log by more than this.
const NOTICED_ERROR_MS: i64 = 600_000;

/// How long the partitions may take to notice a change of the clocks.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);

impl World {
    /// Sets a node's clock off by so much.
    pub(super) fn set_clock(&mut self, node: u64, off_ms: i64) {
        let before_ms = self.node(node).set_clock(off_ms);
        if before_ms != off_ms {
            self.clock_changed_at = time::now();
        }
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
            let by = Duration::from_millis(off_ms.abs_diff(trusted_ms));
            self.shared.time_skips.borrow_mut().push(Aging { until: time::now(), by });
        }
    }

    /// Lets time pass for all nodes and clients, without their timers noticing.
    pub(super) fn sleep_all(&mut self, by_ms: u64) {
        coverage::reached("all_slept");
        let sleep = Aging { until: time::now(), by: Duration::from_millis(by_ms) };
        time::sleep_all(sleep.by);
        let slowest_ms = self.nodes.values().map(|node| node.off_ms).min().unwrap_or(0);
        let woken_ms = self.shared.now_ms().saturating_add_signed(slowest_ms - NOTICED_ERROR_MS);
        let is_repair = observe::repair_after_ms(self.plan.partitions).is_some_and(|after_ms| woken_ms > after_ms);
        if is_repair && self.is_lead_unchanged(sleep) {
            coverage::reached("slept_with_lead");
            self.sleeps_with_lead.push(sleep);
        } else {
            self.age_by(sleep);
        }
    }

    /// Notes by how much the clocks may have aged retained events in the last tick.
    pub(super) fn check_clocks(&mut self) {
        for sleep in std::mem::take(&mut self.sleeps_with_lead) {
            if self.is_lead_unchanged(sleep) {
                self.sleeps_with_lead.push(sleep);
            } else {
                self.age_by(sleep);
            }
        }
        if let Some(by) = self.error_of_majority() {
            exceptions::applied("most_clocks_ahead");
            let by = self.shared.most_clocks_ahead.get().map_or(by, |earlier| earlier.by.max(by));
            self.shared.most_clocks_ahead.set(Some(Aging { until: time::now(), by }));
        }
    }

    /// Returns whether all partitions still have a lead, and see the sleep as a jump of its own. Another step would add to that jump.
    fn is_lead_unchanged(&self, sleep: Aging) -> bool {
        self.clock_changed_at + NOTICED_WITHIN <= sleep.until
            && observe::repair_after_ms(self.plan.partitions).is_some()
    }

    fn age_by(&self, sleep: Aging) {
        exceptions::applied("aged_by_sleep");
        self.shared.time_skips.borrow_mut().push(sleep);
    }

    /// Returns by how much a majority of several clocks is ahead, if that exceeds the slack of the invariants.
    fn error_of_majority(&self) -> Option<Duration> {
        let count = self.shared.nodes.get();
        let nodes = || self.nodes.range(..=count).map(|(_, node)| node);
        let is_ahead = |off_ms: &i64| off_ms >= TRUSTED_STEPS_MS.start();
        let mut errors_ms = Vec::from_iter(nodes().map(|node| node.off_ms).filter(is_ahead));
        if errors_ms.len() < 2 {
            return None;
        }
        // A node that is down or cut off need not count, but one clock is never the majority of several.
        let healthy = nodes().filter(|node| node.machine.is_on() && !self.shared.was_affected(&node.name, time::now()));
        let witnesses = errors_ms.len() + healthy.filter(|node| !is_ahead(&node.off_ms)).count();
        errors_ms.sort_unstable_by(|one, other| other.cmp(one));
        errors_ms.get(witnesses / 2).map(|error_ms| Duration::from_millis(error_ms.unsigned_abs()))
    }
}
