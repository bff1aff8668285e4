//! Reads series in equal periods of time, from which [`noise`](crate::noise) is estimated.

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{Scan, SeriesKey};
use futures::TryStreamExt as _;
use hourmark_model::domain::{MINUTES, Minute, Rollup};
use hourmark_scan::Spans;
use std::collections::BTreeMap;
use std::ops::Range;

/// A span of this length has enough whole hours, which are much cheaper to read than minutes.
const HOURLY_MINUTES_MIN: u32 = 6 * MINUTES;

/// A rollup for each period.
#[derive(Debug, Default)]
pub struct Periods {
    /// All scanned apps together.
    pub total: Vec<Rollup>,
    pub series: BTreeMap<SeriesKey, Vec<Rollup>>,
}

/// Divides a span into about `count` periods, or into fewer if they would be shorter than a minute.
pub fn divide(span: &Range<Minute>, count: u32) -> Spans {
    let length = span.end.0.saturating_sub(span.start.0);
    let unit = if length >= HOURLY_MINUTES_MIN { MINUTES } else { 1 };
    let step = length.div_ceil(count).max(1).next_multiple_of(unit);
    let starts = (span.start.0 / unit * unit..span.end.0).step_by(step as usize);
    Spans(starts.map(|start| Minute(start).max(span.start)..Minute(start.saturating_add(step)).min(span.end)).collect())
}

impl Query {
    /// Runs a scan, and keeps its total and the wanted series. The result is empty if the periods need minutes that are not stored.
    pub(crate) async fn periods(
        &self,
        scan: Scan,
        wanted: Vec<SeriesKey>,
        consistency: &Consistency,
    ) -> Result<Periods, Error> {
        let total = vec![Rollup::default(); scan.periods.0.len()];
        let mut pages = self.pages_of(Scan { reduction: Reduction::Apps, ..scan }, &wanted, consistency).await?;
        let mut found = Periods { series: wanted.into_iter().map(|key| (key, total.clone())).collect(), total };
        loop {
            let page = match pages.try_next().await {
                Ok(Some((page, _))) => page,
                Ok(None) => return Ok(found),
                Err(Error::Undivided(_)) => return Ok(Periods::default()),
                Err(error) => return Err(error),
            };
            let sketch = self.settings().sketch.clone();
            let add = move || {
                for series in page.series {
                    if series.route.is_none() {
                        series
                            .rollups
                            .iter()
                            .for_each(|(place, rollup)| found.total[*place].merge_whole(rollup, &sketch));
                    }
                    if let Some(kept) = found.series.get_mut(&(series.app, series.route)) {
                        series.rollups.into_iter().for_each(|(place, rollup)| kept[place] = rollup);
                    }
                }
                found
            };
            found = self.compute(add).await;
        }
    }
}
