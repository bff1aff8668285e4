//! Decides who is notified of what. No I/O.
//!
//! Programs get notifications about incidents, and [people](Receiver::is_paged) about pages. A receiver's page consists of the incidents
//! that it was told of, so another team's app or a muted one can hide nothing from it.
//!
//! A receiver gets the closing of an incident or a page exactly if it got the opening.

use crate::state::{Receiver, State, Tracked};
use crate::views::in_seconds;
use cluster::planted;
use hourmark_admin_api::{ReceiverKind, Severity};
use hourmark_detect::{Ending, Finding, Incident, IncidentId, Notice, Problem, Reason, Sign};
use hourmark_model::domain::{AppId, EventTime};
use hourmark_notify::{Event, Notification, Page};
use std::collections::{BTreeMap, BTreeSet};

/// Why an incident escalates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Growth {
    /// Its problem has become much larger.
    Worse,
    /// Its problem has lasted long enough to be critical.
    Harm,
}

impl State {
    /// Announces the open incidents that are new, or that a receiver has missed because it was new, muted or too far behind. The
    /// worst page comes first.
    pub(crate) fn announce_open(&mut self, now: EventTime) {
        self.announce_missed(now);
        let rows = self.incidents.rows();
        let mut pages = Vec::from_iter(by_page(&rows).into_values());
        pages.sort_by(|one, other| worst(one).by_urgency(worst(other)));
        for members in pages {
            self.announce(&members, now);
        }
    }

    /// Announces what has changed during mutes that have ended.
    fn announce_missed(&mut self, now: EventTime) {
        let held_back = self.incidents.values().filter(|tracked| tracked.missed.is_some());
        for mut tracked in held_back.cloned().collect::<Vec<_>>() {
            if self.is_muted(&tracked.incident.finding, now) || self.is_commit_full() {
                continue;
            }
            let is_escalation = tracked.missed.take() == Some(Event::Escalated);
            tracked.incident.escalations += u32::from(is_escalation);
            tracked.incident.acknowledged.take_if(|_| is_escalation);
            self.incidents.put(&tracked.incident.id.to_string(), tracked.clone());
            if is_escalation {
                self.announce_escalation(&tracked, Growth::Worse)
            } else {
                self.announce_origin(&tracked, now)
            }
        }
    }

    /// `members` are the open incidents of one page, the foremost first.
    pub(crate) fn announce(&mut self, members: &[&Tracked], now: EventTime) {
        for (name, receiver) in self.receivers.rows().iter() {
            let mut known = Vec::new();
            let mut new = Vec::new();
            for Tracked { incident, told, .. } in members.iter().copied() {
                if told.contains(&receiver.id) {
                    known.push(incident);
                } else if self.concerns(receiver, incident, now) && self.has_room(name) && !self.is_commit_full() {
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
        let rows = self.incidents.rows();
        let others = beside(&rows, incident);
        for (name, receiver) in self.receivers.rows().iter() {
            if !told.contains(&receiver.id) {
                if self.concerns(receiver, incident, now) && !self.has_room(name) {
                    self.count_dropped(name);
                }
                continue;
            }
            if !receiver.is_paged() {
                self.enqueue(name, Event::Closed, incident);
                continue;
            }
            let closed = others.iter().map(|tracked| &tracked.incident).filter(|other| other.closure.is_some());
            let closed = closed.filter(|other| self.concerns(receiver, other, now));
            let foremost = foremost(closed.chain([incident])).unwrap_or(incident);
            let open = Vec::from_iter(told_among(&others, receiver));
            if open.is_empty() {
                self.enqueue(name, Event::Closed, foremost);
            } else if has_recovered(incident) && open.into_iter().all(is_burn) && self.has_room(name) {
                // A budget can burn for half an hour after a fix, and people would wait for news that long.
                self.enqueue(name, Event::Updated, foremost);
            }
        }
    }

    /// Returns whether another open incident of its page is critical.
    pub(crate) fn has_critical_neighbor(&self, incident: &Incident) -> bool {
        beside(&self.incidents, incident)
            .iter()
            .any(|other| other.incident.closure.is_none() && other.incident.finding.is_critical())
    }

    pub(crate) fn announce_escalation(&mut self, Tracked { incident, told, .. }: &Tracked, growth: Growth) {
        let rows = self.incidents.rows();
        let others = beside(&rows, incident);
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| told.contains(&receiver.id)) {
            if !self.has_room(name) {
                self.count_dropped(name);
            } else if !receiver.is_paged()
                || wakes_again(incident, growth, &Vec::from_iter(told_among(&others, receiver)))
            {
                self.enqueue(name, Event::Escalated, incident);
            }
        }
    }

    /// Corrects the pages that this incident heads, because it has another origin.
    pub(crate) fn announce_origin(&mut self, Tracked { incident, told, .. }: &Tracked, now: EventTime) {
        let rows = self.incidents.rows();
        let others = beside(&rows, incident);
        for (name, receiver) in self.receivers.rows().iter().filter(|(_, receiver)| told.contains(&receiver.id)) {
            let is_foremost = foremost(told_among(&others, receiver).chain([incident])) == Some(incident);
            if is_foremost && receiver.is_paged() && self.has_room(name) && self.concerns(receiver, incident, now) {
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
        let mut open: Vec<&Incident> =
            self.announced_to(receiver).filter(|incident| incident.closure.is_none()).collect();
        open.sort_by(|one, other| other.finding.by_precedence(&one.finding));
        open.into_iter().map(|incident| (incident.page_id(), incident)).collect()
    }

    /// Returns the rest of a notification's page. It is not stored with the notification, so it is current and has no erased name.
    pub(crate) fn page_of(&self, notification: &Notification, receiver: &Receiver) -> Page {
        let Notification { event, incident, .. } = notification;
        let mut own = beside(&self.incidents, incident);
        own.retain(|other| receiver.recipient.covers(other.incident.finding.app.as_str()));
        let all = || own.iter().map(|tracked| &tracked.incident);
        let mut others: Vec<&Incident> = match event {
            Event::Closed => all().collect(),
            _ if incident.closure.is_some() => all().filter(|other| other.closure.is_some()).collect(),
            _ => told_among(&own, receiver).collect(),
        };
        others.sort_by(|one, other| one.finding.by_precedence(&other.finding));
        let by_age = |one: &&Incident, other: &&Incident| {
            one.opened.cmp(&other.opened).then_with(|| one.finding.by_precedence(&other.finding))
        };
        let first = &all().chain([incident]).min_by(by_age).unwrap_or(incident).finding;
        let mut named = BTreeSet::from([&incident.finding.app]);
        Page {
            is_critical: is_critical(&others) || is_critical(&[incident]),
            others: others.iter().map(|other| &other.finding.app).filter(|app| named.insert(app)).cloned().collect(),
            first: (first.app.clone(), first.problem),
        }
    }

    /// Returns whether a receiver should learn of an incident now. A notice concerns the receivers of the apps that it affects.
    pub(crate) fn concerns(&self, receiver: &Receiver, incident: &Incident, now: EventTime) -> bool {
        let has_app = |app: &AppId| receiver.recipient.covers(app.as_str()) && !self.is_app_muted(app.as_str(), now);
        let has = |finding: &Finding| receiver.recipient.covers(finding.app.as_str()) && !self.is_muted(finding, now);
        receiver.is_notified()
            && (receiver.recipient.kind == ReceiverKind::Webhook || incident.finding.reason() != Some(Reason::Demand))
            && (receiver.recipient.policy.severity_min == Severity::Warning || incident.finding.is_critical())
            && match incident.finding.notice() {
                None => incident.part_of.is_none() && has(&incident.finding),
                Some(Notice::NoTelemetry { .. }) => self.open_parts(incident.id).any(|part| has(&part.finding)),
                Some(Notice::Apps { names, count }) if names.len() == *count => names.iter().any(has_app),
                // It is not known which apps are affected.
                Some(_) => !self.is_muted(&incident.finding, now),
            }
    }

    fn mark_told(&mut self, id: IncidentId, receiver: &Receiver) {
        let receivers = &self.receivers;
        self.incidents.update(&id.to_string(), |stored| {
            // This bounds the IDs of removed receivers.
            if stored.told.len() >= receivers.len() {
                stored.told = &stored.told & &receivers.values().map(|other| other.id).collect();
            }
            stored.told.insert(receiver.id);
        });
    }
}

/// Returns the open incidents of each page, the foremost first.
pub(crate) fn by_page(rows: &BTreeMap<String, Tracked>) -> BTreeMap<IncidentId, Vec<&Tracked>> {
    let mut pages: BTreeMap<IncidentId, Vec<&Tracked>> = BTreeMap::new();
    for tracked in rows.values().filter(|tracked| tracked.incident.closure.is_none()) {
        pages.entry(tracked.incident.page_id()).or_default().push(tracked);
    }
    for members in pages.values_mut() {
        members.sort_by(|one, other| one.incident.finding.by_precedence(&other.incident.finding));
    }
    pages
}

/// Returns the finding that decides how urgent a page is. That need not be its origin's.
fn worst<'a>(members: &[&'a Tracked]) -> &'a Finding {
    let findings = members.iter().map(|tracked| &tracked.incident.finding);
    findings.min_by(|one, other| one.by_urgency(other)).expect("a page has an incident")
}

/// Returns the other incidents of its page.
fn beside<'a>(rows: &'a BTreeMap<String, Tracked>, incident: &Incident) -> Vec<&'a Tracked> {
    let is_beside = |other: &Incident| other.page_id() == incident.page_id() && other.id != incident.id;
    rows.values().filter(|tracked| is_beside(&tracked.incident)).collect()
}

/// Returns those incidents that are open, and that a paged receiver was told of.
pub(crate) fn told_among<'a>(members: &[&'a Tracked], receiver: &Receiver) -> impl Iterator<Item = &'a Incident> {
    members.iter().filter(|tracked| tracked.told.contains(&receiver.id)).map(|tracked| &tracked.incident)
}

/// Returns whether an escalation is news for someone whose page also has the `others`.
fn wakes_again(incident: &Incident, growth: Growth, others: &[&Incident]) -> bool {
    let makes_page_critical = incident.critical_from == incident.escalations && !is_critical(others);
    // The incidents of a page usually get worse together, so one alert is enough until someone takes it.
    let is_ringing = |other: &&Incident| {
        other.acknowledged.is_none()
            && other.escalations > other.critical_from
            && other.escalations >= incident.escalations
    };
    makes_page_critical || (growth == Growth::Worse && !others.iter().any(is_ringing))
}

/// Returns whether someone has taken a page with these open incidents, the foremost first.
///
/// An acknowledgement extends to the other incidents of its app, and that of the origin to the whole page. One caller of a shared target
/// does not speak for the others, except for those that join the page later. Whoever has taken a warning has not taken a critical incident.
/// No key speaks for an app outside its scope that joins later.
pub(crate) fn is_taken(members: &[&Incident]) -> bool {
    let taken = Vec::from_iter(members.iter().filter(|incident| incident.acknowledged.is_some()));
    if taken.is_empty() || planted::has("acknowledges-whole-page") {
        return !taken.is_empty();
    }
    let extends_to = |taken: &Incident, other: &Incident| {
        let is_peer = taken.finding.shares_place_with(&other.finding) && *other.finding.source() != taken.finding.app;
        let is_later = || taken.acknowledged.as_ref().is_some_and(|taken| in_seconds(other.opened) > taken.at);
        let is_origin = taken.finding.is_at_source() && if is_peer { is_later() } else { taken.id == members[0].id };
        let is_unseen =
            is_later() && taken.acknowledged.as_ref().is_some_and(|taken| !taken.scope.has(&other.finding.app));
        ((is_origin && !is_unseen) || taken.finding.app == other.finding.app)
            && (taken.finding.is_critical() || !other.finding.is_critical())
    };
    members.iter().all(|other| taken.iter().any(|taken| extends_to(taken, other)))
}

fn is_burn(incident: &Incident) -> bool {
    incident.finding.problem == Problem::Burning
}

fn has_recovered(incident: &Incident) -> bool {
    !is_burn(incident) && incident.closure.is_some_and(|closure| closure.ending == Ending::Recovered)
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
    let mut all = [known, new].concat();
    all.sort_by(|one, other| one.finding.by_precedence(&other.finding));
    // Whoever has taken the page may not even be allowed to see the app that has joined it.
    if let Some(joined) =
        new.iter().find(|new| !apps.contains(&new.finding.app)).filter(|_| is_taken(known) && !is_taken(&all))
    {
        return Some((Event::Escalated, joined));
    }
    let has_new_app = new.iter().any(|incident| !apps.contains(&incident.finding.app));
    (has_new_app || head.id == first_new.id).then_some((Event::Updated, head))
}

fn foremost<'a>(incidents: impl Iterator<Item = &'a Incident>) -> Option<&'a Incident> {
    incidents.min_by(|one, other| one.finding.by_precedence(&other.finding))
}

/// A hanging origin will be found silent within a minute, which would wake someone a second time.
fn is_critical(incidents: &[&Incident]) -> bool {
    incidents.iter().map(|incident| &incident.finding).any(|finding| {
        let hangs = finding.origin.as_ref().is_some_and(|origin| origin.sign == Some(Sign::Hanging));
        finding.is_critical() || (hangs && finding.reason() != Some(Reason::Staging))
    })
}
