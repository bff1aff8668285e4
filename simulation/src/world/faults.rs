//! Applies faults.

use super::World;
use super::follow_up::FollowUp;
use super::node::{Node, RESTART_MS};
use crate::environment::{Cut, DiskFault, SimulatedDisk};
use crate::kernel::{Quality, time};
use crate::lasting::{EXCUSED_FOR, NEVER};
use crate::node_start::node_name;
use crate::schedule::{Fault, Operation, Place, Role, Who};
use crate::workload::Order;
use crate::{coverage, exceptions, observe, timeline, trace};
use cluster::GroupId;
use cluster::environment::Disk as _;
use cluster::log::LogConfig;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long after the end of a fault the node still counts as affected: it starts, or has to find the others again.
const AFFECTED_AFTER: Duration = Duration::from_secs(5);

/// A link from one machine to another; the other direction is a link of its own.
type Link = (String, String);

impl World {
    /// Applies a fault.
    pub(super) fn inject(&mut self, fault: &Fault) {
        self.faults += 1;
        let node = fault.who().map_or(0, |who| self.resolve(who));
        trace::line(format_args!("fault: {fault:?}{}", if node == 0 { String::new() } else { format!(" at n{node}") }));
        let is_down = self.nodes.get(&node).is_some_and(|node| !node.machine.is_on());
        timeline::mark_fault(fault, (node != 0).then(|| node_name(node)), is_down);
        self.shared.waits.borrow_mut().push(Duration::ZERO);
        if node != 0 {
            let until = time::now() + Duration::from_millis(fault.longest_ms()) + AFFECTED_AFTER;
            self.shared.affected.borrow_mut().insert(node_name(node), until);
        }
        match *fault {
            Fault::Split { .. }
            | Fault::CutOff { .. }
            | Fault::Mute { .. }
            | Fault::Deaf { .. }
            | Fault::CutLink { .. }
            | Fault::Halves { .. }
            | Fault::Bridge { .. }
            | Fault::Flap { .. } => self.split(fault, node),
            Fault::Loss { .. } | Fault::SlowLink { .. } | Fault::DelayLink { .. } => self.degrade(fault, node),
            Fault::PowerCut { .. }
            | Fault::PowerCutIn { .. }
            | Fault::PowerCutAll { .. }
            | Fault::MoveAll { .. }
            | Fault::Kill { .. }
            | Fault::Stop { .. }
            | Fault::Certify { .. }
            | Fault::RestartLoop { .. }
            | Fault::Pause { .. }
            | Fault::SlowProcessor { .. } => self.inject_process(fault, node),
            Fault::FailReads { .. }
            | Fault::FailWrites { .. }
            | Fault::FailSync { .. }
            | Fault::FullDisk { .. }
            | Fault::FillDisk { .. }
            | Fault::HangDisk { .. }
            | Fault::SlowDisk { .. } => self.inject_disk(fault, node),
            Fault::OldCopy { after_ms, down_ms, .. } | Fault::OldSnapshot { after_ms, down_ms, .. } => {
                let copy = self.node(node).hardware.disk.fork();
                self.copies.insert(node, copy);
                let is_snapshot = matches!(fault, Fault::OldSnapshot { .. });
                self.later(after_ms, FollowUp::RestoreCopy { node, down_ms, is_snapshot });
            }
            Fault::Clone { .. } => self.clone_node(node),
            Fault::FlipBit { place, draw, down_ms, .. } => self.flip_bit(node, place, draw, down_ms),
            Fault::DamageEverywhere { partition, draw } => self.damage_everywhere(partition, draw),
            Fault::SetFactor { factor } => self.order(Order::SetFactor(factor)),
            Fault::ClockJump { by_ms, ms, .. } => {
                self.set_clock(node, by_ms);
                self.later(ms, FollowUp::RestoreClock(node));
            }
            Fault::BadCertificate { flaw, ms, .. } => self.spoil_certificate(node, flaw, ms),
            Fault::Sleep { by_ms } => self.sleep_all(by_ms),
            Fault::Join => self.join(),
            Fault::Abandon => self.abandon(),
            Fault::Drain { ms, .. } => {
                self.order(Order::Drain(node));
                self.later(ms, FollowUp::Undrain(node));
            }
            Fault::Remove { .. } => self.order(Order::Remove(node)),
            Fault::Lose { .. } => self.lose(node),
            Fault::Replace { times, lives_ms, .. } => self.replace(node, times, lives_ms),
            Fault::Unmount { ms } => self.unmount(ms),
            Fault::AggregatorPanics { times } => observe::panic_aggregators(times, None),
            Fault::AggregatorsHang { ms, .. } => {
                // The panics make the running aggregators end: only tasks that start from now on hang.
                self.node(node).hardware.aggregator_tasks.hang(true);
                observe::panic_aggregators(u64::from(self.plan.partitions), Some(&node_name(node)));
                self.later(ms, FollowUp::WakeAggregators(node));
            }
            Fault::PoisonEntry => observe::poison_next_entry(),
        }
    }

    fn inject_process(&mut self, fault: &Fault, node: u64) {
        match *fault {
            Fault::PowerCut { down_ms, .. } => self.cut_power(node, down_ms),
            Fault::PowerCutIn { operation, down_ms, .. } => self.cut_power_in(node, operation, down_ms),
            Fault::PowerCutAll { down_ms } => self.cut_all_power(down_ms),
            Fault::MoveAll { down_ms } => {
                self.nodes.values_mut().for_each(Node::change_address);
                self.cut_all_power(down_ms);
            }
            Fault::Kill { down_ms, .. } => self.kill(node, down_ms),
            Fault::Stop { down_ms, .. } => self.stop(node, down_ms),
            Fault::Certify { .. } => {
                self.certify(node);
                self.stop(node, RESTART_MS);
            }
            Fault::RestartLoop { times, every_ms, .. } => {
                self.follow_up(FollowUp::RestartLoop { node, times, every_ms });
            }
            Fault::Pause { ms, .. } => self.pause(node, ms),
            Fault::SlowProcessor { runs_ms, stops_ms, ms, .. } => {
                let until_ms = self.now_ms() + ms;
                let (runs_ms, stops_ms) = (runs_ms.max(10), stops_ms.max(10));
                self.follow_up(FollowUp::Throttle { node, is_stopped: false, runs_ms, stops_ms, until_ms });
            }
            _ => unreachable!("{fault:?} is of another kind"),
        }
    }

    fn inject_disk(&mut self, fault: &Fault, node: u64) {
        match *fault {
            Fault::FailReads { count, .. } => self.fail_disk(node, DiskFault::Reads(count)),
            Fault::FailWrites { count, .. } => self.fail_disk(node, DiskFault::Writes(count)),
            Fault::FailSync { .. } => self.fail_disk(node, DiskFault::Syncs(1)),
            Fault::FullDisk { ms, .. } => {
                self.fill_disk(node, time::now() + Duration::from_millis(ms));
                self.later(ms, FollowUp::FreeDisk(node));
            }
            Fault::FillDisk { .. } => {
                let capacity = self.fill_disk(node, NEVER);
                self.shared.lasting.borrow_mut().capacities.insert(node_name(node), capacity);
            }
            Fault::HangDisk { ms, .. } => {
                self.node(node).hardware.pace.hold(true);
                self.later(ms, FollowUp::ReleaseDisk(node));
            }
            Fault::SlowDisk { extra_ms, ms, .. } => {
                self.node(node).hardware.pace.set_extra_ms(extra_ms);
                self.later(ms, FollowUp::RestoreDiskSpeed(node));
            }
            _ => unreachable!("{fault:?} is of another kind"),
        }
    }

    /// Returns the disk's new capacity.
    fn fill_disk(&mut self, node: u64, until: Duration) -> u64 {
        let disk = self.node(node).hardware.disk.clone();
        disk.set_capacity(Some(disk.used_bytes()));
        self.shared.disks_full_until.update(|known| known.max(Some(until)));
        disk.used_bytes()
    }

    fn damage_everywhere(&mut self, partition: u16, draw: u64) {
        for number in 1..=self.shared.nodes.get() {
            let (host, disk) = (node_name(number), self.node(number).hardware.disk.clone());
            if self.shared.lasting.borrow_mut().damage(&host, &disk, partition, draw) {
                self.watch.borrow_mut().bit_flipped(&host);
                // The node finds the same damage again at each attempt to open the partition.
                self.node(number).damaged_partitions_max = usize::MAX;
                self.shared.faulty_disks.borrow_mut().insert(host, NEVER);
            }
        }
    }

    fn resolve(&self, who: Who) -> u64 {
        let group = match who {
            Who::Node(node) => return node.min(self.shared.nodes.get()),
            Who::Leader { leader_of } => u64::from(leader_of) + 1,
            Who::Role(Role::Leader) => 1,
            Who::Role(Role::Evaluator | Role::Notifier) => u64::from(GroupId::METADATA.0),
        };
        let watch = self.watch.borrow();
        let leader = watch.leader(group);
        (1..=self.shared.nodes.get()).find(|node| leader == Some(node_name(*node).as_str())).unwrap_or(1)
    }

    pub(super) fn links(&self, takes: impl Fn(u64, u64) -> bool) -> Vec<Link> {
        let count = self.shared.nodes.get();
        let pairs = (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to)));
        let taken = pairs.filter(|(from, to)| from != to && takes(*from, *to));
        taken.map(|(from, to)| (node_name(from), node_name(to))).collect()
    }

    fn degrade(&mut self, fault: &Fault, node: u64) {
        let usual = self.network.quality();
        match *fault {
            Fault::Loss { permille, ms } => {
                self.worsen(self.links(|_, _| true), Quality { loss_permille: permille, ..usual }, ms);
            }
            Fault::SlowLink { latency_ms, ms, .. } => {
                let quality = Quality { latency_ms: (latency_ms, latency_ms * 2), ..usual };
                self.worsen(self.links(|from, to| from == node || to == node), quality, ms);
            }
            Fault::DelayLink { to: other, latency_ms, ms, .. } => {
                let quality = Quality { latency_ms: (latency_ms, latency_ms), ..usual };
                self.worsen(self.links(|from, to| from == node && to == other), quality, ms);
            }
            _ => unreachable!("{fault:?} is of another kind"),
        }
    }

    fn split(&mut self, fault: &Fault, node: u64) {
        match *fault {
            Fault::Split { ms, .. } => self.split_links(self.links(|from, to| from == node || to == node), ms),
            Fault::Mute { ms, .. } => self.split_links(self.links(|from, _| from == node), ms),
            Fault::Deaf { ms, .. } => self.split_links(self.links(|_, to| to == node), ms),
            Fault::CutLink { to: other, ms, .. } => {
                self.split_links(self.links(|from, to| from == node && to == other), ms)
            }
            Fault::Halves { nodes, ms } => {
                self.split_links(self.links(|from, to| (from <= nodes) != (to <= nodes)), ms)
            }
            Fault::Bridge { ms, .. } => self.split_links(self.links(|from, to| from != node && to != node), ms),
            Fault::CutOff { ms, .. } => {
                let mut links = self.links(|from, to| from == node || to == node);
                let clients = self.network.names().into_iter().filter(|name| !name.starts_with('n'));
                for client in clients {
                    links.extend([(client.clone(), node_name(node)), (node_name(node), client)]);
                }
                self.split_links(links, ms);
            }
            Fault::Flap { every_ms, ms, .. } => {
                let links = self.links(|from, to| from == node || to == node);
                let until_ms = self.now_ms() + ms;
                self.note_split_leaders(&links);
                self.follow_up(FollowUp::Flap { links, is_cut: false, every_ms: every_ms.max(10), until_ms });
            }
            _ => unreachable!("{fault:?} is of another kind"),
        }
    }

    fn split_links(&mut self, links: Vec<Link>, ms: u64) {
        self.note_split_leaders(&links);
        self.cut(links, ms);
    }

    /// Notes if cutting these links separates a leader from the majority.
    fn note_split_leaders(&self, links: &[Link]) {
        let names: Vec<_> = (1..=self.shared.nodes.get()).map(node_name).collect();
        let cut: BTreeSet<(&str, &str)> = links.iter().map(|(from, to)| (from.as_str(), to.as_str())).collect();
        let watch = self.watch.borrow();
        let is_split_off = |leader: &&String| {
            let is_reached =
                |other: &&String| !cut.contains(&(leader.as_str(), other)) && !cut.contains(&(other, leader.as_str()));
            // Includes the leader itself.
            names.iter().filter(is_reached).count() <= names.len() / 2
        };
        if names.iter().filter(|name| watch.is_leading(name)).any(|leader| is_split_off(&leader)) {
            coverage::reached("leader_split");
        }
    }

    fn cut_power(&mut self, node: u64, down_ms: u64) {
        if self.node(node).machine.is_on() {
            let (network, watch) = (self.network.clone(), self.watch.clone());
            self.node(node).cut_power(&network, &watch);
            self.later(down_ms, FollowUp::Start(node));
        }
    }

    /// Cuts a node's power for ever, and has the operator remove it.
    pub(super) fn lose(&mut self, node: u64) {
        self.switch_off(node);
        self.shared.lost.borrow_mut().push(node);
        self.order(Order::ForceAway(node));
    }

    /// Cuts a node's power permanently.
    pub(super) fn switch_off(&mut self, node: u64) {
        let (network, watch) = (self.network.clone(), self.watch.clone());
        self.node(node).cut_power(&network, &watch);
        self.gone.insert(node);
    }

    fn cut_all_power(&mut self, down_ms: u64) {
        coverage::reached("all_down");
        for node in 1..=self.shared.nodes.get() {
            // Not all at the same moment.
            self.cut_power(node, down_ms + node * 37 % 500);
        }
    }

    fn cut_power_in(&mut self, node: u64, operation: Operation, down_ms: u64) {
        let (name, situation, cut) = match operation {
            Operation::Write => (node_name(node), "power_cut_in_write", Cut::Write),
            Operation::Sync => (node_name(node), "power_cut_in_sync", Cut::Sync),
            Operation::Rename => (node_name(node), "power_cut_in_rename", Cut::Rename),
        };
        let (power_off, flag) =
            (self.network.power_off_during_tick(&name), Arc::clone(&self.node(node).has_lost_power));
        let then = move || {
            coverage::reached(situation);
            power_off();
            flag.store(true, Ordering::Relaxed);
        };
        self.node(node).hardware.disk.cut_power_at(cut, Box::new(then));
        self.node(node).down_ms = down_ms;
    }

    /// Cuts a node's power, and has it come back with the copy of its files.
    pub(super) fn restore_copy(&mut self, node: u64, down_ms: u64, is_snapshot: bool) {
        self.cut_power(node, down_ms);
        if let Some(copy) = self.copies.get(&node).cloned().filter(|_| !self.node(node).machine.is_on()) {
            let disk = &self.node(node).hardware.disk;
            if is_snapshot {
                disk.roll_back(&copy)
            } else if is_noticed(&copy, disk) {
                disk.restore(&copy)
            } else {
                exceptions::applied("copy_too_recent");
                return trace::line(format_args!("n{node} keeps its files: the copy is too recent to be detected"));
            }
            self.watch.borrow_mut().bit_flipped(&node_name(node));
        }
    }

    /// Starts another machine with a copy of a node's files. Clients do not know it.
    fn clone_node(&mut self, node: u64) {
        let clone = self.shared.nodes.get() + 1;
        let copy = self.node(node).hardware.disk.fork();
        self.node(clone).hardware.disk.restore(&copy);
        self.copies.insert(clone, copy);
        self.shared.nodes.set(clone);
        self.shared.lost.borrow_mut().push(clone);
        self.start(clone);
    }

    pub(super) fn kill(&mut self, node: u64, down_ms: u64) {
        if self.node(node).machine.is_on() {
            let watch = self.watch.clone();
            self.node(node).kill(&watch);
            self.later(down_ms, FollowUp::Start(node));
        }
    }

    fn stop(&mut self, node: u64, down_ms: u64) {
        if self.node(node).machine.is_on() {
            self.node(node).is_stopping = true;
            self.node(node).down_ms = down_ms;
            self.node(node).ask_to_stop();
        }
    }

    fn pause(&mut self, node: u64, ms: u64) {
        if self.watch.borrow().is_leading(&node_name(node)) {
            coverage::reached("leader_paused");
        }
        timeline::mark(&node_name(node), "pause", String::new);
        self.node(node).pause();
        self.later(ms, FollowUp::Resume(node));
    }

    fn fail_disk(&mut self, node: u64, fault: DiskFault) {
        self.node(node).hardware.disk.fail(fault);
    }

    /// Flips a bit while the node has no power.
    fn flip_bit(&mut self, node: u64, place: Place, draw: u64, down_ms: u64) {
        self.cut_power(node, down_ms);
        let disk = self.node(node).hardware.disk.clone();
        let files = files_of(&disk, place);
        let total: u64 = files.iter().map(|(_, bytes)| bytes.len() as u64 * 8).sum();
        let Some(mut bit) = draw.checked_rem(total) else { return };
        for (path, bytes) in files {
            let bits = bytes.len() as u64 * 8;
            if bit < bits {
                match place {
                    Place::Log => drop(self.damaged_logs.insert(node)),
                    Place::Store | Place::Segments => self.watch.borrow_mut().bit_flipped(&node_name(node)),
                }
                self.node(node).damaged_partitions_max += match place {
                    Place::Log => 0,
                    Place::Segments => 1,
                    // All partitions share the file.
                    Place::Store => usize::from(self.plan.partitions),
                };
                let excused_until = time::now() + Duration::from_millis(down_ms) + EXCUSED_FOR;
                self.node(node).excused_until.push_back(excused_until);
                if matches!(place, Place::Segments) {
                    // The queries that need the file fail until it is repaired.
                    self.shared.faulty_disks.borrow_mut().insert(node_name(node), excused_until);
                }
                trace::line(format_args!("flipped bit {bit} of {} on n{node}", path.display()));
                return disk.flip_bit(&path, bit);
            }
            bit -= bits;
        }
    }

    /// Loses a node, and starts an empty one. That one is lost too after `lives_ms`, if `times` more replacements are to fail.
    pub(super) fn replace(&mut self, node: u64, times: u64, lives_ms: u64) {
        self.switch_off(node);
        self.shared.lost.borrow_mut().push(node);
        self.join();
        match times.checked_sub(1) {
            Some(times) => self.later(lives_ms, FollowUp::Replace { node: self.shared.nodes.get(), times, lives_ms }),
            None => coverage::reached("replacements_crashed"),
        }
    }
}

/// Whether the node has renewed one of the files by which it notices a copy. It does so within a second of an ack.
fn is_noticed(copy: &SimulatedDisk, disk: &SimulatedDisk) -> bool {
    let birth = |disk: &SimulatedDisk, name: &str| disk.fork().birth(name.as_ref()).ok().flatten();
    ["incarnation", "incarnations"].into_iter().any(|name| birth(copy, name) != birth(disk, name))
}

/// The files in which a bit may flip, with their contents.
///
/// Of the log these are the first halves of all files but the newest ones, which are the current file and the spare ones. A
/// node cannot tell damage in its last record from a write that a power cut interrupted, and behind the last record of a
/// file there may be old bytes that nobody reads.
fn files_of(disk: &SimulatedDisk, place: Place) -> Vec<(PathBuf, Vec<u8>)> {
    let (directory, spared) = match place {
        Place::Log => ("log", 1 + LogConfig::default().spares_max),
        Place::Store => ("rollups", 0),
        Place::Segments => ("segments", 0),
    };
    let files = disk.files().into_iter().filter(|(path, bytes)| path.starts_with(directory) && !bytes.is_empty());
    let mut files: Vec<_> = files.collect();
    files.truncate(files.len().saturating_sub(spared));
    if place == Place::Log {
        files.iter_mut().for_each(|(_, bytes)| bytes.truncate(bytes.len() / 2));
    }
    files
}
