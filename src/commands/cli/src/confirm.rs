//! Shared steps of the commands that erase: showing what would be erased, prompting, and giving each request a key.

use super::cluster_view::NodeNames;
use cluster::environment::{Entropy as _, SystemEntropy};
use hourmark_admin_api::EraseResponse;
use hourmark_client::Client;
use hourmark_console::connection::Timeout;
use hourmark_console::escape::escaped_lines;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use std::io::{self, IsTerminal as _, Write as _};

/// Fails unless the user agrees to a change. `effect` continues "this would".
pub fn prompt_for(effect: &str) -> Outcome {
    if !io::stdin().is_terminal() {
        return Err(Failure::new(Exit::Usage, format!("this would {effect}; add --yes to confirm")));
    }
    require_yes(&format!("This will {effect}. Continue?"))
}

/// Flags of these commands.
#[derive(Debug, clap::Args)]
pub struct Confirmation {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,
    /// Show what would be erased, without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "2m")]
    pub timeout: Timeout,
}

impl Confirmation {
    /// Fails unless the user agrees to erase `what`.
    pub fn prompt(&self, what: &str) -> Outcome {
        if self.yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            return Err(Failure::new(
                Exit::Usage,
                format!("this would permanently erase {what}; add --yes to confirm"),
            ));
        }
        require_yes(&format!("Permanently erase {what}?"))
    }
}

/// Prints the prompt, and fails unless the user enters yes.
pub fn require_yes(prompt: &str) -> Outcome {
    let _ = write!(io::stderr(), "{} [y/N] ", escaped_lines(prompt));
    let mut input = String::new();
    io::stdin().read_line(&mut input).map_err(|error| Failure::io("reading the confirmation", &error))?;
    match input.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Failed, "canceled; nothing was changed")),
    }
}

/// Prints what was erased, or what a dry run would erase.
pub async fn tell_outcome(client: &Client, response: &EraseResponse, what: &str) {
    tell(format_args!("{} {what}", if response.dry_run { "would erase" } else { "erased" }));
    tell_pending(client, response).await;
}

/// Names the nodes that may still have what is erased.
pub async fn tell_pending(client: &Client, response: &EraseResponse) {
    tell_of_nodes(
        client,
        &response.pending_nodes,
        "has not confirmed the erasure yet; it will erase its copy when it catches up",
    )
    .await;
}

/// Names the nodes that may still use older settings.
pub async fn tell_pending_settings(client: &Client, nodes: &[u64]) {
    tell_of_nodes(client, nodes, "has not confirmed the settings yet; it will apply them when it catches up").await;
}

async fn tell_of_nodes(client: &Client, nodes: &[u64], what: &str) {
    if !nodes.is_empty() {
        let names = NodeNames::fetch(client).await;
        nodes.iter().for_each(|id| tell(format_args!("{} {what}", names.name(*id))));
    }
}

/// Returns how many events, hours and apps an erasure covers, in words.
pub fn amount(response: &EraseResponse) -> String {
    format!(
        "{} in {} of {}",
        counted(response.events, "event"),
        counted(response.hours, "hour"),
        counted(response.apps, "app")
    )
}

/// Returns a count with its noun, in the singular or the plural.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A key for one request and its retries.
pub fn new_key() -> String {
    format!("{:032x}", SystemEntropy.next_u128())
}
