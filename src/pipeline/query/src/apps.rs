//! Lists the apps that have events.

use crate::error::Error;
use crate::execute::Query;
use crate::leader::mismatch;
use crate::read::extent::Extent;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::read::reader::merge_apps;
use crate::read::replica::{AppsPage, ReadError};
use crate::request::{APPS_MAX, Consistency};
use crate::response::AsOf;
use cluster_base::PartitionId;
use futures::future::{BoxFuture, try_join_all};
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, slot_of};
use hourmark_scan::AppSelection;
use tokio::time::Instant;

/// Longer lists of apps are merged off the async threads.
const APPS_MERGED_INLINE_MAX: usize = 256;

impl Query {
    /// The apps of all partitions, in the order of their names. A local result has those of the partitions that this node has
    /// replicas of, and an `as_of` for each.
    pub fn apps<'a>(
        &'a self,
        selection: &'a AppSelection,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(AppsPage, Vec<AsOf>), Error>> {
        Box::pin(async move {
            let partitions = self.inner.partitions.all();
            if let Consistency::Local(token) = consistency {
                try_join_all(partitions.iter().map(|id| self.wait_consumed(*id, token.offset(*id)))).await?;
            }
            let deadline = Instant::now() + self.inner.settings.read_timeout;
            self.admit(consistency, deadline).await?;
            let pages = try_join_all(partitions.into_iter().map(|id| self.apps_of(id, selection, consistency))).await?;
            let is_cut = pages.iter().any(|(page, _)| page.has_more);
            let (mut apps, mut as_of) = (Vec::new(), Vec::new());
            for (page, page_as_of) in pages {
                apps.extend(page.apps);
                as_of.extend(page_as_of);
            }
            let apps_max = selection.apps_max;
            let is_short = apps.len() <= APPS_MERGED_INLINE_MAX;
            let merge = move || merge_apps(apps.into_iter(), apps_max);
            let merged = if is_short { merge() } else { self.compute(merge).await };
            Ok((AppsPage { has_more: merged.has_more || is_cut, ..merged }, as_of))
        })
    }

    /// Like [`Query::apps`], with only the apps of a scope. `as_of` is that of the first read, which is the oldest.
    pub fn apps_within<'a>(
        &'a self,
        scope: &'a Scope,
        selection: &'a AppSelection,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(AppsPage, Vec<AsOf>), Error>> {
        Box::pin(async move {
            let (mut all, mut as_of) = (AppsPage::default(), None);
            for pattern in scope.within(&selection.prefix) {
                // An app comes first among those that begin with its name. One more than is wanted tells whether there is another page.
                let apps_max = if pattern.is_prefix { (selection.apps_max - all.apps.len()).max(1) } else { 1 };
                let part = AppSelection { prefix: pattern.text.clone(), after: selection.after.clone(), apps_max };
                let (page, read_as_of) = self.apps(&part, consistency).await?;
                as_of.get_or_insert(read_as_of);
                all.apps.extend(page.apps.into_iter().filter(|found| pattern.fits(found.app.as_str())));
                all.has_more = all.apps.len() > selection.apps_max || (page.has_more && pattern.is_prefix);
                if all.has_more {
                    all.apps.truncate(selection.apps_max);
                    break;
                }
            }
            Ok((all, as_of.unwrap_or_default()))
        })
    }

    /// The next names of all apps with acknowledged events; none at the end.
    pub async fn app_names(&self, after: Option<&AppId>) -> Result<Vec<AppId>, String> {
        let selection = AppSelection { prefix: String::new(), after: after.map(AppId::to_string), apps_max: APPS_MAX };
        let (page, _) = self.apps(&selection, &Consistency::Linearizable).await.map_err(|error| error.to_string())?;
        Ok(page.apps.into_iter().map(|found| found.app).collect())
    }

    /// Whether an app has acknowledged events.
    pub async fn has_app(&self, app: &str) -> Result<bool, String> {
        let selection = AppSelection { prefix: app.to_owned(), after: None, apps_max: 1 };
        let found = self.apps_of(self.partition_of(slot_of(app)), &selection, &Consistency::Linearizable).await;
        let (page, _) = found.map_err(|error| error.to_string())?;
        Ok(page.apps.first().is_some_and(|first| first.app.as_str() == app))
    }

    /// Returns a page of the apps of one partition.
    pub(crate) async fn apps_of(
        &self,
        partition: PartitionId,
        selection: &AppSelection,
        consistency: &Consistency,
    ) -> Result<(AppsPage, Option<AsOf>), Error> {
        let deadline = Instant::now() + self.inner.settings.read_timeout;
        match consistency {
            Consistency::Local(_) => {
                let read = Box::pin(self.inner.local.apps(partition, selection, deadline));
                match self.read_local(partition, Extent::of_apps(selection), read, |_| true).await {
                    Ok((page, at)) => Ok((page, Some(AsOf::new(partition, &at)))),
                    // In a large cluster each node has replicas of some partitions only.
                    Err(ReadError::NoReplica) => Ok((AppsPage::default(), None)),
                    Err(error) => Err(error.into()),
                }
            }
            Consistency::Linearizable => {
                match self.call_leader(partition, LeaderRequest::Apps(selection.clone()), deadline).await? {
                    LeaderResponse::Apps(page) => Ok((page, None)),
                    other => Err(mismatch(&other)),
                }
            }
        }
    }
}
