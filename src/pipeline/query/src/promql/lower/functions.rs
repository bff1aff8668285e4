//! The functions of PromQL that are supported.

use super::requests::RequestRange;
use super::{EXACT_NAMES, Lowering, NO_SUBQUERIES, bare, ms};
use crate::promql::aggregation::{Order, Reduce};
use crate::promql::catalog::{DISTRIBUTION, Kind, ns};
use crate::promql::limits::{PromqlError, bad};
use crate::promql::plan::{Function, Node};
use crate::promql::requests::{DURATION, REQUESTS};
use crate::promql::selector::Selector;
use crate::promql::series::{Labels, Names};
use hourmark_model::domain::{Quantile, Statistic};
use promql_parser::parser::{Call, Expr};

const SUPPORTED: &str = "abs, absent, ceil, clamp, clamp_max, clamp_min, day_of_week, exp, floor, hour, increase, \
                         ln, log2, log10, minute, rate, round, scalar, sort, sort_desc, sqrt, time, vector; \
                         histogram_* for avg, count, fraction, quantile, sum; *_over_time for absent, avg, count, \
                         last, max, min, present, quantile, stddev, stdvar, sum";

impl Lowering {
    pub(super) fn call(&mut self, call: &Call) -> Result<Node, PromqlError> {
        let (name, arguments) = (call.func.name, call.args.args.iter().map(|tree| &**tree).collect::<Vec<_>>());
        match (name, &arguments[..]) {
            ("time", []) => {
                self.tells_time = true;
                Ok(Node::Time)
            }
            // It must not be taken for a constant, which a comparison cannot drop.
            ("vector", [scalar]) => Ok(Node::Each(Box::new(Some), Box::new(self.node(scalar)?))),
            ("scalar", [series]) => Ok(Node::Scalar(Box::new(self.node(series)?))),
            ("sort", [series]) => Ok(Node::Sort(Order::Ascending, Box::new(self.node(series)?))),
            ("sort_desc", [series]) => Ok(Node::Sort(Order::Descending, Box::new(self.node(series)?))),
            ("absent", [series]) => {
                let labels = self.absent_labels(series)?;
                let within = self.node(series)?;
                self.without_zeros(&within);
                Ok(Node::Absent(labels, Box::new(within)))
            }
            ("rate" | "increase", [range]) if let Some(requests) = RequestRange::of(name, range) => {
                self.counter(requests)
            }
            ("rate" | "increase", [range]) => check_metric(range).and_then(|()| unsupported(name)),
            ("absent_over_time", [range]) if let Some(requests) = RequestRange::of(name, range) => {
                Ok(Node::Absent(self.absent_labels(range)?, Box::new(self.counter(requests)?)))
            }
            ("absent_over_time", [range]) => {
                Ok(Node::Absent(self.absent_labels(range)?, Box::new(self.over_time(Reduce::One, range)?)))
            }
            ("quantile_over_time", [quantile, range]) => {
                let reduce = Reduce::Quantile(self.number(quantile)?);
                self.over_time(reduce, range)
            }
            (_, [range]) if let Some(reduce) = name.strip_suffix("_over_time").and_then(Reduce::named) => {
                self.over_time(reduce, range)
            }
            (_, [parameters @ .., distribution]) if name.starts_with("histogram_") => {
                let statistic = self.parse_statistic(name, parameters)?;
                self.distribution(statistic, distribution)
            }
            _ => self.of_each_sample(name, &arguments),
        }
    }

    fn of_each_sample(&mut self, name: &str, arguments: &[&Expr]) -> Result<Node, PromqlError> {
        let numbers: Result<Vec<_>, _> = arguments.iter().skip(1).map(|tree| self.number(tree)).collect();
        let Some(function) = function(name, numbers.as_deref().unwrap_or_default()) else {
            return if name.starts_with("clamp") { numbers.and(unsupported(name)) } else { unsupported(name) };
        };
        numbers?;
        self.tells_time |= arguments.is_empty();
        let within = arguments.first().map_or(Ok(Node::Time), |series| self.node(series))?;
        Ok(Node::Each(function, Box::new(within)))
    }

    fn over_time(&mut self, reduce: Reduce, range: &Expr) -> Result<Node, PromqlError> {
        let Expr::MatrixSelector(matrix) = bare(range) else { return bad(NO_SUBQUERIES) };
        let node = self.selector(&matrix.vs)?;
        let range = promql_parser::util::display_duration(&matrix.range);
        self.check_adding(reduce, &node, &format!("sum_over_time({DISTRIBUTION}{{...}}[{range}])"))?;
        let read = self.reads.last_mut().expect("that of the selector");
        // What is left to sum adds up. Merged, its windows are one period of a scan, however many they are.
        (read.range_ms, read.over_time) = (ms(matrix.range)?, Some(reduce).filter(|reduce| *reduce != Reduce::Sum));
        if reduce != Reduce::Last {
            read.kinds.iter_mut().for_each(|kind| kind.labels = kind.labels.clone().unnamed());
        }
        Ok(node)
    }

    /// The statistic that a function of histograms stands for.
    fn parse_statistic(&mut self, name: &str, parameters: &[&Expr]) -> Result<Statistic, PromqlError> {
        match (name, parameters) {
            ("histogram_count", []) => Ok(Statistic::Count),
            ("histogram_sum", []) => Ok(Statistic::Sum),
            ("histogram_avg", []) => Ok(Statistic::Average),
            ("histogram_quantile", [quantile]) => match Quantile::new(self.number(quantile)?) {
                Some(quantile) => Ok(Statistic::Quantile(quantile)),
                None => bad("a quantile must be a number from 0 to 1: use 0.99 for p99"),
            },
            ("histogram_fraction", [from, to]) => match (self.number(from)? <= 0.0, ns(self.number(to)?)) {
                (true, Some(ns)) => Ok(Statistic::Below(ns)),
                _ => bad("histogram_fraction requires a lower bound of 0 and an upper bound in seconds: for the \
                          fraction of slow events, use 1 - histogram_fraction(0, 0.3, ...)"),
            },
            _ => unsupported(name),
        }
    }

    /// A statistic of the distribution, which `sum` merges over apps and `sum_over_time` over windows.
    fn distribution(&mut self, statistic: Statistic, tree: &Expr) -> Result<Node, PromqlError> {
        let (tree, sum) = match bare(tree) {
            Expr::Aggregate(sum) if sum.op.to_string() == "sum" => {
                (bare(&sum.expr), Some((self.grouping(sum.modifier.as_ref()), sum.modifier.as_ref())))
            }
            tree => (tree, None),
        };
        let first_read = self.reads.len();
        let node = match RequestRange::of_call(tree) {
            Some(range) => self.histogram(statistic, range, sum)?,
            None => self.window_distribution(statistic, tree, sum.map(|(by, _)| by))?,
        };
        self.check_grouping(sum.and_then(|(_, modifier)| modifier), first_read);
        Ok(node)
    }

    /// Reads a statistic of [`DISTRIBUTION`]. `merge_by`: the grouping of a `sum` around it.
    fn window_distribution(
        &mut self,
        statistic: Statistic,
        tree: &Expr,
        merge_by: Option<Names>,
    ) -> Result<Node, PromqlError> {
        check_metric(tree)?;
        let otherwise = || {
            bad(format!(
                "histogram_* functions require one of Hourmark's histograms, with at most one sum around it: use \
                 histogram_quantile(0.99, sum(rate({DURATION}[5m]))) for minutes, or \
                 histogram_quantile(0.99, sum(sum_over_time({DISTRIBUTION}[1d]))) for whole windows"
            ))
        };
        let (written, range_ms) = match tree {
            Expr::VectorSelector(selector) => (selector, 0),
            Expr::Call(call) if call.func.name == "sum_over_time" => {
                match call.args.args.first().map(|one| bare(one)) {
                    Some(Expr::MatrixSelector(matrix)) => (&matrix.vs, ms(matrix.range)?),
                    _ => return bad(NO_SUBQUERIES),
                }
            }
            _ => return otherwise(),
        };
        let selector = Selector::of(written)?;
        if selector.name() != Some(DISTRIBUTION) {
            return otherwise();
        }
        let kinds = selector.has_distribution().then(|| Kind { labels: Labels::default(), statistic });
        let place = self.read(written, selector, kinds.into_iter().collect())?;
        self.reads[place].range_ms = range_ms;
        self.reads[place].merge_by = merge_by;
        Ok(Node::Read(place))
    }
}

/// Rejects a selector, also as the argument of a function, unless it names a metric that exists.
fn check_metric(tree: &Expr) -> Result<(), PromqlError> {
    let selector = match bare(tree) {
        Expr::VectorSelector(selector) => Selector::of(selector)?,
        Expr::MatrixSelector(matrix) => Selector::of(&matrix.vs)?,
        Expr::Call(call) => return call.args.args.first().map_or(Ok(()), |argument| check_metric(argument)),
        _ => return Ok(()),
    };
    if selector.name().is_none() {
        return bad(format!("the selector names no metric; {EXACT_NAMES}"));
    }
    selector.unknown_metric().map_or(Ok(()), bad)
}

/// The function of one sample with this name and these further arguments.
fn function(name: &str, numbers: &[f64]) -> Option<Function> {
    let plain = |function: fn(f64) -> f64| -> Function { Box::new(move |value| Some(function(value))) };
    let clamp = |low: f64, high: f64| -> Function {
        let is_nan = move |value: f64| value.is_nan() || low.is_nan() || high.is_nan();
        Box::new(move |value| match high < low {
            true => None,
            false => Some(if is_nan(value) { f64::NAN } else { value.clamp(low, high) }),
        })
    };
    Some(match (name, numbers) {
        ("abs", []) => plain(f64::abs),
        ("ceil", []) => plain(f64::ceil),
        ("floor", []) => plain(f64::floor),
        ("sqrt", []) => plain(f64::sqrt),
        ("exp", []) => plain(f64::exp),
        ("ln", []) => plain(f64::ln),
        ("log2", []) => plain(f64::log2),
        ("log10", []) => plain(f64::log10),
        ("minute", []) => plain(|seconds| (seconds / 60.0).floor().rem_euclid(60.0)),
        ("hour", []) => plain(|seconds| (seconds / 3600.0).floor().rem_euclid(24.0)),
        // Sunday is 0, and the epoch was a Thursday.
        ("day_of_week", []) => plain(|seconds| ((seconds / 86_400.0).floor() + 4.0).rem_euclid(7.0)),
        ("round", _) => {
            let inverse = 1.0 / numbers.first().unwrap_or(&1.0);
            Box::new(move |value| Some((value * inverse + 0.5).floor() / inverse))
        }
        ("clamp", [low, high]) => clamp(*low, *high),
        ("clamp_min", [low]) => clamp(*low, f64::INFINITY),
        ("clamp_max", [high]) => clamp(f64::NEG_INFINITY, *high),
        _ => return None,
    })
}

fn unsupported<T>(name: &str) -> Result<T, PromqlError> {
    let instead: &str = match name {
        "rate" | "increase" => &format!(
            "this metric is not a counter. Use {name}({REQUESTS}[5m]), or sum_over_time(hourmark_responses[1h]) / 3600 \
             for the events per second in whole windows"
        ),
        "irate" | "resets" => &format!("use rate({REQUESTS}[1m]), which is exact and has no resets"),
        "delta" | "idelta" | "deriv" | "changes" | "predict_linear" => "use x - x offset 1h to compute a change",
        "label_replace" | "label_join" => "name the series in Grafana's legend instead, for example with {{app_id}}",
        _ => &format!("the supported functions are {SUPPORTED}"),
    };
    bad(format!("{name} is not supported: {instead}"))
}
