//! Opens a partition's state, and decides whether its stored data can be trusted.

use super::freshness::Freshness;
use super::load::{self, Loaded};
use super::recent::Amount;
use super::tail::Tail;
use super::{Condition, Inner, PartitionState, Shared};
use crate::dedup::Limits;
use crate::error::{Error, damaged};
use crate::events;
use crate::rows::RowStore;
use crate::rows::damage::{self, Damage};
use crate::rows::keys::Generation;
use crate::segments::file::{Files, Segment, create_directory};
use crate::segments::publish::LoadFile;
use crate::snapshot::install::Checker;
use cluster_base::environment::Environment;
use cluster_base::{Offset, PartitionId};
use hourmark_model::domain::SketchConfig;
use hourmark_model::segment::Bucket;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Where a partition is stored. All methods block.
#[derive(Clone)]
pub struct StoredPartition {
    pub id: PartitionId,
    pub rows: Arc<dyn RowStore>,
    pub environment: Environment,
    pub sketch: SketchConfig,
    pub limits: Limits,
}

impl StoredPartition {
    /// Opens the state as of the last durable flush. After [`Error::Damaged`], the partition is marked.
    ///
    /// A marked partition is read completely, because an operator may have restored a file. If the partition is still damaged, an empty
    /// state is returned.
    pub fn open(&self) -> Result<PartitionState, Error> {
        // Zero if the row that names the current generation is damaged itself.
        let current = match load::current(self.id, &*self.rows) {
            Err(Error::Damaged { .. }) => Some(0),
            current => current?,
        };
        damage::forget_old(&self.environment, self.id, current.unwrap_or_default())?;
        let damage = Damage::of_rows(&self.environment, self.id, current.unwrap_or_default());
        if let Some(generation) = current
            && damage.is_known()?
        {
            return self.open_marked(generation, &damage);
        }
        self.load(&mut load_index).inspect_err(|error| {
            if matches!(error, Error::Damaged { .. }) {
                damage.mark();
            }
        })
    }

    /// Like [`StoredPartition::open`], but returns an empty state if the stored state ends before the offset `purged`.
    ///
    /// Such a stored state is consistent, but must not be used. The newer files are missing from its list, and so would all be deleted.
    pub fn open_before_log(&self, purged: Option<Offset>) -> Result<PartitionState, Error> {
        if !load::consumed(self.id, &*self.rows).is_ok_and(|consumed| consumed < purged) {
            return self.open();
        }
        tracing::error!(
            partition = self.id.0,
            "rollups/db is damaged or outdated, because it ends before the log begins; keeping all files until the partition is rebuilt"
        );
        let generation = load::current(self.id, &*self.rows)?.unwrap_or(0);
        self.build(
            load::empty(self.id, &*self.rows, generation, self.limits.clone())?,
            Some(generation),
            &mut load_index,
        )
    }

    fn open_marked(&self, generation: Generation, damage: &Damage) -> Result<PartitionState, Error> {
        let loaded = self.load(&mut |files, bucket, number| files.check(bucket, number).map(Some));
        match loaded.and_then(PartitionState::verified) {
            Ok(state) => {
                tracing::info!(partition = self.id.0, "checked the stored rollups again, and found no damage");
                damage.forget()?;
                Ok(state)
            }
            Err(error @ Error::Damaged { .. }) => {
                tracing::error!(%error, "the stored rollups are corrupt; rebuilding them from the log or from another node");
                // The directory itself may be what is missing.
                create_directory(&*self.environment.disk)?;
                let empty = load::empty(self.id, &*self.rows, generation, self.limits.clone())?;
                self.build(empty, Some(generation), &mut load_index)
            }
            Err(error) => Err(error),
        }
    }

    /// Loads the current generation, whether it is marked or not.
    pub fn load(&self, load_file: &mut LoadFile<'_>) -> Result<PartitionState, Error> {
        self.build(load::partition(self.id, &*self.rows, self.limits.clone())?, None, load_file)
    }

    /// Completes a loaded state. The rows of `damaged_generation` are kept until some data of the new state is durable.
    pub fn build(
        &self,
        mut loaded: Loaded,
        damaged_generation: Option<Generation>,
        load_file: &mut LoadFile<'_>,
    ) -> Result<PartitionState, Error> {
        let StoredPartition { id, rows, environment, sketch, .. } = self.clone();
        let (files, segments) = load::segments(id, &*rows, &environment, &mut loaded, &sketch, load_file)?;
        let (event_files, events) = events::publish::load(&*rows, (id, loaded.generation), &environment.disk)?;
        loaded.is_outdated |= events.retirement.has_retired() && loaded.summary.consumed.is_some();
        let durable = loaded.summary.durable();
        let (consumed, durable_position) = (loaded.summary.reached(), durable.position);
        // The watermark is the only stored hint of how old the rollups are.
        let age = environment.clock.since_epoch().saturating_sub(Duration::from_millis(loaded.summary.watermark_ms));
        let inner = Inner {
            generation: loaded.generation,
            identities_at_applied: loaded.identities.untracked(),
            identities_at_consumed: loaded.identities,
            summary: loaded.summary,
            tail: Tail::default(),
            tombstones: loaded.tombstones,
            segments,
            events,
            lost: BTreeMap::new(),
            quarantine_changes: 0,
            restore_steps: 0,
            recent_dirty: Amount::default(),
            flushing: Amount::default(),
            share: None,
            has_failed_write: false,
            durable,
            epoch: 0,
            snapshots: Vec::new(),
            condition: Condition::Sound,
            is_changing: false,
            freshness: Freshness::new(age),
            consumed_at: Instant::now(),
            behind_since: loaded.is_outdated.then(Instant::now),
            imported_at: None,
            applied_bytes: 0,
            consumed_bytes: 0,
            durable_bytes: 0,
        };
        let shared = Shared {
            id,
            rows,
            files,
            event_files,
            environment,
            sketch,
            damaged_generation,
            is_on_trial: AtomicBool::new(false),
            recent: Mutex::default(),
            inner: Mutex::new(inner),
            long_holds: AtomicUsize::new(0),
            writing: Arc::default(),
            last_check: Mutex::default(),
            quarantined_hours: Mutex::default(),
            lossy_apps: Mutex::default(),
            opened_at: Instant::now(),
            compacting: tokio::sync::Mutex::default(),
            consumed: watch::channel(consumed).0,
            durable: watch::channel(durable_position).0,
        };
        Ok(PartitionState { shared: Arc::new(shared) })
    }
}

impl PartitionState {
    /// Like [`PartitionState::verify`], for a state that nothing uses yet. Damage does not stop the node.
    pub(crate) fn verified(self) -> Result<PartitionState, Error> {
        self.shared.is_on_trial.store(true, Ordering::Relaxed);
        let limits = self.shared.lock().identities_at_consumed.limits().clone();
        let mut checker = Checker::new(limits, &self.shared.sketch);
        let read = self.capture().and_then(|mut capture| {
            while checker.read_next(&mut capture)? {}
            checker.finish()
        });
        self.shared.is_on_trial.store(false, Ordering::Relaxed);
        match read {
            Err(Error::Snapshot(what)) => Err(damaged(self.id(), &[], what)),
            read => read.map(|_| self),
        }
    }

    /// Marks a partition as suspect. The next opening then reads all stored data, and replaces the data if it is damaged.
    pub async fn mark_suspect(&self) {
        let shared = &self.shared;
        let damage = Damage::of_rows(&shared.environment, shared.id, shared.lock().generation);
        shared.environment.tasks.blocking(move || damage.mark()).await;
    }
}

fn load_index(files: &Files, bucket: Bucket, number: u64) -> Result<Option<Segment>, Error> {
    files.load(bucket, number).map(Some)
}
