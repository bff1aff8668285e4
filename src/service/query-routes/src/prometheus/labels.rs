//! Finds the labels and values that apps have, which decide how a request metric is scanned, and whether its matchers
//! deserve a warning.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_model::domain::{LabelValue, Minute};
use hourmark_query::error::Error;
use hourmark_query::promql::{Apps, LISTED_MAX, LabelValues, MethodCheck, PromqlError, Requests};
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_scan::{LabelFilter, RouteFilter, Spans};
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
        let mut values = LabelValues::new();
        for name in requests.listed_names() {
            values.insert(name.clone(), self.groups(LabelFilter::Each(name), apps, scan).await?);
        }
        Ok(self.query.compute(move || requests.passes(&values)).await?)
    }

    /// Runs a check over the routes of the apps and hours of `scan`, and returns its warnings.
    pub(super) async fn check_methods(
        &self,
        mut check: MethodCheck,
        apps: &Apps,
        scan: &Scan,
    ) -> Result<Vec<String>, Error> {
        let routes = Scan { routes: RouteFilter::Each, ..in_whole_hours(scan) };
        let mut pages = self.query.pages(routes, &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let apps = apps.clone();
            let check_alive = self.check_alive();
            let add = move || {
                for found in page.series.iter().filter(|found| apps.has(found.app.as_str())) {
                    check_alive()?;
                    found.route.iter().for_each(|route| check.add(route));
                }
                Ok::<_, Error>(check)
            };
            check = self.query.compute(add).await?;
        }
        let names = match check.needs_names() {
            true => self.groups(LabelFilter::Names, apps, scan).await?,
            false => BTreeSet::new(),
        };
        Ok(check.warnings(&names))
    }

    /// Returns the names of labels, or the values of one, in the hours that `scan` touches and those of its apps that match `apps`.
    pub(super) async fn groups(
        &self,
        labels: LabelFilter,
        apps: &Apps,
        scan: &Scan,
    ) -> Result<BTreeSet<LabelValue>, Error> {
        let mut groups: BTreeSet<LabelValue> = BTreeSet::new();
        let scan = Scan { labels, ..in_whole_hours(scan) };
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
                let why =
                    format!("the apps have more than {LISTED_MAX} labels or values of a label: select fewer apps");
                return Err(PromqlError::Execution(why).into());
            }
        }
        Ok(groups)
    }
}

/// Returns a scan of each app of `scan`, with one period for all hours that it touches.
fn in_whole_hours(scan: &Scan) -> Scan {
    let hours = scan.periods.hours();
    let period = Minute::of(hours.start)..Minute::of(hours.end);
    Scan::new(scan.apps.clone(), Spans(vec![period]), Reduction::Apps)
}
