//! Runs many plans in parallel and sums up what they reached.

use super::arguments::Arguments;
use super::child_process::{self, Workspace};
use super::{determinism, in_process};
use futures::StreamExt as _;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::Format;
use hourmark_console::output::screen::Screen;
use hourmark_console::process::{cores, tell};
use indicatif::{ProgressBar, ProgressStyle};
use simulation::Report;
use simulation::coverage::SITUATIONS;
use simulation::exceptions::EXCEPTIONS;
use simulation::scenarios::SCENARIOS;
use simulation::schedule::Plan;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use tokio::sync::Semaphore;

/// Campaigns with fewer swarm runs may miss required situations: the rarest ones occur once in 70 runs.
const REACHES_ALL_FROM: usize = 500;

/// Totals of all runs so far.
#[derive(Default)]
struct Sum {
    runs: usize,
    broken: Vec<(Report, String)>,
    simulated_s: f64,
    acked_events: u64,
    faults: u64,
    /// How many runs reached each situation.
    reached: BTreeMap<String, u64>,
    /// In how many runs each exception applied.
    excepted: BTreeMap<String, u64>,
}

/// Runs all plans. Fails if an invariant was violated, or if a large campaign never reached a required situation.
pub async fn run(arguments: &Arguments, plans: Vec<Plan>) -> Outcome {
    let workspace = Workspace::new()?;
    // Only swarm plans mix all kinds of faults.
    let is_swarm = |plan: &&Plan| plan.scenario == SCENARIOS[0].name;
    let is_campaign = arguments.schedule.is_none() && plans.iter().filter(is_swarm).count() >= REACHES_ALL_FROM;
    let bar = bar(plans.len());
    let jobs = arguments.jobs.map_or_else(cores, |jobs| usize::try_from(jobs).unwrap_or(1));
    // Limits the parallel runs. Reports are printed in the order of the plans, but a long run does not delay the start of
    // others.
    let turns = Semaphore::new(jobs);
    let runs = plans.iter().enumerate().map(|(number, plan)| {
        let (workspace, turns, name) = (&workspace, &turns, number.to_string());
        async move {
            let _turn = turns.acquire().await.expect("it is never closed");
            let report = match arguments.check_determinism {
                true => determinism::run(workspace, &name, plan, arguments).await,
                false => child_process::run(workspace, &name, plan, None, arguments).await,
            };
            report.map(|report| (report, arguments.command_again(plan)))
        }
    });
    let mut running = futures::stream::iter(runs).buffered(plans.len().max(1));
    let mut sum = Sum::default();
    while let Some(ran) = running.next().await {
        let (report, again) = ran?;
        bar.suspend(|| show(arguments, &report, &again))?;
        sum.add(report, again);
        bar.inc(1);
        bar.set_message(format!("{} failed, {} simulated", sum.broken.len(), sum.simulated()));
    }
    bar.finish_and_clear();
    sum.finish(arguments, is_campaign)
}

fn show(arguments: &Arguments, report: &Report, again: &str) -> Outcome {
    if arguments.output.format() == Format::Json {
        let line = serde_json::to_string(report).expect("reports hold nothing that JSON cannot");
        return output::print(&(line + "\n"));
    }
    output::print(&in_process::line(report))?;
    if !report.held() {
        tell(format_args!(
            "{}\n{}\n  To reproduce: {again}",
            report.last_lines.join("\n"),
            in_process::violation(report)
        ));
    }
    Ok(())
}

impl Sum {
    fn add(&mut self, report: Report, again: String) {
        self.runs += 1;
        self.simulated_s += report.simulated_s;
        self.acked_events += report.acked_events;
        self.faults += report.faults;
        for name in report.situations.keys() {
            *self.reached.entry(name.clone()).or_default() += 1;
        }
        for name in &report.exceptions {
            *self.excepted.entry(name.clone()).or_default() += 1;
        }
        if !report.held() {
            self.broken.push((report, again));
        }
    }

    fn finish(self, arguments: &Arguments, is_campaign: bool) -> Outcome {
        match arguments.output.format() {
            // Stdout has one report a line and nothing else.
            Format::Json => tell(self.text().trim_end()),
            // The list of situations would push the results of a few runs off the screen.
            Format::Table if Screen::of_stdout().is_seen && !is_campaign => output::print(&self.totals())?,
            _ => output::print(&self.text())?,
        }
        if !self.broken.is_empty() {
            let list: Vec<_> =
                self.broken.iter().map(|(report, again)| format!("  {}: {again}", violated(report))).collect();
            let message = format!("{} of {} runs failed:\n{}", self.broken.len(), self.runs, list.join("\n"));
            return Err(Failure::new(Exit::Failed, message));
        }
        let missing = self.missing();
        if is_campaign && !missing.is_empty() {
            let message = format!("no run reached these required situations: {}", missing.join(", "));
            return Err(Failure::new(Exit::Failed, message));
        }
        Ok(())
    }

    /// The simulated time of all runs.
    fn simulated(&self) -> String {
        let minutes = self.simulated_s / 60.0;
        if minutes < 100.0 { format!("{minutes:.1} min") } else { format!("{:.1} h", minutes / 60.0) }
    }

    fn missing(&self) -> Vec<&'static str> {
        let required = SITUATIONS.iter().filter(|situation| situation.is_required);
        required.map(|situation| situation.name).filter(|name| !self.reached.contains_key(*name)).collect()
    }

    fn text(&self) -> String {
        let reached = SITUATIONS.iter().map(|situation| {
            let runs = self.reached.get(situation.name).copied().unwrap_or(0);
            format!("  {runs:>6} runs  {}: {}\n", situation.name, situation.about)
        });
        let excepted = EXCEPTIONS.iter().map(|exception| {
            let runs = self.excepted.get(exception.name).copied().unwrap_or(0);
            format!("  {runs:>6} runs  {}: {}\n", exception.name, exception.description())
        });
        let (reached, excepted) = (String::from_iter(reached), String::from_iter(excepted));
        format!("{}Situations reached:\n{reached}Exceptions made:\n{excepted}", self.totals())
    }

    fn totals(&self) -> String {
        format!(
            "{} runs, {} failed; {} simulated, {} events acknowledged, {} faults\n",
            self.runs,
            self.broken.len(),
            self.simulated(),
            self.acked_events,
            self.faults,
        )
    }
}

fn violated(report: &Report) -> &str {
    report.violated.as_deref().unwrap_or("nothing")
}

fn bar(runs: usize) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} runs, {eta} left, {msg}");
    ProgressBar::new(runs as u64).with_style(style.expect("the template is right"))
}
