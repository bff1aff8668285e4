//! Counts what an erasure would remove besides the rollups of requests: calls, exemplars, retained events and quarantined entries.
//!
//! Only the leader counts, and it does so outside the log. Reading gigabytes of events during a checkpoint would delay every replica.

use super::command::ScopedCommand;
use super::rehearsal::rehearse;
use crate::error::{Error, damaged};
use crate::events;
use crate::segments::cursor::Cursors;
use crate::state::PartitionState;
use hourmark_model::domain::{ErasedDetails, ErasedSeries, Selection};
use hourmark_model::format::Command;
use hourmark_model::segment::{Bucket, Chunk, Entries, Merger, SeriesKey};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

impl PartitionState {
    /// Counts as of `consumed`. When the deadline passes, returns the counts so far, marked as incomplete.
    pub async fn survey(
        &self,
        selection: Selection,
        series: Option<ErasedSeries>,
        deadline: Instant,
    ) -> Result<ErasedDetails, Error> {
        let mut details = ErasedDetails::default();
        if cluster_base::planted::has("counts-only-rollups") {
            return Ok(details);
        }
        let scoped = Arc::new(ScopedCommand { command: Command::Count(selection), series });
        let finished = timeout_at(deadline, count(self, &scoped, &mut details)).await.ok().transpose()?;
        Ok(ErasedDetails { incomplete: details.incomplete || finished.is_none(), ..details })
    }
}

async fn count(state: &PartitionState, scoped: &Arc<ScopedCommand>, details: &mut ErasedDetails) -> Result<(), Error> {
    // A rehearsal finds the calls and the quarantined entries.
    *details += rehearse(state, Arc::clone(scoped)).await?.unreported();

    // Count the exemplars one hour at a time, so that the deadline can interrupt the work and keep a partial result.
    let tasks = &state.shared.environment.tasks;
    let buckets = Vec::from_iter(state.shared.lock().segments.buckets().keys().copied());
    for bucket in buckets {
        if bucket.has_exemplars() && scoped.command.selection().may_overlap(&bucket.hours()) {
            let (state, scoped) = (state.clone(), Arc::clone(scoped));
            *details += tasks.background(move || count_exemplars(&state, bucket, &scoped)).await?;
        }
    }

    // Count the retained events one page at a time, for the same reason.
    let end = state.applied().map_or(0, |applied| applied.next().0);
    let mut from = 0;
    while from < end {
        let (state, scoped) = (state.clone(), Arc::clone(scoped));
        let Some((found, next)) = tasks.background(move || events::count_erased(&state, from, &scoped)).await? else {
            break;
        };
        *details += found;
        from = next;
    }
    Ok(())
}

/// Counts the selected exemplars of one hour. Blocks.
fn count_exemplars(state: &PartitionState, bucket: Bucket, scoped: &ScopedCommand) -> Result<ErasedDetails, Error> {
    let selection = scoped.command.selection();
    let prefixes = match selection {
        Selection::Named(apps) => apps.keys().map(|app| SeriesKey::encode(app, None)).collect(),
        Selection::Prefix(prefix, _) => vec![prefix.as_bytes().to_vec()],
        Selection::Expired(_) => vec![Vec::new()],
    };
    let mut cursors = Cursors::new(Arc::clone(state.shared.lock().segments.buckets()));
    let mut entries = Entries::default();
    for prefix in prefixes {
        cursors.visit_prefix((bucket, bucket.windows()), &prefix, &mut |key, chunk, _| {
            if selection.overlaps(key.app_name(), &bucket.hours()) {
                entries.push(key, chunk, 0);
            }
            Ok(())
        })?;
    }

    // Merge before counting, because unmerged segments have more exemplars than a query would return.
    let mut details = ErasedDetails::default();
    let mut decoded = Ok(());
    let mut add = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
        let counted = chunk.exemplars(|exemplar| {
            let is_matching = scoped.series.as_ref().is_none_or(|series| {
                key.parts().route.is_some_and(|route| series.has_route(route))
                    || exemplar.each_label().any(|(name, value)| series.has_label(name.as_bytes(), value.as_bytes()))
            });
            details.exemplars += 1;
            details.matching_exemplars += u64::from(is_matching);
        });
        if counted.is_err() {
            decoded = counted;
        }
    };
    let merged = Merger::new(&state.shared.sketch).merge(&mut entries, &mut add);
    merged.and(decoded).map_err(|error| damaged(state.id(), &[], error))?;
    Ok(details)
}
