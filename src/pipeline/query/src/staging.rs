//! Keeps staging out of the state that the parameter `slo` gives, as it stays out of the budget of an objective.
//!
//! A row of whole apps loses exactly their staging. Any requests of a route or a label may be those of staging, so its state is
//! undecided if that matters.

use crate::error::Error;
use crate::execute::Query;
use crate::read::extent::NAMED_APPS_MAX;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{Scan, named};
use crate::spending::{AppCounts, Counts, Spending};
use futures::TryStreamExt as _;
use hourmark_analysis::good_requests::{count_good, is_left_out};
use hourmark_model::domain::{AppId, LabelName, LabelValue, Minute, ResponseTime};
use hourmark_result_rows::{Missing, SloResponse, SloState, UndecidedReason};
use hourmark_scan::{LabelFilter, RouteFilter, Spans};
use std::collections::BTreeMap;

/// Bounds the memory for a long export of many apps at about 20 MB. Beyond it, all staging of an app counts against each of its periods.
const ROWS_MAX: usize = 100_000;

/// The requests of staging and of `(other)` by app and by the place of their period. `None` stands for all apps together.
type Rows = BTreeMap<(Option<AppId>, usize), AppCounts>;

/// The requests that may be in staging, among those of a scan. By default, none.
#[derive(Debug, Clone, Default)]
pub struct Staging {
    rows: Rows,
    /// Whether `rows` has the periods of the scan. Otherwise, it has one period that covers them.
    is_placed: bool,
    /// Whether the scan selects or groups by a route, a label or an outcome.
    is_of_parts: bool,
    /// Whether each series of the scan is one environment, so that only the total mixes them.
    is_by_environment: bool,
}

impl Query {
    /// Reads the staging of a scan, for an objective with this `limit`.
    pub(crate) async fn staging(
        &self,
        scan: &Scan,
        limit: ResponseTime,
        consistency: &Consistency,
    ) -> Result<Staging, Error> {
        let environment = LabelName::environment();
        if scan.periods.0.is_empty() || scan.labels.selected().iter().any(|label| label.name == environment) {
            return Ok(Staging::default());
        }
        let labels = LabelFilter::Each(environment);
        // Only whole apps have 15-minute windows, but every hour can be read by environment.
        let hours = scan.periods.hours();
        let whole = Spans(vec![Minute::of(hours.start)..Minute::of(hours.end)]);
        let covering = Scan { labels, ..Scan::new(scan.apps.clone(), whole, Reduction::Groups) };
        let staging = Staging {
            rows: self.staging_rows(covering.clone(), limit, usize::MAX, consistency).await?.unwrap_or_default(),
            is_placed: false,
            is_of_parts: scan.routes != RouteFilter::Merged
                || scan.labels != LabelFilter::Merged
                || scan.outcome.is_some(),
            is_by_environment: scan.labels.group() == covering.labels.group(),
        };
        let apps = named(staging.rows.keys().filter_map(|(app, _)| app.as_ref()));
        if apps.is_empty() {
            return Ok(staging);
        }
        let apps = if apps.len() <= NAMED_APPS_MAX { apps } else { scan.apps.clone() };
        let placed = Scan { apps, periods: scan.periods.clone(), times: scan.times.clone(), ..covering };
        match self.staging_rows(placed, limit, ROWS_MAX, consistency).await {
            Ok(Some(rows)) => Ok(Staging { rows, is_placed: true, ..staging }),
            Ok(None) | Err(Error::Undivided(_)) => Ok(staging),
            Err(error) => Err(error),
        }
    }

    /// Runs a scan by environment. Returns `None` if it has more than `rows_max` rows.
    async fn staging_rows(
        &self,
        scan: Scan,
        limit: ResponseTime,
        rows_max: usize,
        consistency: &Consistency,
    ) -> Result<Option<Rows>, Error> {
        let mut rows = Rows::new();
        let mut pages = self.pages(scan, consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let environments = self.conditions().environments();
            let sketch = self.settings().sketch.clone();
            let add_page = move || {
                for series in &page.series {
                    let Some(name) = &series.route else { continue };
                    let is_other = name.as_str() == LabelValue::OTHER;
                    if !is_other && !is_left_out(series.app.as_str(), name.as_str(), &environments) {
                        continue;
                    }
                    for (place, rollup) in &series.rollups {
                        let counts = Counts::new(count_good(rollup, limit, &sketch), rollup);
                        for app in [None, Some(series.app.clone())] {
                            let row = rows.entry((app, *place)).or_default();
                            let sum = if is_other { &mut row.other } else { &mut row.staging };
                            *sum = sum.plus(counts);
                        }
                    }
                }
                rows
            };
            rows = self.compute(add_page).await;
            if rows.len() > rows_max {
                return Ok(None);
            }
        }
        Ok(Some(rows))
    }
}

impl Staging {
    /// Returns the requests of a row that count for an objective; `None` if all do. `app` is `None` for a row of all apps.
    pub(crate) fn spending(&self, row: impl FnOnce() -> Counts, app: Option<&AppId>, place: usize) -> Option<Spending> {
        if self.rows.is_empty() || (self.is_by_environment && app.is_some()) {
            return None;
        }
        let doubtful = *self.rows.get(&(app.cloned(), if self.is_placed { place } else { 0 }))?;
        let row = row();
        if self.is_placed && !self.is_of_parts {
            return Some(Spending::of_app(AppCounts { total: row, ..doubtful }));
        }
        // The total is unknown, so it assumes one that does not limit the row.
        let total = row.plus(doubtful.staging).plus(doubtful.other);
        Some(Spending::of_route(row, AppCounts { total, ..doubtful }))
    }
}

/// Returns the status of an objective for a row that has had requests in staging.
pub(crate) fn status(spending: &Spending, objective: f64, uncounted: Missing) -> SloResponse {
    let SloResponse { budget, spent, .. } = spending.estimate(objective);
    let status = SloResponse { budget, spent, ..spending.verdict(objective, uncounted) };
    if spending.count() > 0 {
        return status;
    }
    // Staging alone says nothing about production.
    SloResponse { state: SloState::WithinBounds, undecided_reason: Some(UndecidedReason::MixedEnvironments), ..status }
}
