//! The minutes of recorded incidents, which say nothing about what is usual. Pure.
//!
//! Explanations and messages leave these minutes out. The thresholds of detection do not, because a series must be able to learn that a
//! spike which was once reported is normal for it.

use crate::records::incident::{Ending, Finding, Incident};
use crate::records::known::Known;
use crate::tuning::{BEFORE_MINUTES, HISTORY_MINUTES, LASTING_MINUTES};
use hourmark_model::domain::{AppId, Route, is_companion};
use std::ops::Range;

/// The minutes of some incidents, in any order. Those of an open incident have no end.
pub struct IncidentTimes(Vec<Range<u32>>);

impl IncidentTimes {
    /// Returns those of all incidents of an app.
    pub fn of_app(known: &Known, app: &AppId) -> IncidentTimes {
        IncidentTimes::of(known, |incident| incident.finding.app == *app)
    }

    /// Returns those that show in the numbers of a finding. Another kind of problem can stay open for days, so it counts once it ends.
    pub fn of_series(known: &Known, finding: &Finding) -> IncidentTimes {
        if is_companion(finding.app.as_str()) {
            return IncidentTimes::of_calls(known, &finding.app.owner(), finding.route.as_ref());
        }
        IncidentTimes::of(known, |Incident { finding: other, closure, .. }| {
            other.app == finding.app
                && (other.problem == finding.problem || closure.is_some())
                && other.named_route().zip(finding.named_route()).is_none_or(|(one, other)| one == other)
        })
    }

    /// Returns those that may show in the calls of an app to a target, or without a target, in any of its calls.
    pub fn of_calls(known: &Known, caller: &AppId, target: Option<&Route>) -> IncidentTimes {
        IncidentTimes::of(known, |Incident { finding, .. }| {
            let is_of_callee = target.is_some_and(|target| target.as_str() == finding.app.as_str());
            let Some(origin) = &finding.origin else { return is_of_callee || finding.app == *caller };
            let passes_caller = origin.app != *caller && (finding.app == *caller || origin.via.contains(caller));
            let ends_at_target = origin.target.as_ref().is_some_and(|own| target.is_none_or(|target| target == own))
                && (origin.app == *caller || origin.common_place().is_some());
            is_of_callee || passes_caller || ends_at_target
        })
    }

    /// Returns whether any of these minutes belongs to an incident.
    pub fn overlap(&self, minutes: &Range<u32>) -> bool {
        self.0.iter().any(|times| times.start < minutes.end && minutes.start < times.end)
    }

    /// Returns the periods without incidents in the [`HISTORY_MINUTES`] before `end`, the newest first. Each has from
    /// [`LASTING_MINUTES`] to [`BEFORE_MINUTES`] minutes.
    pub fn gaps_before(&self, end: u32) -> Vec<Range<u32>> {
        let recent = end.saturating_sub(HISTORY_MINUTES)..end;
        let healthy = Vec::from_iter(recent.filter(|minute| !self.overlap(&(*minute..minute + 1))));
        let gaps = healthy.chunk_by(|one, next| one + 1 == *next).filter(|gap| gap.len() >= LASTING_MINUTES as usize);
        gaps.rev().map(|gap| gap[gap.len().saturating_sub(BEFORE_MINUTES as usize)]..gap[gap.len() - 1] + 1).collect()
    }

    /// Returns the period that a problem which began at `start` is compared with to find its cause. The period leaves out only the
    /// incidents that had ended by then, because a problem that continues must not be taken for the cause of the new one.
    pub fn healthy_before(&self, start: u32) -> Range<u32> {
        // The problem may have begun within the minute before its start.
        let end = start - 1;
        let ended = IncidentTimes(self.0.iter().filter(|times| times.end < start).cloned().collect());
        ended.gaps_before(end).into_iter().next().unwrap_or(end.saturating_sub(BEFORE_MINUTES)..end)
    }

    fn of(known: &Known, is_wanted: impl Fn(&Incident) -> bool) -> IncidentTimes {
        let times = |incident: &Incident| {
            let start = incident.finding.start.0.saturating_sub(1);
            let Some(closure) = incident.closure else { return Some(start..u32::MAX) };
            // An operator has accepted the change, or there was none.
            (!matches!(closure.ending, Ending::Dismissed | Ending::Withdrawn)).then_some(start..closure.end.0)
        };
        // A slow burn is the usual state of its app.
        let wanted = known.incidents.iter().filter(|incident| !incident.finding.is_slow_burn() && is_wanted(incident));
        IncidentTimes(wanted.filter_map(times).collect())
    }
}
