//! Nodes that join, and the *stray* node that they must not join: a first node that has started without its disk.

use super::World;
use super::follow_up::FollowUp;
use super::node::{FOUNDING_WAIT_MS, Mount};
use crate::environment::SimulatedDisk;
use crate::invariants::Violation;
use crate::node_start::node_name;
use crate::{coverage, exceptions, observe};
use std::ops::Range;

/// The bytes of the file `identity` that lie within the cluster's ID, whichever variant the file has.
const CLUSTER_ID_BYTES: Range<usize> = 21..37;

impl World {
    /// Starts the next new node.
    pub(super) fn join(&mut self) {
        let number = self.shared.nodes.get() + 1;
        if self.nodes.contains_key(&number) {
            self.shared.nodes.set(number);
            self.node(number).has_started_after_warning = self.shared.is_stray_warned();
            self.start(number);
        }
    }

    /// Starts the next new node, which clients never use, and which is switched off as soon as it has joined.
    pub(super) fn abandon(&mut self) {
        self.join();
        let number = self.shared.nodes.get();
        self.node(number).is_abandoned = true;
        self.shared.lost.borrow_mut().push(number);
    }

    /// Restarts the first node with an empty disk.
    pub(super) fn unmount(&mut self, ms: u64) {
        if !self.node(1).machine.is_on() || self.shared.leaving.borrow().contains(&1) {
            return;
        }
        self.shared.stray_disk.replace(Some(SimulatedDisk::new(self.plan.seed)));
        self.restart_stray();
        self.later(2 * ms / 3, FollowUp::RestartStray);
        self.later(ms, FollowUp::Mount);
    }

    /// Restarts the first node without its own disk. The running nodes cannot call it for a while, but nodes that join later can.
    pub(super) fn restart_stray(&mut self) {
        let watch = self.watch.clone();
        self.node(1).kill(&watch);
        self.cut(self.links(|from, to| from == 1 || to == 1), 2 * FOUNDING_WAIT_MS);
        self.start_with(1, Mount::Empty);
    }

    /// Returns whether the first node runs without its disk.
    pub(super) fn has_stray(&mut self) -> bool {
        self.node(1).mount == Mount::Empty && self.node(1).machine.is_on()
    }

    /// Looks at the nodes that have joined in the last tick, before they can apply any entry.
    pub(super) fn check_joins(&mut self) {
        for name in observe::take_joined() {
            let Some(number) = (1..=self.shared.nodes.get()).find(|number| node_name(*number) == name) else {
                continue;
            };
            let joined = cluster_id(&self.node(number).hardware.disk);
            let stray = self.shared.stray_disk.borrow().as_ref().and_then(cluster_id);
            if stray.is_some() && joined == stray {
                self.leave_stray(number);
            } else if self.node(number).is_abandoned {
                coverage::reached("member_abandoned");
                self.switch_off(number);
            } else if self.has_stray() {
                coverage::reached("joined_beside_empty_node");
            }
        }
    }

    /// Handles a node that has joined the stray node's cluster. If neither could know better, the operator notices, and starts over.
    fn leave_stray(&mut self, number: u64) {
        if self.node(number).has_started_after_warning {
            let detail = format!("n1 has admitted n{number}, although the real cluster had called it before");
            return self.shared.report(Err(Violation::new("kept-out", detail)));
        }
        exceptions::applied("joined_unwarned_stray");
        self.end_fault(FollowUp::Mount);
        let watch = self.watch.clone();
        self.node(number).kill(&watch);
        self.node(number).hardware.disk.roll_back(&SimulatedDisk::new(number));
        self.start(number);
    }
}

fn cluster_id(disk: &SimulatedDisk) -> Option<Vec<u8>> {
    disk.content("identity")?.get(CLUSTER_ID_BYTES).map(<[u8]>::to_vec)
}
