//! Event times, and the hours that they fall into. All in UTC.

use super::calendar::{civil_from_days, days_from_civil, days_in_month};
use super::rfc3339::parse_rfc3339;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// Milliseconds in an hour.
pub const MS_PER_HOUR: u64 = 3_600_000;

/// Events lie before the start of this year (rule R7).
pub const YEAR_END: i64 = 2262;

/// How far ahead of a node's clock a time may be before it is taken for wrong, in ms: clocks differ a little, but not by this
/// much.
pub const CLOCK_AHEAD_MAX_MS: u64 = 600_000;

/// When an event happened: milliseconds since the Unix epoch, fractions of a millisecond cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct EventTime(pub u64);

/// An hour: whole hours since the Unix epoch. Its window is half-open, `start <= t < end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Hour(pub u32);

/// Which event times are accepted, both limits included. The years 1970 to 2261 limit them further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeLimits {
    /// Older events are refused.
    pub earliest: EventTime,
    /// Newer events are refused.
    pub latest: EventTime,
}

impl TimeLimits {
    /// No limits besides the years.
    pub const NONE: TimeLimits = TimeLimits { earliest: EventTime(0), latest: EventTime(u64::MAX) };
}

impl EventTime {
    /// The first time that is no longer accepted: 2262-01-01T00:00:00Z.
    pub fn end() -> EventTime {
        EventTime(u64::try_from(days_from_civil(YEAR_END, 1, 1)).expect("2262 is after 1970") * 86_400_000)
    }

    /// The hour it falls into.
    pub fn hour(self) -> Hour {
        Hour(u32::try_from(self.0 / MS_PER_HOUR).unwrap_or(u32::MAX))
    }
}

impl Hour {
    /// The first moment of the hour.
    pub fn start(self) -> EventTime {
        EventTime(u64::from(self.0) * MS_PER_HOUR)
    }

    /// Returns the first hour of its UTC day.
    #[inline]
    pub fn day(self) -> Hour {
        Hour(self.0 - self.0 % 24)
    }

    /// The first moment after the hour.
    pub fn end(self) -> EventTime {
        EventTime((u64::from(self.0) + 1) * MS_PER_HOUR)
    }

    /// Reads an hour that events may lie in, written as `2026-11-22T20`.
    pub fn parse(text: &str) -> Option<Hour> {
        Hour::parse_any(text).filter(|hour| hour.start() < EventTime::end())
    }

    fn parse_any(text: &str) -> Option<Hour> {
        let (date, hour) = text.split_once('T')?;
        let days = parse_date(date)?;
        let hour: u64 = digits(hour, 2)?;
        (hour < 24).then(|| u32::try_from(days * 24 + hour).ok().map(Hour))?
    }

    /// Reads one end of a range of time: RFC 3339, `YYYY-MM-DD` or `YYYY-MM-DDThh`.
    pub fn parse_border(text: &str) -> Option<EventTime> {
        if let Some(hour) = Hour::parse_any(text) {
            return Some(hour.start());
        }
        if let Some(days) = parse_date(text) {
            return Some(EventTime(days * 86_400_000));
        }
        // A bare `+` in a query string arrives as a space.
        let time = parse_rfc3339(text.as_bytes()).or_else(|| parse_rfc3339(text.replace(' ', "+").as_bytes()));
        let (seconds, ms) = time?;
        u64::try_from(seconds).ok().map(|seconds| EventTime(seconds * 1000 + ms))
    }

    /// The hours whose windows begin in `[from, to)`.
    pub fn between(from: EventTime, to: EventTime) -> Range<Hour> {
        let first = |time: EventTime| Hour(u32::try_from(time.0.div_ceil(MS_PER_HOUR)).unwrap_or(u32::MAX));
        first(from)..first(to)
    }
}

/// `2026-11-22T20:00:00Z`.
impl fmt::Display for Hour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = civil_from_days(i64::from(self.0 / 24));
        write!(f, "{year:04}-{month:02}-{day:02}T{:02}:00:00Z", self.0 % 24)
    }
}

/// `2026-11-22T20:15:03.123Z`.
impl fmt::Display for EventTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = civil_from_days(i64::try_from(self.0 / 86_400_000).unwrap_or(i64::MAX / 2));
        let ms = self.0 % 86_400_000;
        let (hour, minute, second) = (ms / MS_PER_HOUR, ms / 60_000 % 60, ms / 1000 % 60);
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1000)
    }
}

/// Days since the epoch of `YYYY-MM-DD`, a real date from 1970 on.
fn parse_date(text: &str) -> Option<u64> {
    let mut parts = text.splitn(3, '-');
    let (year, month, day) = (digits(parts.next()?, 4)?, digits(parts.next()?, 2)?, digits(parts.next()?, 2)?);
    let is_in_range = year >= 1970 && (1..=12).contains(&month);
    let (year, month) = (i64::try_from(year).ok()?, u32::try_from(month).ok()?);
    let day = u32::try_from(day).ok()?;
    (is_in_range && (1..=days_in_month(year, month)).contains(&day))
        .then(|| u64::try_from(days_from_civil(year, month, day)).ok())?
}

/// The number that exactly `count` ASCII digits write.
fn digits(text: &str, count: usize) -> Option<u64> {
    (text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit())).then(|| text.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hour_reads_and_writes_its_forms() {
        let hour = Hour::parse("2026-11-22T20").unwrap();
        assert_eq!(hour.to_string(), "2026-11-22T20:00:00Z");
        assert_eq!(hour.start().hour(), hour);
        assert_eq!(EventTime(hour.end().0 - 1).hour(), hour);
        for text in
            ["2026-11-22T24", "2026-02-29T00", "2026-11-22", "1969-12-31T23", "2262-01-01T00", "2026-1-22T20", ""]
        {
            assert_eq!(Hour::parse(text), None, "{text}");
        }
    }

    #[test]
    fn borders_take_three_forms() {
        let day = Hour::parse_border("2024-02-29").unwrap();
        assert_eq!(day.to_string(), "2024-02-29T00:00:00.000Z");
        assert_eq!(Hour::parse_border("2024-02-29T00"), Some(day));
        assert_eq!(Hour::parse_border("2024-02-29T01:00:00+01:00"), Some(day));
        for last in ["2262-01-01", "2262-01-01T00", "2262-01-01T00:00:00Z"] {
            assert_eq!(Hour::parse_border(last), Some(EventTime::end()));
        }
        assert_eq!(Hour::parse_border("2024-02-29T01:00:00 01:00"), Some(day), "of a bare + in a query string");
        let latest = Hour::parse_border("9999-12-31T23:59:59Z").unwrap();
        assert_eq!(latest.to_string(), "9999-12-31T23:59:59.000Z");
        assert_eq!(Hour::parse_border("yesterday"), None);
    }

    #[test]
    fn range_holds_the_hours_that_begin_in_it() {
        let hours = Hour::between(EventTime(1), EventTime(2 * MS_PER_HOUR));
        assert_eq!(hours, Hour(1)..Hour(2));
        let hours = Hour::between(EventTime(0), EventTime(2 * MS_PER_HOUR + 1));
        assert_eq!(hours, Hour(0)..Hour(3));
    }
}
