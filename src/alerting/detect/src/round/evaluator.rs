//! Turns checks into changes of incidents.
//!
//! An incident about a route's missing traffic is superseded when more of the app's traffic stops. An incident is also superseded when a
//! later problem of the same kind affects four times as many requests. If that larger problem begins within the first 15 minutes, the
//! existing incident *escalates* instead.

use crate::confirming::forgotten;
use crate::input::source::{Error, RollupSource};
use crate::output::pages;
use crate::records::change::Change;
use crate::records::incident::{Closure, Ending, Finding, Group, Incident, IncidentId};
use crate::records::known::Known;
use crate::records::notice::{Notice, Unchecked};
use crate::round::latest::LatestRound;
use crate::round::own_outages::Watch;
use crate::round::stages::{self, Cache, Purpose, Report};
use crate::round::telemetry;
use crate::severity::harm::Harm;
use crate::tuning::{LASTING_MINUTES, SEPARATE_MINUTES, SETTLING_MS};
use hourmark_model::domain::EventTime;
use hourmark_scan::AppFilter;
use std::collections::{BTreeMap, BTreeSet};

/// Bounds the size of the records.
const OPEN_MAX: usize = 10_000;

/// Runs the rounds of a cluster. A new evaluator can take over at any time, because all essential state is in [`Known`].
#[derive(Default)]
pub struct Evaluator {
    cache: Cache,
    /// The warnings that have just become critical, and when. Losing this can only repeat a page.
    newly_critical: BTreeMap<IncidentId, EventTime>,
}

/// The result of a round.
#[derive(Debug, Default)]
pub struct Round {
    /// The changes, in the order in which they must be applied.
    pub changes: Vec<Change>,
    /// How many apps were checked.
    pub app_count: u64,
    /// What was skipped.
    pub unchecked: Unchecked,
    /// The record that replaces [`Known::watch`].
    pub watch: Watch,
    /// The data that lists of problems need from this round. `None` if the round has checked nothing.
    pub latest: Option<LatestRound>,
}

impl Evaluator {
    /// Checks all apps.
    pub async fn round(&mut self, source: &dyn RollupSource, at: EventTime, known: &Known) -> Result<Round, Error> {
        let all = [AppFilter::all()];
        let report = stages::run(source, &all, at, known, Purpose::Round, &mut self.cache).await?;
        let notices = Notice::of(&report.unchecked);
        let is_idle = report.apps.is_empty() && notices.is_empty() && !known.has_receivers;
        let mut round = Round {
            app_count: report.apps.len() as u64,
            unchecked: report.unchecked.clone(),
            latest: Some(LatestRound::new(&report, at, known)),
            ..Round::of_notices(notices, at, known)
        };
        if is_idle {
            round.watch.checked = None;
        }
        forgotten::refresh(&mut round.watch.forgotten, source, at, &round.unchecked).await;
        round.changes.extend(changes(report, known, at));
        self.settle(&mut round.changes, known, at);
        telemetry::group(&mut round.changes, known, at);
        pages::assign(&mut round.changes, known, at);
        Ok(round)
    }

    /// Keeps an incident that has just paged from paging again while its numbers catch up with its fault.
    fn settle(&mut self, changes: &mut [Change], known: &Known, at: EventTime) {
        self.newly_critical.retain(|_, since| at.0 < since.0 + SETTLING_MS);
        let open = known.incidents.iter().filter(|incident| incident.closure.is_none());
        let warnings: BTreeSet<IncidentId> = open.filter(|one| !one.finding.is_critical()).map(|one| one.id).collect();
        for change in changes.iter_mut().filter(|change| change.incident().finding.is_critical()) {
            let id = change.incident().id;
            if warnings.contains(&id) {
                self.newly_critical.insert(id, at);
            } else if let Change::Escalated(incident) = change
                && incident.acknowledged.is_none()
                && self.newly_critical.contains_key(&id)
            {
                *change = Change::Updated(incident.clone());
            }
        }
    }
}

impl Round {
    /// Returns a round whose only result is that some apps could not be checked.
    pub fn of_notices(notices: Vec<Notice>, at: EventTime, known: &Known) -> Round {
        let is_off = notices.contains(&Notice::MinutesOff);
        let mut watch = known.watch.after(at, [notices, known.node_notices.clone()].concat());
        if known.is_restored {
            watch.note_outage(at);
        }
        if is_off {
            watch = Watch { lapses: watch.lapses, ..Watch::default() };
        }
        let mut changes = watch.follow(&known.watch, &known.incidents, at);
        // Without receivers, `status` is the only reader, and each restart would leave an incident.
        if known.has_receivers {
            changes.extend(watch.openings(&known.incidents, at));
        }
        Round { changes, watch, ..Round::default() }
    }
}

/// Returns at most one change for each incident, so that applying the changes twice writes nothing. The worst opening is first.
fn changes(mut report: Report, known: &Known, at: EventTime) -> Vec<Change> {
    let recorded: BTreeMap<_, _> = known.incidents.iter().map(|incident| (incident.id, incident)).collect();
    let mut followed: BTreeMap<_, Vec<Incident>> = BTreeMap::new();
    for incident in &report.followed {
        followed.entry(incident.finding.subject()).or_default().push(refreshed(recorded[&incident.id], incident));
    }
    let closed = followed.values().flatten().filter(|incident| incident.closure.is_some());
    let mut changes: Vec<Change> = closed.cloned().map(Change::Closed).collect();
    let mut open_count = report.followed.len() - changes.len();
    report.findings.sort_by(Finding::by_urgency);
    for finding in report.findings {
        let alike = followed.entry(finding.subject()).or_default();
        match nearest(alike, &finding) {
            Some(index) if alike[index].closure.is_none() => {
                let revised = revise(alike[index].clone(), finding, known, at);
                if !revised.is_empty() {
                    alike.remove(index);
                }
                changes.extend(revised);
            }
            None if open_count < OPEN_MAX => {
                open_count += 1;
                changes.push(Change::Opened(Incident::open(finding, at)));
            }
            _ => {}
        }
    }
    let open = followed.into_values().flatten().filter(|incident| incident.closure.is_none());
    changes.extend(open.filter_map(|incident| progress(recorded[&incident.id], incident, at)));
    changes
}

/// Returns the position of the incident that covers a finding. If several incidents do, the one with the same route wins, and then the
/// largest.
fn nearest(incidents: &[Incident], finding: &Finding) -> Option<usize> {
    let covering = (0..incidents.len()).filter(|index| incidents[*index].finding.covers(finding));
    covering.max_by_key(|index| {
        (incidents[*index].finding.measured() == finding.measured(), incidents[*index].announced_excess as u64)
    })
}

/// Returns the change of an open incident for which there is no new finding.
fn progress(recorded: &Incident, mut incident: Incident, at: EventTime) -> Option<Change> {
    if recorded.has_become_total(&incident.finding) {
        incident.note_announced_share();
        return Some(if recorded.is_settling(at) { Change::Updated(incident) } else { Change::Escalated(incident) });
    }
    if incident.finding.is_critical() && !recorded.finding.is_critical() {
        incident.note_announced_share();
    }
    (incident != *recorded).then_some(Change::Updated(incident))
}

/// Returns the recorded incident, updated with what the check has learned by following it.
fn refreshed(recorded: &Incident, followed: &Incident) -> Incident {
    let Finding { origin, load, harm, cause, .. } = followed.finding.clone();
    let mut finding = Finding { origin, load, harm, ..recorded.finding.clone() };
    // A higher severity is announced, and must not blame what no longer explains the problem.
    let has_other_harm = harm != recorded.finding.harm;
    if has_other_harm {
        finding.cause = cause;
    }
    if followed.closure.is_some() || has_other_harm || followed.finding.has_news_for(&finding) {
        finding.copy_readings(&followed.finding);
    }
    Incident { finding, ..followed.clone() }
}

/// Returns the changes that a new finding causes in the open incident with the same app and problem.
fn revise(incident: Incident, mut finding: Finding, known: &Known, at: EventTime) -> Vec<Change> {
    let Finding { start, began_earlier, .. } = incident.finding;
    let is_exceeded = incident.is_exceeded_by(finding.scope.as_ref(), finding.excess);
    let is_later = |minutes: u32| !finding.began_earlier && finding.start.0 >= start.0 + minutes;
    // With the old start, traffic that has stopped since would seem to have arrived late.
    let has_more_stopped =
        incident.lacks_other_traffic(finding.scope.as_ref()) && is_later(if is_exceeded { 1 } else { LASTING_MINUTES });
    if has_more_stopped || (is_exceeded && is_later(SEPARATE_MINUTES)) {
        let closure = Some(Closure { end: finding.start, closed: at, ending: Ending::Superseded });
        return vec![Change::Closed(Incident { closure, ..incident }), Change::Opened(Incident::open(finding, at))];
    }
    if let Some(peak) = incident.finding.peak.filter(|_| incident.finding.measured() == finding.measured()) {
        finding.keep_peak(peak);
    }
    // An incident keeps its method of judging severity, even if the setting has changed since it opened.
    finding.harm = incident
        .finding
        .harm
        .map(|harm| Harm { reason: finding.reason().map_or(harm.reason, |new| harm.reason.followed_by(new)), ..harm });
    finding.stop_blaming_staging(&known.environments);
    // A much worse problem may be another fault.
    finding.origin = finding.origin.filter(|_| is_exceeded).or_else(|| incident.finding.origin.clone());
    // The erased events are in `(other)`, where no new events will follow.
    let is_rediscovered = incident.scope_erased.is_some() && !finding.scope.as_ref().is_some_and(Group::is_other);
    if is_rediscovered && !is_exceeded {
        let finding = Finding { start, began_earlier, ..finding };
        return vec![Change::Updated(Incident { finding, scope_erased: None, ..incident })];
    }
    if !is_exceeded {
        if incident.finding.cause.is_some() || finding.cause.is_none() {
            return Vec::new();
        }
        let Finding { scope, criterion, .. } = incident.finding;
        return vec![Change::Updated(Incident {
            finding: Finding { start, began_earlier, scope, criterion, ..finding },
            ..incident
        })];
    }

    let finding = Finding { start, began_earlier, ..finding };
    vec![Change::Escalated(Incident {
        announced_excess: finding.excess,
        announced_share: finding.failed_share(),
        finding,
        scope_erased: None,
        ..incident
    })]
}
