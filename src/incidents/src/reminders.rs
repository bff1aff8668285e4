//! Reminds receivers of open incidents, until someone acknowledges them. No I/O.

use crate::announcements::PENDING_MAX;
use crate::state::{Receiver, State};
use hourmark_detect::{Acknowledgement, Incident, IncidentId};
use hourmark_model::domain::EventTime;
use hourmark_notify::Event;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

impl State {
    /// Acknowledges those of some incidents that are open and not taken yet, and tells the people who were paged for them.
    pub(crate) fn acknowledge(&mut self, ids: &[IncidentId], acknowledgement: &Acknowledgement) {
        let mut taken = Vec::new();
        for id in ids {
            if let Some(mut tracked) = self.find_open(*id)
                && tracked.incident.acknowledged.is_none()
                && !self.is_commit_full()
            {
                tracked.incident.acknowledged = Some(acknowledgement.clone());
                self.incidents.put(&id.to_string(), tracked.clone());
                taken.push(tracked);
            }
        }
        taken.sort_by(|one, other| one.incident.finding.by_precedence(&other.incident.finding));
        for (name, receiver) in self.receivers.rows().iter() {
            let foremost = taken.iter().find(|tracked| tracked.told.contains(&receiver.id));
            if let Some(tracked) = foremost.filter(|_| receiver.is_paged() && receiver.pending() < PENDING_MAX) {
                self.enqueue(name, Event::Acknowledged, &tracked.incident);
            }
        }
    }

    /// Adds the reminders that fall between two rounds. They follow from the times of the incidents, so a failover changes nothing.
    pub(crate) fn remind(&mut self, between: &Range<EventTime>) {
        // Reminders would pile up for a receiver that is down.
        let is_stuck = |receiver: &Receiver| receiver.failure.is_some() && receiver.pending() > 0;
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| !is_stuck(receiver)) {
            for reminder in self.due_reminders(receiver, between) {
                if self.receivers[name].pending() < PENDING_MAX && !self.is_commit_full() {
                    self.enqueue(name, Event::Reminder, &reminder);
                }
            }
        }
    }

    fn due_reminders(&self, receiver: &Receiver, between: &Range<EventTime>) -> Vec<Incident> {
        let Some(interval_ms) = receiver.recipient.policy.reminder_ms else { return Vec::new() };
        let mut pages: BTreeMap<IncidentId, Vec<&Incident>> = BTreeMap::new();
        let own = self.incidents().filter(|incident| {
            incident.finding.notice().is_some() || incident.finding.app.as_str().starts_with(&receiver.recipient.prefix)
        });
        // Whoever has taken a warning has not taken a critical incident that joins its page later.
        let taken: BTreeSet<(IncidentId, bool)> = own
            .filter(|incident| incident.acknowledged.is_some())
            .map(|incident| (incident.page_id(), incident.finding.is_critical()))
            .collect();
        for incident in self.told(receiver).filter(|incident| incident.closure.is_none()) {
            let is_taken = [true, incident.finding.is_critical()]
                .iter()
                .any(|is_critical| taken.contains(&(incident.page_id(), *is_critical)));
            if !is_taken && self.concerns(receiver, incident, between.end) {
                pages.entry(incident.page_id()).or_default().push(incident);
            }
        }
        let mut due = Vec::new();
        for mut members in pages.into_values() {
            let opened = members.iter().map(|incident| incident.opened).min().expect("a page has an incident");
            let [last, number] = [between.start, between.end].map(|time| time.0.saturating_sub(opened.0) / interval_ms);
            if number > last {
                members.sort_by(|one, other| one.finding.by_precedence(&other.finding));
                members.truncate(if receiver.is_paged() { 1 } else { usize::MAX });
                due.extend(members.into_iter().map(|incident| Incident { reminder: Some(number), ..incident.clone() }));
            }
        }
        due
    }
}
