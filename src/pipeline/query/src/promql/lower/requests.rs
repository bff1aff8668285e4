//! `rate` and `increase` of the request metrics.

use super::{Lowering, bare, ms};
use crate::promql::aggregation::{Aggregation, Outcome, Reduce};
use crate::promql::catalog::Kind;
use crate::promql::limits::{PromqlError, bad};
use crate::promql::plan::{Node, Read};
use crate::promql::requests::{DURATION, REQUESTS, RequestMetric, Requests, Suffix};
use crate::promql::selector::Selector;
use crate::promql::series::{APP, BUCKET, Labels, Names, OUTCOME, ROUTE, STATUS};
use hourmark_model::domain::Statistic;
use promql_parser::parser::{Expr, LabelModifier, MatrixSelector};

/// A range selector of a request metric, with the function that is applied to it.
#[derive(Clone, Copy)]
pub struct RequestRange<'a> {
    matrix: &'a MatrixSelector,
    metric: &'static RequestMetric,
    suffix: Option<Suffix>,
    is_rate: bool,
}

impl<'a> RequestRange<'a> {
    /// Recognizes the argument of the function `name`.
    pub fn of(name: &str, argument: &'a Expr) -> Option<RequestRange<'a>> {
        let Expr::MatrixSelector(matrix) = bare(argument) else { return None };
        let selector = Selector::of(&matrix.vs).ok()?;
        let metric = RequestMetric::named(selector.name()?)?;
        let suffix = Suffix::split(selector.name()?).map(|(_, suffix)| suffix);
        Some(RequestRange { matrix, metric, suffix, is_rate: name == "rate" })
    }

    /// Recognizes a call of `rate` or `increase`.
    pub fn of_call(tree: &'a Expr) -> Option<RequestRange<'a>> {
        match tree {
            Expr::Call(call) if matches!(call.func.name, "rate" | "increase") => {
                RequestRange::of(call.func.name, call.args.args.first()?)
            }
            _ => None,
        }
    }
}

impl Lowering {
    /// Reads the series of a counter, which includes the `_count` and `_sum` of a histogram.
    pub(super) fn counter(&mut self, range: RequestRange<'_>) -> Result<Node, PromqlError> {
        let selector = Selector::of(&range.matrix.vs)?;
        if range.suffix == Some(Suffix::Sum) {
            return self.read_histogram(range, selector, Statistic::Sum, self.wanted, self.wanted).map(Node::Read);
        }
        if !range.metric.is_counter() {
            return misused(selector.name().unwrap_or_default(), range.metric);
        }
        let requests = selector.requests_of(range.metric).grouped_by(self.wanted, &mut self.names);
        self.read_requests(range, selector, requests, Statistic::Count).map(Node::Read)
    }

    /// Reads a statistic of a histogram. `sum`: the grouping of a `sum` around the range, and how it was written.
    pub(super) fn histogram(
        &mut self,
        statistic: Statistic,
        range: RequestRange<'_>,
        sum: Option<(Names, Option<&LabelModifier>)>,
    ) -> Result<Node, PromqlError> {
        let selector = Selector::of(&range.matrix.vs)?;
        let name = selector.name().unwrap_or_default();
        if range.metric.is_counter() || range.suffix == Some(Suffix::Sum) {
            return bad(format!("{name} is a counter, not a histogram: use {DURATION}"));
        }
        let is_quantile = matches!(statistic, Statistic::Quantile(_));
        if range.suffix == Some(Suffix::Bucket) && (!is_quantile || selector.has_matcher(BUCKET)) {
            return misused(name, range.metric);
        }
        let wanted = match sum {
            Some((by, modifier)) => self.wanted_within(by, modifier),
            None => self.wanted,
        };
        let listed = self.included(sum.and_then(|(_, modifier)| modifier));
        let place = self.read_histogram(range, selector, statistic, wanted, listed)?;
        self.reads[place].merge_by = sum.map(|(by, _)| by);
        Ok(Node::Read(place))
    }

    /// Removes the zero series from an expression of which only the presence matters. `unless`, `absent` and `count` would otherwise
    /// find a series for an app that has no matching event.
    pub(super) fn without_zeros(&mut self, node: &Node) {
        match node {
            Node::Read(place) => self.reads[*place].requests.iter_mut().for_each(Requests::remove_zero),
            Node::Aggregate(_, within) => self.without_zeros(within),
            _ => {}
        }
    }

    /// `wanted`: the labels to divide the series by. `required`: those of them without which the query is rejected.
    fn read_histogram(
        &mut self,
        range: RequestRange<'_>,
        selector: Selector,
        statistic: Statistic,
        wanted: Names,
        required: Names,
    ) -> Result<usize, PromqlError> {
        let requests = selector.requests_of(range.metric).grouped_by(wanted, &mut self.names);
        let is_used = |label: &str| selector.has_matcher(label) || required.has(label);
        if is_used(STATUS) || (is_used(OUTCOME) && requests.fixed().get(OUTCOME).is_empty()) {
            return bad("response times cannot be grouped by outcome, or selected by status: use the matcher \
                        outcome=\"ok\" or outcome=\"error\"");
        }
        self.read_requests(range, selector, requests, statistic)
    }

    fn read_requests(
        &mut self,
        range: RequestRange<'_>,
        selector: Selector,
        requests: Requests,
        statistic: Statistic,
    ) -> Result<usize, PromqlError> {
        let place = self.read(&range.matrix.vs, selector, vec![Kind { labels: Labels::default(), statistic }])?;
        let read = &mut self.reads[place];
        read.range_ms = ms(range.matrix.range)?;
        read.requests = Some(requests);
        read.is_rate = range.is_rate;
        Ok(place)
    }
}

/// Makes the read of a request metric aggregate its series as they arrive, if that is possible. Returns whether it is.
pub fn aggregate_while_reading(read: &mut Read, aggregation: Aggregation) -> bool {
    let Some(requests) = &mut read.requests else { return false };
    if read.aggregation.is_some() || aggregation.of_parts().is_none() {
        return false;
    }
    let is_sum = aggregation.outcome == Outcome::Reduced(Reduce::Sum);
    if is_sum && requests.metric.is_counter() {
        requests.add_zero(aggregation.by);
    }
    let adds_up = read.merge_by.is_none() && read.kinds.iter().all(Kind::adds_up);
    let merges_routes = requests.matches_all_routes() && !aggregation.by.has(ROUTE) && !requests.names_labels();
    if is_sum && adds_up && !aggregation.by.has(APP) && (merges_routes || !requests.reads_each_route()) {
        // The leaders can merge the apps and routes. The merged rollups still have the counts by outcome and status.
        read.merge_by = Some(aggregation.by);
    }
    read.aggregation = Some(aggregation);
    true
}

/// Rejects a request metric that stands anywhere else. `name` is the metric's name or alias in the query.
pub fn misused<T>(name: &str, metric: &RequestMetric) -> Result<T, PromqlError> {
    bad(match Suffix::split(name) {
        Some((histogram, Suffix::Bucket)) => format!(
            "{name} has no separate buckets: use histogram_quantile(0.99, sum by (le) (rate({name}[5m]))) without a \
             matcher on le, or histogram_fraction(0, 0.3, sum(rate({histogram}[5m]))) for the share of fast requests"
        ),
        None if !metric.is_counter() => format!(
            "{name} has no samples of its own: use histogram_quantile(0.99, sum by (app_id) (rate({name}[5m]))), or \
             {REQUESTS} for counts"
        ),
        _ => format!("{name} has no samples of its own: use rate({name}[5m]) or increase({name}[5m])"),
    })
}
