//! The conditions of `--fail-if`, such as `p95>300ms`, `app:errors>1%` or `p95>+10%`. A condition that cannot be checked fails.

use super::matching::mismatch;
use super::run::{Run, measures};
use hourmark_console::percentile::parse_percentile;
use hourmark_model::domain::{Quantile, Rollup, SketchConfig, Statistic, ms_from_ns, parse_duration};
use hourmark_query::versions::{Expected, RouteMix};
use serde::Serialize;
use std::collections::BTreeMap;
use std::str::FromStr;

/// A failed condition names at most this many apps or routes.
const REASONS_MAX: usize = 20;

/// With fewer requests beyond a percentile, chance can explain almost any change of it.
const TAIL_REQUESTS_MIN: f64 = 5.0;

/// A comparison that fails the run if it is true.
#[derive(Debug, Clone)]
pub struct Condition {
    text: String,
    scope: Scope,
    name: String,
    measure: Measure,
    is_true: fn(&f64, &f64) -> bool,
    limit: f64,
    /// Whether the limit is for the change from the baseline, as a fraction of it.
    is_relative: bool,
}

/// Without a name, each app or route is checked.
#[derive(Debug, Clone, PartialEq)]
enum Scope {
    Total,
    Apps(Option<String>),
    Routes(Option<String>),
}

/// The rollups to check, each after the words that name it in a message.
type Subjects<'a> = Vec<(String, &'a Rollup)>;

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
pub struct Evaluation {
    pub condition: String,
    pub failed: bool,
    /// Why the condition failed, with one sentence for each app or route.
    pub reasons: Vec<String>,
    /// The changes beyond the limit that chance can explain, and the rows that the baseline lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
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

    /// Checks a run. A relative condition needs the baseline.
    pub(crate) fn check(&self, run: &Run, baseline: Option<&Run>, sketch: &SketchConfig) -> Evaluation {
        let mut evaluation =
            Evaluation { condition: self.text.clone(), failed: false, reasons: Vec::new(), notes: Vec::new() };
        let subjects = self.scope.subjects(run);
        match baseline.filter(|_| self.is_relative) {
            _ if subjects.is_empty() => evaluation.cannot_check("", self.scope.why_empty()),
            Some(baseline) if mismatch(run, baseline).is_some() => {
                evaluation.cannot_check("", "too few requests match the baseline")
            }
            Some(baseline) => self.check_changes(&subjects, [baseline, run], sketch, &mut evaluation),
            None => self.check_values(&subjects, run, sketch, &mut evaluation),
        }
        if evaluation.reasons.is_empty() && matches!(self.measure, Measure::ErrorRate | Measure::ErrorCount) {
            evaluation.note_unknown_outcomes(run, &subjects);
        }
        for lines in
            [&mut evaluation.reasons, &mut evaluation.notes].into_iter().filter(|lines| lines.len() > REASONS_MAX)
        {
            let more = lines.len() - REASONS_MAX;
            lines.truncate(REASONS_MAX);
            lines.push(format!("and {more} more"));
        }
        Evaluation { failed: !evaluation.reasons.is_empty(), ..evaluation }
    }

    /// Returns whether there are too few requests to test a percentile, but the median meets the condition beyond chance.
    fn is_confirmed_by_median(
        &self,
        before: &Rollup,
        now: &Rollup,
        mix: Option<&RouteMix<'_>>,
        sketch: &SketchConfig,
    ) -> bool {
        let Measure::Time(Statistic::Quantile(quantile)) = self.measure else { return false };
        let tail = before.count().min(now.count()) as f64 * quantile.value().min(1.0 - quantile.value());
        let median = Statistic::Quantile(Quantile::new(0.5).expect("0.5 is a quantile"));
        let [from, to] = [before, now].map(|rollup| median.of(rollup, sketch).value);
        let expected = Measure::Time(median).expected(mix);
        let from = expected.map_or(from, |expected| expected.value);
        tail < TAIL_REQUESTS_MIN
            && (self.is_true)(&((to - from) / from), &self.limit)
            && expected
                .map_or_else(|| Measure::Time(median).differs(before, now, 1.0, sketch), |expected| expected.differs)
    }

    fn check_values(&self, subjects: &Subjects<'_>, run: &Run, sketch: &SketchConfig, evaluation: &mut Evaluation) {
        for (place, rollup) in subjects {
            match self.measure.of(rollup, run, sketch) {
                Ok(value) if (self.is_true)(&value, &self.limit) => {
                    evaluation.reasons.push(format!("{} = {}{place}", self.name, self.measure.text(value)))
                }
                Ok(_) => {}
                Err(why) => evaluation.cannot_check(place, why),
            }
        }
    }

    fn check_changes(
        &self,
        subjects: &Subjects<'_>,
        [baseline, run]: [&Run; 2],
        sketch: &SketchConfig,
        evaluation: &mut Evaluation,
    ) {
        let earlier = BTreeMap::from_iter(self.scope.subjects(baseline));
        if subjects.iter().all(|(place, _)| !earlier.contains_key(place)) {
            return evaluation.cannot_check("", "the baseline has no such row");
        }
        let mix = self.scope.route_mix(baseline, run, sketch);
        let expected = self.measure.expected(mix.as_ref());
        let basis = if expected.is_some() { " for the same mix of routes" } else { "" };
        for (place, now) in subjects {
            let Some(before) = earlier.get(place) else {
                evaluation.notes.push(format!("nothing to compare{place}"));
                continue;
            };
            let (from, to) = match (self.measure.of(before, baseline, sketch), self.measure.of(now, run, sketch)) {
                (Ok(from), Ok(to)) => (expected.map_or(from, |expected| expected.value), to),
                (Err(why), _) | (_, Err(why)) => {
                    evaluation.cannot_check(place, why);
                    continue;
                }
            };
            // An increase from 0 is infinite, and exceeds every limit.
            if (self.is_true)(&((to - from) / from), &self.limit) {
                let change = format!(
                    "{} changed from {} to {}{place}{basis}",
                    self.name,
                    self.measure.text(from),
                    self.measure.text(to)
                );
                let differs = expected.map_or_else(
                    || self.measure.differs(before, now, run.span_ratio(baseline), sketch),
                    |expected| expected.differs,
                );
                match differs || self.is_confirmed_by_median(before, now, mix.as_ref(), sketch) {
                    true => evaluation.reasons.push(change),
                    false => evaluation.notes.push(format!("{change}, but chance can explain that")),
                }
            }
        }
    }
}

impl Scope {
    fn subjects<'a>(&self, run: &'a Run) -> Subjects<'a> {
        let in_app = |name: &String| format!(" in app \"{name}\"");
        match self {
            Scope::Total => vec![(String::new(), &run.total)],
            Scope::Apps(wanted) => {
                let apps = run.apps.iter().filter(|(name, _)| wanted.as_ref().is_none_or(|wanted| wanted == *name));
                apps.map(|(name, app)| (in_app(name), &app.rollup)).collect()
            }
            Scope::Routes(wanted) => {
                let has_routes = run.apps.values().any(|app| !app.routes.is_empty());
                let mut subjects = Subjects::new();
                for (name, app) in &run.apps {
                    // An app without routes must not pass unchecked because another app has some.
                    if has_routes && app.routes.is_empty() && wanted.is_none() {
                        subjects.push((in_app(name), &app.rollup));
                    }
                    let routes = app
                        .routes
                        .iter()
                        .filter(|(route, _)| wanted.as_ref().is_none_or(|wanted| is_route(route, wanted)));
                    subjects.extend(
                        routes.map(|(route, rollup)| (format!(" in route \"{route}\" of app \"{name}\""), rollup)),
                    );
                }
                subjects
            }
        }
    }

    /// Returns `None` unless the subject is the total of a version.
    fn route_mix<'a>(&self, baseline: &'a Run, run: &'a Run, sketch: &'a SketchConfig) -> Option<RouteMix<'a>> {
        if !run.is_version || matches!(self, Scope::Routes(_)) {
            return None;
        }
        let (before, now) = baseline.apps.values().zip(run.apps.values()).next()?;
        RouteMix::new(
            (&before.rollup, before.routes.iter().collect()),
            (&now.rollup, now.routes.iter().collect()),
            sketch,
        )
    }

    fn why_empty(&self) -> &'static str {
        if *self == Scope::Routes(None) { "no event has a route" } else { "no row has that name" }
    }
}

/// A name without a method selects the routes of all methods.
fn is_route(route: &str, wanted: &str) -> bool {
    route == wanted
        || route.trim_start_matches(|letter: char| letter.is_ascii_uppercase()).strip_prefix(' ') == Some(wanted)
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

    fn expected(self, mix: Option<&RouteMix<'_>>) -> Option<Expected> {
        match self {
            Measure::Time(Statistic::Quantile(quantile)) => Some(mix?.quantile(quantile)),
            Measure::Time(_) => Some(mix?.average()),
            Measure::ErrorRate => mix?.error_rate(),
            Measure::ErrorCount | Measure::Count | Measure::Rate => None,
        }
    }

    /// Returns whether the change is beyond chance, by the test that also marks it in the table.
    fn differs(self, before: &Rollup, now: &Rollup, span_ratio: f64, sketch: &SketchConfig) -> bool {
        let mut measures = measures(None, sketch);
        if let Measure::Time(Statistic::Quantile(quantile)) = self {
            measures.quantiles = vec![quantile];
        }
        let comparison = measures.compare(before, now, if self == Measure::Count { 1.0 } else { span_ratio });
        match self {
            Measure::Time(Statistic::Average) => comparison.average.is_significant,
            Measure::Time(_) => comparison.quantiles[0].is_significant,
            Measure::ErrorRate | Measure::ErrorCount => {
                comparison.error_rate.is_some_and(|change| change.is_significant)
            }
            Measure::Count | Measure::Rate => comparison.count.is_significant,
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

impl Evaluation {
    /// Returns a line for each reason, or one line that says that the run has passed and one for each note.
    pub fn messages(&self) -> Vec<String> {
        let condition = &self.condition;
        if !self.failed {
            let notes = self.notes.iter().map(|note| format!("note: {note}"));
            return std::iter::once(format!("passed: --fail-if '{condition}'")).chain(notes).collect();
        }
        self.reasons.iter().map(|reason| format!("FAILED: --fail-if '{condition}': {reason}")).collect()
    }

    fn note_unknown_outcomes(&mut self, run: &Run, subjects: &Subjects<'_>) {
        if run.omits_failures {
            self.cannot_check("", "the format omits requests without a response; use a condition on count");
        }
        for (place, rollup) in subjects {
            let unknown = rollup.count() - rollup.outcome_count();
            let text = format!("the outcome of {unknown} of {} requests is unknown", rollup.count());
            if unknown > rollup.outcome_count() {
                self.cannot_check(place, &text);
            } else if unknown > 0 {
                self.notes.push(text + place);
            }
        }
    }

    fn cannot_check(&mut self, place: &str, why: &str) {
        self.reasons.push(format!("cannot be checked{place}, because {why}"));
    }
}
