//! `hourmark simulate`: runs clusters in a simulated world.
//!
//! A run needs a process of its own to give the trace of its seed (tokio numbers its tasks per process). So for several runs
//! this command starts itself several times.

mod arguments;
mod campaign;
mod child_process;
mod determinism;
mod in_process;
mod node;
mod procedures;
mod seeds;
mod shrink;
mod watchdog;

pub use arguments::Arguments;

use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Table};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use seeds::Seeds;
use simulation::exceptions::EXCEPTIONS;
use simulation::scenarios::SCENARIOS;
use simulation::schedule::wording::FAULTS;
use simulation::schedule::{Plan, file};

/// Limit for the runs of a campaign, whose plans are all in memory.
const RUNS_MAX: usize = 100_000;

/// Runs what the arguments ask for.
pub fn run(arguments: &Arguments) -> Outcome {
    if arguments.list {
        return list(arguments);
    }
    if !cfg!(feature = "planted-bugs") && std::env::var_os("HOURMARK_PLANT").is_some() {
        let what = "HOURMARK_PLANT is set, but this build has no planted bugs; in a clone of the repository, run \
                    `cargo run --features planted-bugs -- simulate` with the same flags";
        return Err(Failure::new(Exit::Usage, what));
    }
    if arguments.runs > 1 && arguments.seed.is_some_and(Seeds::is_range) {
        return Err(Failure::new(
            Exit::Usage,
            "--runs cannot be combined with a range of seeds; remove --runs or pass a single seed",
        ));
    }
    if !simulation::IS_DETERMINISTIC {
        check_without_determinism(arguments)?;
    }
    let plans = plans(arguments)?;
    let single = match &plans[..] {
        [single] => Some(single),
        _ => None,
    };
    if single.is_none() && (arguments.html.is_some() || arguments.save.is_some() || arguments.trace.is_some()) {
        return Err(Failure::new(
            Exit::Usage,
            "--html, --save and --trace require a single run; pass one scenario and one seed",
        ));
    }
    match single {
        Some(plan) if arguments.shrink => block_on(shrink::run(arguments, plan)),
        Some(plan) if !arguments.check_determinism => in_process::run(arguments, plan),
        _ if arguments.shrink => {
            Err(Failure::new(Exit::Usage, "--shrink requires a single run; pass one scenario and one seed"))
        }
        _ => block_on(campaign::run(arguments, plans)),
    }
}

/// Rejects the flags that compare several runs of a plan. Otherwise, says what this build cannot do.
fn check_without_determinism(arguments: &Arguments) -> Outcome {
    let remedy = "use a release binary, or build with RUSTFLAGS=\"--cfg tokio_unstable\"";
    if arguments.shrink || arguments.check_determinism {
        let message =
            format!("--shrink and --check-determinism need a build in which a seed repeats exactly; {remedy}");
        return Err(Failure::new(Exit::Usage, message));
    }
    tell(format_args!(
        "note: this build checks every invariant, but a seed may not repeat exactly; for that, {remedy}"
    ));
    Ok(())
}

/// Makes the plans to run.
fn plans(arguments: &Arguments) -> Result<Vec<Plan>, Failure> {
    let mut plans = Vec::new();
    let seeds = |default| arguments.seed.unwrap_or(Seeds::one(default)).all(arguments.runs);
    if let Some(path) = &arguments.schedule {
        let text = std::fs::read_to_string(path)
            .map_err(|error| Failure::io(format!("reading --schedule {}", path.display()), &error))?;
        let plan = file::read(&text);
        let plan =
            plan.map_err(|error| Failure::new(Exit::Usage, format!("--schedule {}: {error}", path.display())))?;
        plans.extend(seeds(plan.seed).map(|seed| Plan { seed, ..plan.clone() }).take(RUNS_MAX + 1));
    } else {
        let chosen =
            SCENARIOS.iter().filter(|scenario| arguments.scenario == "all" || arguments.scenario == scenario.name);
        plans.extend(chosen.flat_map(|scenario| seeds(1).map(scenario.plan)).take(RUNS_MAX + 1));
    }
    if plans.len() > RUNS_MAX {
        return Err(Failure::new(Exit::Usage, format!("a campaign is limited to {RUNS_MAX} runs; pass fewer seeds")));
    }
    for plan in &mut plans {
        plan.nodes = arguments.nodes.unwrap_or(plan.nodes);
        plan.validate().map_err(|error| Failure::new(Exit::Usage, error))?;
    }
    Ok(plans)
}

fn list(arguments: &Arguments) -> Outcome {
    let format = arguments.output.format();
    let mut table = Table::new(["kind", "name", "about"]);
    let mut row =
        |kind: &str, name: &str, about: &str| table.rows.push([kind, name, about].map(str::to_owned).to_vec());
    SCENARIOS.iter().for_each(|scenario| row("scenario", scenario.name, scenario.about));
    // A person needs only what a command or a plan can name. Programs have always got all kinds.
    if arguments.verbose || format != Format::Table {
        simulation::INVARIANTS.iter().for_each(|(name, source)| row("invariant", name, source));
        simulation::coverage::SITUATIONS.iter().for_each(|situation| row("situation", situation.name, situation.about));
        EXCEPTIONS.iter().for_each(|exception| row("exception", exception.name, &exception.description()));
    }
    FAULTS.iter().for_each(|(name, about)| row("fault", name, about));
    match format {
        Format::Table => output::print(&table.to_text()),
        Format::Csv => output::print(&table.to_csv()),
        Format::Json => output::print(&output::json(&as_objects(&table))),
    }
}

fn as_objects(table: &Table) -> Vec<serde_json::Value> {
    let object = |row: &Vec<String>| table.header.iter().cloned().zip(row.iter().cloned().map(Into::into)).collect();
    table.rows.iter().map(object).map(serde_json::Value::Object).collect()
}
