//! Checks at each step of the replicated log, fed with the product's log messages.

use super::leader_complete::LeaderComplete;
use super::led_once::LedOnce;
use super::log_matching::{LogMatching, Position};
use super::monotone::ConsumedMonotone;
use super::purged_behind_durable::PurgedBehindDurable;
use super::violation::Violation;
use crate::message::Message;
use std::collections::BTreeMap;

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
    }

    /// A node's process has ended.
    pub fn node_ended(&mut self, machine: &str) {
        self.leaders.retain(|_, leader| leader != machine);
    }

    /// A bit flips in a node's rollups.
    pub fn bit_flipped(&mut self, machine: &str) {
        self.consumed_monotone.bit_flipped(machine);
    }

    /// The leader of a group, according to the messages of leaders themselves.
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
        self.violation.get_or_insert(Violation::new("stays-up", format!("{machine} panics: {what}")));
    }

    /// A node has logged a message.
    pub fn on_message(&mut self, message: &Message) {
        if let Err(violation) = self.check(message) {
            self.violation.get_or_insert(violation);
        }
    }

    fn check(&mut self, message: &Message) -> Result<(), Violation> {
        let machine = message.machine.as_str();
        let number = |name| message.number(name).unwrap_or(u64::MAX);
        match message.text.as_str() {
            "applied" => {
                let at = Position { term: number("term"), leader: number("leader"), offset: number("offset") };
                // Leader completeness goes first: its report says more of the cause.
                self.leader_complete.applied(number("group"), at)?;
                self.log_matching.applied(machine, number("group"), at, number("hash"))
            }
            "leads" => {
                let before = self.last_leaders.insert(number("group"), machine.to_owned());
                let is_partition = number("group") > 0;
                self.takeovers += u64::from(is_partition && before.is_some_and(|before| before != machine));
                self.leaders.insert(number("group"), machine.to_owned());
                let incarnation = self.incarnations.get(machine).copied().unwrap_or(0);
                self.led_once.leads(number("group"), number("term"), machine, incarnation)
            }
            "leads no more" => {
                if self.leader(number("group")) == Some(machine) {
                    self.leaders.remove(&number("group"));
                }
                Ok(())
            }
            "checkpoint applied" => {
                self.consumed_monotone.consumed(machine, number("partition"), number("through"), number("offset"))
            }
            "rollups written out" => {
                self.purged_behind_durable.durable(machine, number("partition"), number("offset"));
                self.consumed_monotone.durable(machine, number("partition"), number("offset"));
                Ok(())
            }
            "a partition's store is open" | "snapshot installed" => {
                let (partition, offset) = (number("partition"), message.number("offset"));
                self.log_matching.reopened(machine, partition + 1, offset);
                self.purged_behind_durable.reopened(machine, partition, offset);
                self.consumed_monotone.reopened(machine, partition, offset)
            }
            "metadata installed" => {
                self.log_matching.reopened(machine, 0, message.number("offset"));
                Ok(())
            }
            "log purged" => self.purged_behind_durable.purged(machine, number("group"), number("offset")),
            _ => Ok(()),
        }
    }
}
