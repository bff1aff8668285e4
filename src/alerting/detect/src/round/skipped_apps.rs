//! Keeps the problem of one app or partition from failing a whole check, and remembers what was skipped.

use crate::input::reader::{Reader, spans};
use crate::input::source::{Error, RollupPage, Selection};
use crate::tuning::RECENT_MINUTES;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, Hour, Minute};
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;
use std::ops::Range;

/// A partition without a leader takes seconds to fail, so several partitions are read at a time.
const PARTITIONS_AT_ONCE: usize = 8;

impl Reader<'_> {
    /// Scans many apps, and returns each page with its partition. A partition that fails is skipped for the rest of the check.
    pub fn survey(&self, selection: Selection) -> BoxStream<'_, (u16, RollupPage)> {
        self.count_scan();
        let mut partitions = self.partitions_of(&selection.apps);
        partitions.retain(|partition| !self.unchecked().partitions.contains_key(partition));
        let of_partition = move |partition: u16| {
            let keep = move |page: Result<RollupPage, Error>| {
                let page = page.map_err(|error| self.skip_partition(partition, error));
                std::future::ready(page.ok().map(|page| (partition, page)))
            };
            stream::once(self.pages(partition, selection.clone())).try_flatten().filter_map(keep).boxed()
        };
        stream::iter(partitions).map(of_partition).flatten_unordered(PARTITIONS_AT_ONCE).boxed()
    }

    /// Runs a step that reads one app. Returns `None` if the app has been skipped before, or is skipped because the step fails.
    pub async fn attempt<T>(&self, app: &AppId, step: impl Future<Output = Result<T, Error>>) -> Option<T> {
        if !self.is_checked(app) {
            return None;
        }
        match step.await {
            Ok(result) => return Some(result),
            Err(Error::NoMinutes(_)) => drop(self.unchecked().apps.insert(app.clone())),
            Err(error) => self.skip_partition(self.partition_of(app), error),
        }
        None
    }

    pub fn is_checked(&self, app: &AppId) -> bool {
        let unchecked = self.unchecked();
        !unchecked.apps.contains(app) && !unchecked.partitions.contains_key(&self.partition_of(app))
    }

    /// Skips the apps of a partition that lack minutes in a recent hour up to `undivided`.
    pub async fn skip_apps_without_minutes(&self, partition: u16, apps: &[AppFilter], undivided: Hour) {
        for hour in Minute(self.now.ago(RECENT_MINUTES)).hour().0..=undivided.0 {
            match self.apps_without_minutes(partition, apps, Hour(hour)).await {
                Ok(found) => self.unchecked().apps.extend(found),
                Err(error) => return self.skip_partition(partition, error),
            }
        }
    }

    /// Returns the apps that lack minutes in an hour. A page of a scan does not name these apps, but their minutes add up to less than
    /// their hour. The hour is read first, so that new events cannot cause such a difference.
    async fn apps_without_minutes(&self, partition: u16, apps: &[AppFilter], hour: Hour) -> Result<Vec<AppId>, Error> {
        let Range { start: Minute(start), end: Minute(end) } = Minute::all_of(hour);
        let whole = start..end;
        let mut in_hour = self.counts(partition, apps, &[whole]).await?;
        let in_minutes = self.counts(partition, apps, &[start..start + 1, start + 1..end]).await?;
        in_hour.retain(|app, count| in_minutes.get(app) < Some(count));
        Ok(in_hour.into_keys().collect())
    }

    async fn counts(
        &self,
        partition: u16,
        apps: &[AppFilter],
        periods: &[Range<u32>],
    ) -> Result<BTreeMap<AppId, u64>, Error> {
        let mut pages = self.pages(partition, Selection::new(apps.to_vec(), spans(periods))).await?;
        let mut counts = BTreeMap::new();
        while let Some(page) = pages.try_next().await? {
            for series in page.series {
                counts.insert(series.app, series.rollups.iter().map(|(_, rollup)| rollup.count()).sum());
            }
        }
        Ok(counts)
    }

    pub fn skip_partition(&self, partition: u16, error: Error) {
        self.unchecked().partitions.entry(partition).or_insert(error);
    }
}
