//! `hourmark quarantine`: lists, replays and discards the log entries that could not be aggregated.

use crate::cluster_view::{self, ClusterView, PartitionView};
use crate::confirm::{counted, prompt_for};
use hourmark_admin_api::{QuarantineResponse, ReleasedEntry};
use hourmark_client::{Client, Error, Method};
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use std::time::Duration;

const PATH: &str = "/v1/quarantine";

/// A replay waits for the aggregation, which may be behind.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(120);

/// List and replay entries that were not aggregated
///
/// If a bug prevents the aggregation of a log entry, Hourmark quarantines the entry. Its events are stored but not counted, and results
/// say that they may lack them. Replay the entry with a version that fixes the bug.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # List the entries
  hourmark quarantine list

  # Count the events of the entry at offset 4711 of partition 2
  hourmark quarantine replay 2 4711")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the quarantined entries
    List {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        output: Output,
    },
    /// Count the events of an entry. Safe to repeat
    Replay {
        #[command(flatten)]
        entry: Entry,
        /// Also replay an entry that may contain retries, which then count twice
        #[arg(long)]
        force: bool,
    },
    /// Drop the events of an entry permanently
    Discard {
        #[command(flatten)]
        entry: Entry,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Debug, clap::Args)]
struct Entry {
    /// The entry's partition, as listed by `hourmark quarantine list`
    partition: u16,
    /// The entry's offset
    offset: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(async {
        match &arguments.action {
            Action::List { connection, output } => list(&connection.client()?, output.format()).await,
            Action::Replay { entry, force } => {
                let released = entry.release(Method::Post, &format!("/replay?force={force}")).await?;
                tell(format_args!("replayed {}", counted(released.replayed, "event")));
                Ok(())
            }
            Action::Discard { entry, yes } => {
                if !yes {
                    prompt_for("permanently drop the events of the entry")?;
                }
                entry.release(Method::Delete, "").await?;
                tell("discarded the entry");
                Ok(())
            }
        }
    })
}

async fn list(client: &Client, format: Format) -> Outcome {
    let view = cluster_view::fetch(client, DEFAULT_TIMEOUT).await?;
    let mut entries = Vec::new();
    for partition in &view.partitions {
        let holder = holder(client, &view, partition)?;
        let response: QuarantineResponse = holder.as_ref().unwrap_or(client).ask(PATH, DEFAULT_TIMEOUT).await?;
        entries.extend(response.entries.into_iter().filter(|entry| entry.partition == partition.id));
    }
    let mut table = Table::new(["partition", "offset", "events", "reason"]);
    table.rows.extend(entries.iter().map(|entry| {
        vec![entry.partition.to_string(), entry.offset.to_string(), entry.events.to_string(), entry.reason.clone()]
    }));
    output::print(&match format {
        Format::Table => table.to_text(),
        Format::Csv => table.to_csv(),
        Format::Json => json(&QuarantineResponse { entries }),
    })
}

impl Entry {
    async fn release(&self, method: Method, suffix: &str) -> Result<ReleasedEntry, Failure> {
        let Entry { partition, offset, connection } = self;
        let client = connection.client()?;
        let view = cluster_view::fetch(&client, DEFAULT_TIMEOUT).await?;
        let known = view.partitions.iter().find(|known| known.id == *partition);
        let known =
            known.ok_or_else(|| Failure::new(Exit::NotFound, format!("the cluster has no partition {partition}")))?;
        let client = holder(&client, &view, known)?.unwrap_or(client);
        match client.change(method, &format!("{PATH}/{partition}/{offset}{suffix}"), RELEASE_TIMEOUT).await {
            Err(Error::Refused(response)) if response.code == "not_found" => Err(Failure::new(
                Exit::NotFound,
                format!(
                    "entry {offset} of partition {partition} is not quarantined; an earlier attempt may have replayed \
                     or discarded it"
                ),
            )),
            result => Ok(result?),
        }
    }
}

/// Returns a client of the partition's leader, because a node knows only the entries of its own replicas. Returns `None` if every node
/// has a replica, so that the command also works through a load balancer.
fn holder(client: &Client, view: &ClusterView, partition: &PartitionView) -> Result<Option<Client>, Failure> {
    if view.nodes.iter().all(|node| partition.replicas.contains(&node.id)) {
        return Ok(None);
    }
    let leader = view.nodes.iter().find(|node| Some(node.id) == partition.leader);
    let leader =
        leader.ok_or_else(|| Failure::new(Exit::Unavailable, format!("partition {} has no leader", partition.id)))?;
    Ok(Some(client.of_node(&leader.http_addr, &view.security)?))
}
