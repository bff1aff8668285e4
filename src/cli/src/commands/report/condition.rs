//! The conditions of `--fail-if`, such as `p95>300ms` or `app:errors>1%`. A condition that cannot be checked fails.

use super::run::Run;
use crate::percentile::parse_percentile;
use hourmark_model::domain::{Quantile, Rollup, SketchConfig, Statistic, ms_from_ns, parse_duration};
use serde::Serialize;
use std::str::FromStr;

/// A failed condition names at most this many apps or routes.
const REASONS_MAX: usize = 20;

/// A comparison that fails the run if it is true.
#[derive(Debug, Clone)]
pub struct Condition {
    text: String,
    scope: Scope,
    name: String,
    measure: Measure,
    is_true: fn(&f64, &f64) -> bool,
    limit: f64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Scope {
    Total,
    EachApp,
    EachRoute,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Measure {
    /// In ms.
    Time(Statistic),
    /// From 0 to 1.
    ErrorRate,
    ErrorCount,
    Count,
    /// Per second.
    Rate,
}

/// The result of checking a condition.
#[derive(Debug, Serialize)]
pub struct Verdict {
    pub condition: String,
    pub failed: bool,
    /// Why the condition failed, with one sentence for each app or route.
    pub reasons: Vec<String>,
}

impl FromStr for Condition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Condition, Self::Err> {
        let (scope, comparison) = match text.trim().split_once(':') {
            None => (Scope::Total, text),
            Some(("app", rest)) => (Scope::EachApp, rest),
            Some(("route", rest)) => (Scope::EachRoute, rest),
            Some(_) => return Err("the prefix must be app: for each app, or route: for each route"),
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
        let (measure, limit) = parse_limit(name.trim(), limit.trim())?;
        Ok(Condition { text: text.trim().to_owned(), scope, name: name.trim().to_owned(), measure, is_true, limit })
    }
}

fn parse_limit(name: &str, limit: &str) -> Result<(Measure, f64), &'static str> {
    let number = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
    let whole = limit.parse::<u64>().ok().map(|count| count as f64);
    let quantile = |q: Option<f64>| q.and_then(Quantile::new).map(Statistic::Quantile);
    let statistic = match name {
        "errors" => {
            // Moves the decimal point in the text, because 0.7 / 100 is not the same double as 7 / 1000.
            let rate = limit.strip_suffix('%').and_then(|percent| number(&format!("{}e-2", percent.trim_end())));
            let rate = rate.filter(|rate| *rate <= 1.0).map(|rate| (Measure::ErrorRate, rate));
            let count = whole.map(|count| (Measure::ErrorCount, count));
            return rate.or(count).ok_or("the limit must be a percentage such as 0.5%, or a whole number of errors");
        }
        "count" => return whole.map(|count| (Measure::Count, count)).ok_or("the limit must be a whole number"),
        "rate" => {
            let rate = number(limit.strip_suffix("/s").unwrap_or(limit));
            return rate.map(|rate| (Measure::Rate, rate)).ok_or("the limit must be a rate such as 100/s");
        }
        "average" | "avg" => Some(Statistic::Average),
        "min" => quantile(Some(0.0)),
        "median" => quantile(Some(0.5)),
        "max" => quantile(Some(1.0)),
        _ => quantile(parse_percentile(name)),
    };
    let statistic = statistic
        .ok_or("the statistic must be a percentile such as p95, median, average, min, max, errors, count or rate")?;
    let ms = number(limit).or_else(|| parse_duration(limit).map(|time| ms_from_ns(time.as_nanos())));
    Ok((Measure::Time(statistic), ms.ok_or("the limit must be a response time such as 300ms or 1.5s")?))
}

impl Condition {
    pub fn check(&self, run: &Run, sketch: &SketchConfig) -> Verdict {
        let mut subjects: Vec<(String, &Rollup)> = Vec::new();
        match self.scope {
            Scope::Total => subjects.push((String::new(), &run.total)),
            Scope::EachApp => {
                subjects.extend(run.apps.iter().map(|(name, app)| (format!(" in app \"{name}\""), &app.rollup)));
            }
            Scope::EachRoute => {
                let has_routes = run.apps.values().any(|app| !app.routes.is_empty());
                for (name, app) in &run.apps {
                    // An app without routes must not pass unchecked because another app has some.
                    if has_routes && app.routes.is_empty() {
                        subjects.push((format!(" in app \"{name}\""), &app.rollup));
                    }
                    let place = |route: &String| format!(" in route \"{route}\" of app \"{name}\"");
                    subjects.extend(app.routes.iter().map(|(route, rollup)| (place(route), rollup)));
                }
            }
        }
        let reason = |(place, rollup): &(String, &Rollup)| match self.measure.of(rollup, run, sketch) {
            Ok(value) if (self.is_true)(&value, &self.limit) => {
                Some(format!("{} = {}{place}", self.name, self.measure.text(value)))
            }
            Ok(_) => None,
            Err(why) => Some(format!("cannot be checked{place}, because {why}")),
        };
        let mut reasons: Vec<String> = subjects.iter().filter_map(reason).collect();
        if subjects.is_empty() {
            reasons.push("cannot be checked, because no event has a route".to_owned());
        }
        if reasons.len() > REASONS_MAX {
            let more = reasons.len() - REASONS_MAX;
            reasons.truncate(REASONS_MAX);
            reasons.push(format!("and {more} more"));
        }
        Verdict { condition: self.text.clone(), failed: !reasons.is_empty(), reasons }
    }
}

impl Measure {
    /// Returns the value, or the reason why there is none.
    fn of(self, rollup: &Rollup, run: &Run, sketch: &SketchConfig) -> Result<f64, &'static str> {
        const NO_OUTCOME: &str = "no event has a status or an error field";
        match self {
            Measure::Time(statistic) => Ok(statistic.of(rollup, sketch).value),
            Measure::ErrorRate => rollup.error_rate().ok_or(NO_OUTCOME),
            Measure::ErrorCount => rollup.error_count().map(|count| count as f64).ok_or(NO_OUTCOME),
            Measure::Count => Ok(rollup.count() as f64),
            Measure::Rate => run.rate(rollup).ok_or("the run has no duration"),
        }
    }

    fn text(self, value: f64) -> String {
        let rounded = |value: f64| (value * 1e4).round() / 1e4;
        match self {
            Measure::Time(_) => format!("{} ms", rounded(value)),
            Measure::ErrorRate => format!("{}%", rounded(value * 100.0)),
            Measure::ErrorCount | Measure::Count => value.to_string(),
            Measure::Rate => format!("{}/s", rounded(value)),
        }
    }
}

impl Verdict {
    /// Returns a line for each reason, or one line that says that the run has passed.
    pub fn messages(&self) -> Vec<String> {
        let condition = &self.condition;
        if !self.failed {
            return vec![format!("passed: --fail-if '{condition}'")];
        }
        self.reasons.iter().map(|reason| format!("FAILED: --fail-if '{condition}': {reason}")).collect()
    }
}
