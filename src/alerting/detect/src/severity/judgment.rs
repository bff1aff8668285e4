//! Gives a finding its severity: reads its minutes, and applies the rule for its kind of problem.
//!
//! The crash of an app that was active at this time on most working days is not a change of demand, unless its traffic had already fallen
//! by half.

use crate::input::reader::{Reader, select};
use crate::input::source::Error;
use crate::measures::symptom::Symptom;
use crate::records::incident::{Criterion, Finding, Group, Problem};
use crate::severity::floor::REACH_MINUTES;
use crate::severity::harm::{self, HARMFUL_SILENT_MINUTES, Harm, Reason, Toll};
use crate::severity::loss::{HARMFUL_MINUTES, too_slow};
use crate::severity::toll::{CountBad, Counts};
use crate::tuning::{FOLLOWED_MINUTES, GAP_CERTAIN, MOST, STAGING_PART};
use hourmark_analysis::place::environment_in_name;
use hourmark_model::domain::{Rollup, Route};
use std::ops::Range;

/// Fewer requests alone may be less demand, unless they fall below this fraction of the floor.
const LOST_FRACTION: f64 = 0.25;

/// If at least this fraction of the good requests is left, the loss counts as a change of demand.
const DEMAND_FRACTION: f64 = 0.7;

/// Computing a floor reads a week of rollups, so a silent app without a floor is checked for one only this often.
const FLOOR_INTERVAL_MINUTES: u32 = 10;

/// Extra errors are subtracted for at most this many routes, because each route costs a scan.
const EXTRA_ROUTES_MAX: usize = 5;

/// The minutes of a problem, up to the running one.
struct Minutes {
    range: Range<u32>,
    /// The requests of the app in each minute.
    counts: Vec<Counts>,
    /// How many of the minutes have received all their events.
    whole: usize,
}

impl Reader<'_> {
    /// Judges a new finding that has its numbers.
    pub async fn judge(&self, finding: &mut Finding) -> Result<(), Error> {
        let mut harm = Harm { reason: Reason::Demand, floor: None, is_relapse: self.known.is_relapse(finding) };
        let mut was_active = false;
        if matches!(finding.criterion, Criterion::Traffic { .. }) {
            let rate = match self.served_rates(&finding.app, None, &[self.healthy_period(finding)]).await {
                Err(Error::NoMinutes(_)) => finding.excess,
                rates => rates?[0],
            };
            let days = self.earlier_days(&finding.app, None, finding.start.0).await?;
            // An objective says that someone depends on the app at all times, or in its service hours.
            let has_objective = self.known.has_objective(&finding.app, self.now.ago(0));
            harm.floor = days.floor(rate).or((rate > 0.0 && has_objective).then_some(rate));
            was_active = days.was_active(rate);
        }
        finding.harm = Some(harm);
        self.raise(finding, Reason::Minor).await?;
        if finding.is_dead() && was_active && finding.reason() == Some(Reason::Demand) {
            finding.harm = Some(Harm { reason: Reason::Minor, ..harm });
        }
        Ok(())
    }

    /// Raises the severity of a finding if its harm has grown. Does nothing if the finding is not judged by its harm.
    pub async fn judge_again(&self, finding: &mut Finding) -> Result<(), Error> {
        self.raise(finding, Reason::Demand).await
    }

    /// Returns whether a finding without numbers would be critical by its harm.
    pub async fn would_be_critical(&self, finding: &Finding) -> Result<bool, Error> {
        if !self.known.judges_harm {
            return Ok(false);
        }
        let mut finding = finding.clone();
        if matches!(finding.scope, Some(Group::Route(_))) {
            finding.confine_to_scope();
        }
        finding = self.describe(finding).await?;
        self.judge(&mut finding).await?;
        Ok(finding.is_critical())
    }

    async fn raise(&self, finding: &mut Finding, without_minutes: Reason) -> Result<(), Error> {
        let Some(harm) = finding.harm.filter(|harm| !harm.reason.is_critical()) else { return Ok(()) };
        let reason = match self.reason(finding, harm.floor).await {
            Err(Error::NoMinutes(_)) => without_minutes,
            reason => reason?,
        };
        if harm.reason == Reason::Staging && reason > Reason::Staging {
            finding.cause = None;
        }
        finding.harm = Some(Harm { reason: harm.reason.followed_by(reason), ..harm });
        finding.stop_blaming_staging(&self.known.environments);
        Ok(())
    }

    async fn reason(&self, finding: &Finding, floor: Option<f64>) -> Result<Reason, Error> {
        if self.known.environments.is_staging_prefix(environment_in_name(&finding.app))
            && !self.has_production_label(finding).await?
        {
            return Ok(Reason::Staging);
        }
        let symptom = match finding.criterion {
            Criterion::Share { symptom: Symptom::SlowerThan(limit), .. } => {
                too_slow(finding.usual_median_ms.unwrap_or(limit.as_ms()))
            }
            Criterion::Share { symptom, .. } => symptom,
            Criterion::Traffic { .. } | Criterion::Budget { .. } => Symptom::Rejected,
        };
        let objective = self.objective_of(finding).filter(|_| finding.problem == Problem::Burning);
        let count_bad = |rollup: &Rollup| match objective {
            Some(objective) => objective.bad_count(rollup, self.sketch()),
            None => symptom.counts(rollup, self.sketch()).0,
        };
        let range = finding.start.0.max(self.now.ago(FOLLOWED_MINUTES))..self.now.end();
        let counts = self.counts_by_environment(&finding.app, &each_minute(&range), &count_bad).await?;
        let minutes = Minutes { whole: self.now.settled().saturating_sub(range.start) as usize, range, counts };
        match finding.criterion {
            Criterion::Share { usual, .. } => {
                let usual_share = if symptom == Symptom::Failed { usual } else { 0.0 };
                let tolls = self.tolls(finding, &minutes, usual_share, &count_bad).await?;
                let reason = self.reason_of_rise(finding, symptom, &minutes, &tolls).await?;
                Ok(if !reason.is_critical() && is_mostly_staging(&tolls, &minutes) { Reason::Staging } else { reason })
            }
            Criterion::Traffic { .. } => self.reason_of_gap(finding, &minutes, floor).await,
            Criterion::Budget { .. } => {
                let tolls = self.tolls(finding, &minutes, 0.0, &count_bad).await?;
                Ok(self.reason_of_burn(finding, &tolls, &minutes))
            }
        }
    }

    /// Judges failed, rejected or slow requests.
    async fn reason_of_rise(
        &self,
        finding: &Finding,
        symptom: Symptom,
        minutes: &Minutes,
        tolls: &[Toll],
    ) -> Result<Reason, Error> {
        if symptom == Symptom::Failed {
            let reason = self.reason_of_errors(finding, minutes, tolls).await?;
            if reason.is_critical() {
                return Ok(reason);
            }
        }
        // Only rejections can be a change of demand, which is decided before the loss has lasted.
        if minutes.whole == 0 || (!minutes.has_lasted() && symptom != Symptom::Rejected) {
            return Ok(if symptom == Symptom::Rejected { Reason::Demand } else { Reason::Minor });
        }
        let (periods, counts) = minutes.halves();
        // A route that has a later incident of its own is judged in that incident.
        let later = self.known.standing(&finding.app, finding.problem).filter(|other| other.start > finding.start);
        let elsewhere: Vec<&Route> = later.filter_map(Finding::named_route).collect();
        let parts = self.parts(finding, &periods).await?;
        let kept = parts.kept(finding.named_route(), &elsewhere, symptom, &counts, self.sketch());
        Ok(match symptom {
            Symptom::Rejected if kept >= DEMAND_FRACTION => Reason::Demand,
            _ if kept > 1.0 - MOST || !minutes.has_lasted() => Reason::Minor,
            Symptom::SlowerThan(_) => Reason::Slowdown,
            Symptom::Failed | Symptom::Rejected => Reason::LostTraffic,
        })
    }

    /// Judges errors by their number. Errors that have not displaced good requests, such as those of a scanner, are left out.
    async fn reason_of_errors(&self, finding: &Finding, minutes: &Minutes, tolls: &[Toll]) -> Result<Reason, Error> {
        let of_errors = |tolls: &[Toll]| {
            let newest = &tolls[tolls.len().saturating_sub(finding.span_minutes.ceil() as usize)..];
            harm::of_errors(tolls, newest, self.now.since(minutes.range.start))
        };
        if !of_errors(tolls).is_critical() {
            return Ok(Reason::Minor);
        }
        let parts = self.parts(finding, std::slice::from_ref(&minutes.range)).await?;
        let extra = parts.routes_with_extra_errors(self.sketch());
        if let Some(named) = finding.named_route() {
            return Ok(if extra.contains(named) { Reason::Minor } else { of_errors(tolls) });
        }
        let mut tolls = tolls.to_vec();
        for route in extra.into_iter().take(EXTRA_ROUTES_MAX) {
            let own =
                self.series(select(&finding.app, Some(&Group::Route(route)), &each_minute(&minutes.range))).await?;
            for (place, rollup) in own.iter().flat_map(|series| &series.rollups) {
                let toll = &mut tolls[*place];
                let failed = toll.bad.min(Symptom::Failed.counts(rollup, self.sketch()).0 as f64);
                toll.bad -= failed;
                toll.requests -= failed;
            }
        }
        Ok(of_errors(&tolls))
    }

    /// Judges missing traffic. `floor` is the app's floor when the problem began.
    async fn reason_of_gap(&self, finding: &Finding, minutes: &Minutes, floor: Option<f64>) -> Result<Reason, Error> {
        let reason = self.reason_by_floor(finding, minutes, floor).await?;
        // An app that is nearly dead can be both silent and quieter, which must not page twice.
        if reason.is_critical() && !finding.is_dead() && self.known.has_lost_app(&finding.app) {
            return Ok(Reason::Minor);
        }
        // An evening can begin like a loss. The floor from the start of the problem is therefore valid only until a real loss would have
        // paged.
        let valid_minutes = if finding.is_dead() { REACH_MINUTES } else { 2 * HARMFUL_MINUTES as u32 };
        if finding.began_earlier || finding.start.0 >= self.now.ago(valid_minutes) {
            return Ok(reason);
        }
        let days = self.earlier_days(&finding.app, None, self.now.ago(0));
        let current_floor = match floor {
            // After that time, the severity rises only against the current floor. Otherwise the night would look like a further loss.
            Some(floor) if finding.harm.is_some_and(|harm| harm.reason < reason) => {
                days.await?.floor_of_all_days(floor)
            }
            // An app that died during the night becomes critical when its daily traffic should begin.
            None if finding.is_dead() && self.now.ago(0).is_multiple_of(FLOOR_INTERVAL_MINUTES) => {
                days.await?.later_floor(finding.excess)
            }
            _ => return Ok(reason),
        };
        self.reason_by_floor(finding, minutes, current_floor).await
    }

    async fn reason_by_floor(&self, finding: &Finding, minutes: &Minutes, floor: Option<f64>) -> Result<Reason, Error> {
        // An objective says that someone depends on the route, however small it is. Its silence has lasted when it is found.
        if let (Problem::Silent, Some(Group::Route(route))) = (finding.problem, &finding.scope)
            && finding.recovering_since.is_none()
            && self.known.has_route_objective(&finding.app, route, self.now.ago(0))
        {
            return Ok(Reason::Silence);
        }
        let Some(floor) = floor else { return Ok(Reason::Demand) };
        let idle = minutes.counts.iter().rev().take_while(|minute| minute.requests == 0.0).count();
        let silent_minutes = self.now.since(minutes.range.end - idle as u32);
        // The requests of staging keep an app from being silent, although production has stopped.
        let is_certain = |minutes: f64| finding.problem == Problem::Silent || floor * minutes >= GAP_CERTAIN;
        let is_of_app = finding.scope.as_ref().is_none_or(Group::is_environment);
        if is_of_app && silent_minutes >= HARMFUL_SILENT_MINUTES && is_certain(silent_minutes) {
            return Ok(Reason::Silence);
        }

        let last = minutes.last();
        let sum = Counts::sum(last);
        let left = (sum.requests - sum.bad) / last.len().max(1) as f64 / floor;
        // An app that keeps crashing serves as usual between its silent minutes.
        let empty_minutes = last.iter().filter(|minute| minute.requests == 0.0).count() as f64;
        let is_mostly_down = empty_minutes > MOST * HARMFUL_MINUTES as f64 && is_certain(empty_minutes);
        if minutes.has_lasted()
            && ((is_of_app && (left < LOST_FRACTION || is_mostly_down)) || self.has_lost_part(finding, minutes).await?)
        {
            return Ok(Reason::LostTraffic);
        }
        let is_demand = finding.problem == Problem::Quieter && left >= DEMAND_FRACTION;
        Ok(if is_demand { Reason::Demand } else { Reason::Minor })
    }

    /// Returns whether a large part of an app has stopped, although it is dependable.
    async fn has_lost_part(&self, finding: &Finding, minutes: &Minutes) -> Result<bool, Error> {
        let (mut periods, _) = minutes.halves();
        if finding.scope.is_some() {
            // A route that was retired an hour ago is not part of what stops now.
            if minutes.range.start > finding.start.0 && !finding.began_earlier {
                return Ok(false);
            }
            periods[0].start = minutes.range.start;
        }
        let before = self.healthy_period(finding);
        let earlier = self.counts_by_environment(&finding.app, std::slice::from_ref(&before), &|_| 0).await?;
        let staging_rate = earlier[0].staging_requests / before.len() as f64
            - Counts::sum(minutes.last()).staging_requests / HARMFUL_MINUTES as f64;
        let parts = self.parts(finding, &periods).await?;
        let Some((part, rate)) = parts.stopped(staging_rate.max(0.0), self.sketch()) else { return Ok(false) };
        // If that part has its own incident for its silence, that incident pages.
        let mut silences = self.known.standing(&finding.app, Problem::Silent);
        if finding.problem == Problem::Quieter && silences.any(|silence| silence.scope.as_ref() == Some(&part)) {
            return Ok(false);
        }
        Ok(self.earlier_days(&finding.app, Some(&part), periods[0].start).await?.floor(rate).is_some())
    }

    /// Judges a burn. A route or a split app can still have requests of staging, so it pages only if production alone burns fast.
    fn reason_of_burn(&self, finding: &Finding, tolls: &[Toll], minutes: &Minutes) -> Reason {
        let environment = self.objective_of(finding).and_then(|objective| objective.target.environment.as_ref());
        let is_of_staging = environment.map_or_else(
            || Counts::sum(&minutes.counts).staging_bad > 0.0 && !self.burns_fast_by(finding, tolls),
            |environment| self.known.environments.is_staging(environment.as_str()),
        );
        if is_of_staging { Reason::Staging } else { Reason::Budget }
    }

    /// Returns the bad requests of a finding in production, for each of its minutes.
    async fn tolls(
        &self,
        finding: &Finding,
        minutes: &Minutes,
        usual_share: f64,
        count_bad: CountBad<'_>,
    ) -> Result<Vec<Toll>, Error> {
        let toll = |app: &Counts| Toll { requests: app.requests, bad: app.bad, usual: usual_share * app.requests };
        let mut tolls: Vec<Toll> = minutes.counts.iter().map(toll).collect();

        // Routes are not stored by environment, but a route has no more bad requests in production than its app.
        if let Some(route) = finding.measured() {
            let own = self.series(select(&finding.app, Some(&route), &each_minute(&minutes.range))).await?;
            for (place, toll) in tolls.iter_mut().enumerate() {
                let rollup = own.first().and_then(|series| series.of(place));
                let requests = rollup.map_or(0, Rollup::count) as f64;
                toll.bad = toll.bad.min(rollup.map_or(0, count_bad) as f64);
                toll.usual = usual_share * requests;
                if finding.problem == Problem::Burning {
                    toll.requests = toll.requests.min(requests);
                }
            }
        }
        Ok(tolls)
    }
}

impl Minutes {
    fn has_lasted(&self) -> bool {
        self.whole >= HARMFUL_MINUTES
    }

    /// Returns the last whole minutes, at most [`HARMFUL_MINUTES`] of them.
    fn last(&self) -> &[Counts] {
        &self.counts[self.whole.saturating_sub(HARMFUL_MINUTES)..self.whole]
    }

    /// Divides the last whole minutes into periods of half of [`HARMFUL_MINUTES`], and returns the periods and their requests.
    fn halves(&self) -> (Vec<Range<u32>>, Vec<Counts>) {
        let length = HARMFUL_MINUTES / 2;
        let first = self.range.start + (self.whole - self.last().len()) as u32;
        let halves = (first..).step_by(length).zip(self.last().chunks(length));
        halves.map(|(start, counts)| (start..start + counts.len() as u32, Counts::sum(counts))).unzip()
    }
}

fn each_minute(minutes: &Range<u32>) -> Vec<Range<u32>> {
    minutes.clone().map(|minute| minute..minute + 1).collect()
}

fn is_mostly_staging(tolls: &[Toll], minutes: &Minutes) -> bool {
    let staging = Counts::sum(&minutes.counts).staging_bad;
    let production: f64 = tolls.iter().map(|toll| toll.bad - toll.usual).sum();
    staging > 0.0 && staging >= STAGING_PART * (staging + production)
}
