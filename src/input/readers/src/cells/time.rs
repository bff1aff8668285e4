//! Reads a time from a cell: a number since 1970, or a date with a time of day, with its own zone or the user's.

use super::clock::Clock;
use super::date::{self, Date, DateTimeParts};
use super::number::{self, Marks, Plain};
use super::timestamp::epoch_ms;
use crate::Reason;
use crate::option_values::DateOrder;
use hourmark_model::domain::{EventTime, fraction_ms, parse_rfc3339};
use hourmark_model::zone::{Zone, offset_seconds};
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

const MS_PER_DAY: i64 = 86_400_000;

/// No valid time is longer than this.
const TEXT_BYTES_MAX: usize = 100;

/// Why a text is not a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeError {
    NoTime,
    OutOfRange,
    /// A number that is too small to show its unit.
    TooSmall,
    /// A number between the ranges of two units.
    AmbiguousUnit,
    /// Twelve digits that could be either milliseconds or a date without separators.
    AmbiguousDigits,
    /// A spreadsheet has cut digits off, as in 1.79797E+12.
    Rounded,
    NoYear,
    NoZone,
    /// Letters such as CST, which several zones use.
    AmbiguousZone,
    /// Day and month may be in either order.
    AmbiguousDateOrder,
    /// The clocks of the zone were put back, and showed this time twice.
    AmbiguousDst,
    /// The clocks of the zone were put forward over this time.
    SkippedByDst,
}

/// Reads the times of one input.
#[derive(Debug, Clone, Default)]
pub struct Times {
    pub zone: Option<Zone>,
    pub order: Option<DateOrder>,
    /// Whether a spreadsheet may have saved the input.
    pub may_be_rounded: bool,
    /// A date without a year resolves to the first such day from `start` on. Without `start`, it resolves to the last such day up to now.
    pub start: Option<EventTime>,
    pub clock: Option<Clock>,
}

/// The last date that was read, and the start of that day. The next date is usually the same, and then needs no calendar arithmetic.
pub type LastDay = Option<([u8; 12], i64)>;

impl Times {
    /// Reads a time.
    #[inline]
    pub fn read(&self, text: &[u8], last_day: &mut LastDay) -> Result<EventTime, TimeError> {
        let ms = match epoch(text) {
            Some(ms) => ms,
            None => match iso(text, last_day).or_else(|| common_log(text, last_day)) {
                Some((local, b"Z")) => local,
                Some((local, b"")) => self.in_zone(local, "")?,
                Some((local, zone)) if let Some(offset) = offset_ms(zone) => local - offset,
                _ => self.spelled(text)?,
            },
        };
        /// [`EventTime::end`], without the calendar.
        const END_MS: u64 = 9_214_646_400_000;
        u64::try_from(ms).ok().filter(|ms| *ms < END_MS).map(EventTime).ok_or(TimeError::OutOfRange)
    }

    #[inline(never)]
    fn spelled(&self, text: &[u8]) -> Result<i64, TimeError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(TimeError::NoTime);
        }
        if let Some((seconds, ms)) = parse_rfc3339(text) {
            return Ok(seconds * 1000 + ms.cast_signed());
        }
        let text = crate::charset::text(text);
        // Windows PowerShell's ConvertTo-Json writes times so.
        let text = text.strip_prefix("/Date(").and_then(|rest| rest.strip_suffix(")/")).unwrap_or(&text);
        if let Ok(number) = number::plain(text.trim(), Marks::PointAssumed) {
            return self.since_1970(&number);
        }
        let DateTimeParts { date, ms_of_day, zone } = date::spelled(text).ok_or(TimeError::NoTime)?;
        // If unknown words follow the time, the error must be `NoTime`. An error about the date is therefore returned only after the zone
        // is checked.
        let local = self.days(date).map(|days| days * MS_PER_DAY + ms_of_day);
        // Go writes `+0100 CET`, Java `+01:00[Europe/Paris]`, JavaScript `GMT+0100 (Central European Time)`.
        let first = zone.split([' ', '[', '(']).next().unwrap_or_default();
        let has_more_offsets = zone[first.len()..].trim_start().starts_with(['+', '-']);
        match offset_seconds(&zone.replace(' ', "")).or(offset_seconds(first).filter(|_| !has_more_offsets)) {
            Some(seconds) => Ok(local? - i64::from(seconds) * 1000),
            None if zone.len() <= 5 && zone.bytes().all(|byte| byte.is_ascii_alphabetic()) => {
                self.in_zone(local?, &zone)
            }
            None => Err(TimeError::NoTime),
        }
    }

    fn since_1970(&self, Plain { digits, exponent }: &Plain) -> Result<i64, TimeError> {
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let whole = whole.trim_start_matches('0');
        // In any unit, the first ten digits determine the second, so a number with fewer digits has lost precision.
        if self.may_be_rounded && *exponent >= 9 && whole.len() + fraction.len() < 10 {
            return Err(TimeError::Rounded);
        }
        let is_date = |text: &str| date::spelled(&format!("{}t{}00", &text[..8], &text[8..])).is_some_and(is_real);
        if *exponent == 0 && whole.len() == 12 && whole.starts_with("20") && is_date(whole) {
            return Err(TimeError::AmbiguousDigits);
        }
        match epoch_ms(&format!("{digits}e{exponent}")) {
            Ok(ms) => Ok(ms.cast_signed()),
            Err(Reason::AmbiguousTimestamp) => Err(TimeError::TooSmall),
            Err(_) if *exponent == 0 && (13..=17).contains(&whole.len()) && !whole.starts_with('-') => {
                Err(TimeError::AmbiguousUnit)
            }
            Err(_) => Err(TimeError::OutOfRange),
        }
    }

    fn days(&self, date: Date) -> Result<i64, TimeError> {
        let days = match date {
            Date::Known { year, month, day } => date::days(year, month, day),
            Date::WithoutYear { month, day } => return self.days_without_year(month, day),
            Date::Open { first, second, year, is_short, .. } => match self.order.or(date.shown_order()) {
                Some(DateOrder::DayFirst) => date::days(year, second, first),
                Some(DateOrder::MonthFirst) => date::days(year, first, second),
                None if first == second && !is_short => date::days(year, first, second),
                None => return Err(TimeError::AmbiguousDateOrder),
            },
        };
        days.ok_or(TimeError::NoTime)
    }

    fn days_without_year(&self, month: u32, day: u32) -> Result<i64, TimeError> {
        let reference = self.start.or_else(|| Some(self.clock.as_ref()?.now())).ok_or(TimeError::NoYear)?;
        let reference_day = reference.0.cast_signed() / MS_PER_DAY;
        // The estimate can be a year too high, and February 29 can be four years away. Time zones differ by at most a day.
        let year = 1970 + (reference_day / 365) as u32;
        let mut days = (year - 5..=year + 4).filter_map(|year| date::days(year, month, day));
        let found = match self.start {
            Some(_) => days.find(|days| *days >= reference_day - 1),
            None => days.rfind(|days| *days <= reference_day + 1),
        };
        found.ok_or(TimeError::NoTime)
    }

    /// Returns the instant at which the clocks of the user's zone showed `local`. `letters` is the zone's abbreviation beside the time, if
    /// any.
    fn in_zone(&self, local: i64, letters: &str) -> Result<i64, TimeError> {
        let zone = &self
            .zone
            .as_ref()
            .ok_or(if letters.is_empty() { TimeError::NoZone } else { TimeError::AmbiguousZone })?
            .rules;
        let moment = |offset: Offset| local - i64::from(offset.seconds()) * 1000;
        let shown = TimeZone::UTC.to_datetime(Timestamp::from_millisecond(local).map_err(|_| TimeError::OutOfRange)?);
        let offsets = match zone.to_ambiguous_timestamp(shown).offset() {
            AmbiguousOffset::Unambiguous { offset } if letters.is_empty() => return Ok(moment(offset)),
            AmbiguousOffset::Fold { .. } if letters.is_empty() => return Err(TimeError::AmbiguousDst),
            AmbiguousOffset::Gap { .. } => return Err(TimeError::SkippedByDst),
            AmbiguousOffset::Unambiguous { offset } => [offset, offset],
            AmbiguousOffset::Fold { before, after } => [before, after],
        };
        let is_called_so = |ms: &i64| {
            Timestamp::from_millisecond(*ms)
                .is_ok_and(|at| zone.to_offset_info(at).abbreviation().eq_ignore_ascii_case(letters))
        };
        offsets.into_iter().map(moment).find(is_called_so).ok_or(TimeError::AmbiguousZone)
    }
}

fn is_real(time: DateTimeParts) -> bool {
    matches!(time.date, Date::Known { year, month, day } if date::days(year, month, day).is_some())
}

/// Returns whether a text is a time, even if reading it needs an option. Small numbers do not count, because they are more likely something
/// else.
pub fn looks_like_time(text: &str) -> bool {
    let read = Times { may_be_rounded: true, ..Times::default() }.read(text.as_bytes(), &mut None);
    !matches!(read, Err(TimeError::NoTime | TimeError::TooSmall | TimeError::OutOfRange) | Ok(EventTime(0)))
}

/// Reads `YYYY-MM-DD hh:mm:ss[.fraction]`. Returns milliseconds as if it were UTC, and the rest.
#[inline]
fn iso<'a>(text: &'a [u8], last_day: &mut LastDay) -> Option<(i64, &'a [u8])> {
    let (&[y0, y1, y2, y3, b'-', n0, n1, b'-', d0, d1, b'T' | b' '], rest) = text.split_first_chunk::<11>()? else {
        return None;
    };
    let start = start_of_day([y0, y1, y2, y3, b'-', n0, n1, b'-', d0, d1, 0, 0], last_day, || {
        date::days(two(y0, y1)? * 100 + two(y2, y3)?, two(n0, n1)?, two(d0, d1)?)
    })?;
    clock(rest).map(|(ms, rest)| (start + ms, rest))
}

/// Like [`iso`] for `DD/Mon/YYYY:hh:mm:ss[.fraction]`, as in the Common Log Format.
#[inline]
fn common_log<'a>(text: &'a [u8], last_day: &mut LastDay) -> Option<(i64, &'a [u8])> {
    let (day, rest) = text.split_first_chunk::<12>()?;
    let [d0, d1, b'/', n0, n1, n2, b'/', y0, y1, y2, y3, b':'] = *day else { return None };
    let start = start_of_day(*day, last_day, || {
        let month = date::MONTHS.iter().position(|name| name.as_bytes()[..3].eq_ignore_ascii_case(&[n0, n1, n2]))?;
        date::days(two(y0, y1)? * 100 + two(y2, y3)?, month as u32 + 1, two(d0, d1)?)
    })?;
    clock(rest).map(|(ms, rest)| (start + ms, rest))
}

/// Returns the start of the day that is written as `day`. Calls `days` only if `day` differs from `last_day`.
#[inline(always)]
fn start_of_day(day: [u8; 12], last_day: &mut LastDay, days: impl FnOnce() -> Option<i64>) -> Option<i64> {
    match *last_day {
        Some((last, start)) if last == day => Some(start),
        _ => Some(last_day.insert((day, days()? * MS_PER_DAY)).1),
    }
}

/// Reads `hh:mm:ss[.fraction]`. Returns milliseconds and the rest.
#[inline(always)]
fn clock(text: &[u8]) -> Option<(i64, &[u8])> {
    let (&[h0, h1, b':', m0, m1, b':', s0, s1], rest) = text.split_first_chunk::<8>()? else { return None };
    let (hour, minute, second) = (two(h0, h1)?, two(m0, m1)?, two(s0, s1)?);
    let (ms, rest) = match *rest {
        // Python's logging and Log4j write a comma.
        [b'.' | b',', m0, m1, m2 @ b'0'..=b'9', ref after @ ..] if !after.first().is_some_and(u8::is_ascii_digit) => {
            (u64::from(two(m0, m1)? * 10 + u32::from(m2 - b'0')), after)
        }
        [b'.', ..] => fraction_ms(rest)?,
        _ => (0, rest),
    };
    let seconds = i64::from((hour * 60 + minute) * 60 + second);
    (hour < 24 && minute < 60 && second < 60).then_some((seconds * 1000 + ms.cast_signed(), rest))
}

/// Reads a zone such as `+01:00`, `-0500` or `UTC`, which may follow a space.
#[inline]
fn offset_ms(zone: &[u8]) -> Option<i64> {
    let zone = zone.strip_prefix(b" ").unwrap_or(zone);
    let seconds = match *zone {
        [sign @ (b'+' | b'-'), h0, h1, m0, m1] | [sign @ (b'+' | b'-'), h0, h1, b':', m0, m1] => {
            let hours = two(h0, h1).filter(|hours| *hours < 24)?;
            let minutes = two(m0, m1).filter(|minutes| *minutes < 60)?;
            i64::from(hours * 3600 + minutes * 60) * if sign == b'-' { -1 } else { 1 }
        }
        _ => i64::from(offset_seconds(std::str::from_utf8(zone).ok()?)?),
    };
    Some(seconds * 1000)
}

#[inline(always)]
fn two(tens: u8, ones: u8) -> Option<u32> {
    (tens.is_ascii_digit() && ones.is_ascii_digit()).then(|| u32::from(tens - b'0') * 10 + u32::from(ones - b'0'))
}

/// Reads seconds, milliseconds, microseconds or nanoseconds of the years 2001 to 2255, with or without a fraction. Returns milliseconds.
#[inline]
fn epoch(text: &[u8]) -> Option<i64> {
    let append = |ms: i64, digit: &u8| digit.is_ascii_digit().then(|| ms * 10 + i64::from(digit - b'0'));
    let (seconds @ [b'1'..=b'8', ..], rest) = text.split_first_chunk::<10>()? else { return None };
    let seconds = seconds.iter().try_fold(0, append)?;
    let (digits, fraction) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
    let (fraction, []) = fraction_ms(fraction)? else { return None };
    match digits.len() {
        0 => Some(seconds * 1000 + fraction.cast_signed()),
        3 | 6 | 9 => digits[..3].iter().try_fold(seconds, append),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const DAY: &str = "(202[46]-(02|12|13)-(01|29|31)[T ]|(01|29|31)/(Feb|dec|Foo)/202[46]:)";
    const CLOCK: &str = "[012][0-4]:[056][09]:[05][09]([.,][0-9]{1,7})?( ?(Z|UTC|[+-][012][04]:?[036]0))?";

    proptest! {
        #[test]
        fn the_fast_paths_read_what_the_general_path_reads(
            dates in prop::collection::vec(prop::string::string_regex(&format!("{DAY}{CLOCK}")).unwrap(), 8),
            numbers in prop::collection::vec("[0-9]{9,20}([.][0-9]{0,7})?", 4),
            zone in prop::sample::select(vec!["", "+01:00"]),
        ) {
            let times = Times { zone: zone.parse().ok(), ..Times::default() };
            let mut last_day = None;
            for text in dates.iter().chain(&numbers) {
                let general = times.spelled(text.as_bytes()).map(|ms| EventTime(ms.cast_unsigned()));
                prop_assert_eq!(times.read(text.as_bytes(), &mut last_day), general, "{}", text);
            }
        }
    }

    fn read(text: &str, zone: &str, order: &str) -> Result<String, TimeError> {
        let times =
            Times { zone: zone.parse().ok(), order: order.parse().ok(), may_be_rounded: true, ..Times::default() };
        times.read(text.as_bytes(), &mut None).map(|time| time.to_string())
    }

    #[test]
    fn one_moment_in_all_its_spellings() {
        for text in [
            "2026-12-22T20:15:03Z",
            "2026-12-22 21:15:03+01",
            "2026-12-22 21:15:03 +0100",
            "2026-12-22 21:15:03.000000 +0100 CET",
            "2026-12-22T21:15:03,000+01:00[Europe/Paris]",
            "2026-12-22 21:15:03 UTC +01:00",
            "20261222T201503Z",
            "2026/12/22 20:15:03 UTC",
            "22/Dec/2026:15:15:03 -0500",
            "Tue, 22 Dec 2026 20:15:03 GMT",
            "Tue Dec 22 20:15:03 UTC 2026",
            "Tue Dec 22 2026 21:15:03 GMT+0100 (Central European Standard Time)",
            "December 22nd, 2026 @ 8:15:03\u{202f}PM UTC",
            "22.12.2026 21:15:03 UTC+1",
            "12/22/26 8:15:03 pm Z",
            "22/12/2026 20:15:03Z",
            "1797970503",
            "1797970503,0",
            "1.797970503E+9",
            "1797970503000",
            "1,797,970,503,000",
            "1797970503000000",
            "1797970503000999999",
            "/Date(1797970503000)/",
        ] {
            assert_eq!(read(text, "", "").as_deref(), Ok("2026-12-22T20:15:03.000Z"), "{text}");
        }
        assert_eq!(read("12/22/2026 12:05 AM", "UTC", "").as_deref(), Ok("2026-12-22T00:05:00.000Z"));
        assert_eq!(read("2261-12-31 23:59:59.9999", "UTC", "").as_deref(), Ok("2261-12-31T23:59:59.999Z"));
    }

    #[test]
    fn what_could_be_two_things_is_neither() {
        for (text, error) in [
            ("2026-12-22 20:15:03", TimeError::NoZone),
            ("2026-12-22 20:15:03 CST", TimeError::AmbiguousZone),
            ("01/02/2026 20:15:03Z", TimeError::AmbiguousDateOrder),
            ("22/12/26 20:15:03Z", TimeError::AmbiguousDateOrder),
            ("46378.84", TimeError::TooSmall),
            ("20261222", TimeError::TooSmall),
            ("202612222015", TimeError::AmbiguousDigits),
            ("20261222201503", TimeError::AmbiguousUnit),
            ("1.79797E+12", TimeError::Rounded),
            ("2262-01-01T00:00:00Z", TimeError::OutOfRange),
            ("2026-12-22", TimeError::NoTime),
            ("15:03.1", TimeError::NoTime),
            ("2026-02-30 20:15:03Z", TimeError::NoTime),
            ("2026-12-22 20:15:03 PM Z", TimeError::NoTime),
        ] {
            assert_eq!(read(text, "", ""), Err(error), "{text}");
        }
        assert_eq!(read("01/02/2026 20:15", "+01:00", "dmy").as_deref(), Ok("2026-02-01T19:15:00.000Z"));
        assert_eq!(read("01/02/2026 20:15", " 01:00", "mdy").as_deref(), Ok("2026-01-02T19:15:00.000Z"));
        assert_eq!(read("22/12/2026 20:15Z", "", "mdy"), Err(TimeError::NoTime));
    }

    #[test]
    fn a_date_without_a_year_is_the_last_one_or_the_first_after_the_start() {
        let time = |text: &str| Times::default().read(text.as_bytes(), &mut None).unwrap();
        let new_year = time("2026-12-31T23:30:00Z");
        let by_clock =
            Times { zone: "+01:00".parse().ok(), clock: Some(Clock::new(move || new_year)), ..Times::default() };
        let by_start = Times { start: Some(time("2019-12-01T00:00:00Z")), ..by_clock.clone() };
        for (times, text, expected) in [
            (&by_clock, "Dec 31 23:59:00", "2026-12-31T22:59:00Z"),
            (&by_clock, "Jan  1 00:29:00", "2026-12-31T23:29:00Z"),
            (&by_clock, "Jan  2 15:00:00", "2026-01-02T14:00:00Z"),
            (&by_clock, "Feb 29 15:00:00", "2024-02-29T14:00:00Z"),
            (&by_start, "Dec 22 15:00:00", "2019-12-22T14:00:00Z"),
            (&by_start, "Jan  2 15:00:00", "2020-01-02T14:00:00Z"),
        ] {
            assert_eq!(times.read(text.as_bytes(), &mut None), Ok(time(expected)), "{text}");
        }
        assert_eq!(read("Jan  2 15:00:00", "UTC", ""), Err(TimeError::NoYear));
    }

    #[test]
    fn a_zone_has_its_summer_time() {
        let rules = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let mut zone = Zone::utc();
        zone.rules = rules;
        let times = Times { zone: Some(zone), ..Times::default() };
        let read = |text: &str| times.read(text.as_bytes(), &mut None).map(|time| time.to_string());
        assert_eq!(read("2026-07-01 12:00:00").as_deref(), Ok("2026-07-01T10:00:00.000Z"));
        assert_eq!(read("2026-12-01 12:00:00").as_deref(), Ok("2026-12-01T11:00:00.000Z"));
        assert_eq!(read("2026-10-25 02:30:00"), Err(TimeError::AmbiguousDst));
        assert_eq!(read("2026-10-25 02:30:00 CET").as_deref(), Ok("2026-10-25T01:30:00.000Z"));
        assert_eq!(read("2026-03-29 02:30:00"), Err(TimeError::SkippedByDst));
        assert_eq!(read("2026-07-01 12:00:00 EST"), Err(TimeError::AmbiguousZone));
    }
}
