//! Puts the incidents of one fault on one *page*: one alert for the people on call. Pure.
//!
//! An incident joins an open page with the same origin or shared target if it began within 15 minutes of an incident on that page. For a
//! further problem of the origin itself, the limit is 5 minutes. Even without calls, a fast burn joins the `failing` or `slower` incident
//! of its app, and the routes of an app share a page if they get the same problem within 2 minutes. A warning that becomes critical joins
//! the page of a newer critical incident of its app, if that began in the last 30 minutes and does not name another route or target.
//!
//! An incident moves to a new page if a second fault raises its error rate or average response time by at least 50%, or if its faulty
//! target recovers while another target of the same app is faulty. If an app still has its problem after the origin has recovered, it gets
//! a new page once the origin's incident has closed.

use crate::input::history::Now;
use crate::records::change::Change;
use crate::records::incident::{Criterion, Finding, Incident, IncidentId, Problem};
use crate::records::known::Known;
use crate::records::origin::Origin;
use crate::tuning::{CURRENT_MINUTES, LATER_MINUTES, SEPARATE_MINUTES};
use hourmark_analysis::place::Place;
use hourmark_model::domain::{AppId, EventTime};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How long a critical problem counts as recent. A loss pages after ten minutes, and a few errors beside it can take twice as long to
/// become critical.
const RECENT_PAGE_MINUTES: u32 = 30;

/// The open incidents by their page.
type Members = BTreeMap<IncidentId, Vec<Finding>>;

/// The pages of the open incidents, indexed by the source and by the place of each incident.
#[derive(Default)]
struct Pages {
    by_source: BTreeMap<AppId, Members>,
    by_place: BTreeMap<Place, Members>,
}

/// Assigns pages to new incidents, to incidents whose origin has moved, and to incidents that have become critical.
pub fn assign(changes: &mut [Change], known: &Known, at: EventTime) {
    let open = known.incidents.iter().filter(|incident| incident.closure.is_none());
    let mut unchanged: BTreeMap<IncidentId, &Incident> = open.map(|incident| (incident.id, incident)).collect();
    let warnings: BTreeSet<IncidentId> =
        unchanged.values().filter(|incident| !incident.finding.is_critical()).map(|incident| incident.id).collect();
    let mut pages = Pages::default();
    let mut arrivals = Vec::new();
    for incident in changes.iter_mut().map(Change::incident_mut) {
        match unchanged.remove(&incident.id) {
            _ if incident.closure.is_some() => {}
            None => arrivals.push(incident),
            Some(recorded) if has_moved(&recorded.finding, &incident.finding) => {
                // The incident needs a new page ID, because the page that it leaves may be named after the incident's own ID.
                incident.page = Some(IncidentId(xxh3_64_with_seed(&incident.id.0.to_le_bytes(), at.0)));
                arrivals.push(incident);
            }
            Some(_) => add(&mut pages, incident),
        }
    }
    unchanged.into_values().for_each(|incident| add(&mut pages, incident));
    arrivals.sort_by(|one, other| one.finding.by_precedence(&other.finding));
    for incident in arrivals.into_iter().filter(|incident| can_share(incident)) {
        incident.page = page_for(&incident.finding, &pages).or(incident.page);
        add(&mut pages, incident);
    }
    for incident in changes.iter_mut().map(Change::incident_mut) {
        let has_escalated = warnings.contains(&incident.id) && incident.finding.is_critical();
        if has_escalated && incident.finding.harm.is_some() && incident.closure.is_none() && can_share(incident) {
            incident.page = recent_critical_page(&incident.finding, &pages, at).or(incident.page);
        }
    }
}

/// Returns the page of the newest critical problem of a finding's app, if that problem has begun recently.
///
/// A new fault also turns an older warning critical. For example, staging has been failing for an hour, and now production fails too.
/// The newer incident has only just woken someone.
fn recent_critical_page(finding: &Finding, pages: &Pages, at: EventTime) -> Option<IncidentId> {
    let start_min = Now(at).ago(RECENT_PAGE_MINUTES);
    let members = pages.by_source.get(finding.source())?.iter();
    let members = members.flat_map(|(id, members)| members.iter().map(move |member| (member, *id)));
    let recent = members.filter(|(member, _)| {
        member.app == finding.app
            && member.is_critical()
            && member.start.0 >= start_min
            && !is_other_fault(member, finding)
    });
    recent.map(|(member, id)| (member.start, id)).max().map(|(_, id)| id)
}

fn add(pages: &mut Pages, incident: &Incident) {
    if can_share(incident) {
        let finding = &incident.finding;
        let of_source = pages.by_source.entry(finding.source().clone()).or_default();
        let of_place = finding
            .origin
            .as_ref()
            .and_then(|origin| origin.place)
            .map(|place| pages.by_place.entry(place).or_default());
        for members in of_place.into_iter().chain([of_source]) {
            members.entry(incident.page_id()).or_default().push(finding.clone());
        }
    }
}

fn can_share(incident: &Incident) -> bool {
    incident.finding.notice().is_none() && incident.part_of.is_none() && !incident.finding.is_slow_burn()
}

fn has_moved(recorded: &Finding, current: &Finding) -> bool {
    current.origin.as_ref().is_some_and(|origin| recorded.is_displaced_by(origin))
}

/// Returns the page of the same fault. If several pages match, the page with the nearest start wins.
fn page_for(finding: &Finding, pages: &Pages) -> Option<IncidentId> {
    let is_shared = finding.origin.as_ref().is_some_and(|origin| origin.is_shared);
    // A consequence can begin well after its cause. A later problem of the source itself is a new fault, and needs its own page.
    let is_consequence = !finding.is_at_source() || finding.problem == Problem::Burning;
    let minutes_max = |can_lag: bool| if can_lag { SEPARATE_MINUTES } else { CURRENT_MINUTES };

    let of_source = pages.by_source.get(finding.source()).into_iter().flatten();
    let of_source = of_source
        .filter(|(_, members)| !members.iter().any(|member| is_other_fault(member, finding)))
        .filter_map(|(id, members)| Some((minutes_apart(finding, members, minutes_max(is_consequence))?, *id)));
    let place = finding.origin.as_ref().and_then(Origin::common_place);
    let of_place = place.and_then(|place| pages.by_place.get(&place)).into_iter().flatten();
    let of_place = of_place.filter_map(|(id, members)| {
        Some((minutes_apart(finding, members, minutes_max(is_consequence || is_shared))?, *id))
    });
    of_place.min().or_else(|| of_source.min()).map(|(_, id)| id)
}

/// Returns the minutes between the start of a finding and that of the nearest related member, or `None` if they exceed `minutes_max`.
fn minutes_apart(finding: &Finding, members: &[Finding], minutes_max: u32) -> Option<u32> {
    let related = members.iter().filter(|member| is_related(member, finding));
    related.map(|member| member.start.0.abs_diff(finding.start.0)).min().filter(|minutes| *minutes <= minutes_max)
}

/// Returns whether two findings can have the same fault. If neither has an origin, they must have begun together, or one must be a burn
/// that the other's errors or slowdown can explain.
fn is_related(one: &Finding, other: &Finding) -> bool {
    let causes_burn = |cause: &Finding, burn: &Finding| {
        matches!(cause.problem, Problem::Failing | Problem::Slower) && burn.problem == Problem::Burning
    };
    one.origin.is_some()
        || other.origin.is_some()
        || causes_burn(one, other)
        || causes_burn(other, one)
        || have_begun_together(one, other)
}

/// Returns whether two alike findings of one app began at about the same time. A fault can show on several routes, or as a few errors
/// beside a slowdown, and these findings are made one after the other.
fn have_begun_together(one: &Finding, other: &Finding) -> bool {
    let is_alike = one.problem == other.problem || (one.harm.is_some() && one.measured() == other.measured());
    one.app == other.app && is_alike && one.start.0.abs_diff(other.start.0) <= LATER_MINUTES
}

/// Returns whether two findings are separate faults. One app can have two faults: in two of its targets, or on two of its routes.
fn is_other_fault(one: &Finding, other: &Finding) -> bool {
    let [targets, routes] = [
        [one, other].map(|finding| finding.origin.as_ref()?.target.as_ref()),
        [one, other].map(|finding| {
            let is_of_traffic = matches!(finding.criterion, Criterion::Traffic { .. });
            finding.route.as_ref().filter(|_| finding.is_at_source() && !is_of_traffic)
        }),
    ];
    match (targets, routes) {
        ([Some(first), Some(second)], _) => first != second,
        (_, [Some(first), Some(second)]) => first != second && !have_begun_together(one, other),
        _ => false,
    }
}
