//! Finds out whether the earlier range of a comparison begins before the data does.
//!
//! A gap within the data is not reported, because it cannot be told from a time without requests.

use crate::error::Error;
use crate::execute::Query;
use crate::request::{APPS_MAX, Consistency};
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use futures::future::BoxFuture;
use hourmark_model::domain::{Hour, Minute};
use hourmark_result_rows::{Incomplete, IncompleteReason};
use hourmark_scan::{AppFilter, AppSelection, Spans};

/// The first page of apps is short, because one app that is old enough usually ends the search.
const FIRST_PAGE_APPS: usize = 16;

/// Where the data of some apps begins.
struct Beginning {
    /// The first hour in which any of them has events.
    first: Hour,
    /// The first hour that the retention keeps of all of them.
    kept: Hour,
}

impl Query {
    /// Returns why a range from `start` on is incomplete for these apps; `None` if it is complete, or if there are no such apps.
    pub fn incomplete<'a>(
        &'a self,
        apps: &'a [AppFilter],
        start: Minute,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Option<Incomplete>, Error>> {
        Box::pin(async move {
            // The list of apps depends on all hours, which must not mark a result that has only some.
            let Some(Beginning { first, kept }) = self.unmarked().beginning(apps, start.hour(), consistency).await?
            else {
                return Ok(None);
            };
            let (reason, data_from) = if kept > start.hour() && kept >= first {
                (IncompleteReason::Retention, Minute::of(kept))
            } else if first >= start.hour() {
                (IncompleteReason::FirstData, self.first_minute(apps, first, consistency).await?)
            } else {
                return Ok(None);
            };
            Ok((data_from > start).then(|| Incomplete { reason, data_from: data_from.to_string() }))
        })
    }

    /// Goes through the apps until further ones cannot change the result for a range that begins in the hour `start`.
    async fn beginning(
        &self,
        apps: &[AppFilter],
        start: Hour,
        consistency: &Consistency,
    ) -> Result<Option<Beginning>, Error> {
        let expiry = self.conditions().expiry();
        let all_kept = expiry.all_kept_from().hour();
        let mut found: Option<Beginning> = None;
        for filter in apps {
            for partition in self.partitions_with(filter) {
                // An app comes first among those that begin with its name.
                let apps_max = if filter.is_prefix { FIRST_PAGE_APPS } else { 1 };
                let mut selection = AppSelection { prefix: filter.text.clone(), after: None, apps_max };
                loop {
                    let (page, _) = self.apps_of(partition, &selection, consistency).await?;
                    for app in page.apps.iter().filter(|app| filter.has(app.app.as_str())) {
                        let kept = expiry.horizon(app.app.as_str().as_bytes());
                        let so_far = found.get_or_insert(Beginning { first: app.first, kept });
                        so_far.first = so_far.first.min(app.first);
                        so_far.kept = so_far.kept.max(kept);
                        let is_complete = all_kept <= start && so_far.first < start;
                        let is_expired = all_kept > start && so_far.kept == all_kept && so_far.first <= all_kept;
                        if is_complete || is_expired {
                            return Ok(found);
                        }
                    }
                    let Some(last) = page.apps.last().filter(|_| page.has_more && filter.is_prefix) else { break };
                    selection = AppSelection { after: Some(last.app.to_string()), apps_max: APPS_MAX, ..selection };
                }
            }
        }
        Ok(found)
    }

    /// Returns the first minute of an hour in which the apps have events, or the start of the hour if it has no minutes.
    async fn first_minute(&self, apps: &[AppFilter], hour: Hour, consistency: &Consistency) -> Result<Minute, Error> {
        let all = Minute::all_of(hour);
        if self.conditions().minutes_from().is_none_or(|first| hour < first) {
            return Ok(all.start);
        }
        let minutes = Spans((all.start.0..all.end.0).map(|minute| Minute(minute)..Minute(minute + 1)).collect());
        match self.run_scan(Scan::new(apps.to_vec(), minutes, Reduction::Totals), consistency).await {
            Ok((found, _)) => Ok(Minute(all.start.0 + found.totals.first().map_or(0, |(place, _)| *place as u32))),
            Err(Error::Undivided(_)) => Ok(all.start),
            Err(error) => Err(error),
        }
    }
}
