//! Removes erased rollups from the row store, in the background, and then their tombstone. Also removes expired minutes.
//!
//! It changes nothing that a reader sees and keeps no state: each step is one batch, and after a crash it begins again.

use super::remains;
use super::tombstones::Tombstone;
use super::walk::Walk;
use crate::blocks::Blocks;
use crate::blocks::packing::Packing;
use crate::error::Error;
use crate::rows::series::{Bucket, Series};
use crate::rows::{keys, prefix_end};
use crate::state::{Inner, PartitionState};
use cluster_base::Offset;
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::Block;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Blocks that one step looks at.
const STEP_BLOCKS: usize = 512;
/// Rows that one step changes, unless the breakdowns of a single block have more.
const STEP_ROWS: usize = 2048;

impl PartitionState {
    /// Whether the retention of this revision of the settings has been applied, and no erased or expired rows are left.
    pub fn is_swept(&self, revision: u64) -> bool {
        let inner = self.shared.lock();
        inner.summary.erasures.expiry.revision >= revision
            && inner.tombstones.0.is_empty()
            && inner.swept_minutes_from == inner.summary.minutes_from()
    }

    /// Sweeps all that may be swept now. Returns what explicit erasures have selected among that.
    pub(crate) async fn sweep(&self) -> Result<Vec<Selection>, Error> {
        let mut erased = Vec::new();
        loop {
            let next = self.next_to_sweep();
            // Before each tombstone, because it does not hide the minutes that had expired before it, and a scrub may follow.
            let is_done = self.sweep_minutes().await?;
            let Some((generation, tombstone)) = next.filter(|_| is_done) else { return Ok(erased) };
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
    }

    /// Removes the rows of expired minutes, as far as no crash can bring them back. Returns false if a snapshot may still need them.
    async fn sweep_minutes(&self) -> Result<bool, Error> {
        let (generation, first) = {
            let inner = self.shared.lock();
            if inner.swept_minutes_from == inner.durable_minutes_from || is_read(&inner) {
                return Ok(inner.swept_minutes_from == inner.durable_minutes_from);
            }
            (inner.generation, inner.durable_minutes_from)
        };
        let step = move |packing: &mut Packing<'_>| match packing.blocks.generation == generation {
            true => remove_some_minutes(packing, first),
            false => Err(Error::Replaced),
        };
        while self.repack(step).await? {}
        let mut inner = self.shared.lock();
        if inner.generation == generation {
            inner.swept_minutes_from = first;
        }
        Ok(true)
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

/// Removes some rows with the minutes of hours before `first`. They are one range, and need not be decoded. Returns whether there may be
/// more.
fn remove_some_minutes(packing: &mut Packing<'_>, first: Hour) -> Result<bool, Error> {
    let [from, to] = [Hour(0), first].map(|hour| packing.blocks.key(&Bucket::Minutes(hour).prefix()));
    let mut removed = 0;
    packing.blocks.rows.visit(&from, &to, &mut |key, _| {
        packing.batch.remove(key.to_vec());
        removed += 1;
        if removed < STEP_ROWS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(removed == STEP_ROWS)
}

/// One step. Returns where to go on, `None` at the end.
fn sweep_some(packing: &mut Packing<'_>, tombstone: &Tombstone, mut walk: Walk) -> Result<Option<Walk>, Error> {
    let blocks = packing.blocks;
    let first_buckets =
        [first_bucket(&blocks, Bucket::Day(Hour(0)))?, first_bucket(&blocks, Bucket::Minutes(Hour(0)))?];
    for _ in 0..STEP_BLOCKS {
        if packing.batch.len() >= STEP_ROWS {
            break;
        }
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
                sweep_breakdowns(packing, tombstone, &app, &block, first_buckets)?;
                packing.remove(&app, &block, |hour, stored| tombstone.hides(&app, hour, stored))?;
                walk.reach(Hour(block.last().0.saturating_add(1)));
            }
            None => walk.reach(hours.end),
        }
    }
    Ok(Some(walk))
}

/// Removes the erased routes and minutes of a block of an app's hours. They go in the same batch as these hours, which are the only way
/// to find them.
fn sweep_breakdowns(
    packing: &mut Packing<'_>,
    tombstone: &Tombstone,
    app: &Series,
    block: &Block,
    first_buckets: [Option<Bucket>; 2],
) -> Result<(), Error> {
    let (blocks, mut buckets) = (packing.blocks, BTreeSet::new());
    for (hour, _) in blocks.unpack(app, block)?.hours_from(Hour(0)).filter(|(hour, _)| tombstone.covers(app, *hour)) {
        let own = [Bucket::Day(hour.day()), Bucket::Minutes(hour)].into_iter().zip(first_buckets);
        buckets.extend(own.filter(|(own, first)| first.is_some_and(|first| first <= *own)).map(|(own, _)| own));
    }
    for bucket in buckets {
        let mut from = bucket.app_prefix(&app.app());
        let end = prefix_end(&from);
        while let Some((series, block)) = blocks.first_in(&from, &end)? {
            packing.remove(&series, &block, |window, stored| tombstone.hides(&series, window, stored))?;
            from = [series.suffix(block.last()), vec![0]].concat();
        }
    }
    Ok(())
}

/// Returns the first bucket in the store from `from` on, of the same kind. Most hours are older, and need no lookup.
fn first_bucket(blocks: &Blocks<'_>, from: Bucket) -> Result<Option<Bucket>, Error> {
    let from = from.prefix();
    Ok(blocks.first_in(&from, &prefix_end(&from[..1]))?.and_then(|(series, _)| series.bucket()))
}
