//! Lists the outgoing calls of apps, with the apps behind their targets.

mod callees;
mod response;

pub use response::{Calls, CallsResponse, Dependency};

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::request::measures::Measures;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::Reduction;
use crate::scan::{SCAN_TIME_MAX, Scan, filters};
use callees::{Callees, spelled_app};
use futures::TryStreamExt as _;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, Resolution, ms_from_ns};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups, Spans};
use hourmark_table::Times;
use std::collections::BTreeMap;

/// The memory for an entry of the result, and for the count of an app.
const ENTRY_BYTES: usize = 1024;
const APP_BYTES: usize = 96;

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
}

/// A result that is being collected.
struct Listing {
    selection: CallSelection,
    splits_environments: bool,
    callees: Callees,
    /// The number of requests of each app in the scope.
    requests: BTreeMap<AppId, u64>,
    /// At most one more than the limit.
    calls: Vec<Calls>,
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
        // The rest reads all apps, which the pages of a cluster without calls should not pay for.
        if totals.total(0).is_some() {
            let mut listing = Listing {
                selection: selection.clone(),
                splits_environments: self.conditions().splits_environments(),
                callees: self.callees(&companions, periods.hours(), consistency).await?,
                requests: BTreeMap::new(),
                calls,
            };
            let of_requests = Scan::new(filters(Some(&selection.scope), "", ""), periods, Reduction::Apps);
            listing = self.fill(listing, of_requests, consistency, Listing::add_requests).await?;
            let of_targets = Scan { routes: RouteFilter::Each, reduction: Reduction::Apps, ..of_apps };
            calls = self.fill(listing, of_targets, consistency, Listing::add_calls).await?.calls;
        }
        let truncated = calls.len() > selection.limit;
        calls.truncate(selection.limit);
        let (times, cut) = (Times::from(&period), selection.range.cut(window));
        Ok((CallsResponse { times, calls, truncated, enabled, cut, as_of: None }, as_of))
    }

    async fn fill(
        &self,
        mut listing: Listing,
        scan: Scan,
        consistency: &Consistency,
        add: fn(Listing, &[SeriesRollups]) -> Listing,
    ) -> Result<Listing, Error> {
        let mut pages = self.pages(scan, consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            listing = self.compute(move || add(listing, &page.series)).await;
            self.reserve(listing.requests.len() * APP_BYTES + listing.calls.len() * ENTRY_BYTES)?;
        }
        Ok(listing)
    }
}

impl Listing {
    fn add_requests(mut self, page: &[SeriesRollups]) -> Listing {
        self.requests.extend(page.iter().filter_map(|series| Some((series.app.clone(), series.of(0)?.count()))));
        self
    }

    fn add_calls(mut self, page: &[SeriesRollups]) -> Listing {
        let entries: Vec<_> = page.iter().filter_map(|series| self.entry(series)).collect();
        self.calls.extend(entries);
        let time = |calls: &Calls| calls.measured.numbers.sum_ms.as_f64();
        self.calls.sort_by(|one, other| {
            time(other).total_cmp(&time(one)).then_with(|| {
                (&one.dependency.caller, &one.dependency.target)
                    .cmp(&(&other.dependency.caller, &other.dependency.target))
            })
        });
        self.calls.truncate(self.selection.limit + 1);
        self
    }

    fn entry(&self, series: &SeriesRollups) -> Option<Calls> {
        let (target, rollup) = series.route.as_ref().zip(series.of(0))?;
        let caller = series.app.owner();
        let mut apps = self.callees.of(&series.app, target);
        if apps.is_empty() {
            apps.extend(self.app_by_name(&caller, target.as_str()));
        }
        let is_one_app = apps.len() == 1;
        apps.retain(|app| self.selection.scope.has(app.as_str()));
        let requests = self.requests.get(&caller).map(|count| *count as f64);
        let dependency =
            self.selection.callee.as_ref().is_none_or(|callee| apps.contains(callee)).then(|| Dependency {
                caller: caller.to_string(),
                target: target.to_string(),
                app_id: apps.first().filter(|_| is_one_app).map(AppId::to_string),
                app_ids: apps.iter().map(AppId::to_string).collect(),
                calls_per_request: requests.map(|requests| rollup.count() as f64 / requests),
                ms_per_request: requests.map(|requests| ms_from_ns(rollup.sum_ns()) / requests),
            })?;
        Some(Calls { dependency, measured: self.selection.measures.of(rollup) })
    }

    /// Returns the app in the caller's environment that has requests and exactly the target's name, unless its namespace has another.
    fn app_by_name(&self, caller: &AppId, target: &str) -> Option<AppId> {
        let slash = caller.as_str().find('/').filter(|_| self.splits_environments);
        let (app, namespace) = spelled_app(target);
        let name = [slash.map_or("", |slash| &caller.as_str()[..=slash]), app].concat();
        let in_namespace = namespace.map(|namespace| format!("{namespace}/{app}"));
        if in_namespace.is_some_and(|other| other != name && self.requests.contains_key(other.as_str())) {
            return None;
        }
        self.requests.get_key_value(name.as_str()).map(|(app, _)| app.clone())
    }
}
