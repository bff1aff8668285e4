//! Remembers which apps may have lost requests. Every query asks, and most apps have none, so the answer must not cost a read.
//!
//! The stored losses are looked up once. Later ones are noted when their entry is applied, so they are known before any read can see them.
//! Nothing is removed, because an app that is named in vain only costs a scan.

use super::Reader;
use crate::error::Error;
use crate::rows::keys::Generation;
use cluster_base::environment::lock;
use hourmark_model::domain::{AppId, AppKind, Hour};
use hourmark_model::format::{Batch, EventsEntry};
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;
use std::ops::{Bound, Range, RangeInclusive};
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex};

/// The first and the last hour with losses, by the name of the app.
#[derive(Default)]
pub(crate) struct LossyApps {
    hours: BTreeMap<AppId, RangeInclusive<Hour>>,
    /// The generation and the number of merged restore steps at which the stored losses were added. Both bring rows without entries.
    stored_at: Option<(Generation, u64)>,
}

impl Reader {
    /// Returns the first `limit` selected apps that may have lost requests in any of these hours.
    pub async fn lossy_apps(self, apps: &AppFilter, hours: &[Range<Hour>], limit: usize) -> Result<Vec<AppId>, Error> {
        let shared = Arc::clone(&self.shared);
        let version = {
            let inner = shared.lock();
            Some((inner.generation, inner.restore_steps))
        };
        if lock(&shared.lossy_apps).stored_at != version {
            let read = move || self.apps_where("", None, usize::MAX, |name| AppKind::of(name) == AppKind::Losses);
            let stored = shared.environment.tasks.blocking(read).await?;
            let mut lossy = lock(&shared.lossy_apps);
            stored.apps.into_iter().for_each(|found| lossy.add(&found.app, found.first..=found.last));
            lossy.stored_at = version;
        }
        let lossy = lock(&shared.lossy_apps);
        let from_first = lossy.hours.range::<str, _>((apps.first_name(None), Bound::Unbounded));
        let overlaps = |lost: &RangeInclusive<Hour>| {
            hours.iter().any(|hours| hours.start <= *lost.end() && *lost.start() < hours.end)
        };
        let spanned = from_first.take_while(|(app, _)| apps.spans(app.as_str()));
        let selected = spanned.filter(|(app, lost)| apps.has(app.as_str()) && overlaps(lost));
        Ok(selected.take(limit).map(|(app, _)| app.clone()).collect())
    }
}

impl LossyApps {
    /// Notes the losses in an entry that is being applied.
    pub fn note(lossy: &Mutex<LossyApps>, entry: &EventsEntry) {
        for bytes in entry.parts.iter().map(|part| &part.batch[..]).filter(|bytes| Batch::may_have_losses(bytes)) {
            // The aggregator quarantines a batch that breaks the decoder. Here, it would stop every replica.
            let Ok(Ok(batch)) = catch_unwind(|| Batch::decode(bytes)) else { continue };
            batch.for_each_app(|name, events| {
                let hours = || events.iter().map(|(time, _)| time.hour());
                if AppKind::of(name) == AppKind::Losses
                    && let (Ok(app), Some(first), Some(last)) = (AppId::stored(name), hours().min(), hours().max())
                {
                    lock(lossy).add(&app, first..=last);
                }
            });
        }
    }

    fn add(&mut self, companion: &AppId, hours: RangeInclusive<Hour>) {
        let known = self.hours.entry(companion.owner()).or_insert(hours.clone());
        *known = *known.start().min(hours.start())..=*known.end().max(hours.end());
    }
}
