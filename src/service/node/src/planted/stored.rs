//! Planted bugs in reading stored rollups.

use async_trait::async_trait;
use cluster::environment::lock;
use cluster::planted::has;
use cluster::{Offset, PartitionId};
use hourmark_model::domain::{AppId, Hour, MINUTES, Minute, OutcomeKind, Rollup, Values};
use hourmark_query::{Progress, ReadError, StoredReads};
use hourmark_scan::{
    AppSelection, HourSelection, LabelFilter, SeriesSelection, StoredApps, StoredHours, StoredSeries, StoredSummary,
};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// Adds the planted bug, if there is one here.
pub fn stored(stored: Arc<dyn StoredReads>) -> Arc<dyn StoredReads> {
    let bugs = [
        "rounded-ranges",
        "young-revisions",
        "ignores-after",
        "caches-erased",
        "skips-last-minute",
        "all-fail",
        "skips-last-value",
    ];
    if bugs.into_iter().any(has) { Arc::new(Misread { stored, first: Mutex::default() }) } else { stored }
}

struct Misread {
    stored: Arc<dyn StoredReads>,
    /// The revision of each hour when this process first read it.
    first: Mutex<BTreeMap<(AppId, Hour), u64>>,
}

#[async_trait]
impl StoredReads for Misread {
    async fn lossy_apps(
        &self,
        partition: PartitionId,
        apps: &hourmark_scan::AppFilter,
        hours: &[std::ops::Range<hourmark_model::domain::Hour>],
        limit: usize,
    ) -> Result<Vec<hourmark_model::domain::AppId>, ReadError> {
        self.stored.lossy_apps(partition, apps, hours, limit).await
    }

    async fn quarantined(
        &self,
        partition: PartitionId,
    ) -> Result<Option<Arc<hourmark_scan::QuarantinedHours>>, ReadError> {
        self.stored.quarantined(partition).await
    }

    async fn hours(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredHours, ReadError> {
        let mut found = self.stored.hours(partition, selection).await?;
        if has("caches-erased") {
            // An hour that comes anew gets the version of the erased one.
            found.at.revision_floor = 0;
        }
        for (hour, row) in &mut found.rows {
            let row = Arc::make_mut(row);
            if has("rounded-ranges") && is_range(selection) {
                row.rollup = rounded(&row.rollup);
            }
            if has("young-revisions") {
                row.revision = self.young(&selection.app, *hour, row.revision);
            }
        }
        Ok(found)
    }

    async fn summary(&self, partition: PartitionId, selection: &HourSelection) -> Result<StoredSummary, ReadError> {
        let mut found = self.stored.summary(partition, selection).await?;
        if has("rounded-ranges") && is_range(selection) {
            found.rollup = rounded(&found.rollup);
        }
        Ok(found)
    }

    async fn apps(&self, partition: PartitionId, selection: &AppSelection) -> Result<StoredApps, ReadError> {
        self.stored.apps(partition, selection).await
    }

    async fn scan(&self, partition: PartitionId, selection: &SeriesSelection) -> Result<StoredSeries, ReadError> {
        let mut selection = selection.clone();
        if has("all-fail") && selection.outcome == Some(OutcomeKind::Error) {
            selection.outcome = None;
        }
        let mut found = self.stored.scan(partition, &selection).await?;
        if has("skips-last-value") && matches!(selection.labels, LabelFilter::Each(_)) {
            found.page.series.pop_if(|series| series.route.is_some());
        }
        if has("skips-last-minute") {
            for series in &mut found.page.series {
                series.rollups.retain(|(place, _)| !is_last_minute(&selection.periods.0[*place]));
            }
            found.page.series.retain(|series| !series.rollups.is_empty());
        }
        Ok(found)
    }

    async fn preview(&self, partition: PartitionId) -> Result<Option<Box<dyn hourmark_scan::Preview>>, ReadError> {
        self.stored.preview(partition).await
    }

    async fn wait_consumed(
        &self,
        partition: PartitionId,
        offset: Offset,
        deadline: Instant,
    ) -> Result<bool, ReadError> {
        if has("ignores-after") {
            return Ok(true);
        }
        self.stored.wait_consumed(partition, offset, deadline).await
    }

    fn progress(&self, partition: PartitionId) -> Option<Progress> {
        self.stored.progress(partition)
    }
}

impl Misread {
    /// Counts revisions from when this process first read the hour, instead of in the replicated state.
    fn young(&self, app: &AppId, hour: Hour, revision: u64) -> u64 {
        let mut first = lock(&self.first);
        1 + revision - *first.entry((app.clone(), hour)).or_insert(revision)
    }
}

fn is_range(selection: &HourSelection) -> bool {
    selection.hours.end.0 - selection.hours.start.0 > 1
}

fn is_last_minute(period: &Range<Minute>) -> bool {
    u32::from(period.start.place()) == MINUTES - 1 && period.end.0 == period.start.0 + 1
}

/// Rounds the sum of a large rollup to whole microseconds. A rollup with outcomes stays as it is, because the copy would lose them.
fn rounded(rollup: &Rollup) -> Rollup {
    if rollup.outcome_count() > 0 {
        return rollup.clone();
    }
    let sum_ns = rollup.sum_ns() / 1000 * 1000;
    let rounded = match rollup.values() {
        Values::Sketch(sketch) => Rollup::of_sketch(rollup.late(), sum_ns, rollup.min(), rollup.max(), sketch.clone()),
        Values::Exact(_) => None,
    };
    let mut rounded = rounded.unwrap_or_else(|| rollup.clone());
    rounded.set_has_minutes(rollup.has_minutes());
    rounded
}
