//! Checks at each step of the replicated log, fed with the nodes' observations.

use super::leader_complete::LeaderComplete;
use super::led_once::LedOnce;
use super::log_matching::{LogMatching, Position};
use super::monotone::ConsumedMonotone;
use super::purged_behind_durable::PurgedBehindDurable;
use super::violation::Violation;
use cluster::history::Observation;
use cluster::{GroupId, Offset, Term};
use std::collections::BTreeMap;

/// Why a node cannot run with the data that it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFault {
    /// Its log is damaged.
    DamagedLog,
    /// Its files are an older copy, or another process runs with the same id.
    OldCopy,
}

/// What is known of all groups, and the first violation.
#[derive(Debug, Default)]
pub struct Watch {
    incarnations: BTreeMap<String, u64>,
    leaders: BTreeMap<u64, String>,
    log_matching: LogMatching,
    leader_complete: LeaderComplete,
    led_once: LedOnce,
    consumed_monotone: ConsumedMonotone,
    purged_behind_durable: PurgedBehindDurable,
    violation: Option<Violation>,
    /// What the latest process of each node has found wrong with its data.
    data_faults: BTreeMap<String, DataFault>,
    /// The node that last led each group.
    last_leaders: BTreeMap<u64, String>,
    /// How often another node than before began to lead a partition.
    pub takeovers: u64,
}

impl Watch {
    /// A node starts a process.
    pub fn node_started(&mut self, machine: &str, incarnation: u64) {
        self.incarnations.insert(machine.to_owned(), incarnation);
        self.log_matching.node_started(machine);
        self.data_faults.remove(machine);
    }

    /// A node's process has ended.
    pub fn node_ended(&mut self, machine: &str) {
        self.leaders.retain(|_, leader| leader != machine);
    }

    /// A bit flips in a node's rollups.
    pub fn bit_flipped(&mut self, machine: &str) {
        self.consumed_monotone.bit_flipped(machine);
    }

    /// The leader of a group, according to the observations of leaders themselves.
    pub fn leader(&self, group: u64) -> Option<&str> {
        self.leaders.get(&group).map(String::as_str)
    }

    /// Whether a node leads any group.
    pub fn is_leading(&self, machine: &str) -> bool {
        self.leaders.values().any(|leader| leader == machine)
    }

    /// Takes the first violation; returns it only once.
    pub fn take_violation(&mut self) -> Option<Violation> {
        self.violation.take()
    }

    /// A node has panicked.
    pub fn panicked(&mut self, machine: &str, what: &str) {
        self.violation.get_or_insert(Violation::new("stays-up", format!("{machine} panicked: {what}")));
    }

    /// Returns what the latest process of a node has found wrong with its data.
    pub fn data_fault(&self, machine: &str) -> Option<DataFault> {
        self.data_faults.get(machine).copied()
    }

    /// Checks an observation of a node.
    pub fn on_observation(&mut self, machine: &str, observation: Observation<'_>) {
        if let Err(violation) = self.check(machine, observation) {
            self.violation.get_or_insert(violation);
        }
    }

    fn check(&mut self, machine: &str, observation: Observation<'_>) -> Result<(), Violation> {
        match observation {
            Observation::EntryApplied { group, position, checksum } => {
                let at = Position { term: position.term.0, leader: position.leader.0, offset: position.offset.0 };
                // Leader completeness goes first: its report says more of the cause.
                self.leader_complete.applied(group.0.into(), at)?;
                self.log_matching.applied(machine, group.0.into(), at, checksum.into())?;
            }
            Observation::LeadershipGained { group, term } => self.leadership_gained(machine, group, term)?,
            Observation::LeadershipLost { group } if self.leader(group.0.into()) == Some(machine) => {
                self.leaders.remove(&group.0.into());
            }
            Observation::CheckpointApplied { partition, offset, through } => {
                self.consumed_monotone.consumed(machine, partition.0.into(), through.0, offset.0)?;
            }
            Observation::StoreFlushed { partition, durable: Some(durable) } => {
                self.purged_behind_durable.durable(machine, partition.0.into(), durable.0);
                self.consumed_monotone.durable(machine, partition.0.into(), durable.0);
            }
            Observation::StoreOpened { partition, durable } => self.reopened(machine, partition.into(), durable)?,
            Observation::SnapshotInstalled { group, durable } => self.reopened(machine, group, durable)?,
            Observation::LogPurged { group, through } => {
                self.purged_behind_durable.purged(machine, group.0.into(), through.0)?;
            }
            Observation::LogDamaged => {
                self.data_faults.insert(machine.to_owned(), DataFault::DamagedLog);
            }
            Observation::IncarnationRejected => {
                self.data_faults.insert(machine.to_owned(), DataFault::OldCopy);
            }
            _ => {}
        }
        Ok(())
    }

    fn leadership_gained(&mut self, machine: &str, group: GroupId, term: Term) -> Result<(), Violation> {
        let is_partition = group.partition().is_some();
        let group = u64::from(group.0);
        let before = self.last_leaders.insert(group, machine.to_owned());
        self.takeovers += u64::from(is_partition && before.is_some_and(|before| before != machine));
        self.leaders.insert(group, machine.to_owned());
        let incarnation = self.incarnations.get(machine).copied().unwrap_or(0);
        self.led_once.leads(group, term.0, machine, incarnation)
    }

    /// Notes that a replica continues from a state that is durable up to and including `durable`.
    fn reopened(&mut self, machine: &str, group: GroupId, durable: Option<Offset>) -> Result<(), Violation> {
        let durable = durable.map(|offset| offset.0);
        self.log_matching.reopened(machine, group.0.into(), durable);
        let Some(partition) = group.partition() else { return Ok(()) };
        self.purged_behind_durable.reopened(machine, partition.0.into(), durable);
        self.consumed_monotone.reopened(machine, partition.0.into(), durable)
    }
}
