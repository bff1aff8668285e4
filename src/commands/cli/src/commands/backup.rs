//! `hourmark backup`: writes a backup of a running cluster or of stopped nodes, and prunes old backups.

use crate::backups::{self, Online, Storage, Summary};
use crate::node_failure::node_failure;
use clap::ValueHint;
use cluster::environment::create_private_files;
use hourmark_backup::{Context, Written, back_up, prune};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::Output;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_console::signals::Signals;
use hourmark_node::{AcceptedLoss, open_data_directories};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Back up a cluster to a directory or a bucket
///
/// The backup has every event that was acknowledged before it began, the settings, the hashes of the API keys, and the
/// sources without their passwords. The cluster keeps serving. Later backups to the same target write only what has
/// changed. Erased data remains in older backups. The command needs an admin key.
///
/// If a majority of the nodes is permanently lost, stop a surviving node, back it up with --from-data-dir, and restore
/// the backup into a new cluster. The data directory is not changed.
///
/// s3:// needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and also reads AWS_SESSION_TOKEN, AWS_REGION and, for
/// compatible servers, AWS_ENDPOINT_URL. gs:// needs GOOGLE_APPLICATION_CREDENTIALS. az:// needs AZURE_STORAGE_ACCOUNT
/// with AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, and also reads AZURE_STORAGE_ENDPOINT.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Back up to a directory
  hourmark backup /mnt/backups/hourmark

  # Back up to S3, and keep the newest 48 backups
  hourmark backup s3://my-bucket/hourmark --keep 48

  # Save the data of a stopped node after losing the majority
  hourmark backup --from-data-dir /var/lib/hourmark /mnt/backups/rescue")]
pub struct Arguments {
    /// A directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX
    #[arg(value_hint = ValueHint::DirPath)]
    target: PathBuf,
    /// After the backup, delete all but the newest N backups of this cluster
    #[arg(long, value_name = "N", value_parser = backup_count)]
    keep: Option<NonZeroUsize>,
    /// Only list the backups in the target
    #[arg(long, conflicts_with_all = ["keep", "from_data_dir"])]
    list: bool,
    /// Only delete all but the newest --keep backups of each cluster, and the files of failed backups
    #[arg(long, requires = "keep", conflicts_with_all = ["list", "from_data_dir"])]
    prune: bool,
    /// Read the data directory of a stopped node instead of a cluster. Repeat it for each surviving node
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    from_data_dir: Vec<PathBuf>,
    /// Leave out what only damaged files have, and list what is missing
    #[arg(long, requires = "from_data_dir")]
    skip_damaged: bool,
    /// Back up a partition as empty if no data directory has it. Its events are lost. Implies --skip-damaged
    #[arg(long, requires = "from_data_dir")]
    allow_missing_partitions: bool,
    /// Where to put the temporary copy of the data directories [default: next to the first one]
    #[arg(long, value_name = "DIR", requires = "from_data_dir", value_hint = ValueHint::DirPath)]
    scratch_dir: Option<PathBuf>,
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

/// Writes the backup, prunes, and prints the summary.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    if arguments.list || arguments.prune {
        backups::require_existing(&arguments.target)?;
    }
    if arguments.list {
        let context = backups::context(arguments.storage.open(&arguments.target)?, arguments.timeout.duration);
        return backups::list(&context, arguments.output.format()).await;
    }
    // Without this, a signal would leave the locks and the copy of the data directories behind.
    let mut signals = Signals::with_hangup()?;
    let target = arguments.storage.create(&arguments.target)?;
    let context = backups::context(target.clone(), arguments.timeout.duration);
    tokio::select! {
        outcome = back_up_and_prune(arguments, context) => return outcome,
        () = signals.next() => {}
    }
    // A second signal ends the wait for a target that does not respond.
    tokio::select! {
        () = target.unlock() => {}
        () = signals.next() => {}
    }
    Err(Failure::new(Exit::Failed, "the backup was interrupted; run the command again"))
}

fn backup_count(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse().map_err(|_| "expected a whole number of at least 1")
}

async fn back_up_and_prune(arguments: &Arguments, context: Context) -> Outcome {
    if let Some(keep) = arguments.keep.filter(|_| arguments.prune) {
        return backups::prune(&context, keep).await;
    }
    let written = if arguments.from_data_dir.is_empty() {
        back_up_cluster(arguments, &context).await?
    } else {
        back_up_directories(arguments, &context).await?
    };
    let Written { manifest, reused, chunks_repaired, chunks_written, bytes_written, unreported, other_cluster } =
        written;
    let mut summary = Summary::of(&manifest);
    summary.chunks_written = Some(chunks_written);
    summary.bytes_written = Some(bytes_written);
    summary.warnings.extend(unreported.map(|why| format!("the cluster's metric does not show this backup: {why}")));
    summary.warnings.extend(other_cluster.map(|other| {
        format!(
            "the target's earlier backups are of the cluster {other}, but this one is of the cluster {}; unless you have restored \
             into a new cluster, check --server and that each node has its own data directory",
            manifest.metadata.cluster_id
        )
    }));
    if chunks_repaired > 0 {
        summary.warnings.push(format!(
            "replaced damaged chunks in the target, or archived ones: {chunks_repaired}; check its storage and its lifecycle \
             rules, and verify the older backups"
        ));
    }
    if let Some(keep) = arguments.keep {
        let pruned = prune(&context, &manifest.metadata.cluster_id, keep, &reused).await.map_err(|error| {
            let Failure { exit, message } = backups::failure(error);
            Failure::new(exit, format!("wrote backup {}, but could not delete old backups: {message}", manifest.name))
        })?;
        summary.backups_deleted = Some(pruned.backups_deleted);
        summary.chunks_deleted = Some(pruned.chunks_deleted);
        summary.warnings.extend(pruned.warning);
    }
    drop(context);
    summary.print(arguments.output.format())?;
    tell(format_args!("wrote backup {}", manifest.name));
    Ok(())
}

async fn back_up_cluster(arguments: &Arguments, context: &Context) -> Result<Written, Failure> {
    let cluster = Online::new(&arguments.connection, arguments.timeout.duration)?;
    back_up(context, &cluster.remote).await.map_err(|error| match cluster.failure(error) {
        failure if failure.exit == Exit::Unavailable => failure.with_lost_majority_hint(),
        failure => failure,
    })
}

async fn back_up_directories(arguments: &Arguments, context: &Context) -> Result<Written, Failure> {
    create_private_files();
    let scratch = create_scratch(&arguments.from_data_dir, arguments.scratch_dir.as_deref())?;
    let accepted = match (arguments.allow_missing_partitions, arguments.skip_damaged) {
        (true, _) => AcceptedLoss::Partitions,
        (false, true) => AcceptedLoss::DamagedFiles,
        (false, false) => AcceptedLoss::Nothing,
    };
    tell(format_args!("copying the data to {} and replaying its log", scratch.path().display()));
    let source =
        open_data_directories(&arguments.from_data_dir, scratch.path(), accepted).await.map_err(node_failure)?;
    back_up(context, &*source).await.map_err(backups::failure)
}

/// The default is next to the first directory, because /tmp may be in memory.
fn create_scratch(directories: &[PathBuf], chosen: Option<&Path>) -> Result<TempDir, Failure> {
    let resolve = |flag: &str, path: &Path| {
        path.canonicalize().map_err(|error| Failure::new(Exit::Usage, format!("{flag} {}: {error}", path.display())))
    };
    let directories: Vec<PathBuf> =
        directories.iter().map(|path| resolve("--from-data-dir", path)).collect::<Result<_, _>>()?;
    let parent = match chosen {
        Some(chosen) => resolve("--scratch-dir", chosen)?,
        None => directories[0].parent().unwrap_or(&directories[0]).to_owned(),
    };
    if directories.iter().any(|directory| parent.starts_with(directory)) {
        return Err(Failure::new(Exit::Usage, "--scratch-dir must be outside the data directories"));
    }
    tempfile::Builder::new().prefix(".hourmark-backup-").tempdir_in(&parent).map_err(|error| {
        let place = parent.display();
        Failure::new(Exit::Failed, format!("cannot copy the data to {place}: {error}; pass another --scratch-dir"))
    })
}
