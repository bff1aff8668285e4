//! Collects what a person wants to see of a run: which nodes were up, who led, faults, acks and reads.

use crate::kernel::time;
use crate::schedule::Fault;
use cluster::GroupId;
use cluster::history::Observation;
use serde::Serialize;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;

/// Above this number of marks, answers of clients are left out: the page would be unreadable.
const MARKS_MAX: usize = 60_000;

/// Something that happened at a moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Mark {
    /// Simulated ms on the plan's clock, which starts with the clients. The start of the cluster is at 0 too.
    pub at_ms: u64,
    /// The lane that shows it: a node's name, `faults`, or `clients`.
    pub lane: String,
    /// The kind, which decides its colour: `start`, `down`, `pause`, `resume`, `leads`, `leads_no_more`, `holds`,
    /// `holds_no_more`, `fault`, `end`, `load_begin`, `load_end`, `ack`, `unknown`, `refused`, `read`, `note`, `violation`.
    pub kind: &'static str,
    /// For the kinds that begin with `leads` or `holds` the number of the group, otherwise any text.
    pub text: String,
    /// For a fault of the plan, its label on the chart, and how long it lasts in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bar: Option<(String, u64)>,
}

thread_local! {
    static MARKS: RefCell<Option<Vec<Mark>>> = const { RefCell::new(None) };
    /// The machines and groups of the replicas that have applied an entry, and have not been closed since.
    static REPLICAS: RefCell<BTreeSet<(String, GroupId)>> = const { RefCell::new(BTreeSet::new()) };
}

/// Starts to collect marks.
pub fn start() {
    MARKS.with_borrow_mut(|marks| *marks = Some(Vec::new()));
    REPLICAS.take();
}

/// Adds a mark if marks are collected.
pub fn mark(lane: &str, kind: &'static str, text: impl FnOnce() -> String) {
    add(lane, kind, text, None);
}

/// Adds the mark of a fault, and of the node that it affects, if any.
pub fn mark_fault(fault: &Fault, node: Option<String>, is_down: bool) {
    let node = node.unwrap_or_default();
    let label = format!("{} {node}", fault.name().replace('_', " "));
    let remark = if is_down { format!(" (but {node} is already down)") } else { String::new() };
    add("faults", "fault", || fault.sentence(&node) + &remark, Some((label, fault.lasts_ms())));
}

/// Names a Raft group as users know it.
pub fn group_name(group: GroupId) -> String {
    group.partition().map_or_else(|| "the metadata".to_owned(), |partition| format!("partition {partition}"))
}

fn add(lane: &str, kind: &'static str, text: impl FnOnce() -> String, bar: Option<(String, u64)>) {
    MARKS.with_borrow_mut(|marks| {
        let is_answer = ["ack", "read", "refused", "unknown"].contains(&kind);
        if let Some(marks) = marks.as_mut().filter(|marks| !is_answer || marks.len() < MARKS_MAX) {
            let at_ms = u64::try_from(time::now().as_millis()).unwrap_or(u64::MAX);
            marks.push(Mark { at_ms, lane: lane.to_owned(), kind, text: text(), bar });
        }
    });
}

/// Adds marks for an observation of a node.
pub fn on_observation(machine: &str, observation: Observation<'_>) {
    let note = |text: fmt::Arguments<'_>| mark(machine, "note", || text.to_string());
    match observation {
        Observation::LeadershipGained { group, .. } => mark(machine, "leads", || group.0.to_string()),
        Observation::LeadershipLost { group } => mark(machine, "leads_no_more", || group.0.to_string()),
        Observation::EntryApplied { group, .. }
            if MARKS.with_borrow(Option::is_some)
                && REPLICAS.with_borrow_mut(|replicas| replicas.insert((machine.to_owned(), group))) =>
        {
            mark(machine, "holds", || group.0.to_string());
        }
        Observation::ReplicaClosed { group, .. } => {
            REPLICAS.with_borrow_mut(|replicas| replicas.remove(&(machine.to_owned(), group)));
            mark(machine, "holds_no_more", || group.0.to_string());
        }
        Observation::EntryQuarantined { offset } => note(format_args!("entry {offset} quarantined")),
        Observation::SnapshotInstalled { group, .. } => {
            note(format_args!("installed a snapshot of {}", group_name(group)))
        }
        Observation::MembershipChanging { group } => {
            note(format_args!("changes the replicas of {}", group_name(group)))
        }
        Observation::NodeJoined => note(format_args!("joined the cluster")),
        Observation::NodeFailed { reason } => note(format_args!("node stopped: {reason}")),
        Observation::ConsumerStopped { partition, reason, .. } => {
            note(format_args!("aggregator of partition {partition} stopped: {reason}"));
        }
        _ => {}
    }
}

/// The collected marks.
pub fn marks() -> Vec<Mark> {
    let mut marks = MARKS.with_borrow(|marks| marks.clone().unwrap_or_default());
    let begun_ms = marks.iter().find(|mark| mark.kind == "load_begin").map_or(0, |mark| mark.at_ms);
    marks.iter_mut().for_each(|mark| mark.at_ms = mark.at_ms.saturating_sub(begun_ms));
    marks
}
