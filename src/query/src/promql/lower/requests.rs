//! `rate` and `increase` of the request metrics.

use super::{Lowering, bare, ms};
use crate::promql::aggregation::{Aggregation, Outcome, Reduce};
use crate::promql::catalog::Kind;
use crate::promql::limits::{PromqlError, bad};
use crate::promql::plan::{Node, Read};
use crate::promql::requests::{DURATION, REQUESTS, RequestMetric, Requests};
use crate::promql::selector::Selector;
use crate::promql::series::{APP, Labels, Names, OUTCOME, STATUS};
use hourmark_model::domain::Statistic;
use promql_parser::parser::{Expr, LabelModifier, MatrixSelector};

/// A range selector of a request metric, with the function that is applied to it.
#[derive(Clone, Copy)]
pub struct RequestRange<'a> {
    matrix: &'a MatrixSelector,
    metric: &'static RequestMetric,
    is_rate: bool,
}

impl<'a> RequestRange<'a> {
    /// Recognizes the argument of the function `name`.
    pub fn of(name: &str, argument: &'a Expr) -> Option<RequestRange<'a>> {
        let Expr::MatrixSelector(matrix) = bare(argument) else { return None };
        let selector = Selector::of(&matrix.vs).ok()?;
        let metric = RequestMetric::named(selector.name()?)?;
        Some(RequestRange { matrix, metric, is_rate: name == "rate" })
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
    /// Reads the series of a counter.
    pub(super) fn counter(&mut self, range: RequestRange<'_>) -> Result<Node, PromqlError> {
        if !range.metric.is_counter() {
            return misused(range.metric);
        }
        let selector = Selector::of(&range.matrix.vs)?;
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
        if range.metric.is_counter() {
            return bad(format!("{} is a counter, not a histogram: use {DURATION}", range.metric.name));
        }
        let selector = Selector::of(&range.matrix.vs)?;
        let wanted = match sum {
            Some((by, modifier)) => self.wanted_within(by, modifier),
            None => self.wanted,
        };
        let requests = selector.requests_of(range.metric).grouped_by(wanted, &mut self.names);
        let is_used = |label: &str| {
            selector.has_matcher(label) || matches!(sum, Some((by, Some(LabelModifier::Include(_)))) if by.has(label))
        };
        if is_used(STATUS) || (is_used(OUTCOME) && requests.fixed().get(OUTCOME).is_empty()) {
            return bad("response times cannot be grouped by outcome, or selected by status: use the matcher \
                        outcome=\"ok\" or outcome=\"error\"");
        }
        let place = self.read_requests(range, selector, requests, statistic)?;
        self.reads[place].merge_by = sum.map(|(by, _)| by);
        Ok(Node::Read(place))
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
    let Some(requests) = &read.requests else { return false };
    if read.aggregation.is_some() || aggregation.of_parts().is_none() {
        return false;
    }
    let is_total = aggregation.outcome == Outcome::Reduced(Reduce::Sum) && !aggregation.by.has(APP);
    if is_total && requests.metric.is_counter() && !requests.reads_each_route() {
        // The leaders can merge the apps. The merged rollups still have the counts by outcome and status.
        read.merge_by = Some(aggregation.by);
    }
    read.aggregation = Some(aggregation);
    true
}

/// Rejects a request metric that stands anywhere else.
pub fn misused<T>(metric: &RequestMetric) -> Result<T, PromqlError> {
    let name = metric.name;
    bad(match metric.is_counter() {
        true => format!("{name} has no samples of its own: use rate({name}[5m]) or increase({name}[5m])"),
        false => format!(
            "{name} has no samples of its own: use histogram_quantile(0.99, sum by (app_id) (rate({name}[5m]))), or \
             {REQUESTS} for counts"
        ),
    })
}
