//! Tells what happened in a run, with one line for each event in the order of time: faults and their ends, a lost majority, takeovers and
//! pauses of writes.

use crate::report::Report;
use crate::schedule::wording::duration;
use crate::schedule::{Fault, Plan};
use crate::timeline::{Mark, group_name};
use cluster::GroupId;
use std::collections::{BTreeMap, BTreeSet};

/// Clients rest between requests. A gap between acknowledgements counts as a pause if it is this much longer than a rest.
const PAUSE_MS_MIN: u64 = 300;

/// A node that takes over several groups within this time gets one line for all of them.
const TOGETHER_MS: u64 = 100;

/// Returns a line for the cluster, one for each event, and the checks if they have passed.
pub fn story(plan: &Plan, report: &Report, marks: &[Mark]) -> String {
    let nodes = counted(plan.nodes, "node");
    let mut text = format!("Clients write to {nodes} with {}.\n", counted(plan.partitions.into(), "partition"));
    let mut teller = Teller::new(fixed_voters(plan), plan.load.pause_ms + PAUSE_MS_MIN);
    marks.iter().for_each(|mark| teller.follow(mark));
    for (at_ms, event) in &teller.events {
        text += &format!("{:>6.1} s  {}\n", *at_ms as f64 / 1000.0, event.sentence());
    }
    if report.held() {
        let is_poisoned = plan.steps.iter().any(|step| step.fault == Fault::PoisonEntry);
        let counted = if is_poisoned { "counts once or is quarantined" } else { "counts once" };
        text +=
            &format!("Checked: each acknowledged event {counted}, the statistics are right, and all replicas agree.\n");
    }
    text
}

/// Returns the number of nodes if each of them votes in every group throughout the run. Only then do the running nodes show a majority.
fn fixed_voters(plan: &Plan) -> Option<usize> {
    let changes_members = |fault: &Fault| {
        matches!(
            fault,
            Fault::Drain { .. } | Fault::Remove { .. } | Fault::Lose { .. } | Fault::Replace { .. } | Fault::Abandon
        )
    };
    let is_fixed = plan.backup.is_none()
        && plan.nodes_in_the_end() == plan.nodes
        && plan.fixed_replication_factor().is_some_and(|factor| u64::from(factor) >= plan.nodes)
        && !plan.steps.iter().any(|step| changes_members(&step.fault));
    is_fixed.then_some(plan.nodes as usize)
}

#[derive(Debug)]
enum Event<'a> {
    Takeover { node: &'a str, groups: BTreeSet<GroupId> },
    Other(String),
}

/// Turns the marks of a run into events.
#[derive(Default)]
struct Teller<'a> {
    voters: Option<usize>,
    pause_ms_min: u64,
    events: Vec<(u64, Event<'a>)>,
    /// Whether the clients have begun, and whether they have been told to stop.
    has_begun: bool,
    has_ended: bool,
    /// Whether each node that has ever started is running.
    running: BTreeMap<&'a str, bool>,
    last_fault_ms: Option<u64>,
    last_ack_ms: Option<u64>,
}

impl<'a> Teller<'a> {
    fn new(voters: Option<usize>, pause_ms_min: u64) -> Teller<'a> {
        Teller { voters, pause_ms_min, ..Teller::default() }
    }

    fn follow(&mut self, mark: &'a Mark) {
        let Mark { at_ms, lane: node, kind, text, .. } = mark;
        match *kind {
            "load_begin" => self.has_begun = true,
            "load_end" => {
                self.has_ended = true;
                // A pause that has not begun by now only shows that the clients have stopped.
                self.last_ack_ms.take_if(|last| *at_ms < *last + self.pause_ms_min);
            }
            "fault" => {
                self.last_fault_ms = Some(*at_ms);
                self.tell(*at_ms, text.clone());
            }
            "end" => self.tell(*at_ms, text.clone()),
            "resume" => self.tell(*at_ms, format!("{node} continues")),
            "start" => {
                let verb = if self.running.contains_key(node.as_str()) { "returns" } else { "starts" };
                self.tell(*at_ms, format!("{node} {verb}"));
                self.set_running(*at_ms, node, true);
            }
            "down" => {
                // The sentence of a fault has said what it does immediately.
                if self.last_fault_ms != Some(*at_ms) && !self.has_ended {
                    self.tell(*at_ms, format!("{node} is down"));
                }
                self.set_running(*at_ms, node, false);
            }
            "leads" if self.last_fault_ms.is_some() => {
                self.take_over(*at_ms, node, GroupId(text.parse().expect("the mark names a group")));
            }
            "ack" => self.acknowledge(*at_ms),
            _ => {}
        }
    }

    fn tell(&mut self, at_ms: u64, sentence: String) {
        if self.has_begun {
            self.events.push((at_ms, Event::Other(sentence)));
        }
    }

    fn set_running(&mut self, at_ms: u64, node: &'a str, is_running: bool) {
        let had_majority = self.has_majority();
        self.running.insert(node, is_running);
        match (had_majority, self.has_majority()) {
            _ if self.last_fault_ms.is_none() => {}
            (Some(true), Some(false)) if !self.has_ended => {
                self.tell(at_ms, "no majority of the nodes is running, so none can lead".to_owned());
            }
            (Some(false), Some(true)) => self.tell(at_ms, "a majority is running again".to_owned()),
            _ => {}
        }
    }

    fn has_majority(&self) -> Option<bool> {
        Some(2 * self.running.values().filter(|is_running| **is_running).count() > self.voters?)
    }

    fn take_over(&mut self, at_ms: u64, node: &'a str, group: GroupId) {
        match self.events.last_mut() {
            Some((since_ms, Event::Takeover { node: last, groups }))
                if *last == node && at_ms < *since_ms + TOGETHER_MS =>
            {
                groups.insert(group);
            }
            _ => self.events.push((at_ms, Event::Takeover { node, groups: [group].into() })),
        }
    }

    fn acknowledge(&mut self, at_ms: u64) {
        let pause_ms = self.last_ack_ms.take().map_or(0, |last| at_ms - last);
        if pause_ms >= self.pause_ms_min {
            self.tell(at_ms, format!("writes continue after a pause of {}", duration(pause_ms as f64)));
        }
        self.last_ack_ms = (!self.has_ended).then_some(at_ms);
    }
}

impl Event<'_> {
    fn sentence(&self) -> String {
        match self {
            Event::Takeover { node, groups } => {
                format!("{node} takes over {}", listed(&Vec::from_iter(groups.iter().copied().map(group_name))))
            }
            Event::Other(sentence) => sentence.clone(),
        }
    }
}

fn listed(names: &[String]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(marks: &[(u64, &str, &'static str, &str)]) -> Vec<String> {
        let start = ["n1", "n2", "n3"].map(|node| (0, node, "start", ""));
        let mark = |&(at_ms, lane, kind, text): &(u64, &str, &'static str, &str)| Mark {
            at_ms,
            lane: lane.to_owned(),
            kind,
            text: text.to_owned(),
            bar: None,
        };
        let marks: Vec<Mark> = start.iter().chain(&[(0, "", "load_begin", "")]).chain(marks).map(mark).collect();
        let mut teller = Teller::new(Some(3), 500);
        marks.iter().for_each(|mark| teller.follow(mark));
        teller.events.iter().map(|(at_ms, event)| format!("{at_ms} {}", event.sentence())).collect()
    }

    #[test]
    fn only_a_gap_under_load_is_a_pause() {
        let marks = [(0, "ack"), (200, "ack"), (1700, "ack"), (1800, "load_end"), (9000, "ack")];
        assert_eq!(
            told(&marks.map(|(at_ms, kind)| (at_ms, "", kind, ""))),
            ["1700 writes continue after a pause of 1.5 s"]
        );
    }

    #[test]
    fn a_takeover_is_told_when_it_happens_and_not_at_its_fault() {
        let lines = told(&[
            (2000, "", "fault", "n1 is killed"),
            (2000, "n1", "down", ""),
            (3000, "", "fault", "n2 is killed"),
            (3000, "n2", "down", ""),
            (8000, "n1", "start", ""),
            (9000, "n3", "leads", "2"),
            (9010, "n3", "leads", "1"),
        ]);
        let expected = [
            "2000 n1 is killed",
            "3000 n2 is killed",
            "3000 no majority of the nodes is running, so none can lead",
            "8000 n1 returns",
            "8000 a majority is running again",
            "9000 n3 takes over partition 0 and partition 1",
        ];
        assert_eq!(lines, expected);
    }
}
