//! Keeps the result of a round, so that a list of the current problems needs no check of its own.

use crate::input::source::{RollupSource, partitions_of};
use crate::records::incident::{Incident, IncidentId};
use crate::records::known::Known;
use crate::records::notice::Unchecked;
use crate::round::stages::{Report, is_followed};
use hourmark_model::domain::{AppId, EventTime};
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;

/// What a round has seen beyond the changes of its records.
#[derive(Debug)]
pub struct LatestRound {
    /// The time that the round describes.
    pub at: EventTime,
    /// The work of the round, in rollups.
    pub work: usize,
    /// [`Known::erasures`] at the start of the round.
    erasures: u64,
    report: Report,
}

impl LatestRound {
    pub(crate) fn new(report: &Report, at: EventTime, known: &Known) -> LatestRound {
        LatestRound { at, work: report.work, erasures: known.erasures, report: report.clone() }
    }

    /// Returns what a check of some apps would have reported. `known` must include the changes of the round.
    ///
    /// The incidents come from `known`, so the report includes their changes since the round.
    pub fn report(&self, source: &dyn RollupSource, apps: &[AppFilter], known: &Known) -> Report {
        let is_selected = |app: &AppId| apps.iter().any(|filter| filter.has(app.as_str()));
        let followed = self.report.followed.iter().filter(|incident| is_selected(&incident.finding.app));
        let followed: BTreeMap<IncidentId, &Incident> = followed.map(|incident| (incident.id, incident)).collect();
        let with_readings = |recorded: &Incident| {
            let mut incident = recorded.clone();
            let is_unrevised = |seen: &&&Incident| {
                seen.announced_excess == recorded.announced_excess
                    && seen.finding.measured() == recorded.finding.measured()
            };
            if let Some(seen) = followed.get(&recorded.id).filter(is_unrevised) {
                incident.finding.copy_readings(&seen.finding);
            }
            incident
        };

        let partitions = partitions_of(source, apps);
        let mut unchecked: Unchecked = self.report.unchecked.clone();
        unchecked.partitions.retain(|partition, _| partitions.contains(partition));
        unchecked.apps.retain(is_selected);
        Report {
            apps: self.report.apps.iter().filter(|app| is_selected(app)).cloned().collect(),
            sending: self.report.sending.iter().filter(|app| is_selected(app)).cloned().collect(),
            lacking_outcomes: self.report.lacking_outcomes.iter().filter(|app| is_selected(app)).cloned().collect(),
            followed: known
                .incidents
                .iter()
                .filter(|incident| is_followed(incident, apps))
                .map(with_readings)
                .collect(),
            findings: Vec::new(),
            watched: self.report.watched.iter().filter(|finding| is_selected(&finding.app)).cloned().collect(),
            bad_calls: self.report.bad_calls.iter().filter(|finding| is_selected(&finding.app)).cloned().collect(),
            unchecked,
            partition_count: partitions.len(),
            work: 0,
        }
    }

    /// Returns how many apps had a change that awaited its confirmation.
    pub fn watched_count(&self) -> usize {
        self.report.watched.len()
    }

    /// Returns whether the round can still be reported. After an erasure, the round may contain names that were erased.
    pub fn is_reportable(&self, known: &Known) -> bool {
        known.erasures == self.erasures
    }
}
