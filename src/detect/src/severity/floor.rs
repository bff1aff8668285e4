//! Finds the *floor* of an app, a route or a label's value: the traffic that it dependably has at a time of day.

use crate::input::history::{DAY_MINUTES, WEEK_DAYS, hour_of};
use crate::input::reader::{Reader, select};
use crate::input::source::Error;
use crate::records::incident::Group;
use crate::severity::loss::served;
use crate::tuning::{BEFORE_MINUTES, DAY_OFF_FRACTION};
use hourmark_model::domain::{AppId, MINUTES, Minute};
use std::ops::Range;

/// The floor looks this far ahead, so that an evening or the end of a job is no outage when the clocks have changed.
pub const REACH_MINUTES: u32 = 90;

/// The quietest stretch of an earlier day is measured over two neighboring blocks of this length.
const BLOCK_MINUTES: u32 = 5;

/// A series is dependable if its floor is at least this fraction of its rate before the problem.
const DEPENDABLE_FRACTION: f64 = 0.25;

/// Days off are skipped only if this many days remain. Otherwise a weekly job would look like an office.
const WORKING_DAYS_MIN: usize = 3;

/// The served requests per minute around one time of day, on each of the last days. The oldest day is first.
pub struct EarlierDays(Vec<Day>);

#[derive(Debug, Clone, Copy)]
struct Day {
    /// The rates in the half hour before that time, and in the ten minutes from it.
    before: f64,
    first: f64,
    /// The lowest rate of ten minutes, and the mean rate, within [`REACH_MINUTES`] from that time.
    quietest: f64,
    mean: f64,
}

impl EarlierDays {
    /// Returns the floor if the series is dependable. `rate_before` is today's rate before the problem.
    pub fn floor(&self, rate_before: f64) -> Option<f64> {
        let floor = self.typical(|day| day.quietest).map_or(rate_before, |rate| rate.min(rate_before));
        // A traffic peak before the problem must not make the floor look too low to be dependable.
        let usual_before = self.typical(|day| day.before).map_or(rate_before, |rate| rate.min(rate_before));
        (floor > 0.0 && floor >= DEPENDABLE_FRACTION * usual_before).then_some(floor)
    }

    /// Returns the floor like [`EarlierDays::floor`], but for a time hours after an app has stopped. Today may be a day off, so the oldest
    /// day must have had traffic too. With a week of history, that day is the same weekday as today.
    pub fn later_floor(&self, rate_before: f64) -> Option<f64> {
        let oldest = self.0.first().filter(|_| self.0.len() >= WORKING_DAYS_MIN)?;
        self.floor(rate_before).filter(|floor| oldest.quietest >= DEPENDABLE_FRACTION * floor)
    }

    /// Returns whether the series was active at that time on most working days.
    pub fn was_active(&self) -> bool {
        self.typical(|day| day.first).is_some_and(|rate| rate > 0.0)
    }

    /// Returns the median of a rate over the working days, so that the outage of one day changes nothing.
    fn typical(&self, rate: fn(&Day) -> f64) -> Option<f64> {
        let mut means: Vec<f64> = self.0.iter().map(|day| day.mean).collect();
        means.sort_by(|one, other| other.total_cmp(one));
        let working_min = means.get(WORKING_DAYS_MIN - 1).map_or(0.0, |mean| DAY_OFF_FRACTION * mean);
        let mut rates: Vec<f64> = self.0.iter().filter(|day| day.mean >= working_min).map(rate).collect();
        rates.sort_by(f64::total_cmp);
        rates.get(rates.len() / 2).copied()
    }
}

impl Day {
    /// Summarizes one day. `rates` has the rate of each block, beginning [`BEFORE_MINUTES`] before the time of day.
    fn of(rates: &[f64]) -> Day {
        let (before, ahead) = rates.split_at((BEFORE_MINUTES / BLOCK_MINUTES) as usize);
        let mean = |rates: &[f64]| rates.iter().sum::<f64>() / rates.len() as f64;
        let quietest = ahead.windows(2).map(mean).fold(f64::INFINITY, f64::min);
        Day { before: mean(before), first: mean(&ahead[..2]), quietest, mean: mean(ahead) }
    }
}

impl Reader<'_> {
    /// Reads the last days on which the app existed, as far as they have minutes. For a whole app, only production counts.
    pub async fn earlier_days(&self, app: &AppId, scope: Option<&Group>, minute: u32) -> Result<EarlierDays, Error> {
        let first_hour = hour_of(minute.saturating_sub((WEEK_DAYS + 1) * DAY_MINUTES)).start;
        let hours: Vec<_> = (first_hour..minute).step_by(MINUTES as usize).map(hour_of).collect();
        let series = self.series(select(app, None, &hours)).await?;
        let mut from =
            series.first().and_then(|series| series.rollups.first()).map_or(minute, |(place, _)| hours[*place].end);
        let block_count = (BEFORE_MINUTES + REACH_MINUTES) / BLOCK_MINUTES;
        loop {
            let days = (1..=WEEK_DAYS).rev().map(|days| minute - days * DAY_MINUTES - BEFORE_MINUTES);
            let starts = days
                .filter(|start| *start >= from)
                .flat_map(|start| (0..block_count).map(move |block| start + block * BLOCK_MINUTES));
            let blocks: Vec<_> = starts.map(|start| start..start + BLOCK_MINUTES).collect();
            match self.served_rates(app, scope, &blocks).await {
                Err(Error::NoMinutes(hour)) if Minute::all_of(hour).end.0 > from => from = Minute::all_of(hour).end.0,
                rates => return Ok(EarlierDays(rates?.chunks(block_count as usize).map(Day::of).collect())),
            }
        }
    }

    /// Returns the requests per minute in each period. For a whole app, only production requests without a 4xx status count.
    pub async fn served_rates(
        &self,
        app: &AppId,
        scope: Option<&Group>,
        periods: &[Range<u32>],
    ) -> Result<Vec<f64>, Error> {
        let counts: Vec<f64> = if scope.is_none() || periods.is_empty() {
            self.accepted_in_production(app, periods).await?
        } else {
            let series = self.series(select(app, scope, periods)).await?;
            let of = |place| Some(served(series.first()?.of(place)?, self.sketch()));
            (0..periods.len()).map(|place| of(place).unwrap_or(0.0)).collect()
        };
        Ok(counts.iter().zip(periods).map(|(count, period)| count / period.len() as f64).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steady(rates: &[f64]) -> EarlierDays {
        EarlierDays(rates.iter().map(|rate| Day::of(&[*rate; 24])).collect())
    }

    #[test]
    fn days_off_a_peak_or_a_short_life_leave_an_app_dependable_but_a_weekly_job_is_not() {
        let office = steady(&[40.0, 0.0, 0.0, 0.0, 50.0, 42.0, 41.0]);
        assert_eq!([60.0, 300.0, 20.0].map(|rate| office.floor(rate)), [Some(42.0), Some(42.0), Some(20.0)]);
        assert_eq!(steady(&[]).floor(60.0), Some(60.0));
        assert_eq!(steady(&[40.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0]).floor(60.0), None);
    }

    #[test]
    fn an_app_that_usually_stops_soon_is_active_but_not_dependable() {
        let evening: Vec<f64> = (0..24).map(|block| if block < 12 { 40.0 } else { 0.0 }).collect();
        let days = EarlierDays(vec![Day::of(&evening); 7]);
        assert_eq!((days.floor(40.0), days.was_active()), (None, true));
    }

    #[test]
    fn a_dead_app_is_missed_later_unless_it_is_its_day_off() {
        assert_eq!(steady(&[40.0, 0.0, 0.0, 45.0, 50.0, 42.0, 41.0]).later_floor(60.0), Some(42.0));
        assert_eq!(steady(&[0.0, 0.0, 40.0, 45.0, 50.0, 42.0, 41.0]).later_floor(60.0), None);
        assert_eq!(steady(&[]).later_floor(60.0), None);
    }
}
