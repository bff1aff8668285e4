//! A node of the simulated cluster: its machine, what outlives its process, and whether it may end now.

use crate::environment::{AggregatorTasks, DiskPace, Hardware, SimulatedClock, SimulatedDisk, SimulatedNetwork};
use crate::invariants::Watch;
use crate::kernel::{Machine, SharedNetwork, time};
use crate::node_start::{ADMIN_KEY, CLUSTER_PORT, HTTP_PORT, KAFKA_PORT, NodeStart, StartNode, node_name};
use crate::schedule::Plan;
use crate::{timeline, trace};
use cluster::environment::{Access, Disk as _};
use cluster::tls::Pem;
use cluster::{INIT_FILE, Secret};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// After how long a process that ended by itself is started again, in ms, as a service manager would.
pub const RESTART_MS: u64 = 1500;

/// How long a node with an empty directory listens for the nodes of an earlier cluster, in ms.
pub const FOUNDING_WAIT_MS: u64 = 1500;

/// A node.
pub struct Node {
    /// Its number, from 1.
    pub number: u64,
    /// Its name, which is also its host name.
    pub name: String,
    /// The machine that runs its process.
    pub machine: Machine,
    /// Disk, network, clock and tasks, which outlive its process.
    pub hardware: Hardware,
    /// How often it was started: the number of its current process.
    pub incarnation: u64,
    /// Whether a fault has asked it to stop.
    pub is_stopping: bool,
    /// For each flipped bit, until when it may end because of that bit.
    pub excused_until: VecDeque<Duration>,
    /// How many more partitions its store may find damaged because of flipped bits.
    pub damaged_partitions_max: usize,
    /// Set when its power goes in the middle of a disk operation; the world then stops its machine.
    pub has_lost_power: Arc<AtomicBool>,
    /// After how long to start it again when it ends by itself, in ms.
    pub down_ms: u64,
    /// Its files for other nodes, if it has any.
    pub certificates: Arc<Mutex<Option<Pem>>>,
    /// The directory that its processes get instead of its disk, while that is not mounted.
    pub empty_disk: Option<SimulatedDisk>,
    /// Whether it is switched off as soon as it has joined.
    pub is_abandoned: bool,
    /// Port for other nodes. After a move all nodes have the same new one.
    cluster_port: u16,
    skew_ms: i64,
    /// The error of its clock besides the skew.
    pub off_ms: i64,
    stop: Rc<Notify>,
}

impl Node {
    /// Creates a node that is not started.
    pub fn new(number: u64, plan: &Plan, network: &SharedNetwork) -> Node {
        let name = node_name(number);
        let seed = plan.seed.wrapping_mul(31).wrapping_add(number);
        let skew_ms = skew_ms(seed, plan.world.skew_ms);
        let clock = SimulatedClock::new(plan.began_ms);
        let wrong_clock = plan.world.wrong_clock.filter(|(node, _)| *node == number);
        let off_ms = wrong_clock.map_or(0, |(_, by_ms)| by_ms);
        clock.set_ahead_ms(skew_ms + off_ms);
        let (quick_ms, slow_ms) = plan.world.disk_ms;
        let disk = SimulatedDisk::new(seed);
        // The operator runs `hourmark init` for a first node without `--join`.
        if number == 1 && !plan.creates_together {
            disk.create(INIT_FILE.as_ref(), Access::Cached).expect("a new disk has no faults");
        }
        Node {
            number,
            machine: Machine::new(network, &name),
            hardware: Hardware {
                network: Arc::new(SimulatedNetwork::new(&name, plan.has_certificates())),
                disk,
                pace: DiskPace::new(quick_ms, slow_ms),
                aggregator_tasks: AggregatorTasks::default(),
                clock,
            },
            name,
            incarnation: 0,
            is_stopping: false,
            excused_until: VecDeque::new(),
            damaged_partitions_max: 0,
            has_lost_power: Arc::default(),
            down_ms: RESTART_MS,
            certificates: Arc::default(),
            empty_disk: None,
            is_abandoned: false,
            cluster_port: CLUSTER_PORT,
            skew_ms,
            off_ms,
            stop: Rc::default(),
        }
    }

    /// Starts a process.
    pub fn start(&mut self, plan: &Plan, network: &SharedNetwork, watch: &Rc<RefCell<Watch>>, start: &StartNode) {
        self.incarnation += 1;
        network.power_on(&self.name);
        watch.borrow_mut().node_started(&self.name, self.incarnation);
        self.has_lost_power.store(false, Ordering::Relaxed);
        self.stop = Rc::default();
        let seed = plan.seed.wrapping_mul(1_000_003).wrapping_add(self.number * 1000 + self.incarnation);
        let addresses = |nodes: &mut dyn Iterator<Item = u64>| {
            nodes.map(|node| format!("{}:{}", node_name(node), self.cluster_port)).collect()
        };
        let join = match self.number {
            _ if plan.creates_together => addresses(&mut (1..=plan.nodes)),
            1 if self.cluster_port == CLUSTER_PORT => Vec::new(),
            _ => addresses(&mut (1..=plan.nodes).filter(|other| *other != self.number)),
        };
        let stop = self.stop.clone();
        let mut node = NodeStart {
            environment: self.hardware.environment(seed),
            name: self.name.clone(),
            zone: plan.world.zone_of(self.number).map_or(String::new(), |zone| format!("z{zone}")),
            http_address: format!("{}:{HTTP_PORT}", self.name),
            cluster_address: format!("{}:{}", self.name, self.cluster_port),
            kafka_address: match plan.load.kafka_producers {
                0 => String::new(),
                _ => format!("{}:{KAFKA_PORT}", self.name),
            },
            join,
            founding_wait: None,
            partitions: plan.partitions,
            replication_factor: plan.world.replication_factor,
            segment_bytes: plan.world.segment_kib << 10,
            log_bytes_max: plan.world.log_bytes_max(),
            checkpoint_interval: plan.world.checkpoint_ms.map(Duration::from_millis),
            write_out_interval: Duration::from_millis(plan.world.write_out_ms),
            replace_after: Duration::from_millis(plan.world.replace_after_ms),
            wait_for_all: Duration::from_millis(plan.world.wait_for_all_ms),
            certificates: self.certificates.clone(),
            admin_key: plan.load.keys.then(|| Secret::new(ADMIN_KEY)),
            feature_level: plan.first_level.filter(|_| self.incarnation == 1),
            producer_capacity: plan.world.producer_capacity,
            shutdown: Box::pin(async move { stop.notified().await }),
        };
        if let Some(disk) = self.empty_disk.as_ref().map(SimulatedDisk::kill) {
            node.environment = Hardware { disk, ..self.hardware.clone() }.environment(seed);
            node.join.clear();
            node.founding_wait = Some(Duration::from_millis(FOUNDING_WAIT_MS));
        }
        trace::line(format_args!("{} starts, incarnation {}", self.name, self.incarnation));
        timeline::mark(&self.name, "start", || format!("incarnation {}", self.incarnation));
        let start = start.clone();
        self.machine.start(move || start(node));
    }

    /// From its next start on, other nodes reach it at another address.
    pub fn change_address(&mut self) {
        self.cluster_port += 1;
    }

    /// Cuts the power: memory and everything unsynced is lost or torn.
    pub fn cut_power(&mut self, network: &SharedNetwork, watch: &Rc<RefCell<Watch>>) {
        network.power_off(&self.name);
        drop(self.hardware.disk.crash());
        self.machine.stop();
        self.has_lost_power.store(false, Ordering::Relaxed);
        self.is_down("without power", watch);
    }

    /// Kills the process. What it wrote is kept, and its connections are closed.
    pub fn kill(&mut self, watch: &Rc<RefCell<Watch>>) {
        drop(self.hardware.disk.kill());
        self.machine.stop();
        self.is_down("killed", watch);
    }

    /// Tells the process to shut down.
    pub fn ask_to_stop(&self) {
        self.stop.notify_one();
    }

    /// Notes that the process has ended by itself.
    pub fn has_ended(&mut self, watch: &Rc<RefCell<Watch>>) {
        drop(self.hardware.disk.kill());
        self.is_down("ended", watch);
    }

    /// Stops its network and its disk.
    pub fn pause(&mut self) {
        self.machine.pause();
        self.hardware.pace.hold(true);
    }

    /// Lets its network and its disk continue.
    pub fn resume(&mut self) {
        self.machine.resume();
        self.hardware.pace.hold(false);
    }

    /// Sets the wall clock off by so much, besides the node's own error. Returns by how much it was off before.
    pub fn set_clock(&mut self, off_ms: i64) -> i64 {
        self.hardware.clock.set_ahead_ms(self.skew_ms + off_ms);
        std::mem::replace(&mut self.off_ms, off_ms)
    }

    /// Ends all faults of the node except those of its clock, but does not start it.
    pub fn heal(&mut self) {
        self.resume();
        self.hardware.disk.heal();
        self.hardware.pace.set_extra_ms(0);
        self.hardware.aggregator_tasks.hang(false);
    }

    /// Whether it may end because of a flipped bit now. Each bit is an excuse once.
    pub fn take_excuse(&mut self) -> bool {
        self.excused_until.retain(|until| time::now() <= *until);
        self.excused_until.pop_front().is_some()
    }

    fn is_down(&mut self, why: &str, watch: &Rc<RefCell<Watch>>) {
        self.resume();
        watch.borrow_mut().node_ended(&self.name);
        timeline::mark(&self.name, "down", || why.to_owned());
    }
}

/// Draws the error of a node's wall clock.
fn skew_ms(seed: u64, most_ms: u64) -> i64 {
    let most_ms = most_ms.cast_signed();
    StdRng::seed_from_u64(seed ^ 0x434C_4F43).random_range(-most_ms..=most_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_are_off_each_in_its_own_way() {
        let skews: Vec<_> = (1..=100).map(|seed| skew_ms(seed, 5000)).collect();
        assert!(skews.iter().all(|skew| skew.abs() <= 5000));
        let far_apart = skews.windows(2).filter(|pair| pair[0].abs_diff(pair[1]) > 1000).count();
        assert!(far_apart > 60, "{far_apart} of 99 neighbours are more than a second apart");
    }
}
