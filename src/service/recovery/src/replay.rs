//! Brings the stored rollups of a stopped node's replica up to the end of its log, with the aggregator that a leader would run.
//!
//! It applies the whole log, including entries that the node did not know to be committed, because those may have been acknowledged.

use super::exports::checkpoint_through;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Clock, Environment, Tasks, WallClock, lock};
use cluster::offline::ReplicaLog;
use cluster::{Committed, LogPosition, Offset, PAYLOAD_BYTES_MAX, Payload, ReaderPosition, StateMachine as _, Term};
use hourmark_aggregate::{Aggregation, FindPartition, Partition, ProposeError};
use hourmark_metrics::Metrics;
use hourmark_model::domain::{Acceptance, AppId, Expiry, Hour, MinuteRetention, Route, SketchConfig, Window};
use hourmark_model::format::{Checkpoint, CheckpointReader, CheckpointResult, Consumed, Entry, MinuteLimits};
use hourmark_scan::{DayLabels, FilledHours};
use hourmark_store::reconstruction::Shortfall;
use hourmark_store::{PartitionState, Policy, Store};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Bytes of the log that are applied at a time.
const READ_BYTES_MAX: usize = 4 << 20;

const FAILURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An aggregator that fails is restarted forever. After this time without a checkpoint, the replay gives up.
const STALL_MAX: Duration = Duration::from_secs(600);

/// A replica of a stopped node.
pub struct StoppedReplica {
    pub environment: Environment,
    pub store: Store,
    pub state: PartitionState,
    pub log: ReplicaLog,
    /// What it lacks, if it had to be reconstructed.
    pub shortfall: Option<Shortfall>,
}

impl StoppedReplica {
    /// Returns whether it cannot recognize retries. Its events then count only if a checkpoint proves that none of them is one.
    fn lacks_identities(&self) -> bool {
        self.shortfall.as_ref().is_some_and(|shortfall| shortfall.lacks_identities)
    }
}

/// The cluster's settings for aggregation.
#[derive(Clone)]
pub struct Settings {
    pub sketch: SketchConfig,
    pub lateness: Duration,
    pub window: Window,
    /// The share of one partition; `None` if the cluster could not store minutes.
    pub minutes: Option<MinuteRetention>,
}

/// Applies and aggregates all entries of the replica's log.
pub async fn replay(replica: &StoppedReplica, settings: &Settings) -> io::Result<()> {
    let stamp_ms = apply_log(replica).await?;
    let last = replica.log.last();
    if replica.state.consumed().through >= Some(last.offset) || replica.lacks_identities() {
        return Ok(());
    }
    let partition = Arc::new(ReplayedPartition {
        state: replica.state.clone(),
        log: replica.log.clone(),
        settings: settings.clone(),
        tasks: replica.environment.tasks.clone(),
        applied: watch::Sender::new(Some(last.offset)),
        applying: Arc::default(),
        failure: OnceLock::new(),
    });
    // Today's time would expire minutes and seal hours that the cluster had not.
    let clock = WallClock::new(StoppedClock(Duration::from_millis(stamp_ms)));
    let environment = Environment { clock, ..replica.environment.clone() };
    let bounds = hourmark_aggregate::Settings::new(
        settings.sketch.clone(),
        settings.lateness,
        Some(hourmark_aggregate::PROMPT_INTERVAL),
    );
    let found: Arc<dyn Partition> = partition.clone();
    let find: FindPartition = Arc::new(move |_| Some(found.clone()));
    let (_leaderships, led) = watch::channel(BTreeMap::from([(replica.state.id(), last.term)]));
    let started = Aggregation::start(environment, bounds, Metrics::new().aggregate.clone(), find, led).await;
    let aggregation = started.map_err(|error| io::Error::other(error.to_string()))?;
    let aggregated = partition.wait_until_aggregated(&aggregation).await;
    aggregation.shutdown().await;
    aggregated
}

/// Applies the entries that the stored state lacks. Returns the latest time that they or the state tell, in ms since the epoch.
async fn apply_log(replica: &StoppedReplica) -> io::Result<u64> {
    let mut stamp_ms = replica.state.consumed().watermark_ms;
    loop {
        let from = replica.state.applied().map_or(Offset(0), Offset::next);
        let mut entries = replica.log.read(from, READ_BYTES_MAX).await?;
        if entries.is_empty() {
            return Ok(stamp_ms);
        }
        for entry in &mut entries {
            if let Payload::Data(payload) = &entry.payload {
                stamp_ms = stamp_ms.max(Entry::stamp_of(payload).unwrap_or(0));
                // All later checkpoints continue this one, so they have no effect either.
                if replica.lacks_identities() && has_duplicates(payload) {
                    entry.payload = Payload::Blank;
                }
            }
        }
        let state = replica.state.clone();
        let apply = move || entries.into_iter().try_for_each(|entry| state.apply(entry).map(drop));
        replica.environment.tasks.blocking(apply).await?;
        // `apply` does not wait for flushes, so the changed rollups of a long log would pile up in memory.
        let (backlog, policy) = (replica.state.backlog(), Policy::default());
        if backlog.dirty_rows >= policy.rows_max || backlog.dirty_bytes >= policy.row_bytes_max {
            replica.store.flush().await?;
        }
    }
}

/// Returns whether an entry is a checkpoint that has left out retries.
fn has_duplicates(entry: &[u8]) -> bool {
    let checkpoint = Entry::checkpoint(entry).and_then(|bytes| CheckpointReader::new(bytes).ok());
    checkpoint.is_some_and(|checkpoint| checkpoint.head().tally.duplicate > 0)
}

struct StoppedClock(Duration);

impl Clock for StoppedClock {
    fn since_epoch(&self) -> Duration {
        self.0
    }
}

/// A partition whose log has ended. New checkpoints go to the state only: the aggregator has no use for reading them back.
struct ReplayedPartition {
    state: PartitionState,
    log: ReplicaLog,
    settings: Settings,
    tasks: Tasks,
    applied: watch::Sender<Option<Offset>>,
    /// Held while a checkpoint is applied, because that of a replaced aggregator may still be in progress.
    applying: Arc<Mutex<()>>,
    /// The first error that a new aggregator would meet again.
    failure: OnceLock<String>,
}

impl ReplayedPartition {
    async fn wait_until_aggregated(&self, aggregation: &Aggregation) -> io::Result<()> {
        let last = self.log.last().offset;
        let mut progress = (self.state.consumed().through, Instant::now());
        while timeout(FAILURE_CHECK_INTERVAL, checkpoint_through(aggregation, &self.state, last)).await.is_err() {
            if let Some(reason) = self.failure.get() {
                return Err(io::Error::other(reason.clone()));
            }
            let through = self.state.consumed().through;
            if through != progress.0 {
                progress = (through, Instant::now());
            } else if progress.1.elapsed() > STALL_MAX {
                return Err(io::Error::other("the aggregator makes no progress"));
            }
        }
        Ok(())
    }

    fn fail(&self, error: &io::Error) {
        self.failure.get_or_init(|| error.to_string());
    }
}

#[async_trait]
impl Partition for ReplayedPartition {
    fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.applied.subscribe()
    }

    async fn tail(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>> {
        self.log.read(from, bytes_max).await.inspect_err(|error| self.fail(error))
    }

    fn bound_lag(&self, _: ReaderPosition) {}

    fn entry_bytes_max(&self) -> usize {
        PAYLOAD_BYTES_MAX
    }

    fn check(&self, checkpoint: &Checkpoint) -> Result<(), String> {
        self.state.check(checkpoint).map_err(|error| error.to_string())
    }

    async fn propose(&self, _: Term, entry: Bytes, _: Instant) -> Result<CheckpointResult, ProposeError> {
        let (state, applying, last) = (self.state.clone(), self.applying.clone(), self.log.last());
        let apply = move || {
            let _applying = lock(&applying);
            let position = LogPosition { offset: state.applied().map_or(Offset(0), Offset::next), ..last };
            state.apply(Committed { position, payload: Payload::Data(entry) })
        };
        let response = self.tasks.blocking(apply).await.inspect_err(|error| self.fail(error));
        let response = response.map_err(|error| ProposeError::Unknown(error.to_string()))?;
        CheckpointResult::decode(&response).map_err(|error| ProposeError::Unknown(error.to_string()))
    }

    fn consumed(&self) -> Consumed {
        self.state.consumed()
    }

    fn expiry(&self) -> Expiry {
        self.state.expiry()
    }

    fn window(&self) -> Window {
        self.settings.window
    }

    fn minute_retention(&self) -> Option<MinuteRetention> {
        self.settings.minutes
    }

    fn minutes_from(&self) -> Hour {
        self.state.minutes_from()
    }

    fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        self.state.minutes_within(limits)
    }

    fn stored_routes(&self, app: &AppId, day: Hour) -> io::Result<Vec<Route>> {
        Ok(self.state.reader().routes(app, day)?)
    }

    fn stored_labels(&self, app: &AppId, day: Hour) -> io::Result<DayLabels> {
        Ok(self.state.reader().stored_labels(app, day)?)
    }

    fn stored_hours_near(&self, app: &AppId, hour: Hour) -> io::Result<FilledHours> {
        Ok(self.state.reader().hours_near(app, hour)?)
    }

    fn store_may_wait(&self) -> bool {
        self.state.reader().may_wait()
    }

    fn acceptance(&self, offset: Offset) -> Option<Acceptance> {
        self.state.acceptance(offset)
    }
}
