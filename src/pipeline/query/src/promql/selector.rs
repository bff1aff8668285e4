//! Turns the matchers of a selector into apps and statistics.

use super::apps::Apps;
use super::catalog::{DISTRIBUTION, Kind, METRICS, Metric};
use super::label_names::stored_name;
use super::limits::{PromqlError, bad};
use super::requests::{CALLS, REQUEST_METRICS, REQUESTS, ROUTE_REQUESTS, RequestMetric, Requests};
use super::series::{APP, BUCKET, LABELS, LIMIT, Labels, NAME, NameTable, OUTCOME, QUANTILE, ROUTE, STATUS};
use super::syntax;
use hourmark_model::domain::LabelName;
use promql_parser::label::{MatchOp, Matcher};
use promql_parser::parser::{Expr, VectorSelector};
use std::collections::BTreeSet;

/// Quantiles or limits of a selector.
const CHOICES_MAX: usize = 32;

/// The series that a selector means: each of its kinds for each of its apps.
#[derive(Debug, Clone)]
pub struct Selector {
    /// The apps.
    pub apps: Apps,
    /// The matchers of all other labels.
    others: Vec<Matcher>,
}

impl Selector {
    /// Reads a selector that stands alone, as in `match[]`.
    pub fn parse(text: &str) -> Result<Selector, PromqlError> {
        match syntax::parse(text)? {
            Expr::VectorSelector(selector) => Selector::of(&selector),
            _ => bad("match[] must be a selector, such as hourmark_responses{app_id=\"checkout\"}"),
        }
    }

    /// That of all series.
    pub fn all() -> Selector {
        Selector { apps: Apps::default(), others: Vec::new() }
    }

    pub(super) fn of(selector: &VectorSelector) -> Result<Selector, PromqlError> {
        if !selector.matchers.or_matchers.is_empty() {
            return bad("`or` is not supported inside braces: use it between two selectors");
        }
        let name = selector.name.iter().map(|name| Matcher::new(MatchOp::Equal, NAME, name));
        let (apps, others) = name.chain(selector.matchers.matchers.clone()).partition(|matcher| matcher.name == APP);
        Ok(Selector { apps: Apps(apps), others })
    }

    /// The metric, if it names one.
    pub(super) fn name(&self) -> Option<&str> {
        let named = self.others.iter().find(|matcher| matcher.name == NAME && matcher.op == MatchOp::Equal);
        named.map(|matcher| matcher.value.as_str())
    }

    /// Returns a message if it names a metric that does not exist.
    pub fn unknown_metric(&self) -> Option<String> {
        let name = self.name().filter(|name| RequestMetric::named(name).is_none())?;
        let by_window = METRICS.iter().map(|metric| metric.name).chain([DISTRIBUTION]);
        let known: Vec<&str> = REQUEST_METRICS.iter().map(|metric| metric.name).chain(by_window).collect();
        (!known.contains(&name))
            .then(|| format!("unknown metric {name}; the available metrics are {}", known.join(", ")))
    }

    /// Whether it has the distributions of its apps.
    pub(super) fn has_distribution(&self) -> bool {
        self.fits(&Labels::default().with(NAME, DISTRIBUTION))
    }

    /// The series with samples that it has of each app.
    pub(super) fn kinds(&self) -> Result<Vec<Kind>, PromqlError> {
        let mut kinds = Vec::new();
        for metric in &METRICS {
            let all = self.choices(metric)?.into_iter().filter_map(|value| metric.kind(&value));
            kinds.extend(all.filter(|kind| self.fits(&kind.labels)));
        }
        Ok(kinds)
    }

    /// Returns the series that it has of a request metric.
    pub(super) fn requests_of(&self, metric: &'static RequestMetric) -> Requests {
        Requests::new(metric, &self.others)
    }

    /// Returns the series that it has of each request metric that it can match. Calls are listed only by name.
    pub fn requests(&self) -> Vec<Requests> {
        REQUEST_METRICS
            .iter()
            .filter(|metric| !metric.has_calls() || self.name().is_some())
            .map(|metric| self.requests_of(metric))
            .filter(Requests::can_match)
            .collect()
    }

    /// Returns a warning for each matcher of a label that its metric lacks. As in Prometheus, such a matcher keeps all series or none.
    pub(super) fn warnings(&self) -> Vec<String> {
        let Some(metric) = self.name() else { return Vec::new() };
        let has_label = |label: &str| match RequestMetric::named(metric) {
            Some(requests) => requests.has_label(label) || label == OUTCOME,
            None => {
                METRICS.iter().any(|known| known.name == metric && known.choice.is_some_and(|choice| choice.0 == label))
            }
        };
        // Grafana's Metrics Drilldown adds this label to every selector.
        const IGNORE_USAGE: &str = "__ignore_usage__";
        // Grafana writes this for "All".
        let is_wildcard = |matcher: &Matcher| matches!(matcher.op, MatchOp::Re(_)) && matcher.value == ".*";
        let unmet = self.others.iter().filter(|matcher| {
            ![NAME, IGNORE_USAGE].contains(&matcher.name.as_str()) && !has_label(&matcher.name) && !is_wildcard(matcher)
        });
        let describe = |matcher: &Matcher| {
            let effect = if matcher.is_match("") { "excludes no events" } else { "selects nothing" };
            let advice = advice(RequestMetric::named(metric), &matcher.name);
            format!("{metric} has no label {}, so its matcher {effect}{advice}", matcher.name)
        };
        unmet.map(describe).collect()
    }

    /// Returns whether it has a matcher for this label, which is not the app.
    pub(super) fn has_matcher(&self, label: &str) -> bool {
        self.others.iter().any(|matcher| matcher.name == label)
    }

    /// The labels of all series that it has of each app, but for the app. Request metrics are not among them.
    pub fn listed(&self) -> Result<Vec<Labels>, PromqlError> {
        let distribution = self.has_distribution().then(|| Labels::default().with(NAME, DISTRIBUTION));
        Ok(self.kinds()?.into_iter().map(|kind| kind.labels).chain(distribution).collect())
    }

    /// The labels that `absent` returns: those that one matcher, and no other, sets equal to a value.
    pub(super) fn absent_labels(&self, names: &mut NameTable) -> Result<Labels, PromqlError> {
        let all = || self.apps.0.iter().chain(&self.others).filter(|matcher| matcher.name != NAME);
        let is_request_metric = self.name().and_then(RequestMetric::named).is_some();
        let mut labels = Labels::default();
        for matcher in all().filter(|matcher| matcher.op == MatchOp::Equal && !matcher.value.is_empty()) {
            let is_of_events = is_request_metric && stored_name(&matcher.name).is_some();
            if !is_of_events && !LABELS.contains(&matcher.name.as_str()) {
                return bad(format!("no series has the label {}: select by app_id", matcher.name));
            }
            if all().filter(|other| other.name == matcher.name).count() == 1 {
                labels = match is_of_events {
                    true => labels.with_event_label(&names.number(&matcher.name), &matcher.value),
                    false => labels.with(&matcher.name, &matcher.value),
                };
            }
        }
        Ok(labels)
    }

    fn fits(&self, labels: &Labels) -> bool {
        self.others.iter().all(|matcher| matcher.is_match(labels.get(&matcher.name)))
    }

    /// The usual quantiles or limits of a metric, and those that the selector spells out: any of them can be computed.
    fn choices(&self, metric: &Metric) -> Result<BTreeSet<String>, PromqlError> {
        let mut values: BTreeSet<String> = metric.default_choices().iter().map(|value| (*value).to_owned()).collect();
        let Some((label, _)) = metric.choice else { return Ok(values) };
        for Matcher { op, value, .. } in self.others.iter().filter(|matcher| matcher.name == label) {
            match op {
                MatchOp::Equal if self.name() == Some(metric.name) && metric.kind(value).is_none() => {
                    let right = if label == QUANTILE {
                        "a number from 0 to 1, such as \"0.99\""
                    } else {
                        "seconds, such as \"0.3\""
                    };
                    return bad(format!("{label}={value:?} is not a valid {label}: use {right}"));
                }
                MatchOp::Equal => drop(values.insert(value.clone())),
                MatchOp::Re(_) => values.extend(value.replace(['(', ')', '\\'], "").split('|').map(str::to_owned)),
                _ => {}
            }
        }
        if values.len() > CHOICES_MAX + metric.default_choices().len() {
            return bad(format!("a selector can have at most {CHOICES_MAX} values of {label}"));
        }
        Ok(values)
    }
}

/// Returns the end of a warning about a label that `metric` lacks, which says where to find the label.
pub fn advice(metric: Option<&RequestMetric>, label: &str) -> String {
    let has_calls = metric.is_some_and(RequestMetric::has_calls);
    match label {
        BUCKET | LIMIT | QUANTILE => String::new(),
        ROUTE | LabelName::OPERATION if has_calls => "; GET /v1/calls has calls by operation and by route".to_owned(),
        OUTCOME | STATUS if has_calls => format!("; use a metric such as {CALLS}"),
        _ if has_calls => String::new(),
        ROUTE => format!("; use a metric such as {ROUTE_REQUESTS}"),
        _ => format!("; use a metric such as {REQUESTS}"),
    }
}
