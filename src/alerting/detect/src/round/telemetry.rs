//! Turns the silence of most apps into one notice.
//!
//! Each app still gets its incident, which remembers the app's usual traffic for however long the silence lasts. That incident is a
//! *part* of the notice, and is announced only if it outlasts the notice.
//!
//! The notice needs at least 3 silent apps, which must be more than half of the apps that had steady traffic. No failing or slow origin may
//! explain their silence.

use crate::input::reader::{Reader, spans};
use crate::input::source::Selection;
use crate::records::change::Change;
use crate::records::incident::{Closure, Criterion, Ending, Finding, Incident};
use crate::records::known::Known;
use crate::records::notice::Notice;
use crate::tuning::{
    COMMON_SILENCE_MINUTES, LASTING_MINUTES, LATER_MINUTES, RECOVERY_MS, SILENT_APPS_MIN, STEADY_MINUTES,
    STOPPED_MS_MIN,
};
use futures::StreamExt as _;
use hourmark_model::domain::{EventTime, Minute};
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;

impl Reader<'_> {
    /// Inserts a notice before the findings if most apps have stopped together. While a common silence is likely but not yet certain,
    /// removes the findings of those apps instead.
    pub async fn notice_common_silence(&self, apps: &[AppFilter], findings: &mut Vec<Finding>) {
        // Apps that have gone quiet behind a failing or slow app have not lost their telemetry.
        let open = self.known.incidents.iter().filter(|incident| incident.closure.is_none());
        let all = open.map(|incident| &incident.finding).chain(findings.iter());
        let rises =
            all.filter(|finding| matches!(finding.criterion, Criterion::Share { .. }) && finding.origin.is_some());
        let faults: BTreeMap<_, _> = rises.map(|rise| (rise.source(), rise.start)).collect();
        let is_explained = |finding: &Finding| {
            faults.get(finding.source()).is_some_and(|start| start.0.abs_diff(finding.start.0) <= LATER_MINUTES)
        };
        let new = findings.iter().filter(|finding| {
            finding.is_dead()
                && !is_explained(finding)
                && notice_of(&self.known.incidents, finding, self.now.0).is_none()
        });
        let mut starts: Vec<Minute> = new.map(|finding| finding.start).collect();
        starts.sort_unstable();
        let Some(&start) = starts.get(starts.len() / 2) else { return };
        let (stopped, steady) = self.census(apps, start.0).await;
        if stopped < SILENT_APPS_MIN || 2 * stopped <= steady {
            return;
        }
        if (starts.len() >= SILENT_APPS_MIN && 2 * starts.len() > steady)
            || self.now.since(start.0) >= COMMON_SILENCE_MINUTES
        {
            findings.insert(0, Finding::of_notice(Notice::NoTelemetry { stopped, steady, names: Vec::new() }, start));
        } else {
            findings.retain(|finding| !is_simultaneous(finding, start));
        }
    }

    /// Returns whether an incident has outlasted the notice of which it is a part, and must be announced by itself.
    pub fn has_outlasted(&self, part: &Incident) -> bool {
        let Some(notice) = self.known.incidents.iter().find(|other| Some(other.id) == part.part_of) else {
            return true;
        };
        notice.closure.is_some_and(|Closure { end, closed, .. }| {
            (part.finding.is_dead() && end.0 <= self.now.ago(LASTING_MINUTES)) || self.now.0.0 >= closed.0 + RECOVERY_MS
        })
    }

    /// Returns how many apps have stopped at about `start`, and how many were steady before it.
    async fn census(&self, apps: &[AppFilter], start: u32) -> (usize, usize) {
        let latest = Minute::at(EventTime(self.now.0.0 - STOPPED_MS_MIN)).0;
        let recent = self.now.ago(1).max(start + 1).min(latest).max(start)..self.now.end();
        let before = (start - 1 - STEADY_MINUTES..start - 1).map(|minute| minute..minute + 1);
        let periods: Vec<_> = before.chain([recent]).collect();
        let mut pages = self.survey(Selection::new(apps.to_vec(), spans(&periods)));
        let mut stopped = 0;
        let mut steady = 0;
        while let Some((_, page)) = pages.next().await {
            for series in page.series.iter().filter(|series| self.is_checked(&series.app)) {
                let is_sending = series.of(periods.len() - 1).is_some();
                if 2 * (series.rollups.len() - usize::from(is_sending)) > STEADY_MINUTES as usize {
                    steady += 1;
                    stopped += usize::from(!is_sending);
                }
            }
        }
        (stopped, steady)
    }
}

/// Makes new incidents parts of their notice, and closes each notice once half of its parts have closed.
pub fn group(changes: &mut Vec<Change>, known: &Known, at: EventTime) {
    let all = known.incidents.iter().chain(changes.iter().map(Change::incident));
    let notices: Vec<Incident> = all.filter(|incident| is_notice(incident)).cloned().collect();
    for change in changes.iter_mut() {
        if let Change::Opened(incident) = change {
            incident.part_of = notice_of(&notices, &incident.finding, at).map(|notice| notice.id);
        }
    }
    for notice in known.incidents.iter().filter(|incident| is_notice(incident) && incident.closure.is_none()) {
        let parts = || known.incidents.iter().filter(|incident| incident.part_of == Some(notice.id));
        let closures: Vec<Closure> = parts().filter_map(|part| part.closure).collect();
        if 2 * closures.len() < parts().count() {
            continue;
        }
        let returns = closures.iter().filter_map(|closure| match closure.ending {
            Ending::Recovered => Some(closure.end),
            Ending::Withdrawn => Some(Minute::at(closure.closed)),
            Ending::Dismissed | Ending::Expired | Ending::Superseded => None,
        });
        let (mut end, mut ending) =
            returns.max().map_or((Minute::at(at), Ending::Expired), |end| (end, Ending::Recovered));
        // A slow import looks like an outage until it has caught up. The notice is then withdrawn, unless receivers have already heard of
        // it.
        if !known.has_receivers
            && !closures.is_empty()
            && closures.iter().all(|closure| closure.ending == Ending::Withdrawn)
        {
            (end, ending) = (notice.finding.start, Ending::Withdrawn);
        }
        changes.push(Change::Closed(Incident { closure: Some(Closure { end, closed: at, ending }), ..notice.clone() }));
    }
}

/// Returns the notice that accounts for a finding.
fn notice_of<'a>(incidents: &'a [Incident], finding: &Finding, at: EventTime) -> Option<&'a Incident> {
    incidents.iter().find(|notice| {
        is_notice(notice)
            && is_simultaneous(finding, notice.finding.start)
            && notice.closure.is_none_or(|closure| at.0 < closure.closed.0 + RECOVERY_MS)
    })
}

fn is_notice(incident: &Incident) -> bool {
    matches!(incident.finding.notice(), Some(Notice::NoTelemetry { .. }))
}

/// Returns whether a finding is about traffic that went missing at about `start`.
fn is_simultaneous(finding: &Finding, start: Minute) -> bool {
    matches!(finding.criterion, Criterion::Traffic { .. })
        && finding.notice().is_none()
        && (start.0 - STEADY_MINUTES..=start.0 + LATER_MINUTES).contains(&finding.start.0)
}
