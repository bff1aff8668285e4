//! The request metrics: counters and histograms by minute, outcome, status, route and label, for `rate` and `increase`.
//!
//! They have no samples of their own. A range is computed from the rollups of its minutes, so nothing resets.
//! A query selects them only by their exact names, so that a selector such as `{app_id="a"}` needs neither minutes nor routes.
//! The names of a classic Prometheus histogram are aliases: see [`Suffix`].
//!
//! The series of `_count` have `outcome` and `status` only if the query names them, so that they pair with those of `_sum`. Like the
//! histogram, `_sum` accepts only `outcome="ok"` or `outcome="error"`, and no status. Lists accept the names with a suffix in `match[]`,
//! but do not suggest them.

use super::breakdown::{Breakdown, LabelValues, selects_all};
use super::label_names::stored_name;
use super::limits::PromqlError;
use super::methods::MethodCheck;
use super::remainder::subtract;
use super::series::{APP, EventName, Labels, NAME, NameTable, Names, OUTCOME, ROUTE, STATUS, accepts, outcome_name};
use super::zero::Zero;
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_model::domain::{LabelName, LabelValue, OutcomeKind, Rollup, Route, owner_of};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, SeriesRollups, Spans};
use promql_parser::label::{MatchOp, Matcher};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The counter of an app's requests.
pub const REQUESTS: &str = "hourmark_requests_total";

/// The histogram of an app's response times.
pub const DURATION: &str = "hourmark_request_duration_seconds";

/// The counter of a route's requests.
pub const ROUTE_REQUESTS: &str = "hourmark_route_requests_total";

/// The counter of an app's outgoing calls.
pub const CALLS: &str = "hourmark_calls_total";

/// The label of calls. It is treated as a label of events, because requests can have one with this name.
const TARGET: &str = "target";

/// A request metric.
#[derive(Debug)]
pub struct RequestMetric {
    /// Its name.
    pub name: &'static str,
    /// Its description.
    pub help: &'static str,
    /// The labels whose values come from events, besides the app.
    pub labels: &'static [&'static str],
}

/// All request metrics. Of those with a given label, the first has all its values and is the cheapest to read.
pub static REQUEST_METRICS: [RequestMetric; 6] = [
    RequestMetric {
        name: REQUESTS,
        help: "Requests by outcome and status, for rate and increase.",
        labels: &[OUTCOME, STATUS],
    },
    RequestMetric {
        name: ROUTE_REQUESTS,
        help: "Requests by route, outcome and status, for rate and increase.",
        labels: &[OUTCOME, ROUTE, STATUS],
    },
    RequestMetric { name: DURATION, help: "Response times, for histogram_quantile of rate.", labels: &[] },
    RequestMetric {
        name: "hourmark_route_request_duration_seconds",
        help: "Response times by route, for histogram_quantile of rate.",
        labels: &[ROUTE],
    },
    RequestMetric {
        name: CALLS,
        help: "Outgoing calls by target, outcome and status, for rate and increase.",
        labels: &[OUTCOME, STATUS],
    },
    RequestMetric {
        name: "hourmark_call_duration_seconds",
        help: "Durations of outgoing calls by target, for histogram_quantile of rate.",
        labels: &[],
    },
];

/// What a classic Prometheus histogram appends to its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suffix {
    /// The histogram itself, inside `histogram_quantile`.
    Bucket,
    /// The counter of the same events, so that it can be selected by status.
    Count,
    /// The sum of the histogram.
    Sum,
}

/// The series of a request metric that a selector matches in each of its apps.
#[derive(Debug, Clone)]
pub struct Requests {
    /// The metric.
    pub metric: &'static RequestMetric,
    /// The metric's name, or the alias that the selector uses.
    name: String,
    /// `None` if no series can match.
    routes: Option<RouteFilter>,
    /// The outcome that a histogram is limited to.
    outcome: Option<OutcomeKind>,
    /// The labels that all series have, because the scan selects by them.
    fixed: Labels,
    /// The matchers of the metric's own labels.
    matchers: Vec<Matcher>,
    breakdown: Breakdown,
    /// Those of outcome and status that divide a counter into series.
    class_labels: Vec<&'static str>,
    zero: Option<Zero>,
}

/// An outcome and a status. Each event of an app or route counts in the series of exactly one class.
type Class = (Option<OutcomeKind>, Option<u16>);

/// The running total of one series of a counter, with an entry for each rollup in which the series exists.
#[derive(Debug, Default)]
pub struct Counter(Vec<(usize, u64)>);

impl Suffix {
    /// Splits a name into that of the histogram and its suffix, if it has one.
    pub fn split(name: &str) -> Option<(&str, Suffix)> {
        let suffixes = [("_bucket", Suffix::Bucket), ("_count", Suffix::Count), ("_sum", Suffix::Sum)];
        suffixes.into_iter().find_map(|(text, suffix)| Some((name.strip_suffix(text)?, suffix)))
    }
}

impl RequestMetric {
    /// Returns the metric with this name or [alias](Suffix).
    pub fn named(name: &str) -> Option<&'static RequestMetric> {
        let Some((base, suffix)) = Suffix::split(name) else {
            return REQUEST_METRICS.iter().find(|metric| metric.name == name);
        };
        let histogram = REQUEST_METRICS.iter().find(|metric| metric.name == base && !metric.is_counter())?;
        if suffix != Suffix::Count {
            return Some(histogram);
        }
        let events = |metric: &RequestMetric| (metric.has_calls(), metric.labels.contains(&ROUTE));
        REQUEST_METRICS.iter().find(|metric| metric.is_counter() && events(metric) == events(histogram))
    }

    /// Returns whether its series can have this label. The name, the app and the outcome of a histogram are not considered.
    pub(super) fn has_label(&self, label: &str) -> bool {
        self.labels.contains(&label) || if self.has_calls() { label == TARGET } else { stored_name(label).is_some() }
    }

    /// Returns whether it is a counter rather than a histogram.
    pub fn is_counter(&self) -> bool {
        self.labels.contains(&STATUS)
    }

    /// Returns whether it has outgoing calls instead of requests.
    pub fn has_calls(&self) -> bool {
        self.name.starts_with("hourmark_call")
    }

    /// Returns its Prometheus type.
    pub fn type_name(&self) -> &'static str {
        if self.is_counter() { "counter" } else { "histogram" }
    }
}

impl Requests {
    /// Applies the matchers of all labels but the app.
    pub(super) fn new(metric: &'static RequestMetric, matchers: &[Matcher]) -> Requests {
        let equal = |label: &str| {
            let found = matchers.iter().find(|matcher| matcher.name == label && matcher.op == MatchOp::Equal);
            found.map(|matcher| matcher.value.as_str())
        };
        let mut fixed = Labels::default();
        let mut outcome = OutcomeKind::ALL.into_iter().find(|kind| equal(OUTCOME) == Some(outcome_name(Some(*kind))));
        outcome = outcome.filter(|_| !metric.is_counter());
        if outcome.is_some() {
            fixed = fixed.with(OUTCOME, outcome_name(outcome));
        }
        let routes = match equal(ROUTE) {
            _ if !metric.labels.contains(&ROUTE) => Some(RouteFilter::Merged),
            Some(name) => {
                fixed = fixed.with(ROUTE, name);
                Route::new(name).map(RouteFilter::One)
            }
            None => Some(RouteFilter::Each),
        };
        let is_each = routes == Some(RouteFilter::Each);
        let varies = |name: &str| if name == ROUTE { is_each } else { metric.labels.contains(&name) };
        let (matchers, others): (Vec<Matcher>, Vec<Matcher>) =
            matchers.iter().cloned().partition(|matcher| varies(&matcher.name));
        let is_alias = |name: &&str| RequestMetric::named(name).is_some_and(|named| named.name == metric.name);
        let name = equal(NAME).filter(is_alias).unwrap_or(metric.name).to_owned();
        let named = fixed.clone().with(NAME, &name);
        let can_match = others
            .iter()
            .all(|matcher| stored_name(&matcher.name).is_some() || matcher.is_match(named.get(&matcher.name)));
        let mut breakdown = Breakdown::default();
        others.iter().for_each(|matcher| breakdown.add_matcher(matcher));
        if metric.has_calls() {
            breakdown.add_matcher(&Matcher::new(MatchOp::NotEqual, TARGET, ""));
        }
        let routes = routes.filter(|_| can_match);
        let class_labels = vec![OUTCOME, STATUS];
        Requests { metric, name, routes, outcome, fixed, matchers, breakdown, class_labels, zero: None }
            .with_possible_labels()
    }

    /// Calls have no label but their target.
    fn with_possible_labels(self) -> Requests {
        if self.metric.has_calls() { self.among(&BTreeSet::from_iter(LabelValue::new(TARGET))) } else { self }
    }

    /// Divides its series by those of these labels that events can have.
    pub(super) fn grouped_by(mut self, names: Names, table: &mut NameTable) -> Requests {
        self.breakdown.group_by(names, table);
        if Suffix::split(&self.name).is_some() {
            // `_sum / _count` pairs series by their labels, so `_count` has only those that the query names.
            let is_matched = |label: &str| self.matchers.iter().any(|matcher| matcher.name == label);
            self.class_labels.retain(|label| names.has(label) || is_matched(label));
        }
        self.with_possible_labels()
    }

    /// Adds the [zero series](Zero) to a counter, for a sum that keeps the labels `by`.
    pub(super) fn add_zero(&mut self, by: Names) {
        self.zero = Zero::new(&self.matchers, self.class_labels.iter().copied().filter(|label| by.has(label)));
    }

    /// Undoes [`Requests::add_zero`].
    pub(super) fn remove_zero(&mut self) {
        self.zero = None;
    }

    /// Returns its series for each value of a label of events, for a list.
    pub fn with_label(&self, name: &str) -> Requests {
        let mut requests = self.clone();
        requests.breakdown.add_matcher(&Matcher::new(MatchOp::NotEqual, name, ""));
        requests.with_possible_labels()
    }

    /// Returns whether it selects requests by their outcome or status, so that it cannot place those without one.
    pub fn selects_outcomes(&self) -> bool {
        self.outcome.is_some() || self.matchers.iter().any(|matcher| [OUTCOME, STATUS].contains(&matcher.name.as_str()))
    }

    /// Returns whether it matches or groups by a label of events.
    pub fn names_labels(&self) -> bool {
        !self.breakdown.is_empty()
    }

    /// Returns a check if it may treat the method as a label. `has_series`: whether its scan has found any.
    pub fn method_check(&self, has_series: bool) -> Option<MethodCheck> {
        let single = (!has_series).then_some(self.fixed.get(ROUTE));
        let single = single.map(|route| Matcher::new(MatchOp::Equal, ROUTE, route));
        let routes = self.matchers.iter().filter(|matcher| matcher.name == ROUTE).cloned().chain(single);
        MethodCheck::new(routes, self.breakdown.names()).filter(|_| !self.metric.has_calls())
    }

    /// Returns whether only events with some label match.
    pub fn requires_label(&self) -> bool {
        self.breakdown.required().next().is_some()
    }

    /// Returns whether the metric can have each label that is required.
    pub fn can_have_labels(&self) -> bool {
        !self.metric.labels.contains(&ROUTE) || self.breakdown.required().all(LabelName::is_version)
    }

    /// Returns whether [`Requests::among`] must be called before [`Requests::passes`].
    pub fn needs_names(&self) -> bool {
        self.routes.as_ref().is_some_and(|routes| self.breakdown.needs_names(routes))
    }

    /// Returns its series in apps that have only the labels with these stored names.
    pub fn among(mut self, names: &BTreeSet<LabelValue>) -> Requests {
        if !self.breakdown.retain(names) {
            self.routes = None;
        }
        self
    }

    /// Returns the labels whose values [`Requests::passes`] needs.
    pub fn listed_names(&self) -> Vec<LabelName> {
        self.routes.as_ref().map(|routes| self.breakdown.listed_names(routes)).unwrap_or_default()
    }

    /// Divides it into passes, which are read in order, with one scan each. Fails if its labels are not stored with its routes.
    pub fn passes(&self, values: &LabelValues) -> Result<Vec<Requests>, PromqlError> {
        let Some(routes) = &self.routes else { return Ok(Vec::new()) };
        let passes = self.breakdown.passes(routes, values)?;
        Ok(passes.into_iter().map(|breakdown| Requests { breakdown, ..self.clone() }).collect())
    }

    /// Returns whether a label divides each app or route into several series.
    pub(super) fn is_split(&self) -> bool {
        self.breakdown.is_split()
    }

    /// Returns whether a series has a value of each label that divides its app or route.
    pub(super) fn is_finest(&self, labels: &Labels) -> bool {
        self.breakdown.is_finest(labels)
    }

    /// Returns whether other passes are subtracted from this one, although they combine more labels and can lack more hours.
    pub fn subtracts_passes(&self) -> bool {
        self.breakdown.subtracts_passes()
    }

    /// Returns whether any series can match.
    pub(super) fn can_match(&self) -> bool {
        self.routes.is_some()
    }

    /// Returns whether an app can have events without having a matching series, because of a matcher.
    pub fn is_filtered(&self) -> bool {
        !self.matchers.is_empty() || self.fixed != Labels::default() || self.requires_label()
    }

    /// Returns whether its scan returns each route separately.
    pub(super) fn reads_each_route(&self) -> bool {
        self.routes == Some(RouteFilter::Each)
    }

    /// Returns whether its scan returns each route, and all of them match.
    pub(super) fn matches_all_routes(&self) -> bool {
        self.reads_each_route() && self.matchers.iter().filter(|matcher| matcher.name == ROUTE).all(selects_all)
    }

    /// Returns the built-in labels that all its series have.
    pub(super) fn fixed(&self) -> &Labels {
        &self.fixed
    }

    /// Returns the labels of the totals of its scan.
    pub(super) fn total_labels(&self) -> Labels {
        self.breakdown.labeled(self.fixed.clone(), None).unwrap_or_default()
    }

    /// Returns the scan that finds its series; `None` if there are none.
    pub fn scan(&self, apps: Vec<AppFilter>, periods: Spans, reduction: Reduction) -> Option<Scan> {
        let scan = Scan { routes: self.routes.clone()?, outcome: self.outcome, ..Scan::new(apps, periods, reduction) };
        let routes = match self.breakdown.filter.clone() {
            labels if !self.metric.has_calls() => return Some(Scan { labels, ..scan }),
            LabelFilter::One(target) => RouteFilter::One(target.value),
            _ => RouteFilter::Each,
        };
        Some(Scan { apps: scan.apps.into_iter().map(AppFilter::calls).collect(), routes, ..scan })
    }

    /// Returns labels with the metric's name and each of its label names. The other values mean nothing.
    pub fn placeholder(&self) -> Labels {
        self.metric.labels.iter().fold(self.fixed.clone().with(NAME, &self.name), |all, name| all.with(name, "?"))
    }

    /// Returns its [placeholder](Requests::placeholder) with a label of events, if the metric can have that.
    pub fn placeholder_with(&self, name: &str) -> Option<Labels> {
        let is_stored = name == LabelName::VERSION || !self.metric.labels.contains(&ROUTE);
        is_stored.then(|| self.placeholder().with_event_label(&EventName::unnumbered(name), "?"))
    }

    /// Returns the labels of the matching series of an app or route that the scan has found.
    pub fn listed(&self, found: &SeriesRollups) -> Vec<Labels> {
        let Some(labels) = self.labels(found) else { return Vec::new() };
        let labels = labels.with(NAME, &self.name);
        if !self.metric.is_counter() {
            return vec![labels];
        }
        self.counters(&found.rollups, &[]).iter().map(|(class, _)| labels.joined(class)).collect()
    }

    /// Returns the labels of an app or group that the scan has found; `None` if it does not match.
    fn labels(&self, found: &SeriesRollups) -> Option<Labels> {
        self.breakdown.labeled(self.built_in_labels(found)?, found.route.as_ref())
    }

    /// Returns the series in which an app or group counts, each with 1 if it is added and -1 if it is subtracted.
    pub(super) fn terms(&self, found: &SeriesRollups) -> Vec<(Labels, i32)> {
        self.built_in_labels(found).map(|labels| self.breakdown.terms(labels, found.route.as_ref())).unwrap_or_default()
    }

    fn built_in_labels(&self, found: &SeriesRollups) -> Option<Labels> {
        let labels = self.fixed.clone().with(APP, owner_of(found.app.as_str()));
        if !self.reads_each_route() {
            return Some(labels);
        }
        // The scan also returns each app as a whole, without a route.
        let route = found.route.as_ref()?.as_str();
        accepts(&self.matchers, ROUTE, route).then(|| labels.with(ROUTE, route))
    }

    /// Returns the matching series of a counter in these rollups, each with its outcome and status.
    ///
    /// `excluded`: nothing, or what to subtract from each rollup.
    pub(super) fn counters(&self, rollups: &[(usize, Rollup)], excluded: &[(usize, Rollup)]) -> Vec<(Labels, Counter)> {
        let mut counters: BTreeMap<Class, Counter> = BTreeMap::new();
        let mut zeros = Counter::default();
        let has_outcome = self.class_labels.contains(&OUTCOME);
        let has_status = self.class_labels.contains(&STATUS);
        for (index, (_, rollup)) in rollups.iter().enumerate() {
            let mut add = |(kind, status): Class, count: u64| {
                let class = (kind.filter(|_| has_outcome), status.filter(|_| has_status));
                counters.entry(class).or_default().add(index, count);
                if self.zero.as_ref().is_some_and(|zero| zero.exists_with(kind, status)) {
                    zeros.add(index, 0);
                }
            };
            match excluded.get(index) {
                Some((_, part)) => {
                    remaining_classes(rollup, part).into_iter().for_each(|(class, count)| add(class, count))
                }
                None => count_classes(rollup, add),
            }
        }
        let labeled = counters.into_iter().filter_map(|((kind, status), counter)| {
            let outcome = if has_outcome { outcome_name(kind) } else { "" };
            let status = status.map(|status| status.to_string()).unwrap_or_default();
            let is_match = accepts(&self.matchers, OUTCOME, outcome) && accepts(&self.matchers, STATUS, &status);
            is_match.then(|| (Labels::default().with(OUTCOME, outcome).with(STATUS, &status), counter))
        });
        labeled.chain(self.zero.as_ref().map(|zero| (zero.labels.clone(), zeros))).collect()
    }
}

impl Counter {
    /// Returns the count in the rollups with these indexes; `None` if the series exists in none of them.
    pub fn increase(&self, indexes: &Range<usize>) -> Option<u64> {
        let before = |index: usize| self.0.partition_point(|(other, _)| *other < index);
        let total = |entries: usize| self.0[..entries].last().map_or(0, |(_, total)| *total);
        let (start, end) = (before(indexes.start), before(indexes.end));
        (start < end).then(|| total(end) - total(start))
    }

    fn add(&mut self, index: usize, count: u64) {
        let total = self.0.last().map_or(0, |(_, total)| *total);
        self.0.push((index, total.saturating_add(count)));
    }
}

/// Calls `add` with each class that exists in a rollup, and its count.
fn count_classes(rollup: &Rollup, mut add: impl FnMut(Class, u64)) {
    let known = rollup.outcome_count();
    for kind in OutcomeKind::ALL {
        let mut without_status = rollup.count_of(kind);
        for (outcome, count) in rollup.statuses().iter().filter(|(outcome, _)| outcome.kind() == Some(kind)) {
            add((Some(kind), outcome.status()), *count);
            without_status -= count;
        }
        // Known outcomes without a failure are zero errors. Without this series, the error rate of a healthy app would be missing.
        if without_status > 0 || (kind == OutcomeKind::Error && known > 0) {
            add((Some(kind), None), without_status);
        }
    }
    if rollup.count() > known {
        add((None, None), rollup.count() - known);
    }
}

/// Returns what [`count_classes`] would find in the events of `all` that are not in `part`.
fn remaining_classes(all: &Rollup, part: &Rollup) -> BTreeMap<Class, u64> {
    let classes = |rollup: &Rollup| {
        let mut classes = Vec::new();
        count_classes(rollup, |class, count| classes.push((class, count)));
        classes
    };
    let mut rest: BTreeMap<Class, u64> = subtract(classes(all), classes(part));
    if rest.keys().any(|(kind, _)| kind.is_some()) {
        rest.entry((Some(OutcomeKind::Error), None)).or_default();
    }
    rest
}
