//! The series that makes the sum of a counter 0, instead of empty, when no event has the selected outcome or status.
//!
//! In Prometheus, a counter stays after its last request, so a share of successes falls to 0. Rollups have only the events of their own
//! time, so the same share would vanish, and its alert would be silent exactly when every request fails.
//!
//! Only a `sum` gets this series. It cannot change a sum, and `status=~"5.."` has no value that a series of its own could show.

use super::series::{Labels, OUTCOME, STATUS, accepts, outcome_name};
use hourmark_model::domain::{OutcomeKind, STATUS_MAX};
use promql_parser::label::{MatchOp, Matcher};

/// The zero series of a selector.
#[derive(Debug, Clone)]
pub struct Zero {
    /// Its outcome and status, as far as the sum keeps them.
    pub labels: Labels,
    /// Whether only events with a status can match.
    needs_status: bool,
}

impl Zero {
    /// Returns the series for these matchers, in a sum that keeps the labels `kept`.
    ///
    /// There is none if a kept label has no single value, or if no event can ever match: a misspelled `status="5xx"` must not look
    /// like an app without failures.
    pub fn new<'a>(matchers: &[Matcher], kept: impl IntoIterator<Item = &'a str>) -> Option<Zero> {
        let mut labels = Labels::default();
        for label in kept {
            let equal = matchers.iter().find(|matcher| matcher.name == label && matcher.op == MatchOp::Equal)?;
            labels = labels.with(label, &equal.value);
        }
        let mut outcomes = OutcomeKind::ALL.into_iter().map(Some).chain([None]);
        let needs_status = !accepts(matchers, STATUS, "");
        let can_match = outcomes.any(|kind| accepts(matchers, OUTCOME, outcome_name(kind)))
            && (!needs_status || (0..=STATUS_MAX).any(|status| accepts(matchers, STATUS, &status.to_string())));
        can_match.then_some(Zero { labels, needs_status })
    }

    /// Returns whether events with this outcome and status make the series exist. An app that reports neither has no shares.
    pub fn exists_with(&self, kind: Option<OutcomeKind>, status: Option<u16>) -> bool {
        if self.needs_status { status.is_some() } else { kind.is_some() }
    }
}
