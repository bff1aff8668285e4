//! The flags of `hourmark simulate`.

use super::seeds::Seeds;
use hourmark_console::output::Output;
use hourmark_console::process::quoted;
use simulation::scenarios::{self, SCENARIOS};
use simulation::schedule::Plan;
use std::path::PathBuf;

/// Test simulated clusters under faults
///
/// Runs Hourmark nodes and clients with a simulated network, disks and clocks, and injects faults. Every response and every
/// step of the replicated log is checked against Hourmark's guarantees. The same seed gives the same run, byte for byte,
/// unless the command prints a note that this build cannot repeat runs.
///
/// If an invariant is violated, the exit code is 1 and the output includes the command that reproduces the run.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Run one seed
  hourmark simulate --seed 7

  # Run 200 seeds, two at a time
  hourmark simulate --runs 200 --jobs 2

  # List the scenarios, then run one of them with 20 seeds
  hourmark simulate --list
  hourmark simulate --scenario pause-leader --seed 1..20

  # Draw a timeline of a run
  hourmark simulate --seed 7 --html run.html

  # Save the plan of a run so that you can edit it, then run the plan
  hourmark simulate --seed 7 --save plan.jsonl
  hourmark simulate --schedule plan.jsonl --verbose

  # Write a plan, and run it with 20 seeds
  echo '{\"at_ms\": 2000, \"fault\": \"kill\", \"who\": 1, \"down_ms\": 4000}' > plan.jsonl
  hourmark simulate --schedule plan.jsonl --runs 20

  # Reduce a failing run to the faults that cause the failure
  hourmark simulate --seed 7 --shrink")]
pub struct Arguments {
    /// Seed of the run, or an inclusive range of seeds such as `1..20` [default: 1, or the seed in --schedule]
    #[arg(long, value_name = "N|A..B")]
    pub(super) seed: Option<Seeds>,
    /// Scenario to run (see --list), or `all` for every scenario
    #[arg(long, value_name = "NAME", default_value = SCENARIOS[0].name, value_parser = scenario, conflicts_with = "schedule")]
    pub(super) scenario: String,
    /// Run the plan in this file: a line of JSON for the cluster, and one for each fault (see --list)
    #[arg(long, value_name = "FILE")]
    pub(super) schedule: Option<PathBuf>,
    /// Number of consecutive seeds to run, starting at --seed
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) runs: u64,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(super) jobs: Option<u64>,
    /// Number of nodes [default: set by the scenario]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=7))]
    pub(super) nodes: Option<u64>,
    /// List the scenarios and faults. With --verbose, and in JSON and CSV, also the invariants and situations
    #[arg(long)]
    pub(super) list: bool,
    /// Remove the faults that a failure does not depend on, and write the reduced plan to a file
    #[arg(long, conflicts_with_all = ["html", "trace", "check_determinism"])]
    pub(super) shrink: bool,
    /// Run each seed twice and compare the traces
    #[arg(long, conflicts_with_all = ["html", "trace", "save"])]
    pub(super) check_determinism: bool,
    /// Write the plan of the run, with all faults, to a file
    #[arg(long, value_name = "FILE")]
    pub(super) save: Option<PathBuf>,
    /// Write a timeline of the run to an HTML file
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    /// Write the full trace of the run to a file
    #[arg(long, value_name = "FILE")]
    pub(super) trace: Option<PathBuf>,
    /// Print every step to stderr
    #[arg(short, long)]
    pub(super) verbose: bool,
    #[command(flatten)]
    pub(super) output: Output,
}

impl Arguments {
    /// The command that repeats a run.
    pub fn command_again(&self, plan: &Plan) -> String {
        let nodes = self.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
        // Two runs at the same time would mix their lines.
        let how = if self.check_determinism { "--check-determinism" } else { "--verbose" };
        let program = match std::env::var("HOURMARK_PLANT") {
            Ok(bug) => format!("HOURMARK_PLANT={bug} cargo run --features planted-bugs --"),
            Err(_) => "hourmark".to_owned(),
        };
        let source = match &self.schedule {
            Some(path) => format!("--schedule {}", quoted(&path.display().to_string())),
            None => format!("--scenario {}", plan.scenario),
        };
        format!("{program} simulate {source} --seed {}{nodes} {how}", plan.seed)
    }
}

fn scenario(name: &str) -> Result<String, String> {
    if name == "all" || scenarios::find(name).is_some() {
        return Ok(name.to_owned());
    }
    // A network partition is called a split here, because a partition is a share of the log.
    let word = if name.contains("partition") { "split" } else { name };
    let similar: Vec<_> = SCENARIOS.iter().map(|scenario| scenario.name).filter(|known| known.contains(word)).collect();
    let advice = if similar.is_empty() { String::new() } else { format!("try {}, or ", similar.join(", ")) };
    Err(format!("unknown scenario; {advice}run `hourmark simulate --list` for all of them"))
}
