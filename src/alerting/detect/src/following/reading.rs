//! Measures how bad a problem is now, and keeps its worst measurement. Pure.
//!
//! The current value covers the last 5 minutes. If the value has clearly changed during that time, it covers only the minutes since the
//! change. A recorded incident is updated when its value changes by a fifth or reaches a new peak.

use crate::input::history::{History, merged};
use crate::measures::statistics::{Tally, highest};
use crate::measures::symptom::{Symptom, is_given_up, quantile_ms, top_status};
use crate::records::incident::{Criterion, Finding, Numbers, Problem, Reading};
use crate::tuning::{CLEAR, CURRENT_MINUTES, LIKELY, NEWEST_MINUTES, NEWS_FACTOR, READING_SAMPLES_MIN};
use hourmark_model::domain::{Rollup, SketchConfig};

impl Reading {
    pub(crate) fn differs_from(&self, other: &Reading) -> bool {
        self.degree.max(other.degree) > NEWS_FACTOR * self.degree.min(other.degree)
    }
}

impl Finding {
    /// Takes a new reading. `history` must hold the minutes of the series that the finding's numbers describe.
    pub(crate) fn measure(&mut self, history: &History, sketch: &SketchConfig) {
        let History { now, today, .. } = history;
        let recent = self.start.0.max(now.ago(CURRENT_MINUTES));
        let is_stale = today.samples(recent..now.end()) == 0.0;
        let start = match self.criterion {
            // If the events of a failing app have stopped, its last failures say more than no numbers.
            _ if is_stale || self.problem == Problem::Silent => self.start.0,
            Criterion::Share { symptom, .. } => {
                let from = recent.max(today.start);
                let tallies = symptom.tallies(today.within(from..now.end()), sketch);
                // A problem usually begins partway through its first minute, so less evidence is needed to exclude that minute.
                from + last_change(&tallies, if from == self.start.0 { LIKELY } else { CLEAR })
            }
            Criterion::Traffic { .. } | Criterion::Budget { .. } => recent,
        };
        let rollup = merged(today.within(start..now.end()), sketch);
        self.from_buckets |= rollup.buckets().is_some();
        let reading = Reading {
            degree: self.degree(&rollup, history, sketch),
            numbers: Numbers::of(&rollup, sketch),
            span_minutes: now.since(start),
            median_ms: (rollup.count() > 0).then(|| quantile_ms(&rollup, 0.5, sketch)),
            is_given_up: is_given_up(&rollup),
            status: if let Criterion::Share { symptom, .. } = self.criterion {
                top_status(symptom, &rollup)
            } else {
                None
            },
            is_stale,
        };
        self.show(reading);
        if self.peak.is_none() || rollup.events() >= READING_SAMPLES_MIN {
            self.keep_peak(reading);
        }
    }

    /// Makes a reading the current one, and scales the usual count to its span.
    pub(crate) fn show(&mut self, reading: Reading) {
        if let Some(usual) = &mut self.usual {
            usual.count = (usual.count as f64 * reading.span_minutes / self.span_minutes).round() as u64;
        }
        self.current = reading.numbers;
        self.span_minutes = reading.span_minutes;
        self.latest = Some(reading);
    }

    pub(crate) fn keep_peak(&mut self, reading: Reading) {
        if self.peak.is_none_or(|peak| peak.degree < reading.degree) {
            self.peak = Some(reading);
        }
    }

    /// Returns whether the finding's readings differ enough from those of `recorded` to justify a write.
    pub(crate) fn has_news_for(&self, recorded: &Finding) -> bool {
        let differ = |(new, old): (Reading, Reading)| new.differs_from(&old) || new.is_stale != old.is_stale;
        self.peak != recorded.peak
            || self.recovering_since != recorded.recovering_since
            || self.latest.zip(recorded.latest).is_some_and(differ)
    }

    /// Copies the readings of a later check. The explanation stays as it was announced.
    pub(crate) fn copy_readings(&mut self, followed: &Finding) {
        self.criterion = followed.criterion;
        // A closed incident shows its worst numbers.
        let is_worst = followed.peak != self.peak;
        self.contrast = followed.contrast.filter(|_| is_worst).or(self.contrast);
        self.peak = followed.peak;
        self.recovering_since = followed.recovering_since;
        self.from_buckets |= followed.from_buckets;
        if let Some(latest) = followed.latest {
            self.show(latest);
        }
    }

    /// Returns the latest reading. A record of version 1 stores no reading, so most of it is then derived from the other fields.
    pub(crate) fn reading(&self) -> Reading {
        let degree = match self.criterion {
            Criterion::Share { symptom: Symptom::Failed, .. } => self.current.error_rate.unwrap_or(0.0),
            Criterion::Share { symptom: Symptom::Rejected, .. } => self.current.rejection_rate.unwrap_or(0.0),
            Criterion::Share { symptom: Symptom::SlowerThan(_), .. } => self.current.p95_ms.unwrap_or(0.0),
            Criterion::Traffic { left, .. } => 1.0 - left,
            Criterion::Budget { burn_rate, .. } => burn_rate,
        };
        self.latest.unwrap_or(Reading {
            degree,
            numbers: self.current,
            span_minutes: self.span_minutes,
            ..Reading::default()
        })
    }

    fn degree(&self, rollup: &Rollup, history: &History, sketch: &SketchConfig) -> f64 {
        match self.criterion {
            // The share of slow requests cannot exceed 100%. The geometric mean of the median and p99 keeps growing, both with a general
            // slowdown and with a slow tail.
            Criterion::Share { symptom: Symptom::SlowerThan(_), .. } if rollup.count() > 0 => {
                (quantile_ms(rollup, 0.5, sketch) * quantile_ms(rollup, 0.99, sketch)).sqrt()
            }
            Criterion::Share { symptom, .. } => symptom.tally(rollup, sketch).share(),
            Criterion::Traffic { rate, .. } => {
                let end = history.now.settled();
                1.0 - history.today.rate(self.start.0.max(end - NEWEST_MINUTES)..end) / rate
            }
            Criterion::Budget { burn_rate, .. } => burn_rate,
        }
    }
}

/// Returns the position of the last clear change of the share, or 0 if the share has not changed. `first_evidence_min` is the evidence that
/// is needed for a change directly after the first tally.
fn last_change(tallies: &[Tally], first_evidence_min: f64) -> u32 {
    let changes = (1..tallies.len()).filter_map(|index| {
        let [before, after]: [Tally; 2] = [&tallies[..index], &tallies[index..]].map(|part| part.iter().copied().sum());
        let evidence = after.evidence_above(before).max(before.evidence_above(after));
        let evidence_min = if index == 1 { first_evidence_min } else { CLEAR };
        (evidence >= evidence_min && after.trials >= READING_SAMPLES_MIN as f64).then_some((index, evidence))
    });
    // The minute of a change mixes the old and the new share, so the search is repeated from that minute on.
    highest(changes, |(_, evidence)| *evidence)
        .map_or(0, |(index, _)| index as u32 + last_change(&tallies[index..], LIKELY))
}
