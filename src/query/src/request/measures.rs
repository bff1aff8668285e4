//! What a question wants to know of each rollup besides its numbers: shares below a limit, Apdex, an error budget, and changes. Pure.

use super::parse_quantiles;
use crate::error::InvalidParameter;
use crate::response::numbers::Numbers;
use hourmark_model::domain::{Bounded, NS_PER_MS, Quantile, ResponseTime, Rollup, SketchConfig, Statistic};
use serde::Serialize;
use utoipa::ToSchema;

/// The parameters that say what to measure, as they were written.
#[derive(Debug, Clone, Copy, Default)]
pub struct MeasuresText<'a> {
    /// Quantiles from 0 to 1, separated by commas.
    pub q: Option<&'a str>,
    /// The response time below which events are counted: `300`, `300ms` or `0.3s`.
    pub below: Option<&'a str>,
    /// The Apdex target, in the same format as `below`.
    pub apdex: Option<&'a str>,
    /// The share of events that should be faster than `below`: `0.999`, `99.9` or `99.9%`.
    pub slo: Option<&'a str>,
}

/// What to measure.
#[derive(Debug, Clone)]
pub struct Measures {
    /// The quantiles to report, in the order of the request.
    pub quantiles: Vec<Quantile>,
    below: Option<ResponseTime>,
    apdex: Option<ResponseTime>,
    /// The share of events that should be below `below`.
    slo: Option<f64>,
    sketch: SketchConfig,
}

/// The statistics of a rollup, with the optional statistics that the query requested.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Measured {
    #[serde(flatten)]
    #[allow(missing_docs, reason = "a doc comment would change /openapi.json")]
    pub numbers: Numbers,
    /// Present if the query has `below`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub below: Option<BelowResponse>,
    /// Present if the query has `apdex`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub apdex: Option<ApdexResponse>,
    /// Present if the query has `slo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub slo: Option<SloResponse>,
}

/// The events that took less than a limit. Only events within twice the relative accuracy of the limit are uncertain.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = BelowAnswer)]
pub struct BelowResponse {
    /// The limit, in milliseconds.
    #[schema(example = 300.0)]
    pub limit_ms: f64,
    /// The estimated number of events below the limit. It is exact if both bounds are equal.
    pub count: u64,
    /// The lower bound of `count`.
    pub count_low: u64,
    /// The upper bound of `count`.
    pub count_high: u64,
    /// The fraction of events below the limit, from 0 to 1.
    pub share: f64,
    /// The lower bound of `share`.
    pub share_low: f64,
    /// The upper bound of `share`.
    pub share_high: f64,
}

/// The Apdex score: the fraction of events up to the target, plus half the fraction between the target and four times
/// the target.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = ApdexAnswer)]
pub struct ApdexResponse {
    /// The target, in milliseconds.
    #[schema(example = 300.0)]
    pub target_ms: f64,
    /// The estimated score, from 0 to 1.
    pub value: f64,
    /// The lower bound of `value`.
    pub low: f64,
    /// The upper bound of `value`.
    pub high: f64,
}

/// The status of a service level objective (SLO) for the fraction of events below the limit.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = SloAnswer)]
pub struct SloResponse {
    /// The fraction of events that should be below the limit.
    #[schema(example = 0.999)]
    pub objective: f64,
    /// Whether the objective is met.
    pub state: SloState,
    /// The error budget: the number of events that may be at or above the limit.
    pub budget: f64,
    /// The fraction of the error budget that is spent. It is above 1 if the objective is missed.
    pub spent: f64,
    /// The lower bound of `spent`.
    pub spent_low: f64,
    /// The upper bound of `spent`.
    pub spent_high: f64,
}

/// Whether an objective is met. `within_bounds` means that the estimate is not precise enough to decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SloState {
    /// The objective is met even at the lower bound of the share.
    Met,
    /// The objective is missed even at the upper bound of the share.
    Missed,
    /// The estimate is not precise enough to decide.
    WithinBounds,
}

/// The statistics of an earlier time range, and the changes since then.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Comparison {
    /// The statistics of the earlier time range.
    pub before: Measured,
    /// The change of the count.
    pub count: Change,
    /// The change of the average.
    pub average: Change,
    /// The change of the median.
    pub median: Change,
    /// The change of each quantile, in the requested order.
    pub quantiles: Vec<Change>,
    /// The change of the fraction of events below the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub below: Option<Change>,
    /// The change of the Apdex score.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub apdex: Option<Change>,
}

/// The change of one statistic.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Change {
    /// The current value divided by the earlier value, or null if the earlier value was zero.
    #[schema(example = 1.25)]
    pub ratio: Option<f64>,
    /// Whether the difference exceeds the error bounds of both estimates. This is not a test of statistical
    /// significance: with few events, values vary a lot by chance.
    pub direction: Direction,
}

/// The direction of a change. `within_bounds` means that the true values may be equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The lower bound of the new value is above the upper bound of the earlier value.
    Higher,
    /// The upper bound of the new value is below the lower bound of the earlier value.
    Lower,
    /// The bounds of the two values overlap.
    WithinBounds,
}

impl Measures {
    /// Reads the parameters.
    pub fn parse(text: MeasuresText<'_>, sketch: &SketchConfig) -> Result<Measures, InvalidParameter> {
        if text.slo.is_some() && text.below.is_none() {
            return Err(InvalidParameter::new(
                "slo",
                "requires `below`, which sets the response time limit of the objective",
            ));
        }
        Ok(Measures {
            quantiles: parse_quantiles(text.q)?,
            below: text.below.map(|text| limit("below", text)).transpose()?,
            apdex: text.apdex.map(|text| limit("apdex", text)).transpose()?,
            slo: text.slo.map(objective).transpose()?,
            sketch: sketch.clone(),
        })
    }

    /// Parses the name of a statistic, such as `p99`. An error names `parameter`.
    pub fn parse_statistic(&self, parameter: &'static str, name: &str) -> Result<Statistic, InvalidParameter> {
        let quantile = |q: Option<f64>| q.and_then(Quantile::new).map(Statistic::Quantile);
        let figure = match name {
            "count" => Some(Statistic::Count),
            "sum" => Some(Statistic::Sum),
            "average" => Some(Statistic::Average),
            "min" => quantile(Some(0.0)),
            "median" => quantile(Some(0.5)),
            "max" => quantile(Some(1.0)),
            "below" => self.below.map(|limit| Statistic::Below(limit.0)),
            "apdex" => self.apdex.map(|target| Statistic::Apdex(target.0)),
            _ => quantile(name.strip_prefix('p').and_then(percent)),
        };
        let names = "count, sum, average, min, max, median or a percentile such as p99; below and apdex also work if \
                     the parameter of the same name is set";
        figure
            .ok_or_else(|| InvalidParameter::new(parameter, format!("{name:?} is not a known statistic: use {names}")))
    }

    /// Measures a rollup that is not empty.
    pub fn of(&self, rollup: &Rollup) -> Measured {
        let below = self.below.map(|limit| {
            let (below, share) =
                (rollup.below(limit, &self.sketch), Statistic::Below(limit.0).of(rollup, &self.sketch));
            BelowResponse {
                limit_ms: limit.as_ms(),
                count: below.count,
                count_low: below.low,
                count_high: below.high,
                share: share.value,
                share_low: share.low,
                share_high: share.high,
            }
        });
        let apdex = self.apdex.map(|target| {
            let Bounded { value, low, high } = Statistic::Apdex(target.0).of(rollup, &self.sketch);
            ApdexResponse { target_ms: target.as_ms(), value, low, high }
        });
        let slo =
            self.slo.zip(below.as_ref()).map(|(objective, below)| SloResponse::new(objective, below, rollup.count()));
        Measured { numbers: Numbers::new(rollup, &self.quantiles, &self.sketch), below, apdex, slo }
    }

    /// Compares two rollups that are not empty.
    pub fn compare(&self, before: &Rollup, now: &Rollup) -> Comparison {
        let change = |figure: Statistic| Change::new(figure.of(before, &self.sketch), figure.of(now, &self.sketch));
        Comparison {
            before: self.of(before),
            count: change(Statistic::Count),
            average: change(Statistic::Average),
            median: change(Statistic::Quantile(Quantile::MEDIAN)),
            quantiles: self.quantiles.iter().map(|quantile| change(Statistic::Quantile(*quantile))).collect(),
            below: self.below.map(|limit| change(Statistic::Below(limit.0))),
            apdex: self.apdex.map(|target| change(Statistic::Apdex(target.0))),
        }
    }
}

impl SloResponse {
    fn new(objective: f64, below: &BelowResponse, count: u64) -> SloResponse {
        // In billionths: as doubles, 1 - 0.999 is not 0.001.
        let budget = ((1.0 - objective) * 1e9).round() * count as f64 / 1e9;
        let spent = |below: u64| (count - below) as f64 / budget;
        let (spent_low, spent_high) = (spent(below.count_high), spent(below.count_low));
        let state = match () {
            () if spent_high <= 1.0 => SloState::Met,
            () if spent_low > 1.0 => SloState::Missed,
            () => SloState::WithinBounds,
        };
        SloResponse { objective, state, budget, spent: spent(below.count), spent_low, spent_high }
    }
}

impl Change {
    fn new(before: Bounded, now: Bounded) -> Change {
        let direction = match () {
            () if now.low > before.high => Direction::Higher,
            () if now.high < before.low => Direction::Lower,
            () => Direction::WithinBounds,
        };
        Change { ratio: (before.value > 0.0).then(|| now.value / before.value), direction }
    }
}

/// `300`, `300ms` or `0.3s`.
fn limit(name: &'static str, text: &str) -> Result<ResponseTime, InvalidParameter> {
    let (number, unit_ns) = match (text.strip_suffix("ms"), text.strip_suffix('s')) {
        (None, Some(seconds)) => (seconds, 1000 * NS_PER_MS),
        (ms, _) => (ms.unwrap_or(text), NS_PER_MS),
    };
    let ns = number.parse::<f64>().ok().map(|number| (number * unit_ns as f64).round());
    let ns = ns.filter(|ns| (1.0..=ResponseTime::MAX.0 as f64).contains(ns));
    let refusal =
        || InvalidParameter::new(name, format!("{text:?} is not a response time such as 300 (ms), 300ms or 0.3s"));
    ns.map(|ns| ResponseTime(ns as u64)).ok_or_else(refusal)
}

/// `0.999`, `99.9` or `99.9%`.
fn objective(text: &str) -> Result<f64, InvalidParameter> {
    let share = text.parse().ok().filter(|share| *share <= 1.0).or_else(|| percent(text.trim_end_matches('%')));
    let refusal =
        || InvalidParameter::new("slo", format!("{text:?} is not an objective below 100%, such as 0.999 or 99.9"));
    share.filter(|share| *share > 0.0 && *share <= 0.999_999_999).ok_or_else(refusal)
}

/// Moves the point in the text: 99.9 / 100 is not the double that 0.999 is.
fn percent(text: &str) -> Option<f64> {
    format!("{text}e-2").parse().ok()
}
