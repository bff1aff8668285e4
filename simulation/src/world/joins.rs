//! Nodes that join, and a first node that has started without its disk, which must not create a cluster for them.

use super::World;
use super::follow_up::FollowUp;
use super::node::FOUNDING_WAIT_MS;
use crate::environment::SimulatedDisk;
use crate::invariants::Violation;
use crate::node_start::node_name;
use crate::{coverage, observe};

impl World {
    /// Starts the next new node.
    pub(super) fn join(&mut self) {
        let number = self.shared.nodes.get() + 1;
        if self.nodes.contains_key(&number) {
            self.shared.nodes.set(number);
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

    /// Restarts the first node with an empty disk. The running nodes cannot call it for a while, but nodes that join later can.
    pub(super) fn unmount(&mut self, ms: u64) {
        if !self.node(1).machine.is_on() || self.shared.leaving.borrow().contains(&1) {
            return;
        }
        self.node(1).empty_disk = Some(SimulatedDisk::new(self.plan.seed));
        self.cut(self.links(|from, to| from == 1 || to == 1), 2 * FOUNDING_WAIT_MS);
        self.restart_first();
        self.later(ms, FollowUp::Mount);
    }

    /// Gives the first node its own disk back.
    pub(super) fn mount(&mut self) {
        if self.node(1).empty_disk.take().is_some() && self.node(1).machine.is_on() {
            self.restart_first();
        }
    }

    /// Checks that a first node without its disk belongs to no cluster, so that it can neither admit a node nor acknowledge events.
    pub(super) fn check_empty_node(&mut self) {
        if self.node(1).empty_disk.as_ref().is_some_and(|disk| disk.content("identity").is_some()) {
            self.shared.report(Err(Violation::new("kept-out", "n1 has created a cluster in an empty directory")));
        }
    }

    /// Looks at the nodes that have joined in the last tick, before they can apply any entry.
    pub(super) fn check_joins(&mut self) {
        for name in observe::take_joined() {
            let Some(number) = (1..=self.shared.nodes.get()).find(|number| node_name(*number) == name) else {
                continue;
            };
            if self.node(number).is_abandoned {
                coverage::reached("member_abandoned");
                self.switch_off(number);
            } else if self.node(1).empty_disk.is_some() {
                coverage::reached("joined_beside_empty_node");
            }
        }
    }

    fn restart_first(&mut self) {
        let watch = self.watch.clone();
        self.node(1).kill(&watch);
        self.start(1);
    }
}
