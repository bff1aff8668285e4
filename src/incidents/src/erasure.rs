//! Removes the incidents that name an erased app, route or label value. No I/O.
//!
//! Their notifications are still sent, without the erased names. Otherwise a receiver would keep such an incident open forever.

use crate::state::{State, Tracked};
use hourmark_detect::{Closure, Ending, Finding, Group, Incident};
use hourmark_model::domain::{AppId, ErasedSeries, EventTime, Hour, LabelName, LabelValue, Minute, Route, Selection};
use std::collections::BTreeSet;

/// The name of the counter of erasures.
const ERASURES: &str = "erasures";

impl State {
    /// Returns a number that grows with each erasure. A round that began before one may have read the erased names.
    pub fn erasures(&self) -> u64 {
        self.counters.get(ERASURES).copied().unwrap_or(0)
    }

    /// Returns how many incidents an erasure would remove, including those that only a pending notification still has.
    pub fn count_erased(&self, selection: &Selection, series: Option<&ErasedSeries>, now: EventTime) -> u64 {
        let recorded = self.incidents.values().map(|tracked| &tracked.incident);
        let pending = self.outbox.values().map(|notification| &notification.incident);
        let named = pending.filter(|incident| **incident != without_names(incident, series));
        let erased = recorded.chain(named).filter(|incident| is_selected(incident, selection, series, now));
        erased.map(|incident| incident.id).collect::<BTreeSet<_>>().len() as u64
    }

    /// Always writes, so that it cannot succeed on an outdated state that lacks an incident.
    pub(crate) fn erase(&mut self, selection: &Selection, series: Option<&ErasedSeries>, now: EventTime) {
        let erasures = self.erasures() + 1;
        self.counters.put(ERASURES, erasures);
        let is_erased = |incident: &Incident| is_selected(incident, selection, series, now);
        let closure = Some(Closure { end: Minute::at(now), closed: now, ending: Ending::Expired });
        for (key, Tracked { incident, .. }) in self.incidents.rows().iter() {
            if is_erased(incident) && !self.is_commit_full() {
                self.close(&Incident { closure, ..without_names(incident, series) }, now);
                self.incidents.delete(key);
            }
        }
        for (key, notification) in self.outbox.rows().iter() {
            if is_erased(&notification.incident) && !self.is_commit_full() {
                self.outbox.update(key, |stored| stored.incident = without_names(&stored.incident, series));
            }
        }
    }
}

fn is_selected(incident: &Incident, selection: &Selection, series: Option<&ErasedSeries>, now: EventTime) -> bool {
    let finding = &incident.finding;
    let end = incident.closure.map_or(Hour(now.hour().0 + 1), |closure| closure.end.next_hour());
    let hours = finding.start.hour()..end.max(Hour(finding.start.hour().0 + 1));
    selection.overlaps(finding.app.as_str(), &hours) && series.is_none_or(|series| names(incident, series))
}

fn names(incident: &Incident, series: &ErasedSeries) -> bool {
    let finding = &incident.finding;
    let has_route = |route: &Route| series.has_route(route.as_str().as_bytes());
    let has_label = |name: &str, value: &LabelValue| series.has_label(name.as_bytes(), value.as_str().as_bytes());
    let has_group = |group: &Group| match group {
        Group::Route(route) => has_route(route),
        Group::Label(label) => has_label(label.name.as_str(), &label.value),
    };
    finding.scope.iter().chain(&finding.cause).any(has_group)
        || finding.route.as_ref().is_some_and(has_route)
        || finding.deploy.iter().chain(&incident.remedy).any(|deploy| has_label(LabelName::VERSION, &deploy.version))
}

/// Removes all routes and labels, and also the app unless only some of its series are erased.
fn without_names(incident: &Incident, series: Option<&ErasedSeries>) -> Incident {
    let Finding { problem, start, criterion, current, usual, .. } = incident.finding;
    let app = match series {
        Some(_) => incident.finding.app.clone(),
        None => AppId::new("(erased)").expect("the name is valid"),
    };
    Incident {
        finding: Finding { current, usual, ..Finding::new(app, problem, start, criterion) },
        remedy: None,
        ..*incident
    }
}
