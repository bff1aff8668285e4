//! Lists and prunes the backups in a target, without a cluster.

use super::failure;
use super::summary::Summary;
use hourmark_backup::{Context, Error, Pruned, read_manifest};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, json};
use hourmark_console::process::tell;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

/// Prints the backups, newest first.
pub async fn list(context: &Context, format: Format) -> Outcome {
    let backups = summaries(context).await?;
    output::print(&match format {
        Format::Table => Summary::table(&backups).fitted(1),
        Format::Csv => Summary::table(&backups).to_csv(),
        Format::Json => json(&serde_json::json!({ "backups": backups })),
    })
}

/// Keeps the newest backups of each cluster.
pub async fn prune(context: &Context, keep: NonZeroUsize) -> Outcome {
    let mut clusters = BTreeSet::from_iter(summaries(context).await?.into_iter().map(|backup| backup.cluster_id));
    // A target without a backup can still have the chunks of a failed one.
    clusters.extend(clusters.is_empty().then(String::new));
    for cluster in clusters {
        let pruned = hourmark_backup::prune(context, &cluster, keep, &BTreeSet::new()).await;
        let Pruned { backups_deleted, chunks_deleted, warning } = pruned.map_err(prune_failure)?;
        warning.iter().for_each(|warning| tell(format_args!("warning: {warning}")));
        tell(format_args!("backups deleted: {backups_deleted}, chunks deleted: {chunks_deleted}"));
    }
    Ok(())
}

fn prune_failure(error: Error) -> Failure {
    match error {
        Error::Damaged { .. } => Failure::new(
            Exit::Failed,
            format!("{error}\nThe older backups are kept until the newest is intact. Take a new backup."),
        ),
        other => failure(other),
    }
}

async fn summaries(context: &Context) -> Result<Vec<Summary>, Failure> {
    let mut summaries = Vec::new();
    for name in hourmark_backup::list(context).await.map_err(failure)? {
        match read_manifest(context, &name).await {
            Ok((manifest, _)) => summaries.push(Summary::of(&manifest)),
            Err(error @ (Error::Damaged { .. } | Error::Newer(_))) => tell(format_args!("warning: {name}: {error}")),
            Err(error) => return Err(failure(error)),
        }
    }
    Ok(summaries)
}
