//! Finds the apps and hours that have quarantined events. Every query needs them, so they are cached until the quarantine changes.

use super::Reader;
use crate::error::Error;
use cluster_base::Offset;
use cluster_base::environment::lock;
use hourmark_model::format::{Batch, Quarantined};
use hourmark_scan::QuarantinedHours;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

impl Reader {
    /// Returns the apps and hours of the events in the quarantine as of `consumed`; `None` if the quarantine is empty.
    pub async fn quarantined_hours(self) -> Result<Option<Arc<QuarantinedHours>>, Error> {
        let shared = Arc::clone(&self.shared);
        let version = {
            let inner = shared.lock();
            if inner.summary.quarantined_entries == 0 {
                return Ok(None);
            }
            (inner.generation, inner.quarantine_changes, inner.summary.quarantined_entries)
        };
        let cached = lock(&shared.quarantined_hours).clone();
        if let Some((_, hours)) = cached.filter(|(cached, _)| *cached == version) {
            return Ok(Some(hours));
        }
        let hours = Arc::new(shared.environment.tasks.blocking(move || read(&self)).await?);
        *lock(&shared.quarantined_hours) = Some((version, Arc::clone(&hours)));
        Ok(Some(hours))
    }
}

fn read(reader: &Reader) -> Result<QuarantinedHours, Error> {
    let mut hours = QuarantinedHours::default();
    let mut from = Offset(0);
    while let Some(entry) = reader.quarantined(from, 1)?.pop() {
        from = Offset(entry.offset).next();
        // The bug that has crashed the aggregator may be in the decoder, and must not fail every query.
        if catch_unwind(AssertUnwindSafe(|| add(&entry, &mut hours))).is_err() {
            hours.has_unreadable = true;
        }
    }
    Ok(hours)
}

fn add(entry: &Quarantined, hours: &mut QuarantinedHours) {
    // Replicas have skipped an entry without a readable header, so none of its events was acknowledged.
    let Ok(events) = entry.decode_events() else { return };
    for part in events.parts.iter().filter(|part| part.events > 0) {
        match Batch::decode(&part.batch) {
            Ok(batch) => batch.for_each_app(|app, events| {
                hours.apps.entry(app.to_owned()).or_default().extend(events.iter().map(|(time, _)| time.hour()));
            }),
            Err(_) => hours.has_unreadable = true,
        }
    }
}
