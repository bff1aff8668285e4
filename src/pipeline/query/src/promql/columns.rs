//! Which windows a query reads at which of its steps.
//!
//! If a range equals the step and is longer than a window, it is not rounded up: each window counts in the step in which it begins. With a
//! 20-minute step and 15-minute windows, every third point therefore covers two windows, and the response has a warning.

use super::ends::DataEnd;
use super::limits::{MINUTE_HOURS_MAX, PromqlError, STEPS_MAX, bad};
use super::minutes::{self, Asked, HOUR_MS, MINUTE_MS, Minutes, SECOND_MS};
use super::plan::{Moment, Plan, Read, ResultType};
use crate::scan::PERIODS_MAX;
use hourmark_model::domain::{EventTime, Hour, Minute, Resolution};
use hourmark_scan::Spans;
use promql_parser::util::display_duration;
use std::ops::Range;
use std::time::Duration;

/// The evaluation times of a query, in ms since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    start: i64,
    end: i64,
    step: i64,
}

/// The steps of a query, with those joined that must have the same values.
#[derive(Debug)]
pub struct Columns {
    requested: Steps,
    window: Resolution,
    minutes: Minutes,
    /// The first moment of each column.
    pub(super) times: Vec<i64>,
    /// The evaluation times of the result, each with its column.
    pub(super) steps: Vec<(i64, usize)>,
}

/// How the series with one [end](super::ends) are made from the periods of a scan.
pub(super) struct Layout {
    /// The places of the periods of each column.
    pub places: Vec<Range<usize>>,
    /// For a request metric, the scale of each column.
    pub scales: Vec<Scale>,
}

/// What turns the count or sum of a range into its sample. It is a fraction, so that whole results stay whole.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Scale {
    pub times: f64,
    pub per: f64,
}

impl Scale {
    const NONE: Scale = Scale { times: 1.0, per: 1.0 };
}

impl Steps {
    /// One moment.
    pub fn instant(time: i64) -> Steps {
        Steps { start: time, end: time, step: 1 }
    }

    /// From `start` up to and including `end`.
    pub fn range(start: i64, end: i64, step: i64) -> Result<Steps, PromqlError> {
        match () {
            () if end < start => bad("end must not be before start"),
            () if step <= 0 => bad("step must be at least one millisecond"),
            () if (end - start) / step > STEPS_MAX => {
                bad(format!("the time range has more than {STEPS_MAX} steps: use a longer step"))
            }
            () => Ok(Steps { start, end, step }),
        }
    }
}

impl Columns {
    /// Returns the columns of a plan. Request metrics use `minutes`, or hours if the minutes would be too many. The other metrics use
    /// `window`.
    pub fn new(plan: &Plan, requested: Steps, window: Resolution, minutes: Minutes) -> Result<Columns, PromqlError> {
        let columns = Columns::with(plan, requested, window, minutes)?;
        let mut requests = plan.reads.iter().filter(|read| read.requests.is_some());
        if requests.all(|read| columns.periods(read).is_ok_and(|(periods, _)| cut_hours(&periods) <= MINUTE_HOURS_MAX))
        {
            return Ok(columns);
        }
        Columns::with(plan, requested, window, minutes.of_current_hour())
    }

    fn with(plan: &Plan, requested: Steps, window: Resolution, minutes: Minutes) -> Result<Columns, PromqlError> {
        let mut columns = Columns { requested, window, minutes, times: Vec::new(), steps: Vec::new() };
        if let ResultType::Windows(range_ms) = plan.yields {
            return columns.of_windows(&plan.reads[0], range_ms);
        }
        for time in
            (0..=(requested.end - requested.start) / requested.step).map(|step| requested.start + step * requested.step)
        {
            let is_like = |last: &i64| plan.reads.iter().all(|read| columns.has_same_windows(read, *last, time));
            if plan.tells_time || !columns.times.last().is_some_and(is_like) {
                columns.times.push(time);
            }
            columns.steps.push((time, columns.times.len() - 1));
        }
        Ok(columns)
    }

    /// A column for each window of a range, whose sample has the time at which the window begins.
    fn of_windows(mut self, read: &Read, range_ms: i64) -> Result<Columns, PromqlError> {
        if read.moment != Moment::Step {
            return bad("@ is not supported on a top-level range selector: use the time parameter instead");
        }
        let windows = self.windows_before(self.requested.start - read.offset_ms, range_ms);
        if windows.end - windows.start > PERIODS_MAX as i64 {
            return Err(too_many_windows());
        }
        let window_ms = self.window_ms();
        let starts = windows.map(|window| window * window_ms);
        self.times = starts.clone().map(|start| start + read.offset_ms).collect();
        self.steps = starts.zip(0..).collect();
        Ok(self)
    }

    fn window_ms(&self) -> i64 {
        self.window.ms() as i64
    }

    /// Returns the time at which a read is evaluated at a step.
    fn time(&self, read: &Read, step: i64) -> i64 {
        let time = match read.moment {
            Moment::Step => step,
            Moment::Start => self.requested.start,
            Moment::End => self.requested.end,
            Moment::At(time) => time,
        };
        time - read.offset_ms
    }

    fn asked(&self, read: &Read, data_end: Option<DataEnd>, step: i64) -> Asked {
        Asked { end_ms: self.time(read, step), range_ms: read.range_ms, is_fixed: !self.slides(read), data_end }
    }

    fn has_same_windows(&self, read: &Read, step: i64, other_step: i64) -> bool {
        read.ends.iter().all(|end| self.windows(read, end, step) == self.windows(read, end, other_step))
    }

    /// The numbers of the windows that a read covers at a step. For a request metric, they are those of minutes.
    fn windows(&self, read: &Read, end: Option<DataEnd>, step: i64) -> Range<i64> {
        if self.has_bars(read) {
            return self.minutes.tile(self.asked(read, end, step));
        }
        if read.requests.is_some() {
            return self.minutes.covered(self.asked(read, end, step));
        }
        let time = self.time(read, step);
        if read.range_ms > 0 {
            return self.windows_before(time, read.range_ms);
        }
        let window = time.div_euclid(self.window_ms());
        window..window + 1
    }

    /// Whether a read is `increase(...[$__interval])` on a grid of whole steps, whose values must add up to the total. On any other grid,
    /// even a step of whole hours would count more than its length where the hours end and the minutes begin.
    fn has_bars(&self, read: &Read) -> bool {
        let Steps { start, step, .. } = self.requested;
        let is_tiled = self.slides(read) && read.range_ms == step && self.time(read, start) % step == 0;
        read.requests.is_some() && !read.is_rate && is_tiled
    }

    /// Whether a read moves with the steps of a chart.
    fn slides(&self, read: &Read) -> bool {
        read.moment == Moment::Step && self.requested.start < self.requested.end
    }

    /// The windows of a range that ends at `end`. The last one is the last that begins before `end`.
    fn windows_before(&self, end: i64, range_ms: i64) -> Range<i64> {
        let first_from = |time: i64| (time - 1).div_euclid(self.window_ms()) + 1;
        match self.is_tiled(range_ms) {
            true => first_from(end - range_ms)..first_from(end),
            false => first_from(end) - self.count(range_ms)..first_from(end),
        }
    }

    /// Whether ranges of this length follow each other without gaps, as `[$__interval]` does in Grafana. Each window then belongs to
    /// the step in which it begins: rounding the ranges up would count some windows twice.
    fn is_tiled(&self, range_ms: i64) -> bool {
        range_ms == self.requested.step && range_ms > self.window_ms()
    }

    /// The windows of a range: as many as cover its length.
    fn count(&self, range_ms: i64) -> i64 {
        ((range_ms + self.window_ms() - 1) / self.window_ms()).max(1)
    }

    /// What to say if ranges are read longer than they are written.
    pub(super) fn warnings(&self, plan: &Plan) -> impl Iterator<Item = String> {
        let requests = plan.reads.iter().filter(|read| read.requests.is_some());
        let of_minutes = move |read: &Read| read.ends.iter().find_map(|end| self.minute_warning(read, end));
        self.window_warnings(plan).chain(requests.filter_map(of_minutes))
    }

    fn minute_warning(&self, read: &Read, end: Option<DataEnd>) -> Option<String> {
        if self.has_bars(read) {
            return self.bar_warning(read, end);
        }
        let is_rounded = |(step, _): &(i64, usize)| {
            let exact = self.minutes.exact(self.asked(read, end, *step));
            !exact.is_empty() && exact != self.windows(read, end, *step)
        };
        if self.steps.iter().any(is_rounded) {
            let Steps { start, step, .. } = self.requested;
            let is_shifted =
                step % HOUR_MS == 0 && read.range_ms % HOUR_MS == 0 && self.time(read, start) % HOUR_MS != 0;
            let advice = match is_shifted {
                true => ". The ranges do not end on a whole hour of UTC: for exact results, move them there",
                false => "",
            };
            return Some(format!("{}; their rates and increases are averages of these hours{advice}", in_hours()));
        }
        // A rate hardly depends on its range, and Grafana's `$__rate_interval` is rarely whole minutes.
        let added_ms = minutes::length(read.range_ms) * MINUTE_MS - read.range_ms;
        let is_scaled = |time: &i64| self.scale(read, end, *time) != Scale::NONE;
        (!read.is_rate && added_ms > SECOND_MS && self.times.iter().any(is_scaled))
            .then(|| format!("[{}] is estimated from whole minutes, because the resolution is 1m", text(read.range_ms)))
    }

    fn bar_warning(&self, read: &Read, end: Option<DataEnd>) -> Option<String> {
        let in_minutes = Minutes { from: Some(Hour(0)), ..self.minutes };
        let is_rounded =
            |(step, _): &(i64, usize)| in_minutes.tile(self.asked(read, end, *step)) != self.windows(read, end, *step);
        if self.steps.iter().any(is_rounded) {
            let effect = match read.range_ms % HOUR_MS {
                0 => "the current hour counts only when it is over",
                _ => "each hour counts in the step in which it ends, so use a step of whole hours, such as 1h",
            };
            return Some(format!("{}; {effect}", in_hours()));
        }
        (read.range_ms % MINUTE_MS != 0).then(|| {
            let step = text(minutes::length(read.range_ms) * MINUTE_MS);
            format!("each minute counts in the step in which it ends, so use a step of whole minutes, such as {step}")
        })
    }

    fn window_warnings(&self, plan: &Plan) -> impl Iterator<Item = String> {
        let alone = if let ResultType::Windows(range_ms) = plan.yields { Some(range_ms) } else { None };
        let ranges = plan.reads.iter().filter(|read| read.requests.is_none()).map(|read| read.range_ms).chain(alone);
        ranges.filter(|range_ms| range_ms % self.window_ms() != 0).map(move |range_ms| {
            let (written, read) = (text(range_ms), text(self.count(range_ms) * self.window_ms()));
            let window = text(self.window_ms());
            match self.is_tiled(range_ms) {
                true => format!(
                    "the points cover different numbers of windows, because [{written}] is not a multiple of the \
                     resolution, {window}"
                ),
                false => format!("[{written}] was rounded to [{read}], because the resolution is {window}"),
            }
        })
    }

    /// A rate is for one second of the covered time, and an increase for the length of its range. Bars count each event once instead.
    fn scale(&self, read: &Read, end: Option<DataEnd>, step: i64) -> Scale {
        let covered = self.windows(read, end, step);
        let covered_seconds = (covered.end - covered.start) as f64 * 60.0;
        if read.is_rate {
            return Scale { times: 1.0, per: covered_seconds };
        }
        let wanted_seconds = self.minutes.wanted_ms(self.asked(read, end, step)) / SECOND_MS as f64;
        if self.has_bars(read) || wanted_seconds == covered_seconds {
            return Scale::NONE;
        }
        Scale { times: wanted_seconds, per: covered_seconds }
    }

    /// The periods to scan for a read, and a layout for each of its ends.
    ///
    /// They do not overlap, even where the ranges of columns do: a page of a scan would grow by the number of overlaps.
    pub(super) fn periods(&self, read: &Read) -> Result<(Spans, Vec<Layout>), PromqlError> {
        let of_ends: Vec<_> = read.ends.iter().map(|end| (end, self.ranges(read, end))).collect();
        let all = of_ends.iter().flat_map(|(_, ranges)| ranges);
        let mut borders: Vec<_> = all.flat_map(|range| [range.start, range.end]).collect();
        borders.sort_unstable();
        borders.dedup();
        let is_wanted = |window: i64| of_ends.iter().any(|(_, ranges)| has_window(ranges, window));
        let pieces = borders.windows(2).filter(|pair| is_wanted(pair[0])).flat_map(|pair| {
            let length = if read.over_time.is_some() { 1 } else { pair[1] - pair[0] };
            (pair[0]..pair[1]).step_by(length as usize).map(move |start| start..start + length)
        });
        let pieces: Vec<_> = pieces.take(PERIODS_MAX + 1).collect();
        if pieces.len() > PERIODS_MAX {
            return Err(too_many_windows());
        }
        let place = |window: i64| pieces.partition_point(|piece| piece.start < window);
        let layout = |(end, ranges): &(Option<DataEnd>, Vec<Range<i64>>)| {
            let scaled = self.times.iter().filter(|_| read.requests.is_some());
            Layout {
                places: ranges.iter().map(|range| place(range.start)..place(range.end)).collect(),
                scales: scaled.map(|time| self.scale(read, *end, *time)).collect(),
            }
        };
        let periods = pieces.iter().map(|piece| self.minutes_of(read, piece)).collect();
        Ok((Spans(periods), of_ends.iter().map(layout).collect()))
    }

    /// Returns the time from the first to the last minute that a read is about, including those that a source has not read.
    pub(super) fn span(&self, read: &Read) -> Option<Range<Minute>> {
        let ranges = read.ends.iter().chain([None]).flat_map(|end| self.ranges(read, end));
        let hull = |one: Range<i64>, other: Range<i64>| one.start.min(other.start)..one.end.max(other.end);
        Some(self.minutes_of(read, &ranges.filter(|range| !range.is_empty()).reduce(hull)?))
    }

    /// Returns the windows of each column, without those in which no event can be.
    fn ranges(&self, read: &Read, end: Option<DataEnd>) -> Vec<Range<i64>> {
        let possible = |window: i64| window.clamp(0, EventTime::end().0 as i64 / self.window_ms_of(read));
        let windows = self.times.iter().map(|time| self.windows(read, end, *time));
        windows.map(|windows| possible(windows.start)..possible(windows.end)).collect()
    }

    fn minutes_of(&self, read: &Read, windows: &Range<i64>) -> Range<Minute> {
        let minute = |window: i64| Minute::at(EventTime((window * self.window_ms_of(read)).unsigned_abs()));
        minute(windows.start)..minute(windows.end)
    }

    fn window_ms_of(&self, read: &Read) -> i64 {
        if read.requests.is_some() { MINUTE_MS } else { self.window_ms() }
    }
}

/// Returns whether a window is in any of some ranges, whose starts and ends ascend.
fn has_window(ranges: &[Range<i64>], window: i64) -> bool {
    ranges.get(ranges.partition_point(|range| range.end <= window)).is_some_and(|range| range.start <= window)
}

/// Returns the number of hours within which a period begins or ends. The periods must not overlap.
fn cut_hours(periods: &Spans) -> usize {
    let borders = periods.0.iter().flat_map(|period| [period.start, period.end]);
    let mut hours: Vec<_> = borders.filter(|border| border.place() != 0).map(Minute::hour).collect();
    hours.dedup();
    hours.len()
}

fn in_hours() -> String {
    format!(
        "some ranges were rounded to whole hours, because their minutes are not stored or a selector would read the \
         minutes of more than about {MINUTE_HOURS_MAX} hours"
    )
}

fn text(ms: i64) -> String {
    display_duration(&Duration::from_millis(ms.unsigned_abs()))
}

fn too_many_windows() -> PromqlError {
    PromqlError::Execution(format!(
        "a selector can read at most {PERIODS_MAX} separate windows: use a shorter time range or a longer step, or \
         merge windows with sum_over_time"
    ))
}
