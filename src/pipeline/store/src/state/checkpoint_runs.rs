//! The routes and minutes of a checkpoint that is being applied. Pure.

use super::Shared;
use crate::segments::runs::{self, NewRuns};
use crate::stored::cells;
use bytes::Bytes;
use hourmark_model::domain::{AppId, Expiry, Hour, Rollup};
use hourmark_model::format::{Cell, CheckpointReader, Error};
use hourmark_model::segment::{self, Runs};

/// A step checks whole runs until it has checked this many bytes, which takes about a millisecond.
const STEP_BYTES: usize = 128 << 10;

/// The runs that have not been checked yet.
pub struct CheckpointRuns {
    unchecked: Runs,
    /// The cells so far, if the checkpoint is from a cluster below feature level 8.
    cells: Option<Vec<(AppId, Hour, Cell)>>,
    are_encoded: bool,
}

impl CheckpointRuns {
    /// Extracts the runs of a checkpoint.
    pub fn new(checkpoint: &CheckpointReader<Bytes>) -> Result<CheckpointRuns, Error> {
        let runs = segment::checkpoint_runs(checkpoint)?;
        let cells = checkpoint.has_breakdowns().then(Vec::new);
        Ok(CheckpointRuns { are_encoded: runs.is_some(), unchecked: runs.unwrap_or_default(), cells })
    }

    /// Returns whether the checkpoint's version has routes and minutes. Valid before the first check.
    pub fn is_expected(&self) -> bool {
        self.are_encoded || self.cells.is_some()
    }

    /// Returns whether the checkpoint encodes its routes and minutes as runs.
    pub fn are_encoded(&self) -> bool {
        self.are_encoded
    }

    /// Returns the bytes that are left to check.
    pub fn remaining(&self) -> usize {
        self.unchecked.values().flatten().map(Bytes::len).sum()
    }

    /// Collects the cells of a delta. In a checkpoint without runs, the cells determine whether the delta has minutes.
    pub fn add_cells(&mut self, app: &AppId, hour: Hour, delta: &mut Rollup, cells: Vec<Cell>) {
        if !self.are_encoded {
            let in_minutes = cells.iter().filter(|cell| cell.minute.is_some()).map(|cell| cell.rollup.count());
            delta.set_has_minutes(in_minutes.sum::<u64>() == delta.count());
        }
        if let Some(all) = &mut self.cells {
            all.extend(cells.into_iter().map(|cell| (app.clone(), hour, cell)));
        }
    }

    /// Checks some runs and moves them to `checked`. Returns whether any runs are left. Call this after the last delta.
    ///
    /// The minutes before `minutes_from` are left out, and so are the hours that have expired according to `expiry`.
    pub fn check_some(
        &mut self,
        shared: &Shared,
        minutes_from: Hour,
        expiry: Option<&Expiry>,
        checked: &mut NewRuns,
    ) -> Result<bool, Error> {
        if let Some(cells) = self.cells.take() {
            self.unchecked = cells::to_runs(cells, &shared.sketch)?;
        }
        let mut bytes = 0;
        while bytes < STEP_BYTES
            && let Some((bucket, mut pages)) = self.unchecked.pop_first()
        {
            if bucket.has_minutes_before(minutes_from) {
                continue;
            }
            if bucket.has_exemplars() && pages.is_empty() {
                checked.exemplars_from = bucket.hours().end;
            }
            bytes += pages.iter().map(Bytes::len).sum::<usize>();
            if let Some(expiry) = expiry {
                pages = runs::unexpired(bucket, &pages, expiry, &shared.sketch)?;
            }
            checked.add(&shared.files, bucket, pages, &shared.sketch)?;
        }
        Ok(!self.unchecked.is_empty())
    }
}
