//! Decides who is notified of what. No I/O.
//!
//! Programs get notifications about incidents, and [people](Receiver::is_paged) about pages. A receiver's page consists of the incidents
//! that it was told of, so another team's app or a muted one can hide nothing from it.
//!
//! A receiver gets the closing of an incident or a page exactly if it got the opening.

use crate::state::{Receiver, State, Tracked};
use hourmark_api::{ReceiverKind, Severity};
use hourmark_detect::{Incident, IncidentId, Notice, Sign};
use hourmark_model::domain::{AppId, EventTime};
use hourmark_notify::{Event, Notification, Page};
use std::collections::{BTreeMap, BTreeSet};

/// The pending notifications of a receiver at which openings wait and escalations are dropped. Closings are still added, at most
/// one for each open incident.
pub const PENDING_MAX: u64 = 1000;

impl State {
    /// Announces the open incidents that are new, or that a receiver has missed because it was new, muted or too far behind.
    pub(crate) fn announce_open(&mut self, now: EventTime) {
        let rows = self.incidents.rows();
        let mut pages: BTreeMap<IncidentId, Vec<&Tracked>> = BTreeMap::new();
        for tracked in rows.values().filter(|tracked| tracked.incident.closure.is_none()) {
            pages.entry(tracked.incident.page_id()).or_default().push(tracked);
        }
        for mut members in pages.into_values() {
            members.sort_by(|one, other| one.incident.finding.by_precedence(&other.incident.finding));
            self.announce(&members, now);
        }
    }

    /// `members` are the open incidents of one page, the foremost first.
    pub(crate) fn announce(&mut self, members: &[&Tracked], now: EventTime) {
        for (name, receiver) in self.receivers.rows().iter() {
            let mut known = Vec::new();
            let mut new = Vec::new();
            for Tracked { incident, told } in members.iter().copied() {
                if told.contains(&receiver.id) {
                    known.push(incident);
                } else if self.receivers[name].pending() < PENDING_MAX
                    && !self.is_commit_full()
                    && self.concerns(receiver, incident, now)
                {
                    self.mark_told(incident.id, receiver);
                    if receiver.is_paged() { new.push(incident) } else { self.enqueue(name, Event::Opened, incident) }
                }
            }
            if let Some((event, foremost)) = news(&known, &new) {
                self.enqueue(name, event, foremost);
            }
        }
    }

    /// A page closes with its last incident. `told` has the receivers that know of this one.
    pub(crate) fn announce_closing(&mut self, incident: &Incident, told: &BTreeSet<u64>, now: EventTime) {
        for (name, receiver) in self.receivers.rows().iter() {
            if !told.contains(&receiver.id) {
                if receiver.pending() >= PENDING_MAX && self.concerns(receiver, incident, now) {
                    self.receivers.update(name, |receiver| receiver.dropped += 1);
                }
            } else if !receiver.is_paged() {
                self.enqueue(name, Event::Closed, incident);
            } else if self.told_beside(incident, receiver).next().is_none() {
                let others = self.beside(incident).map(|tracked| &tracked.incident);
                let closed = others.filter(|other| other.closure.is_some() && self.concerns(receiver, other, now));
                let foremost = foremost(closed.chain([incident])).unwrap_or(incident).clone();
                self.enqueue(name, Event::Closed, &foremost);
            }
        }
    }

    /// The incidents of a page usually get worse together, so only the first one to do so wakes anyone again.
    pub(crate) fn announce_escalation(&mut self, Tracked { incident, told }: &Tracked) {
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| told.contains(&receiver.id)) {
            if receiver.pending() >= PENDING_MAX {
                self.receivers.update(name, |receiver| receiver.dropped += 1);
            } else if !receiver.is_paged()
                || self.told_beside(incident, receiver).all(|other| other.escalations < incident.escalations)
            {
                self.enqueue(name, Event::Escalated, incident);
            }
        }
    }

    /// Corrects the pages that this incident heads, because it has another origin.
    pub(crate) fn announce_origin(&mut self, Tracked { incident, told }: &Tracked, now: EventTime) {
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| told.contains(&receiver.id)) {
            let is_foremost = foremost(self.told_beside(incident, receiver).chain([incident])) == Some(incident);
            if is_foremost
                && receiver.is_paged()
                && receiver.pending() < PENDING_MAX
                && self.concerns(receiver, incident, now)
            {
                self.enqueue(name, Event::Updated, incident);
            }
        }
    }

    /// Triggers open incidents again at all pagers that have them. A removed receiver may have resolved them in the same service.
    pub(crate) fn page_again(&mut self, pages: &BTreeSet<IncidentId>) {
        let receivers = self.receivers.rows();
        for (name, pager) in receivers.iter().filter(|(_, receiver)| receiver.recipient.kind == ReceiverKind::PagerDuty)
        {
            let mut open = self.open_pages(pager);
            self.batch(pager, usize::MAX).iter().for_each(|pending| _ = open.remove(&pending.incident.page_id()));
            let due: Vec<Incident> = pages.iter().filter_map(|page| open.remove(page)).cloned().collect();
            for incident in due {
                if !self.is_commit_full() {
                    self.enqueue(name, Event::Opened, &incident);
                }
            }
        }
    }

    /// Returns the foremost incident of each page that is open for a receiver.
    pub(crate) fn open_pages(&self, receiver: &Receiver) -> BTreeMap<IncidentId, &Incident> {
        let mut open: Vec<&Incident> = self.told(receiver).filter(|incident| incident.closure.is_none()).collect();
        open.sort_by(|one, other| other.finding.by_precedence(&one.finding));
        open.into_iter().map(|incident| (incident.page_id(), incident)).collect()
    }

    /// Returns the rest of a notification's page. It is not stored with the notification, so it is current and has no erased name.
    pub(crate) fn page_of(&self, notification: &Notification, receiver: &Receiver) -> Page {
        let Notification { event, incident, .. } = notification;
        let mut others: Vec<&Incident> = match event {
            Event::Closed => self.beside(incident).map(|tracked| &tracked.incident).collect(),
            _ => self.told_beside(incident, receiver).collect(),
        };
        others.retain(|other| other.finding.app.as_str().starts_with(&receiver.recipient.prefix));
        others.sort_by(|one, other| one.finding.by_precedence(&other.finding));
        let mut named = BTreeSet::from([&incident.finding.app]);
        Page {
            is_critical: is_critical(&others) || is_critical(&[incident]),
            others: others.iter().map(|other| &other.finding.app).filter(|app| named.insert(app)).cloned().collect(),
        }
    }

    /// Returns whether a receiver should learn of an incident now. A notice concerns the receivers of the apps that it affects.
    pub(crate) fn concerns(&self, receiver: &Receiver, incident: &Incident, now: EventTime) -> bool {
        let has_app =
            |app: &AppId| app.as_str().starts_with(&receiver.recipient.prefix) && !self.is_muted(app.as_str(), now);
        receiver.is_notified()
            && (receiver.recipient.policy.severity_min == Severity::Warning || incident.finding.is_critical())
            && match incident.finding.notice() {
                None => incident.part_of.is_none() && has_app(&incident.finding.app),
                Some(Notice::NoTelemetry { .. }) => self.open_parts(incident.id).any(|part| has_app(&part.finding.app)),
                Some(Notice::Apps { names, count }) if names.len() == *count => names.iter().any(has_app),
                // It is not known which apps are affected.
                Some(_) => !self.is_muted(incident.finding.app.as_str(), now),
            }
    }

    fn mark_told(&mut self, id: IncidentId, receiver: &Receiver) {
        let receivers = &self.receivers;
        self.incidents.update(&id.to_string(), |stored| {
            stored.told.retain(|id| receivers.values().any(|other| other.id == *id));
            stored.told.insert(receiver.id);
        });
    }

    /// Returns the other incidents of its page.
    fn beside(&self, incident: &Incident) -> impl Iterator<Item = &Tracked> {
        let is_beside = |other: &Incident| other.page_id() == incident.page_id() && other.id != incident.id;
        self.incidents.values().filter(move |tracked| is_beside(&tracked.incident))
    }

    /// Returns those of them that are open, and that a paged receiver was told of.
    fn told_beside(&self, incident: &Incident, receiver: &Receiver) -> impl Iterator<Item = &Incident> {
        self.beside(incident).filter(|tracked| tracked.told.contains(&receiver.id)).map(|tracked| &tracked.incident)
    }
}

/// Returns what `new` incidents mean for a page that has the `known` ones, and which incident heads it then.
fn news<'a>(known: &[&'a Incident], new: &[&'a Incident]) -> Option<(Event, &'a Incident)> {
    let first_new = *new.first()?;
    let Some(&first_known) = known.first() else { return Some((Event::Opened, first_new)) };
    let head = foremost([first_known, first_new].into_iter())?;
    if is_critical(new) && !is_critical(known) {
        // The head may not have changed, so the message is about what has.
        return Some((Event::Escalated, foremost(new.iter().copied().filter(|new| is_critical(&[new])))?));
    }
    let apps: BTreeSet<&AppId> = known.iter().map(|incident| &incident.finding.app).collect();
    let has_new_app = new.iter().any(|incident| !apps.contains(&incident.finding.app));
    (has_new_app || head.id == first_new.id).then_some((Event::Updated, head))
}

fn foremost<'a>(incidents: impl Iterator<Item = &'a Incident>) -> Option<&'a Incident> {
    incidents.min_by(|one, other| one.finding.by_precedence(&other.finding))
}

/// A hanging origin will be found silent within a minute, which would wake someone a second time.
fn is_critical(incidents: &[&Incident]) -> bool {
    incidents.iter().map(|incident| &incident.finding).any(|finding| {
        finding.is_critical() || finding.origin.as_ref().is_some_and(|origin| origin.sign == Some(Sign::Hanging))
    })
}
