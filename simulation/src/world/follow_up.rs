//! Ends faults, or does their next step.

use super::World;
use crate::kernel::Quality;
use crate::workload::Order;
use crate::{timeline, trace};

/// What is still to happen because of a fault.
#[derive(Debug, Clone, PartialEq)]
pub enum FollowUp {
    /// Links are open again.
    Reconnect(Vec<(String, String)>),
    /// Links have their default quality again.
    RestoreQuality(Vec<(String, String)>),
    /// A node is started, if it is down.
    Start(u64),
    /// A paused node continues.
    Resume(u64),
    /// A node's disk has room again.
    FreeDisk(u64),
    /// A node loses power and comes back with the copy that was made of its files.
    RestoreCopy { node: u64, down_ms: u64, is_snapshot: bool },
    /// A node's disk goes on.
    ReleaseDisk(u64),
    /// A node's disk has its usual speed again.
    RestoreDiskSpeed(u64),
    /// A node's aggregators no longer hang.
    WakeAggregators(u64),
    /// A node's wall clock no longer jumps ahead or behind.
    RestoreClock(u64),
    /// A node's certificate is replaced by a good one.
    MendCertificate(u64),
    /// The draining of a node ends.
    Undrain(u64),
    /// Links are cut if they are open, and opened if they are cut, until `until_ms`.
    Flap { links: Vec<(String, String)>, is_cut: bool, every_ms: u64, until_ms: u64 },
    /// A node is paused if it runs, and continues if it is paused, until `until_ms`.
    Throttle { node: u64, is_stopped: bool, runs_ms: u64, stops_ms: u64, until_ms: u64 },
    /// A node is killed and started, `times` more times.
    RestartLoop { node: u64, times: u64, every_ms: u64 },
    /// A replacement is lost, and the next one joins.
    Replace { node: u64, times: u64, lives_ms: u64 },
    /// The first node gets its own disk back, and restarts if it runs.
    Mount,
}

impl FollowUp {
    /// Describes the end of the fault, unless the node's own lane shows it.
    fn sentence(&self) -> Option<String> {
        Some(match self {
            FollowUp::Reconnect(_) | FollowUp::Flap { .. } => "the cut links work again".to_owned(),
            FollowUp::RestoreQuality(_) => "the links are fast and reliable again".to_owned(),
            FollowUp::FreeDisk(node) => format!("the disk of n{node} has room again"),
            FollowUp::ReleaseDisk(node) | FollowUp::RestoreDiskSpeed(node) => {
                format!("the disk of n{node} is fast again")
            }
            FollowUp::WakeAggregators(node) => format!("the aggregators of n{node} continue"),
            FollowUp::RestoreClock(node) => format!("the clock of n{node} is right again"),
            FollowUp::MendCertificate(node) => format!("n{node} gets a valid certificate"),
            FollowUp::Undrain(node) => format!("the operator stops draining n{node}"),
            FollowUp::Throttle { node, .. } => format!("n{node} runs without stops again"),
            FollowUp::Mount => "the disk of n1 is mounted again".to_owned(),
            FollowUp::Replace { .. }
            | FollowUp::Start(_)
            | FollowUp::Resume(_)
            | FollowUp::RestoreCopy { .. }
            | FollowUp::RestartLoop { .. } => {
                return None;
            }
        })
    }
}

impl World {
    /// Does it, when its time has come.
    pub(super) fn follow_up(&mut self, next: FollowUp) {
        match next {
            FollowUp::Flap { links, is_cut, every_ms, until_ms } => {
                let is_over = self.now_ms() >= until_ms;
                match (is_cut, is_over) {
                    (true, _) => links.iter().for_each(|(from, to)| self.network.heal(from, to)),
                    (false, false) => links.iter().for_each(|(from, to)| self.network.cut(from, to)),
                    (false, true) => {}
                }
                if !is_over {
                    self.later(every_ms, FollowUp::Flap { links, is_cut: !is_cut, every_ms, until_ms });
                }
            }
            FollowUp::Throttle { node, is_stopped, runs_ms, stops_ms, until_ms } => {
                let is_over = self.now_ms() >= until_ms;
                match (is_stopped, is_over) {
                    (true, _) => self.node(node).resume(),
                    (false, false) => self.node(node).pause(),
                    (false, true) => {}
                }
                if !is_over {
                    let next = FollowUp::Throttle { node, is_stopped: !is_stopped, runs_ms, stops_ms, until_ms };
                    self.later(if is_stopped { runs_ms } else { stops_ms }, next);
                }
            }
            FollowUp::RestartLoop { node, times, every_ms } => {
                let watch = self.watch.clone();
                if self.node(node).machine.is_on() {
                    self.node(node).kill(&watch);
                }
                self.start(node);
                if times > 1 {
                    self.later(every_ms, FollowUp::RestartLoop { node, times: times - 1, every_ms });
                }
            }
            FollowUp::RestoreCopy { node, down_ms, is_snapshot } => self.restore_copy(node, down_ms, is_snapshot),
            FollowUp::Replace { node, times, lives_ms } => self.replace(node, times, lives_ms),
            other => self.end_fault(other),
        }
    }

    /// Ends a fault at once, without its remaining steps.
    pub(super) fn end_fault(&mut self, next: FollowUp) {
        trace::line(format_args!("ends: {next:?}"));
        if let Some(sentence) = next.sentence() {
            timeline::mark("faults", "end", || sentence);
        }
        match next {
            FollowUp::Reconnect(links) | FollowUp::Flap { links, is_cut: true, .. } => {
                links.iter().for_each(|(from, to)| self.network.heal(from, to));
            }
            FollowUp::RestoreQuality(links) => {
                links.iter().for_each(|(from, to)| self.network.set_quality(from, to, None))
            }
            FollowUp::Start(node) | FollowUp::RestartLoop { node, .. } if !self.node(node).machine.is_on() => {
                self.start(node)
            }
            FollowUp::Resume(node) => {
                self.node(node).resume();
                let name = self.node(node).name.clone();
                timeline::mark(&name, "resume", String::new);
            }
            FollowUp::FreeDisk(node) => self.free_disk(node),
            FollowUp::ReleaseDisk(node) => self.node(node).hardware.pace.hold(false),
            FollowUp::RestoreDiskSpeed(node) => self.node(node).hardware.pace.set_extra_ms(0),
            FollowUp::WakeAggregators(node) => self.node(node).hardware.aggregator_tasks.hang(false),
            FollowUp::RestoreClock(node) => self.set_clock(node, 0),
            FollowUp::MendCertificate(node) => self.certify(node),
            FollowUp::Undrain(node) => self.order(Order::Undrain(node)),
            FollowUp::RestoreCopy { node, .. } => drop(self.copies.remove(&node)),
            FollowUp::Throttle { node, .. } => self.node(node).resume(),
            FollowUp::Mount => self.mount(),
            FollowUp::Flap { .. } | FollowUp::Start(_) | FollowUp::RestartLoop { .. } | FollowUp::Replace { .. } => {}
        }
    }

    /// Changes the quality of links for `ms`.
    pub(super) fn worsen(&mut self, links: Vec<(String, String)>, quality: Quality, ms: u64) {
        links.iter().for_each(|(from, to)| self.network.set_quality(from, to, Some(quality)));
        self.later(ms, FollowUp::RestoreQuality(links));
    }

    /// Cuts links for `ms`.
    pub(super) fn cut(&mut self, links: Vec<(String, String)>, ms: u64) {
        links.iter().for_each(|(from, to)| self.network.cut(from, to));
        self.later(ms, FollowUp::Reconnect(links));
    }
}
