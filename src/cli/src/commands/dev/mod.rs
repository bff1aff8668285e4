//! `hourmark dev`: a cluster of separate node processes in one terminal.
//!
//! Each node is this same binary with `start`. Its stdin is a pipe from this process: when the pipe closes, because this
//! process wants it or has died, the node shuts down. Nodes have process groups of their own, so that Ctrl-C reaches only
//! this process, which then shuts them down.

mod banner;
mod child;
mod demo;
mod directory;
mod fleet;

pub use child::Plan;
pub use directory::Directory;
pub use fleet::{Event, Fleet};

use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use std::path::PathBuf;
use std::time::Duration;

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
  # Three nodes with temporary data
  hourmark dev
  # The same, with generated data and an incident to explore
  hourmark dev --demo
  # Keep the data for the next run
  hourmark dev --data-dir cluster
  hourmark dev --nodes 1
  # Pass flags of `hourmark start` to every node
  hourmark dev -- --max-future off

The nodes serve HTTP on ports 3600, 3610, 3620 and so on. Each node uses the next port for cluster traffic. To see how the cluster \
handles a failure, kill a node's process: the others keep running, and this command prints how to restart the node.")]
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
    let outcome = if arguments.demo {
        run_demo(&mut fleet, plans, directory).await
    } else {
        run_plain(&mut fleet, plans, directory).await
    };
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

async fn run_plain(fleet: &mut Fleet, plans: &[Plan], directory: &Directory) -> Outcome {
    if !fleet.start(plans, directory.is_fresh()).await? {
        return Ok(());
    }
    output::print(&banner::text(plans, directory))?;
    watch(fleet, plans, directory).await
}

async fn run_demo(fleet: &mut Fleet, plans: &[Plan], directory: &Directory) -> Outcome {
    demo::label(plans)?;
    if !fleet.start(plans, directory.is_fresh()).await? {
        return Ok(());
    }
    tokio::select! {
        outcome = watch(fleet, plans, directory) => outcome,
        outcome = demo::run(plans) => outcome,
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
