//! Measures how well the detector finds staged incidents and their causes, and how often it reports healthy services.
//!
//! ```console
//! $ cargo run --release -p hourmark-detect --example accuracy -- --seed 7 --trials 5 --healthy 100
//! $ cargo run --release -p hourmark-detect --example accuracy -- --replay < events.ndjson
//! ```
//!
//! The same flags give the same output, and `--kind` does not change the results of a kind. There is one round a minute, so a cluster
//! can find an incident slightly sooner.

mod faults;
mod healthy;
mod irregularity;
mod replay;
mod report;
mod service;
mod simulation;
mod trial;
mod watch;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use faults::FAULTS;
use healthy::HEALTHY;
use hourmark_detect::{Veto, Vetoes};
use service::{Harm, RATES};
use simulation::World;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};
use trial::Trial;

/// Measures the accuracy of incident detection on simulated services.
#[derive(Parser)]
struct Flags {
    /// Selects the services and their traffic.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The trials for each kind of incident, size and traffic level.
    #[arg(long, default_value_t = 1)]
    trials: usize,
    /// The service-days for each kind of healthy service.
    #[arg(long, default_value_t = 8)]
    healthy: usize,
    /// Runs only these kinds of incident or healthy service.
    #[arg(long, value_delimiter = ',', value_parser = kinds())]
    kind: Vec<String>,
    /// The days of history before the evaluated day.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=30))]
    history_days: u32,
    /// Gives all services the bursts, dips and drift of real traffic.
    #[arg(long)]
    bursty: bool,
    /// Fails unless this percentage of the sudden incidents is found within 15 minutes.
    #[arg(long)]
    found_min: Option<f64>,
    /// Fails if there are more false incidents in 100 service-days.
    #[arg(long)]
    false_max: Option<f64>,
    /// Repeats each healthy day without each veto that it has used, and prints the days that need one.
    #[arg(long)]
    vetoes: bool,
    /// Prints a line for each mistake.
    #[arg(long)]
    verbose: bool,
    /// Replays native NDJSON from stdin as live traffic instead, and prints each incident.
    #[arg(long)]
    replay: bool,
}

impl Flags {
    fn world(&self) -> World {
        World { seed: self.seed, history_days: self.history_days, is_bursty: self.bursty, vetoes: Vetoes::default() }
    }

    fn selects(&self, name: &str) -> bool {
        self.kind.is_empty() || self.kind.iter().any(|kind| kind == name)
    }
}

fn main() -> io::Result<()> {
    let flags = Flags::parse();
    if flags.replay {
        return replay::replay(io::stdin().lock(), flags.seed);
    }
    println!("seed {}, {} days of history\n", flags.seed, flags.history_days);
    let found = run_trials(&flags);
    let false_rate = run_healthy(&flags);
    // A figure that was not measured is NaN, which meets no goal.
    if flags.found_min.is_none_or(|min| found >= min) && flags.false_max.is_none_or(|max| false_rate <= max) {
        return Ok(());
    }
    Err(io::Error::other(format!("missed a goal: found {found:.1}%, and {false_rate:.1} false incidents in 100 days")))
}

fn kinds() -> PossibleValuesParser {
    PossibleValuesParser::new(FAULTS.iter().map(|fault| fault.name).chain(HEALTHY.iter().map(|kind| kind.name)))
}

/// Returns the percentage of the sudden incidents that were found within 15 minutes.
fn run_trials(flags: &Flags) -> f64 {
    let mut trials = Vec::new();
    for fault in FAULTS.iter().filter(|fault| flags.selects(fault.name)) {
        for &size in fault.sizes {
            for rate in RATES {
                trials.extend((0..flags.trials).map(|number| Trial { fault, size, rate, number }));
            }
        }
    }
    let scores = in_parallel(&trials, |trial| trial.run(&flags.world()));
    if flags.verbose {
        scores.iter().flat_map(|score| &score.mistakes).for_each(|line| println!("{line}"));
    }
    if !scores.is_empty() {
        report::print_trials(&scores);
    }
    let sudden = scores.iter().filter(|score| score.trial.fault.harm != Harm::Drift);
    let found = sudden.clone().filter(|score| score.found.is_some_and(|found| found.delay_minutes <= 15.0));
    100.0 * found.count() as f64 / sudden.count() as f64
}

/// Returns the false incidents in 100 service-days.
fn run_healthy(flags: &Flags) -> f64 {
    let kinds = HEALTHY.iter().filter(|kind| flags.selects(kind.name));
    let services: Vec<_> = kinds.flat_map(|kind| (0..flags.healthy).map(move |number| (kind, number))).collect();
    let days = in_parallel(&services, |(kind, number)| {
        let world = flags.world();
        let incidents = kind.run(*number, &world);
        for veto in Veto::ALL.iter().filter(|veto| flags.vetoes && world.vetoes.was_used(**veto)) {
            if kind.run(*number, &World { vetoes: Vetoes::without(*veto), ..flags.world() }).len() > incidents.len() {
                println!("{veto:?} is needed by {} #{number}", kind.name);
            }
        }
        (kind.name, incidents)
    });
    if flags.verbose {
        days.iter().flat_map(|(_, incidents)| incidents).for_each(|line| println!("{line}"));
    }
    if !days.is_empty() {
        report::print_healthy(&days);
    }
    100.0 * days.iter().flat_map(|(_, incidents)| incidents).count() as f64 / days.len() as f64
}

/// Runs one job at a time on each core, and returns the results in the order of the jobs.
fn in_parallel<J: Sync, R: Send + Sync>(jobs: &[J], run: impl Fn(&J) -> R + Sync) -> Vec<R> {
    let results: Vec<OnceLock<R>> = jobs.iter().map(|_| OnceLock::new()).collect();
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let place = next.fetch_add(1, Ordering::Relaxed);
                    let Some(job) = jobs.get(place) else { break };
                    results[place].get_or_init(|| run(job));
                }
            });
        }
    });
    results.into_iter().filter_map(OnceLock::into_inner).collect()
}
