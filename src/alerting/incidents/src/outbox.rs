//! Each receiver's queue of notifications, and the outcomes of its deliveries. No I/O.

use crate::state::{Failure, Receiver, State};
use hourmark_admin_api::ReceiverKind;
use hourmark_detect::{Finding, FindingKind, Incident, IncidentId, Notice};
use hourmark_model::domain::EventTime;
use hourmark_notify::{ALERT_LIFETIME_MS, Event, Notification, SendError};
use std::collections::{BTreeMap, BTreeSet};

/// The pending notifications of a receiver at which its openings wait, and its escalations are dropped.
pub const PENDING_MAX: u64 = 1000;
/// From this many notifications of all receivers on, that limit is [`PENDING_MIN`]. They take about a third of the room for records.
pub const OUTBOX_MAX: usize = 20_000;
pub const PENDING_MIN: u64 = 20;

/// As many as the largest message has, so that their removal fits into one commit.
const DISCARDED_MAX: usize = 500;

/// What to do next with the queue of a pager.
#[derive(Debug, PartialEq)]
pub enum PagerStep {
    /// Send the notification with this sequence number.
    Send(u64),
    /// Remove the notifications before this sequence number, because they are obsolete or were sent out of turn.
    DiscardBefore(u64),
}

impl State {
    /// Returns a receiver with its name.
    pub(crate) fn receiver_by_id(&self, id: u64) -> Option<(&String, &Receiver)> {
        self.receivers.iter().find(|(_, receiver)| receiver.id == id)
    }

    /// Returns whether a receiver can get further notifications. Closings are always added, at most one for each open incident.
    pub(crate) fn has_room(&self, name: &str) -> bool {
        let pending_max = if self.outbox.len() < OUTBOX_MAX { PENDING_MAX } else { PENDING_MIN };
        self.receivers.get(name).is_some_and(|receiver| receiver.pending() < pending_max)
    }

    /// Counts a notification for which a receiver had no room.
    pub(crate) fn count_dropped(&mut self, name: &str) {
        if !self.is_commit_full() {
            self.receivers.update(name, |receiver| receiver.dropped += 1);
        }
    }

    /// Adds a notification to the queue of a receiver, in this commit or in the next ones.
    pub(crate) fn enqueue(&mut self, name: &str, event: Event, incident: &Incident) {
        let Some(receiver) = self.receivers.get(name) else { return };
        // PagerDuty can only take an update as a trigger, which opens a new alert if somebody has resolved the old one.
        if event == Event::Updated && receiver.recipient.kind == ReceiverKind::PagerDuty {
            return;
        }
        if self.is_commit_full() {
            self.postpone(receiver.id, Notification::new(event, incident.clone()));
        } else {
            self.push(name, event, incident);
        }
    }

    /// Adds a notification to the queue of a receiver, however full the commit is.
    pub(crate) fn push(&mut self, name: &str, event: Event, incident: &Incident) {
        let Some(receiver) = self.receivers.get(name) else { return };
        let notification = self.notification(receiver, event, incident);
        self.outbox.put(&receiver.outbox_key(receiver.queue.end), notification);
        self.receivers.update(name, |receiver| receiver.queue.end += 1);
    }

    /// Returns the oldest pending notifications.
    pub(crate) fn batch(&self, receiver: &Receiver, count_max: usize) -> Vec<Notification> {
        let sequences = receiver.queue.clone().take(count_max);
        sequences.map(|sequence| self.outbox[&receiver.outbox_key(sequence)].clone()).collect()
    }

    /// Returns the incidents that Alertmanager was told of and that could still be firing there, ascending by ID.
    pub(crate) fn repeats(
        &self,
        receiver: &Receiver,
        after: Option<IncidentId>,
        count_max: usize,
        now: EventTime,
    ) -> Vec<Notification> {
        let repeat = |incident: &Incident| match incident.closure {
            None => Some(self.notification(receiver, Event::Opened, incident)),
            // Alertmanager forgets a resolution if it restarts before it has passed it on.
            Some(closure) => (now.0 < closure.closed.0 + ALERT_LIFETIME_MS)
                .then(|| self.notification(receiver, Event::Closed, incident)),
        };
        self.announced_to(receiver)
            .filter(|incident| Some(incident.id) > after)
            .filter_map(repeat)
            .take(count_max)
            .collect()
    }

    /// Returns a closing for each page that a receiver may have as open.
    pub(crate) fn farewells(&self, receiver: &Receiver) -> Vec<Notification> {
        let mut closings = self.batch(receiver, usize::MAX);
        closings.retain(|notification| notification.event == Event::Closed);
        closings.extend(
            self.open_pages(receiver)
                .into_values()
                .map(|incident| self.notification(receiver, Event::Closed, incident)),
        );
        closings
    }

    /// Chooses the next step for a pager, which takes one notification at a time. The worst open page comes first, and a closed
    /// incident wakes nobody. `sent` has the sequence numbers that were sent out of turn.
    pub(crate) fn next_for_pager(&self, receiver: &Receiver, sent: &BTreeSet<u64>) -> Option<PagerStep> {
        if receiver.pending() == 0 {
            return None;
        }
        let notification = |sequence: u64| &self.outbox[&receiver.outbox_key(sequence)];
        let is_page = |sequence: &u64| notification(*sequence).event != Event::Closed;
        let mut open = Vec::from_iter(self.announced_to(receiver));
        // The worst incident of each page is inserted last.
        open.sort_by(|one, other| other.finding.by_urgency(&one.finding));
        let open: BTreeMap<IncidentId, &Finding> =
            open.into_iter().map(|told| (told.page_id(), &told.finding)).collect();
        let is_open = |sequence: u64| open.contains_key(&notification(sequence).incident.page_id());
        let is_urgent = |sequence: &u64| is_page(sequence) && is_open(*sequence) && !sent.contains(sequence);
        let queue = || receiver.queue.clone();
        if let Some(last) =
            queue().take(DISCARDED_MAX).take_while(|sequence| is_page(sequence) && !is_urgent(sequence)).last()
        {
            return Some(PagerStep::DiscardBefore(last + 1));
        }

        // Only the front of the queue makes room. So it gets every second turn in a long queue, or a worse page could not even enter.
        let handled = receiver.queue.start + sent.len() as u64;
        if receiver.pending() > PENDING_MAX / 2 && handled % 2 == 1 {
            return Some(PagerStep::Send(receiver.queue.start));
        }

        // A page can open again, as when a mute ends. Its earlier closing must not come after that.
        let mut closing = BTreeSet::new();
        let mut urgent = Vec::new();
        for sequence in queue() {
            let page = notification(sequence).incident.page_id();
            if !is_page(&sequence) {
                closing.insert(page);
            } else if is_urgent(&sequence) && !closing.contains(&page) {
                urgent.push((sequence, open[&page]));
            }
        }
        // Of equal ones, this takes the first, so the notifications of one page keep their order.
        let worst = urgent.into_iter().min_by(|one, other| one.1.by_urgency(other.1));
        Some(PagerStep::Send(worst.map_or(receiver.queue.start, |(sequence, _)| sequence)))
    }

    /// Removes the pending notifications before the sequence number `end`, and returns how many there were.
    pub(crate) fn dequeue(&mut self, id: u64, end: u64) -> u64 {
        let Some((name, receiver)) = self.receiver_by_id(id) else { return 0 };
        let name = name.clone();
        let keys: Vec<String> = (receiver.queue.start..end).map(|sequence| receiver.outbox_key(sequence)).collect();
        keys.iter().for_each(|key| self.outbox.delete(key));
        self.receivers.update(&name, |receiver| receiver.queue.start += keys.len() as u64);
        keys.len() as u64
    }

    fn notification(&self, receiver: &Receiver, event: Event, incident: &Incident) -> Notification {
        let mut incident = incident.clone();
        if let FindingKind::Notice(Notice::NoTelemetry { names, .. }) = &mut incident.finding.kind {
            let silent = self.open_parts(incident.id).filter(|part| part.finding.is_dead());
            *names = silent.map(|part| part.finding.app.clone()).collect();
            names.sort();
        }
        if let FindingKind::Notice(notice) = &mut incident.finding.kind {
            *notice = notice.for_apps(|app| receiver.recipient.covers(app));
        }
        Notification::new(event, incident)
    }

    pub(crate) fn announced_to(&self, receiver: &Receiver) -> impl Iterator<Item = &Incident> {
        self.incidents.values().filter(|tracked| tracked.told.contains(&receiver.id)).map(|tracked| &tracked.incident)
    }

    /// Records the outcome of a message that had the pending notifications before the sequence number `end`, if any.
    ///
    /// A message without them, such as a heartbeat, causes a write only if its outcome differs from the previous one.
    pub(crate) fn record_attempt(&mut self, id: u64, end: u64, outcome: &Result<(), SendError>, now: EventTime) {
        let is_final = outcome.as_ref().err().is_none_or(|error| error.is_rejected);
        let finished = if is_final { self.dequeue(id, end) } else { 0 };
        let Some((name, receiver)) = self.receiver_by_id(id) else { return };
        let name = name.clone();
        let mut receiver = receiver.clone();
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
