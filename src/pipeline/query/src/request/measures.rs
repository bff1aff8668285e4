//! The optional statistics that a query can request for each rollup: shares below a limit, Apdex, an error budget, and changes.

use super::parse_quantiles;
use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::judge::Judge;
use crate::lacks::{Lacks, Within};
use crate::request::Consistency;
use crate::scan::Scan;
use crate::scan::accumulator::Criterion;
use crate::significance::counts_differ;
use crate::spending::Counts;
use crate::staging;
use hourmark_analysis::good_requests::count_good;
use hourmark_model::domain::{Bounded, NS_PER_MS, Quantile, ResponseTime, Rollup, SketchConfig, Statistic};
use hourmark_result_rows::{
    ApdexResponse, BelowResponse, Change, Comparison, Measured, Missing, Numbers, SloResponse, histogram,
};

/// The parameters that request optional statistics, as the client wrote them.
#[derive(Debug, Clone, Default)]
pub struct MeasureParameters {
    /// A limit in milliseconds.
    pub below: Option<String>,
    /// The target of the Apdex score, in milliseconds.
    pub apdex: Option<String>,
    /// The objective for `below`.
    pub slo: Option<String>,
}

/// What to measure.
#[derive(Debug, Clone)]
pub struct Measures {
    /// The quantiles to report, in the order of the request.
    pub quantiles: Vec<Quantile>,
    below: Option<ResponseTime>,
    apdex: Option<ResponseTime>,
    /// The share of events that should be below `below` and not fail.
    slo: Option<f64>,
    /// Whether to report histograms.
    pub has_histogram: bool,
    sketch: SketchConfig,
}

impl Measures {
    /// Reads the parameters, and `q`.
    pub fn parse(
        q: Option<&str>,
        text: &MeasureParameters,
        sketch: &SketchConfig,
    ) -> Result<Measures, InvalidParameter> {
        if text.slo.is_some() && text.below.is_none() {
            return Err(InvalidParameter::new(
                "slo",
                "requires `below`, which sets the response time limit of the objective",
            ));
        }
        Ok(Measures {
            quantiles: parse_quantiles(q)?,
            below: text.below.as_deref().map(|text| limit("below", text)).transpose()?,
            apdex: text.apdex.as_deref().map(|text| limit("apdex", text)).transpose()?,
            slo: text.slo.as_deref().map(objective).transpose()?,
            has_histogram: false,
            sketch: sketch.clone(),
        })
    }

    /// Reads the parameter `histogram`.
    pub fn with_histogram(self, text: Option<&str>) -> Result<Measures, InvalidParameter> {
        let text = text.unwrap_or("false");
        let invalid = |_| InvalidParameter::new("histogram", format!("must be true or false, not {text:?}"));
        Ok(Measures { has_histogram: text.parse::<bool>().map_err(invalid)?, ..self })
    }

    /// Parses the name of a statistic, such as `p99`. An error names `parameter`.
    pub fn parse_criterion(&self, parameter: &'static str, name: &str) -> Result<Criterion, InvalidParameter> {
        let quantile = |q: Option<f64>| q.and_then(Quantile::new).map(Statistic::Quantile);
        let statistic = match name {
            "error_rate" => return Ok(Criterion::ErrorRate),
            "error_count" => return Ok(Criterion::ErrorCount),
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
        let names = "error_rate, error_count, count, sum, average, min, max, median or a percentile such as p99; below \
                     and apdex also work if the parameter of the same name is set";
        statistic
            .map(Criterion::Latency)
            .ok_or_else(|| InvalidParameter::new(parameter, format!("{name:?} is not a known statistic: use {names}")))
    }

    /// Returns whether it has no optional statistics besides quantiles.
    pub(crate) fn are_plain(&self) -> bool {
        self.below.is_none() && self.apdex.is_none() && !self.has_histogram
    }

    pub(crate) fn sketch(&self) -> &SketchConfig {
        &self.sketch
    }

    /// Measures a rollup that is not empty.
    pub fn of(&self, rollup: &Rollup) -> Measured {
        self.with_missing(rollup, Missing::default())
    }

    /// Adds to the `lacks` of a scan what an objective leaves out. It reads nothing without the parameter `slo`.
    pub async fn read_staging(
        &self,
        query: &Query,
        scan: &Scan,
        mut lacks: Lacks,
        consistency: &Consistency,
    ) -> Result<Lacks, Error> {
        let Some(limit) = self.slo.and(self.below) else { return Ok(lacks) };
        lacks.staging = Box::pin(query.staging(scan, limit, consistency)).await?;
        Ok(lacks)
    }

    /// Measures a row of a scan. The status of the objective allows for what the row lacks, and leaves out staging.
    pub fn of_row(&self, rollup: &Rollup, lacks: &Lacks, within: Within<'_>) -> Measured {
        let measured = self.with_missing(rollup, lacks.missing(within, rollup.count()));
        Measured { slo: self.slo_without_staging(rollup, lacks, within).or(measured.slo), ..measured }
    }

    /// Returns `None` unless there is an objective, and the row may have requests in staging.
    pub(crate) fn slo_without_staging(
        &self,
        rollup: &Rollup,
        lacks: &Lacks,
        within: Within<'_>,
    ) -> Option<SloResponse> {
        let (objective, limit) = self.slo.zip(self.below)?;
        let counts = || Counts::new(count_good(rollup, limit, &self.sketch), rollup);
        let spending = lacks.staging.spending(counts, within.app, within.place.unwrap_or(0))?;
        Some(staging::status(&spending, objective, lacks.missing(within, rollup.count())))
    }

    /// Like [`Measures::of`]. The status of the objective allows for the `missing` requests.
    pub fn with_missing(&self, rollup: &Rollup, missing: Missing) -> Measured {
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
        let slo = self.slo.zip(self.below).map(|(objective, limit)| {
            SloResponse::new(objective, count_good(rollup, limit, &self.sketch), rollup, missing)
        });
        let histogram = self.has_histogram.then(|| histogram::buckets(rollup, &self.sketch));
        Measured { numbers: Numbers::in_table(rollup, &self.quantiles, &self.sketch), below, apdex, slo, histogram }
    }

    /// Compares a run with its baselines. The run covers `span_ratio` times as much time.
    pub fn compare(&self, judge: Judge<'_>, span_ratio: f64) -> Comparison {
        let Judge { before, now, .. } = judge;
        let change = |statistic: Statistic| {
            let judgement = judge.judgement(Criterion::Latency(statistic)).expect("only errors can lack a verdict");
            Change::judged(statistic.of(before, &self.sketch), statistic.of(now, &self.sketch), judgement)
        };
        let error_rate = || {
            let judgement = judge.judgement(Criterion::ErrorRate)?;
            Some(Change::judged(exactly(before.error_rate()?), exactly(now.error_rate()?), judgement))
        };
        let comparison = Comparison {
            before: self.with_missing(before, judge.missing[0]),
            count: count_change(judge, span_ratio),
            average: change(Statistic::Average),
            median: change(Statistic::Quantile(Quantile::MEDIAN)),
            quantiles: self.quantiles.iter().map(|quantile| change(Statistic::Quantile(*quantile))).collect(),
            below: self.below.map(|limit| change(Statistic::Below(limit.0))),
            apdex: self.apdex.map(|target| change(Statistic::Apdex(target.0))),
            error_rate: error_rate(),
            verdict: None,
            undecided_reason: None,
        };
        let overall = judge.overall(comparison.judged().filter_map(Change::judgement)).expect("the average is judged");
        Comparison { verdict: Some(overall.verdict), undecided_reason: overall.undecided_reason, ..comparison }
    }
}

/// Compares the counts of a run and of its baselines, like [`Measures::compare`].
pub fn count_change(Judge { before, now, noise, .. }: Judge<'_>, span_ratio: f64) -> Change {
    // The count of the longer span is scaled down. Scaling up would claim events that were never observed.
    let count_before = before.count() as f64 * span_ratio.min(1.0);
    let count_now = now.count() as f64 / span_ratio.max(1.0);
    // With one weight for both, a new sampling rate is not mistaken for a change in traffic.
    let weight = average_weight(before).max(average_weight(now));
    // The evidence grows with the square root of the samples.
    let divisor = weight * noise.threshold.factor().powi(2);
    let differs = counts_differ(count_before / divisor, count_now / divisor)
        && !(count_before > 0.0 && noise.explains(Criterion::Latency(Statistic::Count), count_before, count_now));
    Change::new(exactly(count_before), exactly(count_now), differs)
}

fn exactly(value: f64) -> Bounded {
    Bounded { value, low: value, high: value }
}

fn average_weight(rollup: &Rollup) -> f64 {
    rollup.count() as f64 / rollup.events().max(1) as f64
}

/// `300`, `300ms` or `0.3s`.
fn limit(name: &'static str, text: &str) -> Result<ResponseTime, InvalidParameter> {
    let (number, unit_ns) = match (text.strip_suffix("ms"), text.strip_suffix('s')) {
        (None, Some(seconds)) => (seconds, 1000 * NS_PER_MS),
        (ms, _) => (ms.unwrap_or(text), NS_PER_MS),
    };
    let ns = number.parse::<f64>().ok().map(|number| (number * unit_ns as f64).round());
    let ns = ns.filter(|ns| (1.0..=ResponseTime::MAX.0 as f64).contains(ns));
    let invalid =
        || InvalidParameter::new(name, format!("{text:?} is not a response time such as 300 (ms), 300ms or 0.3s"));
    ns.map(|ns| ResponseTime(ns as u64)).ok_or_else(invalid)
}

/// `0.999`, `99.9` or `99.9%`.
fn objective(text: &str) -> Result<f64, InvalidParameter> {
    let share = text.parse().ok().filter(|share| *share <= 1.0).or_else(|| percent(text.trim_end_matches('%')));
    let invalid =
        || InvalidParameter::new("slo", format!("{text:?} is not an objective below 100%, such as 0.999 or 99.9"));
    share.filter(|share| *share > 0.0 && *share <= 0.999_999_999).ok_or_else(invalid)
}

/// Moves the point in the text: 99.9 / 100 is not the double that 0.999 is.
fn percent(text: &str) -> Option<f64> {
    format!("{text}e-2").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Outcome;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn the_number_of_good_events_lies_within_its_bounds(
            events in prop::collection::vec((290u64..310, prop::option::of(any::<bool>())), 1..400),
        ) {
            let sketch = SketchConfig::default();
            let mut rollup = Rollup::default();
            for (ms, has_failed) in &events {
                let values = [ResponseTime(ms * NS_PER_MS)].into_iter();
                rollup.record_with(Outcome::new(None, *has_failed), values, 0, &sketch);
            }
            let exact = events.iter().filter(|(ms, has_failed)| *ms < 300 && *has_failed != Some(true)).count() as u64;
            let good = count_good(&rollup, ResponseTime(300 * NS_PER_MS), &sketch);
            let failures = events.iter().filter(|(_, has_failed)| *has_failed == Some(true)).count() as u64;
            prop_assert!(good.high + failures <= rollup.count(), "a failure is bad at any speed");
            let bounds = good.low..=good.high;
            let successes = events.iter().filter(|(ms, has_failed)| *ms < 300 && *has_failed == Some(false)).count();
            prop_assert!(good.low <= successes as u64, "a request without an outcome may have failed");
            prop_assert!(bounds.contains(&exact) && bounds.contains(&good.count), "{} {:?}", exact, good);
        }
    }
}
