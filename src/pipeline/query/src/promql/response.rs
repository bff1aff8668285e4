//! Writes the result of a query as Prometheus does.

use super::columns::Columns;
use super::evaluate::Evaluation;
use super::limits::{Budget, PromqlError, RESPONSE_BYTES_MAX, bad, too_much};
use super::plan::{Plan, ResultType};
use super::series::{Collector, Series};
use std::collections::BTreeSet;

/// The requested form of the result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// One moment.
    Instant,
    /// A range of steps.
    Range,
}

impl Shape {
    /// Rejects a query that cannot have this shape.
    pub fn check(self, plan: &Plan) -> Result<(), PromqlError> {
        match (self, plan.yields) {
            (Shape::Range, ResultType::Windows(_)) => {
                bad("a range query cannot return a range vector: remove the range in brackets")
            }
            _ => Ok(()),
        }
    }
}

/// The body of the response, from the series of each read. `more_warnings` are added to those of the query itself, and so is
/// `warning_if_empty` if the result has no series.
pub fn render(
    plan: &Plan,
    columns: &Columns,
    (read, budget): (Vec<Vec<Series>>, Budget),
    shape: Shape,
    more_warnings: Vec<String>,
    warning_if_empty: Option<String>,
) -> Result<String, PromqlError> {
    let mut series = joined(Evaluation { read, times: &columns.times, budget }.of(&plan.root)?)?;
    let kind = match (shape, plan.yields) {
        (Shape::Instant, ResultType::Scalar) => "scalar",
        (Shape::Instant, ResultType::Vector) => "vector",
        _ => "matrix",
    };
    if kind == "matrix" {
        series.sort_unstable_by(|one, other| one.labels.cmp(&other.labels));
    }
    let mut body = format!(r#"{{"status":"success","data":{{"resultType":"{kind}","result":["#);
    for (place, one) in series.iter().enumerate() {
        let values: Vec<_> = one.values.iter().map(|value| value.map(number)).collect();
        let sample =
            |(ms, column): &(i64, usize)| Some(format!(r#"{},"{}""#, *ms as f64 / 1e3, values[*column].as_ref()?));
        let samples = columns.steps.iter().filter_map(sample).collect::<Vec<_>>().join("],[");
        body += if place > 0 { "," } else { "" };
        body += &match kind {
            "scalar" => samples,
            "vector" => format!(r#"{{"metric":{},"value":[{samples}]}}"#, one.labels.json()),
            _ => format!(r#"{{"metric":{},"values":[[{samples}]]}}"#, one.labels.json()),
        };
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(too_much(RESPONSE_BYTES_MAX >> 20, "MiB per response"));
        }
    }
    body += "]}";
    let more_warnings = more_warnings.into_iter().chain(warning_if_empty.filter(|_| series.is_empty()));
    let warnings: BTreeSet<_> =
        plan.warnings.iter().cloned().chain(columns.warnings(plan)).chain(more_warnings).collect();
    if !warnings.is_empty() {
        body += &format!(r#","warnings":{}"#, serde_json::json!(warnings));
    }
    Ok(body + "}")
}

/// Joins the series that have equal labels, as the two sides of `or` may at different steps.
fn joined(series: Vec<Series>) -> Result<Vec<Series>, PromqlError> {
    let mut all = Collector::default();
    for Series { labels, values } in series {
        for (joined, value) in all.values(&labels, values.len())?.iter_mut().zip(values) {
            if value.is_some_and(|value| joined.replace(value).is_some()) {
                let labels = labels.json();
                return Err(PromqlError::Execution(format!(
                    "multiple series have the labels {labels}: select one metric"
                )));
            }
        }
    }
    Ok(all.series)
}

fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        _ if value != 0.0 && !(1e-6..1e21).contains(&value.abs()) => format!("{value:e}"),
        _ => value.to_string(),
    }
}
