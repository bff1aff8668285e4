//! Removes erased rollups from the segments and the row store in the background, and then removes their tombstone.
//!
//! The sweep changes nothing that a reader sees, and stores no progress. Each step is one batch, and after a crash the sweep starts again.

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

/// How many blocks one step examines.
const STEP_BLOCKS: usize = 512;

impl PartitionState {
    /// Returns whether the retention settings of this revision have been applied, and no erased or expired rows are left.
    pub fn is_swept(&self, revision: u64) -> bool {
        let inner = self.shared.lock();
        inner.summary.erasures.expiry.revision >= revision && inner.tombstones.0.is_empty()
    }

    /// Returns whether an explicit erasure waits for its sweep.
    pub(crate) fn has_unswept_erasures(&self) -> bool {
        self.shared.lock().tombstones.0.iter().any(|tombstone| tombstone.is_explicit())
    }

    /// Sweeps all tombstones that can be swept now. Returns the selections of the explicit erasures among them.
    pub(crate) async fn sweep(&self) -> Result<Vec<Selection>, Error> {
        let mut erased = Vec::new();
        while let Some((generation, tombstone)) = self.next_to_sweep() {
            // A scrub may follow, so all other copies of the data must be removed too. Converted rows and expired segments may have some.
            self.remove_converted_rows().await?;
            self.sweep_events(&tombstone).await?;
            if !self.sweep_segments(tombstone.offset).await? {
                break;
            }

            // Sweep the row store last, because its final batch removes the stored tombstone, which the files need until they are clean.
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

    /// Returns the oldest tombstone, unless the hidden rollups are still needed. A snapshot may be reading these rollups, and until the
    /// tombstone is durable, a restart has to count them again.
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

/// Does one step of the sweep. Returns the position for the next step; `None` at the end.
fn sweep_some(packing: &mut Packing<'_>, tombstone: &Tombstone, mut walk: Walk) -> Result<Option<Walk>, Error> {
    let blocks = packing.blocks;
    for _ in 0..STEP_BLOCKS {
        let next = walk.next(&tombstone.selection, |prefix, after| {
            let from = after.map_or_else(|| keys::app_from(prefix), keys::app_end);
            Ok(blocks.first_in(&from, &prefix_end(&keys::app_from(prefix)))?.map(|(series, _)| series.app()))
        });
        let Some((app, hours)) = next? else {
            packing.batch.remove(blocks.key(&keys::tombstone(tombstone.offset)));
            // An expiry triggers no scrub. Data expires every hour, and a scrub copies the whole store, which would be far too costly.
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
