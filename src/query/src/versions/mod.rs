//! Reads and compares two versions of an app, route by route.

mod mix;
mod response;
mod rollups;

pub use mix::{Expected, RouteMix};
pub use response::{CompareResponse, ComparedRoute, ComparedVersions, Verdict, Verdicts};
pub use rollups::{EncodedRollup, VersionPair, VersionRollups};

use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::request::Consistency;
use crate::response::AsOf;
use crate::scan::accumulator::{Ranking, Reduction};
use crate::scan::{PERIODS_MAX, Scan};
use hourmark_model::domain::{AppId, Label, MINUTES, Minute, ROUTES_MAX, Resolution};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans};
use std::ops::Range;

/// Routes change over time, so a long range can have more than an app has at once. To omit some would let them pass unchecked.
const COMPARED_ROUTES_MAX: usize = 3 * ROUTES_MAX;

impl Query {
    /// Reads the total and all routes of one version.
    pub async fn version_rollups(
        &self,
        app: &AppId,
        version: &Label,
        period: Range<Minute>,
        consistency: &Consistency,
    ) -> Result<(VersionRollups, Option<AsOf>), Error> {
        let by_name = Ranking {
            period: 0,
            criterion: None,
            is_change: false,
            is_ascending: true,
            count_min: 1,
            apps_max: COMPARED_ROUTES_MAX,
        };
        let scan = Scan { routes: RouteFilter::Each, ..scan_of(app, version, vec![period], Reduction::TopK(by_name)) };
        let (mut found, mut as_of) = self.run_scan(scan, consistency).await?;
        if found.series_count > COMPARED_ROUTES_MAX as u64 {
            let why = format!("a version has more than {COMPARED_ROUTES_MAX} routes: use a shorter time range");
            return Err(InvalidParameter::new("from", why).into());
        }
        let routes = found.series.into_iter().filter_map(|mut series| {
            let (_, rollup) = series.rollups.pop()?;
            Some((series.route?.to_string(), EncodedRollup(rollup)))
        });
        let rollups = VersionRollups {
            version: version.value.to_string(),
            total: found.totals.pop().map(|(_, rollup)| EncodedRollup(rollup)),
            routes: routes.collect(),
            has_overflow: found.has_overflow,
            windows_ms: Vec::new(),
        };
        Ok((rollups, as_of.pop()))
    }

    /// Reads [`VersionRollups::windows_ms`]: minutes if the period has them and is short enough, otherwise one or more hours.
    pub async fn version_windows(
        &self,
        app: &AppId,
        version: &Label,
        period: Range<Minute>,
        resolution: Resolution,
        consistency: &Consistency,
    ) -> Result<Vec<Range<u64>>, Error> {
        // Rounding the start down can add a period.
        let mut step = (period.end.0 - period.start.0).div_ceil(PERIODS_MAX as u32 - 1).max(resolution.minutes());
        if step > 1 {
            step = step.next_multiple_of(MINUTES);
        }
        let mut periods = Vec::new();
        for start in (period.start.0 / step * step..period.end.0).step_by(step as usize) {
            periods.push(Minute(start).max(period.start)..Minute(start.saturating_add(step)).min(period.end));
        }
        let (found, _) = self.run_scan(scan_of(app, version, periods.clone(), Reduction::Totals), consistency).await?;
        let now_ms = self.conditions().now().0;
        let so_far = |window: &Range<Minute>| {
            let start_ms = window.start.start().0;
            start_ms..window.end.start().0.min(now_ms).max(start_ms + 1)
        };
        Ok(found.totals.iter().map(|(place, _)| so_far(&periods[*place])).collect())
    }
}

fn scan_of(app: &AppId, version: &Label, periods: Vec<Range<Minute>>, reduction: Reduction) -> Scan {
    let scan = Scan::new(vec![AppFilter::named(app)], Spans(periods), reduction);
    Scan { labels: LabelFilter::One(version.clone()), ..scan }
}
