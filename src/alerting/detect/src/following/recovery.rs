//! Follows an open incident: decides whether its series has returned to the state before the incident.
//!
//! The series is compared with the finding's [`Criterion`], and not with its recent past, in which a lasting problem would look usual.
//! A recovery counts once it has lasted for [`CURRENT_MINUTES`]. Until then, the incident is *recovering*. Budgets are followed with their
//! objectives, in `burn`.

use crate::confirming::traffic::daily_rate;
use crate::input::history::{DAY_MINUTES, History, Now};
use crate::input::reader::Reader;
use crate::input::source::Error;
use crate::measures::statistics::{Tally, highest, suffixes};
use crate::records::incident::{Criterion, Ending, Finding, Group};
use crate::tuning::{
    CERTAIN, CLEAR, CURRENT_MINUTES, FOLLOWED_MINUTES, MISSING_DAYS_MAX, RELAPSE_MINUTES, RETURN_DEVIATIONS,
};
use hourmark_model::domain::{Minute, Rollup, SketchConfig};

// A check must read enough minutes to see that a recovery has lasted.
const _: () = assert!(CURRENT_MINUTES < FOLLOWED_MINUTES && RELAPSE_MINUTES <= FOLLOWED_MINUTES);

/// The first minute without the problem, and why the problem has ended.
pub type End = (u32, Ending);

/// The shares of bad requests of a [`Criterion::Share`].
#[derive(Clone, Copy)]
struct Shares {
    usual: f64,
    tolerated: f64,
    found: f64,
}

impl Shares {
    /// A problem is usually found at its worst, so a recovery is tested against half of the rise. For example, after a rise from 1% to 21%,
    /// the share must fit 1% clearly better than 11%.
    fn halved(self) -> f64 {
        self.found.midpoint(self.usual)
    }
}

impl Reader<'_> {
    /// Updates the numbers of a finding, and returns its end if it has one.
    pub async fn follow(&self, finding: &mut Finding) -> Result<Option<End>, Error> {
        let history = self.followed_history(finding).await?;
        let mut end = end(finding, &history, self.sketch());
        let mut recovery = recovery_start(finding, &history, self.sketch());

        // The app as a whole cannot recover while another of its routes has the same problem.
        if end.is_none() && finding.scope.is_none() && self.known.has_sibling(finding) {
            let of_route = Finding { scope: finding.measured(), ..finding.clone() };
            let history = self.followed_history(&of_route).await?;
            end = self::end(&of_route, &history, self.sketch());
            recovery = recovery_start(&of_route, &history, self.sketch());
        }

        let recovered = end.filter(|(_, ending)| *ending == Ending::Recovered).map(|(minute, _)| minute);
        if let Some(from) = recovered.or(recovery)
            && !self.holds_despite_losses(finding, from).await?
        {
            end.take_if(|_| recovered.is_some());
            recovery = None;
        }
        // A problem that has returned once will probably do so again, and must not page each time.
        if finding.harm.is_some_and(|harm| harm.is_relapse) {
            end.take_if(|(minute, ending)| *ending == Ending::Recovered && *minute > self.now.ago(RELAPSE_MINUTES));
        }

        // Missing traffic may have returned before the first minute that was read.
        if let Some((back_from, Ending::Recovered)) = end
            && matches!(finding.criterion, Criterion::Traffic { .. })
            && self.age(finding) > FOLLOWED_MINUTES
        {
            end = Some(self.end_of_gap(finding, back_from).await?);
        }

        finding.recovering_since = recovery.filter(|_| end.is_none()).map(|minute| Minute(minute).max(finding.start));

        // The unread minutes would look like a silence, and make the incident worse.
        if end.is_none() && self.awaits_source(finding) {
            return Ok(None);
        }
        // An expired incident has nothing to measure, and a withdrawn incident was a false alarm.
        if end.is_none_or(|(_, ending)| ending == Ending::Recovered) {
            self.refresh(finding, history).await?;
        }
        if end.is_none() {
            self.judge_again(finding).await?;
        }
        Ok(end)
    }

    /// Updates the cause and the readings of a finding. `history` holds the minutes of the finding's scope.
    async fn refresh(&self, finding: &mut Finding, mut history: History) -> Result<(), Error> {
        // An incident of version 1 has no peak yet.
        if finding.latest.is_none() {
            finding.peak = Some(finding.reading());
        }

        // A problem that outlasts its version or instance has another cause by now.
        if self.has_outlasted_cause(finding).await? {
            finding.cause = None;
        }

        // The numbers of a recovery say nothing about the cause.
        if finding.contrast.is_some() {
            finding.contrast = self.contrast(finding).await?.or(finding.contrast);
        }

        // The numbers describe a route or the whole app, which need not be the part in which the problem was found.
        let gauged = finding.gauged();
        if gauged != finding.scope {
            history.today = self.today(&finding.app, gauged.as_ref(), self.followed_minutes(finding)).await?;
        }
        finding.measure(&history, self.sketch());
        Ok(())
    }

    /// Returns whether bad requests are blamed on a label that has no requests any more.
    async fn has_outlasted_cause(&self, finding: &Finding) -> Result<bool, Error> {
        let blames_label = matches!(finding.cause, Some(Group::Label(_)));
        let has_bad_requests = matches!(finding.criterion, Criterion::Share { .. });
        // If the label is also the scope, the incident ends when the label disappears.
        if !blames_label || !has_bad_requests || finding.cause == finding.scope {
            return Ok(false);
        }
        let recent = self.today(&finding.app, finding.cause.as_ref(), CURRENT_MINUTES).await?;
        Ok(recent.active().next().is_none())
    }

    /// Returns the end of a long gap. Late events can fill more of a gap than one check reads, so this repeats earlier checks as long as
    /// they find an earlier end.
    async fn end_of_gap(&self, finding: &Finding, mut back_from: u32) -> Result<End, Error> {
        let age = self.age(finding);
        assert!(age > FOLLOWED_MINUTES, "one check reads all of a gap that began {age} minutes ago");
        loop {
            // The check that reads the first minutes of the incident is the earliest one that can add anything.
            let then = Minute(back_from.max(finding.start.0 + FOLLOWED_MINUTES));
            let found = match self.at(Now(then.start())).followed_history(finding).await {
                Err(Error::NoMinutes(_)) => None,
                history => end(finding, &history?, self.sketch()),
            };
            match found {
                Some(withdrawn @ (_, Ending::Withdrawn)) => return Ok(withdrawn),
                // Each repetition moves the end back, so the loop ends.
                Some((earlier, Ending::Recovered)) if earlier < back_from => back_from = earlier,
                _ => return Ok((back_from, Ending::Recovered)),
            }
        }
    }

    /// Reads the last minutes of a finding's scope. Earlier days are read only for a gap whose series has events again.
    async fn followed_history(&self, finding: &Finding) -> Result<History, Error> {
        let scope = finding.scope.as_ref();
        let minutes = self.followed_minutes(finding);
        let today = self.today(&finding.app, scope, minutes).await?;

        let mut days = Vec::new();
        if matches!(finding.criterion, Criterion::Traffic { .. }) && today.active().next().is_some() {
            // The days since the start have the problem too.
            let days_skipped = self.age(finding) / DAY_MINUTES;
            days = self.days(&finding.app, scope, self.now.last(minutes), days_skipped).await?;
        }
        Ok(History {
            now: self.now,
            today,
            days,
            from: finding.start.0,
            is_part: scope.is_some(),
            vetoes: self.known.vetoes.clone(),
        })
    }

    fn followed_minutes(&self, finding: &Finding) -> u32 {
        self.age(finding).clamp(1, FOLLOWED_MINUTES)
    }

    /// Returns the whole minutes since a finding began.
    fn age(&self, finding: &Finding) -> u32 {
        self.now.ago(0).saturating_sub(finding.start.0)
    }
}

/// Returns the end of a finding, if its history shows one.
fn end(finding: &Finding, history: &History, sketch: &SketchConfig) -> Option<End> {
    let History { now, today, .. } = history;
    match finding.criterion {
        Criterion::Share { symptom, usual, tolerated, found } => {
            let tallies = symptom.tallies(&today.minutes, sketch);
            end_of_bad_requests(finding, history, &tallies, Shares { usual, tolerated, found })
        }
        Criterion::Traffic { .. } if now.ago(MISSING_DAYS_MAX * DAY_MINUTES) > finding.start.0 => {
            Some((now.ago(0), Ending::Expired))
        }
        Criterion::Traffic { rate, scale, left } => {
            let back_from = traffic_back_from(history, rate, scale, left)?;
            // If nothing is missing any more, the events were only late.
            if back_from <= finding.start.0 {
                return Some((finding.start.0, Ending::Withdrawn));
            }
            lasting_recovery(back_from, *now)
        }
        Criterion::Budget { .. } => None,
    }
}

/// Returns whether an open incident would have ended within these minutes; `None` unless its criterion is a share of bad requests.
pub fn has_recovered_in(criterion: Criterion, minutes: &[Rollup], sketch: &SketchConfig) -> Option<bool> {
    let Criterion::Share { symptom, usual, tolerated, found } = criterion else { return None };
    let tallies = symptom.tallies(minutes, sketch);
    Some((1..=tallies.len()).any(|end| {
        let followed = &tallies[end.saturating_sub(FOLLOWED_MINUTES as usize)..end];
        let has_expired =
            followed.len() == FOLLOWED_MINUTES as usize && followed.iter().all(|tally| tally.trials == 0.0);
        has_expired
            || healthy_from(followed, Shares { usual, tolerated, found })
                .is_some_and(|index| followed.len() - index >= CURRENT_MINUTES as usize)
    }))
}

/// Returns the minute since which a finding's symptom is clearly absent, however short that time is.
fn recovery_start(finding: &Finding, history: &History, sketch: &SketchConfig) -> Option<u32> {
    let today = &history.today;
    match finding.criterion {
        Criterion::Share { symptom, usual, tolerated, found } => {
            let shares = Shares { usual, tolerated, found };
            let tallies = symptom.tallies(&today.minutes, sketch);
            removed_from(finding, history, &tallies, shares).or_else(|| {
                let (index, _) = healthiest_part(&tallies, shares).filter(|(_, evidence)| *evidence >= CLEAR)?;
                (!has_relapsed(&tallies[index..], shares)).then_some(today.start + index as u32)
            })
        }
        Criterion::Traffic { rate, scale, left } => {
            // The traffic of a crash loop returns, and then stops again.
            let has_requests = today.samples(history.now.settled() - 1..history.now.end()) > 0.0;
            traffic_back_from(history, rate, scale, left).filter(|_| has_requests)
        }
        Criterion::Budget { .. } => None,
    }
}

/// Returns the end of a rise of bad requests. `tallies` has one tally for each of today's minutes.
fn end_of_bad_requests(finding: &Finding, history: &History, tallies: &[Tally], shares: Shares) -> Option<End> {
    let History { now, today, .. } = history;
    assert_eq!(tallies.len(), today.minutes.len(), "positions in the tallies stand for minutes");
    if tallies.iter().all(|tally| tally.trials == 0.0) {
        return Some((today.start, Ending::Expired));
    }
    if let Some(end) = removed_from(finding, history, tallies, shares).and_then(|from| lasting_recovery(from, *now)) {
        return Some(end);
    }

    let index = healthy_from(tallies, shares)?;
    assert!(index < tallies.len(), "the recovery is at position {index} of {} minutes", tallies.len());
    lasting_recovery(today.start + index as u32, *now)
}

/// Returns the minute from which the label's value of a finding has certainly had no requests. A bad version is rolled back, and a bad
/// instance is taken out. Its label then has no requests that could become healthy.
fn removed_from(finding: &Finding, history: &History, tallies: &[Tally], shares: Shares) -> Option<u32> {
    let last_active = tallies.iter().rposition(|tally| tally.trials > 0.0)?;
    let idle_from = history.today.start + last_active as u32 + 1;
    let missing_requests = history.now.since(idle_from) * finding.excess / shares.found;
    (matches!(finding.scope, Some(Group::Label(_))) && missing_requests >= CERTAIN).then_some(idle_from)
}

/// Returns a recovery in this minute, if it has lasted long enough to be more than a pause.
fn lasting_recovery(minute: u32, now: Now) -> Option<End> {
    (minute <= now.ago(CURRENT_MINUTES)).then_some((minute, Ending::Recovered))
}

/// Returns the position from which the share is tolerable and clearly back at its usual level.
fn healthy_from(tallies: &[Tally], shares: Shares) -> Option<usize> {
    if has_relapsed(tallies, shares) {
        return None;
    }
    let (index, evidence) = healthiest_part(tallies, shares)?;

    // A quiet series may never gather the evidence, so it is enough that all the minutes that are read look healthy.
    let overall_share = tallies.iter().copied().sum::<Tally>().share();
    let share_max = shares.tolerated.min(shares.halved().midpoint(shares.usual));
    if tallies.len() >= FOLLOWED_MINUTES as usize && overall_share <= share_max {
        return Some(0);
    }
    (evidence >= CLEAR).then_some(index)
}

/// Returns whether the newest minutes show the problem. The healthy minutes before a relapse would dilute it.
fn has_relapsed(tallies: &[Tally], Shares { usual, found, .. }: Shares) -> bool {
    suffixes(tallies).take(CURRENT_MINUTES as usize).any(|(_, sum)| sum.evidence_for(found, usual) >= CLEAR)
}

/// Returns the position from which the share is tolerable and fits its usual level best, and the evidence for that level.
fn healthiest_part(tallies: &[Tally], shares: Shares) -> Option<(usize, f64)> {
    let tolerable = suffixes(tallies).filter(|(_, sum)| sum.share() <= shares.tolerated);
    let parts = tolerable.map(|(index, sum)| (index, sum.evidence_for(shares.usual, shares.halved())));
    highest(parts, |(_, evidence)| *evidence)
}

/// Returns the minute from which the rate is closer to the expected rate than to the rate during the gap.
///
/// `rate`, `scale` and `left` are those of a [`Criterion::Traffic`].
fn traffic_back_from(history: &History, rate: f64, scale: Option<f64>, left: f64) -> Option<u32> {
    let History { now, today, days, .. } = history;
    let end = now.settled();

    // Traffic changes with the time of day, so earlier days predict it better than the rate before the incident does.
    let daily = daily_rate(days, &(end - 2 * CURRENT_MINUTES..end));
    let expected_rate = daily.zip(scale).map_or(rate, |(daily, scale)| daily * scale);
    let border_rate = left.midpoint(1.0) * expected_rate;

    // Each minute above the border adds to the surplus, and each one below it subtracts, so the surplus peaks at the return.
    let surplus = |start: &u32| (today.rate(*start..end) - border_rate) * f64::from(end - start);
    let start = highest(today.start..end, surplus)?;

    // The remaining traffic can exceed the border by chance. After a complete silence, there is no such noise.
    let deviation = (left * border_rate * f64::from(end - start)).sqrt();
    (surplus(&start) > RETURN_DEVIATIONS * deviation).then_some(start)
}
