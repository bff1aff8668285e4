//! Completes a list of problems from this node's records. A check reports only the worst problem of each app, and knows no notices.

use super::{APPS_MAX, AttentionApp, AttentionResponse};
use crate::handle::Attention;
use hourmark_auth::Scope;
use hourmark_detect::{Closure, Incident, IncidentView, Known};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_result_rows::{Gap, GapReason};
use hourmark_scan::AppFilter;
use std::collections::{BTreeMap, BTreeSet};

/// A list of a time within this span shows the mutes. It is longer than any check takes.
const PRESENT_MS: u64 = 60_000;

impl Attention {
    /// Adds the severities and mutes, the other incidents of these apps that were open at a time, and the gap of an outage.
    pub fn with_records(
        &self,
        mut list: AttentionResponse,
        apps: &[AppFilter],
        scope: Option<&Scope>,
        at: EventTime,
    ) -> AttentionResponse {
        let records = (self.known)();
        let known = records.at(at);
        let is_present = at.0 + PRESENT_MS >= self.query.conditions().now().0;
        list.caveats.gaps.extend(grace_gap(&known, at));
        // A notice can name any app.
        let is_selected = |incident: &Incident| {
            incident.closure.is_none()
                && (scope.is_none() || incident.finding.notice().is_none())
                && apps.iter().any(|filter| filter.has(incident.finding.app.as_str()))
        };
        let open = known.incidents.into_iter().filter(is_selected);
        let mut open = BTreeMap::from_iter(open.map(|incident| {
            let muted = is_present && (self.is_muted)(&incident.finding);
            let closure =
                records.incidents.iter().find(|record| record.id == incident.id).and_then(|record| record.closure);
            (incident.id.to_string(), AttentionApp { muted, ..entry(incident, closure, scope) })
        }));
        for listed in &mut list.apps {
            let Some(recorded) = listed.id.as_ref().and_then(|id| open.remove(id)) else { continue };
            listed.severity = recorded.severity;
            listed.muted = recorded.muted;
        }

        let is_cut = (list.apps.len() as u64) < list.flagged_count;
        let names = BTreeSet::from_iter(list.apps.iter().map(|listed| &listed.finding.app_id));
        let is_within_limit =
            |other: &AttentionApp| !is_cut || other.notice.is_some() || names.contains(&other.finding.app_id);
        let mut others = Vec::from_iter(open.into_values().filter(is_within_limit));
        others.sort_by_cached_key(|other| (other.urgency(), other.finding.app_id.clone()));
        others.truncate(APPS_MAX);
        AttentionResponse { others, ..list }
    }
}

/// Returns the gap of a check at a time, if an outage excuses missing traffic then.
fn grace_gap(known: &Known, at: EventTime) -> Option<Gap> {
    let (outages, until) = known.watch.outages.zip(known.watch.excused_until())?;
    let detail = || {
        format!(
            "After an outage of the cluster, missing traffic may go unreported until {}.",
            Minute(Minute::at(until).0 + 1)
        )
    };
    (outages.first..until).contains(&at).then(|| Gap::new(GapReason::Outage, detail()))
}

/// `later_closure` is present if the incident has ended since the time of the list.
fn entry(mut incident: Incident, later_closure: Option<Closure>, scope: Option<&Scope>) -> AttentionApp {
    incident.finding.conceal(|app| scope.is_some_and(|scope| !scope.has(app.as_str())));
    let IncidentView { id, mut finding, severity, notice, acknowledged, .. } = IncidentView::from(&incident);
    // The latest numbers of such a record describe its recovery, and not the time of the list.
    if later_closure.is_some() {
        let worst = IncidentView::from(&Incident { closure: later_closure, ..incident }).finding;
        finding.current = worst.current;
        finding.usual = worst.usual;
        finding.detail = worst.detail;
    }
    AttentionApp {
        finding,
        id: Some(id),
        acknowledged,
        muted: false,
        measured_at: None,
        severity: Some(severity),
        notice,
    }
}
