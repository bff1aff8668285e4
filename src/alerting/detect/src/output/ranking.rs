//! Orders the problems of many apps for a list. Pure.
//!
//! Problems without an origin are sorted by their kind, and then by the number of affected requests.

use crate::records::incident::{Finding, IncidentId, Problem};
use crate::severity::harm::Reason;
use crate::tuning::{
    CONSEQUENCE_WEIGHT, OUTAGE_SHARE, OUTAGE_SHARES, RANKED_SHARE_MAX, RANKED_SLOWDOWN_MIN, SLOWDOWN_MS,
};
use hourmark_analysis::place::Place;
use hourmark_model::domain::AppId;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// The common source of problems that are listed together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Culprit {
    App(AppId),
    SharedTarget(Place),
}

/// What all problems with one source add up to.
struct Impact {
    /// The most severe problem. A problem that affects only calls counts as a slowdown.
    problem: Problem,
    /// Whether most requests fail in an affected app that usually works.
    has_outage: bool,
    /// The sum of the weights of the problems that have an origin.
    weight: f64,
    /// The position of the first problem, in the order of severity.
    position: usize,
    /// Whether more than calls are affected.
    has_requests: bool,
    /// Whether all problems are known to be in staging, or to be changes of demand.
    is_harmless: bool,
    /// Whether any problem is urgent.
    is_urgent: bool,
    /// Whether the symptoms of all problems have ended.
    is_recovering: bool,
}

/// Keeps the worst problem of each app, and orders the problems. Problems with the same origin are listed together, beginning with the
/// problem of the origin itself, and origins with a critical incident come first.
///
/// If an app has several equal problems, the first is kept.
pub fn rank(mut problems: Vec<(Finding, Option<IncidentId>)>) -> Vec<(Finding, Option<IncidentId>)> {
    let mut impacts: BTreeMap<Culprit, Impact> = BTreeMap::new();
    for (finding, _) in &problems {
        let nothing = Impact {
            problem: Problem::Burning,
            has_outage: false,
            weight: 0.0,
            position: usize::MAX,
            has_requests: false,
            is_harmless: true,
            is_urgent: false,
            is_recovering: true,
        };
        impacts.entry(source(finding)).or_insert(nothing).weight += weight(finding);
    }
    // The other problems of an app that has died are out of date.
    let kind = |finding: &Finding, id: &Option<IncidentId>| {
        let relevance = (finding.recovering_since.is_some(), finding.target().is_some(), is_harmless(finding));
        (relevance, !finding.is_dead(), !is_urgent(finding, *id), finding.problem, finding.is_slow_burn())
    };
    let call_weight = |finding: &Finding| finding.target().map_or(0.0, |_| impacts[&source(finding)].weight);
    problems.sort_by(|(one, one_id), (other, other_id)| {
        kind(one, one_id).cmp(&kind(other, other_id)).then(call_weight(other).total_cmp(&call_weight(one)))
    });
    let mut listed = BTreeSet::new();
    problems.retain(|(finding, _)| listed.insert(finding.app.clone()));

    problems.sort_by(|one, other| one.0.by_severity(&other.0));
    for (position, (finding, id)) in problems.iter().enumerate() {
        let impact = impacts.get_mut(&source(finding)).expect("each source has been added");
        impact.problem = impact.problem.min(if finding.target().is_some() { Problem::Slower } else { finding.problem });
        impact.is_urgent |= is_urgent(finding, *id);
        impact.has_outage |= is_outage(finding);
        impact.is_harmless &= is_harmless(finding);
        impact.is_recovering &= finding.recovering_since.is_some();
        impact.has_requests |= finding.target().is_none();
        impact.position = impact.position.min(position);
    }
    // A slowdown of many apps comes before a few errors of one app, but never before an outage.
    let mut traced: Vec<&mut Impact> =
        impacts.values_mut().filter(|impact| impact.weight > 0.0 && impact.has_requests).collect();
    traced.sort_by(|one, other| one.weight.total_cmp(&other.weight));
    for index in 1..traced.len() {
        traced[index].problem = traced[index].problem.min(traced[index - 1].problem);
    }
    problems.sort_by(|(one, _), (other, _)| {
        impacts[&source(one)].compare(&impacts[&source(other)]).then(one.distance().cmp(&other.distance()))
    });
    problems
}

impl Impact {
    fn compare(&self, other: &Impact) -> Ordering {
        other
            .is_urgent
            .cmp(&self.is_urgent)
            .then(self.is_recovering.cmp(&other.is_recovering))
            .then(self.is_harmless.cmp(&other.is_harmless))
            .then(self.problem.cmp(&other.problem))
            .then(other.has_outage.cmp(&self.has_outage))
            .then(other.weight.total_cmp(&self.weight))
            .then(self.position.cmp(&other.position))
    }
}

/// Returns whether a finding ranks as an outage. An app that usually fails often is ranked only by its weight, so that it does not hide the
/// faults of other apps.
fn is_outage(finding: &Finding) -> bool {
    let usual_share = finding.usual.and_then(|usual| usual.error_rate).unwrap_or(0.0);
    finding.problem == Problem::Failing
        && usual_share < OUTAGE_SHARES[0]
        && finding.target().is_none()
        && finding.origin.is_some()
        && finding.reading().degree >= OUTAGE_SHARE
}

/// Returns whether a problem has a critical incident, and still has its symptom. Only an incident has a severity.
fn is_urgent(finding: &Finding, id: Option<IncidentId>) -> bool {
    id.is_some() && finding.is_critical() && finding.recovering_since.is_none()
}

fn is_harmless(finding: &Finding) -> bool {
    matches!(finding.reason(), Some(Reason::Staging | Reason::Demand))
}

fn source(finding: &Finding) -> Culprit {
    let place = finding.origin.as_ref().and_then(|origin| origin.place.filter(|_| origin.is_shared));
    place.map_or_else(|| Culprit::App(finding.source().clone()), Culprit::SharedTarget)
}

/// Returns the logarithm of the factor by which requests have become slower, or good requests fewer. For example, a twofold slowdown and
/// 50% errors both weigh ln 2.
fn weight(finding: &Finding) -> f64 {
    let reading = finding.reading();
    let loss = |share: f64| -(1.0 - share.min(RANKED_SHARE_MAX)).ln();
    match finding.problem {
        _ if finding.origin.is_none() => 0.0,
        Problem::Failing | Problem::Rejecting => loss(reading.degree),
        Problem::Silent if finding.is_dead() && finding.is_at_source() => loss(1.0),
        Problem::Slower => {
            let medians = reading.median_ms.zip(finding.usual_median_ms);
            medians
                .map_or(1.0, |(now, usual)| (now + SLOWDOWN_MS) / (usual + SLOWDOWN_MS))
                .max(RANKED_SLOWDOWN_MIN)
                .ln()
        }
        Problem::Silent | Problem::Quieter | Problem::Burning => CONSEQUENCE_WEIGHT,
    }
}
