//! Deterministic simulation of a cluster. Runs the production node code with a simulated network, disks, clocks and random
//! numbers.
//!
//! A plan determines the whole run. Two [`run`]s of the same plan give the same trace, byte for byte, provided that each runs
//! in its own process (tokio numbers its tasks per process). The simulated clients use the public protocols. This crate does
//! not depend on the node's crates: the caller passes in functions that start a node and run backups.
//!
//! ```text
//!   scenarios, schedule   build a plan: the environment, the load and the faults
//!   world                 steps nodes and clients, and starts and ends faults
//!   lasting               the faults that a client ends: full disks, and damage without a whole copy
//!   kernel                machines and the network between them
//!   environment           a node's network, disk, clock, random numbers and tasks
//!   workload, client      the simulated clients
//!   kafka                 Kafka's protocol, for simulated producers and brokers
//!   prometheus            generated samples, and the unkind servers from which sources read them
//!   oracle                the expected results, derived from requests and acknowledgements
//!   observe               typed observations from inside the nodes
//!   logging               the nodes' log messages, which no check depends on
//!   invariants            the properties that every run must satisfy
//!   coverage              the situations that a campaign must reach
//!   exceptions            everything that plans leave out, or checks do not require
//!   trace, timeline       the record of a run, as a hash and in readable form
//! ```
//!
//! To extend the simulator:
//!
//! - A fault is a variant of [`schedule::Fault`]. The documentation of [`schedule`] lists the other steps.
//! - A scenario is an entry in [`scenarios::SCENARIOS`].
//! - An invariant is a file in `invariants`.
//! - A situation is an entry in [`coverage::SITUATIONS`].
//! - Whatever relaxes a plan or a check is an entry in [`exceptions::EXCEPTIONS`].

#![warn(clippy::print_stderr, reason = "`eprintln!` panics where nobody reads stderr any more")]

mod answer;
mod client;
mod counts;
pub mod coverage;
pub mod environment;
pub mod exceptions;
mod html;
mod invariants;
mod kafka;
mod kernel;
mod lasting;
mod listener;
mod logging;
mod node_start;
mod observe;
mod oracle;
mod procedure;
mod prometheus;
mod report;
pub mod scenarios;
pub mod schedule;
mod shrink;
mod story;
mod timeline;
mod trace;
mod workload;
mod world;

pub use html::page;
pub use invariants::INVARIANTS;
pub use kernel::time::ticks;
pub use node_start::{CLUSTER_PORT, HTTP_PORT, NodeStart, StartNode};
pub use procedure::{Post, Procedure, RunProcedure};
pub use report::Report;
pub use shrink::Shrinking;
pub use story::story;
pub use timeline::Mark;
pub use workload::IMPORT_WINDOW;

use schedule::Plan;
use world::World;

/// Whether a plan always gives the same run. Tokio picks among the ready branches of `select!` at random, also inside of openraft and
/// ractor, and only this flag allows to seed that choice. The invariants hold for any choice.
pub const IS_DETERMINISTIC: bool = cfg!(tokio_unstable);

/// What to record of a run besides its report.
#[derive(Default)]
pub struct Recording {
    /// Prints the trace's readable lines, and the product's messages, to stderr as they happen.
    pub is_verbose: bool,
    /// Keeps the marks for [`page`] and [`story()`].
    pub keeps_timeline: bool,
    /// Where every record of the trace is written, one a line.
    pub sink: Option<Box<dyn std::io::Write>>,
}

/// Runs a plan to its end. Only once per process: a second run would have another trace than the plan has elsewhere.
pub fn run(plan: &Plan, start: &StartNode, run_procedure: RunProcedure, recording: Recording) -> (Report, Vec<Mark>) {
    trace::start(recording.is_verbose, recording.sink);
    if recording.keeps_timeline {
        timeline::start();
    }
    // Panics that a fault asks for are already in the trace. Any other panic of a node is a violation, and one of the
    // simulator itself ends it.
    std::panic::set_hook(Box::new(|panic| {
        trace::line(format_args!("panic: {panic}"));
        let machine = kernel::time::running();
        if ["", "clients"].contains(&machine.as_str()) {
            trace::say(format_args!("the simulator panicked: {panic}"));
            observe::client_panicked();
        } else if !panic.payload_as_str().is_some_and(|text| text.starts_with("simulated: ")) {
            observe::panicked(&machine, &panic.to_string());
        }
    }));
    cluster::seed_consensus(plan.seed);
    let mut world = World::new(plan, start, run_procedure);
    let ended = world.run();
    let simulated = kernel::time::now();
    let (violated, detail) = match &ended {
        Ok(_) => (None, String::new()),
        Err(violation) => (Some(violation.invariant.to_owned()), violation.detail.clone()),
    };
    let summary = trace::end();
    let report = Report {
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        last_lines: if violated.is_some() { trace::last_lines() } else { Vec::new() },
        violated,
        detail,
        trace: format!("{:016x}", summary.hash),
        records: summary.events,
        simulated_s: simulated.as_secs_f64(),
        acked_events: world.shared().acked_events(),
        retried: world.shared().retried.get(),
        waits_ms: world.shared().waits.borrow().iter().map(|wait| wait.as_millis() as u64).collect(),
        faults: world.faults_so_far(),
        situations: coverage::counts(),
        exceptions: exceptions::names(plan),
    };
    (report, timeline::marks())
}
