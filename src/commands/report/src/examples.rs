//! The most frequent errors and the slowest requests of a run. Chunks are merged in their order, so threads change no result.

use super::recorder::Sample;
use hourmark_model::domain::{Annotation, Exemplar, OutcomeKind, ResponseTime, TraceId, error_group, redact};
use hourmark_query::exemplars::ExemplarView;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The length of both lists.
const LISTED_MAX: usize = 10;

/// The most kinds of errors that are counted, in about 20 MB.
const PATTERNS_MAX: usize = 20_000;

/// What a chunk, or a run so far, has.
#[derive(Default)]
pub struct Examples {
    /// By the [group](error_group) of the message.
    errors: BTreeMap<String, FrequentError>,
    /// The failures whose kind of message came after [`PATTERNS_MAX`] others.
    uncounted: u64,
    /// The key in `errors` of each message in a chunk, which saves redacting it again.
    patterns: BTreeMap<String, String>,
    /// Descending.
    slowest: Vec<(ResponseTime, ExemplarView)>,
}

/// The failures whose messages are in one [group](error_group).
#[derive(Clone, Serialize)]
pub struct FrequentError {
    pub count: u64,
    /// The first of them.
    #[serde(flatten)]
    pub example: ExemplarView,
}

/// Both lists, as the report has them.
#[derive(Clone, Default, Serialize)]
pub struct ExampleLists {
    /// The most frequent first.
    pub errors: Vec<FrequentError>,
    /// The failures that are missing from `errors`, because there were too many kinds of messages.
    pub errors_uncounted: u64,
    pub slowest: Vec<ExemplarView>,
}

impl Examples {
    /// Returns whether an event has to be [added](Examples::add), which few have.
    #[inline]
    pub fn needs(&self, sample: &Sample, message: &str) -> bool {
        !message.is_empty() || self.is_slow(sample.value)
    }

    #[inline]
    fn is_slow(&self, value: ResponseTime) -> bool {
        self.slowest.get(LISTED_MAX - 1).is_none_or(|(last, _)| value > *last)
    }

    #[cold]
    pub fn add(&mut self, app: &str, route: &str, sample: &Sample, annotation: Annotation<'_>) {
        let message = if sample.outcome.kind() == Some(OutcomeKind::Error) { annotation.message } else { "" };
        let view = || {
            let Sample { time, value: response_time, outcome, .. } = *sample;
            let mut id = Vec::new();
            let trace_id = TraceId::write(annotation.trace_id, &mut id);
            let exemplar = Exemplar { time, response_time, outcome, trace_id, message: &redact(message), labels: "" };
            ExemplarView::new(app, Some(route).filter(|route| !route.is_empty()), exemplar)
        };
        if self.is_slow(sample.value) {
            self.add_slow(sample.value, view());
        }
        if !message.is_empty() {
            let pattern = self.patterns.entry(message.to_owned()).or_insert_with(|| error_group(&redact(message)));
            let error =
                self.errors.entry(pattern.clone()).or_insert_with(|| FrequentError { count: 0, example: view() });
            error.count += u64::from(sample.weight.get());
        }
    }

    fn add_slow(&mut self, value: ResponseTime, view: ExemplarView) {
        self.slowest.insert(self.slowest.partition_point(|(other, _)| *other >= value), (value, view));
        self.slowest.truncate(LISTED_MAX);
    }

    /// Adds those of the next chunk.
    pub fn merge(&mut self, next: Examples) {
        next.slowest.into_iter().for_each(|(value, view)| self.add_slow(value, view));
        for (pattern, error) in next.errors {
            if let Some(known) = self.errors.get_mut(&pattern) {
                known.count += error.count;
            } else if self.errors.len() < PATTERNS_MAX {
                self.errors.insert(pattern, error);
            } else {
                self.uncounted += error.count;
            }
        }
    }

    pub fn finish(self) -> ExampleLists {
        let mut errors: Vec<FrequentError> = self.errors.into_values().collect();
        errors.sort_by_key(|error| Reverse(error.count));
        errors.truncate(LISTED_MAX);
        ExampleLists {
            errors,
            errors_uncounted: self.uncounted,
            slowest: self.slowest.into_iter().map(|(_, view)| view).collect(),
        }
    }
}

impl ExampleLists {
    /// Returns the title and the lines of each list. An input without messages and trace IDs has none, to keep its table short.
    pub fn sections(&self) -> Vec<(String, Vec<String>)> {
        let request = |one: &ExemplarView| format!("{}  {}  {}", one.timestamp, one.app_id, one.summary());
        let error = |FrequentError { count, example }: &FrequentError| {
            let trace = example.trace_id.as_ref().map_or(String::new(), |id| format!(", trace {id}"));
            format!(
                "{count} x {}  (first in {}{trace})",
                example.error_message.as_deref().unwrap_or_default(),
                example.app_id
            )
        };
        let mut sections = Vec::new();
        if !self.errors.is_empty() {
            let rest = match self.errors_uncounted {
                0 => String::new(),
                count => format!(", without {count} failures after the first {PATTERNS_MAX} kinds"),
            };
            sections.push((format!("Most frequent errors{rest}"), self.errors.iter().map(error).collect()));
        }
        if !self.errors.is_empty() || self.slowest.iter().any(|one| one.trace_id.is_some()) {
            sections.push(("Slowest requests".to_owned(), self.slowest.iter().map(request).collect()));
        }
        sections
    }
}
