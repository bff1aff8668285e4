//! Runs a plan in this process.

use super::arguments::Arguments;
use super::watchdog::Watchdog;
use super::{node, procedures};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::Format;
use hourmark_console::output::screen::Screen;
use hourmark_console::process::tell;
use simulation::schedule::{Plan, file};
use simulation::{Recording, Report};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::rc::Rc;

/// Runs a plan and prints its outcome.
pub fn run(arguments: &Arguments, plan: &Plan) -> Outcome {
    if let Some(path) = &arguments.save {
        write(path, &file::write(plan))?;
    }
    let sink = arguments.trace.as_deref().map(create).transpose()?;
    // Scripts read a single line.
    let tells_story = arguments.output.format() == Format::Table && Screen::of_stdout().is_seen;
    let watching =
        Recording { is_verbose: arguments.verbose, keeps_timeline: tells_story || arguments.html.is_some(), sink };
    // A verbose run may wait for a pager that reads its output.
    let watchdog = (!arguments.verbose).then(Watchdog::start).transpose()?;
    let start: simulation::StartNode = Rc::new(node::start);
    let (report, marks) = simulation::run(plan, &start, procedures::runner(), watching);
    drop(watchdog);
    if let Some(path) = &arguments.html {
        write(path, &simulation::page(plan, &report, &marks))?;
    }
    if arguments.output.format() == Format::Json {
        let line = serde_json::to_string(&report).expect("reports hold nothing that JSON cannot");
        output::print(&(line + "\n"))?;
        return outcome(arguments, plan, &report);
    }
    if tells_story {
        output::print(&simulation::story(plan, &report, &marks))?;
    }
    output::print(&line(&report))?;
    if !report.held() && !arguments.verbose {
        tell(report.last_lines.join("\n"));
    }
    outcome(arguments, plan, &report)
}

/// Fails with the command that repeats the run, if an invariant was violated.
fn outcome(arguments: &Arguments, plan: &Plan, report: &Report) -> Outcome {
    if report.held() {
        return Ok(());
    }
    let message = format!("{}\nTo reproduce: {}", violation(report), arguments.command_again(plan));
    Err(Failure::new(Exit::Failed, message))
}

/// Describes a run in one line.
pub fn line(report: &Report) -> String {
    let Report { scenario, seed, trace, records, simulated_s, acked_events, retried, faults, .. } = report;
    let outcome = match &report.violated {
        None => "passed".to_owned(),
        Some(invariant) => format!("FAILED {invariant}"),
    };
    format!(
        "{scenario} seed {seed}: {outcome}; {faults} faults, {simulated_s:.1} s simulated, {acked_events} events \
         acknowledged, {retried} retries, trace {trace} ({records} records)\n"
    )
}

/// Describes the violation.
pub fn violation(report: &Report) -> String {
    let invariant = report.violated.as_deref().unwrap_or("nothing");
    format!("{} seed {}: invariant {invariant} is violated: {}", report.scenario, report.seed, report.detail)
}

/// Writes a file that the user asked for.
pub fn write(path: &Path, text: &str) -> Outcome {
    std::fs::write(path, text).map_err(|error| Failure::io(format!("writing {}", path.display()), &error))
}

fn create(path: &Path) -> Result<Box<dyn Write>, Failure> {
    let file =
        std::fs::File::create(path).map_err(|error| Failure::io(format!("creating {}", path.display()), &error))?;
    Ok(Box::new(BufWriter::new(file)))
}
