//! Reminds receivers of open incidents, until someone acknowledges them. No I/O.
//!
//! A key may acknowledge only its own apps. So for people, a page is taken only with its origin, or with all of its apps.

use crate::announcements::{by_page, is_taken, told_among};
use crate::state::{Action, Receiver, State, Tracked};
use hourmark_detect::{Acknowledgement, Incident, IncidentId};
use hourmark_model::domain::{EventTime, Hour};
use hourmark_notify::Event;
use std::ops::Range;

impl State {
    /// Acknowledges those of some incidents that are open and not taken yet, and tells the people whose page is taken by that.
    pub(crate) fn acknowledge(&mut self, ids: &[IncidentId], acknowledgement: &Acknowledgement) {
        let before = self.incidents.rows();
        let mut page = None;
        for id in ids {
            if let Some(mut tracked) = self.find_open(*id)
                && tracked.incident.acknowledged.is_none()
                && !self.is_commit_full()
            {
                page = Some(tracked.incident.page_id());
                tracked.incident.acknowledged = Some(acknowledgement.clone());
                self.incidents.put(&id.to_string(), tracked);
                let at = Hour::parse_border(&acknowledgement.at).unwrap_or_default();
                self.note_action(*id, Action::Acknowledged(acknowledgement.by.clone()), at);
            }
        }
        let Some(page) = page else { return };

        let after = self.incidents.rows();
        let [before, after] = [&before, &after].map(|rows| by_page(rows).remove(&page).unwrap_or_default());
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| receiver.is_paged()) {
            let [before, after] = [&before, &after].map(|members| Vec::from_iter(told_among(members, receiver)));
            if !is_taken(&before) && is_taken(&after) && self.has_room(name) {
                self.enqueue(name, Event::Acknowledged, after[0]);
            }
        }
    }

    /// Adds the reminders that fall between two rounds. They follow from the times of the incidents, so a failover changes nothing.
    pub(crate) fn remind(&mut self, between: &Range<EventTime>) {
        // Reminders would pile up for a receiver that is down. One refused email address does not make it so.
        let is_stuck = |receiver: &Receiver| {
            let is_served =
                receiver.last_delivery.is_some_and(|last| last >= between.start) || !receiver.ahead.is_empty();
            receiver.failure.is_some() && receiver.pending() > 0 && !is_served
        };
        let rows = self.incidents.rows();
        let pages = by_page(&rows);
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| !is_stuck(receiver)) {
            let Some(interval_ms) = receiver.recipient.policy.reminder_ms else { continue };
            for members in pages.values() {
                for reminder in self.due_reminders(receiver, members, interval_ms, between) {
                    if self.has_room(name) && self.can_postpone() {
                        self.enqueue(name, Event::Reminder, &reminder);
                    }
                }
            }
        }
    }

    fn due_reminders(
        &self,
        receiver: &Receiver,
        members: &[&Tracked],
        interval_ms: u64,
        between: &Range<EventTime>,
    ) -> Vec<Incident> {
        let mut waiting = Vec::from_iter(told_among(members, receiver));
        if receiver.is_paged() && is_taken(&waiting) {
            return Vec::new();
        }
        waiting.retain(|incident| incident.acknowledged.is_none() && self.concerns(receiver, incident, between.end));
        let Some(opened) = waiting.iter().map(|incident| incident.opened).min() else { return Vec::new() };
        let [last, number] = [between.start, between.end].map(|time| time.0.saturating_sub(opened.0) / interval_ms);
        if number <= last {
            return Vec::new();
        }
        waiting.truncate(if receiver.is_paged() { 1 } else { usize::MAX });
        waiting.into_iter().map(|incident| Incident { reminder: Some(number), ..incident.clone() }).collect()
    }
}
