//! Implements the partition that `aggregate` reads and checkpoints: a replica of the log with its state machine.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::{AppendError, Cluster, Committed, Offset, ReaderPosition, Replica, Term};
use hourmark_aggregate::ProposeError;
use hourmark_cluster_settings::CurrentSettings;
use hourmark_model::domain::{Acceptance, AppId, Expiry, Hour, MinuteRetention, Route, Selection, Window};
use hourmark_model::format::{Checkpoint, CheckpointResult, Consumed, MinuteLimits};
use hourmark_query::Conditions as _;
use hourmark_scan::{DayLabels, FilledHours};
use hourmark_store::PartitionState;
use std::io;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A partition of which this node has a replica.
pub struct HeldPartition {
    /// Its replica of the log.
    pub replica: Replica,
    /// Its state machine.
    pub state: PartitionState,
    /// The cluster's settings.
    pub settings: CurrentSettings,
    /// Knows among how many replicas a node's disk budgets are divided.
    pub cluster: Cluster,
}

#[async_trait]
impl hourmark_aggregate::Partition for HeldPartition {
    fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.replica.applied()
    }

    fn applied_age(&self) -> Duration {
        self.state.applied_age()
    }

    async fn tail(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>> {
        self.replica.tail(from, bytes_max).await
    }

    fn bound_lag(&self, aggregated: ReaderPosition) {
        self.replica.bound_lag(aggregated);
    }

    fn entry_bytes_max(&self) -> usize {
        self.replica.payload_bytes_max()
    }

    fn is_crowded(&self, bytes: usize) -> bool {
        self.replica.lacks_room_for(bytes) && self.state.has_large_backlog()
    }

    fn pending_erasures(&self) -> Vec<(Offset, Selection)> {
        self.state.pending_erasures()
    }

    fn check(&self, checkpoint: &Checkpoint) -> Result<(), String> {
        self.state.check(checkpoint).map_err(|error| error.to_string())
    }

    async fn propose(&self, term: Term, entry: Bytes, deadline: Instant) -> Result<CheckpointResult, ProposeError> {
        let appended = self.replica.propose(term, entry, deadline).await.map_err(|error| match error {
            AppendError::DiskFull | AppendError::NotLeading => ProposeError::NotAppended(error.to_string()),
            AppendError::TooLarge => ProposeError::Unfit(error.to_string()),
            AppendError::NotAdmitted | AppendError::Unavailable | AppendError::Deadline => {
                ProposeError::Unknown(error.to_string())
            }
        })?;
        CheckpointResult::decode(&appended.answer).map_err(|error| ProposeError::Unknown(error.to_string()))
    }

    fn consumed(&self) -> Consumed {
        self.state.consumed()
    }

    fn expiry(&self) -> Expiry {
        self.state.expiry()
    }

    fn window(&self) -> Window {
        self.settings.window()
    }

    fn minute_retention(&self) -> Option<MinuteRetention> {
        Some(self.settings.minutes().share(self.cluster.replicas_per_node()))
    }

    fn minutes_from(&self) -> Hour {
        self.state.minutes_from()
    }

    fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        self.state.minutes_within(limits)
    }

    fn expired_exemplars(&self) -> Option<Hour> {
        let share = self.settings.events().exemplar_share(self.cluster.replicas_per_node());
        self.state.reader().exemplars_beyond(share)
    }

    fn stored_routes(&self, app: &AppId, day: Hour) -> io::Result<Vec<Route>> {
        Ok(self.state.reader().routes(app, day)?)
    }

    fn stored_labels(&self, app: &AppId, day: Hour) -> io::Result<DayLabels> {
        Ok(self.state.reader().stored_labels(app, day)?)
    }

    fn reads_label_sets(&self) -> bool {
        self.cluster.feature_level() >= hourmark_model::features::FEATURE_LEVEL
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
