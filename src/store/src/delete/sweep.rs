//! Removes erased rollups from the segments and the row store, in the background, and then their tombstone.
//!
//! It changes nothing that a reader sees and keeps no state: each step is one batch, and after a crash it begins again.

use super::remains;
use super::tombstones::Tombstone;
use super::walk::Walk;
use crate::blocks::packing::Packing;
use crate::error::Error;
use crate::rows::series::Series;
use crate::rows::{keys, prefix_end};
use crate::state::{Inner, PartitionState};
use cluster_base::Offset;
use hourmark_model::domain::{Hour, Selection};
use std::sync::Arc;

/// Blocks that one step looks at.
const STEP_BLOCKS: usize = 512;

impl PartitionState {
    /// Whether the retention of this revision of the settings has been applied, and no erased or expired rows are left.
    pub fn is_swept(&self, revision: u64) -> bool {
        let inner = self.shared.lock();
        inner.summary.erasures.expiry.revision >= revision && inner.tombstones.0.is_empty()
    }

    /// Returns whether an explicit erasure waits for its sweep.
    pub(crate) fn has_unswept_erasures(&self) -> bool {
        self.shared.lock().tombstones.0.iter().any(|tombstone| tombstone.is_explicit())
    }

    /// Sweeps all that may be swept now. Returns what explicit erasures have selected among that.
    pub(crate) async fn sweep(&self) -> Result<Vec<Selection>, Error> {
        let mut erased = Vec::new();
        while let Some((generation, tombstone)) = self.next_to_sweep() {
            // A scrub may follow, so no other copy may be left: in rows that were converted, or in segments that have expired.
            self.remove_converted_rows().await?;
            self.sweep_events(&tombstone).await?;
            if !self.sweep_segments(tombstone.offset).await? {
                break;
            }
            let mut left = Some(Walk::default());
            while let Some(walk) = left {
                let tombstone = Arc::clone(&tombstone);
                let step = move |packing: &mut Packing<'_>| match packing.blocks.generation == generation {
                    true => sweep_some(packing, &tombstone, walk),
                    false => Err(Error::Replaced),
                };
                left = self.repack(step).await?;
            }
            self.shared.lock().tombstones.0.retain(|other| !Arc::ptr_eq(other, &tombstone));
            tracing::info!(
                partition = self.shared.id.0,
                offset = tombstone.offset,
                "deleted erased rollups from the store"
            );
            erased.extend(tombstone.is_explicit().then(|| tombstone.selection.clone()));
        }
        Ok(erased)
    }

    /// The oldest tombstone, unless what it hides is still needed: by a snapshot, or after a crash to count it again.
    fn next_to_sweep(&self) -> Option<(keys::Generation, Arc<Tombstone>)> {
        let inner = self.shared.lock();
        let tombstone = inner.tombstones.0.first()?;
        let is_durable = inner.durable.position.is_some_and(|durable| durable.offset >= Offset(tombstone.offset));
        (is_durable && !is_read(&inner)).then(|| (inner.generation, Arc::clone(tombstone)))
    }
}

fn is_read(inner: &Inner) -> bool {
    inner.snapshots.iter().any(|overlay| overlay.strong_count() > 0)
}

/// One step. Returns where to go on, `None` at the end.
fn sweep_some(packing: &mut Packing<'_>, tombstone: &Tombstone, mut walk: Walk) -> Result<Option<Walk>, Error> {
    let blocks = packing.blocks;
    for _ in 0..STEP_BLOCKS {
        let next = walk.next(&tombstone.selection, |prefix, after| {
            let from = after.map_or_else(|| keys::app_from(prefix), keys::app_end);
            Ok(blocks.first_in(&from, &prefix_end(&keys::app_from(prefix)))?.map(|(series, _)| series.app()))
        });
        let Some((app, hours)) = next? else {
            packing.batch.remove(blocks.key(&keys::tombstone(tombstone.offset)));
            // A scrub copies the whole store, which would be far too much work for the hour that expires every hour.
            if tombstone.is_explicit() {
                remains::note(packing.batch);
            }
            return Ok(None);
        };
        let app = Series::of_app(&app);
        match blocks.at(&app, hours.start)?.filter(|block| block.first() < hours.end) {
            Some(block) => {
                packing.remove(&app, &block, |hour, stored| tombstone.hides(&app, hour, stored))?;
                walk.reach(Hour(block.last().0.saturating_add(1)));
            }
            None => walk.reach(hours.end),
        }
    }
    Ok(Some(walk))
}
