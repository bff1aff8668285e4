//! Parses the conditions of `--fail-if`, such as `p95>300ms`, `app:errors>1%` or `p95>+10%`.

use hourmark_console::percentile::parse_percentile;
use hourmark_model::domain::{Quantile, Statistic, ms_from_ns, parse_duration};
use std::str::FromStr;

/// A comparison that fails the run if it is true.
#[derive(Debug, Clone)]
pub struct Condition {
    pub(crate) text: String,
    pub(crate) scope: Scope,
    pub(crate) name: String,
    pub(crate) measure: Measure,
    pub(crate) is_true: fn(&f64, &f64) -> bool,
    pub(crate) limit: f64,
    /// Whether the limit is for the change from the baseline, as a fraction of it.
    pub(crate) is_relative: bool,
    /// The largest relative change of the total's response times that noise can excuse, unless the limit is higher.
    pub(crate) noise_max: f64,
}

/// How much of a slowdown the noise between runs may excuse.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct NoiseLimit {
    /// Largest change of the total's response times that noisy runs can excuse, unless the condition's limit is higher. With off, the
    /// measured noise excuses any change
    #[arg(long, value_name = "PERCENT|off", default_value = "25%", value_parser = parse_noise_max)]
    noise_max: f64,
}

impl NoiseLimit {
    /// Returns the conditions with this limit.
    pub fn applied_to(self, conditions: &[Condition]) -> Vec<Condition> {
        conditions.iter().map(|condition| Condition { noise_max: self.noise_max, ..condition.clone() }).collect()
    }
}

fn parse_noise_max(text: &str) -> Result<f64, &'static str> {
    if text == "off" {
        return Ok(f64::INFINITY);
    }
    let percent = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
    percent
        .filter(|percent| *percent >= 0.0)
        .map(|percent| percent / 100.0)
        .ok_or("expected a percentage such as 25%, or off")
}

/// Without a name, each app or route is checked.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Scope {
    Total,
    Apps(Option<String>),
    Routes(Option<String>),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Measure {
    /// In ms.
    Time(Statistic),
    /// From 0 to 1.
    ErrorRate,
    ErrorCount,
    Count,
    /// Per second.
    Rate,
}

impl FromStr for Condition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Condition, Self::Err> {
        let (scope, comparison) = match text.trim().rsplit_once(':') {
            None => (Scope::Total, text),
            Some((prefix, rest)) => {
                match prefix.split_once('=').map_or((prefix, None), |(kind, name)| (kind, Some(name.to_owned()))) {
                    ("app", name) => (Scope::Apps(name), rest),
                    ("route", name) => (Scope::Routes(name), rest),
                    _ => {
                        return Err(
                            "the prefix must be app: for each app, or route: for each route; select one with app=NAME: or route=NAME:",
                        );
                    }
                }
            }
        };
        let at = comparison.find(['<', '>']).ok_or(
            "expected a condition such as 'p95>300ms'; without the quotes, the shell takes > as a redirection",
        )?;
        let (name, rest) = comparison.split_at(at);
        let (operator, limit) = rest.split_at(if rest[1..].starts_with('=') { 2 } else { 1 });
        let is_true: fn(&f64, &f64) -> bool = match operator {
            ">" => f64::gt,
            ">=" => f64::ge,
            "<" => f64::lt,
            _ => f64::le,
        };
        let [name, limit] = [name, limit].map(str::trim);
        let is_relative = limit.starts_with(['+', '-']) && limit.ends_with('%');
        let measure = parse_measure(name, limit)?;
        let limit = if is_relative { parse_change(measure, limit)? } else { parse_limit(measure, limit)? };
        Ok(Condition {
            text: text.trim().to_owned(),
            noise_max: f64::INFINITY,
            scope,
            name: name.to_owned(),
            measure,
            is_true,
            limit,
            is_relative,
        })
    }
}

fn parse_measure(name: &str, limit: &str) -> Result<Measure, &'static str> {
    let quantile = |q: Option<f64>| q.and_then(Quantile::new).map(|q| Measure::Time(Statistic::Quantile(q)));
    let measure = match name {
        "errors" if limit.ends_with('%') => Some(Measure::ErrorRate),
        "errors" => Some(Measure::ErrorCount),
        "count" => Some(Measure::Count),
        "rate" => Some(Measure::Rate),
        "average" | "avg" => Some(Measure::Time(Statistic::Average)),
        "min" => quantile(Some(0.0)),
        "median" => quantile(Some(0.5)),
        "max" => quantile(Some(1.0)),
        _ => quantile(parse_percentile(name)),
    };
    measure.ok_or("the statistic must be a percentile such as p95, median, average, min, max, errors, count or rate")
}

fn parse_limit(measure: Measure, limit: &str) -> Result<f64, &'static str> {
    const ERRORS: &str = "the limit must be a percentage such as 0.5%, or a whole number of errors";
    let number = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
    let whole = limit.parse::<u64>().ok().map(|count| count as f64);
    match measure {
        Measure::ErrorRate => percentage(limit).filter(|rate| *rate <= 1.0).ok_or(ERRORS),
        Measure::ErrorCount => whole.ok_or(ERRORS),
        Measure::Count => whole.ok_or("the limit must be a whole number"),
        Measure::Rate => {
            number(limit.strip_suffix("/s").unwrap_or(limit)).ok_or("the limit must be a rate such as 100/s")
        }
        Measure::Time(_) => number(limit)
            .or_else(|| parse_duration(limit).map(|time| ms_from_ns(time.as_nanos())))
            .ok_or("the limit must be a response time such as 300ms or 1.5s, or a change such as +10%"),
    }
}

fn parse_change(measure: Measure, limit: &str) -> Result<f64, &'static str> {
    if matches!(measure, Measure::Time(Statistic::Quantile(q)) if q.value().fract() == 0.0) {
        return Err("chance can explain any change of min or max; use a percentile such as p99");
    }
    percentage(limit).filter(|change| *change >= -1.0).ok_or("a change must be a percentage such as +10% or -5%")
}

/// Moves the decimal point in the text, because 0.7 / 100 is not the same double as 7 / 1000.
fn percentage(text: &str) -> Option<f64> {
    format!("{}e-2", text.strip_suffix('%')?.trim_end()).parse().ok()
}

impl Condition {
    /// Returns whether its limit is a change from the baseline.
    pub fn is_relative(&self) -> bool {
        self.is_relative
    }

    /// Returns 1 if high values make it true, and -1 if low values do.
    pub(crate) fn direction(&self) -> f64 {
        if (self.is_true)(&f64::INFINITY, &self.limit) { 1.0 } else { -1.0 }
    }
}
