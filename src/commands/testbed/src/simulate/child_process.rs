//! Runs a plan in a process of its own.

use super::arguments::Arguments;
use hourmark_console::failure::Failure;
use simulation::Report;
use simulation::schedule::{Plan, file};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::process::Command;

/// A directory for the files of a campaign, removed at the end.
pub struct Workspace(PathBuf);

impl Workspace {
    /// Creates the directory.
    pub fn new() -> Result<Workspace, Failure> {
        let path = std::env::temp_dir().join(format!("hourmark-simulate-{}", std::process::id()));
        std::fs::create_dir_all(&path).map_err(|error| Failure::io(format!("creating {}", path.display()), &error))?;
        Ok(Workspace(path))
    }

    /// The path of a file in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        // If this fails, the files are left among the other temporary ones.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs a plan and returns its report. `name` must be unique among the runs at this time; `trace`: where to write the trace.
pub async fn run(
    workspace: &Workspace,
    name: &str,
    plan: &Plan,
    trace: Option<&Path>,
    arguments: &Arguments,
) -> Result<Report, Failure> {
    let failed = |error| Failure::io(format!("running scenario {} with seed {}", plan.scenario, plan.seed), &error);
    let schedule = workspace.file(&format!("{name}.jsonl"));
    super::in_process::write(&schedule, &file::write(plan))?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.args(["simulate", "--output", "json", "--schedule"]).arg(&schedule);
    if let Some(trace) = trace {
        command.arg("--trace").arg(trace);
    }
    // With --verbose, the run prints its steps to this process's stderr.
    if arguments.verbose {
        command.arg("--verbose").stderr(Stdio::inherit());
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    let ran = command.output().await.map_err(failed)?;
    let report = serde_json::from_slice(&ran.stdout).unwrap_or_else(|_| {
        lost(plan, &format!("the process ended without a report ({}): {}", ran.status, tail(&ran.stderr)))
    });
    // If this fails, the file is removed with its directory.
    let _ = std::fs::remove_file(&schedule);
    Ok(report)
}

/// The last lines of a run's stderr.
fn tail(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(5)..].join("; ")
}

/// A report for a run that did not write one itself.
fn lost(plan: &Plan, detail: &str) -> Report {
    Report {
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        violated: Some("run-ends".to_owned()),
        detail: detail.to_owned(),
        trace: String::new(),
        records: 0,
        simulated_s: 0.0,
        acked_events: 0,
        retried: 0,
        waits_ms: Vec::new(),
        faults: plan.steps.len() as u64,
        situations: Default::default(),
        exceptions: Vec::new(),
        last_lines: Vec::new(),
    }
}
