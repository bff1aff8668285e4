//! Decides which further problems of an app need an incident of their own. An incident covers only what it names. Pure.

use crate::records::incident::{Criterion, Finding, Group, Incident, Problem};
use crate::tuning::{
    LASTING_MINUTES, OUTAGE_SHARE, PARTIAL_FAILURE_SHARE, READING_SAMPLES_MIN, SETTLING_MS, TOTAL_FAILURE_SHARE,
};
use hourmark_model::domain::{EventTime, Route};

impl Finding {
    /// Returns whether a later finding is about the same problem, instead of needing an incident of its own.
    pub fn covers(&self, later: &Finding) -> bool {
        if self.app != later.app || self.subject() != later.subject() {
            return false;
        }
        let scope = later.scope.as_ref().and_then(Group::route);
        let Some(route) = later.named_route().or(scope) else { return true };
        let is_total = matches!(later.criterion, Criterion::Share { found: TOTAL_FAILURE_SHARE.., .. });
        // The start of a finding that began earlier is the limit of the search, which moves with the clock.
        let has_begun_later = !later.began_earlier && later.start.0 > self.start.0 + LASTING_MINUTES;
        !self.leaves_out(route, is_total && scope.is_some() && has_begun_later)
    }

    /// Returns whether this finding does not cover the same problem on `route`. `is_total` says whether nearly all of that route's requests
    /// are bad.
    pub(crate) fn leaves_out(&self, route: &Route, is_total: bool) -> bool {
        match self.named_route() {
            Some(named) => named != route,
            // The only route of an app is the whole app.
            None => is_total && self.route.is_none() && self.failed_share().is_some_and(|share| share < OUTAGE_SHARE),
        }
    }

    /// Returns the route to which the finding's bad requests are confined.
    pub(crate) fn named_route(&self) -> Option<&Route> {
        self.route.as_ref().filter(|_| self.of_route && matches!(self.criterion, Criterion::Share { .. }))
    }

    /// Makes the finding name the route in which it was found, because the explanation may have chosen a route that already has an
    /// incident.
    pub(crate) fn confine_to_scope(&mut self) {
        self.route = self.scope.as_ref().and_then(Group::route).cloned();
        assert!(self.route.is_some(), "only the finding of a route can be confined, not one of {:?}", self.scope);
        self.cause.clone_from(&self.scope);
        self.of_route = true;
        self.on_all_routes = false;
    }

    /// Returns the current error rate, if the problem is about failures.
    pub(crate) fn failed_share(&self) -> Option<f64> {
        self.latest.filter(|_| self.problem == Problem::Failing).map(|reading| reading.degree)
    }
}

impl Incident {
    /// Returns whether the incident was announced as a partial failure, and `followed`, a later state of its finding, shows a total
    /// failure.
    pub(crate) fn has_become_total(&self, followed: &Finding) -> bool {
        let announced = self.announced_share.or(self.finding.peak.map(|peak| peak.degree));
        announced.is_some_and(|share| share <= PARTIAL_FAILURE_SHARE)
            && followed.failed_share() >= Some(TOTAL_FAILURE_SHARE)
            && followed.current.count >= READING_SAMPLES_MIN
    }

    /// Returns whether the incident has just opened as an outage. Its first numbers then still include healthy seconds.
    pub(crate) fn is_settling(&self, now: EventTime) -> bool {
        now.0 < self.opened.0 + SETTLING_MS
            && self.finding.failed_share() >= Some(OUTAGE_SHARE)
            && self.announced_share.is_none_or(|share| share >= OUTAGE_SHARE)
    }

    /// Records that receivers know the incident's current error rate.
    pub(crate) fn note_announced_share(&mut self) {
        self.announced_share = self.finding.failed_share();
        let rate = self.finding.current.count as f64 / self.finding.span_minutes;
        self.announced_excess = self.announced_excess.next_up().max(self.announced_share.unwrap_or(0.0) * rate);
    }
}
