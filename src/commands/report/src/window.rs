//! The part of a run that `--from` and `--to` select.

use hourmark_console::failure::{Exit, Failure};
use hourmark_model::domain::{EventTime, parse_duration};
use hourmark_model::zone::Zone;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use std::ops::Range;
use std::str::FromStr;

/// The value of `--from` or `--to`.
#[derive(Debug, Clone, Copy)]
pub enum Bound {
    /// In ms after the earliest event.
    Offset(u64),
    Time(Timestamp),
    /// A time in the zone of `--timezone`.
    Local(DateTime),
}

/// A half-open range of time. By default, all time.
#[derive(Debug, Clone, Default)]
pub struct Window {
    from: Option<End>,
    to: Option<End>,
}

#[derive(Debug, Clone, Copy)]
enum End {
    Offset(u64),
    Time(EventTime),
}

impl FromStr for Bound {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Bound, Self::Err> {
        let offset = parse_duration(text).map(|offset| Bound::Offset(offset.as_millis() as u64));
        offset
            .or_else(|| text.parse().ok().map(Bound::Time))
            .or_else(|| text.parse().ok().map(Bound::Local))
            .ok_or("expected an offset from the first event, such as 90s or 2m, or a time such as 2026-11-22T20:15:00Z")
    }
}

impl Window {
    /// Fails if the range is empty for every input. Without a `zone`, local times are in UTC.
    pub fn new(from: Option<Bound>, to: Option<Bound>, zone: Option<&Zone>) -> Result<Window, Failure> {
        let rules = zone.map_or(TimeZone::UTC, |zone| zone.rules.clone());
        let at = |time: Timestamp| End::Time(EventTime(time.as_millisecond().max(0).cast_unsigned()));
        let end = |bound: Bound| match bound {
            Bound::Offset(ms) => End::Offset(ms),
            Bound::Time(time) => at(time),
            // Only the first and the last day of the calendar have times that cannot be converted.
            Bound::Local(time) => at(rules.to_timestamp(time).unwrap_or(Timestamp::MAX)),
        };
        let window = Window { from: from.map(end), to: to.map(end) };
        let is_empty = match (window.from, window.to) {
            (Some(End::Offset(from)), Some(End::Offset(to))) => from >= to,
            (Some(End::Time(from)), Some(End::Time(to))) => from >= to,
            _ => false,
        };
        if is_empty { Err(Failure::new(Exit::Usage, "--from must be before --to")) } else { Ok(window) }
    }

    /// Returns whether the range depends on the start of the run.
    pub fn has_offsets(&self) -> bool {
        let offsets = self.only_offsets();
        offsets.from.is_some() || offsets.to.is_some()
    }

    /// Returns the window for a run that took place at another time.
    pub fn only_offsets(&self) -> Window {
        let offset = |end: Option<End>| end.filter(|end| matches!(end, End::Offset(_)));
        Window { from: offset(self.from), to: offset(self.to) }
    }

    /// Returns the range for a run whose earliest event is at `start`.
    pub fn range(&self, start: EventTime) -> Range<EventTime> {
        let time = |end: End| match end {
            End::Offset(ms) => EventTime(start.0 + ms),
            End::Time(time) => time,
        };
        self.from.map_or(EventTime(0), time)..self.to.map_or(EventTime(u64::MAX), time)
    }
}
