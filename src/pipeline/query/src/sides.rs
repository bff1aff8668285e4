//! Gives the two sides of a comparison one [`Marking`] if they were read separately.
//!
//! A side without failures cannot show by itself that its app marks only failures, and would have no error rate to compare.

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_model::domain::{AppId, Marking, Minute, Rollup};
use hourmark_scan::{AppFilter, Spans};
use std::ops::Range;

impl Query {
    /// Applies the marking that an app has in both periods together to `rollups`, whose events are within these periods.
    pub async fn mark_sides(
        &self,
        app: &AppId,
        periods: [Range<Minute>; 2],
        rollups: Vec<&mut Rollup>,
        consistency: &Consistency,
    ) -> Result<(), Error> {
        let has_unknown = rollups.iter().any(|rollup| rollup.has_unknown_outcomes());
        let has_known = rollups.iter().any(|rollup| rollup.outcome_count() > 0);
        if !(has_unknown && has_known) {
            return Ok(());
        }
        let scan = Scan::new(vec![AppFilter::named(app)], spans_of(periods), Reduction::Totals);
        let (found, _) = self.run_scan(scan, consistency).await?;
        // The scan has applied the marking, so the unknown outcomes are gone if they are successes.
        if !found.totals.iter().any(|(_, total)| total.has_unknown_outcomes()) {
            rollups.into_iter().for_each(|rollup| Marking::OnlyFailures.apply(rollup, &self.settings().sketch));
        }
        Ok(())
    }
}

/// Puts two periods in order, and leaves out one that is within the other.
fn spans_of(periods: [Range<Minute>; 2]) -> Spans {
    let mut spans = Vec::from(periods);
    spans.sort_by_key(|span| (span.start, std::cmp::Reverse(span.end)));
    spans.dedup_by(|later, earlier| later.end <= earlier.end);
    Spans(spans)
}
