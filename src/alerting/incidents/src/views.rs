//! What the state shows to the HTTP API and to the evaluator. None of it has a secret.

use crate::error::Error;
use crate::state::{Apps, MuteTarget, Receiver, Recipient, State};
use hourmark_admin_api::{FailingReceiver, Link, LinkList, Mute, NotificationHealth, ReceiverList, ReceiverStatus};
use hourmark_detect::{Incident, IncidentId, Known, Objective};
use hourmark_model::domain::{EventTime, format_duration};
use hourmark_notify::Destination;
use std::time::Duration;

/// The error of a receiver that comes from a backup.
pub const NO_DESTINATION: &str = "backups have no URLs and secrets: repeat `hourmark notify add` for this receiver";

impl State {
    /// Returns the open and closed incidents, ascending by ID.
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.incidents.values().map(|tracked| &tracked.incident)
    }

    /// Returns one incident.
    pub fn incident(&self, id: IncidentId) -> Option<&Incident> {
        self.incidents.get(&id.to_string()).map(|tracked| &tracked.incident)
    }

    /// Returns the objectives of prefixes and then those of apps, each sorted by name and route.
    pub fn objectives(&self) -> Vec<Objective> {
        self.objectives.values().cloned().collect()
    }

    /// Returns the receivers and the active mutes.
    pub fn receivers(&self, now: EventTime) -> ReceiverList {
        let receivers = self.receivers.iter().map(|(name, receiver)| status(name, receiver)).collect();
        ReceiverList { receivers, mutes: self.mutes(now), unresolved_alerts: None }
    }

    /// Returns the definitions of the receivers that get incidents.
    pub fn notified_recipients(&self) -> impl Iterator<Item = &Recipient> {
        self.receivers.values().filter(|receiver| receiver.is_notified()).map(|receiver| &receiver.recipient)
    }

    /// Returns the active mutes.
    pub fn mutes(&self, now: EventTime) -> Vec<Mute> {
        let active = self.mutes.values().filter(|mute| mute.is_active(now));
        let view = |mute: &crate::state::Mute| {
            let MuteTarget { apps, problem, route } = &mute.target;
            Mute {
                app_id: (!apps.is_prefix).then(|| apps.text.clone()),
                prefix: apps.is_prefix.then(|| apps.text.clone()),
                problem: problem.map(|problem| problem.to_string()),
                route: route.as_ref().map(ToString::to_string),
                until: mute.until.map(in_seconds),
            }
        };
        active.map(view).collect()
    }

    /// Returns the links.
    pub fn links(&self) -> LinkList {
        LinkList { links: self.links.iter().map(|(name, url)| Link { name: name.clone(), url: url.clone() }).collect() }
    }

    /// Returns whether notifications are being delivered.
    pub fn health(&self, now: EventTime) -> NotificationHealth {
        let failing = self.receivers.iter().filter_map(|(name, receiver)| {
            let ReceiverStatus { name, pending, failing_since, error, .. } = status(name, receiver);
            Some(FailingReceiver { name, since: failing_since?, pending, error: error? })
        });
        NotificationHealth {
            open_incidents: self.incidents().filter(|incident| incident.closure.is_none()).count() as u64,
            receivers: self.receivers.len() as u64,
            failing: failing.collect(),
            muted: self.mute_of_all(now).is_some(),
            detection: self.detection_warnings(now),
        }
    }

    pub(crate) fn receiver(&self, name: &str) -> Result<&Receiver, Error> {
        self.receivers.get(name).ok_or_else(|| Error::NotFound(format!("receiver {name}")))
    }

    pub(crate) fn known(&self, now: EventTime) -> Known {
        Known {
            incidents: self.incidents().cloned().collect(),
            objectives: self.objectives(),
            watch: self.watch(),
            recorded_from: self.recorded_from(now),
            has_receivers: self.receivers.values().any(Receiver::is_notified),
            is_restored: self.is_restored(now),
            erasures: self.erasures(),
            ..Known::default()
        }
    }
}

pub fn status(name: &str, receiver: &Receiver) -> ReceiverStatus {
    let Receiver { recipient, failure, .. } = receiver;
    let error = match recipient.destination {
        Some(_) => failure.as_ref().map(|failure| failure.message.clone()),
        None => Some(NO_DESTINATION.to_owned()),
    };
    let mail = if let Some(Destination::Email(mail)) = &recipient.destination { Some(mail) } else { None };
    ReceiverStatus {
        name: name.to_owned(),
        kind: recipient.kind,
        host: recipient.host.clone(),
        prefix: recipient.prefix().to_owned(),
        apps: recipient.listed_apps().iter().map(Apps::pattern).collect(),
        exemplars: recipient.wants_exemplars,
        dashboard_url: recipient.dashboard_url.clone(),
        min_severity: recipient.policy.severity_min,
        remind_every: recipient.policy.reminder_ms.map(|ms| format_duration(Duration::from_millis(ms))),
        from: mail.map(|mail| mail.from.clone()),
        to: mail.map(|mail| mail.to.clone()).unwrap_or_default(),
        pending: receiver.pending(),
        dropped: receiver.dropped,
        last_delivery: receiver.last_delivery.map(in_seconds),
        failing_since: failure.as_ref().map(|failure| in_seconds(failure.since)),
        error,
    }
}

pub fn in_seconds(time: EventTime) -> String {
    EventTime(time.0 - time.0 % 1000).to_string()
}
