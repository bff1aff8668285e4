//! `hourmark bench`: puts load on a cluster and checks that it counted every event.
//!
//! ```text
//!   Workload or Replay ── events ──▶ bodies, Truth ──▶ Drive ──▶ cluster ──▶ Report
//!                                                 └──────▶ verify: every answer against Truth
//! ```
//!
//! Bodies are built before the clock starts and sent over plain connections, so that the client takes little of the CPU time
//! that it may share with the cluster.

mod arguments;
mod body;
mod drive;
mod fsync;
mod ingest;
mod latency;
mod load;
mod local;
mod process;
mod query;
mod replay;
mod report;
mod spawn;
mod truth;
mod verify;
mod wire;
mod workload;

pub use arguments::Arguments;

use arguments::Command;
use cluster::environment::{Entropy as _, SystemEntropy};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on_runtime;
use spawn::Cluster;
use tokio::runtime::Builder;

/// Runs the benchmark that the arguments ask for.
pub fn run(arguments: &Arguments) -> Outcome {
    if cluster::IS_DEVELOPMENT_BUILD {
        tell(
            "warning: this is a development build, so the results are far too low; build with `cargo build --release`",
        );
    }
    // One task drives all connections, so one thread avoids that threads wake each other.
    block_on_runtime(&mut Builder::new_current_thread(), std::pin::pin!(execute(arguments)))
}

async fn execute(arguments: &Arguments) -> Outcome {
    match &arguments.command {
        Some(Command::Query(questions)) => query::run(questions).await,
        Some(Command::Local(local)) => local::run(local).await,
        None => run_events(arguments).await,
    }
}

async fn run_events(arguments: &Arguments) -> Outcome {
    let run = SystemEntropy.next_u64();
    if let Some(path) = &arguments.save {
        return arguments.save(path, run);
    }
    let load = arguments.load(run)?;
    let report = match arguments.spawn.spawn {
        Some(nodes) => {
            arguments
                .spawn
                .with(nodes, |cluster| async move { ingest::run(arguments, &cluster, load, run).await })
                .await?
        }
        None => {
            let cluster = Cluster::running(&arguments.connection).await?;
            ingest::run(arguments, &cluster, load, run).await?
        }
    };
    output::print(&report.text(arguments.output.format()))?;
    match &report.verified {
        Some(verification) if verification.wrong > 0 => {
            let message = format!(
                "verification failed for {} of the rollups:\n  {}",
                verification.wrong,
                verification.differences.join("\n  ")
            );
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(()),
    }
}
