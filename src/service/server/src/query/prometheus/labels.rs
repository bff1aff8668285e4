//! Finds the labels and versions that apps have, which decide how a request metric is scanned.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_model::domain::{LabelName, LabelValue, Minute};
use hourmark_query::error::Error;
use hourmark_query::promql::{Apps, LISTED_MAX, PromqlError, Requests};
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_scan::{LabelFilter, Spans};
use std::collections::BTreeSet;

impl ApiRequest {
    /// Returns the [passes](Requests::passes) of a request metric, for the apps and periods of `scan`.
    pub(super) async fn passes(&self, requests: &Requests, apps: &Apps, scan: &Scan) -> Result<Vec<Requests>, Error> {
        let mut requests = requests.clone();
        if !requests.names_labels() {
            return Ok(vec![requests]);
        }
        if requests.needs_names() {
            let names = self.groups(LabelFilter::Names, apps, scan).await?;
            requests = requests.among(&names);
        }
        let versions = match requests.needs_versions() {
            true => self.groups(LabelFilter::Each(LabelName::version()), apps, scan).await?,
            false => BTreeSet::new(),
        };
        Ok(self.query.compute(move || requests.passes(&versions)).await?)
    }

    /// Returns the names of labels, or the values of one, in the hours that `scan` touches and those of its apps that match `apps`.
    pub(super) async fn groups(
        &self,
        labels: LabelFilter,
        apps: &Apps,
        scan: &Scan,
    ) -> Result<BTreeSet<LabelValue>, Error> {
        let mut groups: BTreeSet<LabelValue> = BTreeSet::new();
        let hours = scan.periods.hours();
        let period = Minute::of(hours.start)..Minute::of(hours.end);
        let scan = Scan { labels, ..Scan::new(scan.apps.clone(), Spans(vec![period]), Reduction::Apps) };
        let mut pages = self.query.pages(scan, &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let apps = apps.clone();
            let check_alive = self.check_alive();
            let add = move || {
                for found in page.series {
                    check_alive()?;
                    groups.extend(found.route.filter(|_| apps.has(found.app.as_str())));
                }
                Ok::<_, Error>(groups)
            };
            groups = self.query.compute(add).await?;
            if groups.len() > LISTED_MAX {
                let why = format!("the apps have more than {LISTED_MAX} labels or versions: select fewer apps");
                return Err(PromqlError::Execution(why).into());
            }
        }
        Ok(groups)
    }
}
