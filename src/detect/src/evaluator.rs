//! Turns checks into changes of incidents, and paces them.

use crate::check::{Effort, Report, check};
use crate::history::LASTING_MINUTES;
use crate::incident::{Closure, Ending, Finding, Incident};
use crate::known::Known;
use crate::source::{Error, Source};
use crate::unchecked::Unchecked;
use hourmark_model::domain::EventTime;
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(20);

/// The work of full checks, for each round. After a larger check, some rounds only look for outages.
const ROUND_WORK: usize = 100_000;

/// However large the cluster is, it gets a full check every five minutes.
const RESTS_MAX: usize = 14;

/// Bounds the size of the records.
const OPEN_MAX: usize = 10_000;

/// A much worse problem is an incident of its own if it begins so many minutes after the open one.
const SEPARATE_MINUTES: u32 = 15;

/// Runs the rounds of a cluster. A new one can take over at any time, because all that matters is in [`Known`].
#[derive(Debug, Default)]
pub struct Evaluator {
    /// The rounds until the next full check.
    rests: usize,
}

/// The result of a round.
#[derive(Debug)]
pub struct Round {
    /// The changes, in the order in which they must be applied.
    pub changes: Vec<Change>,
    /// What was skipped.
    pub unchecked: Unchecked,
}

/// The new state of an incident.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// It is new.
    Opened(Incident),
    /// It has become much worse.
    Escalated(Incident),
    /// Its cause has become known.
    Updated(Incident),
    /// It has ended.
    Closed(Incident),
}

impl Evaluator {
    /// Checks all apps.
    pub async fn round(&mut self, source: &dyn Source, at: EventTime, known: &Known) -> Result<Round, Error> {
        let effort = if self.rests == 0 { Effort::Full } else { Effort::Outages };
        // If a full check fails or is cancelled, the next round still looks for outages.
        self.rests = self.rests.checked_sub(1).unwrap_or(1);
        let all = [AppFilter { text: String::new(), is_prefix: true, part: String::new() }];
        let report = Box::pin(check(source, &all, at, known, effort)).await?;
        if effort == Effort::Full {
            self.rests = (report.work / ROUND_WORK).min(RESTS_MAX);
        }
        Ok(Round { unchecked: report.unchecked.clone(), changes: changes(report, known, at) })
    }
}

impl Change {
    /// Returns the new record.
    pub fn incident(&self) -> &Incident {
        let (Change::Opened(incident)
        | Change::Escalated(incident)
        | Change::Updated(incident)
        | Change::Closed(incident)) = self;
        incident
    }
}

fn changes(report: Report, known: &Known, at: EventTime) -> Vec<Change> {
    let open = known.incidents.iter().filter(|incident| incident.closure.is_none());
    let open: BTreeMap<_, _> =
        open.map(|incident| ((&incident.finding.app, incident.finding.problem), incident)).collect();
    let recorded =
        |finding: &Finding| open.get(&(&finding.app, finding.problem)).map(|incident| Incident::clone(incident));
    // A closed incident keeps the numbers that were announced.
    let close = |followed: &Incident| {
        Some(Change::Closed(Incident { closure: Some(followed.closure?), ..recorded(&followed.finding)? }))
    };
    let mut changes: Vec<Change> = report.followed.iter().filter_map(close).collect();
    let mut open_count = open.len() - changes.len();
    for finding in report.findings {
        match recorded(&finding) {
            Some(incident) => changes.extend(revise(incident, finding, at)),
            None if open_count < OPEN_MAX => {
                open_count += 1;
                changes.push(Change::Opened(Incident::open(finding, at)));
            }
            None => {}
        }
    }
    changes
}

/// Returns what a new finding changes about the open incident with its app and problem.
fn revise(incident: Incident, finding: Finding, at: EventTime) -> Vec<Change> {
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
    vec![Change::Escalated(Incident { announced_excess: finding.excess, finding, ..incident })]
}
