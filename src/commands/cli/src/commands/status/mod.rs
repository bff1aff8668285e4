//! `hourmark status`: shows nodes, partitions, leaders, lag and disk usage.

mod fetch;
mod judge;
mod outcomes;
mod show;
#[cfg(test)]
mod tests;

use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::escape::escaped_lines;
use hourmark_console::failure::Outcome;
use hourmark_console::output::{self, Format, Output, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use judge::Status;

/// Show the status of nodes and partitions
///
/// Lists each node with its disk usage, and each partition with its leader, replicas and lag. If the cluster
/// reads Kafka topics, also lists each source with the number of records that it has not read yet. A note names the apps
/// whose errors cannot be seen, because none of their requests in the last 5 minutes has an outcome.
///
/// The `lag` column (`lag_events` in JSON and CSV) counts events that are in the log but not yet in stored rollups.
/// Queries already include these events. The `behind` column counts log entries that the slowest live replica has not
/// applied yet.
///
/// CSV output lists only the partitions. JSON output includes everything. The exit code is 4 if any partition or the
/// cluster's metadata has no leader with a majority. Other problems are printed as warnings, and change the exit code
/// only with --check. Failing receivers, muted notifications, unfinished upgrades and zones that the cluster cannot
/// lose are warnings that never change it.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Check the cluster on this machine
  hourmark status

  # Fail in a script unless the cluster is fully healthy
  hourmark status --check > /dev/null

  # Get the status of a remote cluster as JSON
  hourmark status -o json --server http://10.0.0.5:3600")]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Exit with code 1 if a node is down, has a full disk or does not respond over HTTP, if a replica is missing or behind, if a
    /// founding node has never joined, if nodes reject each other's new certificates, if a source is retrying or stopped, if the nodes'
    /// Kafka mappings differ, or if the checks for incidents keep failing
    #[arg(long)]
    check: bool,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: Timeout,
}

/// Fetches and prints the cluster's status.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let client = arguments.connection.client_with(arguments.timeout)?;
    let status = Status::of(fetch::facts(&client, arguments.timeout.duration).await?);
    let format = arguments.output.format();
    output::print(&match format {
        Format::Table => escaped_lines(&status.to_text()),
        Format::Json => json(&status),
        Format::Csv => status.to_csv(),
    })?;
    // The field `warnings` is only about security, and a script must not take the cluster for flawless.
    if format != Format::Table {
        status.unchecked_warnings().for_each(|warning| tell(format_args!("warning: {warning}")));
    }
    status.check_leaders()?;
    if format == Format::Table {
        output::print(&crate::environments::suggestion(&client, fetch::NODE_TIMEOUT).await.unwrap_or_default())?;
    }
    if arguments.check { status.check_problems() } else { Ok(()) }
}
