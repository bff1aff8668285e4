//! Plans as files that people can read and edit: JSON lines, the plan first, then one fault a line.
//!
//! Each fault can be changed, moved or deleted by itself. Empty lines and lines that begin with `#` are skipped.

use super::{Plan, Step};
use serde_json::Value;

/// By default, the load outlasts the faults by this long, so that the run shows the recovery.
const RECOVERY_MS: u64 = 5000;

/// Writes a plan.
pub fn write(plan: &Plan) -> String {
    let mut text = json(plan);
    for step in &plan.steps {
        text += "\n";
        text += &json(step);
    }
    text + "\n"
}

/// In a short plan, clients soon leave a node that is down, so that a pause shows the cluster's recovery and not their patience.
const CONNECT_TIMEOUT_MS: u64 = 100;

/// Reads a plan; the error names the line.
pub fn read(text: &str) -> Result<Plan, String> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).enumerate();
    let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).peekable();
    let &(number, first) = lines.peek().ok_or("the file is empty")?;
    let fields: Value = serde_json::from_str(first).map_err(|error| flaw(number, &error))?;
    // A plan may consist of faults alone.
    let header = lines.next_if(|_| fields.get("fault").is_none()).map_or("{}", |(_, line)| line);
    let mut plan: Plan = serde_json::from_str(header).map_err(|error| flaw(number, &error))?;
    for (number, line) in lines {
        let step: Step = serde_json::from_str(line).map_err(|error| flaw(number, &error))?;
        plan.steps.push(step);
    }
    if fields.get("load_ms").is_none() {
        let ends = plan.steps.iter().map(|step| step.at_ms.saturating_add(step.fault.lasts_ms()));
        plan.load_ms = ends.max().unwrap_or(0).saturating_add(RECOVERY_MS);
    }
    // A saved plan has both objects, and must repeat its run. A slower network could also exceed the timeout.
    if fields.get("load").is_none() && fields.get("world").is_none() {
        plan.load.connect_timeout_ms = Some(CONNECT_TIMEOUT_MS);
    }
    plan.validate()?;
    Ok(plan.sorted())
}

/// Describes an error with the number of its line.
fn flaw(number: usize, error: &serde_json::Error) -> String {
    let text = error.to_string();
    let what = text.rfind(" at line ").map_or(&*text, |end| &text[..end]);
    let advice = if error.is_data() { "" } else { "; each line must be one complete JSON object" };
    format!("line {}: {what}{advice}", number + 1)
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("plans hold nothing that JSON cannot")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{Fault, Who, swarm};

    #[test]
    fn what_was_written_is_read() {
        for seed in 0..300 {
            let plan = swarm::plan(seed);
            assert_eq!(read(&write(&plan)), Ok(plan));
        }
    }

    #[test]
    fn a_fault_is_a_line_that_people_can_read() {
        let plan = Plan::new("mine", 7, 1000).at(5, Fault::Pause { who: Who::Leader { leader_of: 1 }, ms: 900 });
        let text = write(&plan);
        assert_eq!(text.lines().nth(1), Some(r#"{"at_ms":5,"fault":"pause","who":{"leader_of":1},"ms":900}"#));
    }

    #[test]
    fn the_header_and_each_of_its_fields_are_optional() {
        let mut expected = Plan::new("custom", 1, 8000).at(1000, Fault::Kill { who: Who::Node(1), down_ms: 2000 });
        expected.load.connect_timeout_ms = Some(CONNECT_TIMEOUT_MS);
        for header in ["", "\u{feff}{\"nodes\":3}", r#"{"load":{"connect_timeout_ms":100},"world":{}}"#] {
            let text = [header, r#"{"at_ms":1000,"fault":"kill","who":1,"down_ms":2000}"#].join("\r\n");
            assert_eq!(read(&text), Ok(expected.clone()));
        }
    }

    #[test]
    fn a_plan_that_makes_no_sense_is_refused() {
        let plan = |change: fn(&mut Plan)| {
            let mut plan = Plan::new("mine", 7, 1000).at(5, Fault::Pause { who: Who::Node(1), ms: 900 });
            change(&mut plan);
            read(&write(&plan)).err()
        };
        assert_eq!(plan(|_| {}), None);
        for change in [
            (|plan| plan.world.skew_ms = u64::MAX) as fn(&mut Plan),
            |plan| plan.world.loss_permille = 1001,
            |plan| plan.world.disk_ms = (2, 1),
            |plan| plan.world.checkpoint_ms = Some(0),
            |plan| plan.load.late_ms = u64::MAX,
            |plan| plan.load.producers = u64::MAX,
            |plan| plan.load.exporters = 4,
            |plan| plan.load.kafka_producers = 4,
            |plan| plan.load_ms = 0,
            |plan| plan.load_ms = 4,
            |plan| plan.steps[0].fault = Fault::Pause { who: Who::Node(4), ms: 1 },
            |plan| plan.steps[0].fault = Fault::Pause { who: Who::Leader { leader_of: 2 }, ms: 1 },
            |plan| plan.steps[0].fault = Fault::Pause { who: Who::Node(1), ms: u64::MAX },
            |plan| plan.steps[0].fault = Fault::ClockJump { who: Who::Node(1), by_ms: i64::MIN, ms: 1 },
            |plan| plan.steps[0].fault = Fault::Loss { permille: 5000, ms: 1 },
            |plan| plan.steps[0].fault = Fault::Halves { nodes: 0, ms: 1 },
        ] {
            assert!(plan(change).is_some());
        }
    }

    #[test]
    fn a_wrong_line_is_named() {
        let text = write(&Plan::new("mine", 7, 1000)) + "# a comment\n{\"at_ms\":1,\"fault\":\"pauze\"}\n";
        assert!(read(&text).unwrap_err().starts_with("line 3: unknown variant `pauze`"));
        assert_eq!(read("\n"), Err("the file is empty".to_owned()));
    }
}
