//! Lists the outgoing calls of apps, with the apps behind their targets.

mod callees;
mod links;
mod operations;
mod recorded;
mod resolver;
mod response;
mod route;

pub use response::{Calls, CallsResponse, CallsRow, Dependency, Operation, Operations, PerRequest};

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::request::grid::Grid;
use crate::request::measures::Measures;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::Reduction;
use crate::scan::{SCAN_TIME_MAX, Scan, named};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use hourmark_analysis::topology::{Edge, places};
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, Route};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups, Spans};
use resolver::{NAMED_APPS_MAX, Resolver};
use response::CallTotals;
use std::collections::{BTreeMap, BTreeSet};

/// The memory for an entry of the result.
const ENTRY_BYTES: usize = 1024;

/// Which calls are listed.
#[derive(Clone)]
pub struct CallSelection {
    /// The calling apps, which must be within `scope`.
    pub callers: Vec<AppFilter>,
    /// Only the targets that lead to this app.
    pub callee: Option<AppId>,
    /// Only the calls of this route. It must be `None` unless `callers` is one app.
    pub route: Option<Route>,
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
    /// At most one more than the limit, unless a route is selected. Their numbers per request are still missing.
    calls: Vec<(Edge, Calls, CallTotals)>,
}

impl Query {
    /// Returns the selected calls, and for a local read how current they are.
    pub fn calls<'a>(
        &'a self,
        selection: &'a CallSelection,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(CallsResponse, Vec<AsOf>), Error>> {
        Box::pin(async move {
            let read =
                self.in_finest(&selection.range, None, |grid| Box::pin(self.calls_in(grid, selection, consistency)));
            let too_long = |_| Error::Unavailable("the query timed out: use a shorter time range".to_owned());
            tokio::time::timeout(SCAN_TIME_MAX, read).await.map_err(too_long)?
        })
    }

    async fn calls_in(
        &self,
        grid: Grid,
        selection: &CallSelection,
        consistency: &Consistency,
    ) -> Result<(CallsResponse, Vec<AsOf>), Error> {
        let enabled = self.conditions().event_settings().calls == Some(true);
        let period = selection.range.period(grid);
        let periods = Spans(vec![period.clone()]);
        let (listing, as_of) = self.list_calls(selection, &periods, consistency).await?;
        let mut calls = Vec::new();
        let mut requests = None;
        let mut unattributed_share = None;
        match (listing, &selection.route) {
            (None, _) => {}
            (Some(listing), Some(route)) => {
                let found = Box::pin(self.of_route(route, listing.calls, selection, &periods, consistency)).await?;
                calls = found.entries;
                unattributed_share = found.unattributed_share;
            }
            (Some(Listing { mut resolver, calls: entries, .. }), None) => {
                let callers = entries.iter().map(|(edge, ..)| edge.caller.to_string()).collect();
                self.look_up(&mut resolver, callers, consistency).await?;
                let callers: BTreeSet<_> = entries.iter().map(|(edge, ..)| edge.caller.clone()).collect();
                let omits_callers = selection.callee.is_some() || entries.len() > selection.limit;
                let selected = match omits_callers && callers.len() <= NAMED_APPS_MAX {
                    true => named(callers.iter()),
                    false => selection.callers.clone(),
                };
                let recorded = self.requests_with_calls(callers, None, &selected, &period, consistency);
                resolver.requests.extend(Box::pin(recorded).await?);
                for (edge, mut entry, totals) in entries {
                    requests = resolver.requests.get(&edge.caller).copied().filter(|requests| *requests > 0);
                    entry.dependency.per_request = PerRequest::of_totals(totals, requests);
                    calls.push((edge, entry));
                }
            }
        }
        let truncated = calls.len() > selection.limit;
        calls.truncate(selection.limit);
        let mut calls = self.compute(move || with_places(calls)).await;
        if selection.operations_max > 0 && selection.route.is_none() {
            self.add_operations(&mut calls, selection, periods, requests, consistency).await?;
        }
        let mut gaps = Vec::new();
        if calls.is_empty() {
            let callee = selection.callee.as_ref().map(|callee| vec![AppFilter::named(callee)]);
            gaps.extend(self.data_gap(callee.as_ref().unwrap_or(&selection.callers), period.start, consistency).await?);
        }
        let (times, cut) = (Times::from(&period), selection.range.cut(grid));
        let caveats = Caveats { gaps, cut, ..Caveats::default() };
        Ok((CallsResponse { times, calls, truncated, enabled, unattributed_share, caveats, as_of: None }, as_of))
    }

    /// Reads the targets of the callers. Returns no listing if there are none, so that a cluster without calls reads no links.
    async fn list_calls(
        &self,
        selection: &CallSelection,
        periods: &Spans,
        consistency: &Consistency,
    ) -> Result<(Option<Listing>, Vec<AsOf>), Error> {
        let companions: Vec<_> = selection.callers.iter().cloned().map(AppFilter::calls).collect();
        let scan =
            Scan { routes: RouteFilter::Each, ..Scan::new(companions.clone(), periods.clone(), Reduction::Groups) };
        // No page may be in flight during a lookup, or it would run into its deadline.
        let mut rounds = self.rounds_of_pages(scan, consistency).await?;
        let mut result: Option<Listing> = None;
        let mut as_of = BTreeMap::new();
        while let Some(pages) = rounds.try_next().await? {
            let mut series = Vec::new();
            for (page, at) in pages {
                series.extend(page.series);
                if let Some(at) = at {
                    as_of.entry(at.partition).or_insert(at);
                }
            }
            let mut listing = match result.take() {
                Some(listing) => listing,
                None if series.is_empty() => continue,
                None => {
                    let resolver = self.resolver(&companions, &selection.scope, periods.clone(), consistency).await?;
                    Listing { selection: selection.clone(), resolver, calls: Vec::new() }
                }
            };
            let names = listing.needed_names(&series);
            self.look_up(&mut listing.resolver, names, consistency).await?;
            listing = self.compute(move || listing.add_calls(&series)).await;
            self.reserve(listing.resolver.bytes() + listing.calls.len() * ENTRY_BYTES)?;
            result = Some(listing);
        }
        Ok((result, as_of.into_values().collect()))
    }
}

impl Listing {
    fn needed_names(&self, page: &[SeriesRollups]) -> Vec<String> {
        let callee = self.selection.callee.as_ref();
        page.iter()
            .filter_map(|series| Some((&series.app, series.route.as_ref()?)))
            .filter(|(companion, target)| callee.is_none_or(|app| self.resolver.may_lead_to(companion, target, app)))
            .flat_map(|(companion, target)| self.resolver.needed_names(companion, target))
            .collect()
    }

    fn add_calls(mut self, page: &[SeriesRollups]) -> Listing {
        let entries: Vec<_> = page.iter().filter_map(|series| self.entry(series)).collect();
        self.calls.extend(entries);
        let time = |calls: &Calls| calls.measured.numbers.sum_ms.as_f64();
        self.calls.sort_by(|(_, one, _), (_, other, _)| {
            time(other).total_cmp(&time(one)).then_with(|| {
                (&one.dependency.caller, &one.dependency.target)
                    .cmp(&(&other.dependency.caller, &other.dependency.target))
            })
        });
        // A route may spend most of its time in any target of its app.
        if self.selection.route.is_none() {
            self.calls.truncate(self.selection.limit + 1);
        }
        self
    }

    fn entry(&self, series: &SeriesRollups) -> Option<(Edge, Calls, CallTotals)> {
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
                per_request: PerRequest::new(rollup, None),
            })?;
        let calls =
            Calls { dependency, measured: self.selection.measures.of(rollup), operations: Operations::default() };
        Some((Edge { caller, target: target.clone(), apps }, calls, (rollup.count(), rollup.sum_ns())))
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
