//! What the evaluator records about its own work: when it last ran, and what it could not check. Pure.
//!
//! A cluster that is down can record nothing. So each round records its time, and the next round recognizes an outage by the gap.

use crate::records::change::Change;
use crate::records::incident::{Closure, Ending, Finding, FindingKind, Incident};
use crate::records::notice::Notice;
use crate::tuning::{LASTING_MINUTES, SILENT_MINUTES};
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Minute};
use hourmark_scan::Forgotten;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(20);

/// A longer gap between two rounds is an outage. A failover takes up to 35 seconds.
const GAP_MS_MAX: u64 = 45_000;

/// How long senders may take to return after an outage. The OpenTelemetry Collector waits up to 45 seconds between retries.
const GRACE_MS: u64 = 2 * MS_PER_MINUTE;

/// How long after an outage the silence of an app is excused: the grace period, plus the usual time to detect a silence.
pub const SILENCE_AFTER_MS: u64 = GRACE_MS + (SILENT_MINUTES * MS_PER_MINUTE as f64) as u64;

/// How long after an outage any other loss of traffic is excused: the grace period, plus the whole minutes that show a drop.
pub const DROP_AFTER_MS: u64 = GRACE_MS + (LASTING_MINUTES as u64 + 1) * MS_PER_MINUTE;

/// Receivers are told of a lapse that lasts this long. An outage of an app would have been announced by then.
const LASTING_MS: u64 = 90_000;

/// This many outages in a row open a notice, however short each was, because their grace periods could hide a silence forever.
const UNSTABLE_OUTAGES: u32 = 3;

/// The evaluator's record.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Watch {
    /// The time of the last round. `None` without apps and receivers, so that an idle cluster writes nothing.
    pub checked: Option<EventTime>,
    /// The outages whose grace periods have not ended. A request can need any partition, for its identity or for another of its apps,
    /// so the outage of one partition can hold up the senders of all apps.
    pub outages: Option<Outages>,
    /// The lapses, with at most one for each kind of notice.
    pub lapses: Vec<Lapse>,
    /// The partitions that have lost the minutes of days that a check compares with.
    pub forgotten: BTreeMap<u16, Forgotten>,
}

/// A series of outages, each of which began in the grace period of the previous outage.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Outages {
    /// When the first was seen.
    pub first: EventTime,
    /// When the newest was last seen.
    pub last: EventTime,
    /// How many there were.
    pub count: u32,
}

/// A time in which some apps are not checked. It is kept for the grace period, so that a flapping fault is one lapse.
#[derive(Debug, Clone, PartialEq)]
pub struct Lapse {
    /// What is not checked.
    pub notice: Notice,
    /// The first round that had the notice.
    pub since: EventTime,
    /// The first round that no longer had the notice.
    pub until: Option<EventTime>,
    /// The total time since `since` during which the fault had paused.
    pub paused_ms: u64,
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
        self.outages.map(|outages| EventTime(outages.last.0 + DROP_AFTER_MS))
    }

    /// Records when the round has finished, so that a slow round does not look like an outage. The time moves by at most one interval, so
    /// that a long pause of the process still counts as an outage.
    pub fn finish(&mut self, now: EventTime) {
        let interval_ms = ROUND_INTERVAL.as_millis() as u64;
        self.checked = self.checked.map(|began| now.clamp(began, EventTime(began.0 + interval_ms)));
    }

    /// Notes that senders may have been unable to write until now.
    pub fn note_outage(&mut self, now: EventTime) {
        let outages = self.outages.get_or_insert(Outages { first: now, last: now, count: 1 });
        outages.count += u32::from(now.0 > outages.last.0 + GAP_MS_MAX);
        outages.last = now;
    }

    /// Returns whether senders may have been unable to write in the last `ms`.
    pub(crate) fn had_outage(&self, now: EventTime, ms: u64) -> bool {
        // The clock of the node that recorded the outage may be ahead.
        let is_recent = |outages: Outages| outages.first.0 < now.0 + MS_PER_MINUTE && now.0 < outages.last.0 + ms;
        self.overdue_since(now).is_some() || self.outages.is_some_and(is_recent)
    }

    /// Returns the record after a round. `notices` say what the round could not check.
    pub(crate) fn after(&self, at: EventTime, notices: Vec<Notice>) -> Watch {
        let gap_start = self.overdue_since(at);
        let mut next = Watch { checked: Some(at), ..self.clone() };
        next.outages.take_if(|outages| at.0.abs_diff(outages.last.0) >= DROP_AFTER_MS);
        next.lapses.retain(|lapse| lapse.until.is_none_or(|until| at.0.abs_diff(until.0) < GRACE_MS));
        for lapse in &mut next.lapses {
            lapse.until = lapse.until.or(gap_start).or(Some(at));
        }
        // A partition that misses a single round was away for less than the longest gap, or was only busy.
        let is_down =
            notices.iter().any(Notice::stops_writes) && next.lapses.iter().any(|lapse| lapse.notice.stops_writes());
        if is_down || gap_start.is_some() {
            next.note_outage(at);
        }
        if let Some(since) = gap_start {
            next.add(Notice::Interrupted { until: Minute::at(at) }, since, Some(at));
        }
        for notice in notices {
            next.add(notice, at, None);
        }
        let is_announced = next.lapses.iter().any(|lapse| lapse.notice.stops_writes() && lapse.has_lasted(at));
        match &mut next.outages {
            Some(outages) if is_announced => outages.count = 1,
            &mut Some(Outages { first, count: UNSTABLE_OUTAGES.., .. }) => next.add(Notice::Unstable, first, None),
            _ => {}
        }
        next
    }

    /// Updates the open incidents of lapses, and closes those whose lapse is over.
    pub(crate) fn follow(&self, before: &Watch, incidents: &[Incident], at: EventTime) -> Vec<Change> {
        let mut changes = Vec::new();
        for incident in incidents.iter().filter(|incident| incident.closure.is_none()) {
            if matches!(incident.finding.notice(), None | Some(Notice::NoTelemetry { .. })) {
                continue;
            }
            let mut next = incident.clone();
            if let Some(lapse) = self.lapse_of(incident) {
                next.finding.kind = FindingKind::Notice(lapse.notice.clone());
                changes.extend((next != *incident).then_some(Change::Updated(next)));
            } else {
                let until = before.lapse_of(incident).and_then(|lapse| lapse.until).unwrap_or(at);
                next.closure = Some(Closure { end: Minute::at(until), closed: at, ending: Ending::Recovered });
                changes.push(Change::Closed(next));
            }
        }
        changes
    }

    /// Opens an incident for each lapse that has lasted long enough, unless the lapse has already had an incident.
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

    fn add(&mut self, notice: Notice, since: EventTime, until: Option<EventTime>) {
        self.lapses.retain(|lapse| !notice.adds_to(&lapse.notice));
        match self.lapses.iter_mut().find(|lapse| lapse.notice.kind() == notice.kind()) {
            Some(lapse) => {
                let paused_ms = lapse.paused_ms + since.0.saturating_sub(lapse.until.unwrap_or(since).0);
                *lapse = Lapse { notice, since: lapse.since, until, paused_ms };
            }
            None => self.lapses.push(Lapse { notice, since, until, paused_ms: 0 }),
        }
    }

    fn lapse_of(&self, incident: &Incident) -> Option<&Lapse> {
        self.lapses.iter().find(|lapse| lapse.is_recorded_as(incident))
    }
}

impl Lapse {
    /// Returns whether the lapse has lasted long enough by `time` to be announced.
    pub fn has_lasted(&self, time: EventTime) -> bool {
        self.until.map_or(time, |until| until.min(time)).0 >= self.since.0 + self.paused_ms + LASTING_MS
    }

    fn is_recorded_as(&self, incident: &Incident) -> bool {
        let finding = &incident.finding;
        finding.start == Minute::at(self.since)
            && finding.notice().is_some_and(|notice| notice.kind() == self.notice.kind())
    }
}
