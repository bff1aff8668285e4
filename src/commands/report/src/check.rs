//! Checks a condition against a run and its baseline. A condition that cannot be checked fails, and so does one that missing requests
//! or unknown outcomes could make true.

use super::baseline::Baseline;
use super::buckets::TOO_COARSE;
use super::condition::{Condition, Measure, Scope};
use super::matching::{mismatch, missing_rows};
use super::run::{Row, Run};
use hourmark_model::domain::{Quantile, Rollup, Route, SketchConfig, Statistic};
use hourmark_query::cases::completed;
use hourmark_query::judge::{Judge, TAIL_REQUESTS_MIN};
use hourmark_query::noise::Noise;
use hourmark_query::request::measures::count_change;
use hourmark_query::route_mix::{Expected, RouteMix};
use hourmark_query::scan::accumulator::Criterion;
use hourmark_result_rows::{Missing, UndecidedReason, Verdict, overturned_by};
use serde::Serialize;

/// A failed condition names at most this many apps or routes.
const REASONS_MAX: usize = 20;

/// Fewer baselines say too little about the variation between runs.
const BASELINES_ADVISED: usize = 3;

/// No change of a row with fewer requests is beyond chance.
pub const ROW_REQUESTS_MIN: u64 = 5;

/// Requests are spread over one-off paths if at least this many such rows have this share of them.
const ONE_OFF_ROWS_MIN: usize = 10;
const ONE_OFF_SHARE_MIN: f64 = 0.2;

/// The rows to check, each with the words that name it in a message.
type Subjects<'a> = Vec<(String, Row<'a>, &'a Rollup)>;

/// One row of a run and of its baseline.
struct Pair<'a> {
    /// The sum of the baseline's runs.
    before: &'a Rollup,
    now: &'a Rollup,
    /// What the baseline and the run have not counted.
    missing: [Missing; 2],
    noise: Noise<'a>,
    mix: Option<&'a RouteMix<'a>>,
    /// What the count of `before` must be multiplied by, to be comparable.
    span_ratio: f64,
}

impl Pair<'_> {
    fn judge(&self) -> Judge<'_> {
        Judge { before: self.before, now: self.now, noise: &self.noise, mix: self.mix, missing: self.missing }
    }
}

/// The result of checking a condition.
#[derive(Debug, Serialize)]
pub struct Evaluation {
    pub condition: String,
    pub failed: bool,
    /// Why the condition failed, with one sentence for each app or route.
    pub reasons: Vec<String>,
    /// The changes beyond the limit that chance can explain, the rows that the baseline lacks, and what could have been found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// About the smallest change that would be beyond chance in every row, as a fraction of the baseline's value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detectable_change: Option<f64>,
}

impl Condition {
    /// Checks a run. A relative condition needs the baseline.
    pub(crate) fn check(&self, run: &Run, baseline: Option<&Baseline>, sketch: &SketchConfig) -> Evaluation {
        let mut evaluation = Evaluation {
            condition: self.text.clone(),
            failed: false,
            reasons: Vec::new(),
            notes: Vec::new(),
            detectable_change: None,
        };
        let subjects = self.scope.subjects(run);
        match baseline.filter(|_| self.is_relative) {
            _ if subjects.is_empty() => evaluation.cannot_check("", self.scope.why_empty()),
            Some(baseline) if let Some(why) = self.scope.why_incomparable(&subjects, run, baseline.sum()) => {
                evaluation.cannot_check("", &why)
            }
            Some(baseline) => self.check_changes(&subjects, run, baseline, sketch, &mut evaluation),
            None => self.check_values(&subjects, run, baseline, sketch, &mut evaluation),
        }
        let is_about_errors = matches!(self.measure, Measure::ErrorRate | Measure::ErrorCount);
        if evaluation.reasons.is_empty() && is_about_errors && run.omits_failures {
            evaluation.cannot_check("", "the format omits requests without a response; use a condition on count");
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
    fn is_confirmed_by_median(&self, pair: &Pair<'_>) -> bool {
        let Measure::Time(Statistic::Quantile(quantile)) = self.measure else { return false };
        let now = pair.now;
        let tail = pair.before.count().min(now.count()) as f64 * quantile.value().min(1.0 - quantile.value());
        let median = Statistic::Quantile(Quantile::MEDIAN);
        let [from, to] = [pair.before, now].map(|rollup| median.of(rollup, pair.noise.sketch).value);
        let expected = Measure::Time(median).expected(pair.mix);
        let from = expected.map_or(from, |expected| expected.value);
        tail < TAIL_REQUESTS_MIN
            && (self.is_true)(&((to - from) / from), &self.limit)
            && Measure::Time(median).differs(pair)
    }

    /// Returns the largest relative change that noise may excuse; `None` if there is no such limit. Rows have none, because one of many
    /// routes is often that noisy.
    fn excusable_change(&self) -> Option<f64> {
        let is_limited = self.scope == Scope::Total && matches!(self.measure, Measure::Time(_));
        (is_limited && self.noise_max.is_finite()).then(|| self.noise_max.max(self.limit.abs()))
    }

    /// Judges a relative change beyond the limit, which `text` describes. Returns a note if it passes, and otherwise the reason.
    fn judge_change(&self, pair: &Pair<'_>, change: f64, text: &str) -> Result<String, String> {
        if self.measure.differs(pair) || self.is_confirmed_by_median(pair) {
            return Err(text.to_owned());
        }
        let Noise { threshold, sketch, .. } = pair.noise;
        let noise = Noise::between((pair.before, &[]), (pair.now, &[]), threshold, sketch);
        let is_only_noise = || self.measure.differs(&Pair { noise, ..*pair });
        let Some(excusable) = self.excusable_change().filter(|_| is_only_noise()) else {
            return Ok(format!("{text}, but chance can explain that"));
        };
        let advice = match pair.noise.baselines.len() {
            _ if pair.mix.is_some() || pair.noise.is_paired || pair.noise.stretch_periods.is_some() => {
                "compare a longer period"
            }
            ..BASELINES_ADVISED => "repeat the run, and pass three baselines",
            _ => "repeat the run",
        };
        if change.abs() > excusable {
            let percent = excusable * 100.0;
            Err(format!("{text}; the runs are noisy, but noise excuses at most {percent:.0}%, so {advice}"))
        } else {
            Ok(format!("{text}, but chance can explain that; the runs are too noisy to tell, so {advice}"))
        }
    }

    /// Returns what could make an absolute condition true, which is false for the counted requests of a row.
    fn value_overturned_by(&self, rollup: &Rollup, run: &Run, sketch: &SketchConfig) -> Option<UndecidedReason> {
        let is_true =
            |all: Rollup| self.measure.of(&all, run, sketch).is_ok_and(|value| (self.is_true)(&value, &self.limit));
        overturned_by(|case| !completed(rollup, run.missing, self.measure.basis(), case, sketch).is_some_and(is_true))
    }

    /// The same for a relative condition and the `counted` change. `runs` has the sum of the baselines first.
    fn change_overturned_by(&self, pair: &Pair<'_>, counted: f64, runs: [&Run; 2]) -> Option<UndecidedReason> {
        let passes = |judge: Judge<'_>| {
            let Judge { before, now, mix, missing, .. } = judge;
            let pair = Pair { before, now, mix, missing, noise: pair.noise.clone(), span_ratio: pair.span_ratio };
            let Ok([from, to]) = self.measure.values(&pair, runs) else { return false };
            let from = self.measure.retimed(&pair, from);
            if self.is_change_open(judge, from) && self.have_counts_moved(judge) {
                return false;
            }
            let change = (to - from) / from;
            let is_beyond = |change: f64| (self.is_true)(&change, &self.limit);
            let is_excusable = match self.measure {
                // A few very slow requests would make chance excuse any average.
                Measure::Time(Statistic::Average) => false,
                // A percentile at the edge of the missing requests is as uncertain, so only what the counted ones show is excused.
                Measure::Time(_) => is_beyond(counted) && !is_beyond(change - counted),
                // One failure is an infinite increase from none, whether it is counted or missing.
                _ => true,
            };
            !is_beyond(change) || (is_excusable && self.judge_change(&pair, change, "").is_ok())
        };
        overturned_by(|case| pair.judge().holds_in(self.measure.basis(), case, passes))
    }

    /// Returns about the nearest value to `from` that is beyond chance, for a response time or an error rate.
    fn detectable_value(&self, pair: &Pair<'_>, from: f64) -> Option<f64> {
        let Pair { before, noise, .. } = pair;
        let direction = self.direction();
        let of_noise = (noise.reach(self.measure.criterion()?, from, direction) - from).abs();
        let of_noise = self.excusable_change().map_or(of_noise, |change| of_noise.min(change * from));
        let Noise { threshold, sketch, now, .. } = *noise;
        let least = match self.measure {
            // The counts of the buckets decide, and they depend on where the edges are.
            Measure::Time(Statistic::Quantile(_))
                if pair.judge().rollups().iter().any(|one| one.buckets().is_some()) =>
            {
                return None;
            }
            Measure::Time(statistic @ Statistic::Quantile(quantile)) => {
                threshold.detectable_quantile([before, now.whole], quantile, direction, sketch)?
                    - statistic.of(before, sketch).value
            }
            Measure::Time(_) => sketch.relative_accuracy() * from,
            _ => threshold.detectable_error_rate(before, now.whole, direction)? - before.error_rate()?,
        };
        Some(from + direction * of_noise.max(least.abs()))
    }

    /// Notes the largest of the changes that the rows need. Each is given as the baseline's value and the detectable one.
    fn note_detectable(&self, rows: Vec<([f64; 2], &String)>, evaluation: &mut Evaluation) {
        let is_rate = self.measure == Measure::ErrorRate;
        let size = |[from, to]: [f64; 2]| if is_rate { to - from } else { to / from - 1.0 }.abs();
        let measurable = rows.into_iter().filter(|(values, _)| size(*values).is_finite());
        let Some(([from, to], place)) = measurable.max_by(|one, other| size(one.0).total_cmp(&size(other.0))) else {
            return;
        };
        let change = to / from - 1.0;
        evaluation.detectable_change = change.is_finite().then_some(change);
        let needed = if is_rate {
            format!("reach about {}", self.measure.text(to))
        } else {
            format!("change by about {:+.0}%", change * 100.0)
        };
        evaluation.notes.insert(0, format!("{} must {needed}{place} to be beyond chance", self.name));
    }

    fn check_values(
        &self,
        subjects: &Subjects<'_>,
        run: &Run,
        baseline: Option<&Baseline>,
        sketch: &SketchConfig,
        evaluation: &mut Evaluation,
    ) {
        for (place, row, rollup) in subjects {
            let reasons_before = evaluation.reasons.len();
            match self.measure.of(rollup, run, sketch) {
                Ok(value) if (self.is_true)(&value, &self.limit) => {
                    evaluation.reasons.push(format!("{} = {}{place}", self.name, self.measure.text(value)))
                }
                Ok(value)
                    if let Measure::Time(statistic) = self.measure
                        && rollup.buckets().is_some()
                        && self.is_value_open(statistic.of(rollup, sketch)) =>
                {
                    let text = format!("{} is about {}{place}", self.name, self.measure.text(value));
                    let evidence = baseline.and_then(|baseline| {
                        let mix = self.scope.route_mix(baseline, run, sketch);
                        self.exact_evidence(self.pair(run, baseline, *row, subjects.len(), mix.as_ref())?.judge())
                    });
                    match evidence {
                        Some(evidence) => evaluation.reasons.push(format!("{text}; {evidence}")),
                        None => evaluation.notes.push(format!("{text}, but {TOO_COARSE}")),
                    }
                }
                Ok(_) => {}
                Err(why) => evaluation.cannot_check(place, why),
            }
            if evaluation.reasons.len() == reasons_before
                && let Some(reason) = self.value_overturned_by(rollup, run, sketch)
            {
                evaluation.leave_undecided(place, reason, run, &[(rollup, run.missing)]);
            }
        }
    }

    /// Returns a row that is one of `rows` compared ones; `None` if the baseline lacks it.
    fn pair<'a>(
        &self,
        run: &'a Run,
        baseline: &'a Baseline,
        row: Row<'_>,
        rows: usize,
        mix: Option<&'a RouteMix<'a>>,
    ) -> Option<Pair<'a>> {
        let sum = baseline.sum();
        let mut pair = Pair {
            before: sum.row(row)?.0,
            now: run.row(row)?.0,
            missing: [sum.missing, run.missing],
            noise: baseline.noise(run, row, rows)?,
            mix,
            span_ratio: run.span_ratio(sum),
        };
        if let Some(paired) = self.measure.criterion().and_then(|_| baseline.paired_noise(run, row, rows)) {
            pair.before = paired.baselines[0].whole;
            pair.missing[0] = baseline.concurrent.as_ref()?.missing;
            pair.noise = paired;
        }
        // Unlike a rate, a count is compared with that of an average run, however long each run took.
        if self.measure == Measure::Count {
            pair.noise.baselines.iter_mut().for_each(|run| run.divisor = 1.0);
            pair.span_ratio = 1.0 / baseline.runs.len() as f64;
        }
        Some(pair)
    }

    fn check_changes(
        &self,
        subjects: &Subjects<'_>,
        run: &Run,
        baseline: &Baseline,
        sketch: &SketchConfig,
        evaluation: &mut Evaluation,
    ) {
        let sum = baseline.sum();
        let rows = subjects.iter().filter(|(_, row, _)| sum.row(*row).is_some()).count();
        if rows == 0 {
            return evaluation.cannot_check("", "the baseline has no such row");
        }
        let mix = self.scope.route_mix(baseline, run, sketch);
        let basis = if self.measure.expected(mix.as_ref()).is_some() { " for the same mix of routes" } else { "" };
        let mut detectable = Vec::new();
        for (place, row, now) in subjects {
            let Some(pair) = self.pair(run, baseline, *row, rows, mix.as_ref()) else {
                evaluation.notes.push(format!("nothing to compare{place}"));
                continue;
            };
            let before = pair.before;
            let [from, to] = match self.measure.values(&pair, [sum, run]) {
                Ok(values) => values,
                Err(why) => {
                    evaluation.cannot_check(place, why);
                    continue;
                }
            };
            let nearest = self.detectable_value(&pair, from);
            let from = self.measure.retimed(&pair, from);
            if before.events().min(now.events()) >= ROW_REQUESTS_MIN {
                detectable.extend(nearest.map(|value| ([from, value], place)));
            }
            // An increase from 0 is infinite, and exceeds every limit.
            let change = (to - from) / from;
            let is_open = self.is_change_open(pair.judge(), from);
            let about = if is_open { "about " } else { "" };
            let [from, to] = [from, to].map(|value| self.measure.text(value));
            let time = if pair.noise.is_paired { " in the same minutes" } else { "" };
            let text = format!("{} changed from {about}{from} to {about}{to}{place}{time}{basis}", self.name);
            let finding = if is_open && let Some(evidence) = self.exact_evidence(pair.judge()) {
                Err(format!("{text}; {evidence}"))
            } else if (self.is_true)(&change, &self.limit) {
                self.judge_change(&pair, change, &text).map(Some)
            } else {
                let passes = "neither their exact counts nor the exact average have moved towards it";
                Ok(is_open.then(|| format!("{text}; {TOO_COARSE}, but {passes}")))
            };
            match finding {
                Err(reason) => evaluation.reasons.push(reason),
                Ok(_) if let Some(reason) = self.change_overturned_by(&pair, change, [sum, run]) => {
                    evaluation.leave_undecided(place, reason, run, &[(before, pair.missing[0]), (now, pair.missing[1])])
                }
                Ok(note) => evaluation.notes.extend(note),
            }
        }
        self.note_detectable(detectable, evaluation);
    }
}

impl Scope {
    fn subjects<'a>(&self, run: &'a Run) -> Subjects<'a> {
        let in_app = |name: &String| format!(" in app \"{name}\"");
        match self {
            Scope::Total => vec![(String::new(), Row::Total, &run.total)],
            Scope::Apps(wanted) => {
                let apps = run.apps.iter().filter(|(name, _)| wanted.as_ref().is_none_or(|wanted| wanted == *name));
                apps.map(|(name, app)| (in_app(name), Row::App(name), &app.rollup)).collect()
            }
            Scope::Routes(wanted) => {
                let has_routes = run.apps.values().any(|app| !app.routes.is_empty());
                let mut subjects = Subjects::new();
                for (name, app) in &run.apps {
                    // An app without routes must not pass unchecked because another app has some.
                    if has_routes && app.routes.is_empty() && wanted.is_none() {
                        subjects.push((in_app(name), Row::App(name), &app.rollup));
                    }
                    let routes = app
                        .routes
                        .iter()
                        .filter(|(route, _)| wanted.as_ref().is_none_or(|wanted| is_route(route, wanted)));
                    subjects.extend(routes.map(|(route, rollup)| {
                        (format!(" in route \"{route}\" of app \"{name}\""), Row::Route(name, route), rollup)
                    }));
                }
                subjects
            }
        }
    }

    /// Returns `None` unless the subject is the total of a version.
    fn route_mix<'a>(&self, baseline: &'a Baseline, run: &'a Run, sketch: &'a SketchConfig) -> Option<RouteMix<'a>> {
        if !run.is_version || matches!(self, Scope::Routes(_)) {
            return None;
        }
        let baseline = baseline.concurrent.as_ref().unwrap_or(baseline.sum());
        let (before, now) = baseline.apps.values().zip(run.apps.values()).next()?;
        RouteMix::new(
            (&before.rollup, before.routes.iter().collect()),
            (&now.rollup, now.routes.iter().collect()),
            sketch,
        )
    }

    /// Returns why the changes of its rows would say nothing about the run.
    fn why_incomparable(&self, subjects: &Subjects<'_>, run: &Run, baseline: &Run) -> Option<String> {
        // Beyond the limit of routes, further paths are merged into one row.
        let is_one_off = |row: Row<'_>, rollup: &Rollup| {
            rollup.events() < ROW_REQUESTS_MIN || matches!(row, Row::Route(_, Route::OTHER))
        };
        let one_off: Vec<&Rollup> =
            subjects.iter().filter_map(|&(_, row, rollup)| is_one_off(row, rollup).then_some(rollup)).collect();
        let share = one_off.iter().map(|rollup| rollup.count()).sum::<u64>() as f64 / run.total.count() as f64;
        if one_off.len() >= ONE_OFF_ROWS_MIN && share >= ONE_OFF_SHARE_MIN {
            let tool = if run.is_version { "`hourmark template add`" } else { "--route-template" };
            return Some(format!(
                "{:.0}% of the requests are in rows with fewer than {ROW_REQUESTS_MIN} each, or in (other); group their paths with \
                 {tool}, or send more requests",
                share * 100.0
            ));
        }
        match self {
            _ if mismatch(run, baseline).is_some() => Some("too few requests match the baseline".to_owned()),
            Scope::Apps(Some(_)) if !run.is_version => None,
            Scope::Routes(Some(_)) => None,
            _ => missing_rows(run, baseline),
        }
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
            Measure::Time(statistic) if !statistic.is_known(rollup) => Err("no request has a duration"),
            Measure::Time(statistic) => Ok(statistic.of(rollup, sketch).value),
            Measure::ErrorRate => rollup.error_rate().ok_or(NO_OUTCOME),
            Measure::ErrorCount => rollup.error_count().map(|count| count as f64).ok_or(NO_OUTCOME),
            Measure::Count => Ok(rollup.count() as f64),
            Measure::Rate => run.rate(rollup).ok_or("the run has no duration"),
        }
    }

    /// Returns its values in the baseline, made comparable, and in the run. `runs` has the sum of the baselines first.
    fn values(self, pair: &Pair<'_>, runs: [&Run; 2]) -> Result<[f64; 2], &'static str> {
        let scale = if self == Measure::Count { pair.span_ratio } else { 1.0 };
        let from = self.of(pair.before, runs[0], pair.noise.sketch)? * scale;
        let to = self.of(pair.now, runs[1], pair.noise.sketch)?;
        Ok([self.expected(pair.mix).map_or(from, |expected| expected.value), to])
    }

    /// See [`Noise::retimed`].
    fn retimed(self, pair: &Pair<'_>, from: f64) -> f64 {
        self.criterion().map_or(from, |criterion| pair.noise.retimed(criterion, from))
    }

    /// Returns the statistic of a rollup that it is computed from.
    fn basis(self) -> Criterion {
        match self {
            Measure::Time(statistic) => Criterion::Latency(statistic),
            Measure::ErrorRate => Criterion::ErrorRate,
            Measure::ErrorCount => Criterion::ErrorCount,
            Measure::Count | Measure::Rate => Criterion::Latency(Statistic::Count),
        }
    }

    /// Returns `None` for a measure that grows with the traffic.
    fn criterion(self) -> Option<Criterion> {
        matches!(self, Measure::Time(_) | Measure::ErrorRate).then(|| self.basis())
    }

    fn expected(self, mix: Option<&RouteMix<'_>>) -> Option<Expected> {
        mix?.expected(self.criterion()?)
    }

    /// Returns whether the change is beyond chance.
    fn differs(self, pair: &Pair<'_>) -> bool {
        let verdict = match self {
            Measure::Time(statistic) => pair.judge().verdict(Criterion::Latency(statistic)),
            Measure::ErrorRate => pair.judge().verdict(Criterion::ErrorRate),
            // Their number is not weighted to the mix of routes.
            Measure::ErrorCount => Judge { mix: None, ..pair.judge() }.verdict(Criterion::ErrorRate),
            Measure::Count | Measure::Rate => {
                return count_change(pair.judge(), pair.span_ratio).is_significant;
            }
        };
        verdict.is_some_and(Verdict::is_difference)
    }

    fn text(self, value: f64) -> String {
        let rounded = |value: f64| (value * 1e4).round() / 1e4;
        match self {
            Measure::Time(_) => format!("{} ms", rounded(value)),
            Measure::ErrorRate => format!("{}%", rounded(value * 100.0)),
            Measure::ErrorCount | Measure::Count => rounded(value).to_string(),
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

    /// Fails because the `sides` of a row lack requests or outcomes.
    fn leave_undecided(&mut self, place: &str, reason: UndecidedReason, run: &Run, sides: &[(&Rollup, Missing)]) {
        let requests = |of_side: fn(&Rollup, Missing) -> u64| {
            sides.iter().fold(0u64, |sum, (rollup, missing)| sum.saturating_add(of_side(rollup, *missing)))
        };
        let noun = |count: u64| if count == 1 { "request" } else { "requests" };
        let what = match reason {
            UndecidedReason::UnknownOutcomes => {
                let count = requests(|rollup, _| rollup.count() - rollup.outcome_count());
                format!("{count} {} without an outcome", noun(count))
            }
            UndecidedReason::LostRequests => {
                let count = requests(|_, missing| missing.lost).min(run.lost_by_app.unwrap_or(u64::MAX));
                format!("{count} lost {}", noun(count))
            }
            other => format!("the {}", other.words()),
        };
        self.cannot_check(place, &format!("{what} could make it true"));
    }

    fn cannot_check(&mut self, place: &str, why: &str) {
        self.reasons.push(format!("cannot be checked{place}, because {why}"));
    }
}
