//! Lists the apps that need attention: the open incidents, and what the detector finds beyond them.
//!
//! A request can run a check of its own, so that the list has every acknowledged event, or is about a time before the events were
//! imported. In a large cluster, that takes seconds, so the current list comes from the evaluator's latest round (`latest`).
//!
//! If the latest round was cheap, has failed, is over a minute old or began before an erasure, the request runs its own check.
//!
//! This is the only crate that knows both queries and the detector. It also gives the evaluator its rollups (`source`), and says what a
//! list of past incidents may lack (`history`).

mod handle;
mod history;
mod latest;
mod losses;
mod records;
mod response;
mod source;
#[cfg(test)]
mod tests;

pub use handle::{AskEvaluator, Attention, DetectionPause};
pub use history::IncidentList;
pub use response::{AttentionApp, AttentionResponse, UncheckedApps};

use hourmark_auth::Scope;
use hourmark_detect::{Finding, FindingView, IncidentId, Known, Problem, RECENT_MINUTES, Report, check, rank};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::response::AsOf;
use hourmark_query::scan::SCAN_TIME_MAX;
use hourmark_scan::AppFilter;
use jiff::Timestamp;
use source::Scans;
use std::collections::{BTreeMap, BTreeSet};

/// The most apps in a response.
pub const APPS_MAX: usize = 1000;

impl Attention {
    /// Runs a check. Returns at most `limit` of these apps that need attention at a time, and how current the replicas were if they were read.
    ///
    /// An origin can be any app in `scope`.
    pub async fn check(
        &self,
        apps: Vec<AppFilter>,
        scope: Option<&Scope>,
        at: EventTime,
        limit: usize,
        consistency: &Consistency,
    ) -> Result<(AttentionResponse, Vec<AsOf>), Error> {
        let unavailable = |reason: &str| {
            let unavailable = Some(reason.to_owned());
            (AttentionResponse { at: to_second(at), unavailable, ..AttentionResponse::default() }, Vec::new())
        };
        if let Some(reason) = self.detection_pause() {
            return Ok(unavailable(&format!("{reason}. Apps are checked for problems afterwards.")));
        }
        let Some(minutes_from) = self.query.conditions().minutes_from() else {
            return Ok(unavailable(
                "Apps cannot be checked because minutes are not enabled: run `hourmark settings \
                 --minute-retention 8d`.",
            ));
        };
        let no_minutes = "Apps cannot be checked because this time has no minutes: they have expired, or were enabled later. Use a \
                          more recent time. Minutes that you enable now can be checked from 15 minutes after the next full hour.";
        if Minute::at(at).0 < Minute::of(minutes_from).0 + RECENT_MINUTES {
            return Ok(unavailable(no_minutes));
        }
        let scans = Scans::new(&self.query, consistency.clone());
        let known = Known { environments: self.query.conditions().environments(), ..(self.known)().at(at) };
        let checked = tokio::time::timeout(SCAN_TIME_MAX, Box::pin(check(&scans, &apps, at, &known))).await;
        match checked.map(|report| unless_failed(report?, consistency)) {
            Ok(Ok(report)) if report.apps.is_empty() && !report.unchecked.apps.is_empty() => {
                let unchecked = UncheckedApps::of(&report.unchecked);
                Ok((AttentionResponse { unchecked, ..unavailable(no_minutes).0 }, Vec::new()))
            }
            Ok(Ok(report)) => Ok((list(report, scope, at, limit), scans.as_of())),
            Ok(Err(hourmark_detect::Error::NoMinutes(_))) => Ok(unavailable(no_minutes)),
            Ok(Err(hourmark_detect::Error::Unavailable(reason))) => Err(Error::Unavailable(reason)),
            Ok(Err(hourmark_detect::Error::Failed(reason))) => Err(Error::Failed(reason)),
            Err(_) => Err(Error::Unavailable("the query timed out: select fewer apps with `prefix`".to_owned())),
        }
    }
}

/// Fails if no partition has responded, or if an empty list would look like an all-clear to a client that ignores `unchecked`.
/// A local read fails for any partition, because its error says where to query instead.
fn unless_failed(report: Report, consistency: &Consistency) -> Result<Report, hourmark_detect::Error> {
    let failed = &report.unchecked.partitions;
    let is_empty = report.findings.is_empty()
        && report.bad_calls.is_empty()
        && report.followed.iter().all(|incident| incident.closure.is_some());
    match failed.values().next() {
        Some(error)
            if is_empty || failed.len() == report.partition_count || matches!(consistency, Consistency::Local(_)) =>
        {
            Err(error.clone())
        }
        _ => Ok(report),
    }
}

/// Keeps the worst problem of each app. A recorded problem is shown as it was announced, until the evaluator revises it.
fn list(report: Report, scope: Option<&Scope>, at: EventTime, limit: usize) -> AttentionResponse {
    let acknowledgements: BTreeMap<_, _> =
        report.followed.iter().filter_map(|incident| Some((incident.id, incident.acknowledged.clone()?))).collect();
    let open = report.followed.into_iter().filter(|incident| incident.closure.is_none());
    let mut problems: Vec<(Finding, Option<IncidentId>)> =
        open.map(|incident| (incident.finding, Some(incident.id))).collect();
    problems.extend(report.findings.into_iter().chain(report.bad_calls).map(|finding| (finding, None)));
    for (finding, _) in &mut problems {
        finding.conceal(|app| scope.is_some_and(|scope| !scope.has(app.as_str())));
    }
    let problems = rank(problems);
    let listed: BTreeSet<_> = problems.iter().map(|(finding, _)| &finding.app).collect();
    let watched = report.watched.iter().filter(|finding| !listed.contains(&finding.app));
    let silent_count = problems.iter().filter(|(finding, _)| finding.problem == Problem::Silent).count();
    let checked: BTreeSet<_> = report.apps.iter().collect();
    let entry = |(finding, id): &(Finding, Option<IncidentId>)| AttentionApp {
        finding: finding.into(),
        acknowledged: id.and_then(|id| acknowledgements.get(&id).cloned()),
        id: id.map(|id| id.to_string()),
        muted: false,
        measured_at: checked.contains(&finding.app).then(|| to_second(at)),
        severity: None,
        notice: None,
    };
    let mut response = AttentionResponse {
        at: to_second(at),
        // An app that has long been silent is in no period of the screening.
        app_count: report.apps.len().max(problems.len()) as u64,
        flagged_count: problems.len() as u64,
        all_silent: silent_count > 1 && report.sending.is_empty(),
        apps: problems.iter().take(limit).map(entry).collect(),
        watching: watched.take(limit).map(FindingView::from).collect(),
        unchecked: UncheckedApps::of(&report.unchecked),
        ..AttentionResponse::default()
    };
    response.add_unchecked(report.lacking_outcomes.iter().map(ToString::to_string).collect(), "had no outcome");
    response
}

/// Formats a time without its fraction of a second.
fn to_second(time: EventTime) -> String {
    Timestamp::from_second((time.0 / 1000).cast_signed()).unwrap_or_default().to_string()
}
