//! Opens, changes, closes and expires incidents, and decides who is notified. No I/O.
//!
//! - Each subject has at most one open incident, and a closed incident never changes.
//! - A receiver gets the closing of an incident exactly if it got the opening.

use crate::state::{Receiver, State, Tracked};
use hourmark_api::ReceiverKind;
use hourmark_detect::{Change, Closure, Ending, Incident, IncidentId, Notice};
use hourmark_model::domain::{AppId, EventTime, MS_PER_HOUR, Minute};
use hourmark_notify::Event;
use std::collections::BTreeSet;

/// The pending notifications of a receiver at which openings wait and escalations are dropped. Closings are still added, at most
/// one for each open incident.
pub const PENDING_MAX: u64 = 1000;
/// Every node has all closed incidents in memory.
pub const CLOSED_MAX: usize = 5000;
pub const CLOSED_RETENTION_MS: u64 = 90 * 24 * MS_PER_HOUR;

impl State {
    /// Applies the changes of a round, except for those that a newer state contradicts.
    pub(crate) fn apply(&mut self, changes: &[Change], now: EventTime) {
        for change in changes {
            if self.is_commit_full() {
                return;
            }
            match change {
                Change::Opened(incident) => self.open(incident, now),
                Change::Escalated(incident) => self.escalate(incident, now),
                Change::Updated(incident) => self.revise(incident),
                Change::Closed(incident) => self.close(incident, now),
            }
        }
        self.announce_open(now);
        self.expire_mutes(now);
        self.expire_closed(now);
    }

    /// Closes an incident for an operator, if it is open.
    pub(crate) fn dismiss(&mut self, id: IncidentId, now: EventTime) {
        let Some(whole) = self.find_open(id) else { return };
        let mut parts: Vec<Incident> = self.open_parts(id).cloned().collect();
        // While most apps are silent, the operator accepts that, and must not get a page for each. After a repair, the rest must page.
        let all = self.incidents().filter(|incident| incident.part_of == Some(id));
        let (silent, returned): (Vec<_>, Vec<_>) = all.partition(|part| {
            part.finding.is_dead() && part.closure.is_none_or(|closure| closure.ending != Ending::Withdrawn)
        });
        if silent.len() <= returned.len() {
            parts.clear();
        }
        for incident in parts.into_iter().chain([whole.incident]) {
            if !self.is_commit_full() {
                let closure = Closure {
                    end: Minute::at(now).max(incident.finding.start),
                    closed: now,
                    ending: Ending::Dismissed,
                };
                self.close(&Incident { closure: Some(closure), ..incident }, now);
            }
        }
    }

    /// Announces the open incidents that a receiver has missed because it was new, muted or too far behind.
    pub(crate) fn announce_open(&mut self, now: EventTime) {
        for tracked in self.incidents.rows().values() {
            if tracked.incident.closure.is_none() && !self.is_commit_full() {
                self.announce(tracked, now);
            }
        }
    }

    /// Triggers open incidents again at all pagers that have them. A removed receiver may have resolved them in the same service.
    pub(crate) fn page_again(&mut self, ids: &[IncidentId]) {
        let receivers = self.receivers.rows();
        for (name, pager) in receivers.iter().filter(|(_, receiver)| receiver.recipient.kind == ReceiverKind::PagerDuty)
        {
            let pending: BTreeSet<IncidentId> =
                self.batch(pager, usize::MAX).iter().map(|pending| pending.incident.id).collect();
            for id in ids.iter().filter(|id| !pending.contains(id)) {
                if let Some(tracked) =
                    self.find_open(*id).filter(|tracked| tracked.told.contains(&pager.id) && !self.is_commit_full())
                {
                    self.enqueue(name, Event::Opened, &tracked.incident);
                }
            }
        }
    }

    /// Stores a closed incident in place of the open one.
    pub(crate) fn close(&mut self, incident: &Incident, now: EventTime) {
        let Some(stored) = self.find_open(incident.id) else { return };
        for (name, receiver) in self.receivers.rows().iter() {
            if stored.told.contains(&receiver.id) {
                self.enqueue(name, Event::Closed, incident);
            } else if receiver.pending() >= PENDING_MAX && self.concerns(receiver, incident, now) {
                self.receivers.update(name, |receiver| receiver.dropped += 1);
            }
        }
        let mut told = stored.told;
        let is_alertmanager =
            |(_, receiver): (&String, &Receiver)| receiver.recipient.kind == ReceiverKind::Alertmanager;
        // An older leader would repeat a closed incident forever.
        told.retain(|id| !self.is_upgrading() && self.receiver_by_id(*id).is_some_and(is_alertmanager));
        self.incidents.put(&incident.id.to_string(), Tracked { incident: incident.clone(), told });
    }

    fn open(&mut self, incident: &Incident, now: EventTime) {
        let key = incident.id.to_string();
        // The evaluator cannot have known of a closing after the start of its round.
        let contradicts = |other: &Incident| {
            other.closure.is_none_or(|closure| closure.closed > incident.opened)
                && other.finding.app == incident.finding.app
                && other.finding.subject() == incident.finding.subject()
        };
        if self.incidents.contains_key(&key) || self.incidents().any(contradicts) {
            return;
        }
        let tracked = Tracked { incident: incident.clone(), told: BTreeSet::new() };
        self.incidents.put(&key, tracked.clone());
        self.announce(&tracked, now);
    }

    fn announce(&mut self, tracked: &Tracked, now: EventTime) {
        let Tracked { incident, told } = tracked;
        for (name, receiver) in self.receivers.rows().iter() {
            if told.contains(&receiver.id)
                || receiver.pending() >= PENDING_MAX
                || !self.concerns(receiver, incident, now)
            {
                continue;
            }
            self.enqueue(name, Event::Opened, incident);
            let receivers = &self.receivers;
            self.incidents.update(&incident.id.to_string(), |stored| {
                stored.told.retain(|id| receivers.values().any(|other| other.id == *id));
                stored.told.insert(receiver.id);
            });
        }
    }

    /// Returns whether a receiver should learn of an incident now. A notice concerns the receivers of the apps that it affects.
    fn concerns(&self, receiver: &Receiver, incident: &Incident, now: EventTime) -> bool {
        let has_app =
            |app: &AppId| app.as_str().starts_with(&receiver.recipient.prefix) && !self.is_muted(app.as_str(), now);
        receiver.is_notified()
            && match &incident.finding.notice {
                None => incident.part_of.is_none() && has_app(&incident.finding.app),
                Some(Notice::NoTelemetry { .. }) => self.open_parts(incident.id).any(|part| has_app(&part.finding.app)),
                Some(Notice::Apps { names, count }) if names.len() == *count => names.iter().any(has_app),
                // It is not known which apps are affected.
                Some(_) => !self.is_muted(incident.finding.app.as_str(), now),
            }
    }

    pub(crate) fn open_parts(&self, id: IncidentId) -> impl Iterator<Item = &Incident> {
        self.incidents().filter(move |incident| incident.part_of == Some(id) && incident.closure.is_none())
    }

    fn escalate(&mut self, incident: &Incident, now: EventTime) {
        let Some(stored) = self.find_open(incident.id) else { return };
        let is_repeat = stored.incident.announced_excess == incident.announced_excess
            && stored.incident.finding.scope == incident.finding.scope;
        let is_announced = !is_repeat && !stored.told.is_empty() && !self.is_muted(incident.finding.app.as_str(), now);
        let incident =
            &Incident { escalations: stored.incident.escalations + u32::from(is_announced), ..incident.clone() };
        self.incidents.update(&incident.id.to_string(), |tracked| tracked.incident = incident.clone());
        if !is_announced {
            return;
        }
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| stored.told.contains(&receiver.id))
        {
            match receiver.pending() < PENDING_MAX {
                true => self.enqueue(name, Event::Escalated, incident),
                false => self.receivers.update(name, |receiver| receiver.dropped += 1),
            }
        }
    }

    fn revise(&mut self, incident: &Incident) {
        self.incidents.update(&incident.id.to_string(), |stored| {
            if stored.incident.closure.is_none() && stored.incident.announced_excess <= incident.announced_excess {
                stored.incident = incident.clone();
            }
        });
    }

    fn expire_closed(&mut self, now: EventTime) {
        let mut closed: Vec<_> =
            self.incidents().filter_map(|incident| Some((incident.closure?.closed, incident.id))).collect();
        closed.sort_unstable();
        let expired = closed.partition_point(|(at, _)| at.0 + CLOSED_RETENTION_MS <= now.0);
        for (_, id) in &closed[..expired.max(closed.len().saturating_sub(CLOSED_MAX))] {
            if !self.is_commit_full() {
                self.incidents.delete(&id.to_string());
            }
        }
    }

    fn find_open(&self, id: IncidentId) -> Option<Tracked> {
        self.incidents.get(&id.to_string()).filter(|tracked| tracked.incident.closure.is_none()).cloned()
    }
}
