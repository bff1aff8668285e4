//! What the evaluator records about its own work: when it last ran, and what it could not check. Pure.
//!
//! A cluster that is down can record nothing. So each round records its time, and the next round recognizes an outage by the gap.

use crate::change::Change;
use crate::history::LASTING_MINUTES;
use crate::incident::{Closure, Ending, Finding, Incident};
use crate::notice::Notice;
use crate::source::Forgotten;
use crate::traffic::SILENT_MINUTES;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Minute};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(20);

/// A longer gap between two rounds is an outage. A failover takes up to 35 seconds.
const GAP_MS_MAX: u64 = 45_000;

/// How long senders may take to return after an outage. The OpenTelemetry Collector waits up to 45 seconds between retries.
const GRACE_MS: u64 = 2 * MS_PER_MINUTE;

/// After the grace period, the silence of an app needs its usual time.
pub const SILENCE_AFTER_MS: u64 = GRACE_MS + (SILENT_MINUTES * MS_PER_MINUTE as f64) as u64;

/// Any other loss of traffic needs whole minutes after the grace period.
pub const DROP_AFTER_MS: u64 = GRACE_MS + (LASTING_MINUTES as u64 + 1) * MS_PER_MINUTE;

/// Receivers are told of a lapse that lasts this long. An outage of an app would have been announced by then.
const LASTING_MS: u64 = 90_000;

/// The evaluator's record. It is stored with postcard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Watch {
    /// The time of the last round. `None` if there was nothing to check, so that an idle cluster writes nothing.
    pub checked: Option<EventTime>,
    /// When senders were last unable to reach a partition, or with `None` the whole cluster.
    pub unreachable: BTreeMap<Option<u16>, EventTime>,
    /// At most one of each kind.
    pub lapses: Vec<Lapse>,
    /// The partitions that have lost the minutes of days that a check compares with.
    pub forgotten: BTreeMap<u16, Forgotten>,
}

/// A time in which some apps are not checked. It is kept for the grace period, so that a flapping fault is one lapse.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Lapse {
    /// What is not checked.
    pub notice: Notice,
    /// The first round that had it.
    pub since: EventTime,
    /// The first round that no longer had it.
    pub until: Option<EventTime>,
}

impl Watch {
    /// Returns the lapses that have not ended.
    pub fn current(&self) -> impl Iterator<Item = &Lapse> {
        self.lapses.iter().filter(|lapse| lapse.until.is_none())
    }

    /// Returns the time of the last round, if the next one is overdue.
    pub fn overdue_since(&self, now: EventTime) -> Option<EventTime> {
        self.checked.filter(|checked| now.0 > checked.0 + GAP_MS_MAX)
    }

    /// Returns until when missing traffic may go unreported because of an outage.
    pub fn excused_until(&self) -> Option<EventTime> {
        self.unreachable.values().max().map(|last| EventTime(last.0 + DROP_AFTER_MS))
    }

    /// Notes when its round has finished, so that a slow round is not an outage. A process that was paused gets no more than one interval.
    pub fn finish(&mut self, now: EventTime) {
        let interval_ms = ROUND_INTERVAL.as_millis() as u64;
        self.checked = self.checked.map(|began| now.clamp(began, EventTime(began.0 + interval_ms)));
    }

    /// Returns whether senders were unable to reach a partition in the last `ms`.
    pub(crate) fn was_unreachable(&self, partition: u16, now: EventTime, ms: u64) -> bool {
        // The clock of the node that has recorded it may be ahead.
        let is_recent = |last: &EventTime| last.0 < now.0 + MS_PER_MINUTE && now.0 < last.0 + ms;
        self.overdue_since(now).is_some()
            || [None, Some(partition)].iter().any(|key| self.unreachable.get(key).is_some_and(is_recent))
    }

    /// Returns the record after a round that could not check what the notices say.
    pub(crate) fn after(&self, at: EventTime, notices: Vec<Notice>) -> Watch {
        let mut next = Watch { checked: Some(at), ..self.clone() };
        next.unreachable.retain(|_, last| at.0.abs_diff(last.0) < DROP_AFTER_MS);
        next.lapses.retain_mut(|lapse| at.0.abs_diff(lapse.until.get_or_insert(at).0) < GRACE_MS);
        if let Some(since) = self.overdue_since(at) {
            next.unreachable.insert(None, at);
            // A lapse that was seen only at the beginning of an outage has not lasted through it.
            next.lapses.retain(|lapse| lapse.has_lasted(since));
            next.add(Lapse { notice: Notice::Interrupted { until: Minute::at(at) }, since, until: Some(at) });
        }
        for notice in notices {
            if let Notice::Partitions(ids) = &notice {
                next.unreachable.extend(ids.iter().map(|id| (Some(*id), at)));
            }
            next.add(Lapse { notice, since: at, until: None });
        }
        next
    }

    /// Updates the open incidents of lapses, and closes those whose lapse is over.
    pub(crate) fn follow(&self, before: &Watch, incidents: &[Incident], at: EventTime) -> Vec<Change> {
        let mut changes = Vec::new();
        for incident in incidents.iter().filter(|incident| incident.closure.is_none()) {
            if matches!(incident.finding.notice, None | Some(Notice::NoTelemetry { .. })) {
                continue;
            }
            let mut next = incident.clone();
            if let Some(lapse) = self.lapse_of(incident) {
                next.finding.notice = Some(lapse.notice.clone());
                changes.extend((next != *incident).then_some(Change::Updated(next)));
            } else {
                let until = before.lapse_of(incident).and_then(|lapse| lapse.until).unwrap_or(at);
                next.closure = Some(Closure { end: Minute::at(until), closed: at, ending: Ending::Recovered });
                changes.push(Change::Closed(next));
            }
        }
        changes
    }

    /// Opens an incident for each lapse that has lasted, unless it has had one.
    pub(crate) fn openings(&self, incidents: &[Incident], at: EventTime) -> impl Iterator<Item = Change> {
        let is_due = move |lapse: &&Lapse| {
            lapse.has_lasted(at) && !incidents.iter().any(|incident| lapse.is_recorded_as(incident))
        };
        let findings = self
            .lapses
            .iter()
            .filter(is_due)
            .map(|lapse| Finding::of_notice(lapse.notice.clone(), Minute::at(lapse.since)));
        findings.map(move |finding| Change::Opened(Incident::open(finding, at)))
    }

    fn add(&mut self, new: Lapse) {
        match self.lapses.iter_mut().find(|lapse| lapse.notice.kind() == new.notice.kind()) {
            Some(lapse) => *lapse = Lapse { since: lapse.since, ..new },
            None => self.lapses.push(new),
        }
    }

    fn lapse_of(&self, incident: &Incident) -> Option<&Lapse> {
        self.lapses.iter().find(|lapse| lapse.is_recorded_as(incident))
    }
}

impl Lapse {
    /// Returns whether receivers should know of it by this time.
    pub fn has_lasted(&self, time: EventTime) -> bool {
        self.until.map_or(time, |until| until.min(time)).0 >= self.since.0 + LASTING_MS
    }

    fn is_recorded_as(&self, incident: &Incident) -> bool {
        let finding = &incident.finding;
        finding.start == Minute::at(self.since)
            && finding.notice.as_ref().is_some_and(|notice| notice.kind() == self.notice.kind())
    }
}
