//! Finds the days whose instances have expired, but are not merged into `(other)` yet.

use crate::error::Error;
use crate::segments::cursor::Cursor;
use crate::segments::list::Listed;
use crate::state::PartitionState;
use hourmark_model::domain::{ErasedSeries, Hour};
use hourmark_model::segment::Bucket;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl PartitionState {
    /// Returns the start of each UTC day that begins before `end` and has instances, in ascending order.
    ///
    /// A segment without instances is read only once. Late events and imports add new segments, so they are still found.
    pub async fn days_with_instances(&self, end: Hour) -> Result<Vec<Hour>, Error> {
        let buckets = Arc::clone(self.shared.lock().segments.buckets());
        let mut days = Vec::new();
        for (&bucket, all) in buckets.range(..Bucket::Day(end)) {
            for listed in all {
                if listed.segment.lacks_instances.load(Ordering::Relaxed) {
                    continue;
                }
                let read = listed.clone();
                if self.shared.environment.tasks.background(move || has_instances(bucket, read)).await? {
                    days.push(bucket.hours().start);
                    break;
                }
                listed.segment.lacks_instances.store(true, Ordering::Relaxed);
            }
        }
        Ok(days)
    }
}

fn has_instances(bucket: Bucket, listed: Listed) -> Result<bool, Error> {
    let instances = ErasedSeries::ExpiredInstances { revision: 0 };
    let mut cursor = Cursor::new(bucket, listed);
    cursor.seek(&[])?;
    while let Some((key, chunk)) = cursor.entry() {
        if key.after_erasing(&instances).is_some()
            && chunk.windows().map_err(|error| cursor.damaged(error))? & !cursor.erased(key) != 0
        {
            return Ok(true);
        }
        cursor.advance()?;
    }
    Ok(false)
}
