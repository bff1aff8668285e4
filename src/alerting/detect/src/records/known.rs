//! What the records of the cluster mean for a new finding. Pure.

use crate::confirming::veto::{Veto, Vetoes};
use crate::input::history::{DAY_MINUTES, Now, WEEK_DAYS};
use crate::records::incident::{Closure, Criterion, Ending, Finding, Group, Incident, Problem, Subject};
use crate::records::notice::Notice;
use crate::records::objective::Objective;
use crate::round::own_outages::Watch;
use crate::severity::harm::Reason;
use crate::tuning::{LATER_MINUTES, RELAPSE_MINUTES};
use hourmark_model::domain::{AppId, Environments, EventTime, Hour, Minute, Route};

/// The records that a check needs.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// The open incidents, and at least a week of closed ones, in any order.
    pub incidents: Vec<Incident>,
    /// All objectives.
    pub objectives: Vec<Objective>,
    /// What the last round has recorded.
    pub watch: Watch,
    /// From when all incidents are on record. `None` before the first round.
    pub recorded_from: Option<EventTime>,
    /// Whether anyone gets notifications.
    pub has_receivers: bool,
    /// Whether the cluster comes from a backup, and its operator has not yet said that the senders use it.
    pub is_restored: bool,
    /// A number that grows after each erasure.
    pub erasures: u64,
    /// The current problems of the nodes. Only the evaluator queries the nodes for them.
    pub node_notices: Vec<Notice>,
    /// Whether the severity of new incidents follows their harm. Only the evaluator sets it.
    pub judges_harm: bool,
    /// Which environments are staging. Only a check needs it.
    pub environments: Environments,
    /// The vetoes that apply. In a cluster, all of them do.
    pub vetoes: Vetoes,
}

impl Known {
    /// Returns the records as they were at a time.
    pub fn at(&self, time: EventTime) -> Known {
        let opened = self.incidents.iter().filter(|incident| incident.opened <= time);
        let incidents = opened.map(|incident| as_it_was(incident.clone(), time)).collect();
        Known {
            incidents,
            objectives: self.objectives.clone(),
            watch: self.watch.clone(),
            node_notices: Vec::new(),
            environments: self.environments.clone(),
            vetoes: self.vetoes.clone(),
            ..*self
        }
    }

    /// Returns the findings about a problem that may still continue: those of open incidents, and those that an operator has dismissed.
    pub(crate) fn standing(&self, app: &AppId, problem: Problem) -> impl Iterator<Item = &Finding> {
        let standing = self
            .incidents
            .iter()
            .filter(|incident| incident.closure.is_none_or(|closure| closure.ending == Ending::Dismissed));
        standing
            .map(|incident| &incident.finding)
            .filter(move |finding| finding.problem == problem && finding.app == *app)
    }

    /// Returns whether a finding names a route, and the same problem may continue elsewhere in its app.
    pub(crate) fn has_sibling(&self, finding: &Finding) -> bool {
        let route = finding.named_route();
        route.is_some() && self.standing(&finding.app, finding.problem).any(|other| other.named_route() != route)
    }

    /// Returns whether an open incident is critical because a whole app lacks its traffic.
    pub(crate) fn has_lost_app(&self, app: &AppId) -> bool {
        let mut open =
            self.incidents.iter().filter(|incident| incident.closure.is_none()).map(|incident| &incident.finding);
        open.any(|one| {
            one.app == *app
                && one.scope.is_none()
                && one.is_critical()
                && matches!(one.criterion, Criterion::Traffic { .. })
        })
    }

    /// Returns whether an objective covers the app in production, in this minute.
    pub(crate) fn has_objective(&self, app: &AppId, minute: u32) -> bool {
        let is_of_production = |objective: &&Objective| {
            !objective.target.environment.as_ref().is_some_and(|name| self.environments.is_staging(name.as_str()))
        };
        self.objectives.iter().filter(is_of_production).any(|objective| {
            objective.applies_to(app.as_str(), std::slice::from_ref(objective)) && objective.is_in_service(minute)
        })
    }

    /// Returns whether a route of an app has an objective of its own in this minute.
    pub(crate) fn has_route_objective(&self, app: &AppId, route: &Route, minute: u32) -> bool {
        let is_its_name = |written: &Route| written == route || written.without_ids().as_ref() == Some(route);
        let mut of_route = self.objectives.iter().filter(|one| one.target.route.as_ref().is_some_and(is_its_name));
        of_route.any(|objective| {
            objective.applies_to(app.as_str(), std::slice::from_ref(objective)) && objective.is_in_service(minute)
        })
    }

    /// Returns whether the same problem recovered shortly before a finding began. A finding about a label is never a relapse, because the
    /// label can disappear, and its incident could then not be followed.
    pub(crate) fn is_relapse(&self, finding: &Finding) -> bool {
        let is_recent =
            |closure: Closure| closure.ending == Ending::Recovered && finding.start.0 < closure.end.0 + RELAPSE_MINUTES;
        let is_same = |earlier: &Finding| earlier.covers(finding) && earlier.measured() == finding.measured();
        finding.problem != Problem::Burning
            && !matches!(finding.scope, Some(Group::Label(_)))
            && self
                .incidents
                .iter()
                .any(|incident| incident.closure.is_some_and(is_recent) && is_same(&incident.finding))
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

    /// Returns whether an operator has closed an incident, and that decision still applies to a finding.
    pub(crate) fn is_accepted(&self, incident: &Incident, finding: &Finding, now: Now) -> bool {
        let is_valid = |closure: Closure| {
            closure.ending == Ending::Dismissed && Minute::at(closure.closed).0 >= now.ago(WEEK_DAYS * DAY_MINUTES)
        };
        // Whoever has accepted a problem of staging has not accepted it for production.
        let [was_staging, is_staging] = [&incident.finding, finding].map(|one| one.reason() == Some(Reason::Staging));
        incident.closure.is_some_and(is_valid) && (is_staging || !was_staging || !self.judges_harm)
    }

    /// Returns the finding, unless closed incidents account for it. The start of the finding is moved to the end of the last closed
    /// incident that covers it, if that end is later.
    pub(crate) fn admit(&self, found: Finding, now: Now) -> Option<Finding> {
        // Each incident is compared with the start that was found, so that the order of the records does not matter.
        let mut finding = found.clone();
        let mut delays = Vec::new();
        for incident in self.incidents.iter().filter(|incident| incident.finding.app == finding.app) {
            let Some(Closure { end, closed, ending }) = incident.closure else { continue };
            let age = now.ago(0).saturating_sub(Minute::at(closed).0);
            if ending == Ending::Withdrawn {
                delays.extend((age < DAY_MINUTES).then(|| Now(closed).since(incident.finding.start.0)));
            } else if incident.finding.covers(&found) && age <= WEEK_DAYS * DAY_MINUTES {
                let is_same = self.is_accepted(incident, &found, now)
                    && (found.began_earlier || found.start <= end)
                    && !incident.is_exceeded_by(found.scope.as_ref(), found.excess);
                if is_same || end.0 >= now.end() {
                    return None;
                }
                finding.began_earlier &= finding.start > end;
                finding.start = finding.start.max(end);
            }
        }
        // If events were late twice within a day, the sender is habitually late. A single delay may have been an import.
        delays.sort_by(f64::total_cmp);
        let is_late = delays
            .iter()
            .rev()
            .nth(1)
            .is_some_and(|delay| now.since(finding.start.0) <= delay + f64::from(LATER_MINUTES));
        Some(finding).filter(|finding| {
            !self.vetoes.apply(Veto::LateSender, is_late && matches!(finding.criterion, Criterion::Traffic { .. }))
        })
    }
}

/// Removes what has happened to an incident after a time.
fn as_it_was(mut incident: Incident, time: EventTime) -> Incident {
    incident.acknowledged.take_if(|taken| Hour::parse_border(&taken.at) > Some(time));
    let closure = incident.closure.take_if(|closure| closure.closed > time);
    let recovery = incident.finding.recovering_since.take_if(|since| since.start() >= time);
    // The record has only the last measurement of the calls and of the load, which is from the end of the problem.
    if closure.is_some() || recovery.is_some() {
        incident.finding.load = None;
        incident.finding.origin.iter_mut().for_each(|origin| origin.sign = None);
    }
    incident
}
