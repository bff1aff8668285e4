//! Each receiver's queue of notifications, and the outcomes of its deliveries. No I/O.

use crate::state::{Failure, Receiver, State};
use hourmark_detect::{Incident, IncidentId};
use hourmark_model::domain::EventTime;
use hourmark_notify::{Event, Notification, SendError};

impl State {
    /// Returns a receiver with its name.
    pub(crate) fn receiver_by_id(&self, id: u64) -> Option<(&String, &Receiver)> {
        self.receivers.iter().find(|(_, receiver)| receiver.id == id)
    }

    /// Adds a notification to the queue of a receiver.
    pub(crate) fn enqueue(&mut self, name: &str, event: Event, incident: &Incident) {
        let outbox = &mut self.outbox;
        self.receivers.update(name, |receiver| {
            outbox.put(&receiver.outbox_key(receiver.queue.end), receiver.notification(event, incident));
            receiver.queue.end += 1;
        });
    }

    /// Returns the oldest pending notifications.
    pub(crate) fn batch(&self, receiver: &Receiver, count_max: usize) -> Vec<Notification> {
        let sequences = receiver.queue.clone().take(count_max);
        sequences.map(|sequence| self.outbox[&receiver.outbox_key(sequence)].clone()).collect()
    }

    /// Returns the open incidents that a receiver was told of, ascending by ID.
    pub(crate) fn repeats(&self, id: u64, after: Option<IncidentId>, count_max: usize) -> Vec<Notification> {
        let Some((_, receiver)) = self.receiver_by_id(id) else { return Vec::new() };
        let told =
            self.incidents.values().filter(|tracked| tracked.told.contains(&id) && Some(tracked.incident.id) > after);
        told.take(count_max).map(|tracked| receiver.notification(Event::Opened, &tracked.incident)).collect()
    }

    /// Records the outcome of a message that had the pending notifications before the sequence number `end`, if any.
    ///
    /// A message without them, such as a heartbeat, causes a write only if its outcome differs from the previous one.
    pub(crate) fn record_attempt(&mut self, id: u64, end: u64, outcome: &Result<(), SendError>, now: EventTime) {
        let Some((name, receiver)) = self.receiver_by_id(id) else { return };
        let name = name.clone();
        let mut receiver = receiver.clone();
        let is_final = outcome.as_ref().err().is_none_or(|error| error.is_rejected);
        let finished = if is_final { end.saturating_sub(receiver.queue.start) } else { 0 };
        for _ in 0..finished {
            self.outbox.delete(&receiver.outbox_key(receiver.queue.start));
            receiver.queue.start += 1;
        }
        let previous = receiver.failure.take();
        if let Err(error) = outcome {
            let since = previous.map_or(now, |failure| failure.since);
            receiver.failure = Some(Failure { since, message: error.message.clone() });
            receiver.dropped += finished;
        } else if finished > 0 || previous.is_some() || receiver.last_delivery.is_none() {
            receiver.last_delivery = Some(now);
        }
        self.receivers.put(&name, receiver);
    }
}

impl Receiver {
    fn notification(&self, event: Event, incident: &Incident) -> Notification {
        let mut incident = incident.clone();
        incident.finding.notice = incident.finding.notice.map(|notice| notice.for_prefix(&self.recipient.prefix));
        Notification { event, incident }
    }
}
