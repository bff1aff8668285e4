//! A run as data: the simulated world, and its faults, each with the moment at which it starts.
//!
//! A plan is drawn from a seed ([`swarm`]), made by a scenario, or read from a file ([`mod@file`]). Each fault also says
//! when it ends, so that any of them can be left out: that is how [`crate::Shrinking`] makes a failing plan smaller.

mod fault;
mod features;
pub mod file;
mod mistakes;
mod rules;
pub mod swarm;
pub mod wording;

pub use fault::{Fault, Flaw, Operation, Place, Role, Step, Who};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Everything that decides a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Plan {
    /// The scenario that made it, or any text.
    pub scenario: String,
    /// Decides everything that the plan does not: delays, elections, values of events, retries.
    pub seed: u64,
    /// Nodes at the beginning, 1 to 7.
    pub nodes: u64,
    /// Whether the nodes create the cluster together, each knowing all addresses; then faults start at once. Otherwise the
    /// first node creates it and the others join.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub creates_together: bool,
    /// Within how many ms a request must be acked at nodes that no fault affects; 0: whenever. For plans that leave a majority alone.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub acked_within_ms: u64,
    /// The feature level that each node reports until its first restart, which is then an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_level: Option<u16>,
    /// Partitions, 1 to 8.
    pub partitions: u16,
    /// Unix time at the beginning, in ms.
    pub began_ms: u64,
    /// How long clients send, in simulated ms.
    pub load_ms: u64,
    /// The clients.
    pub load: Load,
    /// Machines, network, and settings of the product.
    pub world: Conditions,
    /// Backups during the load, and a restore after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Backup>,
    /// A check that a majority keeps serving while the other nodes stay faulty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub liveness: Option<Liveness>,
    /// The faults, ordered by time.
    #[serde(skip)]
    pub steps: Vec<Step>,
}

/// The last part of a run, in which faults last and the load pauses. Healing all faults, or a steady load, would hide a cluster that is
/// stuck. Source: TigerBeetle, "Simulation Testing For Liveness", 2023.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Liveness {
    /// When the clients stop sending, in ms since the load began. No fault starts later.
    pub from_ms: u64,
    /// The nodes that must serve. From then on, the plan must leave them running and connected to each other.
    pub healthy: Vec<u64>,
}

/// Two backups during the load. After the final checks, the cluster is destroyed, and the second backup is restored into a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// What the backups read.
    pub from: BackupFrom,
    /// How long before the end of the load the second backup begins, in ms. The first begins halfway to that moment.
    pub before_end_ms: u64,
    /// The nodes of the new cluster.
    pub nodes: u64,
    /// The partitions of the new cluster.
    pub partitions: u16,
    /// The faults of the new cluster. Their times count from the first request of the restore.
    pub faults: Vec<Step>,
}

/// What a backup reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupFrom {
    /// The running cluster.
    Cluster,
    /// The disks of all nodes, copied at the same moment.
    AllDisks,
    /// The disk of one node, as after losing the majority.
    OneDisk,
}

/// What clients do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Load {
    /// Clients that send under an identity and retry until they are answered.
    pub producers: u64,
    /// Whether every second producer, starting with the first, is deduplicated by body instead of by its identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deduplicates: bool,
    /// How many of the producers, starting with the first, export OTLP spans instead.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub exporters: u64,
    /// How many of the producers, after the exporters, are idempotent Kafka producers instead.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub kafka_producers: u64,
    /// Whether the cluster reads a Kafka topic. One more client writes to the topic, and another manages the source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub source: bool,
    /// Whether the cluster reads Prometheus. One more client manages up to three sources, and checks the counts of their apps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prometheus: bool,
    /// Whether one more client drains and removes nodes, changes the replication factor and manages a source of its own, without pauses. Requires `source`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub impatient: bool,
    /// Whether one more client registers a webhook, and causes and ends outages of its own apps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_call: bool,
    /// Whether that client also has healthy and failing apps with live traffic, and teams that acknowledge and mute. Requires `on_call`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live_apps: bool,
    /// Whether one more client sends events with trace IDs and messages, erases them, and checks their exemplars.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub annotates: bool,
    /// Whether one more client retains its events, and reads them back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays: bool,
    /// Whether one more client exports calls and their requests, erases them, and checks their counts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub traces: bool,
    /// Whether one more client exports histograms, and checks their counts and sums.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub meters: bool,
    /// Whether one more client puts names into every kind of store, erases them, and looks for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forgets: bool,
    /// Whether one more client fills all disks with history after the faults, and then frees space with an erasure alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overfills: bool,
    /// Whether one more client imports as `hourmark send` does: with several requests in flight, of which the oldest is slow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub imports: bool,
    /// How long the clients that annotate, replay, trace and forget rest after each round, in ms.
    /// Each of their erasures starts a scrub, which takes long to simulate.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub rest_ms: u64,
    /// Clients that send each request once, without identity.
    pub careless: u64,
    /// Clients that read while others send.
    pub readers: u64,
    /// Clients that send garbage, close connections in the middle of a request, or ask invalid questions.
    pub rude: u64,
    /// Whether one more client erases apps of its own and changes their retention, unless entries are poisoned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erases: bool,
    /// Whether requests need a key, and one more client creates keys, sends with them and removes them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keys: bool,
    /// Whether one more client checks routes, outcomes and minutes during the faults, unless entries are poisoned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub audits: bool,
    /// The minute retention that a client sets after the second audit, in hours. Requires `audits`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minute_retention_hours: Option<u64>,
    /// The disk budget for minutes that a client sets at the same time, in KiB. Requires `audits`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minute_disk_kib: Option<u64>,
    /// How long a client waits for a connection before it tries another node, in ms. By default, it waits as long as for a response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect_timeout_ms: Option<u64>,
    /// Longest pause of a client between two requests, in ms; the shortest is a twentieth of it.
    pub pause_ms: u64,
    /// Limit for the events of a request.
    pub events_max: u64,
    /// Number of apps that producers write to. Half of all events belong to the first.
    pub apps: u64,
    /// How old an event may be, in ms.
    pub late_ms: u64,
}

/// Machines and network without faults, and settings of the product.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Conditions {
    /// Shortest and longest delay of a message, in ms.
    pub latency_ms: (u64, u64),
    /// Share of messages that break a link, in thousandths: what is in transit on it is lost, and its connections break.
    pub loss_permille: u64,
    /// Longest pause of an ordinary operation on a disk, and longest pause of one operation in sixteen, in ms.
    pub disk_ms: (u64, u64),
    /// How far a node's wall clock may be ahead or behind, in ms.
    pub skew_ms: u64,
    /// A node whose wall clock is wrong from its first start on, and by how many ms. A `clock_jump` of the node or the end of the load
    /// corrects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrong_clock: Option<(u64, i64)>,
    /// Size of a file of the log, in KiB.
    pub segment_kib: u64,
    /// How often aggregators write checkpoints, in ms. By default, they decide that by the traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_ms: Option<u64>,
    /// How often rollups are written to disk, in ms.
    pub write_out_ms: u64,
    /// After how long a silent node's replicas are created again on other nodes, in ms.
    pub replace_after_ms: u64,
    /// Replicas of each partition, if there are enough nodes.
    pub replication_factor: u8,
    /// The number of zones, which take the nodes in turn; 0 for none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub zones: u64,
    /// How long a node that starts again waits to hear from all others, in ms; 0: not at all.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub wait_for_all_ms: u64,
    /// Whether nodes have certificates for each other from the beginning.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub certificates: bool,
    /// How many sequences of producers a partition remembers, instead of the real number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer_capacity: Option<u64>,
}

impl Load {
    /// Whether a client changes the minute retention or the disk budget for minutes.
    pub fn limits_minutes(&self) -> bool {
        self.minute_retention_hours.is_some() || self.minute_disk_kib.is_some()
    }

    /// The minute retention in hours, which is eight days unless the plan shortens it.
    pub fn minute_hours(&self) -> u64 {
        self.minute_retention_hours.unwrap_or(8 * 24)
    }
}

impl Conditions {
    /// Returns the zone of a node, from 0.
    pub fn zone_of(&self, node: u64) -> Option<u64> {
        node.checked_rem(self.zones)
    }

    /// Limit of a node's log, in bytes: eight files.
    pub fn log_bytes_max(&self) -> u64 {
        self.segment_kib << 13
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Default for Plan {
    fn default() -> Plan {
        Plan::new("custom", 1, 0)
    }
}

impl Default for Load {
    fn default() -> Load {
        Load {
            producers: 3,
            deduplicates: false,
            exporters: 0,
            kafka_producers: 0,
            source: false,
            prometheus: false,
            impatient: false,
            on_call: false,
            live_apps: false,
            annotates: false,
            replays: false,
            traces: false,
            meters: false,
            forgets: false,
            overfills: false,
            imports: false,
            rest_ms: 0,
            careless: 1,
            readers: 1,
            rude: 0,
            erases: false,
            keys: false,
            audits: false,
            minute_retention_hours: None,
            minute_disk_kib: None,
            connect_timeout_ms: None,
            pause_ms: 200,
            events_max: 40,
            apps: 12,
            late_ms: 3 * 3_600_000,
        }
    }
}

impl Default for Conditions {
    fn default() -> Conditions {
        Conditions {
            latency_ms: (1, 4),
            loss_permille: 0,
            disk_ms: (2, 40),
            skew_ms: 200,
            wrong_clock: None,
            segment_kib: 256,
            checkpoint_ms: None,
            write_out_ms: 5000,
            replace_after_ms: 600_000,
            replication_factor: 3,
            zones: 0,
            wait_for_all_ms: 0,
            certificates: false,
            producer_capacity: None,
        }
    }
}

impl Plan {
    /// Creates a plan with three nodes, two partitions and the default load, without faults.
    pub fn new(scenario: &str, seed: u64, load_ms: u64) -> Plan {
        Plan {
            scenario: scenario.to_owned(),
            seed,
            nodes: 3,
            creates_together: false,
            acked_within_ms: 0,
            first_level: None,
            partitions: 2,
            began_ms: BEGAN_MS,
            load_ms,
            load: Load::default(),
            world: Conditions::default(),
            backup: None,
            liveness: None,
            steps: Vec::new(),
        }
    }

    /// Adds a fault.
    pub fn at(mut self, at_ms: u64, fault: Fault) -> Plan {
        self.steps.push(Step { at_ms, fault });
        self
    }

    /// Sorts the faults by time. Those of the same moment keep their order.
    pub fn sorted(mut self) -> Plan {
        self.steps.sort_by_key(|step| step.at_ms);
        self
    }

    /// Returns the plan of the cluster into which the backup is restored, if there is a backup.
    pub fn of_restore(&self) -> Option<Plan> {
        let Backup { nodes, partitions, faults, .. } = self.backup.clone()?;
        let ends = faults.iter().map(|step| step.at_ms.saturating_add(step.fault.longest_ms()));
        let load_ms = ends.max().unwrap_or(0).max(1);
        // Another seed gives the cluster another ID.
        let new = Plan::new(&self.scenario, !self.seed, load_ms);
        let plan = Plan {
            first_level: None,
            nodes,
            partitions,
            began_ms: self.began_ms,
            load: self.load.clone(),
            world: Conditions { wrong_clock: None, ..self.world.clone() },
            steps: faults,
            ..new
        };
        Some(plan.sorted())
    }

    /// The number of nodes including all that join.
    pub fn nodes_in_the_end(&self) -> u64 {
        let added = self.steps.iter().map(|step| match step.fault {
            Fault::Join | Fault::Abandon | Fault::Clone { .. } => 1,
            Fault::Replace { times, .. } => times.saturating_add(1),
            _ => 0,
        });
        added.fold(self.nodes, u64::saturating_add)
    }

    /// Returns the largest error of any clock beyond its skew, in ms.
    pub fn clock_error_ms(&self) -> u64 {
        let jumps = self.steps.iter().filter_map(|step| match step.fault {
            Fault::ClockJump { by_ms, .. } => Some(by_ms),
            _ => None,
        });
        jumps.chain(self.world.wrong_clock.map(|(_, by_ms)| by_ms)).map(i64::unsigned_abs).max().unwrap_or(0)
    }

    /// Returns whether so many clocks have such an error at the same time that the others are no majority.
    pub(crate) fn cannot_outvote_clock(&self, is_wrong: impl Fn(i64) -> bool) -> bool {
        let jumps = self.steps.iter().filter_map(|step| match step.fault {
            Fault::ClockJump { who, by_ms, ms } => Some((who, by_ms, step.at_ms..=step.at_ms.saturating_add(ms))),
            _ => None,
        });
        let from_start = self.world.wrong_clock.map(|(node, by_ms)| (Who::Node(node), by_ms, 0..=u64::MAX));
        let wrong: Vec<_> = jumps.chain(from_start).filter(|(_, by_ms, _)| is_wrong(*by_ms)).collect();
        wrong.iter().any(|(.., moment)| {
            let together = wrong.iter().enumerate().filter(|(_, (.., period))| period.contains(moment.start()));
            // Each fault of a leader may hit another node.
            let nodes =
                together.map(|(index, (who, ..))| if let Who::Node(node) = who { Ok(node) } else { Err(index) });
            2 * BTreeSet::from_iter(nodes).len() as u64 >= self.nodes
        })
    }

    /// Returns how much time passes in all sleeps together, in ms.
    pub(crate) fn slept_ms(&self) -> u64 {
        let sleeps = self.steps.iter().map(|step| if let Fault::Sleep { by_ms } = step.fault { by_ms } else { 0 });
        sleeps.fold(0, u64::saturating_add)
    }

    /// Returns the replication factor, unless an operator may change it.
    pub fn fixed_replication_factor(&self) -> Option<u8> {
        (!self.load.impatient && !self.sets_factor()).then_some(self.world.replication_factor)
    }

    /// Whether the operator is told to change the replication factor.
    pub fn sets_factor(&self) -> bool {
        self.has(|fault| matches!(fault, Fault::SetFactor { .. }))
    }

    /// Whether the plan has faults that last until the janitor acts.
    pub fn has_janitor(&self) -> bool {
        self.load.overfills
            || self.has(|fault| matches!(fault, Fault::FillDisk { .. } | Fault::DamageEverywhere { .. }))
    }

    pub(crate) fn has(&self, is_wanted: impl Fn(&Fault) -> bool) -> bool {
        self.steps.iter().any(|step| is_wanted(&step.fault))
    }

    /// Whether any node ever has a certificate.
    pub fn has_certificates(&self) -> bool {
        self.world.certificates || self.steps.iter().any(|step| matches!(step.fault, Fault::Certify { .. }))
    }

    /// Whether the plan needs an operator, to drain or remove nodes.
    pub fn has_operator(&self) -> bool {
        self.departures() > 0
    }

    fn departures(&self) -> usize {
        self.steps.iter().filter(|step| step.fault.may_take_node()).count()
    }
}

/// 2026-11-01T00:00:00Z in Unix ms: the first hour that texts of hours can express.
pub const MONTH_MS: u64 = 1_793_491_200_000;

/// The default of [`Plan::began_ms`]: 2026-11-22T20:00:00Z.
pub const BEGAN_MS: u64 = MONTH_MS + (21 * 24 + 20) * 3_600_000;

/// Draws one of the values.
pub(crate) fn pick<T: Clone>(random: &mut StdRng, from: &[T]) -> T {
    from[random.random_range(0..from.len())].clone()
}
