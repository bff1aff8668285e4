//! Recognizes traffic that has only moved between the routes of an app, or between its names.

use crate::confirming::traffic::{Gap, before};
use crate::input::history::DAY_MINUTES;
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::symptom::Symptom;
use crate::records::incident::{Criterion, Finding, Group, Problem};
use crate::tuning::{HISTORY_MINUTES, LATER_MINUTES, MAJORITY, MOST, ROLLOUT_MINUTES};
use hourmark_model::domain::{AppId, Rollup};
use hourmark_scan::{RouteFilter, SeriesRollups};
use std::ops::Range;

const JUST_BEFORE_MINUTES: u32 = 10;

impl Reader<'_> {
    /// Returns whether an app is slower mostly because its slow routes are called more often.
    pub async fn is_change_of_mix(&self, finding: &Finding) -> Result<bool, Error> {
        let (Problem::Slower, None, Criterion::Share { symptom, usual, .. }) =
            (finding.problem, &finding.scope, finding.criterion)
        else {
            return Ok(false);
        };
        let start = finding.start.0;
        let series = self.routes(&finding.app, [self.healthy_period(finding), start..self.now.end()]).await?;
        let Some((whole, routes)) = series.split_first() else { return Ok(false) };
        let tally = |series: &SeriesRollups, place: usize| {
            series.of(place).map(|rollup| symptom.tally(rollup, self.sketch())).unwrap_or_default()
        };
        let expected = |series: &SeriesRollups| tally(series, 0).share() * tally(series, 1).trials;
        let added_by_mix = routes.iter().map(expected).sum::<f64>() - expected(whole);
        Ok(added_by_mix >= MOST * tally(whole, 1).excess(usual))
    }

    /// Returns whether most of the missing traffic has only moved: from a route to new routes, or from a label's value to other values.
    pub async fn is_replaced(&self, app: &AppId, part: &Group, gap: Gap) -> Result<bool, Error> {
        if matches!(part, Group::Label(_)) {
            let whole = self.today(app, None, HISTORY_MINUTES).await?;
            // A peak that has begun shortly before the gap must not pass for traffic that the other values have gained.
            let earlier = whole.rate(before(gap.start)).max(whole.rate(gap.start - JUST_BEFORE_MINUTES..gap.start));
            return Ok(earlier - whole.rate(gap.start..self.now.settled()) < MOST * gap.rate);
        }
        let series = self.routes(app, [before(gap.start - ROLLOUT_MINUTES), gap.start..self.now.end()]).await?;
        // A route that was removed by mistake turns into 404 responses.
        let is_served = |rollup: &&Rollup| Symptom::Rejected.tally(rollup, self.sketch()).share() < MAJORITY;
        let new = series.iter().filter(|series| series.of(0).is_none()).filter_map(|series| series.of(1));
        let count: u64 = new.filter(is_served).map(Rollup::count).sum();
        Ok(count as f64 / self.now.since(gap.start) >= MOST * gap.rate)
    }

    /// Returns whether missing traffic has moved from `APP` to `ENVIRONMENT/APP`, or back. `sending` are the apps that have events now.
    pub async fn is_renamed(&self, finding: &Finding, sending: &[AppId]) -> Result<bool, Error> {
        if !matches!(finding.criterion, Criterion::Traffic { .. }) {
            return Ok(false);
        }
        let extends = |long: &AppId, short: &AppId| {
            long.as_str().strip_suffix(short.as_str()).is_some_and(|rest| rest.ends_with('/'))
        };
        let start = finding.start.0;
        let healthy_until = if finding.began_earlier { self.now.ago(DAY_MINUTES) } else { start - LATER_MINUTES };
        let mut gained = 0.0;
        for other in sending.iter().filter(|other| extends(other, &finding.app) || extends(&finding.app, other)) {
            let series = self.routes(other, [before(healthy_until), start..self.now.end()]).await?;
            let count = |place| series.first().and_then(|whole| whole.of(place)).map_or(0, Rollup::count) as f64;
            gained += count(1) / self.now.since(start) - count(0) / before(healthy_until).len() as f64;
        }
        Ok(gained > MOST * finding.excess)
    }

    /// Returns the series of the whole app, followed by those of its routes. The result is empty if the earlier period has no minutes.
    async fn routes(&self, app: &AppId, periods: [Range<u32>; 2]) -> Result<Vec<SeriesRollups>, Error> {
        match self.series(Selection { routes: RouteFilter::Each, ..select(app, None, &periods) }).await {
            Err(Error::NoMinutes(_)) => Ok(Vec::new()),
            series => series,
        }
    }
}
