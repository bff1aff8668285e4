//! Lists the outgoing calls of apps, with the apps behind their targets.

mod callees;
mod operations;
mod resolver;
mod response;

pub use response::{Calls, CallsResponse, CallsRow, Dependency, Operation, Operations, PerRequest};

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::request::measures::Measures;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::Reduction;
use crate::scan::{SCAN_TIME_MAX, Scan};
use futures::TryStreamExt as _;
use hourmark_auth::Scope;
use hourmark_detect::{Edge, places};
use hourmark_model::domain::{AppId, Resolution};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups, Spans};
use hourmark_table::Times;
use resolver::Resolver;

/// The memory for an entry of the result.
const ENTRY_BYTES: usize = 1024;

/// Which calls are listed.
#[derive(Clone)]
pub struct CallSelection {
    /// The calling apps, which must be within `scope`.
    pub callers: Vec<AppFilter>,
    /// Only the targets that lead to this app.
    pub callee: Option<AppId>,
    /// The apps that the result may name.
    pub scope: Scope,
    /// The time range.
    pub range: TimeRange,
    /// The statistics of each entry.
    pub measures: Measures,
    /// How many entries at most.
    pub limit: usize,
    /// How many operations each entry has at most. It must be 0 unless `callers` is one app.
    pub operations_max: usize,
}

/// A result that is being collected.
struct Listing {
    selection: CallSelection,
    resolver: Resolver,
    /// At most one more than the limit.
    calls: Vec<(Edge, Calls)>,
}

impl Query {
    /// Returns the selected calls, and for a local read how current they are.
    pub async fn calls(
        &self,
        selection: &CallSelection,
        consistency: &Consistency,
    ) -> Result<(CallsResponse, Vec<AsOf>), Error> {
        let read =
            self.in_finest(&selection.range, None, |window| Box::pin(self.calls_in(window, selection, consistency)));
        let too_long = |_| Error::Unavailable("the query timed out: use a shorter time range".to_owned());
        tokio::time::timeout(SCAN_TIME_MAX, read).await.map_err(too_long)?
    }

    async fn calls_in(
        &self,
        window: Resolution,
        selection: &CallSelection,
        consistency: &Consistency,
    ) -> Result<(CallsResponse, Vec<AsOf>), Error> {
        let too_old = || {
            Error::Unavailable("some nodes are too old to store calls: run `hourmark status` to find them".to_owned())
        };
        let enabled = self.conditions().event_settings().and_then(|events| events.calls).ok_or_else(too_old)?;
        let period = selection.range.period(window);
        let periods = Spans(vec![period.clone()]);
        let companions: Vec<_> = selection.callers.iter().cloned().map(AppFilter::calls).collect();
        let of_apps = Scan::new(companions.clone(), periods.clone(), Reduction::Totals);
        let (totals, as_of) = self.run_scan(of_apps.clone(), consistency).await?;
        let mut calls = Vec::new();
        let mut requests = None;
        // The rest reads all apps, which the pages of a cluster without calls should not pay for.
        if totals.total(0).is_some() {
            let resolver = self.resolver(&companions, &selection.scope, periods.clone(), consistency).await?;
            let mut listing = Listing { selection: selection.clone(), resolver, calls };
            let of_targets = Scan { routes: RouteFilter::Each, reduction: Reduction::Apps, ..of_apps };
            let mut pages = self.pages(of_targets, consistency).await?;
            while let Some((page, _)) = pages.try_next().await? {
                listing = self.compute(move || listing.add_calls(&page.series)).await;
                self.reserve(listing.resolver.bytes() + listing.calls.len() * ENTRY_BYTES)?;
            }
            calls = listing.calls;
            requests = calls.first().and_then(|(edge, _)| listing.resolver.requests.get(&edge.caller)).copied();
        }
        let truncated = calls.len() > selection.limit;
        calls.truncate(selection.limit);
        let mut calls = self.compute(move || with_places(calls)).await;
        if selection.operations_max > 0 && self.conditions().has_operations() {
            self.add_operations(&mut calls, selection, periods, requests, consistency).await?;
        }
        let (times, cut) = (Times::from(&period), selection.range.cut(window));
        Ok((CallsResponse { times, calls, truncated, enabled, cut, as_of: None }, as_of))
    }
}

impl Listing {
    fn add_calls(mut self, page: &[SeriesRollups]) -> Listing {
        let entries: Vec<_> = page.iter().filter_map(|series| self.entry(series)).collect();
        self.calls.extend(entries);
        let time = |calls: &Calls| calls.measured.numbers.sum_ms.as_f64();
        self.calls.sort_by(|(_, one), (_, other)| {
            time(other).total_cmp(&time(one)).then_with(|| {
                (&one.dependency.caller, &one.dependency.target)
                    .cmp(&(&other.dependency.caller, &other.dependency.target))
            })
        });
        self.calls.truncate(self.selection.limit + 1);
        self
    }

    fn entry(&self, series: &SeriesRollups) -> Option<(Edge, Calls)> {
        let (target, rollup) = series.route.as_ref().zip(series.of(0))?;
        let caller = series.app.owner();
        let mut apps = self.resolver.apps(&series.app, target)?;
        let is_one_app = apps.len() == 1;
        apps.retain(|app| self.selection.scope.has(app.as_str()));
        let dependency =
            self.selection.callee.as_ref().is_none_or(|callee| apps.contains(callee)).then(|| Dependency {
                caller: caller.to_string(),
                target: target.to_string(),
                app_id: apps.first().filter(|_| is_one_app).map(AppId::to_string),
                app_ids: apps.iter().map(AppId::to_string).collect(),
                shared_as: None,
                per_request: PerRequest::new(rollup, self.resolver.requests.get(&caller).copied()),
            })?;
        let calls =
            Calls { dependency, measured: self.selection.measures.of(rollup), operations: Operations::default() };
        Some((Edge { caller, target: target.clone(), apps }, calls))
    }
}

/// Marks the entries that have the same database or host. Only the entries themselves decide that, so it reveals no other app.
fn with_places(calls: Vec<(Edge, Calls)>) -> Vec<Calls> {
    let (edges, mut calls): (Vec<Edge>, Vec<Calls>) = calls.into_iter().unzip();
    for (entry, place) in calls.iter_mut().zip(places(&edges)) {
        entry.dependency.shared_as = place.map(|place| place.to_string());
    }
    calls
}
