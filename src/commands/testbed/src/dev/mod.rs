//! `hourmark dev`: a cluster of separate node processes in one terminal.
//!
//! Each node is this same binary with `start`. Its stdin is a pipe from this process: when the pipe closes, because this
//! process wants it or has died, the node shuts down. Nodes have process groups of their own, so that Ctrl-C reaches only
//! this process, which then shuts them down.

mod banner;
mod child;
mod demo;
mod directory;
mod failover;
mod fleet;
mod prompt;

pub use child::Plan;
pub use directory::Directory;
pub use fleet::{Event, Fleet};

use failover::Failover;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use prompt::{Order, Prompt};
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// How often to look whether nodes still run that the user started again by hand.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait after a node has exited, so that nodes that were killed together are not counted as running.
const EXIT_SETTLE: Duration = Duration::from_millis(200);

/// Run a local cluster to try Hourmark
///
/// Starts each node as a separate process, waits until the cluster is ready, and prints the addresses and some commands to try.
/// Ctrl-C stops all nodes.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Three nodes with generated data and an incident to explore
  hourmark dev --demo
  # Three empty nodes with temporary data
  hourmark dev
  # Keep the data for the next run
  hourmark dev --data-dir cluster
  hourmark dev --nodes 1
  # Pass flags of `hourmark start` to every node
  hourmark dev -- --max-future off

The nodes serve HTTP on ports 3600, 3610, 3620 and so on. Each node uses the next port for cluster traffic. To see how the cluster \
handles a failure, type `kill 2` and later `start 2`. The command reports who takes over, and how long writes pause. Without a \
terminal, it reads no input, and prints how to restart a node whose process was killed.")]
pub struct Arguments {
    /// Load a week of generated data for a small shop, keep sending live traffic, and stage an incident. The data is always temporary
    #[arg(long, conflicts_with = "data_dir")]
    demo: bool,
    /// Number of nodes
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Keep the data in this directory [default: a temporary directory, deleted on exit]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// HTTP port of the first node
    #[arg(long, value_name = "PORT", default_value_t = 3600, value_parser = clap::value_parser!(u16).range(1024..=65000))]
    base_port: u16,
    /// Let the first node also listen for OpenTelemetry exporters here. A host without a port means ports 4317 and 4318
    #[arg(long, value_name = "HOST[:PORT]")]
    otlp_addr: Vec<String>,
    /// Let the first node also listen for Kafka producers here
    #[arg(long, value_name = "HOST:PORT", requires = "kafka_topics")]
    kafka_addr: Option<String>,
    /// Comma-separated topics that Kafka producers may send to, or * for any topic
    #[arg(long, value_name = "TOPIC", requires = "kafka_addr")]
    kafka_topics: Vec<String>,
    /// Show all log messages, not only warnings
    #[arg(short, long)]
    verbose: bool,
    /// Flags of `hourmark start` to pass to every node
    #[arg(last = true, value_name = "FLAGS")]
    node_flags: Vec<String>,
}

/// Runs the cluster until the user ends it.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let directory = Directory::open(arguments.data_dir.as_deref(), arguments.nodes)?;
    let plans: Vec<_> = (1..=arguments.nodes).map(|number| plan(arguments, &directory, number)).collect();
    let (outcome, left) = run_in(arguments, &directory, &plans).await;
    if left == 0 {
        directory.close();
    } else {
        tell(format_args!(
            "nodes that you restarted are still running ({left}), so the data in {} was kept",
            directory.path().display()
        ));
    }
    outcome
}

/// Runs the cluster; also returns how many nodes still run that the user started by hand.
async fn run_in(arguments: &Arguments, directory: &Directory, plans: &[Plan]) -> (Outcome, usize) {
    let mut fleet = match Fleet::new(plans) {
        Ok(fleet) => fleet,
        Err(failure) => return (Err(failure), 0),
    };
    let outcome = run_fleet(arguments, &mut fleet, plans, directory).await;
    fleet.stop().await;
    (outcome, fleet.present(plans).await)
}

fn plan(arguments: &Arguments, directory: &Directory, number: u16) -> Plan {
    let mut flags = arguments.node_flags.clone();
    if number == 1 {
        flags.extend(arguments.otlp_addr.iter().map(|address| format!("--otlp-addr={address}")));
        flags.extend(arguments.kafka_addr.iter().map(|address| format!("--kafka-addr={address}")));
        flags.extend(arguments.kafka_topics.iter().map(|topics| format!("--kafka-topics={topics}")));
    }
    Plan { is_verbose: arguments.verbose, flags, ..Plan::numbered(number, arguments.base_port, directory) }
}

async fn run_fleet(arguments: &Arguments, fleet: &mut Fleet, plans: &[Plan], directory: &Directory) -> Outcome {
    if arguments.demo {
        demo::label(plans)?;
        fleet.keep_default_partitions();
    }
    if !fleet.start(plans, directory.is_fresh()).await? {
        return Ok(());
    }
    let prompt = Prompt::open(plans.len());
    let hint = if prompt.is_some() { prompt::hint(plans.len()) } else { "" };
    // Each node should lead something when a person chooses one to kill.
    if prompt.is_some() && !fleet.become_even().await? {
        return Ok(());
    }
    if !arguments.demo {
        output::print(&banner::text(plans, directory, hint))?;
    }
    let failover = Failover::default();
    let is_watched = prompt.is_some();
    let supervise = async {
        match prompt {
            Some(prompt) => obey(fleet, plans, prompt, &failover).await,
            None => watch(fleet, plans, directory).await,
        }
    };
    tokio::select! {
        outcome = supervise => outcome,
        outcome = failover.run(plans), if is_watched => outcome,
        outcome = demo::run(plans, hint, &failover.recovered), if arguments.demo => outcome,
    }
}

/// Kills and starts nodes as a person says, and reports nodes that exit, until a signal comes.
async fn obey(fleet: &mut Fleet, plans: &[Plan], mut prompt: Prompt, failover: &Failover) -> Outcome {
    loop {
        tokio::select! {
            event = fleet.event() => {
                let Event::Death(dead) = event else { return Ok(()) };
                let child = fleet.remove(dead);
                failover.note_death(&child.plan.name, Instant::now());
                let (left, all) = failover.census(plans, fleet.present(plans).await);
                tell(banner::death_at_prompt(&child.plan, child.ended(), left, all));
            }
            order = prompt.next() => match order {
                Ok(Order::Kill(index)) if fleet.kill_one(&plans[index].name) => {}
                Ok(Order::Kill(index)) => tell(format_args!("{} is not running under this command", plans[index].name)),
                Ok(Order::Start(index)) => fleet.restart(&plans[index]).await.unwrap_or_else(|failure| tell(failure.message)),
                Err(advice) => tell(advice),
            },
        }
    }
}

/// Reports nodes that exit, until a signal comes or no node is left.
async fn watch(fleet: &mut Fleet, plans: &[Plan], directory: &Directory) -> Outcome {
    loop {
        let event = tokio::select! {
            event = fleet.event() => Some(event),
            () = tokio::time::sleep(LOOK_INTERVAL), if fleet.running() == 0 => None,
        };
        let dead = match event {
            Some(Event::Signal) => return Ok(()),
            Some(Event::Death(dead)) => {
                tokio::time::sleep(EXIT_SETTLE).await;
                Some(fleet.remove(dead))
            }
            None => None,
        };
        let left = fleet.present(plans).await;
        if let Some(child) = dead {
            tell(banner::death(&child.plan, child.ended(), left, plans.len()));
            if left > 0 && fleet.running() == 0 {
                tell(format_args!(
                    "only nodes that you restarted are running ({left}); Ctrl-C stops this command, but not those nodes"
                ));
            }
        }
        if left == 0 {
            return Err(Failure::new(Exit::Failed, banner::all_stopped(directory)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        arguments: Arguments,
    }

    #[test]
    fn only_the_first_node_listens_for_kafka_producers() {
        assert!(Command::try_parse_from(["dev", "--kafka-addr", "a:1"]).is_err());
        let Command { arguments } = Command::parse_from(["dev", "--kafka-addr", "a:1", "--kafka-topics", "x,y"]);
        let directory = Directory::open(None, 2).unwrap();
        let flags = [1, 2].map(|number| plan(&arguments, &directory, number).flags.join(" "));
        directory.close();
        assert_eq!(flags, ["--kafka-addr=a:1 --kafka-topics=x,y", ""]);
    }
}
