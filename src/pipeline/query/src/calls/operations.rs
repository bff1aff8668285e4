//! Breaks down the calls of one app to each of its targets by their operation.

use super::response::{Calls, Operation, Operations};
use super::{CallSelection, ENTRY_BYTES};
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use futures::TryStreamExt as _;
use hourmark_model::domain::{LabelName, Rollup, Route};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans};

impl Query {
    /// Adds the operations to the entries of one caller, which has had so many `requests`.
    pub(super) async fn add_operations(
        &self,
        entries: &mut [Calls],
        selection: &CallSelection,
        periods: Spans,
        requests: Option<u64>,
        consistency: &Consistency,
    ) -> Result<(), Error> {
        let companion = selection.callers.iter().cloned().map(AppFilter::calls).collect();
        let labels = LabelFilter::Each(LabelName::operation());
        let scan = Scan { labels, ..Scan::new(companion, periods, Reduction::Apps) };
        let mut listed = entries.len();
        for entry in entries {
            let target = Route::new(&entry.dependency.target).expect("it was a route");
            let of_target = Scan { routes: RouteFilter::One(target), ..scan.clone() };
            let mut found = self.groups(of_target, consistency).await?;
            let more_operations = found.len() > selection.operations_max;
            found.truncate(selection.operations_max);
            listed += found.len();
            self.reserve(listed * ENTRY_BYTES)?;
            let operations =
                found.iter().map(|(name, rollup)| Operation::new(name, rollup, requests, &selection.measures));
            entry.operations = Operations { operations: operations.collect(), more_operations };
        }
        Ok(())
    }

    /// Returns the groups of a scan, those with the most total time first.
    pub(super) async fn groups(&self, scan: Scan, consistency: &Consistency) -> Result<Vec<(Route, Rollup)>, Error> {
        let mut found = Vec::new();
        let mut pages = self.pages(scan, consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            found.extend(
                page.series.into_iter().filter_map(|mut series| Some((series.route?, series.rollups.pop()?.1))),
            );
            self.reserve(found.len() * ENTRY_BYTES)?;
        }
        found.sort_by_key(|(_, rollup)| std::cmp::Reverse(rollup.sum_ns()));
        Ok(found)
    }
}
