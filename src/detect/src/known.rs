//! What the records of the cluster mean for a new finding. Pure.

use crate::history::{DAY_MINUTES, Now, WEEK_DAYS};
use crate::incident::{Closure, Criterion, Ending, Finding, Incident, Subject};
use crate::notice::Notice;
use crate::objective::Objective;
use crate::tuning::LATER_MINUTES;
use crate::watch::Watch;
use hourmark_model::domain::{AppId, EventTime, Minute};

/// The records that a check needs.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// The open incidents, and at least a week of closed ones, in any order.
    pub incidents: Vec<Incident>,
    /// All objectives.
    pub objectives: Vec<Objective>,
    /// Whether the cluster still has nodes that read only version 1 of the records, which has no readings, notices, origins or pages.
    pub is_upgrading: bool,
    /// What the last round has recorded.
    pub watch: Watch,
    /// Whether anyone gets notifications.
    pub has_receivers: bool,
    /// Whether the cluster comes from a backup, and its operator has not yet said that the senders use it.
    pub is_restored: bool,
    /// A number that grows after each erasure.
    pub erasures: u64,
    /// What is wrong with the nodes at the moment. Only the evaluator asks them.
    pub node_notices: Vec<Notice>,
}

impl Known {
    /// Returns the records as they were at a time.
    pub fn at(&self, time: EventTime) -> Known {
        let as_it_was = |incident: &Incident| Incident {
            closure: incident.closure.filter(|closure| closure.closed <= time),
            ..incident.clone()
        };
        let incidents = self.incidents.iter().filter(|incident| incident.opened <= time).map(as_it_was).collect();
        Known {
            incidents,
            objectives: self.objectives.clone(),
            watch: self.watch.clone(),
            node_notices: Vec::new(),
            ..*self
        }
    }

    /// Returns the minute in which an app last recovered; 0 if it never did.
    pub(crate) fn last_recovery(&self, app: &AppId) -> u32 {
        let own = self.incidents.iter().filter(|incident| incident.finding.app == *app);
        let recoveries =
            own.filter_map(|incident| incident.closure).filter(|closure| closure.ending == Ending::Recovered);
        recoveries.map(|closure| closure.end.0).max().unwrap_or(0)
    }

    /// Returns the minute in which the last fast burn of an app's objective ended; 0 if it had none.
    pub(crate) fn last_burn(&self, app: &AppId, objective: u32) -> u32 {
        let subject = Subject::FastBurn(app.clone(), objective);
        let own = self
            .incidents
            .iter()
            .filter(|incident| incident.finding.app == *app && incident.finding.subject() == subject);
        own.filter_map(|incident| Some(incident.closure?.end.0)).max().unwrap_or(0)
    }

    /// Returns a finding unless closed incidents account for it. It begins after the last of them.
    pub(crate) fn admit(&self, mut finding: Finding, now: Now) -> Option<Finding> {
        let mut delays = Vec::new();
        for incident in self.incidents.iter().filter(|incident| incident.finding.app == finding.app) {
            let Some(Closure { end, closed, ending }) = incident.closure else { continue };
            let age = now.ago(0).saturating_sub(Minute::at(closed).0);
            if ending == Ending::Withdrawn {
                delays.extend((age < DAY_MINUTES).then(|| Now(closed).since(incident.finding.start.0)));
            } else if incident.finding.subject() == finding.subject() && age <= WEEK_DAYS * DAY_MINUTES {
                let is_same = (finding.began_earlier || finding.start <= end)
                    && !incident.is_exceeded_by(finding.scope.as_ref(), finding.excess);
                if (ending == Ending::Dismissed && is_same) || end.0 >= now.end() {
                    return None;
                }
                finding.began_earlier &= finding.start > end;
                finding.start = finding.start.max(end);
            }
        }
        // Events that were late twice today are late as a habit. A single time may have been an import.
        delays.sort_by(f64::total_cmp);
        let is_late = delays
            .iter()
            .rev()
            .nth(1)
            .is_some_and(|delay| now.since(finding.start.0) <= delay + f64::from(LATER_MINUTES));
        Some(finding).filter(|finding| !(is_late && matches!(finding.criterion, Criterion::Traffic { .. })))
    }
}
