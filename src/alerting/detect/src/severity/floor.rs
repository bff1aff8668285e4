//! Finds the *floor* of an app, a route or a label's value: the traffic that it dependably has at a time of day.
//!
//! The floor takes the quietest ten minutes of the next 90 minutes on each of the last seven days, and leaves out days off. It is the rate
//! that two thirds of these days reach, and at most the rate before the incident. Requests with a 4xx status count neither for the floor
//! nor for the current traffic.
//!
//! A stricter floor applies if today was far quieter than the working days one to two hours earlier, and if an incident is judged again
//! later. It is the third lowest rate of all seven days, and must be a quarter of today's rate before the incident. After 90 minutes of
//! silence, an app becomes dependable once it has this floor for the current time, unless it was idle at that time a week ago.

use crate::input::history::{DAY_MINUTES, WEEK_DAYS, hour_of};
use crate::input::reader::{Reader, select};
use crate::input::source::Error;
use crate::records::incident::Group;
use crate::severity::loss::served;
use crate::tuning::{BEFORE_MINUTES, DAY_OFF_FRACTION, MOST};
use hourmark_model::domain::{AppId, MINUTES, Minute};
use std::ops::Range;

/// The floor looks this far ahead, so that an evening or the end of a job is no outage when the clocks have changed.
pub const REACH_MINUTES: u32 = 90;

/// The hour that begins this long before a problem shows whether today is like the working days. A peak has usually not begun by then.
const LEAD_MINUTES: u32 = 120;

/// The quietest time of a day is two neighboring blocks of this length.
const BLOCK_MINUTES: u32 = 5;

/// A series is dependable if its floor is at least this fraction of its rate before the problem.
const DEPENDABLE_FRACTION: f64 = 0.25;

/// The days off that any week may have.
const WEEKEND_DAYS: usize = 2;

/// More days off are skipped only if this many days remain. Otherwise a weekly job would look like an office.
const WORKING_DAYS_MIN: usize = 3;

/// The served requests per minute around one time of day, on each of the last days.
pub struct EarlierDays {
    /// The oldest day is first.
    days: Vec<Day>,
    /// Today's counterpart of [`Day::lead`].
    lead_today: f64,
}

#[derive(Debug, Clone, Copy)]
struct Day {
    /// The rate in the hour that begins [`LEAD_MINUTES`] before that time.
    lead: f64,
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
        self.floor_of_working_days(rate_before).or_else(|| self.floor_of_all_days(rate_before))
    }

    /// Returns the third lowest rate of all days, which allows for a weekend but not for a holiday or a peak.
    pub fn floor_of_all_days(&self, rate_before: f64) -> Option<f64> {
        let mut rates: Vec<f64> = self.days.iter().map(|day| day.quietest).collect();
        rates.sort_by(f64::total_cmp);
        let floor = rates.get(WEEKEND_DAYS).or(rates.last()).map_or(rate_before, |rate| rate.min(rate_before));
        if_dependable(floor, rate_before)
    }

    /// Like [`EarlierDays::floor_of_all_days`], hours after an app has stopped. Today may be a day off, so the oldest day must agree:
    /// after a week, it is the same weekday.
    pub fn later_floor(&self, rate_before: f64) -> Option<f64> {
        let oldest = self.days.first().filter(|_| self.days.len() > WEEKEND_DAYS)?;
        self.floor_of_all_days(rate_before).filter(|floor| oldest.quietest >= DEPENDABLE_FRACTION * floor)
    }

    /// Returns whether the series was active at that time on most working days. If today's `rate_before` had already fallen to less than
    /// half of theirs, those days are not comparable. For example, the evening has come an hour earlier.
    pub fn was_active(&self, rate_before: f64) -> bool {
        self.typical(|day| day.first).is_some_and(|rate| rate > 0.0)
            && self.typical(|day| day.before).is_some_and(|usual| rate_before >= MOST * usual)
    }

    /// Returns the floor if today has begun like a working day. Otherwise, the end of a burst on an idle day would pass for a crash.
    fn floor_of_working_days(&self, rate_before: f64) -> Option<f64> {
        if self.lead_today < DEPENDABLE_FRACTION * self.typical(|day| day.lead)? {
            return None;
        }
        // A peak must not raise what the floor has to match.
        let [floor, usual_before] = [self.typical(|day| day.quietest)?, self.typical(|day| day.before)?];
        if_dependable(floor.min(rate_before), usual_before.min(rate_before))
    }

    /// Returns a rate that two thirds of the working days reach. The outage of one day changes nothing.
    fn typical(&self, rate: fn(&Day) -> f64) -> Option<f64> {
        let mut means: Vec<f64> = self.days.iter().map(|day| day.mean).collect();
        means.sort_by(|one, other| other.total_cmp(one));
        let working_min = means.get(WORKING_DAYS_MIN - 1).map_or(0.0, |mean| DAY_OFF_FRACTION * mean);
        let mut rates: Vec<f64> = self.days.iter().filter(|day| day.mean >= working_min).map(rate).collect();
        rates.sort_by(f64::total_cmp);
        rates.get((rates.len() / 3).max(1)).or(rates.last()).copied()
    }
}

fn if_dependable(floor: f64, rate_before: f64) -> Option<f64> {
    (floor > 0.0 && floor >= DEPENDABLE_FRACTION * rate_before).then_some(floor)
}

impl Day {
    /// `rates` are those of the blocks from [`LEAD_MINUTES`] before the time.
    fn of(rates: &[f64]) -> Day {
        let blocks = |minutes: u32| (minutes / BLOCK_MINUTES) as usize;
        let (past, ahead) = rates.split_at(blocks(LEAD_MINUTES));
        let mean = |rates: &[f64]| rates.iter().sum::<f64>() / rates.len() as f64;
        Day {
            lead: mean(&past[..blocks(MINUTES)]),
            before: mean(&past[blocks(LEAD_MINUTES - BEFORE_MINUTES)..]),
            first: mean(&ahead[..2]),
            quietest: ahead.windows(2).map(mean).fold(f64::INFINITY, f64::min),
            mean: mean(ahead),
        }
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
        let block_count = (LEAD_MINUTES + REACH_MINUTES) / BLOCK_MINUTES;
        loop {
            let days = (1..=WEEK_DAYS).rev().map(|days| minute - days * DAY_MINUTES - LEAD_MINUTES);
            let starts = days
                .filter(|start| *start >= from)
                .flat_map(|start| (0..block_count).map(move |block| start + block * BLOCK_MINUTES));
            let mut blocks: Vec<_> = starts.map(|start| start..start + BLOCK_MINUTES).collect();
            // Today's minutes are kept if those of an earlier day are.
            blocks.extend((!blocks.is_empty()).then(|| minute - LEAD_MINUTES..minute - LEAD_MINUTES + MINUTES));
            match self.served_rates(app, scope, &blocks).await {
                Err(Error::NoMinutes(hour)) if Minute::all_of(hour).end.0 > from => from = Minute::all_of(hour).end.0,
                rates => {
                    let mut rates = rates?;
                    let lead_today = rates.pop().unwrap_or(0.0);
                    return Ok(EarlierDays {
                        days: rates.chunks(block_count as usize).map(Day::of).collect(),
                        lead_today,
                    });
                }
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
        EarlierDays { days: rates.iter().map(|rate| Day::of(&[*rate; 42])).collect(), lead_today: 40.0 }
    }

    #[test]
    fn days_off_a_peak_or_a_short_life_leave_an_app_dependable_but_a_weekly_job_is_not() {
        let office = steady(&[40.0, 0.0, 0.0, 0.0, 50.0, 42.0, 41.0]);
        assert_eq!([60.0, 300.0, 20.0].map(|rate| office.floor(rate)), [Some(41.0), Some(41.0), Some(20.0)]);
        assert_eq!(EarlierDays { lead_today: 0.0, ..office }.floor(60.0), None, "today has begun like a day off");
        assert_eq!(steady(&[]).floor(60.0), Some(60.0));
        assert_eq!(steady(&[40.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0]).floor(60.0), None);
    }

    #[test]
    fn an_app_that_usually_stops_soon_is_active_but_not_dependable() {
        let evening: Vec<f64> = (0..42).map(|block| if block < 30 { 40.0 } else { 0.0 }).collect();
        let days = EarlierDays { days: vec![Day::of(&evening); 7], lead_today: 40.0 };
        assert_eq!((days.floor(40.0), days.was_active(40.0), days.was_active(10.0)), (None, true, false));
    }

    #[test]
    fn a_dead_app_is_missed_later_unless_it_is_its_day_off() {
        assert_eq!(steady(&[40.0, 0.0, 0.0, 45.0, 50.0, 42.0, 41.0]).later_floor(60.0), Some(40.0));
        assert_eq!(steady(&[0.0, 0.0, 40.0, 45.0, 50.0, 42.0, 41.0]).later_floor(60.0), None);
        assert_eq!(steady(&[]).later_floor(60.0), None);
    }
}
