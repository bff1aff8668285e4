//! Tells what happened in a run: each fault, who took over, how long writes paused, and what was checked.

use crate::report::Report;
use crate::schedule::wording::duration;
use crate::schedule::{Fault, Plan};
use crate::timeline::{Mark, group_name};
use cluster::GroupId;
use std::collections::BTreeMap;
use std::ops::Range;

/// Clients rest between requests. A gap between acknowledgements counts as a pause if it is this much longer than a rest.
const PAUSE_MS_MIN: u64 = 300;

/// Returns a line for the cluster, a line or two for each fault, and the checks if they have passed.
pub fn story(plan: &Plan, report: &Report, marks: &[Mark]) -> String {
    let nodes = counted(plan.nodes, "node");
    let mut text = format!("Clients write to {nodes} with {}.\n", counted(plan.partitions.into(), "partition"));
    let mut writes = effects_on_writes(marks, plan.load.pause_ms).into_iter();
    let mut leaders = BTreeMap::new();
    for chapter in marks.chunk_by(|_, next| next.kind != "fault") {
        let mut effects = takeovers(chapter, &mut leaders);
        let fault = &chapter[0];
        if fault.kind != "fault" {
            continue;
        }
        effects.extend(writes.next());
        text += &format!("{:>6.1} s  {}\n", fault.at_ms as f64 / 1000.0, fault.text);
        text += &format!("{:12}{}\n", "", effects.join("; "));
    }
    if report.held() {
        let is_poisoned = plan.steps.iter().any(|step| step.fault == Fault::PoisonEntry);
        let counted = if is_poisoned { "counts once or is quarantined" } else { "counts once" };
        text +=
            &format!("Checked: each acknowledged event {counted}, the statistics are right, and all replicas agree.\n");
    }
    text
}

/// Says for each fault what became of the writes. A pause can span several faults, and is told at the one that began it.
fn effects_on_writes(marks: &[Mark], rest_ms: u64) -> Vec<String> {
    let ms_min = rest_ms + PAUSE_MS_MIN;
    let pauses = pauses(marks, ms_min);
    let starts: Vec<u64> = marks.iter().filter(|mark| mark.kind == "fault").map(|mark| mark.at_ms).collect();
    let describe = |(&start, &next): (&u64, &u64)| {
        // The last acknowledgement can precede the fault by a rest.
        let begun = pauses.iter().filter(|pause| (start..next).contains(&(pause.start + rest_ms)));
        match begun.map(|pause| pause.end - pause.start).max() {
            Some(ms) => format!("writes pause for {}", duration(ms as f64)),
            None if pauses.iter().any(|pause| pause.contains(&start)) => "writes are paused".to_owned(),
            None if marks.iter().any(|mark| mark.kind == "ack" && mark.at_ms >= start) => {
                format!("writes continue within {}", duration(ms_min as f64))
            }
            None => "no later write is recorded".to_owned(),
        }
    };
    starts.iter().zip(starts.iter().skip(1).chain([&u64::MAX])).map(describe).collect()
}

/// Returns the long gaps between acknowledgements.
fn pauses(marks: &[Mark], ms_min: u64) -> Vec<Range<u64>> {
    // The clients stop when the last fault ends, so later gaps say nothing about the cluster.
    let load_end_ms = marks.iter().find(|mark| mark.kind == "load_end").map_or(u64::MAX, |mark| mark.at_ms);
    let acks: Vec<u64> = marks.iter().filter(|mark| mark.kind == "ack").map(|mark| mark.at_ms).collect();
    let long = acks.windows(2).filter(|pair| pair[1].min(load_end_ms) >= pair[0] + ms_min);
    long.map(|pair| pair[0]..pair[1]).collect()
}

/// Describes the first change of each group's leader, and updates `leaders`. Later changes mostly restore the balance.
fn takeovers<'a>(marks: &'a [Mark], leaders: &mut BTreeMap<GroupId, &'a str>) -> Vec<String> {
    let mut successors = BTreeMap::new();
    for mark in marks.iter().filter(|mark| mark.kind == "leads") {
        let group = GroupId(mark.text.parse().expect("the mark names a group"));
        if leaders.insert(group, &mark.lane).is_some_and(|earlier| earlier != mark.lane) {
            successors.entry(group).or_insert(&mark.lane);
        }
    }
    let mut taken: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, node) in successors {
        taken.entry(node).or_default().push(group_name(group));
    }
    taken.iter().map(|(node, groups)| format!("{node} takes over {}", listed(groups))).collect()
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

    fn mark(at_ms: u64, lane: &str, kind: &'static str) -> Mark {
        Mark { at_ms, lane: lane.to_owned(), kind, text: "1".to_owned(), bar: None }
    }

    #[test]
    fn only_a_gap_under_load_is_a_pause() {
        let marks = [(0, "ack"), (200, "ack"), (1700, "ack"), (1800, "load_end"), (9000, "ack")];
        assert_eq!(pauses(&marks.map(|(at_ms, kind)| mark(at_ms, "", kind)), 500), [Range { start: 200, end: 1700 }]);
    }

    #[test]
    fn a_pause_is_told_at_the_fault_that_began_it() {
        let marks = [(500, "fault"), (505, "ack"), (1000, "fault"), (7505, "ack"), (7600, "fault"), (7700, "ack")];
        let told = effects_on_writes(&marks.map(|(at_ms, kind)| mark(at_ms, "", kind)), 200);
        assert_eq!(told, ["writes pause for 7.0 s", "writes are paused", "writes continue within 500 ms"]);
    }

    #[test]
    fn the_first_other_leader_takes_over() {
        let marks = ["n1", "n1", "n3", "n1"].map(|node| mark(0, node, "leads"));
        assert_eq!(takeovers(&marks, &mut BTreeMap::new()), ["n3 takes over partition 0"]);
    }
}
