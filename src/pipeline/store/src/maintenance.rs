//! The background work after a partition has been opened: verifying the stored data, removing converted rows, and joining blocks that are
//! not full.
//!
//! Joining converts a store with one row for each hour into blocks. Joining changes no rollup and stores no progress. Each step is one
//! batch, and after a crash the work starts again and finds less to do.

use super::error::{Error, damaged};
use super::rows::{RowBatch, flush_since};
use super::state::{Condition, PartitionState, Shared};
use crate::blocks::packing::Packing;
use crate::rows::keys;
use crate::snapshot::Capture;
use crate::snapshot::install::Checker;
use crate::state::load::encode_current;
use crate::state::summary::Digest;
use cluster_base::environment::is_exhausted;
use futures::future::BoxFuture;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The delay between the opening of a partition and its upkeep, and also between retries of the upkeep.
const UPKEEP_AFTER: Duration = Duration::from_secs(10);

/// For this long after a partition was opened, its checks wait for a running import to pause.
const IMPORT_WAIT_MAX: Duration = Duration::from_mins(5);

/// Verification is postponed when the saved old values of changed rollups need this much memory, as can happen during an import.
const OVERLAY_BYTES_MAX: usize = 32 << 20;

/// How often the progress of joining is logged.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

impl PartitionState {
    /// Verifies a state that was just opened with data, and then joins its blocks. Verification is needed because sled may open damaged
    /// files without an error and continue with older rows.
    ///
    /// The upkeep waits until more urgent work is done. It also waits for the lock `turn`, because upkeep needs memory.
    pub(crate) async fn keep_up(&self, turn: &tokio::sync::Mutex<()>) -> Result<(), Error> {
        // A new replica needs no verification. It has read nothing from the disk, and checks each checkpoint while applying it.
        let mut is_verified = self.shared.lock().summary.consumed.is_none();
        loop {
            tokio::time::sleep(UPKEEP_AFTER).await;
            if self.waits_for_import() {
                continue;
            }
            let _turn = turn.lock().await;
            let work = async {
                if !is_verified {
                    self.check_stored().await?;
                    is_verified = true;
                    tracing::debug!(partition = self.shared.id.0, "verified the stored rollups");
                }
                self.remove_converted_rows().await?;
                self.join_blocks().await
            };
            match work.await {
                Err(Error::Rows(error)) if is_exhausted(&error) => {}
                Err(Error::Busy | Error::Replaced) => {}
                outcome => return outcome,
            }
        }
    }

    /// Returns whether checks should leave the CPU to an import for now.
    pub(crate) fn waits_for_import(&self) -> bool {
        self.shared.opened_at.elapsed() < IMPORT_WAIT_MAX && self.shared.lock().is_importing()
    }

    /// Reads the whole state in the background, and compares the state with the digest that is updated at every change. A mismatch means
    /// that the rows are damaged, and stops the node.
    pub fn verify(&self) -> BoxFuture<'_, Result<Digest, Error>> {
        Box::pin(async move { self.verify_with(|_, _| {}).await })
    }

    /// Like [`PartitionState::verify`], but `prepare` may account for parts of the state, which are then not read.
    pub(crate) async fn verify_with(&self, prepare: fn(&mut Checker, &mut Capture)) -> Result<Digest, Error> {
        let (shared, tasks) = (&self.shared, &self.shared.environment.tasks);
        let losses = shared.rows.losses();
        let (state, mut checker) =
            (self.clone(), Checker::new(shared.lock().identities_at_consumed.limits().clone(), &shared.sketch));
        let mut capture = tasks.blocking(move || state.capture()).await?;
        capture.limit_kept_bytes(OVERLAY_BYTES_MAX);
        prepare(&mut checker, &mut capture);
        let said = capture.summary().digest();

        // Read the capture as a receiver would read a snapshot, in steps so that other background work can run in between.
        let read = loop {
            let read;
            (capture, checker, read) = tasks
                .background(move || {
                    let read = checker.read_next(&mut capture);
                    (capture, checker, read)
                })
                .await;
            match read {
                Ok(true) => {}
                Ok(false) => break checker.finish().map(|_| said),
                Err(error) => break Err(error),
            }
        };
        match read {
            // This is not damage: a full disk has lost unflushed rows. These rows are still in memory, and will be written again.
            Err(Error::Snapshot(_)) if shared.rows.losses() != losses => {
                Err(Error::Rows(io::ErrorKind::StorageFull.into()))
            }
            Err(Error::Snapshot(what)) => {
                let error = damaged(shared.id, &[], what);
                shared.report(capture.generation(), &error);
                Err(error)
            }
            read => read,
        }
    }

    /// Joins all neighbouring blocks that are not full, a few at a time so that flushes need not wait long.
    pub(crate) async fn join_blocks(&self) -> Result<(), Error> {
        let (mut place, mut reported) = (None, Instant::now());
        loop {
            place = self.repack(move |packing| packing.join_some(place)).await?;
            let Some((series, _)) = &place else { return Ok(()) };
            if reported.elapsed() >= REPORT_INTERVAL {
                tracing::info!(partition = self.shared.id.0, reached = series.app_name(), "packing stored rollups");
                reported = Instant::now();
            }
        }
    }

    /// Changes blocks in one batch, in the background; durable on return.
    pub(crate) async fn repack<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Packing<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (shared, exclusive) = (Arc::clone(&self.shared), Arc::clone(&self.shared.writing).lock_owned().await);
        let step = move || {
            let _exclusive = exclusive;
            shared.repack(change)
        };
        self.shared.environment.tasks.background(step).await
    }
}

impl Shared {
    fn repack<T>(&self, change: impl FnOnce(&mut Packing<'_>) -> Result<T, Error>) -> Result<T, Error> {
        let (generation, running) = {
            let inner = self.lock();
            if inner.condition != Condition::Sound {
                return Err(Error::Closed);
            }
            (inner.generation, Some(inner.summary.running_hour()))
        };
        let stop_unless_full = |error: &io::Error| {
            self.lock().has_failed_write = true;
            if !is_exhausted(error) {
                self.environment.tasks.fail(format!("cannot pack rollups: {error}"));
            }
        };
        self.settle().inspect_err(stop_unless_full)?;
        let (losses, mut batch) = (self.rows.losses(), RowBatch::default());
        // Rewrite the row that names the generation, because its version tells older builds that the store may have blocks.
        batch.put(keys::current(self.id), encode_current(generation));
        let next = change(&mut Packing { blocks: self.blocks(generation), running, batch: &mut batch });
        let next = next.inspect_err(|error| self.report(generation, error))?;
        if batch.len() > 1 {
            self.rows.apply(batch).and_then(|()| flush_since(&*self.rows, losses)).inspect_err(stop_unless_full)?;
        }
        Ok(next)
    }
}
