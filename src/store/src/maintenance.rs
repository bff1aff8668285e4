//! What is done in the background once a partition has been opened: the data that it was opened with is verified, converted rows
//! are removed, and blocks that are not full are joined.
//!
//! Joining is what brings a store with one row for each hour into blocks. It changes no rollup and keeps no state: each step is one
//! batch, and after a crash it begins again and finds less to do.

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
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long after a partition was opened its upkeep begins, and how long it waits when it cannot be done now.
const UPKEEP_AFTER: Duration = Duration::from_secs(10);

/// How long after a partition was opened its checks wait for an import to pause.
const IMPORT_WAIT_MAX: Duration = Duration::from_mins(5);

/// Verifying is put off when the old values of rollups that have changed meanwhile take this much memory, as in an import.
const OVERLAY_BYTES_MAX: usize = 32 << 20;

/// How often joining says how far it has come.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

impl PartitionState {
    /// Verifies a state that was just opened with data, because sled may open damaged files without an error and continue with older
    /// rows, and then joins its blocks. Waits until more urgent work is done, and for its `turn`, because that takes memory.
    pub(crate) async fn keep_up(&self, turn: &tokio::sync::Mutex<()>) -> Result<(), Error> {
        // A new replica has read nothing from the disk, and checks each checkpoint as it applies it.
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

    /// Returns whether checks should leave the processor to an import for now.
    pub(crate) fn waits_for_import(&self) -> bool {
        self.shared.opened_at.elapsed() < IMPORT_WAIT_MAX && self.shared.lock().is_importing()
    }

    /// Reads the whole state in the background, and compares it with the digest that is updated at every change. If they differ,
    /// the rows are damaged and the node stops.
    pub async fn verify(&self) -> Result<Digest, Error> {
        self.verify_with(|_, _| {}).await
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
            // Not damage: the full disk lost rows that were not flushed. They are still in memory, and are written again.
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
        batch.put(keys::current(self.id), encode_current(generation));
        let next = change(&mut Packing { blocks: self.blocks(generation), running, batch: &mut batch });
        let next = next.inspect_err(|error| self.report(generation, error))?;
        if batch.len() > 1 {
            self.rows.apply(batch).and_then(|()| flush_since(&*self.rows, losses)).inspect_err(stop_unless_full)?;
        }
        Ok(next)
    }
}
