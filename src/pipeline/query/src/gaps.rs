//! Decides what a list cannot show, so that an empty list never passes for "none". Clients only print these sentences.

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::request::grid::Grid;
use crate::request::time_range::TimeRange;
use crate::scan::accumulator::Reduction;
use crate::scan::{EventFilter, Scan};
use futures::future::BoxFuture;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, MINUTES, Minute};
use hourmark_result_rows::{Gap, GapReason, Incomplete, IncompleteReason};
use hourmark_scan::{AppFilter, Spans};
use std::ops::Range;

/// What the scope of an API key keeps out of a list.
#[derive(Debug, Clone, Copy)]
pub enum OutOfScope {
    /// Other apps, with their requests and objectives.
    Requests,
    /// The calls that other apps make.
    Calls,
    /// The problems of other apps, and the origins in them.
    Problems,
}

impl OutOfScope {
    /// Returns the gap of a key with this scope. It is the same whether or not there are other apps.
    pub fn gap(self, scope: Option<&Scope>) -> Option<Gap> {
        let consequence = match self {
            OutOfScope::Requests => "other apps are neither listed nor counted",
            OutOfScope::Calls => "callers among the other apps are not listed",
            OutOfScope::Problems => {
                "the problems of other apps are not listed, and an origin in one of them is not named"
            }
        };
        let detail = || format!("The API key may read only some apps, so {consequence}.");
        scope.filter(|scope| !scope.is_all()).map(|_| Gap::new(GapReason::Scope, detail()))
    }
}

/// A window with events that overlaps a requested range, but was left out of its empty result by the rounding.
#[derive(Debug, Clone)]
pub struct LeftOut {
    window: Range<Minute>,
    /// The end of the rounded range, which begins where `window` ends.
    end: Minute,
}

impl LeftOut {
    /// Returns the text of an error. `events` says which ones the query has selected.
    pub fn explain(&self, events: &str) -> String {
        let LeftOut { window: Range { start: from, end: border }, end: to } = self;
        let window = if border.0 - from.0 == MINUTES { "hour" } else { "window" };
        format!(
            "the rounded range from {border} to {to} is empty, but the {window} from {from} to {border} overlaps the \
             requested range and has {events}: to include that {window}, use the range from {from} to {to}"
        )
    }

    /// Returns the same as the gap of a list.
    pub fn gap(&self) -> Gap {
        Gap::new(GapReason::Rounding, self.explain("events").replacen("the", "The", 1) + ".")
    }
}

impl Query {
    /// Returns the window that the rounding of a range has left out, if it has selected events. Only empty results ask for it.
    pub fn left_out<'a>(
        &'a self,
        apps: &'a [AppFilter],
        filter: &'a EventFilter,
        range: &'a TimeRange,
        grid: Grid,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Option<LeftOut>, Error>> {
        Box::pin(async move {
            let Some(mut window) = range.left_out(grid) else { return Ok(None) };
            let query = self.unmarked();
            loop {
                let scan = Scan::new(apps.to_vec(), Spans(vec![window.clone()]), Reduction::Totals).filtered(filter);
                match query.run_scan(range.restrict(scan, grid), consistency).await {
                    // A range that was rounded up to a whole hour has not found out that the hour before it has no finer windows.
                    Err(Error::Undivided(hour)) if window != Minute::all_of(hour) => window = Minute::all_of(hour),
                    result => {
                        let has_events = result?.0.totals.iter().any(|(_, rollup)| rollup.count() > 0);
                        return Ok(has_events.then(|| LeftOut { window, end: range.period(grid).end }));
                    }
                }
            }
        })
    }

    /// Returns the gap of a range from `start` on, if it begins before the data of these apps. It reads the list of apps, so only empty
    /// results ask for it.
    pub fn data_gap<'a>(
        &'a self,
        apps: &'a [AppFilter],
        start: Minute,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Option<Gap>, Error>> {
        Box::pin(async move {
            let query = self.unmarked();
            let incomplete = query.incomplete(apps, start, consistency).await?;
            Ok(incomplete.map(|Incomplete { reason, data_from }| match reason {
                IncompleteReason::FirstData => Gap::new(
                    GapReason::Recording,
                    format!("The data begins at {data_from}, so nothing is known before."),
                ),
                IncompleteReason::Retention => {
                    Gap::new(GapReason::Retention, format!("The retention has removed the data before {data_from}."))
                }
            }))
        })
    }

    /// Returns the gap of an app's exemplars from `start` on. They are kept as long as minutes.
    pub fn exemplar_gap(&self, app: &AppId, start: Minute) -> Option<Gap> {
        let Some(minutes_from) = self.conditions().minutes_from() else {
            return Some(Gap::new(GapReason::Retention, "The cluster keeps no minutes, and therefore no examples."));
        };
        let kept = Minute::of(minutes_from.max(self.conditions().expiry().horizon(app.as_str().as_bytes())));
        (start < kept).then(|| Gap::new(GapReason::Retention, format!("Examples from before {kept} are not kept.")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fake, app};
    use hourmark_model::domain::Hour;

    #[test]
    fn exemplars_have_a_gap_before_the_minutes() {
        let mut fake = Fake::new(1);
        fake.now = Minute(6000).start();
        fake.minutes_from = Some(Hour(90));
        let gap = |start: u32| fake.query().exemplar_gap(&app("cart"), Minute(start));
        assert_eq!((gap(5399).map(|gap| gap.reason), gap(5400)), (Some(GapReason::Retention), None));
    }
}
