//! Parses a date and a time of day, in the spellings of programs and spreadsheets.

use crate::option_values::DateOrder;
use hourmark_model::domain::{days_from_civil, days_in_month};

pub const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// A date, as far as its spelling determines it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Date {
    Known {
        year: u32,
        month: u32,
        day: u32,
    },
    /// As syslog traditionally writes it.
    WithoutYear {
        month: u32,
        day: u32,
    },
    /// Day and month in either order. With a year of two digits, the year may also come first.
    Open {
        first: u32,
        second: u32,
        year: u32,
        is_short: bool,
        has_dots: bool,
    },
}

/// A time as it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DateTimeParts {
    pub date: Date,
    pub ms_of_day: i64,
    /// What follows the time of day, in lower case.
    pub zone: String,
}

/// Days since 1970; `None` if there is no such day.
pub fn days(year: u32, month: u32, day: u32) -> Option<i64> {
    let is_day = (1..=12).contains(&month) && (1..=days_in_month(year.into(), month)).contains(&day);
    is_day.then(|| days_from_civil(year.into(), month, day))
}

impl Date {
    /// Returns the order of day and month, if this date shows it beyond doubt.
    pub fn shown_order(self) -> Option<DateOrder> {
        match self {
            Date::Open { second: 13.., .. } => Some(DateOrder::MonthFirst),
            Date::Open { has_dots: true, .. } | Date::Open { first: 13.., is_short: false, .. } => {
                Some(DateOrder::DayFirst)
            }
            _ => None,
        }
    }
}

/// Parses a date with a time of day. Returns `None` for any other text.
pub fn spelled(text: &str) -> Option<DateTimeParts> {
    let text = with_separators(text.to_lowercase());
    let (before, rest) = text.split_at(start_of_clock(text.as_bytes())?);
    let (mut ms_of_day, rest) = clock(rest)?;
    let mut rest = rest.trim_start();
    for (word, hours) in [("am", 0), ("a.m.", 0), ("pm", 12), ("p.m.", 12)] {
        if let Some(after) = rest.strip_prefix(word).filter(|after| !after.starts_with(char::is_alphabetic)) {
            (3_600_000..13 * 3_600_000).contains(&ms_of_day).then_some(())?;
            (ms_of_day, rest) = (ms_of_day % (12 * 3_600_000) + hours * 3_600_000, after.trim_start());
        }
    }
    // `date` and C's `ctime` write the year last.
    let (zone, last) = rest.rsplit_once(' ').unwrap_or(("", rest));
    let is_year = last.len() == 4 && last.bytes().all(|byte| byte.is_ascii_digit());
    let (date, zone) = if is_year { (date(&format!("{before} {last}"))?, zone) } else { (date(before)?, rest) };
    Some(DateTimeParts { date, ms_of_day, zone: zone.trim().to_owned() })
}

/// Adds separators to a time in the basic format of ISO 8601, such as `20261222t201503z`. Returns any other text unchanged.
fn with_separators(text: String) -> String {
    let is_digits = |range| text.get(range).is_some_and(|part: &str| part.bytes().all(|byte| byte.is_ascii_digit()));
    if !(is_digits(0..8) && text.get(8..9) == Some("t") && is_digits(9..15)) {
        return text;
    }
    format!("{}-{}-{}:{}:{}", &text[..4], &text[4..6], &text[6..11], &text[11..13], &text[13..])
}

/// Returns the position of the hour, which is the first number of one or two digits before a colon. This skips the year in
/// `22/Dec/2026:20:15:03`.
fn start_of_clock(text: &[u8]) -> Option<usize> {
    memchr::memchr_iter(b':', text).find_map(|colon| {
        let digits = text[..colon].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        (1..=2).contains(&digits).then(|| colon - digits)
    })
}

/// Reads `h:mm[:ss[.fraction]]`; returns milliseconds and the rest.
fn clock(text: &str) -> Option<(i64, &str)> {
    let (hour, rest) = leading_digits(text);
    let (minute, rest) = leading_digits(rest.strip_prefix(':')?);
    let (second, rest) = rest.strip_prefix(':').map_or(("00", rest), leading_digits);
    let (fraction, rest) = rest.strip_prefix(['.', ',']).map_or(("0", rest), leading_digits);
    let number = |digits: &str, end: i64| digits.parse::<i64>().ok().filter(|number| *number < end);
    if minute.len() != 2 || second.len() != 2 || fraction.is_empty() {
        return None;
    }
    let seconds = (number(hour, 24)? * 60 + number(minute, 60)?) * 60 + number(second, 60)?;
    Some((seconds * 1000 + number(&format!("{fraction:0<3.3}"), 1000)?, rest))
}

fn leading_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

fn date(text: &str) -> Option<Date> {
    let mut month = None;
    for word in text.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty()) {
        let place = |names: &[&str]| names.iter().position(|name| word.len() >= 3 && name.starts_with(word));
        match place(&MONTHS) {
            Some(place) if month.is_none() => month = Some(place as u32 + 1),
            None if place(&WEEKDAYS).is_some() || ["t", "at", "st", "nd", "rd", "th"].contains(&word) => {}
            _ => return None,
        }
    }
    let numbers = text.split(|digit: char| !digit.is_ascii_digit()).filter(|digits| !digits.is_empty());
    let numbers: Vec<(usize, u32)> =
        numbers.map(|digits| Some((digits.len(), digits.parse().ok()?))).collect::<Option<_>>()?;
    let has_dots = text.contains('.');
    match (month, &numbers[..]) {
        (Some(month), &[(4, year), (1..=2, day)] | &[(1..=2, day), (4, year)])
        | (None, &[(4, year), (1..=2, month), (1..=2, day)]) => Some(Date::Known { year, month, day }),
        (Some(month), &[(1..=2, day)]) => Some(Date::WithoutYear { month, day }),
        (Some(month), &[(1..=2, day), (2, year)]) => Some(Date::Known { year: 2000 + year, month, day }),
        (None, &[(1..=2, first), (1..=2, second), (digits @ (2 | 4), year)]) => {
            let is_short = digits == 2;
            Some(Date::Open { first, second, year: if is_short { 2000 + year } else { year }, is_short, has_dots })
        }
        _ => None,
    }
}
