//! Planted bugs in what the aggregator reads of its partition, and in what it proposes.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::planted::has;
use cluster::{Committed, Offset, ReaderPosition, Term};
use hourmark_aggregate::{Partition, ProposeError};
use hourmark_model::domain::{Acceptance, AppId, Expiry, Hour, MinuteRetention, Route, Selection, Window};
use hourmark_model::format::{Checkpoint, CheckpointReader, CheckpointResult, Consumed, Entry, MinuteLimits};
use hourmark_model::segment::{self, Bucket};
use hourmark_scan::{DayLabels, FilledHours};
use std::io;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

/// Adds the planted bug, if there is one here.
pub fn partition(partition: Arc<dyn Partition>) -> Arc<dyn Partition> {
    let bugs = ["counts-duplicates", "drops-events", "stuck-after-takeover", "loses-routes"];
    if bugs.into_iter().any(has) { Arc::new(Wrong(partition)) } else { partition }
}

struct Wrong(Arc<dyn Partition>);

#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl Partition for Wrong {
    fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.0.applied()
    }

    fn applied_age(&self) -> std::time::Duration {
        self.0.applied_age()
    }

    async fn tail(&self, from: Offset, bytes_max: usize) -> io::Result<Vec<Committed>> {
        let entries = self.0.tail(from, bytes_max).await?;
        // The first leader has a term of at most 2; any later one cannot read the log.
        let is_stuck = has("stuck-after-takeover") && entries.last().is_some_and(|entry| entry.position.term.0 > 2);
        if is_stuck { Err(io::Error::other("the log cannot be read")) } else { Ok(entries) }
    }

    async fn propose(&self, term: Term, entry: Bytes, deadline: Instant) -> Result<CheckpointResult, ProposeError> {
        let changed = if has("loses-routes") { lose_routes(&entry) } else { None };
        let entry = changed.unwrap_or(entry);
        self.0.propose(term, entry, deadline).await
    }

    fn bound_lag(&self, aggregated: ReaderPosition) {
        self.0.bound_lag(aggregated);
    }

    fn entry_bytes_max(&self) -> usize {
        self.0.entry_bytes_max()
    }

    fn is_crowded(&self, bytes: usize) -> bool {
        self.0.is_crowded(bytes)
    }

    fn pending_erasures(&self) -> Vec<(Offset, Selection)> {
        self.0.pending_erasures()
    }

    fn check(&self, checkpoint: &Checkpoint) -> Result<(), String> {
        self.0.check(checkpoint)
    }

    fn consumed(&self) -> Consumed {
        self.0.consumed()
    }

    fn expiry(&self) -> Expiry {
        self.0.expiry()
    }

    fn expired_exemplars(&self) -> Option<Hour> {
        self.0.expired_exemplars()
    }

    fn window(&self) -> Window {
        self.0.window()
    }

    fn minute_retention(&self) -> Option<MinuteRetention> {
        self.0.minute_retention()
    }

    fn minutes_from(&self) -> Hour {
        self.0.minutes_from()
    }

    fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        self.0.minutes_within(limits)
    }

    fn stored_routes(&self, app: &AppId, day: Hour) -> io::Result<Vec<Route>> {
        self.0.stored_routes(app, day)
    }

    fn stored_labels(&self, app: &AppId, day: Hour) -> io::Result<DayLabels> {
        self.0.stored_labels(app, day)
    }

    fn reads_label_sets(&self) -> bool {
        self.0.reads_label_sets()
    }

    fn store_may_wait(&self) -> bool {
        self.0.store_may_wait()
    }

    fn stored_hours_near(&self, app: &AppId, hour: Hour) -> io::Result<FilledHours> {
        self.0.stored_hours_near(app, hour)
    }

    fn acceptance(&self, offset: Offset) -> Option<Acceptance> {
        let accepted = self.0.acceptance(offset)?;
        match () {
            () if has("counts-duplicates") => Some(Acceptance::All),
            () if has("drops-events") && offset.0.is_multiple_of(97) => Some(Acceptance::Nothing),
            () => Some(accepted),
        }
    }
}

/// Leaves out the hours of routes in every third checkpoint.
fn lose_routes(entry: &Bytes) -> Option<Bytes> {
    let Entry::Checkpoint(bytes) = Entry::decode(entry).ok()? else { return None };
    let reader = CheckpointReader::new(&bytes).ok().filter(|reader| reader.head().through.is_multiple_of(3))?;
    let mut runs = segment::checkpoint_runs(&reader).ok()??;
    runs.retain(|bucket, _| matches!(bucket, Bucket::Minutes(_)));
    Some(segment::checkpoint_entry(&Checkpoint::decode(&bytes).ok()?, reader.limits(), &runs))
}
