//! `hourmark restore`: restores a backup into an empty cluster.

use super::verify::erased_events;
use crate::backups::{self, Online, Storage, Summary};
use crate::cluster_view;
use hourmark_admin_api::parse_retention;
use hourmark_backup::cluster::ClusterError;
use hourmark_backup::manifest::Manifest;
use hourmark_backup::{Context, Error, Inspection, Loaded, choose, inspect, read_manifest, restore};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::Output;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_console::signals::Signals;
use hourmark_model::domain::{EventTime, Expiry, Retention};
use hourmark_model::format::SourceDefinitions;
use hourmark_node::restored_retention;
use std::path::PathBuf;

const MUTED_ADVICE: &str = "notifications are muted, and a backup has no URLs or secrets of receivers. Once your apps \
                            send to this cluster, repeat each `hourmark notify add`, and run `hourmark notify unmute --all`";

/// Restore a backup into a new, empty cluster
///
/// The cluster can have any number of nodes and partitions, but needs the original's relative_accuracy and lateness. If
/// the original required API keys, the cluster must require them too. It keeps its own keys, and never contacts the
/// original. Sources are restored paused, and notifications are muted. The command needs an admin key.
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
    /// Restore the intact chunks of a damaged backup, and list the apps and hours that are missing
    #[arg(long)]
    skip_damaged: bool,
    /// Retention for all apps, such as 90d or forever [default: the backup's rules]
    #[arg(long, value_name = "DURATION", value_parser = retention)]
    retention: Option<Retention>,
    #[command(flatten)]
    storage: Storage,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Maximum time to retry a request to the cluster or the target
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    timeout: Timeout,
}

/// Restores the backup, and prints its summary and what the user has to do next.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let cluster = Online::new(&arguments.connection, arguments.timeout.duration)?;
    let context = backups::context(arguments.storage.open(&arguments.target)?, arguments.timeout.duration);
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
        restored = check_and_restore(arguments, &context, &name, &cluster) => restored.map_err(explain),
        () = signals.next() => Err(unfinished(Failure::new(Exit::Failed, "the restore was interrupted"), &name)),
    };
    drop(context);
    let (mut inspection, loaded) = restored?;
    let manifest = &inspection.intact;
    if loaded == Loaded::Earlier {
        check_nothing_erased(arguments, manifest).await?;
        // The cluster keeps the retention of the first restore.
        inspection.events_expired = 0;
    }
    let mut summary = Summary::of(manifest);
    summary.warnings.extend(losses(&inspection));
    // The restore has succeeded, so a failure of this request only costs the warning.
    if let Ok(view) =
        cluster_view::fetch(&arguments.connection.client_with(arguments.timeout)?, arguments.timeout.duration).await
    {
        summary.warnings.extend(fewer_partitions(manifest.partitions.len(), view.partitions.len()));
    }
    summary.print(arguments.output.format())?;
    if loaded == Loaded::Earlier {
        tell(format_args!("backup {name} was already restored into this cluster, so nothing has changed"));
        return Ok(());
    }
    tell(format_args!(
        "restored {}backup {name}",
        if inspection.damage.is_empty() { "" } else { "the intact part of " }
    ));
    let sources: Vec<String> = SourceDefinitions::decode(&manifest.metadata.sources)
        .unwrap_or_default()
        .ids()
        .map(|(name, _)| name.clone())
        .collect();
    tell(next_steps(&sources));
    tell(MUTED_ADVICE);
    Ok(())
}

fn retention(text: &str) -> Result<Retention, String> {
    Ok(Retention(parse_retention(text)?.map(|hours| (String::new(), Some(hours))).into_iter().collect()))
}

async fn check_and_restore(
    arguments: &Arguments,
    context: &Context,
    name: &str,
    cluster: &Online,
) -> Result<(Inspection, Loaded), Error> {
    let (mut manifest, id) = read_manifest(context, name).await?;
    let retention = restored_retention(&mut manifest.metadata.settings, arguments.retention.clone())
        .map_err(|error| Error::Unusable(format!("cannot read the backup's settings: {error}; upgrade Hourmark")))?;
    let expiry = Expiry { revision: 0, retention, now: EventTime(context.clock.now_ms()).hour() };
    let inspection = inspect(context, &manifest, id, expiry).await?;
    if !arguments.skip_damaged || inspection.intact.totals.events == 0 {
        inspection.require_whole()?;
    }
    let expired = inspection.events_expired;
    if expired > 0 && expired == inspection.intact.totals.events {
        return Err(Error::Unusable(format!(
            "nothing was restored, because all {expired} events are older than the retention period and would expire \
             immediately; pass a longer --retention, or --retention forever"
        )));
    }
    let loaded = restore(context, &inspection, &cluster.remote).await?;
    Ok((inspection, loaded))
}

/// Repeating a finished restore succeeds, unless the user may expect it to bring erased events back.
async fn check_nothing_erased(arguments: &Arguments, manifest: &Manifest) -> Outcome {
    let before = manifest.partitions.iter().map(|head| head.baseline.erased).fold(0, u64::saturating_add);
    match erased_events(&arguments.connection.client_with(arguments.timeout)?, arguments.timeout.duration)
        .await?
        .saturating_sub(before)
    {
        0 => Ok(()),
        erased => Err(Failure::new(
            Exit::Failed,
            format!(
                "backup {} was already restored into this cluster, so nothing has changed; to get back the {erased} events \
                 that were erased or have expired since, restore it into a new cluster",
                manifest.name
            ),
        )),
    }
}

/// Returns a warning for everything in the backup that the cluster will not have.
fn losses(Inspection { damage, events_missing, events_expired, .. }: &Inspection) -> Vec<String> {
    let mut warnings = Vec::from_iter(damage.iter().map(|(path, problem)| format!("skipped {path}, which {problem}")));
    if *events_missing > 0 {
        warnings.push(format!(
            "{events_missing} events are missing from the hours of their apps, so the minutes of these hours and \
             the routes on their UTC days were skipped too"
        ));
    }
    if *events_expired > 0 {
        warnings.push(format!(
            "{events_expired} events are older than the retention period, and expire now; to keep them, restore into a new \
             cluster with a longer --retention"));
    }
    warnings
}

/// The number of partitions limits how many nodes and cores can share the work, and it cannot be raised later.
fn fewer_partitions(original: usize, restored: usize) -> Option<String> {
    (restored < original).then(|| {
        format!(
            "the original cluster had {original} partitions, and this one has only {restored}, which may be too few for the same \
             load; to keep the number, restore into a new cluster that was started with --partitions {original}"
        )
    })
}

/// Says how to put the cluster into service. Erasures come last, because a topic still has the records of erased events.
fn next_steps(sources: &[String]) -> String {
    if sources.is_empty() {
        return "repeat any erasure that was made after the backup".to_owned();
    }
    format!(
        "these sources are stopped: {}\n\
         1. A backup has no passwords. For a source with credentials, repeat its `hourmark source add`, which keeps the offsets.\n\
         2. Run `hourmark source resume NAME`, and wait until `hourmark source list` shows no lag.\n\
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
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/operations/restore-and-recovery.md");
        let manual = std::fs::read_to_string(path).unwrap();
        for steps in [manual.split_once("### After a restore").unwrap().1, &next_steps(&["shop".to_owned()])] {
            let places = ["source resume", "no lag", "erasure"].map(|step| steps.find(step).expect(step));
            assert!(places.is_sorted(), "{steps}");
        }
    }
}
