//! Turns the parser's tree into a plan. Rejects unsupported expressions with an error that suggests an alternative.

mod functions;
mod requests;

use super::aggregation::{Aggregation, Order, Outcome, Reduce};
use super::catalog::{DISTRIBUTION, Kind};
use super::ends::Ends;
use super::limits::{PromqlError, SELECTORS_MAX, TIME_MS_MAX, bad};
use super::operator::{Operator, Pairing, SetOperator};
use super::plan::{Moment, Node, Plan, Read, ResultType};
use super::requests::{DURATION, RequestMetric};
use super::selector::{Selector, advice};
use super::series::{APP, BUCKET, Labels, NAME, NameTable, Names};
use super::syntax;
use hourmark_model::domain::Statistic;
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{
    AggregateExpr, AtModifier, BinModifier, BinaryExpr, Expr, LabelModifier, Offset, VectorMatchCardinality,
    VectorSelector,
};
use std::time::{Duration, UNIX_EPOCH};

const NO_SUBQUERIES: &str = "subqueries are not supported: put the range on the selector, as in \
                             max_over_time(hourmark_responses[1d])";

const EXACT_NAMES: &str = "request metrics such as hourmark_requests_total must be selected by their exact names, \
                           inside rate or increase";

/// What is gathered on the way through the tree.
#[derive(Default)]
struct Lowering {
    reads: Vec<Read>,
    tells_time: bool,
    warnings: Vec<String>,
    names: NameTable,
    /// The labels that the enclosing expressions group or pair by. Request metrics are divided by them.
    wanted: Names,
}

impl Plan {
    /// Reads a query.
    pub fn parse(text: &str) -> Result<Plan, PromqlError> {
        let (tree, mut lowering) = (syntax::parse(text)?, Lowering::default());
        let (root, yields) = match bare(&tree) {
            Expr::MatrixSelector(matrix) => (lowering.selector(&matrix.vs)?, ResultType::Windows(ms(matrix.range)?)),
            tree if is_scalar(tree) => (lowering.node(tree)?, ResultType::Scalar),
            tree => (lowering.node(tree)?, ResultType::Vector),
        };
        let Lowering { reads, tells_time, warnings, names, .. } = lowering;
        names.check()?;
        Ok(Plan { reads, root, yields, tells_time, warnings })
    }
}

impl Lowering {
    fn node(&mut self, tree: &Expr) -> Result<Node, PromqlError> {
        match tree {
            Expr::NumberLiteral(number) => Ok(Node::Number(number.val)),
            Expr::Paren(within) => self.node(&within.expr),
            Expr::Unary(negated) => {
                let times = Operator::Compute(|left, right| left * right);
                Ok(with_scalar(times, self.node(&negated.expr)?, Node::Number(-1.0), false))
            }
            Expr::VectorSelector(selector) => self.selector(selector),
            Expr::Binary(binary) => self.binary(binary),
            Expr::Aggregate(aggregate) => self.aggregation(aggregate),
            Expr::Call(call) => self.call(call),
            Expr::Subquery(_) => bad(NO_SUBQUERIES),
            Expr::StringLiteral(_) | Expr::MatrixSelector(_) | Expr::Extension(_) => {
                bad("expected a scalar or an instant vector: use a selector such as hourmark_responses")
            }
        }
    }

    /// Lowers an expression whose series must have these labels.
    fn node_with(&mut self, wanted: Names, tree: &Expr) -> Result<Node, PromqlError> {
        let outer = std::mem::replace(&mut self.wanted, wanted);
        let node = self.node(tree);
        self.wanted = outer;
        node
    }

    /// Returns the labels that `by` or `on` lists.
    fn included(&mut self, modifier: Option<&LabelModifier>) -> Names {
        if let Some(LabelModifier::Include(by)) = modifier { self.names.set(&by.labels) } else { Names::default() }
    }

    /// Returns the labels that an aggregation keeps.
    fn grouping(&mut self, modifier: Option<&LabelModifier>) -> Names {
        match modifier {
            Some(LabelModifier::Exclude(without)) => self.names.set(&without.labels).others().unnamed(),
            _ => self.included(modifier),
        }
    }

    /// Returns the labels that are wanted of the operand of an aggregation whose result has only the labels `kept`.
    fn wanted_within(&mut self, kept: Names, modifier: Option<&LabelModifier>) -> Names {
        self.included(modifier).union(self.wanted.intersection(kept))
    }

    /// Warns of each label in `by` that none of the reads from `first_read` on has. As in Prometheus, such a label divides nothing.
    fn check_grouping(&mut self, modifier: Option<&LabelModifier>, first_read: usize) {
        let Some(LabelModifier::Include(by)) = modifier else { return };
        let reads = &self.reads[first_read..];
        for label in by.labels.iter().filter(|label| ![NAME, APP, BUCKET].contains(&label.as_str())) {
            if !reads.is_empty() && reads.iter().all(|read| read.lacks_label(label)) {
                let advice = advice(reads[0].requests.as_ref().map(|requests| requests.metric), label);
                self.warnings.push(format!("the metric has no label {label}, so grouping by it has no effect{advice}"));
            }
        }
    }

    /// Returns the labels that `absent` returns for this expression.
    fn absent_labels(&mut self, tree: &Expr) -> Result<Labels, PromqlError> {
        match bare(tree) {
            Expr::VectorSelector(selector) => Selector::of(selector)?.absent_labels(&mut self.names),
            Expr::MatrixSelector(matrix) => Selector::of(&matrix.vs)?.absent_labels(&mut self.names),
            _ => Ok(Labels::default()),
        }
    }

    /// A parameter, which has to be the same at each step.
    fn number(&mut self, tree: &Expr) -> Result<f64, PromqlError> {
        match self.node(tree)? {
            Node::Number(number) => Ok(number),
            _ => bad(format!("{tree} must be a constant here: use a number")),
        }
    }

    fn selector(&mut self, written: &VectorSelector) -> Result<Node, PromqlError> {
        let selector = Selector::of(written)?;
        match selector.name() {
            Some(DISTRIBUTION) => {
                return bad(format!(
                    "{DISTRIBUTION} cannot be queried directly: use histogram_quantile(0.99, {DISTRIBUTION}) or \
                     hourmark_response_time_quantile_seconds"
                ));
            }
            Some(name) if let Some(metric) = RequestMetric::named(name) => return requests::misused(name, metric),
            _ => self.warnings.extend(selector.unknown_metric()),
        }
        let kinds = selector.kinds()?;
        if kinds.is_empty() && selector.name().is_none() {
            self.warnings.push(format!("the selector matches no metric; {EXACT_NAMES}"));
        }
        self.read(written, selector, kinds).map(Node::Read)
    }

    /// Adds a read, and returns its place.
    fn read(&mut self, written: &VectorSelector, selector: Selector, kinds: Vec<Kind>) -> Result<usize, PromqlError> {
        if self.reads.len() == SELECTORS_MAX {
            return bad(format!("the query has more than {SELECTORS_MAX} selectors: split it into several queries"));
        }
        let offset_ms = match written.offset {
            None => 0,
            Some(Offset::Pos(back)) => ms(back)?,
            Some(Offset::Neg(ahead)) => -ms(ahead)?,
        };
        let moment = match written.at {
            None => Moment::Step,
            Some(AtModifier::Start) => Moment::Start,
            Some(AtModifier::End) => Moment::End,
            Some(AtModifier::At(time)) => Moment::At(time.duration_since(UNIX_EPOCH).map_or(Ok(-TIME_MS_MAX), ms)?),
        };
        self.warnings.extend(selector.warnings());
        self.reads.push(Read {
            apps: selector.apps,
            kinds,
            moment,
            offset_ms,
            range_ms: 0,
            ends: Ends::default(),
            over_time: None,
            requests: None,
            is_rate: false,
            merge_by: None,
            aggregation: None,
        });
        Ok(self.reads.len() - 1)
    }

    fn binary(&mut self, BinaryExpr { op, lhs, rhs, modifier }: &BinaryExpr) -> Result<Node, PromqlError> {
        let BinModifier { card, matching, return_bool, fill_values } = modifier.clone().unwrap_or_default();
        if fill_values.lhs.or(fill_values.rhs).is_some() {
            return bad("fill is not supported: use (a or b * 0) + b");
        }
        let included = self.included(matching.as_ref());
        let taken = card.labels().map(|taken| self.names.set(&taken.labels)).unwrap_or_default();
        let wanted = self.wanted.union(included).union(taken);
        let (left, right) = (self.node_with(wanted, lhs)?, self.node_with(wanted, rhs)?);
        let (on, kept) = match &matching {
            Some(LabelModifier::Include(_)) => (included, included),
            Some(LabelModifier::Exclude(ignored)) => {
                let others = self.names.set(&ignored.labels).others();
                (others.unnamed(), others)
            }
            None => (Names::default().others().unnamed(), Names::default().others()),
        };
        let sign = op.to_string();
        let Some(operator) = Operator::named(&sign, return_bool) else {
            let operator = match sign.as_str() {
                "and" => SetOperator::And,
                "or" => SetOperator::Or,
                "unless" => SetOperator::Unless,
                _ => return bad(format!("the operator {sign} is not supported")),
            };
            if operator != SetOperator::Or {
                self.without_zeros(&right);
            }
            return Ok(Node::Set(operator, on, Box::new([left, right])));
        };
        let pairing = Pairing {
            on,
            kept: if card.labels().is_some() { Names::default().others() } else { kept },
            taken,
            is_swapped: matches!(card, VectorMatchCardinality::OneToMany(_)),
        };
        Ok(match (is_scalar(lhs), is_scalar(rhs)) {
            (_, true) => with_scalar(operator, left, right, false),
            (true, false) => with_scalar(operator, right, left, true),
            (false, false) => Node::Paired(operator, pairing, Box::new([left, right])),
        })
    }

    fn aggregation(
        &mut self,
        AggregateExpr { op, expr, param, modifier }: &AggregateExpr,
    ) -> Result<Node, PromqlError> {
        let (name, by) = (op.to_string(), self.grouping(modifier.as_ref()));
        let outcome = match (name.as_str(), param, Reduce::named(&name)) {
            ("topk", Some(count), _) => Outcome::First(self.number(count)? as usize, Order::Descending),
            ("bottomk", Some(count), _) => Outcome::First(self.number(count)? as usize, Order::Ascending),
            ("quantile", Some(quantile), _) => Outcome::Reduced(Reduce::Quantile(self.number(quantile)?)),
            (_, _, Some(reduce)) => Outcome::Reduced(reduce),
            _ => return bad(format!("{name} is not supported: use topk, bottomk or count")),
        };
        let kept = if matches!(outcome, Outcome::First(..)) { Names::default().others() } else { by };
        let wanted = self.wanted_within(kept, modifier.as_ref());
        let first_read = self.reads.len();
        let (aggregation, within) = (Aggregation { by, outcome }, self.node_with(wanted, expr)?);
        self.check_grouping(modifier.as_ref(), first_read);
        if matches!(outcome, Outcome::Reduced(Reduce::Count | Reduce::One)) {
            self.without_zeros(&within);
        }
        if let Outcome::Reduced(reduce) = outcome
            && !by.has(APP)
        {
            self.check_adding(reduce, &within, &format!("sum({DISTRIBUTION}{{...}})"))?;
        }
        let Node::Read(place) = within else { return Ok(Node::Aggregate(aggregation, Box::new(within))) };
        if requests::aggregate_while_reading(&mut self.reads[place], aggregation) {
            return Ok(within);
        }
        if by.has(APP) || self.reads[place].requests.is_some() {
            return Ok(Node::Aggregate(aggregation, Box::new(within)));
        }
        match &mut self.reads[place] {
            // The leaders merge their apps, and send next to nothing.
            Read { kinds, over_time: None, aggregation: None, merge_by, .. }
                if outcome == Outcome::Reduced(Reduce::Sum) && kinds.len() == 1 && kinds[0].adds_up() =>
            {
                kinds[0].labels = kinds[0].labels.only(by);
                *merge_by = Some(by);
            }
            read @ Read { aggregation: None, .. } if aggregation.of_parts().is_some() => {
                read.aggregation = Some(aggregation);
            }
            _ => return Ok(Node::Aggregate(aggregation, Box::new(within))),
        }
        Ok(within)
    }

    /// Rejects sums and averages of quantiles, averages and shares, because they look like the statistic of all events but are not.
    /// `merged` is the distribution that gives the correct statistic.
    fn check_adding(&self, reduce: Reduce, within: &Node, merged: &str) -> Result<(), PromqlError> {
        let read = match within {
            _ if !matches!(reduce, Reduce::Sum | Reduce::Average) => return Ok(()),
            Node::WithScalar { operator: Operator::Compute(_) | Operator::Filter(_), series, .. } => {
                return self.check_adding(reduce, series, merged);
            }
            Node::Read(place) => &self.reads[*place],
            _ => return Ok(()),
        };
        let counts = |reduce| matches!(reduce, Reduce::Count | Reduce::One);
        let is_counted = read.over_time.is_some_and(counts)
            || read.aggregation.is_some_and(|done| matches!(done.outcome, Outcome::Reduced(reduce) if counts(reduce)));
        let Some(Kind { statistic, .. }) = read.kinds.iter().find(|kind| !kind.adds_up() && !is_counted) else {
            return Ok(());
        };
        let of_requests = read.requests.as_ref().map(|_| format!("sum(rate({DURATION}{{...}}[5m]))"));
        let merged = of_requests.as_deref().unwrap_or(merged);
        let share = |ns: u64| format!("histogram_fraction(0, {}, {merged})", ns as f64 / 1e9);
        let instead = match *statistic {
            Statistic::Quantile(quantile) => format!("histogram_quantile({}, {merged})", quantile.value()),
            Statistic::Below(ns) => share(ns),
            Statistic::Apdex(ns) => format!("({} + {}) / 2", share(ns), share(ns.saturating_mul(4))),
            Statistic::Average | Statistic::Count | Statistic::Sum => format!("histogram_avg({merged})"),
        };
        bad(format!(
            "summing or averaging this statistic does not give the statistic of the combined events: use {instead}"
        ))
    }
}

fn with_scalar(operator: Operator, series: Node, scalar: Node, is_swapped: bool) -> Node {
    if let (Node::Number(left), Node::Number(right), false) = (&series, &scalar, is_swapped)
        && let Some(result) = operator.of(*left, *right, *left)
    {
        return Node::Number(result);
    }
    Node::WithScalar { operator, series: Box::new(series), scalar: Box::new(scalar), is_swapped }
}

/// Without the parentheses around it.
fn bare(tree: &Expr) -> &Expr {
    if let Expr::Paren(within) = tree { bare(&within.expr) } else { tree }
}

fn is_scalar(tree: &Expr) -> bool {
    tree.value_type() == ValueType::Scalar
}

fn ms(duration: Duration) -> Result<i64, PromqlError> {
    let ms = i64::try_from(duration.as_millis()).ok().filter(|ms| *ms <= TIME_MS_MAX);
    ms.map_or_else(|| bad("a time or duration is too large: times must be in seconds since the Unix epoch"), Ok)
}
