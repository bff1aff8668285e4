//! How far a reader is, and what it has not counted.

use crate::position::{HISTORY, LIVE, time_of};
use hourmark_admin_api::{PrometheusStatus, SkippedRequests};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_model::format::{PrometheusSource, TopicOffsets};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The pairs of an app and a reason that a reader remembers. Further ones count only in the total.
const SKIPPED_MAX: usize = 100;

/// What a reader has done since it started. Nodes send it to each other in postcard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Whether its last poll has succeeded, and the import of history has not failed.
    pub is_running: bool,
    /// Why either has failed.
    pub error: Option<String>,
    /// The requests that it has committed.
    pub accepted: u64,
    /// The requests that it has skipped.
    pub rejected: u64,
    /// The position of each track, once it is loaded.
    pub offsets: TopicOffsets,
    /// The skipped requests by app and reason.
    pub skipped: BTreeMap<(String, String), u64>,
    /// The apps that something else counts.
    pub left_out: BTreeSet<String>,
    /// Says which jobs cannot be read, and why.
    pub advice: Vec<String>,
}

impl Progress {
    /// Returns the time before which all live scrapes are committed.
    pub fn read_until(&self) -> Option<EventTime> {
        self.offsets.get(&LIVE).copied().map(time_of)
    }

    /// Returns how much of its history a source has imported. It is 100 only if that is all.
    pub fn history_percent(&self, source: &PrometheusSource) -> Option<u8> {
        let [first_ms, end_ms] = [source.since, source.live_from].map(|minute| minute.start().0);
        let done_ms = time_of(*self.offsets.get(&HISTORY)?).0.clamp(first_ms, end_ms) - first_ms;
        Some((100 * done_ms).checked_div(end_ms - first_ms).unwrap_or(100) as u8)
    }

    /// Returns the part of its history that a source has not imported yet, which may be empty; `None` if that is unknown.
    pub fn unread_history(&self, source: &PrometheusSource) -> Option<Range<Minute>> {
        Some(Minute::at(time_of(*self.offsets.get(&HISTORY)?)).max(source.since)..source.live_from)
    }

    /// Returns the first minute whose scrapes a source has not read yet.
    pub(crate) fn first_unread(&self, source: &PrometheusSource) -> Minute {
        match self.unread_history(source) {
            Some(unread) if unread.is_empty() => self.read_until().map_or(source.live_from, Minute::at),
            unread => unread.map_or(source.since, |unread| unread.start),
        }
    }

    /// Returns what the API shows of it.
    pub fn status(&self, source: &PrometheusSource, now: EventTime) -> PrometheusStatus {
        let skipped = self.skipped.iter().map(|((app, reason), requests)| SkippedRequests {
            app_id: app.clone(),
            reason: reason.clone(),
            requests: *requests,
        });
        PrometheusStatus {
            read_until: self.read_until().map(|time| time.to_string()),
            lag_seconds: self.read_until().map(|time| now.0.saturating_sub(time.0) / 1000),
            history_percent: self.history_percent(source),
            skipped: skipped.collect(),
            left_out: self.left_out.iter().cloned().collect(),
            advice: self.advice.clone(),
        }
    }

    pub(crate) fn note_skipped(&mut self, app: String, reason: String, requests: u64) {
        self.rejected = self.rejected.saturating_add(requests);
        let key = (app, reason);
        if self.skipped.len() < SKIPPED_MAX || self.skipped.contains_key(&key) {
            let total = self.skipped.entry(key).or_default();
            *total = total.saturating_add(requests);
        }
    }
}
