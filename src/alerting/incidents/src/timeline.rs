//! Notes when receivers have accepted messages about an incident, for its timeline. No I/O.

use crate::state::State;
use hourmark_detect::{IncidentId, Notified};
use hourmark_model::domain::{EventTime, MS_PER_MINUTE};
use hourmark_notify::{Event, Notification};

/// A longer timeline keeps its beginning, and its latest message.
const NOTIFIED_MAX: usize = 20;

/// What a message that was delivered has said.
pub type Sent = Vec<(IncidentId, Event)>;

pub fn sent(batch: &[Notification]) -> Sent {
    batch.iter().map(|notification| (notification.incident.id, notification.event)).collect()
}

impl State {
    /// Returns the messages about an incident, the oldest first.
    pub fn notified(&self, id: IncidentId) -> Vec<Notified> {
        let all = self.incidents.get(&id.to_string()).into_iter().flat_map(|tracked| &tracked.notified);
        all.map(|(at, event)| Notified { at: crate::views::in_seconds(*at), event: event.as_str().to_owned() })
            .collect()
    }

    /// Notes a delivery, unless it is only another receiver's copy, or a repetition for Alertmanager.
    pub(crate) fn note_sent(&mut self, sent: &Sent, now: EventTime) {
        for (id, event) in sent {
            let is_copy = |(at, earlier): &(EventTime, Event)| {
                earlier == event
                    && (matches!(event, Event::Opened | Event::Closed) || at.0.abs_diff(now.0) < MS_PER_MINUTE)
            };
            let key = id.to_string();
            if self.incidents.get(&key).is_some_and(|tracked| !tracked.notified.iter().any(is_copy))
                && !self.is_commit_full()
            {
                self.incidents.update(&key, |tracked| {
                    tracked.notified.truncate(NOTIFIED_MAX - 1);
                    tracked.notified.push((now, *event));
                });
            }
        }
    }
}
