//! What commands that erase have in common: they show what would go, ask, and give each request a key.

use super::connection::timeout;
use super::failure::{Exit, Failure, Outcome};
use super::process::tell;
use cluster::environment::{Entropy as _, SystemEntropy};
use hourmark_api::EraseResponse;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

/// Flags of these commands.
#[derive(Debug, clap::Args)]
pub struct Confirmation {
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
    /// Only show what would go
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Give up after this long without an answer
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = timeout)]
    pub timeout: Duration,
}

impl Confirmation {
    /// Fails unless the user agrees that this goes.
    pub fn prompt(&self, found: &EraseResponse) -> Outcome {
        if self.yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            return Err(Failure::new(
                Exit::Usage,
                format!("this would erase {} for good; add --yes to do so", amount(found)),
            ));
        }
        let _ = write!(io::stderr(), "Erase {} for good? [y/N] ", amount(found));
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).map_err(|error| Failure::io("reading the answer", &error))?;
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(Failure::new(Exit::Failed, "nothing was changed")),
        }
    }
}

/// Says what went, or would.
pub fn tell_outcome(answer: &EraseResponse) {
    tell(format_args!("{} {}", if answer.dry_run { "would erase" } else { "erased" }, amount(answer)));
    tell_pending(answer);
}

/// Names the nodes that may still have what is erased.
pub fn tell_pending(answer: &EraseResponse) {
    for node in &answer.pending_nodes {
        tell(format_args!("node {node} has not confirmed it yet, and erases its copy when it has caught up"));
    }
}

fn amount(answer: &EraseResponse) -> String {
    let counted = |count: u64, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
    format!(
        "{} in {} of {}",
        counted(answer.events, "event"),
        counted(answer.hours, "hour"),
        counted(answer.apps, "app")
    )
}

/// A key for one request and its retries.
pub fn new_key() -> String {
    format!("{:032x}", SystemEntropy.next_u128())
}
