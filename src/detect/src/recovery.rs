//! Follows an open incident: decides whether its series is as it was before the incident began.

use crate::history::{DAY_MINUTES, History, Now};
use crate::incident::{Criterion, Ending, Finding, Group};
use crate::reader::Reader;
use crate::source::Error;
use crate::statistics::{Tally, highest, suffixes};
use crate::traffic::daily_rate;
use crate::tuning::{CERTAIN, CLEAR, CURRENT_MINUTES, FOLLOWED_MINUTES, MISSING_DAYS_MAX, RETURN_DEVIATIONS};
use hourmark_model::domain::{Minute, SketchConfig};

/// The first minute without a problem, and why it has ended.
pub type End = (u32, Ending);

impl Reader<'_> {
    /// Updates the numbers of a finding, and returns its end if it has one. Budgets are followed with their objectives.
    pub async fn follow(&self, finding: &mut Finding) -> Result<Option<End>, Error> {
        let mut history = self.followed_history(finding).await?;
        let mut end = end(finding, &history, self.sketch());
        if let (Some((back_from, Ending::Recovered)), Criterion::Traffic { .. }) = (end, finding.criterion)
            && self.age(finding) > FOLLOWED_MINUTES
        {
            end = Some(self.end_of_gap(finding, back_from).await?);
        }
        if end.is_none_or(|(_, ending)| ending == Ending::Recovered) {
            // An incident of version 1 has no peak yet.
            if finding.latest.is_none() {
                finding.peak = Some(finding.reading());
            }
            // A problem that outlasts its version or instance has another cause by now.
            if matches!((&finding.cause, finding.criterion), (Some(Group::Label(_)), Criterion::Share { .. }))
                && finding.cause != finding.scope
                && self.today(&finding.app, finding.cause.as_ref(), CURRENT_MINUTES).await?.active().next().is_none()
            {
                finding.cause = None;
            }
            if finding.measured() != finding.scope {
                let minutes = self.followed_minutes(finding);
                history.today = self.today(&finding.app, finding.measured().as_ref(), minutes).await?;
            }
            finding.measure(&history, self.sketch());
        }
        Ok(end)
    }

    /// Late events can fill more of a gap than one check reads, so this repeats earlier checks for as long as they find an earlier end.
    async fn end_of_gap(&self, finding: &Finding, mut back_from: u32) -> Result<End, Error> {
        loop {
            let then = Minute(back_from.max(finding.start.0 + FOLLOWED_MINUTES));
            let found = match self.at(Now(then.start())).followed_history(finding).await {
                Err(Error::NoMinutes(_)) => None,
                history => end(finding, &history?, self.sketch()),
            };
            match found {
                Some(withdrawn @ (_, Ending::Withdrawn)) => return Ok(withdrawn),
                Some((earlier, Ending::Recovered)) if earlier < back_from => back_from = earlier,
                _ => return Ok((back_from, Ending::Recovered)),
            }
        }
    }

    async fn followed_history(&self, finding: &Finding) -> Result<History, Error> {
        let (now, scope) = (self.now, finding.scope.as_ref());
        let minutes = self.followed_minutes(finding);
        let today = self.today(&finding.app, scope, minutes).await?;
        let mut days = Vec::new();
        if matches!(finding.criterion, Criterion::Traffic { .. }) && today.active().next().is_some() {
            // The days since the start have the problem too.
            days = self.days(&finding.app, scope, now.last(minutes), self.age(finding) / DAY_MINUTES).await?;
        }
        Ok(History { now, today, days, from: finding.start.0, is_part: scope.is_some() })
    }

    fn followed_minutes(&self, finding: &Finding) -> u32 {
        self.age(finding).clamp(1, FOLLOWED_MINUTES)
    }

    /// Returns the whole minutes since a finding began.
    fn age(&self, finding: &Finding) -> u32 {
        self.now.ago(0).saturating_sub(finding.start.0)
    }
}

fn end(finding: &Finding, history: &History, sketch: &SketchConfig) -> Option<End> {
    let History { now, today, .. } = history;
    match finding.criterion {
        Criterion::Share { symptom, usual, tolerated, found } => {
            let tallies = symptom.tallies(&today.minutes, sketch);
            let Some(last) = tallies.iter().rposition(|tally| tally.trials > 0.0) else {
                return Some((today.start, Ending::Expired));
            };
            let idle_from = today.start + last as u32 + 1;
            // A bad version is rolled back, and a bad instance is taken out.
            let is_removed = matches!(finding.scope, Some(Group::Label(_)))
                && now.since(idle_from) * finding.excess / found >= CERTAIN
                && idle_from <= now.ago(CURRENT_MINUTES);
            let end = if is_removed {
                idle_from
            } else {
                today.start + healthy_from(&tallies, usual, tolerated, found)? as u32
            };
            (end <= now.ago(CURRENT_MINUTES)).then_some((end, Ending::Recovered))
        }
        Criterion::Traffic { .. } if now.ago(MISSING_DAYS_MAX * DAY_MINUTES) > finding.start.0 => {
            Some((now.ago(0), Ending::Expired))
        }
        Criterion::Traffic { rate, scale, left } => {
            let end = traffic_back_from(history, rate, scale, left)?;
            if end <= finding.start.0 {
                return Some((finding.start.0, Ending::Withdrawn));
            }
            (end <= now.ago(CURRENT_MINUTES)).then_some((end, Ending::Recovered))
        }
        Criterion::Budget { .. } => None,
    }
}

/// Returns the position from which the share is tolerable, and clearly the usual one.
fn healthy_from(tallies: &[Tally], usual: f64, tolerated: f64, found: f64) -> Option<usize> {
    // A relapse in the newest minutes would be diluted by the healthy ones before it.
    if suffixes(tallies).take(CURRENT_MINUTES as usize).any(|(_, sum)| sum.evidence_for(found, usual) >= CLEAR) {
        return None;
    }
    // A problem is found when it is at its worst, so half of it is still a problem.
    let found = found.midpoint(usual);
    let tolerable = suffixes(tallies).filter(|(_, sum)| sum.share() <= tolerated);
    let (index, sum) = highest(tolerable, |(_, sum)| sum.evidence_for(usual, found))?;
    // A quiet series may never gather the evidence.
    let is_all_healthy = tallies.len() >= FOLLOWED_MINUTES as usize
        && tallies.iter().copied().sum::<Tally>().share() <= tolerated.min(found.midpoint(usual));
    if is_all_healthy { Some(0) } else { (sum.evidence_for(usual, found) >= CLEAR).then_some(index) }
}

/// Returns the minute from which the rate is closer to the expected one than to the dropped one.
fn traffic_back_from(history: &History, rate: f64, scale: Option<f64>, left: f64) -> Option<u32> {
    let History { now, today, days, .. } = history;
    let end = now.settled();
    let daily = daily_rate(days, &(end - 2 * CURRENT_MINUTES..end));
    let border = left.midpoint(1.0) * daily.zip(scale).map_or(rate, |(daily, scale)| daily * scale);
    let surplus = |start: &u32| (today.rate(*start..end) - border) * f64::from(end - start);
    let start = highest(today.start..end, surplus)?;
    (surplus(&start) > RETURN_DEVIATIONS * (left * border * f64::from(end - start)).sqrt()).then_some(start)
}
