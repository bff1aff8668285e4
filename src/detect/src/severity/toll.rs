//! Reads what the rules in `harm` need: the requests of production since a problem began, and the app's floor on earlier days.

use crate::input::history::{DAY_MINUTES, WEEK_DAYS, hour_of};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::symptom::Symptom;
use crate::records::incident::{Criterion, Finding, Group, Problem};
use crate::records::place::environment_in_name;
use crate::severity::harm::{self, HARMFUL_SLOWDOWN, Harm, Loss, Reason, Toll, is_staging};
use crate::tuning::{FOLLOWED_MINUTES, GAP_CERTAIN, SILENT_MINUTES, STAGING_PART};
use hourmark_model::domain::{AppId, LabelName, MINUTES, Minute, NS_PER_MS, ResponseTime, Rollup};
use hourmark_scan::LabelFilter;
use std::ops::Range;

/// The floor looks this far around the time of a problem, which covers a change of the clocks.
const FLOOR_REACH_MINUTES: u32 = 90;

/// The quietest time of a day is two neighboring blocks of this length.
const FLOOR_BLOCK_MINUTES: u32 = 5;

/// A floor takes a week of rollups to read, so a silent app without one is looked at only this often.
const FLOOR_INTERVAL_MINUTES: u32 = 10;

/// Counts the bad requests of a rollup.
type CountBad<'a> = &'a (dyn Fn(&Rollup) -> u64 + Sync);

/// The requests of an app in one period.
#[derive(Clone, Copy, Default)]
struct Counts {
    /// These two are of production, which includes the events without an environment.
    requests: f64,
    bad: f64,
    staging_bad: f64,
}

impl Reader<'_> {
    /// Judges a new finding that has its numbers.
    pub async fn judge(&self, finding: &mut Finding) -> Result<(), Error> {
        let mut harm = Harm { reason: Reason::Demand, floor: None, is_relapse: self.known.is_relapse(finding) };
        if matches!(finding.problem, Problem::Silent | Problem::Quieter | Problem::Rejecting) {
            let rate = self.rate_before(finding).await?;
            let floor = harm::floor(self.quietest_rates(&finding.app, finding.start.0).await?, rate);
            // An objective says that someone depends on the app at all times.
            harm.floor = floor.or((rate > 0.0 && self.known.has_objective(&finding.app)).then_some(rate));
        }
        finding.harm = Some(harm);
        self.raise(finding, Reason::Minor).await
    }

    /// Raises the severity of a finding, if it follows the harm and that has grown.
    pub async fn judge_again(&self, finding: &mut Finding) -> Result<(), Error> {
        self.raise(finding, Reason::Demand).await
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
        finding.stop_blaming_staging();
        Ok(())
    }

    async fn reason(&self, finding: &Finding, floor: Option<f64>) -> Result<Reason, Error> {
        if harm::is_staging_prefix(environment_in_name(&finding.app)) && !self.has_production_label(finding).await? {
            return Ok(Reason::Staging);
        }
        let minutes = finding.start.0.max(self.now.ago(FOLLOWED_MINUTES))..self.now.end();
        let whole_minutes = self.now.settled().saturating_sub(minutes.start) as usize;
        let (tolls, counts) = self.tolls(finding, minutes.clone()).await?;
        let reason = match finding.problem {
            Problem::Failing => {
                let newest = &tolls[tolls.len().saturating_sub(finding.span_minutes.ceil() as usize)..];
                harm::of_errors(&tolls, newest, self.now.since(minutes.start))
            }
            Problem::Slower => harm::of_slowdown(&tolls[..whole_minutes]),
            Problem::Burning => return Ok(self.reason_of_burn(finding, &tolls, &counts)),
            Problem::Silent | Problem::Quieter | Problem::Rejecting => {
                let idle = counts.iter().rev().take_while(|minute| minute.requests == 0.0).count();
                let silent_minutes = self.now.since(minutes.end - idle as u32);
                return self.reason_of_loss(finding, &tolls[..whole_minutes], silent_minutes, floor).await;
            }
        };
        Ok(if !reason.is_critical() && is_mostly_staging(&tolls, &counts) { Reason::Staging } else { reason })
    }

    async fn reason_of_loss(
        &self,
        finding: &Finding,
        tolls: &[Toll],
        silent_minutes: f64,
        floor: Option<f64>,
    ) -> Result<Reason, Error> {
        let loss = match (finding.problem, &finding.scope) {
            (Problem::Silent, None) => Loss::App(silent_minutes),
            (Problem::Silent, Some(_)) => Loss::Route(finding.excess),
            // The requests of staging keep an app from being silent, although production has stopped.
            (Problem::Quieter, None)
                if silent_minutes >= SILENT_MINUTES
                    && floor.is_some_and(|floor| floor * silent_minutes >= GAP_CERTAIN) =>
            {
                Loss::App(silent_minutes)
            }
            _ => Loss::Part,
        };
        let reason = harm::of_loss(loss, tolls, floor);
        // An app that is nearly dead can be both silent and quieter, which must not page twice.
        if reason.is_critical() && !finding.is_dead() && self.known.has_lost_app(&finding.app) {
            return Ok(Reason::Minor);
        }
        if finding.began_earlier || finding.start.0 >= self.now.ago(FLOOR_REACH_MINUTES) {
            return Ok(reason);
        }
        let quietest = self.quietest_rates(&finding.app, self.now.ago(0));
        let current_floor = match (floor, loss) {
            // Hours later, the night would pass for a further loss.
            (Some(floor), _) if finding.harm.is_some_and(|harm| harm.reason < reason) => {
                harm::floor(quietest.await?, floor)
            }
            // An app that has died in the night is missed when its day begins.
            (None, Loss::App(_)) if self.now.ago(0).is_multiple_of(FLOOR_INTERVAL_MINUTES) => {
                harm::later_floor(quietest.await?, finding.excess)
            }
            _ => floor,
        };
        Ok(harm::of_loss(loss, tolls, current_floor))
    }

    /// Returns whether events around the start of a problem name an environment of production. That overrules the app's name.
    async fn has_production_label(&self, finding: &Finding) -> Result<bool, Error> {
        let hours = [finding.start.0.saturating_sub(MINUTES), finding.start.0].map(hour_of);
        let series = self.series(by_environment(&finding.app, &hours)).await?;
        Ok(series.iter().filter_map(|series| series.route.as_ref()).any(|name| !is_staging(name.as_str())))
    }

    /// An objective without an environment counts staging too. It still pages only for what production spends.
    fn reason_of_burn(&self, finding: &Finding, tolls: &[Toll], counts: &[Counts]) -> Reason {
        let environment = self.objective_of(finding).and_then(|objective| objective.target.environment.as_ref());
        let is_of_staging = environment.map_or_else(
            || counts.iter().any(|minute| minute.staging_bad > 0.0) && !self.burns_fast_by(finding, tolls),
            |environment| is_staging(environment.as_str()),
        );
        if is_of_staging { Reason::Staging } else { Reason::Budget }
    }

    /// Returns the minutes of a finding, and those of its whole app.
    async fn tolls(&self, finding: &Finding, minutes: Range<u32>) -> Result<(Vec<Toll>, Vec<Counts>), Error> {
        let (symptom, usual_share) = match finding.criterion {
            Criterion::Share { symptom: Symptom::Failed, usual, .. } => (Symptom::Failed, usual),
            Criterion::Share { symptom: Symptom::SlowerThan(limit), .. } => {
                let ms = HARMFUL_SLOWDOWN * finding.usual_median_ms.unwrap_or(limit.as_ms());
                (Symptom::SlowerThan(ResponseTime((ms * NS_PER_MS as f64) as u64)), 0.0)
            }
            _ => (Symptom::Rejected, 0.0),
        };
        let objective = self.objective_of(finding).filter(|_| finding.problem == Problem::Burning);
        let count_bad = |rollup: &Rollup| match objective {
            Some(objective) => objective.bad_count(rollup, self.sketch()),
            None => symptom.counts(rollup, self.sketch()).0,
        };
        let periods: Vec<_> = minutes.map(|minute| minute..minute + 1).collect();
        let counts = self.counts_by_environment(&finding.app, &periods, &count_bad).await?;
        let toll = |app: &Counts| Toll { requests: app.requests, bad: app.bad, usual: usual_share * app.requests };
        let mut tolls: Vec<Toll> = counts.iter().map(toll).collect();

        // Routes are not stored by environment, but a route has no more bad requests in production than its app.
        if let Some(route) = finding.measured().filter(|_| symptom != Symptom::Rejected || objective.is_some()) {
            let own = self.series(select(&finding.app, Some(&route), &periods)).await?;
            for (place, toll) in tolls.iter_mut().enumerate() {
                let rollup = own.first().and_then(|series| series.of(place));
                let requests = rollup.map_or(0, Rollup::count) as f64;
                toll.bad = toll.bad.min(rollup.map_or(0, count_bad) as f64);
                toll.usual = usual_share * requests;
                if objective.is_some() {
                    toll.requests = requests;
                }
            }
        }
        Ok((tolls, counts))
    }

    /// Returns the requests per minute without a 4xx status that production had before a problem.
    async fn rate_before(&self, finding: &Finding) -> Result<f64, Error> {
        match self.served_rates(&finding.app, &[self.healthy_period(finding)]).await {
            Err(Error::NoMinutes(_)) => Ok(finding.excess),
            rates => Ok(rates?[0]),
        }
    }

    /// Returns the lowest rate around a time on each of the last days on which the app existed, as far as they have minutes.
    async fn quietest_rates(&self, app: &AppId, minute: u32) -> Result<Vec<f64>, Error> {
        let first_hour = hour_of(minute.saturating_sub((WEEK_DAYS + 1) * DAY_MINUTES)).start;
        let hours: Vec<_> = (first_hour..minute).step_by(MINUTES as usize).map(hour_of).collect();
        let series = self.series(select(app, None, &hours)).await?;
        let mut from =
            series.first().and_then(|series| series.rollups.first()).map_or(minute, |(place, _)| hours[*place].end);
        let block_count = 2 * FLOOR_REACH_MINUTES / FLOOR_BLOCK_MINUTES;
        loop {
            let days = (1..=WEEK_DAYS).rev().map(|days| minute - days * DAY_MINUTES - FLOOR_REACH_MINUTES);
            let starts = days
                .filter(|start| *start >= from)
                .flat_map(|start| (0..block_count).map(move |block| start + block * FLOOR_BLOCK_MINUTES));
            let blocks: Vec<_> = starts.map(|start| start..start + FLOOR_BLOCK_MINUTES).collect();
            let lowest =
                |day: &[f64]| day.windows(2).map(|pair| pair[0].midpoint(pair[1])).fold(f64::INFINITY, f64::min);
            match self.served_rates(app, &blocks).await {
                Err(Error::NoMinutes(hour)) if Minute::all_of(hour).end.0 > from => from = Minute::all_of(hour).end.0,
                rates => return Ok(rates?.chunks(block_count as usize).map(lowest).collect()),
            }
        }
    }

    async fn served_rates(&self, app: &AppId, periods: &[Range<u32>]) -> Result<Vec<f64>, Error> {
        let rejected = |rollup: &Rollup| Symptom::Rejected.counts(rollup, self.sketch()).0;
        let counts = self.counts_by_environment(app, periods, &rejected).await?;
        Ok(counts.iter().zip(periods).map(|(app, period)| (app.requests - app.bad) / period.len() as f64).collect())
    }

    async fn counts_by_environment(
        &self,
        app: &AppId,
        periods: &[Range<u32>],
        count_bad: CountBad<'_>,
    ) -> Result<Vec<Counts>, Error> {
        let mut counts = vec![Counts::default(); periods.len()];
        if periods.is_empty() {
            return Ok(counts);
        }
        for series in self.series(by_environment(app, periods)).await? {
            for (place, rollup) in &series.rollups {
                let sum = &mut counts[*place];
                let (requests, bad) = (rollup.count() as f64, count_bad(rollup) as f64);
                match &series.route {
                    None => *sum = Counts { requests, bad, ..Counts::default() },
                    Some(environment) if is_staging(environment.as_str()) => {
                        sum.requests = (sum.requests - requests).max(0.0);
                        sum.bad = (sum.bad - bad).clamp(0.0, sum.requests);
                        sum.staging_bad += bad;
                    }
                    Some(_) => {}
                }
            }
        }
        Ok(counts)
    }
}

impl Finding {
    /// Removes a cause in staging once production is affected. Staging still stands out for a while if it has failed for longer.
    pub(crate) fn stop_blaming_staging(&mut self) {
        let blames_staging = matches!(&self.cause, Some(Group::Label(label))
            if label.name.as_str() == LabelName::ENVIRONMENT && is_staging(label.value.as_str()));
        if blames_staging && self.reason().is_some_and(Reason::is_critical) {
            self.cause = None;
        }
    }
}

fn by_environment(app: &AppId, periods: &[Range<u32>]) -> Selection {
    let labels = LabelFilter::Each(LabelName::ENVIRONMENT.parse().expect("it is a standard name"));
    Selection { labels, ..select(app, None, periods) }
}

fn is_mostly_staging(tolls: &[Toll], counts: &[Counts]) -> bool {
    let staging: f64 = counts.iter().map(|minute| minute.staging_bad).sum();
    let production: f64 = tolls.iter().map(|toll| toll.bad - toll.usual).sum();
    staging > 0.0 && staging >= STAGING_PART * (staging + production)
}
