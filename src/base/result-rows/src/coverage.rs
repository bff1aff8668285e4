//! Which requests a result lacks, or knows too little about.

use crate::apart::{self, LabelApart};
use crate::numbers::Numbers;
use hourmark_model::domain::Rollup;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What the numbers of a result lack. It has only the fields that apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Coverage {
    /// The requests of the selected apps and times that have arrived, but could not be counted. Their routes and labels are unknown, so
    /// filters do not reduce this number.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// The same by reason: `invalid`, `time`, `histogram`, `skipped` or `sampled`. Later releases may add reasons.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_by_reason: BTreeMap<String, u64>,
    /// The same for the five apps that have lost the most, if the query selects several apps. Headers omit it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_by_app: BTreeMap<String, u64>,
    /// The counted requests that may or may not have failed. It is left out if no event has an outcome and none comes from a
    /// histogram.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub without_outcome: u64,
    /// A source has not read the requests from this time on yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub read_until: Option<String>,
    /// The labels of the query by which some hours cannot be selected. The result leaves these hours out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels_apart: Vec<LabelApart>,
}

/// Counts the requests without an outcome in the rows of a result.
#[derive(Debug, Clone, Copy, Default)]
pub struct UnknownOutcomes {
    count: u64,
    /// Whether the requests should have outcomes. A sender chooses the fields of its events, but hardly those of a histogram.
    expects_outcomes: bool,
}

impl UnknownOutcomes {
    /// Counts those of a rollup.
    pub fn of_rollup(rollup: &Rollup) -> UnknownOutcomes {
        let known = rollup.outcome_count();
        UnknownOutcomes { count: rollup.count() - known, expects_outcomes: known > 0 || rollup.buckets().is_some() }
    }

    /// Counts those of the rollup that has these statistics.
    pub fn of_numbers(numbers: &Numbers) -> UnknownOutcomes {
        let known = numbers.outcome_count.unwrap_or(0);
        let count = numbers.count.saturating_sub(known);
        UnknownOutcomes { count, expects_outcomes: known > 0 || numbers.from_buckets }
    }

    /// Returns those of both.
    #[must_use]
    pub fn and(self, other: UnknownOutcomes) -> UnknownOutcomes {
        let expects_outcomes = self.expects_outcomes || other.expects_outcomes;
        UnknownOutcomes { count: self.count.saturating_add(other.count), expects_outcomes }
    }
}

impl From<UnknownOutcomes> for Coverage {
    fn from(UnknownOutcomes { count, expects_outcomes }: UnknownOutcomes) -> Coverage {
        Coverage { without_outcome: if expects_outcomes { count } else { 0 }, ..Coverage::default() }
    }
}

impl Coverage {
    /// Returns what the rollups of a result show by themselves.
    pub fn of<'a>(rollups: impl IntoIterator<Item = &'a Rollup>) -> Coverage {
        let each = rollups.into_iter().map(UnknownOutcomes::of_rollup);
        each.fold(UnknownOutcomes::default(), UnknownOutcomes::and).into()
    }

    /// Adds lost requests.
    pub fn add_lost(&mut self, reason: &str, requests: u64) {
        self.lost = self.lost.saturating_add(requests);
        let of_reason = self.lost_by_reason.entry(reason.to_owned()).or_default();
        *of_reason = of_reason.saturating_add(requests);
    }

    /// Returns words for a result or a range without events, which do not deny the hours that it leaves out.
    pub fn no_events(coverage: Option<&Coverage>) -> &'static str {
        if Coverage::leaves_out_hours(coverage) { "no known events" } else { "no events" }
    }

    /// Returns whether a result with this coverage leaves out hours.
    pub fn leaves_out_hours(coverage: Option<&Coverage>) -> bool {
        coverage.is_some_and(|coverage| !coverage.labels_apart.is_empty())
    }

    /// Returns it, unless nothing is lacking.
    pub fn unless_complete(self) -> Option<Coverage> {
        (self != Coverage::default()).then_some(self)
    }

    /// Returns it as the value of a header. That has no names of apps, which could exceed what a proxy accepts.
    pub fn to_header(&self) -> String {
        let labels_apart = self.labels_apart.iter().map(LabelApart::shortened).collect();
        let short = Coverage { lost_by_app: BTreeMap::new(), labels_apart, ..self.clone() };
        let json = serde_json::to_string(&short).expect("strings and numbers always serialize");
        // A header is ASCII, and the name of a label need not be.
        let escaped = |unit: u16| match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
            _ => format!("\\u{unit:04x}"),
        };
        json.encode_utf16().map(escaped).collect()
    }

    /// Says which apps have lost requests, unless the result is about one app. `quote` makes a name safe for the reader.
    pub(crate) fn sentence_of_apps(&self, quote: impl Fn(&str) -> String) -> Option<String> {
        let mut apps = Vec::from_iter(self.lost_by_app.iter().map(|(app, lost)| format!("{} ({lost})", quote(app))));
        let others = self.lost_by_app.values().fold(self.lost, |rest, lost| rest.saturating_sub(*lost));
        apps.extend((others > 0).then(|| format!("other apps ({others})")));
        (!self.lost_by_app.is_empty()).then(|| format!("The uncounted requests belong to {}.", apps.join(", ")))
    }

    /// Says what is lacking, in one note for each kind.
    pub fn sentences(&self) -> Vec<String> {
        self.sentences_in("")
    }

    /// Like [`Coverage::sentences`], with words that follow "requests" and name their time range.
    pub(crate) fn sentences_in(&self, range: &str) -> Vec<String> {
        let requests = |count: u64| format!("{count} request{}{range}", if count == 1 { "" } else { "s" });
        let mut sentences = Vec::new();
        for (reason, count) in &self.lost_by_reason {
            let why = match reason.as_str() {
                "invalid" => "because of invalid events. The responses to the sender name the errors.",
                "time" => "because of times that are too old or too far ahead. Check the sender's clock.",
                "histogram" => "because of rejected telemetry. If it is recent, `hourmark status` names the cause.",
                "skipped" => "that a source has skipped. See `hourmark source list`.",
                "sampled" => "or more, because no root span has their sampling rate. See `hourmark otlp sampling`.",
                other => &format!("({other})."),
            };
            sentences.push(format!("Hourmark could not count {} {why}", requests(*count)));
        }
        if self.without_outcome > 0 {
            let requests = requests(self.without_outcome);
            sentences.push(format!("The outcome of {requests} is unknown, so errors may be missing."));
        }
        if let Some(until) = &self.read_until {
            sentences.push(format!("A source has read the requests{range} only until {until}."));
        }
        sentences.extend(apart::sentences(&self.labels_apart, range));
        sentences
    }
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}
