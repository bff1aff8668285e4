//! Time ranges as users write them, and the windows that they select. No I/O.
//!
//! A result has the windows that begin in its range. A range that is relative to now (`last=1h`, `from=-1h`) also has the window
//! that it begins in: just after the full hour it would else have next to nothing. It leaves that window to a range that it is compared
//! with and follows directly: the same events on both sides would hide a change. A range that contains no whole window is rejected.

mod selected;

pub use selected::ScheduleParameters;

use super::calendar::Day;
use super::grid::Grid;
use super::printed;
use crate::error::InvalidParameter;
use crate::scan::PERIODS_MAX;
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR, MS_PER_MINUTE, Minute, Resolution, Window, parse_duration};
use hourmark_model::schedule::Schedule;
use hourmark_model::zone::Zone;
use hourmark_result_rows::{Cut, Times};
use hourmark_scan::Spans;
use jiff::civil::{Date, DateTime, Time};
use jiff::{Span, Timestamp, ToSpan as _};
use std::ops::Range;
use std::time::Duration;

/// The length of a day on which the clocks go forward.
const SHORTEST_DAY_MS: u64 = 23 * MS_PER_HOUR;

/// The parameters that select a time range, as the client wrote them.
#[derive(Debug, Clone, Default)]
pub struct RangeParameters {
    /// The start.
    pub from: Option<String>,
    /// The end.
    pub to: Option<String>,
    /// The length of a range that ends now.
    pub last: Option<String>,
    /// The time zone.
    pub tz: Option<String>,
    /// A day, a week or a month.
    pub date: Option<String>,
    /// One hour of `date`.
    pub hour: Option<String>,
}

/// A range of time, open at an end that was not given.
#[derive(Debug, Clone)]
pub struct TimeRange {
    from: Option<EventTime>,
    to: Option<EventTime>,
    /// Whether `from` was counted back from now.
    is_relative: bool,
    /// Whether `to` is now, or lies as far before it as this range before the one that it is compared with.
    ends_now: bool,
    /// The end of the range that this range is compared with, unless the request makes the two overlap.
    follows: EventTime,
    /// Whether it stands for as many windows directly before `from` as lie between `from` and `to`.
    is_previous: bool,
    /// Windows before this one are left out, because they are not fine enough.
    first: Minute,
    /// The hours and days that count; `None` for all.
    schedule: Option<Schedule>,
    zone: Zone,
    now: EventTime,
}

/// The length of the points of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// One minute. Requires a cluster that keeps minutes, as the next one does.
    Minute,
    /// Five minutes.
    FiveMinutes,
    /// 15 minutes. Requires a cluster that keeps minutes or 15-minute windows.
    Quarter,
    /// One hour on the clocks of the time zone.
    Hour,
    /// One calendar day in the time zone of the range.
    Day,
    /// One week from Monday, in the time zone of the range.
    Week,
    /// One calendar month in the time zone of the range.
    Month,
}

impl TimeRange {
    /// Reads the parameters.
    pub fn parse(parameters: &RangeParameters, now: EventTime) -> Result<TimeRange, InvalidParameter> {
        let from = parameters.from.as_deref();
        let to = parameters.to.as_deref();
        let zone =
            parameters.tz.as_deref().map(str::parse).transpose().map_err(|why| InvalidParameter::new("tz", why))?;
        let zone = zone.unwrap_or_else(Zone::utc);
        let mut range = TimeRange::all(zone, now);
        if parameters.date.is_some() || parameters.hour.is_some() {
            return range.on_date(parameters);
        }
        if let Some(last) = &parameters.last {
            if from.or(to).is_some() {
                return Err(InvalidParameter::new("last", "cannot be combined with `from` or `to`"));
            }
            let invalid =
                || InvalidParameter::new("last", format!("{last:?} is not a duration such as 30m, 24h, 7d or 2w"));
            return Ok(range.or_last(duration(last).filter(|last| !last.is_zero()).ok_or_else(invalid)?));
        }
        range.from = from.map(|from| range.border("from", from)).transpose()?;
        range.to = to.map(|to| range.border("to", to)).transpose()?;
        range.is_relative = from.and_then(ago).is_some();
        range.ends_now = to == Some("now");
        if range.to.is_some() && range.to < range.from {
            return Err(InvalidParameter::new("to", "must not be before `from`"));
        }
        Ok(range)
    }

    /// Reads a single time in the forms of `from` and `to`. `name` is its parameter.
    pub fn parse_time(
        name: &'static str,
        text: &str,
        tz: Option<String>,
        now: EventTime,
    ) -> Result<EventTime, InvalidParameter> {
        TimeRange::parse(&RangeParameters { tz, ..RangeParameters::default() }, now)?.border(name, text)
    }

    /// Returns a calendar month in the time zone of this range, which must have no ends: `2026-11`, `this` or `last`.
    pub fn in_month(self, month: &str) -> Result<TimeRange, InvalidParameter> {
        if self.has_an_end() {
            return Err(InvalidParameter::new("month", "cannot be combined with another time range"));
        }
        let this = self.date(self.now).map(Date::first_of_month);
        let first = match month {
            "this" => this,
            "last" => this.map(|first| first.saturating_sub(1.month())),
            _ => Date::strptime("%F", format!("{month}-01")).ok().filter(|first| first.year() >= 1970),
        };
        let invalid =
            || InvalidParameter::new("month", format!("{month:?} is not a month such as 2026-11, this or last"));
        let first = first.ok_or_else(invalid)?;
        let start = |day: Date| Some(self.local(day.into()).unwrap_or_else(EventTime::end));
        Ok(TimeRange { from: start(first), to: start(first.saturating_add(1.month())), ..self })
    }

    /// Returns whether it ends where it begins.
    pub fn is_empty(&self) -> bool {
        self.from.is_some() && self.from == self.to
    }

    /// Returns its time zone.
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Returns the day on which a minute begins in its time zone.
    pub fn day_of(&self, minute: Minute) -> Date {
        self.date(minute.start()).unwrap_or(Date::MAX)
    }

    /// Returns whether it is limited on at least one side.
    pub fn has_an_end(&self) -> bool {
        self.from.is_some() || self.to.is_some()
    }

    /// The same range; or if it has no beginning, the `last` before its end.
    pub fn or_last(self, last: Duration) -> TimeRange {
        if self.from.is_some() {
            return self;
        }
        let range = self.or_until_now();
        TimeRange { from: range.to.map(|to| earlier(to, last)), is_relative: true, ..range }
    }

    /// The same range; or if it has no end, until now.
    pub fn or_until_now(self) -> TimeRange {
        match self.to {
            Some(_) => self,
            None => TimeRange { to: Some(self.now).max(self.from), ends_now: true, ..self },
        }
    }

    /// The range that the parameter `compare` names, and this one, which then has an end. The part of this range that lies in the future
    /// has no counterpart in the earlier range.
    pub fn with_earlier(self, compare: Option<&str>) -> Result<(Option<TimeRange>, TimeRange), InvalidParameter> {
        let (shift, hours) = match compare {
            None => return Ok((None, self)),
            Some(_) if self.from.is_none() => {
                return Err(InvalidParameter::new("compare", "requires `from` or `last`"));
            }
            Some("previous") => {
                let range = self.or_until_now();
                return Ok((Some(TimeRange { is_previous: true, ..range.so_far() }), range));
            }
            Some("hour") => (1.hours(), 1),
            Some("day") => (1.days(), 24),
            Some("week") => (1.weeks(), 7 * 24),
            Some(other) => {
                return Err(InvalidParameter::new(
                    "compare",
                    format!("must be previous, hour, day or week, not {other:?}"),
                ));
            }
        };
        let range = self.or_until_now();
        let shifted = |time| range.shifted(time, -shift).unwrap_or_default();
        let so_far = range.so_far();
        let (from, to) = so_far.ends();
        let is_apart = range.is_relative && from >= earlier(to, Duration::from_hours(hours));
        let follows = if is_apart { shifted(to) } else { EventTime(0) };
        // Whole days follow the clocks. A shorter range would become empty or twice as long if they change within it.
        let length_ms = to.0.saturating_sub(from.0);
        let is_short = length_ms < SHORTEST_DAY_MS;
        let (start, end) = match (is_short, so_far.ends_now) {
            (false, _) => (shifted(from), shifted(to)),
            (true, false) => (shifted(from), EventTime(shifted(from).0 + length_ms)),
            (true, true) => (EventTime(shifted(to).0.saturating_sub(length_ms)), shifted(to)),
        };
        let before = TimeRange { from: Some(start), to: Some(end), follows: shifted(follows), ..so_far };
        Ok((Some(before), TimeRange { follows, ..range }))
    }

    /// The windows that the range selects.
    pub fn period(&self, grid: impl Into<Grid>) -> Range<Minute> {
        let grid: Grid = grid.into();
        let (from, to) = self.ends();
        let start = match self.is_relative {
            true => grid.floor(self.widened(from, grid, Resolution::floor)).max(grid.ceil(self.follows)),
            false => grid.ceil(from),
        };
        let to = if self.ends_now && !self.is_empty() { self.widened(to, grid, Resolution::ceil) } else { to };
        let start = start.max(self.first);
        let end = grid.ceil(to).max(start);
        if self.is_previous { Minute(start.0.saturating_sub(end.0 - start.0))..start } else { start..end }
    }

    /// Rejects a range that contains no whole window, whose result would be empty or mostly about another time.
    ///
    /// The running window is whole as far as it has happened, and a range that ends at 10:59 is meant to contain its hour.
    pub fn check_fits(&self, grid: impl Into<Grid>) -> Result<(), InvalidParameter> {
        let grid: Grid = grid.into();
        let (from, to) = self.ends();
        let first = grid.ceil(from).start();
        let end_ms = first.0 + grid.at(first).ms();
        let end_ms = if first <= self.now { end_ms.min(self.now.0) } else { end_ms };
        if self.is_relative || from >= to || (first < to && end_ms <= to.0 + MS_PER_MINUTE) {
            return Ok(());
        }
        let window = match grid.at(from) {
            Resolution::Minute => "minute".to_owned(),
            Resolution::Hour => "hour, which is the resolution of this query".to_owned(),
            other => format!("{}-minute window, which is the resolution of this query", other.minutes()),
        };
        let nearest = format!("the nearest possible range is from {} to {}", grid.floor(from), grid.ceil(to));
        Err(InvalidParameter::new("from", format!("the time range contains no whole {window}: {nearest}")))
    }

    /// Returns whether it ends with the running window.
    pub fn ends_now(&self) -> bool {
        self.ends_now
    }

    /// Returns whether a fixed end, or a whole hour on the clocks of its time zone, lies within an hour of UTC.
    pub fn cuts_hours(&self) -> bool {
        let fixed = [self.from.filter(|_| !self.is_relative), self.to.filter(|_| !self.ends_now)];
        let mut times = [self.from, self.to, Some(self.now)].into_iter().flatten();
        fixed.into_iter().flatten().any(|end| !end.0.is_multiple_of(MS_PER_HOUR))
            || times.any(|time| self.clock_shift_ms(time, Resolution::Hour) != 0)
    }

    /// Returns how many times as long as the windows of `before` its own windows have lasted so far. Only selected windows count, and
    /// a running one only up to now. Returns 1 if either range has not begun.
    pub fn span_ratio(&self, before: &TimeRange, grid: impl Into<Grid> + Copy) -> f64 {
        match (self.elapsed_ms(grid.into()), before.elapsed_ms(grid.into())) {
            (0, _) | (_, 0) => 1.0,
            (own_ms, before_ms) => own_ms as f64 / before_ms as f64,
        }
    }

    /// Returns the part of the range after `hour`; `None` if that has no windows, or if the range begins later already.
    pub fn after(self, hour: Hour, window: Resolution) -> Option<TimeRange> {
        let (first, period) = (Minute::all_of(hour).end, self.period(window));
        (period.start < first && first < period.end).then_some(TimeRange { first, ..self })
    }

    /// Returns whether each end of the range that lies within an hour lies in `first` or later.
    pub fn has_ends_from(&self, first: Hour) -> bool {
        let period = self.period(Resolution::Minute);
        [period.start, period.end].into_iter().all(|end| end.place() == 0 || end.hour() >= first)
    }

    /// The same in hours.
    pub fn hours(&self) -> Range<Hour> {
        let period = self.period(Resolution::Hour);
        period.start.hour()..period.end.hour()
    }

    /// The 24 hours up to its end, or up to now if that is earlier.
    pub fn last_day(&self) -> Spans {
        let end = Resolution::Hour.ceil(self.ends().1.min(self.now)).hour().0;
        Spans((end.saturating_sub(24)..end).map(|hour| Minute::all_of(Hour(hour))).collect())
    }

    /// What to say if [`TimeRange::period`] is another range. The rest of the running window is none: it has not happened. Nor
    /// is the beginning of the first minute, or five minutes, of a range that is counted back from now: it is never whole.
    pub fn cut(&self, grid: impl Into<Grid>) -> Option<Cut> {
        let grid: Grid = grid.into();
        let ((from, to), period) = (self.ends(), self.period(grid));
        let start_window = if self.is_relative && grid.widens_relative_ends { grid.window } else { grid.at(from) };
        let begins_now = self.is_relative && start_window <= Resolution::FiveMinutes && self.first == Minute(0);
        let start = (period.start.start() != from && !begins_now).then_some(start_window);
        let end = (period.end.start() != to && !self.ends_now).then(|| grid.at(to));
        start.max(end).filter(|_| !self.is_empty()).map(|window| self.as_cut(grid, window))
    }

    /// Returns the window in which a fixed range begins, if [`TimeRange::period`] leaves it out. No window is left out at the end.
    pub fn left_out(&self, grid: Grid) -> Option<Range<Minute>> {
        let window = grid.floor(self.ends().0)..self.period(grid).start;
        (!self.is_relative && !self.is_empty() && !window.is_empty()).then_some(window)
    }

    /// Like [`TimeRange::cut`], and also if only the range is cut that it is compared with: clocks may have been changed by half an hour.
    pub fn cut_with(&self, before: Option<&TimeRange>, grid: impl Into<Grid> + Copy) -> Option<Cut> {
        self.cut(grid).or_else(|| before.filter(|before| !before.is_previous)?.cut(grid))
    }

    /// Its periods, one for each step, and what to say if they are not quite these. Hours, days, weeks (from Monday) and months are
    /// those of the time zone, as far as the grid allows. An hour that is shifted instead is still an hour, and needs no remark.
    pub fn steps(&self, step: Step, grid: impl Into<Grid>) -> Result<(Spans, Option<Cut>), InvalidParameter> {
        let grid: Grid = grid.into();
        let (whole, mut cut, mut periods) = (self.period(grid), self.cut(grid), Vec::new());
        let mut start = whole.start;
        while start < whole.end {
            if periods.len() == PERIODS_MAX {
                let why = format!(
                    "the result would have more than {PERIODS_MAX} points: use a longer step or a shorter time range"
                );
                return Err(InvalidParameter::new("step", why));
            }
            let border = self.next_border(start.start(), step).unwrap_or_else(EventTime::end);
            let end = grid.ceil(border).clamp(Minute(start.0 + 1), whole.end);
            if end.start() > border && step != Step::Hour && cut.is_none() {
                cut = Some(self.as_cut(grid, grid.at(border)));
            }
            periods.push(start..end);
            start = end;
        }
        Ok((Spans(periods), cut))
    }

    fn all(zone: Zone, now: EventTime) -> TimeRange {
        TimeRange {
            from: None,
            to: None,
            is_relative: false,
            ends_now: false,
            follows: EventTime(0),
            is_previous: false,
            first: Minute(0),
            schedule: None,
            zone,
            now,
        }
    }

    /// Sets both ends from `date` and `hour`.
    fn on_date(self, parameters: &RangeParameters) -> Result<TimeRange, InvalidParameter> {
        let RangeParameters { from, to, last, date, hour, .. } = parameters;
        let name = if date.is_some() { "date" } else { "hour" };
        if from.is_some() || to.is_some() || last.is_some() {
            return Err(InvalidParameter::new(name, "cannot be combined with `from`, `to` or `last`"));
        }
        let day =
            date.as_deref().map_or(Ok(Day::Today), str::parse).map_err(|why| InvalidParameter::new("date", why))?;
        let hour = hour.as_deref().map(str::parse).transpose().map_err(|why| InvalidParameter::new("hour", why))?;
        day.check_hour(hour).map_err(|why| InvalidParameter::new("hour", why))?;
        let [from, to] = day.ends(hour, self.date(self.now).unwrap_or(Date::MAX));
        Ok(TimeRange { from: Some(self.border(name, &from)?), to: Some(self.border(name, &to)?), ..self })
    }

    /// Returns the range without its future, if it has begun.
    fn so_far(&self) -> TimeRange {
        let (from, to) = self.ends();
        match from < self.now && self.now < to {
            true => TimeRange { to: Some(self.now), ends_now: true, ..self.clone() },
            false => self.clone(),
        }
    }

    fn as_cut(&self, grid: Grid, window: Resolution) -> Cut {
        let (from, to) = self.ends();
        Cut {
            asked: Times { from: from.to_string(), to: to.to_string() },
            answered: Times::from(&self.period(grid)),
            window,
        }
    }

    fn ends(&self) -> (EventTime, EventTime) {
        let end = EventTime::end();
        (self.from.unwrap_or_default().min(end), self.to.unwrap_or(end).min(end))
    }

    /// Moves an end that is relative to now, [if the grid does](Grid::widens_relative_ends).
    fn widened(&self, time: EventTime, grid: Grid, round: fn(Resolution, EventTime) -> Minute) -> EventTime {
        if !grid.widens_relative_ends {
            return time;
        }
        let local = self.on_clock(time, grid.window, round);
        if grid.at(local.min(time)) == Resolution::Minute { local } else { round(grid.window, time).start() }
    }

    /// Rounds a time to a whole window on the clocks of the zone.
    fn on_clock(&self, time: EventTime, window: Resolution, round: fn(Resolution, EventTime) -> Minute) -> EventTime {
        let shift_ms = self.clock_shift_ms(time, window);
        EventTime(round(window, EventTime(time.0 + shift_ms)).start().0.saturating_sub(shift_ms))
    }

    /// Returns how far into a window the clocks of the zone are when a window of UTC begins: 30 minutes for an hour in India.
    fn clock_shift_ms(&self, time: EventTime, window: Resolution) -> u64 {
        let offset_seconds = timestamp(time).map_or(0, |time| self.zone.rules.to_offset(time).seconds());
        (i64::from(offset_seconds) * 1000).rem_euclid(window.ms().cast_signed()).cast_unsigned()
    }

    fn next_border(&self, time: EventTime, step: Step) -> Option<EventTime> {
        let after = |window: Resolution| Some(window.ceil(EventTime(time.0 + 1)).start());
        let day = self.date(time)?;
        let next = match step {
            Step::Minute => return after(Resolution::Minute),
            Step::FiveMinutes => return after(Resolution::FiveMinutes),
            Step::Quarter => return after(Resolution::Quarter),
            Step::Hour => return Some(self.on_clock(EventTime(time.0 + 1), Resolution::Hour, Resolution::ceil)),
            Step::Day => day.tomorrow(),
            Step::Week => day.nth_weekday(1, jiff::civil::Weekday::Monday),
            Step::Month => day.last_of_month().tomorrow(),
        };
        self.local(next.ok()?.into())
    }

    fn border(&self, name: &'static str, text: &str) -> Result<EventTime, InvalidParameter> {
        let time = match text {
            "now" => Some(self.now),
            _ if let Ok(day) = text.parse::<Day>()
                && !matches!(day, Day::On(_)) =>
            {
                self.date(self.now).and_then(|today| self.local(day.dates(today).start.into()))
            }
            _ if let Ok(time) = Time::strptime("%H:%M", text) => {
                self.date(self.now).and_then(|today| self.local(today.to_datetime(time)))
            }
            _ if let Some(ago) = ago(text) => Some(earlier(self.now, ago)),
            _ if let Some(shown) = without_zone(text) => self.local(shown).or(Some(EventTime::end())),
            _ => Hour::parse_border(text).or_else(|| printed::parse(text, &self.zone).map(event_time)),
        };
        let forms = "2026-11-22, 2026-11-22T20, 2026-11-22T20:30, 2026-11-22 20:30:00, 2026-11-22T20:00:00Z, now, today, yesterday or -1h \
                     (the year must be 1970 or later)";
        time.ok_or_else(|| InvalidParameter::new(name, format!("{text:?} is not a time such as {forms}")))
    }

    /// When clocks of the zone show this. A time that they skip is taken as the one after the gap, one that they show twice as the first.
    fn local(&self, shown: DateTime) -> Option<EventTime> {
        self.zone.rules.to_timestamp(shown).ok().map(event_time)
    }

    fn date(&self, time: EventTime) -> Option<Date> {
        Some(self.zone.rules.to_datetime(timestamp(time)?).date())
    }

    fn shifted(&self, time: EventTime, shift: Span) -> Option<EventTime> {
        let zoned = timestamp(time.min(EventTime::end()))?.to_zoned_datetime(self.zone.rules.clone());
        zoned.checked_add(shift).ok().map(|shifted| event_time(shifted.timestamp()))
    }
}

impl Step {
    /// Reads the parameter `step` for a cluster with this window, which keeps minutes from an hour on, or none.
    pub fn parse(text: &str, window: Window, minutes_from: Option<Hour>) -> Result<Step, InvalidParameter> {
        let step = match text {
            "1m" => Step::Minute,
            "5m" => Step::FiveMinutes,
            "15m" => Step::Quarter,
            "hour" | "1h" => Step::Hour,
            "day" | "1d" => Step::Day,
            "week" => Step::Week,
            "month" => Step::Month,
            _ => {
                let steps = "1m, 5m, 15m, hour, day, week or month";
                return Err(InvalidParameter::new("step", format!("must be {steps}, not {text:?}")));
            }
        };
        let reason = match step.resolution_of_minutes(window).filter(|_| minutes_from.is_none()) {
            None => return Ok(step),
            Some(Resolution::Quarter) => {
                "15-minute resolution is not enabled: enable it with `hourmark settings --window 15m`"
            }
            Some(_) => "minutes are not enabled: enable them with `hourmark settings --minute-retention 8d`",
        };
        Err(InvalidParameter::new("step", reason))
    }

    /// Returns its length if a cluster with this window can only build it from minutes.
    pub fn resolution_of_minutes(self, window: Window) -> Option<Resolution> {
        match self {
            Step::Minute => Some(Resolution::Minute),
            Step::FiveMinutes => Some(Resolution::FiveMinutes),
            Step::Quarter if window == Window::Hour => Some(Resolution::Quarter),
            _ => None,
        }
    }
}

/// `2026-11-22`, `2026-11-22T20` or `2026-11-22T20:30`, from 1970 on.
fn without_zone(text: &str) -> Option<DateTime> {
    let rest = "0000-00-00T00:00:00Z".get(text.len()..).filter(|_| matches!(text.len(), 10 | 13 | 16))?;
    let as_if_utc = Hour::parse_border(&format!("{text}{rest}"))?;
    Some(jiff::tz::TimeZone::UTC.to_datetime(timestamp(as_if_utc.min(Hour(EventTime::end().hour().0 + 24).start()))?))
}

/// `-1h` or `now-1h`.
fn ago(text: &str) -> Option<Duration> {
    duration(text.strip_prefix("now").unwrap_or(text).strip_prefix('-')?)
}

fn duration(text: &str) -> Option<Duration> {
    match text.strip_suffix('w').filter(|weeks| weeks.parse::<u16>().is_ok()) {
        Some(weeks) => Some(Duration::from_hours(7 * 24) * u32::from(weeks.parse::<u16>().ok()?)),
        None => parse_duration(text),
    }
}

fn earlier(time: EventTime, by: Duration) -> EventTime {
    EventTime(time.0.saturating_sub(u64::try_from(by.as_millis()).unwrap_or(u64::MAX)))
}

fn timestamp(time: EventTime) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(time.0).ok()?).ok()
}

/// Before 1970 there are no events.
fn event_time(time: Timestamp) -> EventTime {
    EventTime(u64::try_from(time.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests;
