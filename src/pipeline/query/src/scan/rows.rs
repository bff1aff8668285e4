//! Scans whose rollups only become rows of statistics: exports, and the points of a series.
//!
//! An app lives in one partition, so its rollups are complete at the leader. The leader then computes the statistics, which costs less
//! than sending the sketches. Rollups are still sent if they must be merged, if the query needs more than their [numbers](numbers_message),
//! or if they may come from histograms.

use super::Scan;
use super::accumulator::{Accumulator, Reduction};
use super::pages::{Part, Rounds, rounds};
use crate::error::Error;
use crate::execute::Query;
use crate::lacks::{Lacks, Within};
use crate::leader::mismatch;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::read::numbers_message;
use crate::read::scan_message::SeriesResponse;
use crate::request::Consistency;
use crate::request::measures::Measures;
use crate::response::AsOf;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::stream::{StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, Quantile, Rollup, Route};
use hourmark_result_rows::{Coverage, Measured, UnknownOutcomes};
use tokio::time::Instant;

/// Pages of numbers that are read at a time. They stay encoded until they are written, which takes less memory than rollups.
const ROUND_PAGES: usize = 4;

/// The events of a series in one period.
#[derive(Debug)]
pub struct Row {
    /// The place of its period among those of the scan.
    pub place: usize,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Rollup(Box<Rollup>),
    Numbers(Bytes),
}

/// The rows of an app, or of one of its routes or label values, in the order of time.
#[derive(Debug)]
pub struct SeriesRows {
    /// The app.
    pub app: AppId,
    /// The route or label value; `None` for the app as a whole.
    pub group: Option<Route>,
    /// The periods that have events.
    pub rows: Vec<Row>,
}

/// The rows of all selected apps merged.
#[derive(Debug)]
pub struct TotalRows {
    /// The periods that have events, in the order of time.
    pub rows: Vec<Row>,
    /// See [`Accumulator::has_overflow`].
    pub has_overflow: bool,
    /// See [`Query::run_scan`].
    pub as_of: Vec<AsOf>,
}

impl Row {
    /// Returns its statistics and its coverage. `measures` must be those that it was read for, and `lacks` those of its scan.
    /// `app` is `None` for a row of all apps.
    pub fn measure(
        &self,
        measures: &Measures,
        lacks: &Lacks,
        app: Option<&AppId>,
    ) -> Result<(Measured, Option<Coverage>), Error> {
        let within = Within { app, place: Some(self.place) };
        let measured = match &self.content {
            Content::Rollup(rollup) => measures.of_row(rollup, lacks, within),
            Content::Numbers(bytes) => {
                let numbers = numbers_message::decode(bytes, &measures.quantiles, measures.sketch());
                let numbers =
                    numbers.ok_or_else(|| Error::Failed("cannot decode the leader's statistics".to_owned()))?;
                Measured { numbers, below: None, apdex: None, slo: None, histogram: None }
            }
        };
        let coverage = lacks.added_to(UnknownOutcomes::of_numbers(&measured.numbers), within);
        Ok((measured, coverage))
    }

    fn of_rollups(rollups: Vec<(usize, Rollup)>) -> Vec<Row> {
        rollups.into_iter().map(|(place, rollup)| Row { place, content: Content::Rollup(Box::new(rollup)) }).collect()
    }

    fn of_numbers(numbers: Vec<(usize, Bytes)>, part: &Part) -> Vec<Row> {
        let row = |(place, bytes)| Row { place: part.first_place + place, content: Content::Numbers(bytes) };
        numbers.into_iter().map(row).collect()
    }
}

impl Query {
    /// Like [`Query::rounds_of_pages`] for a scan of each series, but returns rows.
    pub fn rounds_of_rows<'a>(
        &'a self,
        scan: Scan,
        measures: &'a Measures,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Rounds<SeriesRows>, Error>> {
        Box::pin(async move {
            assert_eq!(scan.reduction, Reduction::Apps);
            if !self.can_leaders_measure(&scan, measures, consistency) {
                let rounds = self.rounds_of_pages(scan, consistency).await?.map_ok(|pages| {
                    let series = pages.into_iter().flat_map(|(page, _)| page.series);
                    series
                        .map(|found| SeriesRows {
                            app: found.app,
                            group: found.route,
                            rows: Row::of_rollups(found.rollups),
                        })
                        .collect()
                });
                return Ok(rounds.boxed());
            }
            let (query, quantiles) = (self.clone(), measures.quantiles.clone());
            let read = move |part: Part| {
                let (query, quantiles) = (query.clone(), quantiles.clone());
                async move {
                    let mut page = query.read_numbers(&part, Reduction::Apps, quantiles).await?;
                    let through = page.through.take();
                    let series = page.into_series();
                    let series =
                        series.map(|(app, group, rows)| SeriesRows { app, group, rows: Row::of_numbers(rows, &part) });
                    Ok((series.collect::<Vec<_>>(), through))
                }
            };
            let rounds = rounds(self.parts(scan, consistency).await?, ROUND_PAGES, read);
            Ok(rounds.map_ok(|pages| pages.into_iter().flatten().collect()).boxed())
        })
    }

    /// Like [`Query::run_scan`] for a scan of totals, but returns rows.
    pub fn total_rows<'a>(
        &'a self,
        scan: Scan,
        measures: &'a Measures,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<TotalRows, Error>> {
        Box::pin(async move {
            assert_eq!(scan.reduction, Reduction::Totals);
            let is_one_app = matches!(&scan.apps[..], [apps] if !apps.is_prefix);
            if !is_one_app || !self.can_leaders_measure(&scan, measures, consistency) {
                let (Accumulator { totals, has_overflow, .. }, as_of) = self.run_scan(scan, consistency).await?;
                return Ok(TotalRows { rows: Row::of_rollups(totals), has_overflow, as_of });
            }
            // The parts have consecutive periods, and each has one page, because no page ends within the total of an app.
            let parts = self.parts(scan, consistency).await?;
            let reads = parts.iter().map(|part| self.read_numbers(part, Reduction::Totals, measures.quantiles.clone()));
            let mut all = TotalRows { rows: Vec::new(), has_overflow: false, as_of: Vec::new() };
            for (page, part) in try_join_all(reads).await?.into_iter().zip(&parts) {
                all.has_overflow |= page.has_overflow;
                all.rows.extend(Row::of_numbers(page.into_totals(), part));
            }
            Ok(all)
        })
    }

    fn can_leaders_measure(&self, scan: &Scan, measures: &Measures, consistency: &Consistency) -> bool {
        let is_local = matches!(consistency, Consistency::Local(_));
        !is_local && measures.are_plain() && scan.groups.is_empty() && !self.may_have_buckets(scan)
    }

    /// Returns the next page of a part, with encoded numbers in place of its rollups.
    async fn read_numbers(
        &self,
        part: &Part,
        reduction: Reduction,
        quantiles: Vec<Quantile>,
    ) -> Result<SeriesResponse, Error> {
        let request = LeaderRequest::scan(part.selection.clone(), reduction, Some(quantiles));
        match self.call_leader(part.partition, request, Instant::now() + self.settings().read_timeout).await? {
            LeaderResponse::Numbers(page) => page.undivided.map_or(Ok(page), |hour| Err(Error::Undivided(hour))),
            other => Err(mismatch(&other)),
        }
    }
}
