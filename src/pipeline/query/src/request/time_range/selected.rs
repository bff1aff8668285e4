//! Restricts a time range to some hours of the day and days of the week. No I/O.
//!
//! The selected hours are rounded like the range: a window counts if it begins within them.

use super::TimeRange;
use crate::error::InvalidParameter;
use crate::request::grid::Grid;
use crate::scan::Scan;
use hourmark_model::domain::{EventTime, MS_PER_HOUR, Minute};
use hourmark_model::schedule::Schedule;
use hourmark_model::zone::Zone;
use hourmark_result_rows::SelectedTime;
use hourmark_scan::TimeFilter;
use std::ops::Range;
use std::str::FromStr;

/// Each request to a leader lists the selected spans, which take about 3 kB for a year.
const RANGE_YEARS_MAX: u64 = 10;
const RANGE_MS_MAX: u64 = RANGE_YEARS_MAX * 366 * 24 * MS_PER_HOUR;

/// The text of [`SelectedTime::rounding`].
const HOURS_ROUNDED: &str = "Some selected hours begin and end at the next whole hour of UTC instead, because their minutes are \
                                 not stored. To keep new data of whole apps exact, run `hourmark settings --window 15m`.";

/// The parameters that select a part of each week.
#[derive(Debug, Clone, Default)]
pub struct ScheduleParameters {
    /// Hours of the day.
    pub hours: Option<String>,
    /// Days of the week.
    pub days: Option<String>,
}

impl TimeRange {
    /// Returns the range of these minutes, in UTC.
    pub fn of(period: &Range<Minute>, now: EventTime) -> TimeRange {
        TimeRange { from: Some(period.start.start()), to: Some(period.end.start()), ..TimeRange::all(Zone::utc(), now) }
    }

    /// Reads `hours` and `days`, and applies them like [`TimeRange::with_schedule`].
    pub fn with_selected(self, given: &ScheduleParameters) -> Result<TimeRange, InvalidParameter> {
        let hours = parsed("hours", given.hours.as_deref())?;
        let days = parsed("days", given.days.as_deref())?;
        let schedule = Schedule::new(hours, days, self.zone.clone());
        self.with_schedule(schedule)
    }

    /// Restricts the range to a schedule, if there is one. The range must then have a start, and ends now unless it has an end.
    pub fn with_schedule(self, schedule: Option<Schedule>) -> Result<TimeRange, InvalidParameter> {
        if schedule.is_none() {
            return Ok(self);
        }
        let range = TimeRange { schedule, ..self.or_until_now() };
        let (from, to) = range.ends();
        if range.from.is_none() || to.0.saturating_sub(from.0) > RANGE_MS_MAX {
            let why = format!(
                "selected hours and days need a range of at most {RANGE_YEARS_MAX} years: set `from` or `last`"
            );
            return Err(InvalidParameter::new("from", why));
        }
        Ok(range)
    }

    /// Returns the same scan of only the hours and days that this range selects.
    pub fn restrict(&self, scan: Scan, grid: Grid) -> Scan {
        let hours = scan.periods.hours();
        Scan { times: self.times_in(&(Minute::of(hours.start)..Minute::of(hours.end)), grid), ..scan }
    }

    /// Returns the windows that its schedule selects among these minutes, which may lie outside the range.
    pub fn times_in(&self, minutes: &Range<Minute>, grid: Grid) -> TimeFilter {
        self.rounded(minutes, |part| grid.ceil(part.start.start())..grid.ceil(part.end.start()))
    }

    /// Like [`TimeRange::times_in`], but returns only the windows of which the schedule selects every minute.
    pub fn inner_times_in(&self, minutes: &Range<Minute>, grid: Grid) -> TimeFilter {
        self.rounded(minutes, |part| grid.ceil(part.start.start())..grid.floor(part.end.start()))
    }

    /// Like [`TimeRange::times_in`], but returns all windows of which the schedule selects any minute.
    pub fn outer_times_in(&self, minutes: &Range<Minute>, grid: Grid) -> TimeFilter {
        // Two parts share a window if a change of the clocks shortens the pause between them.
        let mut end = Minute(0);
        self.rounded(minutes, |part| {
            let start = grid.floor(part.start.start()).max(end);
            end = grid.ceil(part.end.start());
            start..end
        })
    }

    fn rounded(&self, minutes: &Range<Minute>, round: impl FnMut(Range<Minute>) -> Range<Minute>) -> TimeFilter {
        let Some(schedule) = &self.schedule else { return TimeFilter::default() };
        let hours = Minute::of(minutes.start.hour())..Minute::of(minutes.end.next_hour());
        TimeFilter::new(schedule.parts_of(hours).into_iter().map(round))
    }

    /// Returns what its schedule selects of it, if it has one.
    pub fn selected(&self, grid: Grid) -> Option<SelectedTime> {
        self.selected_with(None, grid)
    }

    /// Like [`TimeRange::selected`], and also reports a rounding in the range that it is compared with.
    pub fn selected_with(&self, before: Option<&TimeRange>, grid: Grid) -> Option<SelectedTime> {
        let schedule = self.schedule.as_ref()?;
        let parts = before.into_iter().chain([self]).flat_map(|range| schedule.parts_of(range.period(grid)));
        let is_rounded = parts.flat_map(|part| [part.start, part.end]).any(|end| grid.ceil(end.start()) != end);
        Some(SelectedTime {
            seconds: self.elapsed_ms(grid) / 1000,
            rounding: is_rounded.then(|| HOURS_ROUNDED.to_owned()),
        })
    }

    /// Returns how long its selected windows have lasted so far.
    pub(super) fn elapsed_ms(&self, grid: Grid) -> u64 {
        let period = self.period(grid);
        let so_far = |minute: Minute| -> EventTime { minute.start().min(self.now) };
        self.times_in(&period, grid).parts_of(period).map(|part| so_far(part.end).0 - so_far(part.start).0).sum()
    }
}

fn parsed<T: FromStr<Err = String>>(name: &'static str, text: Option<&str>) -> Result<Option<T>, InvalidParameter> {
    text.map(str::parse).transpose().map_err(|why| InvalidParameter::new(name, why))
}
