//! The simulated world: runs nodes and clients tick by tick, applies the faults, and ends them all at the end of the load.

mod certificates;
mod clocks;
mod faults;
mod follow_up;
mod joins;
mod node;

use crate::environment::SimulatedDisk;
use crate::invariants::{Aging, DataFault, Violation, Watch, exited_with_healthy_partition};
use crate::kernel::{Ended, Quality, SharedNetwork, time};
use crate::lasting::EXCUSED_FOR;
use crate::node_start::{StartNode, node_name};
use crate::oracle::hour_of;
use crate::procedure::RunProcedure;
use crate::schedule::{Fault, Plan, Role, Who};
use crate::workload::{self, Order, Shared};
use crate::{coverage, exceptions, logging, observe, timeline, trace};
use certificates::Issuer;
use follow_up::FollowUp;
use node::{Node, RESTART_MS};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How much longer than its load a run may take, in simulated time. What takes longer will never end.
const OVERTIME: Duration = Duration::from_secs(600);

/// One run.
pub struct World {
    /// The plan of the current cluster.
    plan: Plan,
    start: StartNode,
    network: SharedNetwork,
    nodes: BTreeMap<u64, Node>,
    shared: Rc<Shared>,
    watch: Rc<RefCell<Watch>>,
    follow_ups: BTreeMap<(u64, u64), FollowUp>,
    next_follow_up: u64,
    next_step: usize,
    /// Faults that are due, and each wait for a delivery to the webhook.
    waiting: VecDeque<Fault>,
    faults: u64,
    begun_ms: Option<u64>,
    /// Nodes that were lost with their disk, and never start again.
    gone: BTreeSet<u64>,
    /// Copies of nodes' files that are still to come back, or have.
    copies: BTreeMap<u64, SimulatedDisk>,
    /// Nodes with a flipped bit in their durable log.
    damaged_logs: BTreeSet<u64>,
    /// Nodes that were removed from the cluster and then started again.
    returned: BTreeSet<u64>,
    /// When the error of a clock last changed.
    clock_changed_at: Duration,
    /// The sleeps that every partition must take for a repair of its clocks, so that they make no event older.
    sleeps_with_lead: Vec<Aging>,
    /// The cluster's CA.
    issuer: Issuer,
}

impl World {
    /// Creates a world and starts its nodes; no time has passed yet.
    pub fn new(plan: &Plan, start: &StartNode, run_procedure: RunProcedure) -> World {
        let quality = Quality { latency_ms: plan.world.latency_ms, loss_permille: plan.world.loss_permille };
        let network = SharedNetwork::new(plan.seed ^ 0x4E45_5457, quality);
        let nodes = (1..=plan.nodes_in_the_end()).map(|number| (number, Node::new(number, plan, &network)));
        let nodes: BTreeMap<u64, Node> = nodes.collect();
        let disks = nodes.values().map(|node| (node.name.clone(), node.hardware.disk.clone())).collect();
        let shared = Rc::new(Shared::new(plan, run_procedure, disks));
        let mut world = World {
            plan: plan.clone(),
            start: start.clone(),
            nodes,
            network,
            shared,
            watch: Rc::default(),
            follow_ups: BTreeMap::new(),
            next_follow_up: 0,
            next_step: 0,
            waiting: VecDeque::new(),
            faults: 0,
            begun_ms: None,
            gone: BTreeSet::new(),
            copies: BTreeMap::new(),
            damaged_logs: BTreeSet::new(),
            returned: BTreeSet::new(),
            clock_changed_at: Duration::ZERO,
            sleeps_with_lead: Vec::new(),
            issuer: Issuer::new(plan.began_ms),
        };
        if plan.world.certificates {
            (1..=plan.nodes).for_each(|number| world.certify(number));
        }
        (1..=plan.nodes).for_each(|number| world.start(number));
        world.network.add_client("clients", workload::clients(&world.shared));
        world
    }

    /// Runs the plan, ends all faults, and waits for the last checks. Returns the simulated time that it took.
    pub fn run(&mut self) -> Result<Duration, Violation> {
        let _logging = logging::subscribe();
        let _observing = observe::start(self.watch.clone());
        let clusters = 1 + u32::from(self.plan.backup.is_some());
        let end = Duration::from_millis(self.plan.load_ms) + OVERTIME * clusters + self.shared.repair_delay();
        loop {
            self.do_what_is_due();
            let stepped = self.network.step();
            // Without `tokio_unstable`, turmoil ignores a panic in a client's task, whose checks would then be missing.
            assert!(!observe::has_client_panicked(), "a simulated client has panicked");
            self.check_disks();
            self.check_joins();
            self.check_empty_node();
            self.check_clocks();
            self.handle_ended_nodes();
            self.shared.takeovers.set(self.watch.borrow().takeovers);
            if let Some(violation) = self.violation(end) {
                return Err(violation);
            }
            if stepped.map_err(|error| Violation::new("serves-again", error))? {
                return Ok(time::now());
            }
        }
    }

    /// The number of faults so far.
    pub fn faults_so_far(&self) -> u64 {
        self.faults
    }

    /// What the world shares with the clients.
    pub fn shared(&self) -> &Shared {
        &self.shared
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(time::now().as_millis()).unwrap_or(u64::MAX)
    }

    fn violation(&self, end: Duration) -> Option<Violation> {
        if let Some(violation) = self.watch.borrow_mut().take_violation() {
            self.shared.report(Err(violation));
        }
        if time::now() > end {
            self.shared.report(Err(Violation::new("serves-again", "the run exceeded its limit of simulated time")));
        }
        self.shared.violation.borrow_mut().take()
    }

    fn do_what_is_due(&mut self) {
        if self.shared.must_replace_cluster.take() {
            self.replace_cluster();
        }
        if let Some(number) = self.shared.must_stop.take() {
            self.switch_off(number);
        }
        let now_ms = self.now_ms();
        while let Some(due) = self.follow_ups.first_entry().filter(|next| next.key().0 <= now_ms) {
            let next = due.remove();
            self.follow_up(next);
        }
        if self.begun_ms.is_none() && (self.shared.has_begun.get() || self.plan.creates_together) {
            self.begun_ms = Some(self.now_ms());
            timeline::mark("faults", "load_begin", || "the clients begin".to_owned());
        }
        let Some(begun_ms) = self.begun_ms else { return };
        let age_ms = self.now_ms() - begun_ms;
        while let Some(step) = self.plan.steps.get(self.next_step).filter(|step| step.at_ms <= age_ms) {
            let fault = step.fault.clone();
            self.next_step += 1;
            if fault.who() == Some(Who::Role(Role::Notifier)) {
                self.waiting.push_back(fault);
            } else {
                self.inject(&fault);
            }
        }
        if self.shared.has_delivery_arrived.take()
            && let Some(fault) = self.waiting.pop_front()
        {
            coverage::reached("delivery_interrupted");
            self.inject(&fault);
        }
        let have_faults_ended = self.shared.faults_are_over.get() || self.shared.lasting.borrow().is_janitors_turn;
        if age_ms >= self.plan.load_ms && self.next_step >= self.plan.steps.len() && !have_faults_ended {
            self.end_faults();
        }
    }

    /// Ends all faults but the lasting ones, and starts all nodes that are down.
    fn end_faults(&mut self) {
        trace::line(format_args!("all faults have ended; clients send no new requests"));
        timeline::mark("faults", "load_end", || "all faults have ended; clients send no new requests".to_owned());
        self.waiting.clear();
        let follow_ups = std::mem::take(&mut self.follow_ups);
        follow_ups.into_values().for_each(|next| self.end_fault(next));
        observe::stop_panics();
        self.make_links_reliable();
        let lost = self.shared.lost.borrow().clone();
        for number in 1..=self.shared.nodes.get() {
            self.node(number).heal();
            self.set_clock(number, 0);
            self.free_disk(number);
            if !self.node(number).machine.is_on() && !lost.contains(&number) {
                self.start(number);
            }
        }
        if hour_of(self.plan.began_ms) != hour_of(self.plan.began_ms + self.now_ms()) {
            coverage::reached("hour_crossed");
        }
        if self.plan.has_janitor() {
            self.shared.lasting.borrow_mut().is_janitors_turn = true;
        } else {
            self.shared.end_load();
        }
    }

    /// Gives a node's disk room again, unless it stays full.
    fn free_disk(&mut self, number: u64) {
        let capacity = self.shared.lasting.borrow().capacities.get(&node_name(number)).copied();
        self.node(number).hardware.disk.set_capacity(capacity);
    }

    /// Destroys all nodes with their disks, and starts the cluster for the restore on the same hosts.
    fn replace_cluster(&mut self) {
        trace::line(format_args!("the cluster is destroyed"));
        timeline::mark("faults", "fault", || "the cluster is destroyed".to_owned());
        for node in self.nodes.values_mut().filter(|node| node.machine.is_on()) {
            node.cut_power(&self.network, &self.watch);
        }
        self.plan = self.plan.of_restore().expect("only a plan with a backup replaces its cluster");
        for number in 1..=self.plan.nodes {
            let mut node = Node::new(number, &self.plan, &self.network);
            // turmoil can add a host only once.
            if let Some(old) = self.nodes.remove(&number) {
                node.machine = old.machine;
            }
            self.nodes.insert(number, node);
        }
        self.watch.take();
        self.follow_ups.clear();
        self.next_step = 0;
        self.begun_ms = None;
        self.gone.clear();
        self.copies.clear();
        self.damaged_logs.clear();
        self.shared.nodes.set(self.plan.nodes);
        self.shared.lost.take();
        self.shared.leaving.take();
        self.shared.faulty_disks.take();
        self.shared.has_begun.set(false);
        self.shared.faults_are_over.set(false);
        (1..=self.plan.nodes).for_each(|number| self.start(number));
    }

    /// Makes all links reliable.
    fn make_links_reliable(&self) {
        let quality = Quality { loss_permille: 0, ..self.network.quality() };
        let names = self.network.names();
        for (number, one) in names.iter().enumerate() {
            names[number + 1..].iter().for_each(|other| self.network.set_quality(one, other, Some(quality)));
        }
    }

    fn handle_ended_nodes(&mut self) {
        for number in 1..=self.shared.nodes.get() {
            if let Some(ended) = self.node(number).machine.take_ended() {
                self.node_ended(number, &ended);
            }
            if self.node(number).has_lost_power.load(Ordering::Relaxed) {
                let (network, watch) = (self.network.clone(), self.watch.clone());
                self.node(number).cut_power(&network, &watch);
                let down_ms = self.take_down_ms(number);
                self.later(down_ms, FollowUp::Start(number));
            }
        }
    }

    /// Notes which nodes have an excuse for errors, and checks that only flipped bits damage a store. A node rebuilds a damaged partition
    /// without stopping, which must not hide that it has caused the damage itself, for example after a failed write.
    fn check_disks(&mut self) {
        for node in self.nodes.values_mut() {
            let mut failed_at = node.hardware.disk.failed_at();
            for _ in 0..node.hardware.disk.take_new_damage_markers() {
                let Some(left) = node.damaged_partitions_max.checked_sub(1) else {
                    let detail = format!("{} has damage in its store that no flipped bit explains", node.name);
                    return self.shared.report(Err(Violation::new("stays-up", detail)));
                };
                node.damaged_partitions_max = left;
                node.excused_until.push_back(time::now() + EXCUSED_FOR);
                failed_at = Some(time::now());
            }
            if let Some(failed_at) = failed_at {
                let mut faulty_disks = self.shared.faulty_disks.borrow_mut();
                let until = faulty_disks.entry(node.name.clone()).or_default();
                *until = (*until).max(failed_at + EXCUSED_FOR);
            }
        }
    }

    /// Handles a process that ended by itself: there must be a reason, and it is started again.
    fn node_ended(&mut self, number: u64, ended: &Ended) {
        let watch = self.watch.clone();
        let node = self.node(number);
        let (name, has_lost_power) = (node.name.clone(), node.has_lost_power.load(Ordering::Relaxed));
        if has_lost_power {
            return; // It noticed that its disk was gone before its power was.
        }
        trace::line(format_args!("{name} exited: {ended:?}"));
        node.has_ended(&watch);
        // An empty node exits when the others call it.
        if node.empty_disk.is_some() {
            return self.later(RESTART_MS, FollowUp::Start(number));
        }
        if self.shared.leaving.borrow().contains(&number) {
            return self.restart_removed(number);
        }
        let data_fault = watch.borrow().data_fault(&name).filter(|_| ended.is_err());
        if self.damaged_logs.contains(&number) && data_fault == Some(DataFault::DamagedLog) {
            coverage::reached("damaged_log_refused");
            return self.lose(number);
        }
        if self.copies.contains_key(&number) && data_fault == Some(DataFault::OldCopy) {
            coverage::reached("old_copy_refused");
            return self.lose(number);
        }
        let has_lasting_damage = self.shared.lasting.borrow().is_damaged(&name);
        let node = self.node(number);
        let has_disk_failed = node.hardware.disk.take_failed(EXCUSED_FOR);
        let was_stopped = std::mem::take(&mut node.is_stopping);
        // A flipped bit outlasts an exit that has another reason.
        if !was_stopped && !has_disk_failed && has_lasting_damage {
            self.shared.report(Err(exited_with_healthy_partition(&name, ended)));
        } else if !was_stopped && !has_disk_failed && !node.take_excuse() {
            self.shared.report(Err(Violation::new("stays-up", format!("{name} exited: {ended:?}"))));
        } else if !was_stopped {
            exceptions::applied("exit_after_disk_fault");
        }
        let down_ms = self.take_down_ms(number);
        self.later(down_ms, FollowUp::Start(number));
    }

    /// A removed node has stopped: starts it once more, as if by mistake. It must stop again.
    fn restart_removed(&mut self, number: u64) {
        if self.returned.insert(number) {
            self.later(RESTART_MS, FollowUp::Start(number));
        } else {
            coverage::reached("removed_node_returned");
        }
    }

    fn take_down_ms(&mut self, number: u64) -> u64 {
        std::mem::replace(&mut self.node(number).down_ms, RESTART_MS)
    }

    /// Gives the operator an order. A plan without one loses nothing but refused clones, which are no members and need no removing.
    fn order(&self, order: Order) {
        if self.shared.plan.has_operator() || matches!(order, Order::SetFactor(_)) {
            self.shared.orders.borrow_mut().push_back(order);
        }
    }

    fn start(&mut self, number: u64) {
        if self.gone.contains(&number) {
            return;
        }
        let is_full = self.shared.lasting.borrow().capacities.contains_key(&node_name(number));
        self.shared.lasting.borrow_mut().has_started_full |= is_full;
        let (plan, network) = (self.plan.clone(), self.network.clone());
        let (watch, start) = (self.watch.clone(), self.start.clone());
        self.node(number).start(&plan, &network, &watch, &start);
    }

    fn node(&mut self, number: u64) -> &mut Node {
        self.nodes.get_mut(&number).expect("plans name nodes that exist")
    }

    /// Schedules the end or the next step of a fault, in `after_ms`.
    fn later(&mut self, after_ms: u64, next: FollowUp) {
        self.follow_ups.insert((self.now_ms() + after_ms, self.next_follow_up), next);
        self.next_follow_up += 1;
    }
}
