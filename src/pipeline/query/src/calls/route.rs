//! Narrows the calls of an app to those of one route, and estimates the route's part of the calls that arrived without their request.
//!
//! A call is *unattributed* if an export was cut between the call's end and its request's end, so counting only attributed calls would
//! understate exactly the slow routes. Each site says how likely that was for its calls, which gives an estimate of its cut-off calls.
//! The unattributed calls of an operation are divided among its routes in proportion to these numbers.
//!
//! For example, 90 attributed calls that each had a risk of 10% stand for 10 further calls. A route gets at most three times its estimate.

use super::response::{CallTotals, Calls, Operation, Operations, PerRequest};
use super::{CallSelection, ENTRY_BYTES};
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_analysis::topology::Edge;
use hourmark_model::domain::{CALL_SITE_LABEL, CallSite, LabelName, NS_PER_MS, Rollup, Route, SketchConfig};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, Spans};
use std::collections::BTreeMap;

/// A route gets at most this many times the estimate of its cut-off calls, which allows for rounded risks and shorter export intervals.
/// More unattributed calls have another cause, such as a request that outlasts each export, and are left to no route.
const LOSS_FACTOR_MAX: f64 = 3.0;

/// The calls of one route.
pub(super) struct RouteCalls {
    /// Those with the most time first.
    pub entries: Vec<(Edge, Calls)>,
    /// The part of the app's calls that have no site; `None` if it has no calls.
    pub unattributed_share: Option<f64>,
}

/// A number of calls and their time. An estimate is not whole.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Amount {
    count: f64,
    ns: f64,
}

/// The calls of an app with one target and operation that have a site.
#[derive(Default)]
struct Attributed {
    all: Amount,
    /// The estimated number of further calls that were cut off from their request.
    lost: f64,
    /// The same two for the selected route.
    own: Rollup,
    own_lost: f64,
}

/// By operation. The empty name stands for the calls without one.
type ByOperation<T> = BTreeMap<String, T>;

impl Query {
    /// Narrows `entries`, which are all targets of one caller with their totals. `periods` has one period.
    pub(super) async fn of_route(
        &self,
        route: &Route,
        entries: Vec<(Edge, Calls, CallTotals)>,
        selection: &CallSelection,
        periods: &Spans,
        consistency: &Consistency,
    ) -> Result<RouteCalls, Error> {
        let scan = |apps| Scan::new(apps, periods.clone(), Reduction::Apps);
        let calls = scan(selection.callers.iter().cloned().map(AppFilter::calls).collect());
        let routes = Scan { routes: RouteFilter::Each, ..scan(selection.callers.clone()) };
        let routes = BTreeMap::from_iter(self.groups(routes, consistency).await?);
        let route = route.without_ids().filter(|_| !routes.contains_key(route)).unwrap_or_else(|| route.clone());
        let callers = entries.iter().map(|(edge, ..)| edge.caller.clone()).collect();
        let recorded = self.requests_with_calls(callers, Some(&route), &selection.callers, &periods.0[0], consistency);
        let recorded = Box::pin(recorded).await?.into_values().next();
        let requests = recorded.or(routes.get(&route).map(Rollup::count)).filter(|requests| *requests > 0);

        // Add up the sites of each target and operation.
        let labels = LabelFilter::Each(CALL_SITE_LABEL.parse().expect("the name is valid"));
        let sites = self.groups(Scan { labels, ..calls.clone() }, consistency).await?;
        let targets = entries.iter().map(|(edge, ..)| (edge.target.to_string(), ByOperation::new())).collect();
        let sketch = self.settings().sketch.clone();
        let mut targets = self.compute(move || by_target(targets, sites, &route, &sketch)).await;

        // Compare them with all calls, for the targets that the route calls.
        let mut narrowed = Vec::new();
        let mut all = Amount::default();
        let mut all_attributed = Amount::default();
        for (edge, mut entry, totals) in entries {
            let attributed = targets.remove(edge.target.as_str()).unwrap_or_default();
            all = all.plus(totals.into());
            all_attributed = all_attributed.plus(sum(attributed.values().map(|operation| operation.all)));
            if attributed.values().all(|operation| operation.own.count() == 0) {
                continue;
            }
            let labels = LabelFilter::Each(LabelName::operation());
            let operations = Scan { routes: RouteFilter::One(edge.target.clone()), labels, ..calls.clone() };
            let operations = self.groups(operations, consistency).await?;
            let ns = self.narrow(&mut entry, totals.into(), &operations, &attributed, requests, selection);
            narrowed.push((ns, (edge, entry)));
            self.reserve(narrowed.len() * (1 + selection.operations_max) * ENTRY_BYTES)?;
        }
        narrowed.sort_by(|one, other| other.0.total_cmp(&one.0));
        Ok(RouteCalls {
            entries: narrowed.into_iter().map(|(_, entry)| entry).collect(),
            unattributed_share: (all.count > 0.0).then(|| all.share_beyond(all_attributed)),
        })
    }

    /// Replaces the numbers of a target by those of the route. Returns the route's estimated time in it, in ns.
    fn narrow(
        &self,
        entry: &mut Calls,
        total: Amount,
        operations: &[(Route, Rollup)],
        attributed: &ByOperation<Attributed>,
        requests: Option<u64>,
        selection: &CallSelection,
    ) -> f64 {
        let mut totals: ByOperation<Amount> =
            operations.iter().map(|(name, calls)| (name.to_string(), calls.into())).collect();
        totals.insert(String::new(), total.beyond(sum(totals.values().copied())));

        let mut own = Rollup::default();
        let mut estimate = Amount::default();
        let mut rows = Vec::new();
        for (name, operation) in attributed.iter().filter(|(_, operation)| operation.own.count() > 0) {
            let total = totals.get(name).copied().unwrap_or_default();
            let part = operation.estimate(total);
            own.merge_whole(&operation.own, &self.settings().sketch);
            estimate = estimate.plus(part);
            rows.extend((!name.is_empty()).then_some((part, name, operation, total)));
        }
        rows.sort_by(|one, other| other.0.ns.total_cmp(&one.0.ns));

        let listed = rows.iter().take(selection.operations_max).map(|(part, name, operation, total)| Operation {
            operation: name.to_string(),
            per_request: part.per_request(requests, total.share_beyond(operation.all)),
            measured: selection.measures.of(&operation.own),
        });
        let more_operations = (1..rows.len()).contains(&selection.operations_max);
        entry.operations = Operations { operations: listed.collect(), more_operations };
        entry.measured = selection.measures.of(&own);
        let unattributed_share = total.share_beyond(sum(attributed.values().map(|operation| operation.all)));
        entry.dependency.per_request = estimate.per_request(requests, unattributed_share);
        estimate.ns
    }
}

/// Adds the sites to their targets.
fn by_target(
    mut targets: BTreeMap<String, ByOperation<Attributed>>,
    sites: Vec<(Route, Rollup)>,
    selected: &Route,
    sketch: &SketchConfig,
) -> BTreeMap<String, ByOperation<Attributed>> {
    for (value, calls) in sites {
        let Some(site) = CallSite::parse(value.as_str()) else { continue };
        // A target beyond the app's limit has its name only in its sites.
        let target = if targets.contains_key(site.target) { site.target } else { Route::OTHER };
        let Some(operations) = targets.get_mut(target) else { continue };
        let operation = operations.entry(site.operation.to_owned()).or_default();
        let lost = calls.count() as f64 * site.risk.odds();
        operation.all = operation.all.plus((&calls).into());
        operation.lost += lost;
        if site.route == selected.as_str() {
            operation.own.merge_whole(&calls, sketch);
            operation.own_lost += lost;
        }
    }
    targets
}

fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    amounts.fold(Amount::default(), Amount::plus)
}

impl Attributed {
    /// Returns the calls of the selected route, with its part of those in `total` that have no site.
    fn estimate(&self, total: Amount) -> Amount {
        let unattributed = total.beyond(self.all);
        let part = self.own_lost / self.lost.max(unattributed.count / LOSS_FACTOR_MAX).max(f64::MIN_POSITIVE);
        Amount::from(&self.own).plus(Amount { count: part * unattributed.count, ns: part * unattributed.ns })
    }
}

impl Amount {
    fn plus(self, other: Amount) -> Amount {
        Amount { count: self.count + other.count, ns: self.ns + other.ns }
    }

    /// Subtracts a part. The part can be larger, because it is read at another moment.
    fn beyond(self, part: Amount) -> Amount {
        Amount { count: (self.count - part.count).max(0.0), ns: (self.ns - part.ns).max(0.0) }
    }

    fn share_beyond(self, part: Amount) -> f64 {
        self.beyond(part).count / self.count.max(1.0)
    }

    fn per_request(self, requests: Option<u64>, unattributed_share: f64) -> PerRequest {
        PerRequest {
            calls_per_request: requests.map(|requests| self.count / requests as f64),
            ms_per_request: requests.map(|requests| self.ns / NS_PER_MS as f64 / requests as f64),
            earlier_ms_per_request: None,
            unattributed_share: Some(unattributed_share),
        }
    }
}

impl From<CallTotals> for Amount {
    fn from((count, sum_ns): CallTotals) -> Amount {
        Amount { count: count as f64, ns: sum_ns as f64 }
    }
}

impl From<&Rollup> for Amount {
    fn from(calls: &Rollup) -> Amount {
        (calls.count(), calls.sum_ns()).into()
    }
}
