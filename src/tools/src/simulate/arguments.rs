//! The flags of `hourmark simulate`.

use super::seeds::Seeds;
use hourmark_cli::output::Output;
use hourmark_cli::process::quoted;
use simulation::scenarios::{self, SCENARIOS};
use simulation::schedule::Plan;
use std::path::PathBuf;

/// Run clusters in a simulated world
///
/// Runs this program's own nodes with clients on a simulated network, disks and clocks, causes faults, and ends them. All
/// answers to clients and all steps of the log are checked against the product's guarantees. The seed decides everything:
/// the same seed gives the same run, byte for byte. Exit code 1: a guarantee was broken; the command that repeats the run is
/// printed.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark simulate --seed 7                                  one run
  hourmark simulate --runs 200 --jobs 2                       many, each with faults of its own
  hourmark simulate --list                                    what scenarios there are
  hourmark simulate --scenario pause-leader --seed 1..20
  hourmark simulate --seed 7 --html run.html                  the run as a picture
  hourmark simulate --seed 7 --save faults.jsonl              its faults as a file, to be edited
  hourmark simulate --schedule faults.jsonl --verbose         and run again
  hourmark simulate --seed 7 --shrink                         as few faults as still fail")]
pub struct Arguments {
    /// The seed of a run; `A..B` runs all seeds from A to B
    #[arg(long, value_name = "N|A..B", default_value = "1")]
    pub(super) seed: Seeds,
    /// Which kind of run, see --list; `all` runs each of them
    #[arg(long, value_name = "NAME", default_value = SCENARIOS[0].name, value_parser = scenario, conflicts_with = "schedule")]
    pub(super) scenario: String,
    /// Run the plan of a file instead; --save writes one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "runs"])]
    pub(super) schedule: Option<PathBuf>,
    /// Number of seeds to run, from --seed on
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) runs: u64,
    /// Number of runs at the same time [default: one for each core]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(super) jobs: Option<u64>,
    /// Number of nodes [default: that of the scenario]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=7))]
    pub(super) nodes: Option<u64>,
    /// List all scenarios, invariants and situations
    #[arg(long)]
    pub(super) list: bool,
    /// Remove faults as long as the run still fails, and write the rest to a file
    #[arg(long, conflicts_with_all = ["html", "trace", "check_determinism"])]
    pub(super) shrink: bool,
    /// Run each seed twice and compare the traces
    #[arg(long, conflicts_with_all = ["html", "trace", "save"])]
    pub(super) check_determinism: bool,
    /// Write the plan of the run, with all faults, to a file
    #[arg(long, value_name = "FILE")]
    pub(super) save: Option<PathBuf>,
    /// Write a timeline of the run, as an HTML page
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    /// Write the whole trace of the run to a file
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
        match &self.schedule {
            Some(path) => format!("{program} simulate --schedule {}{nodes} {how}", quoted(&path.display().to_string())),
            None => format!("{program} simulate --scenario {} --seed {}{nodes} {how}", plan.scenario, plan.seed),
        }
    }
}

fn scenario(name: &str) -> Result<String, String> {
    if name == "all" || scenarios::find(name).is_some() {
        return Ok(name.to_owned());
    }
    let known: Vec<_> = SCENARIOS.iter().map(|scenario| scenario.name).collect();
    Err(format!("there are: all, {}", known.join(", ")))
}
