//! `--shrink`: removes faults from a failing plan as long as it fails in the same way.

use super::arguments::Arguments;
use super::child_process::{self, Workspace};
use super::in_process;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::{quoted, tell};
use simulation::Report;
use simulation::schedule::{Plan, file};
use std::path::PathBuf;

/// Shrinks a failing plan and writes the result to `--save`, or to a file named after the run.
pub async fn run(arguments: &Arguments, plan: &Plan) -> Outcome {
    let workspace = Workspace::new()?;
    let first = child_process::run(&workspace, "first", plan, None, arguments).await?;
    let Some(kind) = kind(&first) else {
        return output::print(&format!("{}nothing to shrink: the run passed\n", in_process::line(&first)));
    };
    tell(in_process::violation(&first));
    let mut shrinking = simulation::Shrinking::new(plan);
    while let Some(candidate) = shrinking.candidate() {
        let report = child_process::run(&workspace, "next", &candidate, None, arguments).await?;
        let still_fails = self::kind(&report).as_ref() == Some(&kind);
        tell(format_args!(
            "{} faults, {} ms of load: {}",
            candidate.steps.len(),
            candidate.load_ms,
            if still_fails { "still fails" } else { "does not reproduce the failure" }
        ));
        shrinking.learn(candidate, still_fails);
    }
    let smallest = shrinking.smallest();
    let path =
        arguments.save.clone().unwrap_or_else(|| PathBuf::from(format!("{}-{}.jsonl", plan.scenario, plan.seed)));
    in_process::write(&path, &file::write(smallest))?;
    output::print(&format!(
        "{} of {} faults remain:\n{}",
        smallest.steps.len(),
        plan.steps.len(),
        file::write(smallest)
    ))?;
    let again = format!("hourmark simulate --schedule {} --verbose", quoted(&path.display().to_string()));
    Err(Failure::new(
        Exit::Failed,
        format!("invariant {} is violated\nTo reproduce: {again}", first.violated.unwrap_or_default()),
    ))
}

/// How much of a violation's description must be equal to count as the same failure.
const KIND_CHARS: usize = 40;

/// Identifies a failure: the invariant, and the start of its description without numbers.
fn kind(report: &Report) -> Option<(String, String)> {
    let words = report.detail.chars().filter(|letter| !letter.is_ascii_digit());
    Some((report.violated.clone()?, words.take(KIND_CHARS).collect()))
}
