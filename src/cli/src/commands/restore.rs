//! `hourmark restore`: restores a backup into an empty cluster.

use crate::backups::{self, Online, Storage, Summary};
use crate::connection::{Connection, timeout};
use crate::failure::{Exit, Failure, Outcome};
use crate::output::Output;
use crate::process::tell;
use crate::runtime::block_on;
use crate::signals::Signals;
use hourmark_backup::cluster::ClusterError;
use hourmark_backup::{Error, choose, restore};
use hourmark_model::format::SourceDefinitions;
use std::path::PathBuf;
use std::time::Duration;

/// Restore a backup into a new, empty cluster
///
/// The cluster can have any number of nodes and partitions, but needs the original's relative_accuracy and lateness. If
/// the original required API keys, the cluster must require them too. It keeps its own keys, and never contacts the
/// original. Sources are restored paused. The command needs an admin key.
///
/// The whole backup is verified first. The cluster then rejects writes and queries until the restore is complete. If
/// the command is interrupted, run it again with the same backup, and it continues.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Restore the newest backup
  hourmark restore /mnt/backups/hourmark --server new-1:3600

  # Restore an older backup from S3
  hourmark restore s3://my-bucket/hourmark --backup 20261122T200000Z-5f3a9c01")]
pub struct Arguments {
    /// Directory or bucket with the backup, as for `hourmark backup`
    #[arg(value_hint = clap::ValueHint::DirPath)]
    target: PathBuf,
    /// Name of the backup to restore [default: the newest]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    #[command(flatten)]
    storage: Storage,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Maximum time to retry a request to the cluster or the target
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = timeout)]
    timeout: Duration,
}

/// Restores the backup, and prints its summary and what the user has to do next.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let cluster = Online::new(&arguments.connection, arguments.timeout)?;
    let context = backups::context(arguments.storage.open(&arguments.target)?, arguments.timeout);
    let name = choose(&context, arguments.backup.as_deref()).await.map_err(backups::failure)?;
    let mut signals = Signals::new()?;
    // The next attempt needs this name if a newer backup is written in the meantime.
    tell(format_args!("restoring backup {name}"));
    let explain = |error: Error| match error {
        Error::Target { .. } | Error::Cluster(ClusterError::Unavailable(_)) => {
            unfinished(cluster.failure(error), &name)
        }
        other => cluster.failure(other),
    };
    let restored = tokio::select! {
        restored = restore(&context, Some(name.as_str()), &cluster.remote) => restored.map_err(explain),
        () = signals.next() => Err(unfinished(Failure::new(Exit::Failed, "the restore was interrupted"), &name)),
    };
    drop(context);
    let manifest = restored?;
    Summary::of(&manifest).print(arguments.output.format())?;
    tell(format_args!("restored backup {}", manifest.name));
    let sources: Vec<String> =
        SourceDefinitions::decode(&manifest.metadata.sources).unwrap_or_default().0.into_keys().collect();
    tell(next_steps(&sources));
    Ok(())
}

/// Says how to put the cluster into service. Erasures come last, because a topic still has the records of erased events.
fn next_steps(sources: &[String]) -> String {
    if sources.is_empty() {
        return "repeat any erasure that was made after the backup".to_owned();
    }
    format!(
        "these sources are paused: {}\n\
         1. A backup has no passwords. For a source that uses SASL, repeat its `hourmark source add`, which keeps the offsets.\n\
         2. Run `hourmark source resume NAME`, and wait until `hourmark source list` shows a lag of 0.\n\
         3. Only then repeat any erasure that was made after the backup, because the sources read erased records again.",
        sources.join(", ")
    )
}

/// Adds how to continue a restore that may have begun.
fn unfinished(failure: Failure, name: &str) -> Failure {
    let advice = format!(
        "To continue, run the command again with --backup {name}. A partly restored cluster rejects writes and queries."
    );
    Failure::new(failure.exit, format!("{}\n{advice}", failure.message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erasures_are_repeated_after_the_sources_have_caught_up() {
        let manual =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations/backup.md")).unwrap();
        for steps in [manual.split_once("### After a restore").unwrap().1, &next_steps(&["shop".to_owned()])] {
            let places = ["source resume", "lag of 0", "erasure"].map(|step| steps.find(step).expect(step));
            assert!(places.is_sorted(), "{steps}");
        }
    }
}
